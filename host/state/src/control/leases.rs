//! Records that clients create in the control state and that expire when they are not used:
//! sessions and watchers. Each record has an owner, and only the owner can use it.
//!
//! A new record can always be added. If a limit is exceeded, the least recently used record is
//! removed: one of the same owner if that owner has too many, otherwise one of the owner that has
//! the most. A client can therefore never lock out another one.
//!
//! A lease is stored as one record, which is written once in every batch that changes it. Batches
//! differ between nodes, so these writes are not part of the hash chain; the outcomes that depend
//! on them are.
//!
//! Invariants: the state depends only on the entries and their order. Time is the timestamp of the
//! log, and everything can be restored from the tables. The work for one entry is bounded.

use super::{damaged, decode_record, encode_record, key_of, number_of, put_record, read_all};
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::command::Owner;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The time of the last use is updated only if it is at least this old, in milliseconds.
const USE_PRECISION_MS: u64 = 1_000;

/// A value that is stored in a lease.
pub(super) trait Leased: Serialize + DeserializeOwned {
    /// Size of the value, in a unit of the implementor's choice. It changes only within
    /// [`Leases::change`].
    fn weight(&self) -> usize;
}

/// Limits for the leases of one kind.
#[derive(Copy, Clone, Debug)]
pub(super) struct Limits {
    pub(super) count_max: usize,
    pub(super) count_per_owner_max: usize,
    pub(super) weight_max: usize,
    pub(super) idle_ms_max: u64,
}

/// All leases of one kind.
#[derive(Debug)]
pub(super) struct Leases<T> {
    table: Table,
    limits: Limits,
    by_number: BTreeMap<u64, Lease<T>>,
    by_use: ByUse,
    shares: BTreeMap<Owner, Share>,
    weight: usize,
    /// Leases that changed since the last save. Those that are no longer in `by_number` will be
    /// deleted.
    changed: BTreeSet<u64>,
    /// Upper bound of the weight of the changed leases.
    unsaved_weight: usize,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Lease<T> {
    pub(super) owner: Owner,
    pub(super) used_ms: u64,
    pub(super) value: T,
}

/// Pairs of the time of last use and the number. The first pair is the least recently used lease.
type ByUse = BTreeSet<(u64, u64)>;

/// The leases of one owner.
#[derive(Debug, Default)]
struct Share {
    by_use: ByUse,
    weight: usize,
}

impl<T: Leased> Leases<T> {
    pub(super) fn new(table: Table, limits: Limits) -> Leases<T> {
        Leases {
            table,
            limits,
            by_number: BTreeMap::new(),
            by_use: ByUse::new(),
            shares: BTreeMap::new(),
            weight: 0,
            changed: BTreeSet::new(),
            unsaved_weight: 0,
        }
    }

    /// Loads the leases from the tables.
    pub(super) fn load(view: &dyn View, table: Table, limits: Limits) -> Result<Leases<T>, StoreError> {
        Leases::load_with(view, table, limits, |_, _| {})
    }

    /// Loads the leases. `complete` adds what other records hold to the value with a number.
    pub(super) fn load_with(
        view: &dyn View,
        table: Table,
        limits: Limits,
        mut complete: impl FnMut(u64, &mut T),
    ) -> Result<Leases<T>, StoreError> {
        let mut leases = Leases::new(table, limits);
        for (key, value) in read_all(view, table)? {
            const WHAT: &str = "list of sessions and watchers";
            let number = number_of(&key).ok_or_else(|| damaged(WHAT))?;
            let mut lease: Lease<T> = decode_record(WHAT, &value)?;
            complete(number, &mut lease.value);
            leases.put(number, lease);
        }
        leases.changed.clear();
        leases.unsaved_weight = 0;
        Ok(leases)
    }

    /// Adds all changes since the last save to the batch that is about to be committed.
    pub(super) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        for number in std::mem::take(&mut self.changed) {
            match self.by_number.get(&number) {
                Some(lease) => put_record(txn, self.table, &key_of(number), encode_record(lease))?,
                None => drop(txn.delete(self.table, &key_of(number))?),
            }
        }
        txn.commit_command();
        self.unsaved_weight = 0;
        Ok(())
    }

    /// Upper bound of the weight that the next [`Leases::save`] writes. Each changed lease is
    /// written as a whole.
    pub(super) fn unsaved_weight(&self) -> usize {
        self.unsaved_weight
    }

    /// Adds a lease with a new number. The caller must then call [`Leases::remove_excess`] until it
    /// returns `None`.
    pub(super) fn insert(&mut self, number: u64, owner: Owner, now_ms: u64, value: T) {
        assert!(!self.by_number.contains_key(&number), "the number of every lease is unique");
        self.put(number, Lease { owner, used_ms: now_ms, value });
    }

