//! `backup log`: lists the entries of an archive around a time, so that a user finds a mistake.

use super::filter::Filter;
use super::keys::IdentityArgs;
use super::{archive, moment};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::output::{Output, json, progress};
use crate::units;
use clap::Args;
use outboard_interchange::encoding::show;
use outboard_node::backup::archive::{Archive, ArchiveError, Flaw, Logged, flaw_of};
use outboard_wire::audit::Claim;
use outboard_wire::bulk::LogPoint;
use outboard_wire::command::{Owner, TimestampedCommand};
use outboard_wire::command_outline::{Outline, TRANSACTION};
use outboard_wire::invocation::Invocation;
use outboard_wire::sender::Caller;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// How much of an entry is shown: commands of a transaction, their words, and the bytes of a word.
const COMMANDS_MAX: usize = 20;
const WORDS_MAX: usize = 9;
const WORD_BYTES_MAX: usize = 64;

/// Flags of `backup log`.
#[derive(Args, Debug)]
pub(crate) struct LogArgs {
    /// Directory of `backup follow`, or s3://BUCKET/PREFIX
    dir: PathBuf,
    /// Time such as 14:02, '2026-03-04 14:02:11+01:00' or '10m ago' [default: the newest entry]
    #[arg(long, value_name = "TIME", value_parser = moment::parse)]
    around: Option<u64>,
    /// List only this command, also inside transactions; upgrade lists the changes of the engine
    #[arg(long, value_name = "NAME")]
    command: Option<String>,
    /// List only the commands that name this key, in any database; a flush names no key
    #[arg(long, value_name = "KEY")]
    key: Option<OsString>,
    /// How far to search before and after the time
    #[arg(long, value_name = "TIME", value_parser = units::parse_duration, default_value = "15m")]
    within: Duration,
    /// How many entries to list before the time, and how many after it
    #[arg(long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    limit: u32,
    #[command(flatten)]
    keys: IdentityArgs,
}

pub(super) fn run(args: &LogArgs, out: &mut Output) -> Result<(), CliError> {
    let (bar, failed) = (progress::transfer("search", None), |error| archive::unusable(&args.dir, error));
    let archives = archive::open(&args.dir, &args.keys.read()?, &bar)?;
    let newest = archives.last().expect("there is an archive");
    let around_ms = match args.around {
        Some(time_ms) => time_ms,
        None => newest.last_until(u64::MAX).map_err(failed)?.map_or_else(units::now_ms, |last| last.time_ms),
    };
    let Found { rows, flaws, has_more } = search_all(&archives, args, around_ms).map_err(failed)?;
    bar.finish_and_clear();
    rows.iter().try_for_each(|row| out.event(row.lines(), &row.document()))?;
    for flaw in &flaws {
        out.event([flaw.to_string()], &json::merged(archive::flaw(flaw), json!({ "$type": "archive_flaw" })))?;
    }
    out.flush()?;
    let span = format!("within {} of {}", humantime::format_duration(args.within), moment::show(around_ms));
    if rows.is_empty() {
        hint!("no such entry {span}; --within searches further, and backup verify prints the times that are kept");
    } else if has_more {
        hint!("there are more entries {span}; --limit lists more");
    }
    match flaws.iter().find(|flaw| archive::is_damage(flaw)) {
        Some(damage) => Err(CliError::new(Code::BackupUnusable, format!("the list may be incomplete: {damage}"))
            .help(format!("outboard backup verify {}", args.dir.display()))),
        None => Ok(()),
    }
}

#[derive(Default)]
struct Found {
    rows: VecDeque<Row>,
    /// Those in the part of the log that was searched.
    flaws: Vec<Flaw>,
    has_more: bool,
}

