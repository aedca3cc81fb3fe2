//! `import`: writes the keys and values of a file or a Redis server, with many concurrent requests.
//! An import continues through elections.
//!
//! A string becomes one `SET`, and a piece of a collection one transaction, each with a request id
//! in a session. If a response is lost, the request is repeated, but applied only once. Two lines
//! with the same key are never in flight at the same time, so the pieces of a value keep their
//! order, and the last value wins. A separate thread reads the file. So the lines that a slow
//! writer has sent through a pipe are written without waiting for the next one.

mod collections;
mod lines;
mod reader;
mod redis;
mod server;
mod write;

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::code::Code;
use crate::encoding::show;
use crate::error::{CliError, unreadable, upgrade_help};
use crate::global::Global;
use crate::hint;
use crate::output::Output;
use crate::piece::{Piece, STRING};
use crate::terminal::one_line;
use crate::value::Types;
use crate::{session, units};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use indicatif::{ProgressBar, ProgressStyle};
use lines::{LineError, Lines, Record};
use outboard_client::{Client, ClientError};
use reader::{Line, Reader};
use redis::{RedisKeys, RedisUrl, SharedSkipped, Skipped};
use serde_json::json;
use tokio::task::JoinSet;
use write::{OpenKeys, Place};

/// Minimum timeout of a write. An election or a restart of a node must not end the import.
const TIMEOUT_MIN: Duration = Duration::from_secs(60);
/// Maximum number of invalid lines that are reported on stderr. Further ones are only counted.
const NAMED_MAX: u64 = 20;
const UPGRADE: &str = "outboard engine upgrade redis";
const FILE_BUFFER_BYTES: usize = 256 << 10;

/// Flags of `import`.
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  outboard import users.jsonl                      # as written by outboard export
  outboard import UnicodeData.txt --separator ';'
  outboard import --from redis://10.0.0.7:6379     # the password, if any, is in REDISCLI_AUTH")]
pub(crate) struct ImportArgs {
    /// File to import, or - for stdin
    #[arg(required_unless_present = "from")]
    file: Option<PathBuf>,
    /// Import the keys of a Redis server, with their expiries; all databases, unless the address
    /// ends with /NUMBER or --database is given
    #[arg(long, value_name = "redis://HOST:PORT", conflicts_with_all = ["file", "format", "separator"])]
    from: Option<String>,
    /// Format of the lines [default: jsonl for .jsonl, .ndjson and .json, otherwise tsv]
    #[arg(long, value_enum)]
    format: Option<LineFormat>,
    /// Character that separates key and value in tsv; only its first occurrence on a line counts
    #[arg(long, value_name = "CHARACTER", default_value = "\t", value_parser = parse_separator)]
    separator: u8,
    /// Maximum number of concurrent writes
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=8192))]
    pipeline: u32,
    /// Read and check the file; write nothing
    #[arg(long)]
    dry_run: bool,
}

/// The format of the lines of a file.
#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
pub(crate) enum LineFormat {
    /// A key, the separator, and the value until the end of the line
    Tsv,
    /// {"key": …, "value": …}, where each is a string, {"utf8": …} or {"base64": …}; optionally
    /// with "expires_ms": milliseconds since 1970; or any other line of an export
    Jsonl,
}

