//! `engine logs`: prints the messages of the engine, each once, until it is interrupted.

pub(super) mod follower;

use std::time::Duration;

use crate::commands::watch::time_of_day;
use crate::error::{CliError, Code};
use crate::hint::{self, hint};
use crate::input::global::Global;
use crate::output::{Output, json};
use crate::remote::session;
use crate::units;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use follower::{Follower, Item};
use outboard_client::ClientError;
use outboard_wire::engine_log::{Level, Message, Source};
use serde_json::{Value, json};

/// Pause between two requests, unless the nodes have more messages.
pub(super) const POLL_EVERY: Duration = Duration::from_millis(100);

const LEVELS: [Level; 5] = [Level::Trace, Level::Debug, Level::Info, Level::Warn, Level::Error];

/// Flags of `engine logs`.
#[derive(Args, Debug)]
pub(crate) struct LogsArgs {
    /// Begin with this many earlier messages [default: 20, or all with --no-follow]
    #[arg(long, short = 'n', value_name = "COUNT")]
    tail: Option<usize>,
    /// Print the messages that the nodes keep, and exit
    #[arg(long)]
    no_follow: bool,
    /// Leave out messages below this level
    #[arg(long, default_value = "trace", ignore_case = true, value_parser = level_parser())]
    level: Level,
}

fn level_parser() -> impl TypedValueParser<Value = Level> {
    let named = |text: String| LEVELS.into_iter().find(|level| name(*level).eq_ignore_ascii_case(&text));
    PossibleValuesParser::new(LEVELS.map(name)).map(move |text| named(text).expect("it is one of these names"))
}

pub(super) async fn run(global: &Global, args: &LogsArgs, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let (mut follower, mut items) = Follower::start(&client).await.map_err(refused)?;
    items.retain(|item| item.reaches(args.level));
    let tail = args.tail.unwrap_or(if args.no_follow { usize::MAX } else { 20 });
    items.drain(..items.len().saturating_sub(tail));
    print(&items, args.level, out)?;
    if args.no_follow {
        return Ok(());
    }
    hint!("following the messages of the engine; Ctrl-C exits");
    let mut is_connected = true;
    loop {
        if !follower.is_behind || !is_connected {
            tokio::time::sleep(POLL_EVERY).await;
        }
        match follower.next(&client).await {
            Ok(items) => {
                is_connected = true;
                print(&items, args.level, out)?;
            }
            Err(error @ (ClientError::Unavailable(_) | ClientError::Timeout(_) | ClientError::Unknown(_))) => {
                if std::mem::take(&mut is_connected) {
                    hint!("waiting for the cluster: {error}");
                }
            }
            Err(error) => return Err(refused(error)),
        }
    }
}

fn refused(error: ClientError) -> CliError {
    if matches!(error, ClientError::Invalid(_)) {
        let message = "the node runs an earlier release, which keeps no messages of the engine";
        return CliError::new(Code::Usage, message)
            .help("upgrade the nodes, or look for outboard::engine in their logs");
    }
    error.into()
}

fn print(items: &[Item], level: Level, out: &mut Output) -> Result<(), CliError> {
    for item in items.iter().filter(|item| item.reaches(level)) {
        match item {
            _ if out.format().is_json() => out.item(&item.document())?,
            Item::Message(message, _) => {
                let index = if message.index == 0 { "-".to_owned() } else { message.index.to_string() };
                let start = format!("{index}  {}  ", time_of_day(message.time_ms));
                item.lines(&start).iter().try_for_each(|line| out.line(line))?;
            }
            Item::DroppedWrites(_) | Item::DroppedOthers(..) | Item::Restarted(_) => {
                out.flush()?;
                item.lines("").iter().for_each(|line| hint::say(line));
            }
        }
    }
    out.flush()
}

impl Item {
    /// Whether it is shown at this level. A notice always is.
    pub(super) fn reaches(&self, level: Level) -> bool {
        !matches!(self, Item::Message(message, _) if message.level < level)
    }

    /// The text after `start`. Further lines of a message are marked, so that none can pass for
    /// another message.
    pub(super) fn lines(&self, start: &str) -> Vec<String> {
        let notice = match self {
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

    fn document(&self) -> Value {
        let dropped = |reason: &str, node: Option<&String>, count: Option<&u64>, index: Option<&u64>| {
            let kind = "engine_messages_dropped";
            json!({ "$type": kind, "reason": reason, "node": node, "count": count, "up_to_index": index })
        };
        match self {
            Item::Message(message, node) => json!({
                "$type": "engine_message",
                "index": (message.index > 0).then(|| json::id(message.index)),
                "time_ms": json::id(message.time_ms),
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
}

fn name(level: Level) -> &'static str {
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
