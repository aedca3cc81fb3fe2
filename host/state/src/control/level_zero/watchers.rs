//! Watchers under the rules of format level 0: they have no owners, keep whole keys, count until
//! they are used even if they are broken, and new ones are refused at the limits. The limits decide
//! which transactions run, so they never change.

use crate::control::{damaged, decode_record, encode_record, key_of, number_of, read_all};
use bytes::Bytes;
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::Blob;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const TABLE: Table = Table::control(104);
const WATCHERS_MAX: usize = 10_000;
const KEYS_MAX: usize = 1_024;
const ALL_BYTES_MAX: usize = 64 << 20;
const AGE_MS_MAX: u64 = 600_000;
const KEY_OVERHEAD_BYTES: usize = 192;

/// All watchers.
#[derive(Debug, Default)]
pub(crate) struct Watchers {
    by_id: BTreeMap<u64, Watcher>,
    /// Pairs of a key and an intact watcher of that key.
    by_key: BTreeSet<(Bytes, u64)>,
    /// Size of all watched keys, in bytes.
    bytes: usize,
    /// The watchers that were changed or removed since the last save.
    changed: BTreeSet<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Watcher {
    used_ms: u64,
    is_broken: bool,
    /// Empty once the watcher is broken.
    keys: BTreeSet<Bytes>,
}

impl Watchers {
    pub(super) fn load(view: &dyn View) -> Result<Watchers, StoreError> {
        const WHAT: &str = "list of watchers";
        let mut watchers = Watchers::default();
        for (key, value) in read_all(view, TABLE)? {
            let id = number_of(&key).ok_or_else(|| damaged(WHAT))?;
            let watcher: Watcher = decode_record(WHAT, &value)?;
            watchers.bytes += watcher.keys.iter().map(size).sum::<usize>();
            watchers.by_key.extend(watcher.keys.iter().map(|key| (key.clone(), id)));
            watchers.by_id.insert(id, watcher);
        }
        Ok(watchers)
    }

    pub(super) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        std::mem::take(&mut self.changed).into_iter().try_for_each(|id| match self.by_id.get(&id) {
            Some(watcher) => txn.put(TABLE, &key_of(id), encode_record(watcher)),
            None => txn.remove(TABLE, &key_of(id)),
        })
    }

    pub(super) fn remove_all(&mut self) {
        while let Some(id) = self.by_id.keys().next().copied() {
            self.remove(id);
        }
    }

    /// Watches these keys with an existing watcher, or with a new one whose number is `entry`.
    /// Does nothing if that would exceed a limit.
    pub(crate) fn watch(&mut self, entry: u64, watcher: Option<u64>, keys: &[Blob<'_>], now_ms: u64) {
        let id = watcher.unwrap_or(entry);
        if watcher.is_some() && !self.is_intact(id, now_ms) {
            return;
        }
        let before = self.by_id.get(&id).map(|watcher| &watcher.keys);
        let new = keys.iter().filter(|key| before.is_none_or(|before| !before.contains(key.0)));
        let new: BTreeSet<Bytes> = new.map(|key| Bytes::copy_from_slice(key.0)).collect();
        if before.map_or(0, BTreeSet::len) + new.len() > KEYS_MAX {
            return;
        }
        let added = usize::from(before.is_none());
        let bytes: usize = new.iter().map(size).sum();
        let fits = |all: &Watchers| all.by_id.len() + added <= WATCHERS_MAX && all.bytes + bytes <= ALL_BYTES_MAX;
        if !fits(self) {
            let expired = self.by_id.iter().filter(|(_, watcher)| watcher.has_expired(now_ms));
            expired.map(|(id, _)| *id).collect::<Vec<u64>>().into_iter().for_each(|id| self.remove(id));
        }
        if !fits(self) {
            return;
        }
        self.bytes += bytes;
        self.changed.insert(id);
        self.by_key.extend(new.iter().map(|key| (key.clone(), id)));
        let watcher = self.by_id.entry(id).or_default();
        watcher.used_ms = now_ms;
        watcher.keys.extend(new);
    }

    /// Removes a watcher. Returns true if none of its keys was written.
    pub(crate) fn consume(&mut self, id: u64, now_ms: u64) -> bool {
        let is_intact = self.is_intact(id, now_ms);
        self.remove(id);
        is_intact
    }

    pub(crate) fn remove(&mut self, id: u64) {
        self.break_watcher(id);
        self.by_id.remove(&id);
    }

    /// Breaks all watchers of this key, which was written.
    pub(crate) fn on_write(&mut self, key: &[u8]) {
        let key = Bytes::copy_from_slice(key);
        while let Some((_, id)) = self.by_key.range((key.clone(), 0)..=(key.clone(), u64::MAX)).next() {
            self.break_watcher(*id);
        }
    }

    /// Breaks all watchers that have a key, because any key may have been written.
    pub(crate) fn on_write_anywhere(&mut self) {
        while let Some((_, id)) = self.by_key.first() {
            self.break_watcher(*id);
        }
    }

    fn is_intact(&self, id: u64, now_ms: u64) -> bool {
        self.by_id.get(&id).is_some_and(|watcher| !watcher.is_broken && !watcher.has_expired(now_ms))
    }

    fn break_watcher(&mut self, id: u64) {
        let Some(watcher) = self.by_id.get_mut(&id) else { return };
        watcher.is_broken = true;
        self.changed.insert(id);
        for key in std::mem::take(&mut watcher.keys) {
            self.bytes -= size(&key);
            self.by_key.remove(&(key, id));
        }
    }
}

impl Watcher {
    fn has_expired(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.used_ms) > AGE_MS_MAX
    }
}

fn size(key: &Bytes) -> usize {
    key.len() + KEY_OVERHEAD_BYTES
}