pub(crate) async fn run(global: &Global, args: ImportArgs, out: &mut Output) -> Result<(), CliError> {
    let (skipped, timeout) = (SharedSkipped::default(), global.timeout.max(TIMEOUT_MIN));
    let connect = async || if args.dry_run { Ok(None) } else { session::client(global).await.map(Some) };
    let bar = bar(global, args.file.as_deref().unwrap_or(Path::new("")));
    let mut types = None;
    let (client, source) = match (&args.from, &args.file) {
        (Some(url), _) => {
            // Not parsed by clap, whose errors repeat the argument: it may contain a password.
            let url: &RedisUrl = &url.parse().map_err(|what: String| CliError::new(Code::Usage, what))?;
            let keys = RedisKeys::connect(url, skipped.clone(), bar.clone());
            let mut keys = Box::new(keys.map_err(|error| unreachable_redis(url, &error))?);
            let client = connect().await?;
            if let Some(client) = &client {
                types = Some(Types::of(client, timeout).await?);
            }
            let chosen = keys.choose(url, global.database, types.unwrap_or(Types::All));
            chosen.map_err(|error| unreachable_redis(url, &error))?;
            (client, Source { lines: keys, name: url.to_string(), unit: "key" })
        }
        (None, Some(file)) => {
            let format = args.format.unwrap_or_else(|| format_of(file));
            let reader = BufReader::with_capacity(FILE_BUFFER_BYTES, bar.wrap_read(open(file)?));
            let lines = Box::new(Lines::new(reader, format, args.separator));
            (connect().await?, Source { lines, name: file.display().to_string(), unit: "line" })
        }
        (None, None) => return Err(CliError::new(Code::Usage, "there is nothing to import")),
    };
    let began = Instant::now();
    let mut import = Import {
        bar: &bar,
        source: source.name,
        unit: source.unit,
        database: global.database.unwrap_or(0),
        types,
        open: OpenKeys::default(),
        written: 0,
        bytes: 0,
        refused: 0,
    };
    let ended = match client {
        None => import.check(source.lines),
        Some(client) => {
            let written = import.write(Reader::start(source.lines), args.pipeline, &client, timeout).await;
            client.close().await;
            written
        }
    };
    if ended.is_ok() {
        import.open.take_unfinished().iter().for_each(|(line, what)| import.name(*line, what));
    }
    bar.finish_and_clear();
    let skipped = std::mem::take(&mut *skipped.lock());
    import.report(began.elapsed(), args.dry_run, &skipped, out)?;
    out.flush()?;
    ended?;
    import.exit_status(&skipped)
}

/// Where the records come from.
struct Source {
    lines: Box<dyn Iterator<Item = Line> + Send>,
    /// The file or the server, for messages.
    name: String,
    /// What is counted, for messages.
    unit: &'static str,
}

/// The progress of an import.
struct Import<'a> {
    bar: &'a ProgressBar,
    source: String,
    unit: &'static str,
    /// The database of the lines that name none.
    database: u8,
    /// What the engine can hold. It is asked only when that matters.
    types: Option<Types>,
    open: OpenKeys,
    /// The number of keys that are complete.
    written: u64,
    bytes: u64,
    refused: u64,
}

/// The keys that are being written, each with its line and whether that is its last.
type InFlight = HashMap<Place, (u64, bool)>;
type Done = (Place, Result<(), ClientError>);

