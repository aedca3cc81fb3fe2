//! Requests for the changes from an index on, which a client has kept.
//!
//! An index beyond this node's commit index is either one that this node will reach, or one from
//! another history of the cluster. Only the leader can tell, so the node asks it for a read index.
//! A client cannot have seen an entry beyond it, and is refused at once. A restore ensures
//! that an index from another history is not mistaken for one of this log.

use crate::action::Action;
use crate::jobs::ChangesRequest;
use crate::reply::Replies;
use outboard_raft::{Barrier, Index, Raft, ReadId};
use outboard_wire::client::Response;
use std::collections::BTreeMap;

/// Requests that wait for a read index, each with its deadline on the core's monotonic clock, in
/// microseconds.
#[derive(Default)]
pub(crate) struct UncheckedPositions(BTreeMap<ReadId, (ChangesRequest, u64)>);

impl UncheckedPositions {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Passes a request to the changes worker, once it is known whether its index is in the log.
    /// `id` is a new read id.
    pub(crate) fn check(
        &mut self,
        raft: &mut Raft,
        id: ReadId,
        request: (ChangesRequest, u64),
        replies: &mut Replies,
        out: &mut Vec<Action>,
    ) {
        if !is_beyond(&request.0, raft.commit()) {
            return out.push(Action::Changes(request.0));
        }
        match raft.read_local(id) {
            Ok(()) => drop(self.0.insert(id, request)),
            Err(error) => replies.push(request.0.reply, Response::NotDone(error.to_string())),
        }
    }

    /// The leader has confirmed where the committed log ended after these requests had arrived.
    pub(crate) fn on_log_end_known(&mut self, barrier: &Barrier, out: &mut Vec<Action>) {
        for (request, _) in barrier.ids.iter().filter_map(|id| self.0.remove(id)) {
            out.push(Action::Changes(ChangesRequest { is_beyond_log: is_beyond(&request, barrier.index), ..request }));
        }
    }

    /// The leader has changed before it gave this read index. The client tries again.
    pub(crate) fn on_lost(&mut self, id: ReadId, replies: &mut Replies) {
        if let Some((request, _)) = self.0.remove(&id) {
            replies.push(request.reply, Response::NotDone("the leader has changed".into()));
        }
    }

    /// Answers the requests whose deadline is not after `now_us`.
    pub(crate) fn end_due(&mut self, now_us: u64, why: &str, replies: &mut Replies) {
        for (_, (request, _)) in self.0.extract_if(.., |_, (_, deadline_us)| *deadline_us <= now_us) {
            replies.push(request.reply, Response::NotDone(why.into()));
        }
    }
}

/// Whether the client claims to know an entry after this one.
fn is_beyond(request: &ChangesRequest, last: Index) -> bool {
    request.from.is_some_and(|from| from > last.next().0)
}
