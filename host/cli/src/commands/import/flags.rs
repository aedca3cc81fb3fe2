//! The flags of `import`.

use std::path::PathBuf;
use std::time::Duration;

use crate::input::loss::AllowLoss;
use crate::units::parse_duration;
use clap::{Args, ValueEnum};
use outboard_interchange::import::{Format, HasHeader, TextOptions, TlsFiles, WantedTimers};
use outboard_wire::command::Layout;

/// Flags of `import`.
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  outboard import users.jsonl                      # as written by outboard export
  outboard import prices.csv                       # with the columns key and value
  outboard import dump.rdb.gz                      # a snapshot of Redis or Valkey
  outboard import films.redis                      # commands, also RESP or an append-only file
  outboard import UnicodeData.txt --separator ';'
  outboard import --from redis://10.0.0.7:6379     # the password, if any, is in REDISCLI_AUTH
  outboard import --from redis://old --follow      # move while the clients keep writing
  etcdctl get --prefix '' -w json | outboard import -")]
pub(crate) struct ImportArgs {
    /// File to import, or - for stdin: JSON, CSV, TSV, Redis commands, an RDB file or an append-only
    /// file, each also with gzip
    #[arg(required_unless_present = "from")]
    pub(super) file: Option<PathBuf>,
    #[command(flatten)]
    pub(super) text: TextArgs,
    /// Import the keys of a Redis server or cluster, with their expiries; all databases, unless the
    /// address ends with /NUMBER; rediss:// uses TLS
    #[arg(long, value_name = "redis://HOST:PORT", conflicts_with = "file")]
    pub(super) from: Option<String>,
    #[command(flatten)]
    pub(super) tls: TlsArgs,
    #[command(flatten)]
    pub(super) follow: FollowArgs,
    /// Maximum number of concurrent writes
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=8192))]
    pub(super) pipeline: u32,
    /// Import rows and timers unconverted into this layout of the engine, whichever layout they name;
    /// repeat the flag for further extensions
    #[arg(long, value_name = "NAME/NUMBER", value_parser = parse_layout, conflicts_with = "from")]
    pub(super) assume_layout: Vec<Layout>,
    /// Timers to import
    #[arg(long, value_enum, value_name = "WHICH", default_value_t = TimersArg::All, conflicts_with = "from")]
    pub(super) timers: TimersArg,
    #[command(flatten)]
    pub(super) loss: AllowLoss,
    /// Read and check the input; write nothing
    #[arg(long)]
    pub(super) dry_run: bool,
}

/// Of `redis/1+shop/2`, as `status` shows it, the last part counts.
fn parse_layout(text: &str) -> Result<Layout, &'static str> {
    let last = text.trim().rsplit('+').next().and_then(|last| last.split_once('/'));
    let layout = last.and_then(|(name, number)| Some(Layout::new(&name.to_lowercase(), number.parse().ok()?)));
    layout.ok_or("expected the name and the number of a layout, such as shop/2")
}

/// Which timers are imported.
#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
pub(super) enum TimersArg {
    /// Every timer; the import stops if the engine cannot run one, or if one is due
    All,
    /// The timers that are not due yet; the others may have run already
    Future,
    /// The timers that the engine can run; the others are named
    Runnable,
    /// No timer
    None,
}

impl From<TimersArg> for WantedTimers {
    fn from(timers: TimersArg) -> WantedTimers {
        match timers {
            TimersArg::All => WantedTimers::All,
            TimersArg::Future => WantedTimers::Future,
            TimersArg::Runnable => WantedTimers::Runnable,
            TimersArg::None => WantedTimers::None,
        }
    }
}

/// The flags for moving a Redis that is in use.
#[derive(Args, Debug)]
pub(super) struct FollowArgs {
    /// Keep applying the server's changes after the copy; on Enter or SIGUSR1, pause its writers and
    /// check that both sides are equal
    #[arg(long, requires = "from", conflicts_with = "file")]
    pub(super) follow: bool,
    /// Switch as soon as the cluster has caught up, without waiting for Enter
    #[arg(long, requires = "follow")]
    pub(super) switch: bool,
    /// With --switch, also switch while clients use commands that the cluster lacks
    #[arg(long, requires = "switch")]
    pub(super) allow_missing_commands: bool,
    /// Delete the keys and search indexes that the cluster has in the followed databases
    #[arg(long, requires = "follow")]
    pub(super) replace: bool,
    /// Keep the server's writers paused for this time after the switch
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = parse_hold, requires = "follow")]
    pub(super) hold: Duration,
}

