//! The order of a connection's replies. Each request in progress has a slot, in which its response
//! waits until all earlier ones have arrived.

use super::admission::Concurrency;
use super::inbox::Completion;
use std::collections::VecDeque;

/// A request in progress.
#[derive(Debug)]
struct Slot<E> {
    expect: E,
    concurrency: Concurrency,
    argument_bytes: usize,
    state: State,
    /// Replies of later commands that did not need a response from the node.
    after: Vec<u8>,
}

#[derive(Debug)]
enum State {
    /// The response has not arrived; `reserved` bytes of memory are reserved for it.
    InFlight {
        reserved: usize,
    },
    /// There was no memory for the reply, which had this many bytes. The request has to be
    /// repeated.
    NoMemory(usize),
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
    without_memory: usize,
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
        ReplyOrder { first: 0, slots: VecDeque::new(), kept_bytes: 0, reserved_bytes: 0, without_memory: 0 }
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
        self.slots.push_back(Slot { expect, concurrency, argument_bytes, state, after: Vec::new() });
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
            self.without_memory += 1;
            slot.state = State::NoMemory(bytes);
            return None;
        }
        self.kept_bytes += completion.bytes();
        slot.state = State::Answered(completion);
        Some(Freed { concurrency: slot.concurrency, argument_bytes: slot.argument_bytes })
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
                change(&slot.expect, slot.concurrency, completion);
                self.kept_bytes += completion.bytes();
            }
        }
    }

    /// Returns the first request that has to be repeated.
    pub(crate) fn next_retry(&self) -> Option<RetryRead<'_, E>> {
        if self.without_memory == 0 {
            return None;
        }
        let mut numbered = (self.first..).zip(&self.slots);
        numbered.find_map(|(sequence, slot)| match slot.state {
            State::NoMemory(reply_bytes) => Some(RetryRead { sequence, expect: &slot.expect, reply_bytes }),
            State::InFlight { .. } | State::Answered(_) => None,
        })
    }

    /// Records that the request was repeated, with memory reserved for its reply.
    pub(crate) fn on_retried(&mut self, sequence: u64) {
        let slot = self.slots.get_mut(position(self.first, sequence)).expect("the request is in progress");
        if let State::NoMemory(reserved) = slot.state {
            slot.state = State::InFlight { reserved };
            self.without_memory -= 1;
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

    proptest! {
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
