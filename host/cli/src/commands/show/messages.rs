//! The messages of an engine.

use crate::commands::decide::messages::Item;
use crate::error::CliError;
use crate::hint;
use crate::output::Output;
use crate::units;
use outboard_wire::engine_log::{Level, Message, Source};
use serde_json::{Value, json};

pub(crate) fn print(items: &[Item], level: Level, out: &mut Output) -> Result<(), CliError> {
    for item in items.iter().filter(|item| item.reaches(level)) {
        match item {
            _ if out.format().is_json() => out.item(&document(item))?,
            Item::Message(message, _) => {
                let index = if message.index == 0 { "-".to_owned() } else { message.index.to_string() };
                let start = format!("{index}  {}  ", units::time_of_day(message.time_ms));
                out.lines(lines(item, &start))?;
            }
            Item::DroppedWrites(_) | Item::DroppedOthers(..) | Item::Restarted(_) => {
                out.flush()?;
                lines(item, "").iter().for_each(|line| hint::say(line));
            }
        }
    }
    out.flush()
}

/// The text after `start`. Further lines of a message are marked, so that none can pass for
/// another message.
pub(crate) fn lines(item: &Item, start: &str) -> Vec<String> {
    let notice = match item {
        Item::Message(Message { level, source, text, .. }, _) => {
            let mut lines = text.lines();
            let (level, what) = (name(*level).to_ascii_uppercase(), command(source).unwrap_or(kind(source)));
            let first = format!("{start}{level:<5}  {what}  {}", lines.next().unwrap_or_default());
            return [first].into_iter().chain(lines.map(|line| format!("  | {line}"))).collect();
        }
        Item::DroppedWrites(index) => format!("the nodes have dropped messages of writes up to entry {index}"),
        Item::DroppedOthers(node, count) => {
            format!("{node} has dropped {} messages of reads, `open` or conversions", units::thousands(*count))
        }
        Item::Restarted(node) => format!("{node} has restarted; its last messages before that may be missing"),
    };
    vec![format!("{start}warning: {notice}")]
}

fn document(item: &Item) -> Value {
    let dropped = |reason: &str, node: Option<&String>, count: Option<&u64>, index: Option<&u64>| {
        let kind = "engine_messages_dropped";
        json!({ "$type": kind, "reason": reason, "node": node, "count": count, "up_to_index": index })
    };
    match item {
        Item::Message(message, node) => json!({
            "$type": "engine_message",
            "index": (message.index > 0).then_some(message.index),
            "time_ms": message.time_ms,
            "level": name(message.level),
            "engine": message.engine,
            "digest": message.digest.to_string(),
            "source": kind(&message.source),
            "command": command(&message.source),
            "node": node,
            "text": message.text,
        }),
        Item::DroppedWrites(index) => dropped("overflow", None, None, Some(index)),
        Item::DroppedOthers(node, count) => dropped("overflow", Some(node), Some(count), None),
        Item::Restarted(node) => dropped("restart", Some(node), None, None),
    }
}

pub(crate) fn name(level: Level) -> &'static str {
    match level {
        Level::Trace => "trace",
        Level::Debug => "debug",
        Level::Info => "info",
        Level::Warn => "warn",
        Level::Error => "error",
    }
}

fn kind(source: &Source) -> &'static str {
    match source {
        Source::Write(_) => "write",
        Source::Read(_) => "read",
        Source::Open => "open",
        Source::Conversion => "conversion",
    }
}

fn command(source: &Source) -> Option<&str> {
    match source {
        Source::Write(command) | Source::Read(command) => Some(command),
        Source::Open | Source::Conversion => None,
    }
}
