//! The order of a connection's replies. Each request in progress has a slot, in which its response
//! waits until all earlier ones have arrived.
//!
//! Reads run side by side, so one that is long or retried can see a newer state than those behind
//! it. Their replies are then dropped, and they are repeated.
//!
//! A read can turn out to need a write. That is sent when all earlier reads have their final reply, and
//! the later ones must then have seen it.

use super::admission::Concurrency;
use super::inbox::Completion;
use outboard_wire::engine_change::LogMoment;
use std::collections::VecDeque;

/// A request in progress.
#[derive(Debug)]
struct Slot<E> {
    expect: E,
    concurrency: Concurrency,
    argument_bytes: usize,
    state: State,
    /// The state that a read has seen.
    seen: Option<LogMoment>,
    /// Whether it is a read that has been sent again as a write. It is never repeated.
    has_become_write: bool,
    /// Replies of later commands that did not need a response from the node.
    after: Vec<u8>,
}

#[derive(Debug)]
enum State {
    /// The response has not arrived; `reserved` bytes of memory are reserved for it.
    InFlight {
        reserved: usize,
    },
    /// The reply, which had this many bytes, was dropped: there was no memory, or it was too old.
    ToRepeat(usize),
    /// The read waits for its turn to become a write.
    NeedsWrite,
    Answered(Completion),
}

/// The requests in progress. `E` describes how to handle a response.
#[derive(Debug)]
pub(crate) struct ReplyOrder<E> {
    /// Sequence number of the first request.
    first: u64,
    slots: VecDeque<Slot<E>>,
    /// Size of the replies that wait for an earlier one, in bytes.
    kept_bytes: usize,
    /// Memory reserved for replies that have not arrived, in bytes.
    reserved_bytes: usize,
    /// Number of requests that have to be repeated.
    to_repeat: usize,
    /// Number of reads that wait to become a write.
    to_write: usize,
    /// No read below this sequence number may still become a write.
    refused_below: u64,
    /// All requests below this sequence number have their final response.
    checked: u64,
    /// The state that the last read among them has seen, while further requests are in progress.
    seen: Option<LogMoment>,
    /// The last read that was found too old, while requests are in progress.
    too_old: Option<u64>,
}

/// The resources that a response releases.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct Freed {
    pub(crate) concurrency: Concurrency,
    pub(crate) argument_bytes: usize,
}

/// A request that has to be repeated.
#[derive(Debug)]
pub(crate) struct RetryRead<'a, E> {
    pub(crate) sequence: u64,
    pub(crate) expect: &'a E,
    /// Size of the dropped reply, in bytes.
    pub(crate) reply_bytes: usize,
}

