//! The memory of a connection, and what happens when the budget is used up.
//!
//! - *Requests* are read only as far as there is memory. If others need the memory of an incomplete
//!   request, it is dropped and refused when its end arrives; the connection stays open.
//! - *Replies* to reads are dropped if there is no memory for them. The reads are repeated when the
//!   client has read other replies, or when other connections have released memory. A client that
//!   reads its replies does not notice this.

use super::intake::Intake;
use crate::commands::context::expected::Expected;
use crate::commands::context::session::{ConnectionInfo, Session};
use crate::memory::{Need, WaitingPlace};
use crate::protocol::input::InputBuffer;
use crate::protocol::transport::Transport;
use crate::replies::Replies;
use crate::replies::order::RetryRead;
use crate::state::accounts::Budgets;
use outboard_wire::gateway::Submission;
use outboard_wire::limits::redis::{
    MEMORY_WAIT_TIMEOUT, READ_BYTES, SMALL_BYTES, UNFINISHED_MEMORY_WAIT_TIMEOUT, UNFINISHED_TIMEOUT,
};
use std::task::Waker;
use std::time::Instant;

/// A connection's claims on the budgets. What it has last reported is in its [`ConnectionInfo`].
#[derive(Default)]
pub(super) struct MemoryUse {
    /// Memory reserved for the rest of an incomplete request, in bytes.
    reserved_bytes: usize,
    /// When the current request was first incomplete.
    unfinished_since: Option<Instant>,
    /// Set while the connection waits for memory to continue reading.
    waits_to_read: Option<WaitingPlace>,
    /// Set while the connection waits for memory to repeat reads whose replies were dropped.
    waits_to_retry: Option<WaitingPlace>,
}

/// How many bytes a connection may read.
pub(super) enum Room {
    Free(usize),
    /// Memory has just been reserved for the rest of the request.
    Reserved(usize),
    /// The task is woken when it can try again.
    None,
}

impl MemoryUse {
    /// Decides how much the connection may read now.
    pub(super) fn room_to_read(
        &mut self,
        info: &mut ConnectionInfo,
        input: &InputBuffer,
        transport: &Transport,
        budgets: &Budgets,
        task: &Waker,
    ) -> Room {
        let (held, missing) = (info.request_bytes, input.missing());
        // Memory is reserved for a long argument, so that some of many can always be completed.
        let more = if missing > READ_BYTES { missing.saturating_sub(self.reserved_bytes) } else { 0 };
        let memory = &budgets.requests;
        let room = if input.has_backlog() {
            Room::Free(READ_BYTES)
        } else if more == 0 && memory.allows(held, READ_BYTES) {
            Room::Free(missing.max(READ_BYTES))
        } else if more > 0
            && let Some(mut claim) = memory.claim(held, more.max(READ_BYTES))
        {
            self.reserved_bytes += more;
            info.request_bytes += more;
            claim.hand_over(charged(held + more) - charged(held));
            Room::Reserved(missing.max(READ_BYTES))
        } else if (1..=self.reserved_bytes).contains(&missing) {
            Room::Free(missing)
        } else if held < SMALL_BYTES {
            Room::Free(SMALL_BYTES - held)
        } else if !transport.has_input() {
            // The connection waits for its client, and has to notice when that leaves.
            Room::Free(1)
        } else {
            let need = if more == 0 && held <= READ_BYTES { Need::Small } else { Need::Large };
            budgets.requests_waiting.wait(&mut self.waits_to_read, need, task);
            return Room::None;
        };
        budgets.requests_waiting.leave(&mut self.waits_to_read);
        room
    }

    /// Records that the current request is no longer incomplete.
    pub(super) fn on_request_end(&mut self) {
        self.unfinished_since = None;
    }

    /// Gives up the memory for the rest of a request that was dropped.
    pub(super) fn cancel_reservation(&mut self) {
        self.reserved_bytes = 0;
    }

