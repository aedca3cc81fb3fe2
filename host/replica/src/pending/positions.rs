//! Requests for changes that wait until the leader has said where the log ends.

use crate::jobs::ChangesRequest;
use crate::reply::Replies;
use outboard_raft::ReadId;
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

    pub(crate) fn insert(&mut self, id: ReadId, request: ChangesRequest, deadline_us: u64) {
        self.0.insert(id, (request, deadline_us));
    }

    pub(crate) fn take(&mut self, id: ReadId) -> Option<ChangesRequest> {
        self.0.remove(&id).map(|(request, _)| request)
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