impl Import<'_> {
    fn unreadable(&self, error: &io::Error) -> CliError {
        unreadable(Path::new(&self.source), error)
    }

    fn check(&mut self, lines: impl Iterator<Item = Line>) -> Result<(), CliError> {
        for line in lines {
            match line.map_err(|error| self.unreadable(&error))? {
                Ok(Record { line, piece }) => _ = self.admit(&self.place(&piece), line, &piece),
                Err(error) => self.name(error.line, &error.what),
            }
        }
        Ok(())
    }

    async fn write(
        &mut self,
        mut lines: Reader,
        pipeline: u32,
        client: &Client,
        timeout: Duration,
    ) -> Result<(), CliError> {
        let mut under_way: JoinSet<Done> = JoinSet::new();
        let mut keys = InFlight::new();
        loop {
            let line = tokio::select! {
                biased;
                // Handle finished writes first: it is cheap and keeps the set of keys small.
                Some(done) = under_way.join_next() => {
                    self.on_done(done.expect("writing doesn't panic"), &mut keys)?;
                    continue;
                }
                line = lines.next() => line,
            };
            let Some(line) = line else { break };
            let Record { line, piece } = match line.map_err(|error| self.unreadable(&error))? {
                Ok(record) => record,
                Err(LineError { line, what }) => {
                    self.name(line, &what);
                    continue;
                }
            };
            let place = self.place(&piece);
            if piece.kind != STRING && self.types(client, timeout).await? == Types::Strings {
                let (key, kind) = (show(&piece.key), piece.kind.name);
                self.name(line, &format!("{key} is a {kind}, and the engine has only strings; see: {UPGRADE}"));
                continue;
            }
            while under_way.len() >= pipeline as usize || keys.contains_key(&place) {
                let done = under_way.join_next().await.expect("a key in the list is under way");
                self.on_done(done.expect("writing doesn't panic"), &mut keys)?;
            }
            if self.admit(&place, line, &piece) {
                keys.insert(place.clone(), (line, !piece.more));
                let client = client.select(place.0);
                under_way.spawn(async move { (place, write::write(&client, piece, timeout).await) });
            }
        }
        while let Some(done) = under_way.join_next().await {
            self.on_done(done.expect("writing doesn't panic"), &mut keys)?;
        }
        Ok(())
    }

    fn place(&self, piece: &Piece) -> Place {
        (piece.database.unwrap_or(self.database), piece.key.clone())
    }

    async fn types(&mut self, client: &Client, timeout: Duration) -> Result<Types, ClientError> {
        match self.types {
            Some(types) => Ok(types),
            None => Ok(*self.types.insert(Types::of(client, timeout).await?)),
        }
    }

    /// Handles a finished write. A line that the engine rejects is skipped. Any other error ends
    /// the import.
    fn on_done(&mut self, (place, result): Done, keys: &mut InFlight) -> Result<(), CliError> {
        let (line, is_last) = keys.remove(&place).expect("a key that was under way is in the list");
        match result {
            Ok(()) => Ok(()),
            Err(error @ (ClientError::Rejected(_) | ClientError::Failed(_) | ClientError::Invalid(_))) => {
                self.written -= u64::from(is_last);
                self.open.give_up(&place);
                let help = upgrade_help(&error.to_string()).map(|help| format!(" ({help})"));
                self.name(line, &format!("{error}{}", help.unwrap_or_default()));
                Ok(())
            }
            Err(
                error @ (ClientError::Unavailable(_)
                | ClientError::Timeout(_)
                | ClientError::Unknown(_)
                | ClientError::WatchFailed
                | ClientError::Auth(_)
                | ClientError::Conflict(_)
                | ClientError::AtRisk(_)
                | ClientError::Forbidden(_)
                | ClientError::Refused(_)
                | ClientError::ChangesGone { .. }
                | ClientError::Protocol(_)),
            ) => {
                let cli_error =
                    CliError::from(error).with_context(&format!("the import stopped at {} {line}", self.unit));
                Err(cli_error
                    .help("run the import again when the cluster is healthy; writing the same values twice is safe"))
            }
        }
    }

    /// Counts a piece and returns true, unless the piece before it is missing.
    fn admit(&mut self, place: &Place, line: u64, piece: &Piece) -> bool {
        if let Err(what) = self.open.admit(place, line, piece) {
            self.name(line, &what);
            return false;
        }
        self.written += u64::from(!piece.more);
        let key_bytes = if piece.part == 0 { piece.key.len() } else { 0 };
        self.bytes += (key_bytes + piece.words().map(Bytes::len).sum::<usize>()) as u64;
        true
    }

    fn name(&mut self, line: u64, what: &str) {
        self.refused += 1;
        match self.refused {
            ..=NAMED_MAX => self.bar.suspend(|| eprintln!("{} {line}: {}", self.unit, one_line(what))),
            refused if refused == NAMED_MAX + 1 => {
                self.bar.suspend(|| eprintln!("further skipped {}s are counted but not listed", self.unit))
            }
            _ => {}
        }
    }

    fn report(&self, elapsed: Duration, dry_run: bool, skipped: &Skipped, out: &mut Output) -> Result<(), CliError> {
        let rate = self.written as f64 / elapsed.as_secs_f64().max(1e-6);
        if out.format().is_json() {
            return out.document(&json!({
                "$type": "imported",
                "records": self.written,
                "refused": self.refused,
                "bytes": self.bytes,
                "elapsed_ms": elapsed.as_millis() as u64,
                "records_per_second": rate.round(),
                "dry_run": dry_run,
                "skipped_types": skipped.by_type,
                "skipped_databases": skipped.by_database,
            }));
        }
        let verb = if dry_run { "checked" } else { "imported" };
        let records = units::thousands(self.written);
        let refused = units::thousands(self.refused);
        let rate = units::thousands(rate as u64);
        out.line(format!(
            "{records} records {verb}, {refused} refused, {} in {} ({rate}/s)",
            units::size(self.bytes),
            units::short(elapsed)
        ))?;
        for (database, keys) in &skipped.by_database {
            let keys = units::thousands(*keys);
            hint::say(&format!("skipped, because the engine has no such database: {keys} in database {database}"));
        }
        if skipped.by_type.is_empty() {
            return Ok(());
        }
        let types = skipped.by_type.iter().map(|(kind, count)| format!("{} of type {kind}", units::thousands(*count)));
        let reason = if self.types == Some(Types::Strings) { "has only strings" } else { "has no such type" };
        out.line(format!("skipped, because the engine {reason}: {}", types.collect::<Vec<_>>().join(", ")))
    }

    fn exit_status(&self, skipped: &Skipped) -> Result<(), CliError> {
        let has_only_strings = self.types == Some(Types::Strings);
        // For such an engine, an address without a number means database 0.
        let in_databases = if has_only_strings { 0 } else { skipped.by_database.values().sum() };
        let refused = self.refused + skipped.by_type.values().sum::<u64>() + in_databases;
        if refused == 0 {
            return Ok(());
        }
        let message = format!("{} {}s were not imported", units::thousands(refused), self.unit);
        let upgrade =
            if has_only_strings { format!("; for all types and databases: {UPGRADE}") } else { String::new() };
        Err(CliError::new(Code::ImportIncomplete, message).help(format!("outboard explain OB1012{upgrade}")))
    }
}

