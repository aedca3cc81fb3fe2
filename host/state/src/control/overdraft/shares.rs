//! Divides the rest of the overdraft, so that a flood of writes uses up only its own share.
//!
//! Each write is charged to nested *accounts*, and each account may use a part of what is left to the one
//! around it:
//!
//! ```text
//! overdraft ─▶ connection ───────────▶ command ─▶ key
//!           └▶ all late connections ─▶ command ─▶ key ─▶ connection
//! ```
//!
//! So a job that floods a queue leaves room for a write to its retries. A producer that connects again and
//! again leaves room for all earlier connections, and for the other commands and keys of late ones.
//!
//! A connection can add again what it has freed, with any command and without a charge.
//!
//! The retry of a job can also go to the very key that the job has flooded, and then only the refusal
//! before it tells it from the flood. A library may make several attempts at each write, so it is not known
//! which refusal ends the job. An account that is used up therefore lets one write *pass* after a run of one
//! refusal, the next one after a run of two, and so on. The first run that outlasts the attempts of the
//! library ends the job, and the write that passes next is its retry.

use super::{Addition, CONNECTIONS_MAX};
use outboard_raft::SplitMix64;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One in this many bytes of the overdraft is kept for the late connections, and they get no more.
const SHARED_PART: u64 = 4;
/// The parts for a connection with an account of its own.
const OWN_PARTS: Parts = Parts { command: 2, key: 2 };
/// The parts for the late connections. They are smaller, because other floods can shrink the room of a
/// command long after one of its keys was flooded, and its other keys must still have room then.
const SHARED_PARTS: Parts = Parts { command: 2, key: 6 };
/// A connection keeps at most one in this many bytes of the overdraft as credit for what it has freed.
const CREDIT_PART: u64 = 16;
/// The outer account of the late connections, and of those beyond [`CONNECTIONS_MAX`].
const SHARED: u64 = u64::MAX;
/// Maximum number of inner accounts. The smallest one is forgotten first, so those of floods stay.
const INNER_MAX: usize = 3 * CONNECTIONS_MAX;
/// Maximum number of writes that pass an account.
const PASSES_MAX: u8 = 8;

/// What the accounts have used since the jobs have stopped.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Shares {
    /// In bytes.
    outer: BTreeMap<u64, u64>,
    /// By a hash of the account and those around it.
    inner: BTreeMap<u32, Account>,
    /// What connections have freed and not added again, in bytes.
    credits: BTreeMap<u64, u64>,
}

#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
struct Account {
    bytes: u64,
    /// The number of writes that have passed.
    passes: u8,
    /// The number of refusals since the last of them.
    run: u8,
}

/// An account may use one in this many bytes of what is left to the one around it.
struct Parts {
    command: u64,
    key: u64,
}

/// The accounts of a write.
struct Accounts {
    outer: u64,
    /// From the outside in, beginning with that of the command.
    inner: Vec<u32>,
}

impl Shares {
    /// Whether a write may take effect if `left` of the `size` bytes of the overdraft are unused. If so, it
    /// is counted.
    pub(super) fn admit(&mut self, write: Addition, is_late: bool, size: u64, left: u64) -> bool {
        if let Some(credit) = self.credits.get_mut(&write.connection).filter(|it| write.bytes <= left.min(**it)) {
            *credit -= write.bytes;
            return true;
        }

        let accounts = self.accounts_of(write, is_late);
        let used = self.used(&accounts);
        let [by_outer, by_command, by_key, ref by_late @ ..] = used[..] else {
            unreachable!("a write has three accounts or more")
        };

        let by_shared = self.outer.get(&SHARED).copied().unwrap_or(0);
        let of_shared = (size / SHARED_PART).saturating_sub(by_shared).min(left);
        let (of_outer, parts) = match accounts.outer {
            SHARED => (of_shared, SHARED_PARTS),
            _ => (((left - of_shared) / 2).saturating_sub(by_outer), OWN_PARTS),
        };

        let of_command = (of_outer / parts.command).saturating_sub(by_command);
        let of_key = (of_command / parts.key).saturating_sub(by_key);
        // A late connection may use as much as it leaves to the others.
        let has_share = of_key > by_late.first().copied().unwrap_or(0);

        // One write may exceed the share of its key, so that a large job fits too.
        let fits = write.bytes <= of_command / 2 && (has_share || self.lets_pass(&accounts));
        if fits {
            self.charge(&accounts, &used, write.bytes);
        }
        fits
    }

    /// A connection has freed this many bytes.
    pub(super) fn credit(&mut self, size: u64, connection: u64, freed: u64) {
        let credit = self.credits.entry(connection).or_default();
        *credit = credit.saturating_add(freed).min(size / CREDIT_PART);

        if self.credits.len() > CONNECTIONS_MAX
            && let Some((&smallest, _)) = self.credits.iter().min_by_key(|(_, credit)| **credit)
        {
            self.credits.remove(&smallest);
        }
    }

    fn accounts_of(&self, write: Addition, is_late: bool) -> Accounts {
        let is_remembered = self.outer.len() < CONNECTIONS_MAX || self.outer.contains_key(&write.connection);
        let outer = if is_remembered && !is_late { write.connection } else { SHARED };

        let names = [write.command, write.key].into_iter().chain((outer == SHARED).then_some(write.connection));
        let inner = names.scan(outer, |hash, name| {
            *hash = SplitMix64::mix(SplitMix64::mix(*hash) ^ name);
            Some(*hash as u32)
        });
        Accounts { outer, inner: inner.collect() }
    }

    /// What each of these accounts has used, in bytes, from the outside in.
    fn used(&self, accounts: &Accounts) -> Vec<u64> {
        let outer = self.outer.get(&accounts.outer).copied().unwrap_or(0);
        let inner = accounts.inner.iter().map(|id| self.inner.get(id).map_or(0, |account| account.bytes));
        std::iter::once(outer).chain(inner).collect()
    }

    /// Whether a write passes although it exceeds its share. If not, the run of refusals grows.
    fn lets_pass(&mut self, accounts: &Accounts) -> bool {
        // Celery opens a new connection for each attempt, so the key counts those that have added nothing.
        let innermost = accounts.inner[1..].iter().rfind(|id| self.inner.contains_key(id));
        let Some(account) = innermost.and_then(|id| self.inner.get_mut(id)) else { return false };

        let passes = account.run > account.passes && account.passes < PASSES_MAX;
        if passes {
            account.passes += 1;
            account.run = 0;
        } else {
            account.run = account.run.saturating_add(1);
        }
        passes
    }

    fn charge(&mut self, accounts: &Accounts, used: &[u64], bytes: u64) {
        self.outer.insert(accounts.outer, used[0] + bytes);
        for (id, used) in accounts.inner.iter().zip(&used[1..]) {
            self.inner.entry(*id).or_default().bytes = used + bytes;
        }

        while self.inner.len() > INNER_MAX {
            let others = self.inner.iter().filter(|(id, _)| !accounts.inner.contains(id));
            let (&smallest, _) = others.min_by_key(|(_, account)| account.bytes).expect("a write has few accounts");
            self.inner.remove(&smallest);
        }
    }
}
