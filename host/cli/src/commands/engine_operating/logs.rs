//! `engine logs`: prints the messages of the engine, each once, until it is interrupted.

use std::time::Duration;

use crate::commands::ask;
use crate::commands::show::messages::{name, print};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::output::Output;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use outboard_client::{Client, ClientError};
use outboard_wire::engine_log::Level;

/// Pause between two requests, unless the nodes have more messages.
pub(crate) const POLL_EVERY: Duration = Duration::from_millis(100);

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

pub(crate) async fn run(client: &Client, args: &LogsArgs, out: &mut Output) -> Result<(), CliError> {
    let (mut follower, mut items) = ask::engines::kept_messages(client).await.map_err(refused)?;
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
        match ask::engines::new_messages(client, &mut follower).await {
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
