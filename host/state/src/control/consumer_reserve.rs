//! The space that the consumers of queues may use while a disk is full, with an engine before contract
//! 0.8. Later engines have an overdraft of the same size.
//!
//! An entry that takes a job may use all of the reserve. Workers also write without taking: they
//! register, lock, and store results. The same commands serve other programs, so each *form* of
//! such an entry has a small share, which taken jobs renew. Refused attempts count too. A program
//! that writes much more often than jobs are taken therefore stays refused, and only workers whose
//! entries have the same form suffer from it.
//!
//! Invariants: since the reserve began, the admitted entries have made the tables larger by at most
//! its size. Entries that take no job leave a quarter of it.

use super::{HEAD, decode_record, encode_record, put_record};
use outboard_store::{StoreError, Transaction, View};
use outboard_wire::limits::TRACKING_SHARE_PART;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The key in [`HEAD`]. It must sort behind that of the origin, which a snapshot sends first.
const KEY: &[u8] = b"reserve";
/// Maximum number of forms whose use is remembered.
const FORMS_MAX: usize = 64;
/// An attempt counts as at least this much in its share, in bytes.
const ATTEMPT_BYTES_MIN: u64 = 2 << 10;
/// What a taken job gives back to every share in addition to the space that it frees, in bytes.
const JOB_BYTES: u64 = 2 * ATTEMPT_BYTES_MIN;

/// What an entry does for a queue.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Purpose {
    /// It takes or acknowledges a job.
    Takes,
    /// It may record the state of a worker.
    Tracks {
        /// A hash of the commands that it consists of.
        form: u64,
    },
    /// It adds a job.
    Feeds,
    /// It does none of these.
    Other,
}

/// The reserve, and how much of it is in use.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ConsumerReserve {
    /// Its size, in bytes.
    pub(super) bytes: u64,
    /// What admitted entries have added and no later entry has freed, in bytes.
    used: u64,
    /// How much of its share each form has used, in bytes. Refusals raise it to twice the share.
    shares: BTreeMap<u64, u64>,
}

impl ConsumerReserve {
    pub(super) fn load(view: &dyn View) -> Result<Option<ConsumerReserve>, StoreError> {
        view.get(HEAD, KEY)?.map(|bytes| decode_record("reserve for consumers", &bytes)).transpose()
    }

    pub(super) fn save(&self, txn: &mut Transaction) -> Result<(), StoreError> {
        put_record(txn, HEAD, KEY, encode_record(self))
    }

    /// Removes the record. Whether it has been written yet depends on how batches are cut.
    pub(super) fn remove(txn: &mut Transaction) -> Result<(), StoreError> {
        txn.remove(HEAD, KEY)
    }

    /// Counts an entry that has run without the reserve, and has freed this many bytes.
    pub(crate) fn on_done(&mut self, purpose: Purpose, freed: u64) {
        self.used = self.used.saturating_sub(freed);
        if purpose == Purpose::Takes {
            self.shares.retain(|_, used| {
                *used = used.saturating_sub(freed.saturating_add(JOB_BYTES));
                *used > 0
            });
        }
    }

    /// Whether an entry may make the tables larger by `growth` bytes. If so, they are counted.
    pub(crate) fn admit(&mut self, purpose: Purpose, growth: u64) -> bool {
        let used = self.used.saturating_add(growth);
        let is_admitted = match purpose {
            Purpose::Takes => used <= self.bytes,
            Purpose::Tracks { form } => used <= self.bytes / 4 * 3 && self.charge_share(form, growth),
            Purpose::Feeds | Purpose::Other => false,
        };
        if is_admitted {
            self.used = used;
            self.on_done(purpose, 0);
        }
        is_admitted
    }

    /// Counts an attempt in the share of its form, and returns whether it fits.
    fn charge_share(&mut self, form: u64, growth: u64) -> bool {
        if self.shares.len() >= FORMS_MAX
            && !self.shares.contains_key(&form)
            && let Some((&least_used, _)) = self.shares.iter().min_by_key(|(_, used)| **used)
        {
            self.shares.remove(&least_used);
        }
        let share = self.bytes / TRACKING_SHARE_PART;
        let used = self.shares.entry(form).or_default();
        let charge = growth.max(ATTEMPT_BYTES_MIN);
        let fits = used.saturating_add(charge) <= share;
        // One oversized attempt must not lock out the ordinary entries of its form.
        let charge = if fits { charge } else { charge.min(share / 16) };
        *used = (*used + charge).min(2 * share);
        fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn reserve() -> ConsumerReserve {
        ConsumerReserve { bytes: 8 * MIB, ..ConsumerReserve::default() }
    }

    #[test]
    fn takers_use_all_of_the_reserve_and_what_is_freed_comes_back() {
        let mut reserve = reserve();
        assert!(reserve.admit(Purpose::Takes, 8 * MIB) && !reserve.admit(Purpose::Takes, 1));
        reserve.on_done(Purpose::Other, 100 * MIB);
        assert!(!reserve.admit(Purpose::Feeds, 1) && !reserve.admit(Purpose::Other, 1));
        assert!(!reserve.admit(Purpose::Takes, 8 * MIB + 1), "freed space is not on the disk at once");
        assert!(reserve.admit(Purpose::Takes, 8 * MIB));
    }

    #[test]
    fn entries_of_ever_new_forms_leave_a_quarter_to_takers() {
        let mut reserve = reserve();
        for form in 0..1_000 {
            reserve.admit(Purpose::Tracks { form }, 100 << 10);
            assert!(reserve.shares.len() <= FORMS_MAX);
        }
        assert!(reserve.admit(Purpose::Takes, 2 * MIB));
    }

    #[test]
    fn a_form_that_outpaces_the_jobs_stays_refused_and_a_worker_does_not() {
        let mut reserve = reserve();
        let mut admitted = 0;
        for _ in 0..5_000 {
            assert!(reserve.admit(Purpose::Takes, 100));
            assert!(reserve.admit(Purpose::Tracks { form: 1 }, 300));
            for _ in 0..5 {
                admitted += u64::from(reserve.admit(Purpose::Tracks { form: 2 }, 300));
            }
        }
        assert!((256..512).contains(&admitted), "{admitted}");
    }
}
