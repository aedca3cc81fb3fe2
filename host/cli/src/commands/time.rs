//! `time`: compares the log's time with the clocks of the voters, and steps it back.

use crate::commands::status::Health;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::output::json;
use crate::remote::session;
use clap::Subcommand;
use outboard_client::{Client, ClientError, LogTime};
use outboard_wire::client::{AdminRequest, RequestBody};
use outboard_wire::status::ClusterStatus;
use serde_json::{Value, json};
use std::time::Duration;

/// How long `status` waits for a detail of a cluster that has other problems.
pub(super) const UNHEALTHY_TIMEOUT: Duration = Duration::from_secs(1);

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
        TimeCommand::Show if out.format().is_json() => out.document(&document("log_time", time)),
        TimeCommand::Show => out.line(comparison(time)),
        TimeCommand::StepBack { dry_run: true } => {
            client.check_permission(RequestBody::Admin(AdminRequest::StepTimeBack)).await?;
            out.plan(step_text("would step", time), step_document(time))
        }
        TimeCommand::StepBack { dry_run: false } => {
            let before = client.step_time_back().await?;
            if before.is_ahead() {
                hint!("keys that got a time to live while the time was ahead now live longer by as much");
            }
            if out.format().is_json() {
                out.document(&step_document(before))
            } else {
                out.line(step_text("stepped", before))
            }
        }
    }
}

/// Asks for the log's time of a cluster with this status. `None` if its leader does not tell it.
pub(crate) async fn of(client: &Client, status: &ClusterStatus) -> Option<LogTime> {
    status.leader()?;
    if Health::of(status) == Health::Healthy {
        client.log_time().await.ok()
    } else {
        tokio::time::timeout(UNHEALTHY_TIMEOUT, client.log_time()).await.ok()?.ok()
    }
}

/// The warning of `status`, if the log's time is too far ahead.
pub(crate) fn warning(time: Option<LogTime>) -> Option<String> {
    Some(format!(
        "{}, so keys with a fixed expiry time expire too early; if the clocks are right, run: outboard time step-back",
        comparison(time.filter(LogTime::needs_step)?)
    ))
}

/// Explains that a node of an earlier version cannot decode the request.
pub(super) fn not_known(error: ClientError) -> CliError {
    if let ClientError::Invalid(_) = error {
        CliError::new(Code::NewerFormat, "a node runs a version that does not know this command")
            .help("upgrade all nodes; outboard status shows their versions")
    } else {
        error.into()
    }
}

fn comparison(time: LogTime) -> String {
    match time.log_ms.abs_diff(time.real_ms) {
        ..=1_000 => "the log's time agrees with the voters' clocks".to_owned(),
        ms if time.is_ahead() => format!("the log's time is {} ahead of the voters' clocks", span(ms)),
        ms => format!("the log's time is {} behind the voters' clocks", span(ms)),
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
    json!({
        "$type": kind,
        "log_time_ms": json::id(time.log_ms),
        "clocks_ms": json::id(time.real_ms),
        "ahead_ms": time.ahead_ms(),
    })
}

fn step_document(before: LogTime) -> Value {
    let mut document = document("time_stepped", before);
    document["stepped_ms"] = if before.is_ahead() { before.ahead_ms() } else { 0 }.into();
    document
}

/// Formats milliseconds to the nearest second, such as `1d 2h 5s`.
fn span(milliseconds: u64) -> String {
    let seconds = milliseconds.saturating_add(500) / 1_000;
    let parts = [(seconds / 86_400, 'd'), (seconds / 3_600 % 24, 'h'), (seconds / 60 % 60, 'm'), (seconds % 60, 's')];
    let parts = parts.into_iter().filter(|(count, _)| *count > 0).map(|(count, unit)| format!("{count}{unit}"));
    parts.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_lead_gets_a_warning_and_it_names_the_command() {
        let warned = |log_ms| warning(Some(LogTime { log_ms, real_ms: 100_000 }));
        assert_eq!((warned(0), warned(105_000), warning(None)), (None, None, None));
        let text = warned(100_000 + 93_604_700).expect("a day is too much");
        assert!(text.contains("is 1d 2h 5s ahead") && text.ends_with("outboard time step-back"), "{text}");
    }
}
