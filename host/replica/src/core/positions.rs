//! Requests for the changes from an index on, which a client has kept.
//!
//! An index beyond this node's commit index is either one that this node will reach, or one from
//! another history of the cluster. Only the leader can tell, so the node asks it for a read index.
//! A client cannot have seen an entry beyond it, and is refused at once. A restore ensures
//! that an index from another history is not mistaken for one of this log.

use super::Core;
use crate::action::Action;
use crate::jobs::ChangesRequest;
use outboard_raft::{Barrier, Index};
use outboard_wire::client::Response;

impl Core {
    /// Passes a request to the changes worker, once it is known whether its index is in the log.
    pub(super) fn request_changes(&mut self, request: ChangesRequest, deadline_us: u64, out: &mut Vec<Action>) {
        if !is_beyond(&request, self.raft.commit()) {
            return out.push(Action::Changes(request));
        }
        let id = self.pending.reads.next_id();
        match self.raft.read_local(id) {
            Ok(()) => self.pending.positions.insert(id, request, deadline_us),
            Err(error) => self.replies.push(request.reply, Response::NotDone(error.to_string())),
        }
    }

    /// The leader has confirmed where the committed log ended after these requests had arrived.
    pub(super) fn on_log_end_known(&mut self, barrier: &Barrier, out: &mut Vec<Action>) {
        for request in barrier.ids.iter().filter_map(|id| self.pending.positions.take(*id)) {
            out.push(Action::Changes(ChangesRequest { is_beyond_log: is_beyond(&request, barrier.index), ..request }));
        }
    }
}

/// Whether the client claims to know an entry after this one.
fn is_beyond(request: &ChangesRequest, last: Index) -> bool {
    request.from.is_some_and(|from| from > last.next().0)
}
