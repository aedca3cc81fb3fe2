//! Delivers responses from any thread to a thread of the listener: one queue for all its
//! connections, and one wake-up for all responses that arrive in the meantime. The responses that
//! the node sends in one [`wakeups::after`] are collected on its thread, and enter the queue
//! together.
//!
//! Long replies count towards the memory budget from here on, until the client has read them; short
//! ones count from when they have reached their connection. The long reply to a read that exceeds
//! the budget is dropped here, and the read is repeated later. The reply to a write may hold the
//! only copy of a job, so it is kept: the node slows down, and clients that do not read are
//! disconnected. Only if such clients hold three times the budget before that, the reply becomes an
//! `UNKNOWN` error, and its job goes back. No method blocks for longer than a push takes.

use crate::access::logins::LoginOutcome;
use crate::memory::MemoryQuota;
use bytes::Bytes;
use outboard_wire::client::Response;
use outboard_wire::engine_change::LogMoment;
use outboard_wire::limits::redis::SMALL_BYTES;
use outboard_wire::returns::Receipt;
use outboard_wire::wakeups;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};

/// Identifies the request to which a response belongs.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct Ticket {
    /// The ID of the connection.
    pub(crate) connection: u64,
    /// Sequence number of the request on its connection.
    pub(crate) sequence: u64,
}

/// A response to a connection.
#[derive(Debug)]
pub(crate) enum Completion {
    /// The response of the node.
    Answer(Response),
    /// The response to a read that can be repeated, and the state that it has seen. In its slot it
    /// becomes an `Answer`.
    Read(Response, LogMoment),
    /// The reply to a write whose delivery has to be confirmed.
    Taken(Response, Receipt),
    /// The reply to a read was dropped for lack of memory. It had this many bytes.
    NoMemory(usize),
    /// A read has to [run again in the log](outboard_wire::script_writes).
    NeedsWrite,
    /// The result of a login.
    Login(LoginOutcome),
    /// A text that was created outside of the connection's task.
    Text(Bytes),
    /// What the engine has counted in time.
    KeyCounts(Counts),
    /// The other node that has a connection, if any has it.
    Node(Option<u64>),
    /// A blocking command has ended without a reply, because its client has left.
    Abandoned,
}

/// The numbers that only the engine knows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    /// The databases that have keys.
    pub(crate) databases: BTreeMap<u8, KeyCount>,
    pub(crate) scripts: Option<u64>,
}

/// The keys of one database.
#[derive(Copy, Clone, Debug)]
pub(crate) struct KeyCount {
    pub(crate) keys: u64,
    /// How many of them have an expiry, if that is known.
    pub(crate) expires: Option<u64>,
}

impl Completion {
    /// Returns the size of the response, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Completion::Answer(response) | Completion::Read(response, _) | Completion::Taken(response, _) => {
                response_bytes(response)
            }
            Completion::Text(text) => text.len(),
            Completion::NoMemory(_)
            | Completion::NeedsWrite
            | Completion::Login(_)
            | Completion::KeyCounts(_)
            | Completion::Node(_)
            | Completion::Abandoned => 0,
        }
    }

    /// Returns how many bytes count towards the budget while the response is in the queue. A short
    /// response does not count, because counting would cost more than it holds.
    pub(crate) fn counted_bytes(&self) -> usize {
        Some(self.bytes()).filter(|bytes| *bytes > SMALL_BYTES).unwrap_or(0)
    }
}

fn response_bytes(response: &Response) -> usize {
    if let Response::Reply(bytes) = response {
        bytes.len()
    } else if let Response::Replies(replies) = response {
        replies.iter().map(|bytes| bytes.len() + size_of_val(bytes)).sum()
    } else {
        // Short texts, and responses to requests that this listener does not make.
        0
    }
}

/// The queue of responses for one thread.
#[derive(Debug)]
#[repr(align(128))]
pub(crate) struct Inbox {
    state: Mutex<State>,
    /// Memory budget for replies, from their arrival here until they are read.
    pub(crate) quota: Arc<MemoryQuota>,
}

#[derive(Debug, Default)]
struct State {
    arrived: Vec<(Ticket, Completion)>,
    waker: Option<Waker>,
}

impl Inbox {
    /// Creates a queue whose replies count towards this budget.
    pub(crate) fn new(quota: Arc<MemoryQuota>) -> Inbox {
        Inbox { state: Mutex::default(), quota }
    }

