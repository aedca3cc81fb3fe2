//! Names the commands that have [run for long](outboard_wire::slow_runs) on this node.

use outboard_sandbox::Component;
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::invocation::Invocation;
use outboard_wire::metrics::Metrics;
use outboard_wire::slow_runs::{SLOW_RUN_MIN, SlowRun};
use std::time::Duration;

/// Reports a command of the engine, if it was slow.
#[inline]
pub(super) fn report_command(
    metrics: &Metrics,
    engine: Option<&Component>,
    words: &[impl AsRef<[u8]>],
    time: Duration,
) {
    if time >= SLOW_RUN_MIN
        && let Some(spec) = engine.and_then(|engine| engine.find(words))
    {
        let words = Vec::from_iter(words.iter().map(AsRef::as_ref));
        metrics.slow_runs.report(SlowRun { name: &spec.name, words: &words, time });
    }
}

pub(super) fn report_transaction(metrics: &Metrics, time: Duration) {
    metrics.slow_runs.report(SlowRun { name: "EXEC", words: &[b"EXEC"], time });
}

/// Reports a slow entry, if it has commands of the engine.
pub(super) fn report_entry(metrics: &Metrics, engine: Option<&Component>, payload: &[u8], time: Duration) {
    let Ok(TimestampedCommand { command, .. }) = TimestampedCommand::decode(payload) else { return };
    if let Command::Transaction { .. } = command {
        report_transaction(metrics, time);
    } else if let ([only], _) = command.for_engine() {
        report_command(metrics, engine, Invocation::decode(only).words, time);
    }
}