    /// The lease with this number, if it belongs to this owner and has not expired.
    pub(super) fn get(&self, number: u64, owner: &Owner, now_ms: u64) -> Option<&T> {
        let lease = self.by_number.get(&number)?;
        (lease.owner == *owner && !self.has_expired(lease.used_ms, now_ms)).then_some(&lease.value)
    }

    /// Changes a lease and updates its time of last use. Returns `None` if [`Leases::get`] does not
    /// find the lease. If the weight can grow, the caller must then call [`Leases::remove_excess`]
    /// until it returns `None`.
    pub(super) fn change<R>(
        &mut self,
        number: u64,
        owner: &Owner,
        now_ms: u64,
        change: impl FnOnce(&mut T) -> R,
    ) -> Option<R> {
        self.get(number, owner, now_ms)?;
        let lease = self.by_number.get_mut(&number).expect("it was just found");
        let share = self.shares.get_mut(owner).expect("every owner of a lease has a share");
        if now_ms >= lease.used_ms + USE_PRECISION_MS {
            for by_use in [&mut self.by_use, &mut share.by_use] {
                by_use.remove(&(lease.used_ms, number));
                by_use.insert((now_ms, number));
            }
            lease.used_ms = now_ms;
        }
        let before = lease.value.weight();
        let result = change(&mut lease.value);
        let after = lease.value.weight();
        share.weight = share.weight - before + after;
        self.weight = self.weight - before + after;
        self.unsaved_weight += if self.changed.insert(number) { after } else { after.saturating_sub(before) };
        Some(result)
    }

    /// Removes a lease of any owner.
    pub(super) fn remove(&mut self, number: u64) -> Option<T> {
        let Lease { owner, used_ms, value } = self.by_number.remove(&number)?;
        self.changed.insert(number);
        self.by_use.remove(&(used_ms, number));
        self.weight -= value.weight();
        let share = self.shares.get_mut(&owner).expect("every owner of a lease has a share");
        share.by_use.remove(&(used_ms, number));
        share.weight -= value.weight();
        if share.by_use.is_empty() {
            self.shares.remove(&owner);
        }
        Some(value)
    }

    /// Removes one expired lease, if there is one.
    pub(super) fn remove_expired(&mut self, now_ms: u64) -> Option<(u64, T)> {
        let (used_ms, number) = *self.by_use.first()?;
        if !self.has_expired(used_ms, now_ms) {
            return None;
        }
        self.remove(number).map(|value| (number, value))
    }

    /// The log's time was stepped back. Every lease keeps its age.
    pub(super) fn step_back(&mut self, by_ms: u64) {
        let numbers: Vec<u64> = self.by_number.keys().copied().collect();
        for number in numbers {
            self.set_used_ms(number, self.used_ms(number).saturating_sub(by_ms));
        }
    }

    /// Replaces the limits with higher ones. Every lease keeps the time at which it expires.
    pub(super) fn raise_limits(&mut self, limits: Limits) {
        self.step_back(limits.idle_ms_max - self.limits.idle_ms_max);
        self.limits = limits;
    }

    pub(super) fn limits(&self) -> Limits {
        self.limits
    }

    /// The value of a lease of any owner, even if it has expired.
    pub(super) fn value(&self, number: u64) -> Option<&T> {
        self.by_number.get(&number).map(|lease| &lease.value)
    }

    /// The time of last use of a lease that exists.
    pub(super) fn used_ms(&self, number: u64) -> u64 {
        self.by_number[&number].used_ms
    }

    /// Sets the time of last use of a lease that exists.
    pub(super) fn set_used_ms(&mut self, number: u64, used_ms: u64) {
        let owner = self.by_number[&number].owner.clone();
        let value = self.remove(number).expect("it was just found");
        self.put(number, Lease { owner, used_ms, value });
    }

    /// Removes one lease if a limit on number or weight is exceeded after `owner` has added
    /// something.
    pub(super) fn remove_excess(&mut self, owner: &Owner) -> Option<(u64, T)> {
        let Limits { count_max, count_per_owner_max, weight_max, .. } = self.limits;
        let own = self.shares.get(owner).filter(|share| share.by_use.len() > count_per_owner_max);
        let share = if own.is_some() {
            own
        } else if self.by_number.len() > count_max {
            self.largest_share(|share| share.by_use.len())
        } else if self.weight > weight_max {
            self.largest_share(|share| share.weight)
        } else {
            None
        };
        let (_, number) = *share?.by_use.first().expect("an owner without leases has no share");
        self.remove(number).map(|value| (number, value))
    }

    /// The largest share. If several are equal, the one with the least recently used lease.
    fn largest_share(&self, size: impl Fn(&Share) -> usize) -> Option<&Share> {
        self.shares.values().max_by_key(|share| (size(share), Reverse(share.by_use.first())))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        self.by_number.iter().map(|(number, lease)| (*number, &lease.value))
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.by_number.is_empty()
    }

