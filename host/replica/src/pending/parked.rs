//! Requests that cannot be routed now, and are routed again later.

use super::pipelines::Pipelines;
use super::request::{PendingRequest, RequestContext};
use crate::reply::Replies;
use outboard_raft::RaftError;
use outboard_state::awaited::AwaitedReplies;
use outboard_wire::client::RequestId;
use outboard_wire::limits::PARKED_REQUESTS_MAX;
use std::sync::Arc;

/// The parked requests of this node.
#[derive(Default)]
pub(crate) struct Parked {
    /// Requests that wait for a leader, or for the component of the engine.
    awaiting_leader: Vec<PendingRequest>,
    /// Requests that are routed again at the next tick or leader change.
    postponed: Vec<PendingRequest>,
    /// The writes of the listeners' connections.
    pub(crate) pipelines: Pipelines,
    awaited: Arc<AwaitedReplies>,
}

impl Parked {
    pub(crate) fn new(pipelines: Pipelines, awaited: Arc<AwaitedReplies>) -> Parked {
        Parked { awaiting_leader: Vec::new(), postponed: Vec::new(), pipelines, awaited }
    }

    pub(crate) fn len(&self) -> usize {
        self.awaiting_leader.len() + self.postponed.len() + self.pipelines.len()
    }

    /// Raft refused a request. Queues it if another attempt can succeed, and otherwise answers it.
    pub(crate) fn on_refused(&mut self, error: RaftError, request: PendingRequest, replies: &mut Replies) {
        match error {
            RaftError::NotLeader { .. } | RaftError::Transferring => self.queue_until_leader(request, replies),
            RaftError::Overloaded if request.context.maybe_applied => self.postpone(request),
            RaftError::Overloaded => request.context.end_overloaded(replies),
            RaftError::MembershipBusy | RaftError::AtRisk(_) | RaftError::Rejected(_) => {
                request.context.end(&error.to_string(), replies)
            }
        }
    }

    /// Queues a request until there is a leader that can process it.
    pub(crate) fn queue_until_leader(&mut self, mut request: PendingRequest, replies: &mut Replies) {
        self.await_reply(request.body.id(), &mut request.context);
        if self.awaiting_leader.len() >= PARKED_REQUESTS_MAX {
            return request.context.end_overloaded(replies);
        }
        self.pipelines.interrupt(&request.context.reply);
        self.awaiting_leader.push(request);
    }

    /// Routes the request again at the next tick or leader change.
    pub(crate) fn postpone(&mut self, request: PendingRequest) {
        self.pipelines.interrupt(&request.context.reply);
        self.postponed.push(request);
    }

    /// Lets this node keep the outcome of a request with this id when it applies its entry.
    pub(crate) fn await_reply(&self, id: Option<RequestId>, context: &mut RequestContext) {
        if let Some(id) = id.filter(|id| *id != RequestId::READ_ONLY && context.awaited.is_none()) {
            context.awaited = Some(self.awaited.expect(id, &context.owner));
        }
    }

    pub(crate) fn awaits_leader(&self) -> bool {
        !self.awaiting_leader.is_empty()
    }

    /// Removes and returns the requests that wait for a leader, in their order.
    pub(crate) fn take_awaiting_leader(&mut self) -> Vec<PendingRequest> {
        std::mem::take(&mut self.awaiting_leader)
    }

    pub(crate) fn take_postponed(&mut self) -> Vec<PendingRequest> {
        std::mem::take(&mut self.postponed)
    }

    pub(crate) fn contexts(&mut self) -> impl Iterator<Item = &mut RequestContext> {
        let requests = self.awaiting_leader.iter_mut().chain(&mut self.postponed);
        requests.map(|request| &mut request.context).chain(self.pipelines.contexts())
    }

    /// Answers the requests whose deadline has passed. `has_leader` says whether the cluster has
    /// one.
    pub(crate) fn expire(&mut self, now_us: u64, has_leader: bool, replies: &mut Replies) {
        let why = match has_leader {
            true => "the leader was not reachable or not ready before the timeout",
            false => "the cluster did not elect a leader before the timeout",
        };
        let is_late = |request: &mut PendingRequest| now_us >= request.context.deadline_us;
        self.awaiting_leader.extract_if(.., is_late).for_each(|request| request.context.end(why, replies));
        self.pipelines.end_due(now_us, why, replies);
        for request in self.postponed.extract_if(.., is_late) {
            request.context.end("no leader accepted the request before the timeout", replies);
        }
    }

    /// Answers all requests, because the node is stopping.
    pub(crate) fn end(&mut self, why: &str, replies: &mut Replies) {
        self.pipelines.end_due(u64::MAX, why, replies);
        self.awaiting_leader.drain(..).chain(self.postponed.drain(..)).for_each(|it| it.context.end(why, replies));
    }
}
