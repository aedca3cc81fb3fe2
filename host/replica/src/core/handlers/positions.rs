//! Requests for the changes from an index on, which a client has kept.
//!
//! An index beyond this node's commit index is either one that this node will reach, or one from
//! another history of the cluster. Only the leader can tell, so the node asks it for a read index.
//! A client cannot have seen an entry beyond it, and is refused at once. A restore ensures
//! that an index from another history is not mistaken for one of this log.

use crate::action::Action;
use crate::core::server::Server;
use crate::jobs::ChangesRequest;
use outboard_raft::{Barrier, Index};
use outboard_wire::client::Response;

/// Passes a request to the changes worker, once it is known whether its index is in the log.
pub(crate) fn request_changes(server: &mut Server, request: ChangesRequest, deadline_us: u64, out: &mut Vec<Action>) {
    if !is_beyond(&request, server.node.raft.commit()) {
        return out.push(Action::Changes(request));
    }
    let id = server.pending.reads.next_id();
    match server.node.raft.read_local(id) {
        Ok(()) => server.pending.positions.insert(id, request, deadline_us),
        Err(error) => server.replies.push(request.reply, Response::NotDone(error.to_string())),
    }
}

/// The leader has confirmed where the committed log ended after these requests had arrived.
pub(crate) fn on_log_end_known(server: &mut Server, barrier: &Barrier, out: &mut Vec<Action>) {
    for request in barrier.ids.iter().filter_map(|id| server.pending.positions.take(*id)) {
        out.push(Action::Changes(ChangesRequest { is_beyond_log: is_beyond(&request, barrier.index), ..request }));
    }
}

/// Whether the client claims to know an entry after this one.
fn is_beyond(request: &ChangesRequest, last: Index) -> bool {
    request.from.is_some_and(|from| from > last.next().0)
}
