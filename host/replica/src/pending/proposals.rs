//! Requests whose entries this node has appended to the log, until they are committed.

use crate::proposer::Proposer;
use crate::reply::{Replies, ReplyHandle};
use outboard_raft::{Index, Position};
use outboard_wire::client::Response;
use std::collections::VecDeque;
use std::sync::Arc;

/// Proposals that this node has appended to the log, by ascending position.
#[derive(Default)]
pub(crate) struct Proposals {
    waiting: VecDeque<Proposal>,
    /// The last committed entry whose reply is sent when it is applied.
    committed: Index,
    /// The proposals that can no longer be committed, with the content of their entries.
    overwritten: Vec<(Arc<[u8]>, Proposer)>,
}

struct Proposal {
    position: Position,
    /// Empty for a change of the members.
    payload: Arc<[u8]>,
    proposer: Proposer,
}

impl Proposals {
    /// Stores the reply of a proposal until its entry is committed.
    pub(crate) fn push(&mut self, position: Position, payload: Arc<[u8]>, proposer: Proposer, replies: &mut Replies) {
        if matches!(proposer.reply, ReplyHandle::Discard) {
            return;
        }
        // An old proposal may still wait for the same index: this node lost its leadership, and its
        // log was truncated there. Another node may still hold the old entry, win an election and
        // commit it, so the outcome is unknown.
        while let Some(last) = self.waiting.pop_back_if(|last| last.position.index >= position.index) {
            replies
                .push(last.proposer.reply, Response::Unknown("leadership changed before the entry committed".into()));
        }
        self.waiting.push_back(Proposal { position, payload, proposer });
    }

    /// Removes and returns the reply that waits for this committed entry.
    ///
    /// A proposal of another entry at the same index is overwritten, and so is one of an earlier
    /// term behind it. Proposals at lower indexes were covered by a snapshot, which does not show
    /// whether they were committed.
    pub(crate) fn take_reply(&mut self, position: Position, replies: &mut Replies) -> Option<Proposer> {
        let is_decided = |it: &mut Proposal| it.position.index <= position.index || it.position.term < position.term;
        while let Some(front) = self.waiting.pop_front_if(is_decided) {
            if front.position == position {
                self.committed = position.index;
                return Some(front.proposer);
            } else if front.position.index >= position.index {
                self.overwritten.push((front.payload, front.proposer));
            } else {
                let why = "a snapshot replaced the log before the outcome was known";
                replies.push(front.proposer.reply, Response::Unknown(why.into()));
            }
        }
        None
    }

    /// Removes and returns the proposals that [`Proposals::take_reply`] has found overwritten.
    pub(crate) fn take_overwritten(&mut self) -> Vec<(Arc<[u8]>, Proposer)> {
        std::mem::take(&mut self.overwritten)
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Answers the proposals whose deadline has passed. Their entries may still be committed.
    pub(crate) fn expire(&mut self, now_us: u64, replies: &mut Replies) {
        for proposal in self.waiting.iter_mut().map(|it| &mut it.proposer).filter(|p| now_us >= p.deadline_us) {
            let reply = std::mem::replace(&mut proposal.reply, ReplyHandle::Discard);
            proposal.deadline_us = u64::MAX;
            replies
                .push(reply, Response::Unknown("the entry was proposed but did not commit before the timeout".into()));
        }
    }

    /// Whether a client still waits for the outcome of an entry, given the last applied one.
    pub(crate) fn are_answered(&self, applied: Index) -> bool {
        self.waiting.is_empty() && self.committed <= applied
    }
}