/// Searches the logs of all clusters that have kept the archive, as if they were one.
fn search_all(archives: &[Archive], args: &LogArgs, around_ms: u64) -> Result<Found, ArchiveError> {
    let (newest, earlier) = archives.split_last().expect("there is an archive");
    let mut all = search(newest, args, around_ms)?;
    if earlier.is_empty() {
        return Ok(all);
    }

    // A cluster that has ended before may need another key.
    let start_ms = around_ms.saturating_sub(units::millis(args.within));
    for archive in earlier.iter().rev() {
        if archive.last_until(u64::MAX)?.is_some_and(|last| last.time_ms >= start_ms) {
            let mut found = search(archive, args, around_ms)?;
            found.rows.append(&mut all.rows);
            found.flaws.append(&mut all.flaws);
            all = Found { has_more: found.has_more || all.has_more, ..found };
        }
    }

    let (limit, count) = (args.limit as usize, all.rows.len());
    let middle = all.rows.iter().rposition(|row| row.at.time_ms <= around_ms).map_or(0, |last| last + 1);
    all.rows.truncate(middle + limit);
    all.rows.drain(..middle.saturating_sub(limit));
    all.has_more |= all.rows.len() < count;
    Ok(all)
}

fn search(archive: &Archive, args: &LogArgs, around_ms: u64) -> Result<Found, ArchiveError> {
    let within_ms = units::millis(args.within);
    let times = around_ms.saturating_sub(within_ms)..=around_ms.saturating_add(within_ms);
    let index_at = |time_ms| archive.last_until(time_ms).map(|at| at.map_or(archive.first_index(), |at| at.index));
    let (start, middle) = (index_at(times.start().saturating_sub(1))?, index_at(around_ms)?);
    let mut filter = Filter::new(args.command.as_deref(), args.key.as_ref().map(|key| key.as_encoded_bytes()));
    // Without an intact base, the filter lists too much rather than too little.
    if args.key.is_some()
        && let Ok(Some(component)) = flaw_of(archive.engine_near(start))?
    {
        filter.set_engine(component.into());
    }
    let mut found = Found::default();
    let mut later = 0;
    for piece in archive.log_after(start) {
        let Ok(piece) = flaw_of(piece)?.map_err(|flaw| found.flaws.push(flaw)) else { continue };
        for logged in &piece.entries {
            let is_later = logged.point().index > middle;
            if is_later && logged.time_ms > *times.end() {
                return Ok(found);
            }
            let row = times.contains(&logged.time_ms).then(|| Row::of(logged, &filter));
            let Some(row) = row.flatten() else { continue };
            if is_later && later == args.limit {
                return Ok(Found { has_more: true, ..found });
            }
            later += u32::from(is_later);
            if !is_later && found.rows.len() == args.limit as usize {
                found.rows.pop_front();
                found.has_more = true;
            }
            found.rows.push_back(row);
        }
        if let Some(component) = piece.engine {
            filter.set_engine(component);
        }
    }
    Ok(found)
}

/// An entry as it is shown.
struct Row {
    at: LogPoint,
    /// `command`, `transaction`, or the name of an entry of the cluster itself.
    kind: &'static str,
    caller: Option<Vec<u8>>,
    commands: Vec<Shortened>,
    /// The number of further commands.
    left_out: usize,
}

/// The beginning of a command.
struct Shortened {
    database: u8,
    /// The beginning of each word, and its whole length in bytes.
    words: Vec<(Vec<u8>, usize)>,
    /// The number of further words.
    left_out: usize,
}

impl Row {
    /// Returns `None` if the filter admits nothing of the entry.
    fn of(logged: &Logged, filter: &Filter<'_>) -> Option<Row> {
        let decoded = logged.command().map(TimestampedCommand::decode);
        let Outline { kind, commands, owner } = match &decoded {
            Some(Ok(stamped)) => stamped.command.outline(),
            Some(Err(_)) => Outline { kind: "unknown", commands: &[], owner: None },
            None => Outline { kind: "raft", commands: &[], owner: None },
        };
        let claim = decoded.iter().flatten().find_map(|stamped| Claim::decode(stamped.claim));
        let decoded = || commands.iter().map(|command| Invocation::decode(command));
        let mut listed = decoded().filter(|command| filter.admits(command.words)).peekable();
        if listed.peek().is_none() && !(commands.is_empty() && filter.admits_kind(kind)) {
            return None;
        }
        let shown: Vec<Shortened> = listed.by_ref().take(COMMANDS_MAX).map(Shortened::of).collect();
        let claimed = claim.as_ref().map(|claim| claim.actor.name.as_bytes()).filter(|name| !name.is_empty());
        let named = claimed.or_else(|| decoded().find_map(|command| command.sender()?.caller.map(Caller::name)));
        let caller = match (named, owner) {
            (Some(name), _) => Some(name.to_vec()),
            (None, Some(Owner::Client(name))) => Some(name.clone().into_bytes()),
            (None, Some(Owner::Node(_)) | None) => None,
        };
        Some(Row { at: logged.point(), kind, caller, commands: shown, left_out: listed.count() })
    }