fn unreachable_redis(url: &RedisUrl, error: &io::Error) -> CliError {
    CliError::new(Code::ReadFile, format!("cannot import from {url}: {error}"))
        .help("check the address; a password belongs into the environment variable REDISCLI_AUTH")
}

fn open(file: &Path) -> Result<Box<dyn Read + Send>, CliError> {
    if file.as_os_str() == "-" {
        return Ok(Box::new(io::stdin()));
    }
    let opened = File::open(file).map_err(|error| unreadable(file, &error))?;
    Ok(Box::new(opened))
}

/// Creates the progress bar. It is hidden if stderr is not a terminal.
fn bar(global: &Global, file: &Path) -> ProgressBar {
    if global.quiet {
        return ProgressBar::hidden();
    }
    let length = std::fs::metadata(file).ok().filter(|metadata| metadata.is_file()).map(|metadata| metadata.len());
    let (bar, template) = match length {
        Some(length) => (ProgressBar::new(length), "import {wide_bar} {bytes}/{total_bytes} {eta}"),
        None => (ProgressBar::new_spinner(), "import {spinner} {bytes}"),
    };
    bar.with_style(ProgressStyle::with_template(template).expect("the template is a constant that indicatif knows"))
}

fn format_of(file: &Path) -> LineFormat {
    match file.extension().and_then(|extension| extension.to_str()) {
        Some("jsonl" | "ndjson" | "json") => LineFormat::Jsonl,
        Some(_) | None => LineFormat::Tsv,
    }
}

fn parse_separator(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"\\t" => Ok(b'\t'),
        b"\n" | b"\r" => Err("a newline cannot be the separator".to_owned()),
        [byte] => Ok(*byte),
        _ => Err("expected one character, such as ';' or '\\t'".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_extension_decides_the_format() {
        assert_eq!(format_of(Path::new("a/x.jsonl")), LineFormat::Jsonl);
        assert_eq!(format_of(Path::new("UnicodeData.txt")), LineFormat::Tsv);
        assert_eq!(format_of(Path::new("-")), LineFormat::Tsv);
    }

    #[test]
    fn a_separator_is_one_character() {
        assert_eq!(parse_separator("\\t"), Ok(b'\t'));
        assert_eq!(parse_separator(";"), Ok(b';'));
        assert!(parse_separator("").is_err() && parse_separator("::").is_err() && parse_separator("\n").is_err());
    }
}
