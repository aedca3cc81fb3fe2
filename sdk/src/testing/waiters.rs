//! The clients of a test that wait, in the order in which a leader gives them turns.

use std::collections::BTreeSet;

use super::backend::{Blocked, Call, Wake, Words};
use crate::caller::Caller;
use crate::context::Context;

/// A client whose command has found nothing yet.
pub(super) struct Waiter {
    pub(super) client: String,
    pub(super) context: Context,
    pub(super) caller: Option<Caller>,
    /// The command of its next attempt.
    pub(super) retry: Words,
    /// Its reply at the timeout.
    pub(super) reply: Vec<u8>,
    /// The time of the timeout, in milliseconds since 1970.
    deadline_ms: Option<u64>,
    keys: Vec<u64>,
    class: Option<u64>,
    /// The keys at which it may find something.
    woken: BTreeSet<u64>,
}

/// All waiting clients, in the order of their first attempts.
#[derive(Default)]
pub(super) struct Waiters(Vec<Waiter>);

impl Waiters {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, client: &str) -> bool {
        self.0.iter().any(|waiter| waiter.client == client)
    }

    /// A first attempt, or a later one, has found nothing.
    pub(super) fn block(&mut self, client: &str, attempt: Call, reply: Vec<u8>, blocked: Blocked) {
        let Blocked { keys, class, timeout_ms, retry } = blocked;
        // The others of its class would find nothing there either.
        for other in self.0.iter_mut().filter(|other| class.is_some() && other.class == class) {
            other.woken.retain(|key| !keys.contains(key));
        }
        let waiter = Waiter {
            client: client.to_owned(),
            context: Context { has_waited: true, ..attempt.context },
            caller: attempt.caller,
            retry: if retry.is_empty() { attempt.words } else { retry },
            reply,
            deadline_ms: (timeout_ms != 0).then(|| attempt.at.time_ms.saturating_add(timeout_ms)),
            keys,
            class,
            woken: BTreeSet::new(),
        };
        match self.0.iter_mut().find(|known| known.client == client) {
            Some(known) => *known = Waiter { deadline_ms: known.deadline_ms, ..waiter },
            None => self.0.push(waiter),
        }
    }

    pub(super) fn wake(&mut self, wake: Wake) {
        for waiter in &mut self.0 {
            match wake {
                Wake::Key { key, count: 0 } if waiter.class.is_some() => drop(waiter.woken.remove(&key)),
                Wake::Key { key, count: 1.. } if waiter.keys.contains(&key) => drop(waiter.woken.insert(key)),
                Wake::Database(database) if waiter.context.database == database => waiter.woken.extend(&waiter.keys),
                Wake::Key { .. } | Wake::Database(_) => {}
            }
        }
    }

    /// The client whose turn it is. It stays until it [leaves](Waiters::leave).
    pub(super) fn next_turn(&self) -> Option<&Waiter> {
        self.0.iter().find(|waiter| !waiter.woken.is_empty())
    }

    pub(super) fn leave(&mut self, client: &str) {
        self.0.retain(|waiter| waiter.client != client);
    }

    /// Removes the clients whose timeout has passed.
    pub(super) fn expire(&mut self, now_ms: u64) -> Vec<Waiter> {
        self.0.extract_if(.., |waiter| waiter.deadline_ms.is_some_and(|deadline_ms| deadline_ms <= now_ms)).collect()
    }
}