    /// Adds a response, and wakes the listener if it is the first one.
    pub(crate) fn push(&self, ticket: Ticket, completion: Completion) {
        self.quota.change(0, completion.counted_bytes());
        self.extend([(ticket, completion)]);
    }

    /// Like [`Self::answer`], for a response that cannot be computed again.
    pub(crate) fn answer_once(self: &Arc<Self>, ticket: Ticket, response: Response, receipt: Option<Receipt>) {
        self.add(ticket, response, false, 0, |response| match receipt {
            Some(receipt) => Completion::Taken(response, receipt),
            None => Completion::Answer(response),
        });
    }

    /// Adds a response as far as there is memory for it. `is_read` tells whether the request can be
    /// repeated, and `reserved` how many bytes of the budget it already has.
    pub(crate) fn answer(
        self: &Arc<Self>,
        ticket: Ticket,
        response: Response,
        seen: Option<LogMoment>,
        is_read: bool,
        reserved: usize,
    ) {
        self.add(ticket, response, is_read, reserved, |response| match seen {
            Some(seen) if is_read => Completion::Read(response, seen),
            Some(_) | None => Completion::Answer(response),
        });
    }

    #[inline]
    fn add(
        self: &Arc<Self>,
        ticket: Ticket,
        response: Response,
        is_read: bool,
        reserved: usize,
        complete: impl FnOnce(Response) -> Completion,
    ) {
        let quota = &self.quota;
        let bytes = response_bytes(&response);
        let is_covered = bytes <= reserved.max(SMALL_BYTES);
        // The reservation or the claim holds the memory until the response counts, so that no other
        // thread takes it.
        let (kept, claim) = if is_covered {
            (reserved, None)
        } else {
            quota.change(reserved, 0);
            (0, quota.claim(0, bytes).or_else(|| if is_read { None } else { quota.claim_beyond(bytes) }))
        };
        let completion = if is_covered || claim.is_some() {
            complete(response)
        } else if is_read {
            Completion::NoMemory(bytes)
        } else {
            Completion::Answer(Response::Unknown("this node had no memory for the reply".into()))
        };
        self.push_with_others(ticket, completion);
        quota.change(kept, 0);
    }

    /// Like [`Self::push`], but inside [`wakeups::after`] the response is added at its end.
    fn push_with_others(self: &Arc<Self>, ticket: Ticket, completion: Completion) {
        self.quota.change(0, completion.counted_bytes());
        let is_first = COLLECTED.with_borrow_mut(|collected| {
            match collected.runs.last_mut() {
                Some((queue, count)) if Arc::ptr_eq(queue, self) => *count += 1,
                Some(_) | None => collected.runs.push((self.clone(), 1)),
            }
            collected.completions.push((ticket, completion));
            collected.completions.len() == 1
        });
        if is_first {
            wakeups::wake(HAND_OVER.with(Waker::clone));
        }
    }

    /// Adds responses that already count towards the budget.
    fn extend(&self, completions: impl IntoIterator<Item = (Ticket, Completion)>) {
        let mut state = self.lock();
        state.arrived.extend(completions);
        // The listener takes all responses at once, so only the first one has to wake it.
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            wakeups::wake(waker);
        }
    }

    /// Swaps all responses into `completions`, which must be empty. The caller has to release their
    /// counted bytes from the budget.
    pub(crate) fn poll_take(&self, cx: &mut Context<'_>, completions: &mut Vec<(Ticket, Completion)>) -> Poll<()> {
        debug_assert!(completions.is_empty(), "all earlier responses have been delivered");
        let mut state = self.lock();
        if state.arrived.is_empty() {
            if !state.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
                state.waker = Some(cx.waker().clone());
            }
            return Poll::Pending;
        }
        mem::swap(&mut state.arrived, completions);
        Poll::Ready(())
    }

    /// Takes all responses, without waiting.
    pub(crate) fn take(&self) -> Vec<(Ticket, Completion)> {
        mem::take(&mut self.lock().arrived)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no code panics while it holds the lock on the queue")
    }
}

/// Responses that are on their way from the current thread to their queues.
#[derive(Default)]
struct Collected {
    completions: Vec<(Ticket, Completion)>,
    /// The queues, each with the number of consecutive responses for it.
    runs: Vec<(Arc<Inbox>, usize)>,
}

thread_local! {
    static COLLECTED: RefCell<Collected> = RefCell::default();
    static HAND_OVER: Waker = Arc::new(HandOver).into();
}

/// Moves the collected responses into their queues when it is woken.
struct HandOver;

