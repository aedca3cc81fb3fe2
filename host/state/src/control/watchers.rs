//! Watchers, which record whether certain keys were written since a client began to watch them. A
//! transaction can be made conditional on a watcher.
//!
//! A watcher is removed when one of its keys is written, when a transaction uses it, and when it
//! expires. A transaction that names an unknown watcher therefore fails. Only a hash of each key is
//! stored, so that all keys take the same space. If two keys have the same hash, a write to one
//! also breaks the watchers of the other; this only makes a transaction fail that could have
//! succeeded.
//!
//! From format level 8 on, the record of a watcher has only its first keys. The others are in pages,
//! in the order of their arrival, so that adding a key writes no more than two short records.
//!
//! Invariants: only its owner can use a watcher. While no keys are watched, a write costs only one
//! check. `leases.rs` describes how watchers are stored, expire, and are removed when there are too
//! many. `state_machine/tests/transactions.rs` has more tests.

use super::leases::{Leased, Leases, Limits};
use super::{damaged, decode_record, encode_record, key_of, number_of, put_record, read_all};
use outboard_sandbox::key_hash;
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::client::Response;
use outboard_wire::command::Owner;
use outboard_wire::level::Feature;
use outboard_wire::limits::{
    FEW_KEYS_MAX, WATCHED_KEYS_MAX, WATCHER_AGE_MS_MAX, WATCHER_KEYS_MAX, WATCHERS_MAX, WATCHERS_PER_CLIENT_MAX,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const WATCHERS: Table = Table::control(4);
const PAGES: Table = Table::control(15);
/// Number of keys in a page, and in the record of a watcher that has pages.
const PAGE_KEYS: usize = 64;
const LIMITS: Limits = Limits {
    count_max: WATCHERS_MAX,
    count_per_owner_max: WATCHERS_PER_CLIENT_MAX,
    weight_max: WATCHED_KEYS_MAX,
    idle_ms_max: WATCHER_AGE_MS_MAX,
};
/// The limits before format level 8.
const FEW_KEYS_LIMITS: Limits =
    Limits { count_max: 10_000, count_per_owner_max: 5_000, weight_max: 1 << 18, idle_ms_max: 600_000 };
/// Maximum number of expired watchers that are removed with one entry.
const EXPIRED_PER_ENTRY: usize = 8;

/// A hash from [`outboard_sandbox::queue_key`].
type KeyHash = u64;

/// What watchers watch in addition, so that a change of a whole database ends only those with keys
/// in it. A watcher that has begun in database 0 has no such mark for it, as in released programs.
pub(crate) fn database_key(database: u8) -> u64 {
    key_hash(&[&b"\0database"[..], &[database]].concat())
}

/// The mark of a watcher that has begun in another database than 0.
pub(crate) fn elsewhere_key() -> u64 {
    key_hash(b"\0elsewhere")
}

/// All watchers whose keys have not been written.
#[derive(Debug)]
pub(crate) struct Watchers {
    intact: Leases<Watcher>,
    /// Pairs of a key and a watcher of that key.
    by_key: BTreeSet<(KeyHash, u64)>,
    /// Whether the format level has [`Feature::ManyKeys`].
    has_many_keys: bool,
    /// Pairs of a watcher and a page that has changed or gone since the last save.
    changed_pages: BTreeSet<(u64, usize)>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Watcher {
    pub(super) keys: BTreeSet<KeyHash>,
    /// The keys in its pages.
    #[serde(skip)]
    pub(super) further: Vec<KeyHash>,
}

impl Watcher {
    fn all_keys(&self) -> impl Iterator<Item = KeyHash> {
        self.keys.iter().chain(&self.further).copied()
    }
}

impl Leased for Watcher {
    fn weight(&self) -> usize {
        self.keys.len() + self.further.len()
    }
}

impl Watchers {
    /// Loads the watchers from the tables, which have this format level.
    pub(crate) fn load(view: &dyn View, format_level: u8) -> Result<Watchers, StoreError> {
        const WHAT: &str = "list of watched keys";
        let mut further: BTreeMap<u64, Vec<KeyHash>> = BTreeMap::new();
        for (key, page) in read_all(view, PAGES)? {
            let id = key.get(..8).and_then(number_of).ok_or_else(|| damaged(WHAT))?;
            further.entry(id).or_default().extend(decode_record::<Vec<KeyHash>>(WHAT, &page)?);
        }
        let has_many_keys = Feature::ManyKeys.is_in(format_level);
        let limits = if has_many_keys { LIMITS } else { FEW_KEYS_LIMITS };
        let intact = Leases::load_with(view, WATCHERS, limits, |id, watcher: &mut Watcher| {
            watcher.further = further.remove(&id).unwrap_or_default();
        })?;
        let by_key = intact.iter().flat_map(|(id, watcher)| watcher.all_keys().map(move |key| (key, id))).collect();
        Ok(Watchers { intact, by_key, has_many_keys, changed_pages: BTreeSet::new() })
    }

    /// Adds all changes since the last save to the batch that is about to be committed.
    pub(crate) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        while let Some((id, page)) = self.changed_pages.pop_first() {
            let key = [key_of(id), key_of(page as u64)].concat();
            match self.intact.value(id).and_then(|watcher| watcher.further.chunks(PAGE_KEYS).nth(page)) {
                Some(keys) => put_record(txn, PAGES, &key, encode_record(&keys))?,
                None => txn.remove(PAGES, &key)?,
            }
        }
        self.intact.save(txn)
    }

    /// The cluster has switched to this format level.
    pub(crate) fn on_format_level(&mut self, level: u8) {
        if Feature::ManyKeys.is_in(level) && !self.has_many_keys {
            self.has_many_keys = true;
            self.intact.raise_limits(LIMITS);
        }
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
        let mut keys: BTreeSet<KeyHash> = keys.collect();
        let id = watcher.unwrap_or(entry);
        let before = self.intact.get(id, owner, now_ms);
        if watcher.is_some() && before.is_none() {
            return Response::Watching { watcher: id };
        }
        keys.retain(|key| !self.has_key(id, *key));
        let count = before.map_or(0, Watcher::weight) + keys.len();
        let keys_max = if self.has_many_keys { WATCHER_KEYS_MAX } else { FEW_KEYS_MAX };
        if count > keys_max && (!self.has_many_keys || count - self.count_marks(id, &keys) > keys_max) {
            return Response::Rejected(format!(
                "ERR too many watched keys: the limit is {keys_max}; divide the transaction, or use a script"
            ));
        }
        if watcher.is_none() {
            self.intact.insert(id, owner.clone(), now_ms, Watcher::default());
        }
        self.by_key.extend(keys.iter().map(|key| (*key, id)));
        let used_ms = self.intact.used_ms(id);
        let own_keys_max = if self.has_many_keys { PAGE_KEYS } else { FEW_KEYS_MAX };
        self.intact.change(id, owner, now_ms, |watcher| {
            for key in keys {
                if watcher.keys.len() < own_keys_max {
                    watcher.keys.insert(key);
                } else {
                    self.changed_pages.insert((id, watcher.further.len() / PAGE_KEYS));
                    watcher.further.push(key);
                }
            }
        });
        if let Some(until_ms) = until_ms {
            self.intact.set_used_ms(id, used_ms.min(until_ms.saturating_sub(self.intact.limits().idle_ms_max)));
        }
        while let Some((id, watcher)) = self.intact.remove_excess(owner) {
            self.on_removed(id, &watcher);
        }
        Response::Watching { watcher: id }
    }

    /// How many of the keys of a watcher, with these new ones, are marks that no client has named.
    fn count_marks(&self, id: u64, new: &BTreeSet<KeyHash>) -> usize {
        let marks = (0..=u8::MAX).map(database_key).chain([elsewhere_key()]);
        marks.filter(|mark| new.contains(mark) || self.has_key(id, *mark)).count()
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
        let ids: Vec<u64> = self.intact.iter().map(|(id, _)| id).filter(|id| !self.has_key(*id, key)).collect();
        ids.into_iter().for_each(|id| self.remove(id));
    }

    fn remove(&mut self, id: u64) {
        let watcher = self.intact.remove(id).expect("every watcher in `by_key` exists");
        self.on_removed(id, &watcher);
    }

    fn on_removed(&mut self, id: u64, watcher: &Watcher) {
        for key in watcher.all_keys() {
            self.by_key.remove(&(key, id));
        }
        self.changed_pages.extend((0..watcher.further.len().div_ceil(PAGE_KEYS)).map(|page| (id, page)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::{MemoryStore, Store};
    use outboard_wire::FORMAT_LEVEL;

    const AGE: u64 = WATCHER_AGE_MS_MAX;

    fn watchers() -> Watchers {
        watchers_of_level(FORMAT_LEVEL)
    }

    fn watchers_of_level(level: u8) -> Watchers {
        Watchers::load(&*MemoryStore::new().view(), level).expect("memory")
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
    fn a_watcher_of_an_earlier_level_keeps_its_end_and_gets_room_for_many_keys() {
        let mut watchers = watchers_of_level(Feature::ManyKeys.level() - 1);
        let watch_keys = |watchers: &mut Watchers, entry, watcher, keys: std::ops::Range<u64>| {
            watchers.watch_until(entry, watcher, &ana(), keys, 2 * AGE, Some(u64::MAX))
        };
        assert_eq!(watch_keys(&mut watchers, 1, None, 0..1_024), watching(1));
        assert!(matches!(watch_keys(&mut watchers, 2, Some(1), 1_024..1_025), Response::Rejected(_)));
        watchers.on_format_level(FORMAT_LEVEL);
        assert_eq!(watch_keys(&mut watchers, 3, Some(1), 1_000..3_000), watching(1));
        let end_ms = 2 * AGE + FEW_KEYS_LIMITS.idle_ms_max;
        assert!(watchers.is_intact(1, &ana(), end_ms) && !watchers.is_intact(1, &ana(), end_ms + 1));
    }

    #[test]
    fn adding_a_key_writes_little_and_a_removed_watcher_leaves_no_page() {
        let store = MemoryStore::new();
        let mut index = 0;
        let mut save = |watchers: &mut Watchers| {
            let mut txn = Transaction::new(store.view());
            watchers.save(&mut txn).expect("memory");
            let bytes = txn.batch_bytes();
            index += 1;
            store.commit(txn.into_batch(index)).expect("memory");
            bytes
        };
        let hashes = |numbers: std::ops::Range<u64>| numbers.map(|number| key_hash(&number.to_le_bytes()));
        let mut watchers = watchers();
        watchers.watch_until(1, None, &ana(), hashes(0..5_000), 0, None);
        save(&mut watchers);
        for number in 5_000..5_200 {
            watchers.watch_until(number, Some(1), &ana(), hashes(number..number + 1), 0, None);
            assert!(save(&mut watchers) < 2_000);
        }
        let mut loaded = Watchers::load(&*store.view(), FORMAT_LEVEL).expect("memory");
        assert_eq!((loaded.by_key.len(), &loaded.by_key), (5_200, &watchers.by_key));
        loaded.on_write(key_hash(&5_199_u64.to_le_bytes()));
        save(&mut loaded);
        assert!(loaded.is_idle() && read_all(&*store.view(), PAGES).expect("memory").is_empty());
    }

    #[test]
    fn every_connection_of_three_nodes_can_have_a_watcher() {
        let mut watchers = watchers();
        let ids = 0..3 * outboard_wire::limits::redis::CONNECTIONS_MAX as u64;
        for id in ids.clone() {
            watchers.watch_until(id, None, &Owner::Node(id % 3), [id].into_iter(), 0, None);
        }
        assert!(ids.into_iter().all(|id| watchers.is_intact(id, &Owner::Node(id % 3), 0)));
    }

    #[test]
    fn one_watcher_s_keys_are_bounded() {
        let mut watchers = watchers();
        let keys: Vec<String> = (0..=WATCHER_KEYS_MAX).map(|n| n.to_string()).collect();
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
        for entry in 2..full + 4 {
            assert_eq!(watch_as(&mut watchers, &eve, entry, None, &keys, 1), watching(entry));
            assert!(watchers.by_key.len() <= WATCHED_KEYS_MAX);
        }
        assert!(!watchers.consume(2, &eve, 1) && watchers.consume(full + 3, &eve, 1));
        assert!(watchers.consume(1, &ana(), 1));
    }
}