fn parse_hold(text: &str) -> Result<Duration, String> {
    let hold = parse_duration(text)?;
    let is_usable = (60..=365 * 86_400).contains(&hold.as_secs());
    if is_usable { Ok(hold) } else { Err("expected a time from 1m to 365d, in which all clients move".to_owned()) }
}

/// The flags that say how to read a text.
#[derive(Args, Debug)]
pub(super) struct TextArgs {
    /// Format of a text file [default: jsonl or redis if it looks so, csv for .csv, otherwise tsv]
    #[arg(long, value_enum, conflicts_with = "from")]
    format: Option<FormatArg>,
    /// Character between key and value; without --format csv, only its first occurrence on a line
    /// counts [default: a tab; detected for csv]
    #[arg(long, value_name = "CHARACTER", value_parser = parse_separator, conflicts_with = "from")]
    separator: Option<u8>,
    /// Skip the first row of csv, whatever its columns are called
    #[arg(long, conflicts_with_all = ["from", "no_header"])]
    header: bool,
    /// Import the first row of csv, even if it looks like a header
    #[arg(long, conflicts_with = "from")]
    no_header: bool,
}

impl TextArgs {
    pub(super) fn options(&self) -> TextOptions {
        let format = self.format.map(|format| match format {
            FormatArg::Tsv => Format::Tsv,
            FormatArg::Csv => Format::Csv,
            FormatArg::Jsonl => Format::Jsonl,
            FormatArg::Redis => Format::Redis,
        });
        let has_header = match (self.header, self.no_header) {
            (true, _) => HasHeader::Yes,
            (false, true) => HasHeader::No,
            (false, false) => HasHeader::Unknown,
        };
        TextOptions { format, separator: self.separator, has_header }
    }
}

/// The format of a text.
#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
enum FormatArg {
    /// A key, the separator, and the value until the end of the line
    Tsv,
    /// Two columns with quotes where needed, or more below a header with key and value
    Csv,
    /// {"key": …, "value": …}, where each is a string, {"utf8": …} or {"base64": …}; optionally
    /// with "expires_ms": milliseconds since 1970; or any other line of an export; or the record
    /// of a dump with "type"; or an array of these
    #[value(alias = "json")]
    Jsonl,
    /// Commands of Redis: lines as for redis-cli, or RESP as for redis-cli --pipe
    Redis,
}

fn parse_separator(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"\\t" => Ok(b'\t'),
        b"\n" | b"\r" => Err("a newline cannot be the separator".to_owned()),
        [byte] => Ok(*byte),
        _ => Err("expected one character, such as ';' or '\\t'".to_owned()),
    }
}

/// The flags for `--from rediss://`.
#[derive(Args, Debug)]
pub(super) struct TlsArgs {
    /// Trust this authority for rediss://, or exactly this certificate [default: the system's
    /// authorities]
    #[arg(long, value_name = "FILE", requires = "from", conflicts_with = "file")]
    from_ca: Option<PathBuf>,
    /// Present this client certificate to the Redis server
    #[arg(long, value_name = "FILE", requires_all = ["from", "from_key"], conflicts_with = "file")]
    from_cert: Option<PathBuf>,
    /// Use this private key for the client certificate
    #[arg(long, value_name = "FILE", requires = "from_cert")]
    from_key: Option<PathBuf>,
}

impl TlsArgs {
    pub(super) fn files(self) -> TlsFiles {
        TlsFiles { authority: self.from_ca, identity: self.from_cert.zip(self.from_key) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_separator_is_one_character() {
        assert_eq!(parse_separator("\\t"), Ok(b'\t'));
        assert_eq!(parse_separator(";"), Ok(b';'));
        assert!(parse_separator("").is_err() && parse_separator("::").is_err() && parse_separator("\n").is_err());
    }
}
