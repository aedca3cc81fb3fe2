//! Access to the tables for commands that write.
//!
//! All writes go through this module, so that the tables are consistent after every command: each
//! record is counted, has an entry in the scan order and, if it expires, an entry in the expiry
//! table. Each change of a key is also reported here.
//!
//! The most frequent write, a new value for an existing key, costs one read and one write. A new
//! key also changes the count and the scan order.
//!
//! Expired keys are removed in small steps: by HOUSEKEEPING, which the leader runs when keys have
//! expired, and by some of the commands that write, so that keys can't be added faster than they
//! are removed. What a step removes depends only on the log entry and the tables, so it is the same
//! on every node.

use outboard_sdk::{Error, ReadAccess, Result, Store, View, triggers};

use crate::record::{
    COUNT, EXPIRY, KEY_BYTES_MAX, ORDER, RECORDS, Record, SWEPT, VALUE_BYTES_MAX, expiry_key, order_key,
    split_expiry_key, split_order_key,
};
use crate::{ExpiredBacklog, ExpiredKeys};

/// One in this many commands that write also removes expired keys. The command's seed decides
/// which. Not every command does, because with tables on disk, even a search that finds nothing
/// costs more than the command itself.
const SWEEP_ONE_IN: u64 = 64;
/// Maximum number of expired keys that such a command removes. It is larger than [`SWEEP_ONE_IN`],
/// so that expired keys are removed faster than commands can add them.
const SWEEP_KEYS_MAX: u32 = 128;

/// The most that FLUSHALL and FLUSHDB remove: a number of keys, and the total length of these keys
/// in bytes. At these limits, and if every key has an expiry, the command uses most of an entry's
/// fuel. A test of the sandbox (`host/sandbox/tests/sandbox/kv.rs`) checks that it is enough.
const CLEAR_KEYS_MAX: usize = 15_000;
const CLEAR_BYTES_MAX: usize = 8 << 20;

/// Returns the record of a key that a client reads, unless it has expired. Counts a hit or a miss.
pub(crate) fn live(store: &impl ReadAccess, key: &[u8]) -> Option<Record> {
    let view = store.view();
    view.look_up(RECORDS, key, |bytes| Some(Record::from_table(bytes)).filter(|record| record.is_live(view.now_ms())))
}

/// Returns whether a key exists, without counting the lookup.
pub(crate) fn is_live(store: &impl ReadAccess, key: &[u8]) -> bool {
    let view = store.view();
    view.head(RECORDS, key).is_some_and(|head| Record::of_head(head).is_live(view.now_ms()))
}

/// Rejects a value that is longer than a client could send.
pub(crate) fn check_value_length(bytes: usize) -> Result<()> {
    if bytes > VALUE_BYTES_MAX {
        return Err(Error::constant("ERR string exceeds maximum allowed size (proto-max-bulk-len)"));
    }
    Ok(())
}

/// The tables, for a command that writes.
pub(crate) struct Keyspace<'a, 's> {
    store: &'a mut Store<'s>,
}

/// A key and its record, for a command that writes.
pub(crate) struct Slot<'k> {
    key: &'k [u8],
    /// The live record, if there is one. [`Keyspace::find`] removes an expired record.
    pub(crate) record: Option<Record>,
}

impl<'k> Slot<'k> {
    pub(crate) fn key(&self) -> &'k [u8] {
        self.key
    }
}

impl<'a, 's> Keyspace<'a, 's> {
    pub(crate) fn open(store: &'a mut Store<'s>) -> Keyspace<'a, 's> {
        let mut keyspace = Keyspace { store };
        if keyspace.store.moment().seed.is_multiple_of(SWEEP_ONE_IN) {
            keyspace.remove_expired(SWEEP_KEYS_MAX);
        }
        keyspace
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.store.now_ms()
    }

    /// Reports what has happened to a key, with the name that Redis has for the event.
    pub(crate) fn notify(&mut self, event: &str, key: &[u8]) {
        self.store.notify(event, key);
    }