impl Wake for HandOver {
    fn wake(self: Arc<Self>) {
        let mut collected = COLLECTED.take();
        let mut completions = collected.completions.drain(..);
        collected.runs.drain(..).for_each(|(queue, count)| queue.extend(completions.by_ref().take(count)));
        drop(completions);
        COLLECTED.set(collected);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replies::route::ReplyRoute;
    use outboard_wire::client::{RequestBody, UpdateRequest};
    use outboard_wire::gateway::{GatewayRequest, ReplyTo, Submission};
    use std::sync::Weak;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[derive(Default)]
    struct Count(AtomicUsize);

    impl Wake for Count {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn queue() -> (Arc<Inbox>, Arc<ReplyRoute>) {
        let queue = Arc::new(Inbox::new(Arc::new(MemoryQuota::new(1 << 20))));
        let route = ReplyRoute::new(&queue, 1);
        (queue, route)
    }

    #[test]
    fn the_responses_of_a_batch_enter_their_queues_in_order_at_its_end() {
        let [(one, to_one), (other, to_other)] = [queue(), queue()];
        wakeups::after(|| {
            for (sequence, route) in (0..).zip([&to_one, &to_one, &to_other, &to_one]) {
                route.reply_to(sequence, false).send(Response::Done);
            }
            assert!(one.take().is_empty() && other.take().is_empty());
        });
        let arrived = |queue: &Inbox| Vec::from_iter(queue.take().iter().map(|(ticket, _)| ticket.sequence));
        assert_eq!((arrived(&one), arrived(&other)), (vec![0, 1, 3], vec![2]));
    }

    #[test]
    fn answers_that_come_together_wake_the_listener_once() {
        let (queue, route) = queue();
        let count = Arc::new(Count::default());
        let waker = Waker::from(count.clone());
        let mut cx = Context::from_waker(&waker);
        let mut completions = Vec::new();
        for round in 1..=3 {
            assert!(queue.poll_take(&mut cx, &mut completions).is_pending());
            for sequence in 0..10 {
                route.reply_to(sequence, false).send(Response::Done);
            }
            assert_eq!(count.0.load(Ordering::Relaxed), round);
            assert!(queue.poll_take(&mut cx, &mut completions).is_ready());
            assert_eq!(
                completions.drain(..).map(|(ticket, _)| ticket.sequence).collect::<Vec<_>>(),
                Vec::from_iter(0..10)
            );
        }
    }

    #[test]
    fn a_dropped_reply_handle_answers_unknown_and_a_used_one_answers_once() {
        let (queue, route) = queue();
        let body = RequestBody::Update(UpdateRequest::SessionOpen);
        drop(route.reply_to(1, false));
        drop(GatewayRequest::from(Submission {
            actor: None,
            body,
            timeout_ms: 1,
            client: Weak::new(),
            reply: route.reply_to(2, false),
        }));
        route.reply_to(3, false).send(Response::Overloaded);
        let completions = queue.take();
        assert_eq!(completions.len(), 3);
        assert!(matches!(completions[0].1, Completion::Answer(Response::Unknown(_))));
        assert!(matches!(completions[1].1, Completion::Answer(Response::Unknown(_))));
        assert!(matches!(completions[2].1, Completion::Answer(Response::Overloaded)));
    }

    #[test]
    fn over_the_memory_quota_a_read_is_repeated_and_the_reply_to_a_write_is_kept() {
        let (queue, route) = queue();
        let large = || Response::Reply(vec![b'x'; 700 << 10].into());
        let completion = |handle: ReplyTo| {
            handle.send(large());
            queue.take().remove(0).1
        };
        // Another client reads slowly.
        queue.quota.change(0, 512 << 10);
        let Completion::NoMemory(bytes) = completion(route.reply_to(1, true)) else { panic!("there is no room") };
        let kept = (2..10).map(|sequence| completion(route.reply_to(sequence, false)));
        let kept = kept.take_while(|it| matches!(it, Completion::Answer(Response::Reply(_)))).count();
        assert_eq!(kept, 4, "a write cannot be repeated, but the memory has an end");
        queue.quota.change(queue.quota.used(), 0);
        let handle = route.reply_to_retry(1, bytes);
        queue.quota.change(0, 300 << 10);
        assert!(
            matches!(completion(handle), Completion::Answer(Response::Reply(_))),
            "memory was reserved for the reply"
        );
        assert_eq!(queue.quota.used(), 1_000 << 10, "a response counts until it is delivered");
    }
}
