//! Requests for the leader's commit index, at which a subscription begins.
//!
//! The index is taken when the request arrives, and told once a quorum has confirmed the leader. A read index is taken
//! later, and could cover a message that was published after the subscription.

use crate::pending::RequestContext;
use crate::reply::Replies;
use outboard_raft::{Index, Raft, ReadId};
use outboard_wire::client::Response;
use std::collections::BTreeMap;

/// The requests that wait for a quorum, each with its answer.
#[derive(Default)]
pub(super) struct UnconfirmedIndexes(BTreeMap<ReadId, (Index, RequestContext)>);

impl UnconfirmedIndexes {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Takes a request to a leader that has applied the entries of earlier terms. `id` is a new read id.
    pub(super) fn add(&mut self, raft: &mut Raft, id: ReadId, context: RequestContext, replies: &mut Replies) {
        match raft.read(id) {
            Ok(()) => {
                raft.hurry_reads();
                self.0.insert(id, (raft.commit(), context));
            }
            Err(error) => replies.push(context.reply, Response::NotDone(error.to_string())),
        }
    }

    pub(super) fn on_confirmed(&mut self, id: ReadId, replies: &mut Replies) {
        if let Some((index, context)) = self.0.remove(&id) {
            replies.push(context.reply, Response::index(index.0));
        }
    }

    pub(super) fn on_lost(&mut self, id: ReadId, replies: &mut Replies) {
        if let Some((_, context)) = self.0.remove(&id) {
            replies.push(context.reply, Response::NotDone("the leader has changed".into()));
        }
    }

    /// Answers the requests whose deadline is not after `now_us`.
    pub(super) fn end_due(&mut self, now_us: u64, why: &str, replies: &mut Replies) {
        for (_, (_, context)) in self.0.extract_if(.., |_, (_, context)| context.deadline_us <= now_us) {
            replies.push(context.reply, Response::NotDone(why.into()));
        }
    }
}