    fn put(&mut self, number: u64, lease: Lease<T>) {
        let weight = lease.value.weight();
        let share = self.shares.entry(lease.owner.clone()).or_default();
        share.by_use.insert((lease.used_ms, number));
        share.weight += weight;
        self.by_use.insert((lease.used_ms, number));
        self.weight += weight;
        self.changed.insert(number);
        self.unsaved_weight += weight;
        self.by_number.insert(number, lease);
    }

    fn has_expired(&self, used_ms: u64, now_ms: u64) -> bool {
        now_ms.saturating_sub(used_ms) > self.limits.idle_ms_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Leased for usize {
        fn weight(&self) -> usize {
            *self
        }
    }

    const LIMITS: Limits = Limits { count_max: 10, count_per_owner_max: 6, weight_max: 100, idle_ms_max: 10_000 };

    fn leases() -> Leases<usize> {
        Leases::new(Table::control(9), LIMITS)
    }

    fn client(name: &str) -> Owner {
        Owner::Client(name.into())
    }

    /// Adds a lease and returns the numbers of the leases that were removed for it.
    fn add(leases: &mut Leases<usize>, number: u64, owner: &Owner, now_ms: u64, weight: usize) -> Vec<u64> {
        leases.insert(number, owner.clone(), now_ms, weight);
        std::iter::from_fn(|| leases.remove_excess(owner)).map(|(number, _)| number).collect()
    }

    #[test]
    fn only_its_owner_reaches_a_lease() {
        let mut leases = leases();
        let ana = client("ana");
        let ben = client("ben");
        add(&mut leases, 1, &ana, 0, 5);
        for other in [&ben, &client("ana "), &Owner::Node(1)] {
            assert_eq!(leases.get(1, other, 0), None);
            assert_eq!(leases.change(1, other, 0, |weight| *weight = 9), None);
        }
        assert_eq!(leases.change(1, &ana, 0, |weight| *weight), Some(5));
    }

    #[test]
    fn an_owner_with_too_many_leases_loses_its_least_recently_used_one() {
        let mut leases = leases();
        let ana = client("ana");
        let ben = client("ben");
        assert_eq!(add(&mut leases, 1, &ben, 0, 0), []);
        for number in 2..8 {
            assert_eq!(add(&mut leases, number, &ana, number, 0), []);
        }
        leases.change(2, &ana, 5_000, |_| ());
        assert_eq!(add(&mut leases, 8, &ana, 5_000, 0), [3], "its own lease, although that of another owner is older");
        assert_eq!(leases.get(1, &ben, 5_000), Some(&0));
    }

    #[test]
    fn when_all_places_are_taken_the_owner_with_most_leases_loses_one() {
        let mut leases = leases();
        let ana = client("ana");
        let ben = client("ben");
        for number in 1..=4 {
            add(&mut leases, number, &ben, 0, 0);
        }
        for number in 5..=10 {
            add(&mut leases, number, &ana, 1, 0);
        }
        assert_eq!(add(&mut leases, 11, &client("eve"), 2, 0), [5]);
        assert_eq!(add(&mut leases, 12, &client("eve"), 2, 0), [6]);
        assert_eq!(add(&mut leases, 13, &client("eve"), 2, 0), [1], "equal numbers of leases, and this one is older");
    }

    #[test]
    fn when_all_leases_weigh_too_much_the_heaviest_owner_loses_some() {
        let mut leases = leases();
        let ana = client("ana");
        let ben = client("ben");
        for number in 1..=3 {
            add(&mut leases, number, &ana, number, 20);
        }
        assert_eq!(add(&mut leases, 4, &ben, 4, 40), []);
        leases.change(4, &ben, 4, |weight| *weight += 10);
        assert_eq!(leases.remove_excess(&ben), Some((1, 20)));
        assert_eq!(leases.remove_excess(&ben), None);
        assert_eq!(leases.weight, 90);
    }

    #[test]
    fn an_unused_lease_expires_and_can_t_be_reached_even_before_it_is_removed() {
        let mut leases = leases();
        let ana = client("ana");
        for number in 1..=3 {
            add(&mut leases, number, &ana, number * 1_000, 1);
        }
        leases.change(1, &ana, 9_000, |_| ());
        assert_eq!(leases.remove_expired(12_000), None);
        assert_eq!((leases.get(2, &ana, 12_001), leases.get(3, &ana, 12_001)), (None, Some(&1)));
        assert_eq!(leases.remove_expired(13_001), Some((2, 1)));
        assert_eq!(leases.remove_expired(13_001), Some((3, 1)));
        assert_eq!(leases.remove_expired(13_001), None);
        assert_eq!(leases.remove_expired(19_001), Some((1, 1)));
        assert!(leases.is_empty() && leases.shares.is_empty() && leases.by_use.is_empty() && leases.weight == 0);
    }
}
