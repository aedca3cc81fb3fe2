//! The flags of `export`.

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use crate::error::{CliError, Code};
use crate::input::Encoding;
use crate::input::loss::AllowLoss;
use crate::output::new_file::is_stdout;
use clap::{Args, ValueEnum};
use outboard_interchange::export::{self, RdbVersion, Readers};
use outboard_interchange::text::has_extension;

/// Flags of `export`.
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  outboard export users.jsonl --prefix user/
  outboard export - | jq -r .key.utf8
  outboard import users.jsonl
  outboard export dump.rdb --target redis-8.8

Each line of JSON is a document such as {\"key\":{\"utf8\":\"user/42\"},\"value\":{\"base64\":\"/wA=\"},\"expires_ms\":…}.
A collection has \"elements\" instead of a value, and may take several lines.
A row of a declared table is {\"table\":\"ORDERS\",\"row\":{\"id\":7,…}}.
A timer is {\"$type\":\"timer\",\"at_ms\":…,\"command\":[…]}.")]
pub(crate) struct ExportArgs {
    /// File for the records, or - for stdout
    pub(super) file: PathBuf,
    /// Export only keys that start with this prefix, and no tables or timers
    #[arg(long, default_value = "")]
    pub(super) prefix: OsString,
    /// Format of the file [default: rdb for .rdb, otherwise jsonl]
    #[arg(long)]
    format: Option<Format>,
    /// Server that loads the RDB file; needed for expiring hash fields and for some streams
    /// [default: any from Redis 7.2 on]
    #[arg(long, value_name = "SERVER")]
    target: Option<Server>,
    #[command(flatten)]
    pub(super) loss: AllowLoss,
    #[command(flatten)]
    pub(super) encoding: Encoding,
}

#[derive(ValueEnum, Copy, Clone, Eq, PartialEq, Debug)]
enum Format {
    /// Lines of JSON, with keys, rows and timers
    Jsonl,
    /// A snapshot for Redis and Valkey, with keys
    Rdb,
}

#[derive(ValueEnum, Copy, Clone, Eq, PartialEq, Debug)]
enum Server {
    /// Redis 7.2 to 8.6, and Valkey before 9; no expiries of hash fields
    #[value(name = "redis-7.2")]
    Redis72,
    /// Redis 7.4 or later
    #[value(name = "redis-7.4")]
    Redis74,
    /// Redis 7.4 to 8.6, but no later version
    #[value(name = "redis-8.6")]
    Redis86,
    /// Redis 8.8 or later
    #[value(name = "redis-8.8")]
    Redis88,
    /// Valkey 9 or later
    #[value(name = "valkey-9")]
    Valkey9,
}

impl ExportArgs {
    pub(super) fn format(&self) -> Result<export::Format, CliError> {
        let usage = |message, help| Err(CliError::new(Code::Usage, message).help(help));
        if has_extension(&self.file, "gz") {
            return usage(
                "the name says that the file is compressed, but an export is not",
                "export to a name without .gz, and then run gzip on that file",
            );
        }
        let is_rdb = self.format.map_or(has_extension(&self.file, "rdb"), |format| format == Format::Rdb);
        if !is_rdb {
            return match self.target {
                Some(_) => usage("only an RDB file has a target", "add --format rdb"),
                None => Ok(export::Format::Jsonl),
            };
        }
        if is_stdout(&self.file) && io::stdout().is_terminal() {
            return usage("an RDB file is not text, and stdout is a terminal", "name a file, or use a pipe");
        }

        let (version, readers) = match self.target {
            None => (RdbVersion::REDIS_7_2, Readers::AlsoLater),
            Some(Server::Redis72) => (RdbVersion::REDIS_7_2, Readers::Known),
            Some(Server::Redis74) => (RdbVersion::REDIS_7_4, Readers::AlsoLater),
            Some(Server::Redis86) => (RdbVersion::REDIS_7_4, Readers::Known),
            Some(Server::Redis88) => (RdbVersion::REDIS_8_8, Readers::Known),
            Some(Server::Valkey9) => (RdbVersion::VALKEY_9, Readers::Known),
        };
        Ok(export::Format::Rdb(version, readers))
    }
}
