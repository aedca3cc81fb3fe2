//! Watchers, which record whether certain keys were written since a client began to watch them. A
//! transaction can be made conditional on a watcher.
//!
//! A watcher is removed when one of its keys is written, when a transaction uses it, and when it
//! expires. A transaction that names an unknown watcher therefore fails. Only a hash of each key is
//! stored, so that all keys take the same space. If two keys have the same hash, a write to one
//! also breaks the watchers of the other; this only makes a transaction fail that could have
//! succeeded.
//!
//! Invariants: only its owner can use a watcher. While no keys are watched, a write costs only one
//! check. `leases.rs` describes how watchers are stored, expire, and are removed when there are too
//! many. `state_machine/tests/transactions.rs` has more tests.

use super::leases::{Leased, Leases, Limits};
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::client::Response;
use outboard_wire::command::Owner;
use outboard_wire::limits::{
    WATCHED_KEYS_MAX, WATCHER_AGE_MS_MAX, WATCHER_KEYS_MAX, WATCHERS_MAX, WATCHERS_PER_CLIENT_MAX,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const WATCHERS: Table = Table::control(4);
const LIMITS: Limits = Limits {
    count_max: WATCHERS_MAX,
    count_per_owner_max: WATCHERS_PER_CLIENT_MAX,
    weight_max: WATCHED_KEYS_MAX,
    idle_ms_max: WATCHER_AGE_MS_MAX,
};
/// Maximum number of expired watchers that are removed with one entry.
const EXPIRED_PER_ENTRY: usize = 8;

/// A hash from [`outboard_sandbox::queue_key`].
type KeyHash = u64;

/// All watchers whose keys have not been written.
#[derive(Debug)]
pub(crate) struct Watchers {
    intact: Leases<Watcher>,
    /// Pairs of a key and a watcher of that key.
    by_key: BTreeSet<(KeyHash, u64)>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Watcher {
    pub(super) keys: BTreeSet<KeyHash>,
}

impl Leased for Watcher {
    fn weight(&self) -> usize {
        self.keys.len()
    }
}

impl Watchers {
    /// Loads the watchers from the tables.
    pub(crate) fn load(view: &dyn View) -> Result<Watchers, StoreError> {
        let intact: Leases<Watcher> = Leases::load(view, WATCHERS, LIMITS)?;
        let by_key = intact.iter().flat_map(|(id, watcher)| watcher.keys.iter().map(move |key| (*key, id))).collect();
        Ok(Watchers { intact, by_key })
    }

    /// Adds all changes since the last save to the batch that is about to be committed.
    pub(crate) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        self.intact.save(txn)
    }

    /// Removes some of the expired watchers. Called for every entry.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        for _ in 0..EXPIRED_PER_ENTRY {
            let Some((id, watcher)) = self.intact.remove_expired(now_ms) else { return };
            self.on_removed(id, &watcher);
        }
    }

    /// The log's time was stepped back. Every watcher keeps its age.
    pub(crate) fn step_back(&mut self, by_ms: u64) {
        self.intact.step_back(by_ms);
    }

    /// Watches these keys with an existing watcher, or with a new one whose number is the index of
    /// the entry. If the existing watcher is gone, the response is the same as for success: the
    /// transaction that depends on the watcher will fail.
    ///
    /// With `until_ms`, the watcher ends after that time, and never later than it would have before.
    /// It counts as that much older for this, so the stored watcher needs no other time.
    pub(crate) fn watch_until(
        &mut self,
        entry: u64,
        watcher: Option<u64>,
        owner: &Owner,
        keys: impl Iterator<Item = KeyHash>,
        now_ms: u64,
        until_ms: Option<u64>,
    ) -> Response {
        let keys: BTreeSet<KeyHash> = keys.collect();
        let id = watcher.unwrap_or(entry);
        let before = self.intact.get(id, owner, now_ms);
        if watcher.is_some() && before.is_none() {
            return Response::Watching { watcher: id };
        }
        if before.map_or(0, |watcher| watcher.keys.difference(&keys).count()) + keys.len() > WATCHER_KEYS_MAX {
            return Response::Rejected(format!("ERR too many watched keys: the limit is {WATCHER_KEYS_MAX}"));
        }
        if watcher.is_none() {
            self.intact.insert(id, owner.clone(), now_ms, Watcher::default());
        }
        self.by_key.extend(keys.iter().map(|key| (*key, id)));
        let used_ms = self.intact.used_ms(id);
        self.intact.change(id, owner, now_ms, |watcher| watcher.keys.extend(keys));
        if let Some(until_ms) = until_ms {
            self.intact.set_used_ms(id, used_ms.min(until_ms.saturating_sub(WATCHER_AGE_MS_MAX)));
        }
        while let Some((id, watcher)) = self.intact.remove_excess(owner) {
            self.on_removed(id, &watcher);
        }
        Response::Watching { watcher: id }
    }

    /// Removes a watcher. Returns true if none of its keys was written.
    pub(crate) fn consume(&mut self, id: u64, owner: &Owner, now_ms: u64) -> bool {
        let intact = self.is_intact(id, owner, now_ms);
        if intact {
            self.remove(id);
        }
        intact
    }

    /// Whether [`Watchers::consume`] would return true.
    pub(crate) fn is_intact(&self, id: u64, owner: &Owner, now_ms: u64) -> bool {
        self.intact.get(id, owner, now_ms).is_some()
    }

    /// Whether no keys are watched, so that a write can't break any watcher.
    pub(crate) fn is_idle(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Removes all watchers of this key, which was written.
    pub(crate) fn on_write(&mut self, key: KeyHash) {
        while let Some((_, id)) = self.by_key.range((key, 0)..=(key, u64::MAX)).next().copied() {
            self.remove(id);
        }
    }

    /// Removes all watchers, because any key may have been written.
    pub(crate) fn on_write_anywhere(&mut self) {
        while let Some((_, id)) = self.by_key.first().copied() {
            self.remove(id);
        }
    }

    /// Whether this watcher watches this key.
    pub(crate) fn has_key(&self, id: u64, key: KeyHash) -> bool {
        self.by_key.contains(&(key, id))
    }

    /// Removes all watchers that do not watch this key.
    pub(crate) fn remove_all_without(&mut self, key: KeyHash) {
        let ids: BTreeSet<u64> = self.by_key.iter().map(|(_, id)| *id).filter(|id| !self.has_key(*id, key)).collect();
        ids.into_iter().for_each(|id| self.remove(id));
    }

    fn remove(&mut self, id: u64) {
        let watcher = self.intact.remove(id).expect("every watcher in `by_key` exists");
        self.on_removed(id, &watcher);
    }

    fn on_removed(&mut self, id: u64, watcher: &Watcher) {
        for key in &watcher.keys {
            self.by_key.remove(&(*key, id));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_sandbox::key_hash;
    use outboard_wire::limits::KEY_BYTES_MAX;

    const AGE: u64 = WATCHER_AGE_MS_MAX;

    fn watchers() -> Watchers {
        Watchers { intact: Leases::new(WATCHERS, LIMITS), by_key: BTreeSet::new() }
    }

    fn ana() -> Owner {
        Owner::Client("ana".into())
    }

    fn watch(watchers: &mut Watchers, entry: u64, watcher: Option<u64>, keys: &[&str], now_ms: u64) -> Response {
        watch_as(watchers, &ana(), entry, watcher, keys, now_ms)
    }

    fn watch_as(
        watchers: &mut Watchers,
        owner: &Owner,
        entry: u64,
        watcher: Option<u64>,
        keys: &[&str],
        now_ms: u64,
    ) -> Response {
        watchers.watch_until(entry, watcher, owner, keys.iter().map(|key| key_hash(key.as_bytes())), now_ms, None)
    }

    fn watching(watcher: u64) -> Response {
        Response::Watching { watcher }
    }

    fn write(watchers: &mut Watchers, key: &str) {
        watchers.on_write(key_hash(key.as_bytes()));
    }

    #[test]
    fn a_write_breaks_the_watchers_of_its_key_and_no_others() {
        let mut watchers = watchers();
        assert_eq!(watch(&mut watchers, 5, None, &["a", "b"], 0), watching(5));
        assert_eq!(watch(&mut watchers, 6, None, &["b"], 0), watching(6));
        assert_eq!(watch(&mut watchers, 7, Some(6), &["c"], 0), watching(6));
        write(&mut watchers, "a");
        write(&mut watchers, "z");
        assert!(!watchers.consume(5, &ana(), 0) && watchers.consume(6, &ana(), 0));
        assert!(!watchers.consume(6, &ana(), 0), "it is used up");
        assert!(watchers.is_idle() && watchers.intact.is_empty());
    }

    #[test]
    fn a_watcher_ends_when_the_first_of_its_keys_expires() {
        for (now_ms, is_intact) in [(2 * AGE + 400, true), (2 * AGE + 401, false)] {
            let mut watchers = watchers();
            watchers.watch_until(1, None, &ana(), [7].into_iter(), 2 * AGE, Some(2 * AGE + 400));
            watchers.watch_until(2, Some(1), &ana(), [8].into_iter(), 2 * AGE + 300, Some(u64::MAX));
            assert_eq!(watchers.consume(1, &ana(), now_ms), is_intact);
        }
    }

    #[test]
    fn a_write_of_unknown_keys_breaks_all_watchers() {
        let mut watchers = watchers();
        watch(&mut watchers, 1, None, &["a", "b"], 0);
        watch(&mut watchers, 2, None, &["b", "c"], 0);
        watchers.on_write_anywhere();
        assert!(watchers.is_idle() && watchers.intact.is_empty());
        assert!(!watchers.consume(1, &ana(), 0) && !watchers.consume(2, &ana(), 0));
    }

    #[test]
    fn only_its_owner_extends_or_uses_a_watcher() {
        let mut watchers = watchers();
        watch(&mut watchers, 1, None, &["a"], 0);
        for stranger in [Owner::Client("ben".into()), Owner::Node(1)] {
            assert_eq!(watch_as(&mut watchers, &stranger, 2, Some(1), &["b"], 0), watching(1));
            assert!(!watchers.consume(1, &stranger, 0));
        }
        write(&mut watchers, "b");
        assert!(watchers.consume(1, &ana(), 0));
    }

    #[test]
    fn a_broken_or_unknown_or_expired_watcher_can_t_be_mended() {
        let mut watchers = watchers();
        watch(&mut watchers, 1, None, &["a"], 0);
        write(&mut watchers, "a");
        assert_eq!(watch(&mut watchers, 2, Some(1), &["b"], 0), watching(1));
        assert_eq!(watch(&mut watchers, 3, Some(99), &["b"], 0), watching(99));
        watch(&mut watchers, 4, None, &["a"], 0);
        assert_eq!(watch(&mut watchers, 5, Some(4), &["b"], AGE + 1), watching(4));
        for id in [1, 99, 4] {
            assert!(!watchers.consume(id, &ana(), AGE + 1), "watcher {id}");
        }
        watchers.expire(AGE + 1);
        assert!(watchers.is_idle() && watchers.intact.is_empty());
    }

    #[test]
    fn extending_keeps_a_watcher_for_longer() {
        let mut watchers = watchers();
        watch(&mut watchers, 1, None, &["a"], 0);
        watch(&mut watchers, 2, Some(1), &["b"], AGE);
        assert!(watchers.consume(1, &ana(), 2 * AGE));
    }

    #[test]
    fn one_watcher_s_keys_are_bounded_whatever_their_length() {
        let mut watchers = watchers();
        let long = "k".repeat(KEY_BYTES_MAX - 8);
        let keys: Vec<String> = (0..=WATCHER_KEYS_MAX).map(|n| format!("{long}{n}")).collect();
        let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        let refused = watch(&mut watchers, 1, None, &keys, 0);
        assert!(matches!(refused, Response::Rejected(_)), "{refused:?}");
        assert!(watchers.intact.is_empty(), "a refused watch leaves nothing");
        assert_eq!(watch(&mut watchers, 1, None, &keys[1..], 0), watching(1));
        assert_eq!(watch(&mut watchers, 2, Some(1), &keys[1..], 0), watching(1), "no new keys");
        assert!(matches!(watch(&mut watchers, 3, Some(1), &keys[..1], 0), Response::Rejected(_)));
    }

    #[test]
    fn the_client_that_watches_most_keys_makes_room_for_others() {
        let mut watchers = watchers();
        assert_eq!(watch(&mut watchers, 1, None, &["a"], 0), watching(1));
        let keys: Vec<String> = (0..WATCHER_KEYS_MAX).map(|n| n.to_string()).collect();
        let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        let eve = Owner::Client("eve".into());
        let full = (WATCHED_KEYS_MAX / WATCHER_KEYS_MAX) as u64;
        for entry in 2..full + 12 {
            assert_eq!(watch_as(&mut watchers, &eve, entry, None, &keys, 1), watching(entry));
            assert!(watchers.by_key.len() <= WATCHED_KEYS_MAX);
        }
        assert!(!watchers.consume(2, &eve, 1) && watchers.consume(full + 11, &eve, 1));
        assert!(watchers.consume(1, &ana(), 1));
    }
}
