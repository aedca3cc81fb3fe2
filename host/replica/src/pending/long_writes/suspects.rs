//! The commands and scripts that have recently exceeded a limit.

use outboard_state::command_costs::CostKey;
use outboard_wire::entry_limits::Limit;
use outboard_wire::limits::writes::{SUSPECT_TIME, SUSPECTS_MAX};
use std::collections::BTreeMap;

/// The leader's memory of exceeded limits.
#[derive(Default)]
pub(super) struct Suspects {
    by_key: BTreeMap<CostKey, Suspect>,
    /// When a limit was last exceeded, in microseconds.
    last_us: u64,
}

#[derive(Copy, Clone)]
pub(super) struct Suspect {
    pub(super) limit: Limit,
    /// Whether it has exceeded the limit in the log after a dry run had not. Dry runs then say
    /// nothing about it.
    pub(super) is_barred: bool,
    since_us: u64,
}

impl Suspects {
    pub(super) fn add(&mut self, key: CostKey, limit: Limit, is_barred: bool, now_us: u64) {
        self.by_key.insert(key, Suspect { limit, is_barred, since_us: now_us });
        self.last_us = now_us;
        if self.by_key.len() > SUSPECTS_MAX
            && let Some((&oldest, _)) = self.by_key.iter().min_by_key(|(_, suspect)| suspect.since_us)
        {
            self.by_key.remove(&oldest);
        }
    }

    pub(super) fn get(&self, key: CostKey) -> Option<Suspect> {
        self.by_key.get(&key).copied()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Whether any limit was exceeded after this time.
    pub(super) fn has_any_after(&self, since_us: u64) -> bool {
        self.last_us > since_us
    }

    pub(super) fn expire(&mut self, now_us: u64) {
        self.by_key.retain(|_, suspect| u128::from(now_us - suspect.since_us) < SUSPECT_TIME.as_micros());
    }
}
