//! `time`: compares the log's time with the clocks of the voters, and steps it back.

use crate::commands::decide::time::{comparison, span};
use crate::error::{CliError, not_known};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;
use clap::Subcommand;
use outboard_client::LogTime;
use outboard_wire::client::{AdminRequest, RequestBody};
use serde_json::{Value, json};

/// Subcommands of `time`.
#[derive(Subcommand, Debug)]
pub(crate) enum TimeCommand {
    /// Show how far the log's time, by which keys expire, is from the voters' clocks
    Show,
    /// Set the log's time back to the voters' clocks; make sure first that they are right
    StepBack {
        /// Check the role of the client and show the size of the step; change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

pub(crate) async fn run(global: &Global, command: TimeCommand, out: &mut Output) -> Result<(), CliError> {
    let client = session::client(global).await?;
    let time = client.log_time().await.map_err(not_known)?;
    match command {
        TimeCommand::Show => out.report([comparison(time)], document("log_time", time)),
        TimeCommand::StepBack { dry_run: true } => {
            client.check_permission(RequestBody::Admin(AdminRequest::StepTimeBack)).await?;
            out.plan([step_text("would step", time)], step_document(time))
        }
        TimeCommand::StepBack { dry_run: false } => {
            let before = client.step_time_back().await?;
            if before.is_ahead() {
                hint!("keys that got a time to live while the time was ahead now live longer by as much");
            }
            out.report([step_text("stepped", before)], step_document(before))
        }
    }
}

fn step_text(verb: &str, before: LogTime) -> String {
    if before.is_ahead() {
        format!("{verb} the log's time back by {}", span(before.ahead_ms()))
    } else {
        format!("nothing to do: {}", comparison(before))
    }
}

fn document(kind: &str, time: LogTime) -> Value {
    json!({ "$type": kind, "log_time_ms": time.log_ms, "clocks_ms": time.real_ms, "ahead_ms": time.ahead_ms() })
}

fn step_document(before: LogTime) -> Value {
    let mut document = document("time_stepped", before);
    document["stepped_ms"] = if before.is_ahead() { before.ahead_ms() } else { 0 }.into();
    document
}
