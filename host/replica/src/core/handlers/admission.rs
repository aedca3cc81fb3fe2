//! Checks commands against the limits and the active engine, and answers those that do not pass.

use crate::core::node::NodeState;
use crate::pending::RequestContext;
use crate::pending::write::WriteCommands;
use crate::reply::Replies;
use outboard_state::admission::{self, NotAdmitted};
use outboard_wire::entry_limits::Oversize;

/// Checks a transaction, whose size depends on its callers and their limits. A single command
/// passes.
pub(super) fn admit_transaction(node: &NodeState, write: &WriteCommands) -> Result<(), NotAdmitted> {
    let (WriteCommands::Transaction { commands, watcher, id }, Some(component)) = (write, &node.component) else {
        return Ok(());
    };
    admission::admit_all(component, &*node.control, commands, *watcher, *id)
}

/// Answers a request that does not reach the log. If a limit is the reason, it is counted with the
/// title of the `command`.
pub(super) fn refuse(
    node: &NodeState,
    refusal: NotAdmitted,
    command: impl FnOnce() -> String,
    context: RequestContext,
    replies: &mut Replies,
) {
    if let Some(limit) = refusal.oversize.and_then(Oversize::limit) {
        node.metrics.count_refusal(limit, command());
    }
    if context.maybe_applied {
        return context.end("the leader was lost, and the command is no longer admitted", replies);
    }
    replies.push(context.reply, refusal.response);
}