    /// Removes all keys, or returns an error if there are too many for one command.
    pub(crate) fn clear(&mut self) -> Result<()> {
        let too_much = || {
            Error::constant("ERR too many keys to remove with one command; remove them in pages, with SCAN and UNLINK")
        };
        let mut bytes_left = CLEAR_BYTES_MAX;
        let mut places = Vec::new();
        for (place, _) in self.store.view().pages(ORDER, b"", None) {
            bytes_left = bytes_left.checked_sub(place.len()).ok_or_else(too_much)?;
            if places.len() == CLEAR_KEYS_MAX {
                return Err(too_much());
            }
            places.push(place);
        }
        if places.is_empty() {
            return Ok(());
        }
        for place in places {
            let (_, key) = split_order_key(&place);
            self.store.changed(key);
            self.store.remove(RECORDS, key);
            self.store.remove(ORDER, &place);
        }
        // If there are more entries than that, the others no longer have a record. They are removed
        // when their time comes.
        let expiries: Vec<_> = self.store.view().pages(EXPIRY, b"", None).take(CLEAR_KEYS_MAX).collect();
        for (entry, _) in expiries {
            self.store.remove(EXPIRY, &entry);
        }
        COUNT.put(self.store, b"", &0);
        Ok(())
    }

    /// Looks up a key for a write. Removes its record if it has expired.
    pub(crate) fn find<'k>(&mut self, key: &'k [u8]) -> Slot<'k> {
        self.unless_expired(Slot { key, record: self.store.get(RECORDS, key).map(Record::from_table) })
    }

    /// The same for a command that does not use the old value: see [`Record::of_head`].
    pub(crate) fn find_head<'k>(&mut self, key: &'k [u8]) -> Slot<'k> {
        self.unless_expired(Slot { key, record: self.store.head(RECORDS, key).map(Record::of_head) })
    }

    #[inline(always)]
    fn unless_expired<'k>(&mut self, mut slot: Slot<'k>) -> Slot<'k> {
        if slot.record.as_ref().is_some_and(|record| !record.is_live(self.store.now_ms())) {
            let expired_ms = slot.record.as_ref().and_then(Record::expires_ms).unwrap_or(0);
            triggers::expiring(expired_ms, || self.remove(&mut slot, "expired"));
        }
        slot
    }

    /// Counts a hit or a miss, for a command that returns the value of the slot.
    pub(crate) fn count_read(&self, slot: &Slot<'_>) {
        self.store.view().count_lookup(slot.record.is_some());
    }

    /// Stores a value in the slot and reports the event. `expires_ms` is the new expiry, if any.
    pub(crate) fn write(
        &mut self,
        slot: &mut Slot<'_>,
        value: &[u8],
        expires_ms: Option<u64>,
        event: &str,
    ) -> Result<()> {
        check_value_length(value.len())?;
        let expired_ms = match &slot.record {
            Some(before) => before.expires_ms(),
            None => {
                self.add(slot.key)?;
                None
            }
        };
        if expired_ms != expires_ms {
            self.move_expiry(slot.key, expired_ms, expires_ms);
        }
        let record = Record::new(value, expires_ms);
        self.store.put(RECORDS, slot.key, record.bytes());
        slot.record = Some(record);
        self.notify(event, slot.key);
        Ok(())
    }

    /// Stores a value like [`Keyspace::write`], but keeps the expiry.
    pub(crate) fn rewrite(&mut self, slot: &mut Slot<'_>, value: &[u8], event: &str) -> Result<()> {
        let expires_ms = slot.record.as_ref().and_then(Record::expires_ms);
        self.write(slot, value, expires_ms, event)
    }

    /// Removes the slot's record and returns it. Reports the event if there is one to remove.
    pub(crate) fn remove(&mut self, slot: &mut Slot<'_>, event: &str) -> Option<Record> {
        let record = slot.record.take()?;
        self.move_expiry(slot.key, record.expires_ms(), None);
        self.forget(slot.key);
        self.change_count(-1);
        self.notify(event, slot.key);
        Some(record)
    }

    fn add(&mut self, key: &[u8]) -> Result<()> {
        if key.len() > KEY_BYTES_MAX {
            return Err(Error::constant("ERR key is too long"));
        }
        self.store.put(ORDER, &order_key(key), b"");
        self.change_count(1);
        Ok(())
    }

    /// Removes an existing record and its entry in the scan order.
    fn forget(&mut self, key: &[u8]) {
        self.store.remove(RECORDS, key);
        self.store.remove(ORDER, &order_key(key));
    }

    fn change_count(&mut self, by: i64) {
        let count = COUNT.get(self.store, b"").expect("the count has the layout kv/1").unwrap_or(0);
        let count = count.checked_add_signed(by).expect("every record is counted");
        COUNT.put(self.store, b"", &count);
    }

    fn move_expiry(&mut self, key: &[u8], from_ms: Option<u64>, to_ms: Option<u64>) {
        if let Some(from_ms) = from_ms {
            self.store.remove(EXPIRY, &expiry_key(from_ms, key));
        }
        if let Some(to_ms) = to_ms {
            self.store.put(EXPIRY, &expiry_key(to_ms, key), b"");
            // The time can be before the start of the next search for expired keys: a client may
            // set one in the past, and an admin may have stepped the log's time back.
            if to_ms < swept_to(self.store) {
                SWEPT.put(self.store, b"", &to_ms);
            }
        }
    }

    /// Removes up to `keys_max` expired keys, in the order in which they expired.
    pub(crate) fn remove_expired(&mut self, keys_max: u32) {
        let start = swept_to(self.store).to_be_bytes();
        let end = self.store.now_ms().to_be_bytes();
        let expired = self.store.scan(EXPIRY, &start, Some(&end), keys_max);
        let Some((last, _)) = expired.last() else { return };
        SWEPT.put(self.store, b"", &split_expiry_key(last).0);
        let mut removed = 0;
        for (entry, _) in expired {
            self.store.remove(EXPIRY, &entry);
            let (expires_ms, key) = split_expiry_key(&entry);
            let record = self.store.head(RECORDS, key).map(Record::of_head);
            if record.is_some_and(|record| record.expires_ms() == Some(expires_ms)) {
                self.forget(key);
                triggers::expiring(expires_ms, || self.notify("expired", key));
                removed += 1;
            }
        }
        if removed > 0 {
            self.change_count(-removed);
        }
    }
}

