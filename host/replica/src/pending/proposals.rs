//! Requests whose entries this node has appended to the log, until they are committed.

use crate::proposer::Proposer;
use crate::reply::{Replies, ReplyHandle};
use outboard_raft::{Index, Position};
use outboard_wire::client::Response;
use std::collections::VecDeque;

/// Proposals that this node has appended to the log, by ascending position.
#[derive(Default)]
pub(crate) struct Proposals {
    waiting: VecDeque<Proposal>,
    /// The last committed entry whose reply is sent when it is applied.
    committed: Index,
}

struct Proposal {
    position: Position,
    proposer: Proposer,
}

impl Proposals {
    /// Stores the reply of a proposal until its entry is committed.
    pub(crate) fn push(&mut self, position: Position, proposer: Proposer, replies: &mut Replies) {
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
        self.waiting.push_back(Proposal { position, proposer });
    }

    /// Removes and returns the reply that waits for this committed entry.
    ///
    /// A proposal that waits for another entry at the same index has failed. Proposals at lower
    /// indexes were covered by a snapshot, which does not show whether they were committed.
    pub(crate) fn take_reply(&mut self, position: Position, replies: &mut Replies) -> Option<Proposer> {
        while let Some(front) = self.waiting.pop_front_if(|front| front.position.index <= position.index) {
            if front.position == position {
                self.committed = position.index;
                return Some(front.proposer);
            }
            replies.push(
                front.proposer.reply,
                if front.position.index == position.index {
                    Response::NotDone("a new leader overwrote the entry before it committed".into())
                } else {
                    Response::Unknown("a snapshot replaced the log before the outcome was known".into())
                },
            );
        }
        None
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