    /// Returns the memory of a request or transaction that the client should have completed by now,
    /// for others with this need, in bytes.
    pub(super) fn overdue_bytes(
        &self,
        info: &ConnectionInfo,
        intake: &Intake,
        session: &Session,
        now: Instant,
        need: Need,
    ) -> usize {
        let has_passed = |since: Instant, time| now.saturating_duration_since(since) >= time;
        let waits = self.waits_to_read.is_some();
        // A connection that waits for memory cannot complete its request, so it gets more time.
        let time = if waits && need == Need::Large { UNFINISHED_MEMORY_WAIT_TIMEOUT } else { UNFINISHED_TIMEOUT };
        let is_silent = need == Need::Small && !waits && has_passed(info.active, MEMORY_WAIT_TIMEOUT);
        let request =
            self.unfinished_since.filter(|since| intake.needs_input && (is_silent || has_passed(*since, time)));
        let request = request.map_or(0, |_| intake.input.held_bytes() + self.reserved_bytes);
        let transaction = session.transaction.as_ref().filter(|queue| has_passed(queue.since, time));
        charged(request + transaction.map_or(0, |_| session.held_bytes()))
    }

    /// Repeats reads whose replies were dropped, in order, as far as there is memory now.
    pub(super) fn repeat_reads(
        &mut self,
        replies: &mut Replies<Expected>,
        task: Option<&Waker>,
        budgets: &Budgets,
        timeout_ms: u32,
        requests: &mut Vec<Submission>,
    ) {
        while let Some(RetryRead { sequence, expect, reply_bytes }) = replies.order.next_retry() {
            if !replies.has_room_for(sequence, reply_bytes) {
                return;
            }
            let claim = budgets.replies.claim_free(reply_bytes);
            if claim.is_none() && reply_bytes > SMALL_BYTES {
                if let Some(task) = task {
                    budgets.replies_waiting.wait(&mut self.waits_to_retry, Need::Large, task);
                }
                return;
            }
            let body = expect.repeated_read();
            requests.push(replies.repeat(sequence, body, reply_bytes, timeout_ms));
        }
        budgets.replies_waiting.leave(&mut self.waits_to_retry);
    }

    /// Reports to the listener how much memory the connection holds.
    pub(super) fn account(
        &mut self,
        info: &mut ConnectionInfo,
        intake: &Intake,
        session: &Session,
        replies: &Replies<Expected>,
        budgets: &Budgets,
    ) {
        if intake.input.missing() == 0 {
            self.reserved_bytes = 0;
            self.unfinished_since = None;
        } else {
            self.reserved_bytes = self.reserved_bytes.min(intake.input.missing());
            if self.unfinished_since.is_none() {
                self.unfinished_since = Some(Instant::now());
            }
        }
        let unstarted = intake.held_bytes() + self.reserved_bytes + session.held_bytes();
        let (requests, replies) = (unstarted + replies.admission.argument_bytes(), replies.own_bytes());
        let before = std::mem::replace(&mut info.request_bytes, requests);
        budgets.requests.change(charged(before), charged(requests));
        if charged(requests) < charged(before) {
            budgets.requests_waiting.wake_next();
        }
        let before = std::mem::replace(&mut info.output_bytes, replies);
        budgets.replies.change(before, replies);
        if replies < before {
            budgets.replies_waiting.wake_next();
        }
        info.input_bytes = intake.input.unused().len();
    }

    /// Releases all memory of a connection that has ended.
    pub(super) fn release(&mut self, info: &mut ConnectionInfo, budgets: &Budgets) {
        budgets.requests.change(charged(std::mem::take(&mut info.request_bytes)), 0);
        budgets.replies.change(std::mem::take(&mut info.output_bytes), 0);
        for (list, place) in
            [(&budgets.requests_waiting, &mut self.waits_to_read), (&budgets.replies_waiting, &mut self.waits_to_retry)]
        {
            list.leave(place);
            list.wake_next();
        }
    }
}

/// Returns the part of a connection's requests that counts towards the budget, in bytes. The rest
/// is always allowed, so that many connections with a few bytes each can't use the budget up.
pub(super) fn charged(bytes: usize) -> usize {
    bytes.saturating_sub(SMALL_BYTES)
}