impl<E> ReplyOrder<E> {
    pub(crate) fn new() -> ReplyOrder<E> {
        ReplyOrder {
            first: 0,
            slots: VecDeque::new(),
            kept_bytes: 0,
            reserved_bytes: 0,
            to_repeat: 0,
            to_write: 0,
            refused_below: 0,
            checked: 0,
            seen: None,
            too_old: None,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Returns whether the last request is a command that may let its client wait.
    pub(crate) fn ends_with_blocking(&self) -> bool {
        self.slots.back().is_some_and(|slot| slot.concurrency == Concurrency::Blocking)
    }

    /// Returns the size of the replies that wait for an earlier one, in bytes.
    pub(crate) fn kept_bytes(&self) -> usize {
        self.kept_bytes
    }

    /// Returns the memory reserved for replies that have not arrived, in bytes.
    pub(crate) fn reserved_bytes(&self) -> usize {
        self.reserved_bytes
    }

    /// Adds a request and returns its sequence number.
    pub(crate) fn push(&mut self, expect: E, concurrency: Concurrency, argument_bytes: usize) -> u64 {
        let state = State::InFlight { reserved: 0 };
        let (seen, has_become_write, after) = (None, false, Vec::new());
        self.slots.push_back(Slot { expect, concurrency, argument_bytes, state, seen, has_become_write, after });
        self.first + self.slots.len() as u64 - 1
    }

    /// Stores a reply that is ready but has to wait for an earlier one. Returns false if there is
    /// no earlier one.
    pub(crate) fn after_last(&mut self, reply: impl FnOnce(&mut Vec<u8>)) -> bool {
        let Some(last) = self.slots.back_mut() else { return false };
        let before = last.after.len();
        reply(&mut last.after);
        self.kept_bytes += last.after.len() - before;
        true
    }

    /// Stores a response. Returns `None` if the request has to be repeated.
    pub(crate) fn on_completion(&mut self, sequence: u64, completion: Completion) -> Option<Freed> {
        let slot = self.slots.get_mut(position(self.first, sequence)).expect("a response belongs to a request");
        let State::InFlight { reserved } = slot.state else { panic!("a request gets only one response") };
        self.reserved_bytes -= reserved;
        if let Completion::NoMemory(bytes) = completion {
            self.to_repeat += 1;
            slot.state = State::ToRepeat(bytes);
            return None;
        }
        if let Completion::NeedsWrite = completion {
            self.to_write += 1;
            slot.state = State::NeedsWrite;
            return None;
        }
        self.kept_bytes += completion.bytes();
        (slot.state, slot.seen) = if let Completion::Read(response, seen) = completion {
            (State::Answered(Completion::Answer(response)), Some(seen))
        } else {
            (State::Answered(completion), None)
        };
        Some(Freed { concurrency: slot.concurrency, argument_bytes: slot.argument_bytes })
    }

    /// Drops the replies of reads that have seen an older state than an earlier read, and passes the
    /// size of their arguments to `restart`. Call it after every response.
    pub(crate) fn check_reads(&mut self, restart: impl FnMut(usize)) {
        self.checked = self.checked.max(self.first);
        while let Some(slot) = self.slots.get(position(self.first, self.checked)) {
            let State::Answered(_) = slot.state else { return };
            // A second attempt began after all earlier reads had ended, so it is in order even if
            // the time was stepped back.
            let is_too_old = !slot.has_become_write && is_older(slot.seen, self.seen);
            if is_too_old && self.too_old.replace(self.checked) != Some(self.checked) {
                return self.drop_replies(restart);
            }
            self.seen = match (slot.seen, self.seen) {
                // A write that has failed has no entry of its own.
                (Some(own), Some(before)) if slot.has_become_write => {
                    Some(LogMoment { index: own.index.max(before.index), ..before })
                }
                (own, before) => own.or(before),
            };
            self.checked += 1;
        }
        (self.seen, self.too_old) = (None, None);
    }

    /// Drops the first unchecked reply, and those that have followed it in order. A read behind them
    /// would overtake again, so its turn comes later.
    fn drop_replies(&mut self, mut restart: impl FnMut(usize)) {
        let mut before = None;
        for slot in self.slots.range_mut(position(self.first, self.checked)..) {
            let State::Answered(completion) = &slot.state else { return };
            if slot.seen.is_none() || is_older(slot.seen, before) {
                return;
            }
            before = slot.seen;
            self.kept_bytes -= completion.bytes();
            self.to_repeat += 1;
            slot.state = State::ToRepeat(completion.bytes());
            restart(slot.argument_bytes);
        }
    }

    /// Returns the next read whose turn it is to become a write, and counts it as sent. Writes keep
    /// their order, so it need not wait for the reply to an earlier one.
    pub(crate) fn next_write(&mut self) -> Option<(u64, &mut E)> {
        if self.to_write == 0 {
            return None;
        }
        let mut unchecked = (self.checked..).zip(self.slots.range_mut(position(self.first, self.checked)..));
        let (sequence, slot) = unchecked.find(|(_, slot)| !slot.has_become_write)?;
        let State::NeedsWrite = slot.state else { return None };
        (slot.state, slot.has_become_write) = (State::InFlight { reserved: 0 }, true);
        self.to_write -= 1;
        Some((sequence, &mut slot.expect))
    }

    /// Marks all requests so far as part of a pipeline that the client may send again.
    pub(crate) fn refuse_writes(&mut self) {
        self.refused_below = self.first + self.slots.len() as u64;
    }

    /// Returns whether a read must fail instead of becoming a write.
    pub(crate) fn is_refused(&self, sequence: u64) -> bool {
        sequence < self.refused_below
    }

    /// Returns whether a read that has become a write is still in progress.
    pub(crate) fn has_writes(&self) -> bool {
        self.slots.iter().any(|slot| slot.has_become_write && !matches!(slot.state, State::Answered(_)))
    }

    /// Returns whether a request is a read that has become a write.
    pub(crate) fn has_become_write(&self, sequence: u64) -> bool {
        self.slots[position(self.first, sequence)].has_become_write
    }

    /// Returns whether reads are repeated for their order. A new one would be too old as well.
    pub(crate) fn is_reordering(&self) -> bool {
        self.too_old.is_some()
    }

    /// Returns how to handle the response to this request.
    pub(crate) fn expected(&self, sequence: u64) -> &E {
        &self.slots.get(position(self.first, sequence)).expect("a response belongs to a request").expect
    }

    /// Returns whether all earlier requests have been answered and their replies sent.
    pub(crate) fn is_first(&self, sequence: u64) -> bool {
        sequence == self.first
    }

    /// Returns how to handle the response to the first request.
    pub(crate) fn first_expected(&self) -> Option<&E> {
        self.slots.front().map(|slot| &slot.expect)
    }

    /// Returns the first request and its response, if that has arrived.
    pub(crate) fn first_answered(&self) -> Option<(&E, &Completion)> {
        let slot = self.slots.front()?;
        if let State::Answered(completion) = &slot.state { Some((&slot.expect, completion)) } else { None }
    }

    /// Visits the responses that have arrived, from the last request to the first.
    pub(crate) fn change_from_last(&mut self, mut change: impl FnMut(&E, Concurrency, &mut Completion)) {
        for slot in self.slots.iter_mut().rev() {
            if let State::Answered(completion) = &mut slot.state {
                self.kept_bytes -= completion.bytes();
                let concurrency = if slot.has_become_write { Concurrency::Write } else { slot.concurrency };
                change(&slot.expect, concurrency, completion);
                self.kept_bytes += completion.bytes();
            }
        }
    }

    /// Returns the first request that has to be repeated.
    pub(crate) fn next_retry(&self) -> Option<RetryRead<'_, E>> {
        if self.to_repeat == 0 {
            return None;
        }
        let mut numbered = (self.first..).zip(&self.slots);
        numbered.find_map(|(sequence, slot)| match slot.state {
            State::ToRepeat(reply_bytes) => Some(RetryRead { sequence, expect: &slot.expect, reply_bytes }),
            State::InFlight { .. } | State::NeedsWrite | State::Answered(_) => None,
        })
    }

    /// Records that the request was repeated, with memory reserved for its reply.
    pub(crate) fn on_retried(&mut self, sequence: u64) {
        let slot = self.slots.get_mut(position(self.first, sequence)).expect("the request is in progress");
        if let State::ToRepeat(reserved) = slot.state {
            slot.state = State::InFlight { reserved };
            self.to_repeat -= 1;
            self.reserved_bytes += reserved;
        }
    }

    /// Removes the first request if its response has arrived. Returns the response and the replies
    /// that follow it.
    pub(crate) fn pop(&mut self) -> Option<(E, Completion, Vec<u8>)> {
        let slot = self.slots.pop_front_if(|slot| matches!(slot.state, State::Answered(_)))?;
        self.first += 1;
        if self.slots.is_empty() && self.slots.capacity() > 16 {
            self.slots = VecDeque::new();
        }
        let State::Answered(completion) = slot.state else { unreachable!("the state was checked above") };
        self.kept_bytes -= completion.bytes() + slot.after.len();
        Some((slot.expect, completion, slot.after))
    }
}

/// Returns whether both states are known, and the first lacks entries or expiries of the second.
fn is_older(one: Option<LogMoment>, other: Option<LogMoment>) -> bool {
    one.zip(other).is_some_and(|(one, other)| one.index < other.index || one.time_ms < other.time_ms)
}

fn position(first: u64, sequence: u64) -> usize {
    let place = sequence.checked_sub(first).expect("a response arrives once, before its reply is sent");
    usize::try_from(place).expect("the number of requests in progress is small")
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use outboard_wire::client::Response;
    use proptest::prelude::*;

    fn word(text: &str) -> Completion {
        Completion::Answer(Response::Reply(Bytes::copy_from_slice(text.as_bytes())))
    }

    fn told(requests: &mut ReplyOrder<u8>) -> String {
        let mut out = String::new();
        while let Some((expect, completion, after)) = requests.pop() {
            let Completion::Answer(Response::Reply(reply)) = completion else { panic!("only replies were sent") };
            out += &format!("{expect}={} {}", String::from_utf8_lossy(&reply), String::from_utf8_lossy(&after));
        }
        out
    }

    #[test]
    fn a_read_behind_a_failed_write_must_not_be_older_than_the_read_before_that() {
        let seen = |index| Completion::Read(Response::Done, LogMoment { index, time_ms: 0 });
        let mut requests = ReplyOrder::new();
        let [before, write, behind] = [1, 2, 3].map(|number: u8| requests.push(number, Concurrency::Read, 0));
        for (sequence, completion) in [(behind, seen(90)), (write, Completion::NeedsWrite), (before, seen(100))] {
            assert!(requests.next_write().is_none(), "an earlier read is in progress");
            requests.on_completion(sequence, completion);
            requests.check_reads(drop);
        }
        assert!(requests.next_write().is_some() && requests.has_writes());

        requests.on_completion(write, seen(0));
        requests.check_reads(drop);
        assert_eq!(requests.next_retry().map(|read| read.sequence), Some(behind));
    }

    #[test]
    fn an_answer_waits_for_those_before_it() {
        let mut requests = ReplyOrder::new();
        assert!(!requests.after_last(|_| panic!("nothing is under way")));
        let numbers = [
            requests.push(1, Concurrency::Read, 0),
            requests.push(2, Concurrency::Read, 0),
            requests.push(3, Concurrency::Read, 7),
        ];
        assert!(requests.after_last(|out| out.extend_from_slice(b"pong ")));
        assert_eq!(
            requests.on_completion(numbers[2], word("c")),
            Some(Freed { concurrency: Concurrency::Read, argument_bytes: 7 })
        );
        assert_eq!((told(&mut requests).as_str(), requests.kept_bytes()), ("", 6));
        requests.on_completion(numbers[0], word("a"));
        assert_eq!(told(&mut requests), "1=a ");
        requests.on_completion(numbers[1], word("b"));
        assert_eq!(told(&mut requests), "2=b 3=c pong ");
        assert!(requests.is_empty() && requests.kept_bytes() == 0);
    }

    #[test]
    fn a_read_whose_reply_did_not_fit_is_repeated_and_keeps_its_position() {
        let mut requests = ReplyOrder::new();
        let numbers = [
            requests.push(1, Concurrency::Read, 0),
            requests.push(2, Concurrency::Read, 0),
            requests.push(3, Concurrency::Read, 0),
        ];
        requests.on_completion(numbers[0], word("a"));
        assert!(requests.next_retry().is_none());
        assert_eq!(requests.on_completion(numbers[1], Completion::NoMemory(500)), None);
        requests.on_completion(numbers[2], word("c"));
        assert!(!requests.is_first(requests.next_retry().expect("the second").sequence));
        assert_eq!(told(&mut requests), "1=a ");
        let again = requests.next_retry().expect("the second");
        assert_eq!((again.sequence, again.reply_bytes, requests.is_first(again.sequence)), (numbers[1], 500, true));
        requests.on_retried(numbers[1]);
        assert!(requests.next_retry().is_none() && requests.reserved_bytes() == 500);
        assert!(requests.on_completion(numbers[1], word("b")).is_some());
        assert_eq!((told(&mut requests).as_str(), requests.reserved_bytes()), ("2=b 3=c ", 0));
    }

    /// Runs reads while the state keeps changing. `choose` returns the position of the next one
    /// among those in progress. Returns what the client sees, and the number of attempts.
    fn run_reads(count: u64, mut choose: impl FnMut(&[u64]) -> usize) -> (Vec<u64>, u64) {
        let mut requests = ReplyOrder::new();
        let mut running: Vec<u64> = (0..count).map(|_| requests.push(0, Concurrency::Read, 1)).collect();
        let (mut all, mut index) = (String::new(), 0);
        while !running.is_empty() {
            index += 1;
            let read = Completion::Read(Response::Reply(format!("{index}").into()), LogMoment { index, time_ms: 0 });
            requests.on_completion(running.remove(choose(&running)), read);
            requests.check_reads(drop);
            while let Some(RetryRead { sequence, .. }) = requests.next_retry() {
                requests.on_retried(sequence);
                running.push(sequence);
            }
            all += &told(&mut requests);
        }
        assert!(requests.is_empty() && !requests.is_reordering() && requests.kept_bytes() == 0);
        (all.split_whitespace().map(|reply| reply[2..].parse().expect("an index")).collect(), index)
    }

    #[test]
    fn reads_in_order_run_once_and_those_among_long_ones_at_most_twice() {
        assert_eq!(run_reads(100, |_| 0).1, 100);
        let (seen, attempts) = run_reads(100, |running| running.iter().position(|it| it % 3 != 0).unwrap_or(0));
        assert!(seen.is_sorted() && attempts <= 200, "{attempts} attempts have seen {seen:?}");
    }

    proptest! {
        #[test]
        fn no_read_sees_an_older_state_than_one_before_it(choices in prop::collection::vec(0..20usize, 1..50)) {
            let mut choices = choices.into_iter().cycle();
            let (seen, _) = run_reads(20, |running| choices.next().unwrap_or(0) % running.len());
            prop_assert!(seen.len() == 20 && seen.is_sorted(), "{seen:?}");
        }

        #[test]
        fn replies_are_written_in_the_order_of_their_commands(
            order in Just(Vec::from_iter(0..40u8)).prop_shuffle(),
        ) {
            let mut requests = ReplyOrder::new();
            let numbers: Vec<u64> = (0..40u8).map(|n| requests.push(n, Concurrency::Write, 1)).collect();
            let mut all = String::new();
            for n in order {
                requests.on_completion(numbers[usize::from(n)], word(&n.to_string()));
                all += &told(&mut requests);
            }
            prop_assert_eq!(all, (0..40).map(|n| format!("{n}={n} ")).collect::<String>());
            prop_assert_eq!(requests.kept_bytes(), 0);
        }
    }
}