    /// One line for each command.
    fn lines(&self) -> Vec<String> {
        let caller = self.caller.as_deref().map_or_else(|| "-".to_owned(), show);
        let start = format!("{}  {}  {caller}", self.at.index, moment::show(self.at.time_ms));
        if self.commands.is_empty() {
            return vec![format!("{start}  ({})", self.kind)];
        }
        let end = if self.kind == TRANSACTION { "  (in a transaction)" } else { "" };
        let more = (self.left_out > 0).then(|| format!("… ({} more commands)", self.left_out));
        self.commands.iter().map(Shortened::text).chain(more).map(|text| format!("{start}  {text}{end}")).collect()
    }

    fn document(&self) -> Value {
        let mut document = archive::point(self.at);
        document["$type"] = "archive_entry".into();
        document["kind"] = self.kind.into();
        document["caller"] = self.caller.as_deref().map(String::from_utf8_lossy).into();
        document["commands"] = self.commands.iter().map(Shortened::document).collect();
        document["commands_left_out"] = self.left_out.into();
        document
    }
}

/// Formats the first words of a command for one line.
pub(crate) fn show_words(words: &[Vec<u8>]) -> String {
    Shortened::of(Invocation::plain(words)).text()
}

impl Shortened {
    fn of<W: AsRef<[u8]>>(command: Invocation<'_, W>) -> Shortened {
        let (database, words) = (command.context().database, command.words);
        let shorten = |word: &W| {
            let word = word.as_ref();
            let end = str::from_utf8(word).map_or(WORD_BYTES_MAX, |text| text.floor_char_boundary(WORD_BYTES_MAX));
            (word[..end.min(word.len())].to_vec(), word.len())
        };
        let left_out = words.len().saturating_sub(WORDS_MAX);
        Shortened { database, words: words.iter().take(WORDS_MAX).map(shorten).collect(), left_out }
    }

    fn text(&self) -> String {
        let word = |(start, bytes): &(Vec<u8>, usize)| {
            let text = show(start);
            // `show` quotes only what is not text. A space must not look like the end of a word.
            let needs_quotes = text.as_bytes() == start && text.contains([' ', '"', '\\', '(', '…']);
            let text = if needs_quotes { format!("{text:?}") } else { text };
            if start.len() < *bytes { format!("{text}… ({bytes} bytes)") } else { text }
        };
        let more = (self.left_out > 0).then(|| format!("… ({} more)", self.left_out));
        let database = (self.database != 0).then(|| format!(" (database {})", self.database));
        self.words.iter().map(word).chain(more).chain(database).collect::<Vec<_>>().join(" ")
    }

    fn document(&self) -> Value {
        let word = |(start, bytes): &(Vec<u8>, usize)| json::merged(json::bytes(start), json!({ "bytes": bytes }));
        json!({
            "name": self.words.first().map(|(name, _)| String::from_utf8_lossy(name)),
            "arguments": Value::from_iter(self.words.iter().skip(1).map(word)),
            "arguments_left_out": self.left_out,
            "database": self.database,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_shortened_and_cannot_pose_as_others() {
        let long = "é".repeat(40);
        let words =
            [b"\0\0\x03", &b"MSET"[..], b"a b", b"\x1b[2J\n", b"", long.as_bytes(), b"1", b"2", b"3", b"4", b"5"];
        let text = format!(r#"MSET "a b" "\x1b[2J\n" "" {}… (80 bytes) 1 2 3 4 … (1 more)  (database 3)"#, &long[..64]);
        assert_eq!(Shortened::of(Invocation::decode(&words)).text(), text);
    }
}
