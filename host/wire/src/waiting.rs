//! Commands whose client waits for data.
//!
//! The client drives the waiting, so one that has left takes nothing:
//!
//! 1. It sends the command with [`Context::may_wait`]. If the engine finds nothing, the response is
//!    [`Blocked`].
//! 2. It sends [`WaitRequest::Turn`], which the leader answers when an engine has woken one of its
//!    keys, or is about to. The leader keeps its queues in memory, so this writes nothing to the log.
//! 3. It sends the command again, with [`Context::has_waited`], and continues at 2 if it is blocked
//!    again. Each attempt that writes needs its own request id. After [`Waiter::retry_after`], it
//!    does so without a turn.
//! 4. When it has a reply, gives up or disconnects, it sends [`WaitRequest::Leave`]. At its
//!    timeout, the reply is [`Blocked::reply`], but only once its last attempt is decided.
//!
//! [`Waiter`] keeps the state of these steps. Any attempt of a read can also ask for a
//! [commit](crate::commit).

use crate::client::RequestBody;
use crate::context::Context;
use crate::invocation::{Invocation, OwnedInvocation, Preamble};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The first argument of a [`Blocked::retry`] whose second one is a number of milliseconds.
const AFTER: &[u8] = b"!AFTER";

/// The outcome of a command that has found nothing yet. Sessions store it.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Blocked {
    /// The reply if nothing appears.
    pub reply: Bytes,
    /// The log index at which the command has found nothing.
    pub index: u64,
    /// How long to wait after the first attempt, in milliseconds; 0 is forever.
    pub timeout_ms: u64,
    /// The command of the next attempt, without a context word; empty if it stays the same.
    pub retry: Vec<Bytes>,
    /// Where to wait.
    pub queues: Queues,
}

/// The queues in which a client waits.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Queues {
    /// The database.
    pub database: u8,
    /// A hash of each key together with the database.
    pub keys: Vec<u64>,
    /// A hash of the class of clients that take turns; `None` for a read.
    pub class: Option<u64>,
}

/// Identifies a waiting client among those of the same owner, and orders it.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Serialize, Deserialize)]
pub struct Place {
    /// The log index of its first attempt.
    pub index: u64,
    /// Tells apart reads at the same index.
    pub number: u64,
}

/// A request of a waiting client. The leader processes it. It is safe to retry.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum WaitRequest {
    /// Waits for the client's turn. The response is [`crate::client::Response::Turn`], shortly
    /// before the request's timeout at the latest. The client keeps its place if it asks again.
    Turn {
        /// The client.
        place: Place,
        /// The log index of its last attempt.
        after: u64,
        /// Where it waits.
        queues: Queues,
    },
    /// Ends the client's waiting, and passes its turn on.
    Leave(Place),
}

/// A client whose command is blocked.
#[derive(Clone, Debug)]
pub struct Waiter {
    place: Place,
    /// The context and the sender of further attempts.
    preamble: Preamble,
    last: Blocked,
}

impl Waiter {
    /// Begins to wait after the first attempt at `command`, which includes its context word.
    /// `number` must be unique among the waiting clients of the same owner.
    pub fn new(command: &[Bytes], mut blocked: Blocked, number: u64) -> Waiter {
        let command = Invocation::decode(command);
        if blocked.retry.is_empty() {
            blocked.retry = command.words.to_vec();
        }
        let context = Context { has_waited: true, ..command.context() };
        let preamble = Preamble::new(context, command.sender().unwrap_or_default());
        Waiter { place: Place { index: blocked.index, number }, preamble, last: blocked }
    }

    /// Another attempt has found nothing.
    pub fn on_blocked(&mut self, mut blocked: Blocked) {
        if blocked.retry.is_empty() {
            blocked.retry = std::mem::take(&mut self.last.retry);
        }
        self.last = Blocked { timeout_ms: self.last.timeout_ms, ..blocked };
    }

    /// How long to wait from the first attempt on, in milliseconds; `None` is forever.
    pub fn timeout_ms(&self) -> Option<u64> {
        Some(self.last.timeout_ms).filter(|timeout_ms| *timeout_ms != 0)
    }

    /// How long after its last attempt the client tries again, even if it gets no turn.
    pub fn retry_after(&self) -> Option<Duration> {
        let [_, word, after_ms, ..] = &self.last.retry[..] else { return None };
        let after_ms: u64 = str::from_utf8(after_ms).ok().filter(|_| word == AFTER)?.parse().ok()?;
        Some(Duration::from_millis(after_ms.max(1)))
    }

    /// The reply at the timeout.
    pub fn reply(&self) -> &Bytes {
        &self.last.reply
    }

    /// The command of the next attempt, with its context word.
    pub fn retry(&self) -> Vec<Bytes> {
        OwnedInvocation { preamble: self.preamble.clone(), words: self.last.retry.clone() }.encode()
    }

    /// The request that waits for the next turn.
    pub fn turn(&self) -> RequestBody {
        let queues = self.last.queues.clone();
        RequestBody::Wait(WaitRequest::Turn { place: self.place, after: self.last.index, queues })
    }

    /// The request that ends the waiting.
    pub fn leave(&self) -> RequestBody {
        RequestBody::Wait(WaitRequest::Leave(self.place))
    }
}
