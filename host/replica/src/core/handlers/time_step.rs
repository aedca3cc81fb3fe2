//! Steps the log's time back when it is ahead of the voters' clocks, at the request of an admin.
//!
//! The leader proposes `StepTimeBack`. Every node that applies it drops the time that it has kept,
//! and learns the new one as it does after a restart.
//!
//! Invariant: no entry after the step has a time from before it, which would undo the step. A
//! leader whose time is ahead therefore proposes nothing while its log may contain a step that it
//! has not applied: its own, or one of an earlier leader. A leader whose time is right never waits.

use super::reads::Reads;
use crate::action::Action;
use crate::core::node::NodeState;
use outboard_wire::client::Response;
use outboard_wire::command::Command;

/// The answer of a leader that has not heard from a majority for a long time.
const NO_CLOCKS: &str = "the leader does not know the clocks of a majority of the voters";

/// On the leader: compares the log's time with real time.
pub(crate) fn report(node: &NodeState) -> Response {
    node.clock.compare(node.now).map_or_else(|| Response::NotDone(NO_CLOCKS.into()), Response::LogTime)
}

/// On the leader: returns the entry of the step, if the log's time is ahead.
pub(crate) fn step_back(node: &NodeState) -> Result<Command<'static>, Response> {
    let time = node.clock.compare(node.now).filter(|time| time.is_ahead()).ok_or_else(|| report(node))?;
    let command = Command::StepTimeBack { to_ms: time.real_ms };
    node.check_format_level(&command, "a step of the time", "step the time back")?;
    Ok(command)
}

/// This node has applied a step, or a snapshot that may contain one.
pub(crate) fn on_time_step(node: &mut NodeState, reads: &mut Reads, out: &mut Vec<Action>) {
    if !node.clock.may_be_ahead(node.now) {
        return;
    }
    node.clock.start_over(node.now);
    if node.is_leader() {
        node.clock.on_leader(node.now);
        out.extend(node.connected_peers.iter().map(|peer| node.send_clock(*peer)));
    }
    reads.on_time_step(node.clock.compare(node.now).map_or(0, |time| time.real_ms));
}
