//! The memory of a connection, and what happens when the budget is used up.
//!
//! - *Requests* are read only as far as there is memory. If others need the memory of an incomplete
//!   request, it is dropped and refused when its end arrives; the connection stays open.
//! - *Replies* to reads are dropped if there is no memory for them. The reads are repeated when the
//!   client has read other replies, or when other connections have released memory. A client that
//!   reads its replies does not notice this.

use super::replies::{Expected, ReplyKind};
use super::{Connection, Stage};
use crate::commands::ParsedCommand;
use crate::completions::Completion;
use crate::input;
use crate::limits::{
    MEMORY_WAIT_TIMEOUT, READ_BYTES, SMALL_BYTES, UNFINISHED_MEMORY_WAIT_TIMEOUT, UNFINISHED_TIMEOUT, UNREAD_BYTES_MAX,
    UNREAD_PIPELINE_TIMEOUT,
};
use crate::listener_state::ListenerState;
use crate::log_throttle::LogTopic;
use crate::memory_quota::Need;
use outboard_wire::client::{CommandRequest, RequestBody};
use outboard_wire::gateway::Submission;
use std::sync::Arc;
use std::time::{Duration, Instant};

impl Connection {
    /// Returns how many bytes may be read now. If there is no memory, returns `None`, and the
    /// connection is woken when it can try again.
    pub(super) fn readable_bytes(&mut self, listener: &ListenerState) -> Option<usize> {
        if !self.session.is_logged_in() {
            return Some(SMALL_BYTES);
        }
        let (held, missing) = (self.info.request_bytes, self.input.missing());
        // Memory is reserved for a long argument, so that some of many can always be completed.
        let more = if missing > READ_BYTES { missing.saturating_sub(self.reserved_bytes) } else { 0 };
        let memory = &listener.shared.request_memory;
        let bytes = if self.input.has_backlog() {
            READ_BYTES
        } else if more == 0 && memory.allows(held, READ_BYTES) {
            missing.max(READ_BYTES)
        } else if more > 0
            && let Some(mut claim) = memory.claim(held, more.max(READ_BYTES))
        {
            self.reserved_bytes += more;
            self.info.request_bytes += more;
            claim.hand_over(charged(held + more) - charged(held));
            self.account(listener);
            missing.max(READ_BYTES)
        } else if (1..=self.reserved_bytes).contains(&missing) {
            missing
        } else if held < SMALL_BYTES {
            SMALL_BYTES - held
        } else if !self.transport.has_input() {
            // The connection waits for its client, and has to notice when that leaves.
            1
        } else {
            let need = if more == 0 && held <= READ_BYTES { Need::Small } else { Need::Large };
            listener.shared.requests_waiting.wait(
                &mut self.waits_to_read,
                need,
                self.task.as_ref().expect("the task reads"),
            );
            return None;
        };
        listener.shared.requests_waiting.leave(&mut self.waits_to_read);
        Some(bytes)
    }

    /// Returns the memory that the connection has to give up for others with this need, in bytes:
    /// that of a request or transaction that the client should have completed by now, or of
    /// commands that may wait for any time.
    pub(crate) fn overdue_bytes(&self, now: Instant, need: Need) -> usize {
        if self.stage == Stage::Over {
            return 0;
        }
        let has_passed = |since: Instant, time| now.saturating_duration_since(since) >= time;
        if self.has_stuck_commands(now) {
            let waiting = self.waiting.as_ref().map_or(0, ParsedCommand::held_bytes);
            return charged(self.input.held_bytes() + waiting);
        }
        let waits = self.waits_to_read.is_some();
        // A connection that waits for memory cannot complete its request, so it gets more time.
        let time = if waits && need == Need::Large { UNFINISHED_MEMORY_WAIT_TIMEOUT } else { UNFINISHED_TIMEOUT };
        let is_silent = need == Need::Small && !waits && has_passed(self.info.active, MEMORY_WAIT_TIMEOUT);
        let request = self.unfinished_since.filter(|since| self.needs_input && (is_silent || has_passed(*since, time)));
        let request = request.map_or(0, |_| self.input.held_bytes() + self.reserved_bytes);
        let transaction = self.session.transaction.as_ref().filter(|queue| has_passed(queue.since, time));
        charged(request + transaction.map_or(0, |_| self.session.held_bytes()))
    }

    /// Drops what [`Connection::overdue_bytes`] has counted, because other connections need the
    /// memory.
    pub(crate) fn discard_request(&mut self, listener: &ListenerState) {
        if self.has_stuck_commands(Instant::now()) {
            return self.refuse_long_pipeline(listener);
        }
        listener.log_event(
            LogTopic::Memory,
            self.info.peer,
            format_args!("refused a large incomplete request: other clients need the memory"),
        );
        self.session.mark_aborted();
        if !self.input.is_half() || self.session.is_logged_in() && self.input.discard_request() {
            self.reserved_bytes = 0;
            self.account(listener);
            self.wake();
        } else {
            self.disconnect(LogTopic::Memory, "its request is incomplete, and other clients need the memory", listener);
        }
    }

    /// Returns the size of the replies that the client has not read, in bytes.
    pub(super) fn unread_bytes(&self) -> usize {
        self.output.bytes() + self.pending.kept_bytes()
    }

    /// Returns the size of the unread replies if the connection has to give way to others, which
    /// have `waited` for memory, and 0 otherwise. A client that is still sending its pipeline reads
    /// nothing for a while, but a subscriber always reads.
    pub(crate) fn overdue_reply_bytes(&self, now: Instant, waited: Duration) -> usize {
        let unread = self.unread_bytes();
        let time = if self.message_bytes > unread / 2 { MEMORY_WAIT_TIMEOUT } else { UNREAD_PIPELINE_TIMEOUT };
        let is_stuck = self.stuck_since.is_some_and(|since| now.saturating_duration_since(since) >= time);
        if is_stuck || waited >= time + UNFINISHED_TIMEOUT { unread } else { 0 }
    }

