//! The way of a reply, from the start of its command to the socket.
//!
//! ```text
//! command ─▶ admission ─▶ order: gets a slot ─▶ request ─▶ node
//!                                                           │ any thread
//! socket ◀─ output ◀─ order: leaves its slot ◀─ inbox ◀─ route
//! ```
//!
//! | part | one for each | job |
//! | --- | --- | --- |
//! | `admission` | connection | decides whether a command may start beside those in progress |
//! | `route` | connection | the address that travels with a request |
//! | `inbox` | thread | takes responses from any thread, and wakes its own thread once |
//! | `order` | connection | keeps a response until all earlier ones have arrived; repeats reads that are out of order |
//! | [`Output`] | connection | keeps encoded replies until the socket accepts them |
//! | `deliveries` | connection | confirms the replies to pops when the client has acknowledged them |
//!
//! [`Replies`] holds the parts of one connection.

pub(crate) mod admission;
pub(crate) mod deliveries;
pub(crate) mod inbox;
pub(crate) mod order;
pub(crate) mod route;

use crate::memory::MemoryQuota;
use crate::protocol::output::Output;
use admission::{Admission, Concurrency};
use deliveries::Deliveries;
use inbox::{Completion, Ticket};
use order::ReplyOrder;
use outboard_wire::client::RequestBody;
use outboard_wire::engine_change::LogMoment;
use outboard_wire::gateway::{Connected, Submission};
use outboard_wire::limits::redis::UNREAD_BYTES_MAX;
use route::ReplyRoute;
use std::sync::{Arc, Weak};
use std::time::Instant;
use std::time::UNIX_EPOCH;

/// The replies that one connection owes its client. `E` describes how to handle a response.
pub(crate) struct Replies<E> {
    pub(crate) route: Arc<ReplyRoute>,
    /// Lets the node detect that the connection has ended.
    alive: Arc<Connected>,
    pub(crate) admission: Admission,
    pub(crate) order: ReplyOrder<E>,
    pub(crate) output: Output,
    pub(crate) deliveries: Deliveries,
    /// Whether a response has arrived that the connection has not looked at yet.
    pub(crate) has_news: bool,
}

impl<E> Replies<E> {
    pub(crate) fn new(route: Arc<ReplyRoute>) -> Replies<E> {
        let (admission, order, output) = (Admission::new(), ReplyOrder::new(), Output::default());
        Replies {
            route,
            alive: Arc::new(Connected { at_ms: UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64 }),
            admission,
            order,
            output,
            deliveries: Deliveries::default(),
            has_news: false,
        }
    }

    /// Records that a command is in progress, and returns the ticket for its response.
    pub(crate) fn start(&mut self, expect: E, concurrency: Concurrency, argument_bytes: usize, now: Instant) -> Ticket {
        self.admission.start(concurrency, argument_bytes, now);
        self.route.ticket(self.order.push(expect, concurrency, argument_bytes))
    }

    /// Returns the request for a command that has started. A read can be repeated.
    pub(crate) fn request(&self, ticket: Ticket, body: RequestBody, is_read: bool, timeout_ms: u32) -> Submission {
        Submission {
            actor: None,
            body,
            timeout_ms,
            client: self.client(),
            reply: self.route.reply_to(ticket.sequence, is_read),
        }
    }

    /// Returns the request that repeats a read, and reserves `bytes` of the budget for its reply.
    pub(crate) fn repeat(&mut self, sequence: u64, body: RequestBody, bytes: usize, timeout_ms: u32) -> Submission {
        self.order.on_retried(sequence);
        Submission {
            actor: None,
            body,
            timeout_ms,
            client: self.client(),
            reply: self.route.reply_to_retry(sequence, bytes),
        }
    }

    /// Returns a handle that is valid as long as the connection exists.
    pub(crate) fn client(&self) -> Weak<Connected> {
        Arc::downgrade(&self.alive)
    }

    /// Stores a response in its slot.
    pub(crate) fn on_completion(&mut self, sequence: u64, mut completion: Completion, now: Instant) {
        if self.order.has_become_write(sequence)
            && let Completion::Answer(response) = completion
        {
            // The reads behind it must have seen its entry.
            completion = Completion::Read(response, LogMoment { index: self.route.last_entry(), time_ms: 0 });
        }
        self.admission.on_reply(if let Completion::NoMemory(bytes) = completion { bytes } else { completion.bytes() });
        if let Some(freed) = self.order.on_completion(sequence, completion) {
            self.admission.finish(freed.concurrency, freed.argument_bytes, now);
        }
        self.order.check_reads(|argument_bytes| self.admission.start(Concurrency::Read, argument_bytes, now));
    }

    /// Returns whether what is appended now goes straight to the output. Messages do not wait for a
    /// blocking command.
    pub(crate) fn is_next_in_order(&self) -> bool {
        self.order.is_empty() || self.order.ends_with_blocking()
    }

    /// Writes bytes in their place, after the replies that have not arrived yet.
    pub(crate) fn append(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        if self.is_next_in_order() {
            write(self.output.small());
        } else {
            self.order.after_last(write);
        }
    }

    /// Returns the size of the replies that the client has not read, in bytes.
    pub(crate) fn unread_bytes(&self) -> usize {
        self.output.bytes() + self.order.kept_bytes()
    }

    /// Returns the memory that only this connection uses for them, in bytes.
    pub(crate) fn own_bytes(&self) -> usize {
        self.output.own_bytes() + self.order.kept_bytes()
    }

    /// Returns whether no further command may start, given the budget for replies.
    pub(crate) fn is_full(&self, memory: &MemoryQuota) -> bool {
        self.admission.is_full(self.unread_bytes() + self.order.reserved_bytes(), memory.modest_share())
            || !memory.allows(self.own_bytes(), 0)
            || self.order.is_reordering()
            || self.deliveries.is_full()
    }

    /// Returns whether the connection may hold the reply to a read, which has this many bytes. The
    /// first missing reply must never wait for later ones.
    pub(crate) fn has_room_for(&self, sequence: u64, bytes: usize) -> bool {
        let is_first = self.order.is_first(sequence);
        let before = if is_first { self.output.bytes() } else { self.unread_bytes() + self.order.reserved_bytes() };
        before == 0 || before + bytes <= UNREAD_BYTES_MAX
    }
}