/// Returns when the next expired key can be removed, in milliseconds since 1970. Returns `None` if
/// no key expires.
pub(crate) fn next_removal_ms(store: &impl ReadAccess) -> Option<u64> {
    let view = store.view();
    let start = swept_to(store).to_be_bytes();
    view.scan(EXPIRY, &start, None, 1).first().map(|(entry, _)| split_expiry_key(entry).0.saturating_add(1))
}

/// Returns the keys that have expired and are still stored, for a page of this many keys.
pub(crate) fn expired_keys(view: &View, page_keys: usize) -> ExpiredKeys {
    ExpiredKeys::read(view, EXPIRY, swept_to(view), page_keys)
}

/// Returns the keys, for a search among many that have expired.
pub(crate) fn backlog<'a>(view: &View<'a>) -> Result<ExpiredBacklog<'a>> {
    let keys = COUNT.get(view, b"")?.unwrap_or(0);
    Ok(ExpiredBacklog { view: *view, records: RECORDS, expiries: EXPIRY, swept_ms: swept_to(view), keys })
}

/// Counts some expiries from the cursor on, and returns the next cursor.
pub(crate) fn count_expiries(view: &View, cursor: Option<&[u8]>) -> (u64, Option<Vec<u8>>) {
    count_records(view, EXPIRY, cursor.unwrap_or(&swept_to(view).to_be_bytes()))
}

/// Counts up to 5,000 records of a table from `start` on. Returns their number, and the start of
/// the next count if there may be more.
pub fn count_records(view: &View, table: u32, start: &[u8]) -> (u64, Option<Vec<u8>>) {
    let page = view.scan(table, start, None, 5_000);
    let next = page.last().map(|(key, _)| [key, &b"\0"[..]].concat());
    (page.len() as u64, next.filter(|next| !view.scan(table, next, None, 1).is_empty()))
}

/// Returns the time from which to search for expired keys. Without it, a store on disk would have
/// to skip all entries that were removed before, which takes long.
fn swept_to(store: &impl ReadAccess) -> u64 {
    SWEPT.get(store, b"").expect("it has the layout kv/1").unwrap_or(0)
}