    /// Returns whether no further command may start.
    pub(super) fn is_full(&self, listener: &ListenerState) -> bool {
        let unread = self.unread_bytes();
        self.pipeline.is_full(unread + self.pending.reserved_bytes(), listener.replies().modest_share())
            || !listener.replies().allows(self.output.own_bytes() + self.pending.kept_bytes(), 0)
    }

    /// Returns the response, or [`Completion::NoMemory`] if there is no memory for it.
    pub(super) fn stored(&self, sequence: u64, completion: Completion) -> Completion {
        let bytes = completion.bytes();
        let is_kept = bytes <= SMALL_BYTES
            || !matches!(self.pending.expected(sequence).kind, ReplyKind::Read(..))
            || self.has_memory_for_reply(bytes, self.pending.is_first(sequence));
        if is_kept { completion } else { Completion::NoMemory(bytes) }
    }

    /// Returns whether there is memory for a reply. The first missing reply must never wait for
    /// later ones.
    fn has_memory_for_reply(&self, bytes: usize, is_first: bool) -> bool {
        let before = if is_first { self.output.bytes() } else { self.unread_bytes() + self.pending.reserved_bytes() };
        before == 0 || before + bytes <= UNREAD_BYTES_MAX
    }

    /// Repeats reads whose replies were dropped, in order, as far as there is memory now.
    pub(super) fn retry_reads(&mut self, listener: &ListenerState, requests: &mut Vec<Submission>) {
        while let Some(again) = self.pending.next_retry() {
            let sequence = again.sequence;
            let bytes = again.reply_bytes;
            if self.stage == Stage::Over || !self.has_memory_for_reply(bytes, again.is_first) {
                return;
            }
            let Some(_claim) = listener.replies().claim_free(bytes) else {
                if let Some(task) = &self.task {
                    listener.shared.replies_waiting.wait(&mut self.waits_to_retry, Need::Large, task);
                }
                return;
            };
            let Expected { kind: ReplyKind::Read(context, consistency), timed: Some(timed) } = again.expect else {
                unreachable!("only reads are asked again")
            };
            let arguments = context.attach(input::parse(timed.command.clone()));
            let consistency = *consistency;
            let body = RequestBody::Command(CommandRequest { arguments, consistency, id: None });
            let reply = self.route.reply_to_retry(sequence, bytes);
            let client = Arc::downgrade(&self.alive);
            requests.push(Submission { body, timeout_ms: listener.options.timeout_ms, client, reply });
            self.pending.on_retried(sequence);
        }
        listener.shared.replies_waiting.leave(&mut self.waits_to_retry);
    }

    /// Reports to the listener how much memory the connection holds.
    pub(super) fn account(&mut self, listener: &ListenerState) {
        if self.input.missing() == 0 {
            self.reserved_bytes = 0;
            self.unfinished_since = None;
        } else {
            self.reserved_bytes = self.reserved_bytes.min(self.input.missing());
            if self.unfinished_since.is_none() {
                self.unfinished_since = Some(Instant::now());
            }
        }
        let waiting = self.waiting.as_ref().map_or(0, ParsedCommand::held_bytes);
        let unfinished = self.input.held_bytes() + self.reserved_bytes + self.session.held_bytes();
        let requests = unfinished + waiting + self.pipeline.argument_bytes();
        let replies = self.output.own_bytes() + self.pending.kept_bytes();
        let before = std::mem::replace(&mut self.info.request_bytes, requests);
        listener.shared.request_memory.change(charged(before), charged(requests));
        if charged(requests) < charged(before) {
            listener.shared.requests_waiting.wake_next();
        }
        let before = std::mem::replace(&mut self.info.output_bytes, replies);
        listener.replies().change(before, replies);
        if replies < before {
            listener.shared.replies_waiting.wake_next();
        }
        self.info.input_bytes = self.input.unused().len();
        self.account_newcomer(listener);
    }

    /// Returns whether the connection has to give way to new ones.
    pub(crate) fn is_newcomer(&self, listener: &ListenerState) -> bool {
        if listener.options.users.is_empty() { !self.has_commanded } else { !self.session.is_logged_in() }
    }

    fn account_newcomer(&mut self, listener: &ListenerState) {
        let is_newcomer = self.is_newcomer(listener);
        if is_newcomer && self.newcomer.is_none() {
            self.newcomer = Some(listener.shared.newcomers.lock().add(self.info.peer.into(), self.info.id));
        } else if !is_newcomer && let Some(newcomer) = self.newcomer.take() {
            listener.shared.newcomers.lock().remove(&newcomer);
        }
    }

    /// Releases all memory of a connection that has ended.
    pub(super) fn release_memory(&mut self, listener: &ListenerState) {
        if let Some(newcomer) = self.newcomer.take() {
            listener.shared.newcomers.lock().remove(&newcomer);
        }
        listener.shared.request_memory.change(charged(std::mem::take(&mut self.info.request_bytes)), 0);
        listener.replies().change(std::mem::take(&mut self.info.output_bytes), 0);
        for (list, place) in [
            (&listener.shared.requests_waiting, &mut self.waits_to_read),
            (&listener.shared.replies_waiting, &mut self.waits_to_retry),
        ] {
            list.leave(place);
            list.wake_next();
        }
    }
}

/// Returns the part of a connection's requests that counts towards the budget, in bytes. The rest
/// is always allowed, so that many connections with a few bytes each can't use the budget up.
fn charged(bytes: usize) -> usize {
    bytes.saturating_sub(SMALL_BYTES)
}
