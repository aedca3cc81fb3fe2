//! `timer`: lists and cancels the commands that the engine has scheduled.
//!
//! | module | job |
//! | --- | --- |
//! | `list`, `cancel` | the subcommands |
//! | `select` | reads the timers that the flags select |

mod cancel;
mod list;
mod select;

use crate::error::CliError;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::{session, tables};
use clap::Subcommand;

/// The subcommands of `timer`.
#[derive(Subcommand, Debug)]
pub(crate) enum TimerCommand {
    /// Print the timers in the order of their times, all as of one moment
    List(list::ListArgs),
    /// Cancel timers by their ids, or all that the flags select
    Cancel(cancel::CancelArgs),
}

pub(crate) async fn run(global: &Global, command: TimerCommand, out: &mut Output) -> Result<(), CliError> {
    let client = match command {
        TimerCommand::List(_) => session::connect(global).await?,
        TimerCommand::Cancel(_) => session::connect(&global.without_stale_reads()).await?,
    };
    let done = match command {
        TimerCommand::List(args) => list::run(global, &client, args).await,
        TimerCommand::Cancel(args) => cancel::run(global, &client, args, out).await,
    };
    tables::release(&client).await;
    client.close().await;
    done
}
