//! Finds, writes and removes the keys of the selected database.
//!
//! All writes of keys go through [`Database`], so that after every command each key that expires
//! has exactly one entry among the expiries, each hash whose fields expire has one among the field
//! times, each key of a module's type is counted, and all parts belong to a key or a draft, or are
//! queued as garbage.

pub(crate) mod custom;
pub(crate) mod deleted;
pub(crate) mod drafts;
mod field_times;
mod layout;
mod parts;
mod read_ahead;
pub(crate) mod sweep;

use outboard_sdk::{Error, ReadAccess, Result, Store, View, triggers};

use crate::limits::{self, Access};
pub(crate) use field_times::FieldTimes;
pub use layout::DATABASES;
pub(crate) use layout::{
    DatabaseTables, FIRST_SHARED_TABLE, KEY_BYTES_MAX, Kind, RECORD_BYTES_MAX, Record, VALUE_BYTES_MAX, expiry_key,
    prefixed, report_fourth_layout, report_second_layout,
};
use outboard_lua::codec::Reader;
pub(crate) use parts::{Owner, Parts, PartsMut};
pub(crate) use read_ahead::ReadAhead;

/// A type of value that is encoded in the body of its key's record, and may have parts.
pub(crate) trait Collection: Default {
    const KIND: Kind;
    fn decode(body: &mut Reader<'_>) -> Self;
    fn encode(&self, out: &mut Vec<u8>);
    /// Whether the key is removed instead of being saved. The value must have no parts left then.
    fn is_gone(&self) -> bool;
}

/// A decoded collection and its next record have room for this many more bytes, so that a small
/// change needs no further allocation.
const ROOM_BYTES: usize = 96;

/// Copies a piece of a record that a command may extend.
#[inline(always)]
pub(crate) fn copy_with_room(bytes: &[u8]) -> Vec<u8> {
    if bytes.is_empty() {
        return Vec::new();
    }
    let mut copy = Vec::with_capacity(bytes.len() + ROOM_BYTES);
    copy.extend_from_slice(bytes);
    copy
}

/// Fails if a key is too long to be created.
pub(crate) fn check_key(key: &[u8]) -> Result<()> {
    if key.len() > KEY_BYTES_MAX { Err(Error::constant("ERR key is too long")) } else { Ok(()) }
}

/// Fails if a value is too long to be stored. Only a script or an extension can pass one.
pub(crate) fn check_value(value: &[u8]) -> Result<()> {
    const TOO_LONG: Error = Error::constant("ERR value is too long: a string, field or member has at most 256 MiB");
    if value.len() > VALUE_BYTES_MAX { Err(TOO_LONG) } else { Ok(()) }
}

/// Whether a stored key of the selected database has neither expired nor been deleted.
#[inline(always)]
pub(crate) fn is_visible(view: &View<'_>, key: &[u8], record: &Record) -> bool {
    record.is_live(view.now_ms()) && !deleted::hides(view, key, record)
}

/// Returns the record of a key that a client reads, if it is visible. Counts a hit or a miss.
pub(crate) fn live(store: &impl ReadAccess, key: &[u8]) -> Option<Record> {
    if !limits::admits(key, Access::READ) {
        return None;
    }
    let view = store.view();
    let keys = DatabaseTables::of(view.context().database).keys;
    view.look_up(keys, key, |bytes| Some(Record::decode(bytes)).filter(|record| is_visible(&view, key, record)))
}

/// Like [`live`], without counting the lookup.
pub(crate) fn peek(store: &impl ReadAccess, key: &[u8]) -> Option<Record> {
    if !limits::admits(key, Access::READ) {
        return None;
    }
    let view = store.view();
    let record = Record::decode(view.get(DatabaseTables::of(view.context().database).keys, key)?);
    is_visible(&view, key, &record).then_some(record)
}

/// Like [`live`], for a command that needs no more than [`Record::of_head`] provides.
pub(crate) fn live_head(store: &impl ReadAccess, key: &[u8]) -> Option<Record> {
    if !limits::admits(key, Access::READ) {
        return None;
    }
    let record = peek_head(store, key);
    store.view().count_lookup(record.is_some());
    record
}

/// Like [`live_head`], without counting the lookup.
pub(crate) fn peek_head(store: &impl ReadAccess, key: &[u8]) -> Option<Record> {
    if !limits::admits(key, Access::READ) {
        return None;
    }
    let view = store.view();
    read_head(store, DatabaseTables::of(view.context().database).keys, key).filter(|it| is_visible(&view, key, it))
}

/// Returns what [`Record::of_head`] provides, even of a key that has expired.
#[inline(always)]
fn read_head(store: &impl ReadAccess, keys: u32, key: &[u8]) -> Option<Record> {
    let head = store.view().head(keys, key)?;
    Record::of_head(&head).or_else(|| read_whole(store.view(), keys, key))
}

#[cold]
fn read_whole(view: View<'_>, keys: u32, key: &[u8]) -> Option<Record> {
    view.get(keys, key).map(Record::decode)
}

/// Returns the value of a key and its parts, or an error if it has another type.
pub(crate) fn read<'a, C: Collection>(view: View<'a>, key: &[u8]) -> Result<Option<(C, Parts<'a>)>> {
    let Some(record) = live(&view, key) else { return Ok(None) };
    Ok(Some((collection(&record)?, Parts::new(view, record.owner))))
}

/// Returns the value in a record, or an error if it has another type.
pub(crate) fn collection<C: Collection>(record: &Record) -> Result<C> {
    record.expect(C::KIND)?;
    Ok(C::decode(&mut Reader(record.body())))
}

/// The selected database, for a command that writes.
pub(crate) struct Database<'a, 's> {
    pub(crate) store: &'a mut Store<'s>,
    tables: DatabaseTables,
}

/// A key and its record. There must be only one slot for a key at a time.
pub(crate) struct Slot<'k> {
    pub(crate) key: &'k [u8],
    record: Option<Record>,
}

impl Slot<'_> {
    /// The record, if the key exists.
    pub(crate) fn record(&self) -> Option<&Record> {
        self.record.as_ref()
    }

    /// The record, for [`Record::cut_end`].
    pub(crate) fn record_mut(&mut self) -> Option<&mut Record> {
        self.record.as_mut()
    }
}

/// A collection that a command changes. It is empty if the key does not exist.
pub(crate) struct Open<'k, C> {
    pub(crate) slot: Slot<'k>,
    pub(crate) value: C,
    owner: Owner,
    expires_ms: Option<u64>,
}

impl<'k, C: Collection> Open<'k, C> {
    /// An empty collection without an expiry, which replaces whatever the slot holds when it is
    /// saved. Until then, the old value can still be read.
    pub(crate) fn replacing(slot: Slot<'k>) -> Open<'k, C> {
        Open { slot, value: C::default(), owner: Owner::default(), expires_ms: None }
    }

    /// The collection in a slot. Fails if the key has another type.
    #[inline(always)]
    pub(crate) fn of(slot: Slot<'k>) -> Result<Open<'k, C>> {
        let Some(record) = &slot.record else { return Ok(Open::replacing(slot)) };
        let value = collection(record)?;
        Ok(Open { value, owner: record.owner, expires_ms: record.expires_ms, slot })
    }

    pub(crate) fn exists(&self) -> bool {
        self.slot.record.is_some()
    }

    pub(crate) fn expires_ms(&self) -> Option<u64> {
        self.expires_ms
    }

    /// Whether the collection has got an owner or numbered parts since it was last saved.
    pub(crate) fn has_new_parts(&self) -> bool {
        self.slot.record.as_ref().is_none_or(|record| record.owner != self.owner)
    }

    pub(crate) fn read<'a>(&'a self, database: &'a Database<'_, '_>) -> (&'a C, Parts<'a>) {
        (&self.value, Parts::new(database.view(), self.owner))
    }

    /// Gives access for changes, after which the collection must be saved.
    #[inline(always)]
    pub(crate) fn edit<'a, 's>(&'a mut self, database: &'a mut Database<'_, 's>) -> (&'a mut C, PartsMut<'a, 's>) {
        (&mut self.value, PartsMut::new(database.store, &mut self.owner))
    }
}

impl ReadAccess for Database<'_, '_> {
    fn view(&self) -> View<'_> {
        self.store.view()
    }
}

impl<'a, 's> Database<'a, 's> {
    /// Opens the selected database. This may remove keys that have expired.
    #[inline(always)]
    pub(crate) fn open(store: &'a mut Store<'s>) -> Database<'a, 's> {
        sweep::now_and_then(store);
        Database::resume(store)
    }

    /// Opens the selected database again, for slots that the command still holds.
    pub(crate) fn resume(store: &'a mut Store<'s>) -> Database<'a, 's> {
        Database { tables: DatabaseTables::of(store.context().database), store }
    }

    pub(crate) fn notify(&mut self, event: &str, key: &[u8]) {
        self.store.notify(event, key);
    }

    /// Looks up a key that the command may create. Fails if it is too long.
    pub(crate) fn find<'k>(&mut self, key: &'k [u8]) -> Result<Slot<'k>> {
        check_key(key)?;
        Ok(self.find_existing(key))
    }

    /// Looks up a key that the command does not create. Removes it if it has expired.
    pub(crate) fn find_existing<'k>(&mut self, key: &'k [u8]) -> Slot<'k> {
        if !limits::admits(key, Access::BOTH) {
            return Slot { key, record: None };
        }
        self.find_any(key)
    }

    /// Like [`Database::find_existing`], whatever key patterns the command has.
    #[inline(always)]
    pub(crate) fn find_any<'k>(&mut self, key: &'k [u8]) -> Slot<'k> {
        self.unless_expired(Slot { key, record: self.store.get(self.tables.keys, key).map(Record::decode) })
    }

    /// Like [`Database::find`], for a command that does not use the old value: see
    /// [`Record::of_head`].
    #[inline(always)]
    pub(crate) fn find_head<'k>(&mut self, key: &'k [u8]) -> Result<Slot<'k>> {
        check_key(key)?;
        Ok(self.find_existing_head(key))
    }

    /// The same for [`Database::find_existing`].
    pub(crate) fn find_existing_head<'k>(&mut self, key: &'k [u8]) -> Slot<'k> {
        if !limits::admits(key, Access::BOTH) {
            return Slot { key, record: None };
        }
        self.unless_expired(Slot { key, record: read_head(self.store, self.tables.keys, key) })
    }

    /// Removes the key of a slot if it has expired or is hidden.
    #[inline(always)]
    fn unless_expired<'k>(&mut self, mut slot: Slot<'k>) -> Slot<'k> {
        if slot.record.as_ref().is_some_and(|record| !is_visible(&self.store.view(), slot.key, record)) {
            self.tidy(|database| database.remove_expired(&mut slot));
        }
        slot
    }

    /// Runs a function that removes only expired data: see [`Store::tidy`].
    #[cold]
    pub(crate) fn tidy(&mut self, remove: impl FnOnce(&mut Database<'_, '_>)) {
        self.store.tidy(|store| remove(&mut Database::resume(store)));
    }

    /// Removes a key that has expired, all of whose fields have, or that a module has deleted.
    #[cold]
    fn remove_expired(&mut self, slot: &mut Slot<'_>) {
        let Some(record) = self.remove(slot) else { return };
        if deleted::hides(&self.store.view(), slot.key, &record) {
            return deleted::on_removed(self.store, slot.key);
        }
        let (expired_ms, events): (_, &[&str]) = match record.has_expired(self.store.now_ms()) {
            true => (record.expires_ms, &["expired"]),
            false => (FieldTimes::of(&record).map(|times| times.first_ms), &["hexpired", "del"]),
        };
        triggers::expiring(expired_ms.unwrap_or(0), || events.iter().for_each(|event| self.notify(event, slot.key)));
    }

    /// Looks up a collection. Fails if the key has another type.
    pub(crate) fn collection<'k, C: Collection>(&mut self, key: &'k [u8]) -> Result<Open<'k, C>> {
        Open::of(self.find(key)?)
    }

    /// Saves a collection and reports the event. If the collection is gone, this removes its key
    /// and also reports `del`.
    #[inline(always)]
    pub(crate) fn save<C: Collection>(&mut self, open: &mut Open<'_, C>, event: &str) {
        self.notify(event, open.slot.key);
        if self.write(open) {
            self.notify("del", open.slot.key);
        }
    }

    /// Saves a collection without an event for clients. Returns true if that has removed its key.
    pub(crate) fn save_silently<C: Collection>(&mut self, open: &mut Open<'_, C>) -> bool {
        triggers::changed(self.store, open.slot.key);
        self.write(open)
    }

    fn write<C: Collection>(&mut self, open: &mut Open<'_, C>) -> bool {
        if !open.value.is_gone() {
            let hint = open.slot.record.as_ref().filter(|old| old.kind == C::KIND).map_or(0, |old| old.body().len());
            let record =
                Record::new(C::KIND, open.expires_ms, open.owner, hint + ROOM_BYTES, |out| open.value.encode(out));
            self.put(&mut open.slot, record);
            return false;
        }
        let old = self.take(&mut open.slot);
        if let Some(old) = old.as_ref().filter(|old| old.owner.number != open.owner.number) {
            sweep::discard_parts(self.store, old.owner.number);
        }
        open.expires_ms = None;
        old.is_some()
    }

    /// Stores a record. The parts of the old one become garbage unless the new one has them.
    #[inline(always)]
    pub(crate) fn put(&mut self, slot: &mut Slot<'_>, record: Record) {
        self.replace(slot, record, true);
    }

    /// Like [`Database::put`]. `is_seen` says whether the triggers of a module's type get the change.
    fn replace(&mut self, slot: &mut Slot<'_>, record: Record, is_seen: bool) {
        // Right after the lookup, the host still knows whether the key is new.
        self.store.put(self.tables.keys, slot.key, record.bytes());
        let old = slot.record.take();
        self.move_expiry(slot.key, old.as_ref().and_then(|old| old.expires_ms), record.expires_ms);
        if record.kind == Kind::Hash {
            let (from, to) = (old.as_ref().and_then(FieldTimes::of), FieldTimes::of(&record));
            if from.is_some() || to.is_some() {
                field_times::move_entry(self.store, slot.key, from, to);
            }
        } else if record.kind == Kind::Custom {
            custom::on_replaced(self.store, slot.key, [old.as_ref(), Some(&record)], is_seen);
        }
        if old.as_ref().is_none_or(|old| old.kind != record.kind) {
            deleted::on_created(self.store, slot.key, &record);
        }
        if let Some(old) = old {
            if old.owner.number != record.owner.number {
                sweep::discard_parts(self.store, old.owner.number);
            }
            if old.kind != record.kind {
                on_removed(self.store, slot.key, &old);
            }
        }
        slot.record = Some(record);
    }

    /// Removes a key and returns its record. Its parts can be read until the command ends.
    pub(crate) fn remove(&mut self, slot: &mut Slot<'_>) -> Option<Record> {
        let record = self.take(slot)?;
        sweep::discard_parts(self.store, record.owner.number);
        Some(record)
    }

    /// Removes a key but not its parts, so the record must be put under another key.
    pub(crate) fn take(&mut self, slot: &mut Slot<'_>) -> Option<Record> {
        let record = slot.record.take()?;
        self.store.remove(self.tables.keys, slot.key);
        self.move_expiry(slot.key, record.expires_ms, None);
        on_removed(self.store, slot.key, &record);
        Some(record)
    }

    /// Frees about as much garbage as a value with this many bytes will leave.
    pub(crate) fn make_room(&mut self, bytes: usize) {
        sweep::make_room(self.store, bytes);
    }

    /// Gives access to the parts of an owner that no [`Open`] holds.
    pub(crate) fn parts<'p>(&'p mut self, owner: &'p mut Owner) -> PartsMut<'p, 's> {
        PartsMut::new(self.store, owner)
    }

    #[inline(always)]
    fn move_expiry(&mut self, key: &[u8], from_ms: Option<u64>, to_ms: Option<u64>) {
        if from_ms != to_ms {
            self.replace_expiry(key, from_ms, to_ms);
        }
    }

    fn replace_expiry(&mut self, key: &[u8], from_ms: Option<u64>, to_ms: Option<u64>) {
        if let Some(from_ms) = from_ms {
            self.store.remove(self.tables.expiries, &expiry_key(from_ms, key));
        }
        if let Some(to_ms) = to_ms {
            self.store.put(self.tables.expiries, &expiry_key(to_ms, key), b"");
            // Sweeps would have found the earlier expiry, so they find a later one.
            if from_ms.is_none_or(|from_ms| to_ms < from_ms) {
                sweep::on_expiry(self.store, to_ms);
            }
        }
    }
}

fn on_removed(store: &mut Store<'_>, key: &[u8], record: &Record) {
    if record.kind == Kind::Stream {
        // Clients that wait in a consumer group get an error when its stream is gone.
        store.wake(key, u64::MAX);
    } else if let from @ Some(_) = FieldTimes::of(record) {
        field_times::move_entry(store, key, from, None);
    } else if record.kind == Kind::Custom {
        custom::on_replaced(store, key, [Some(record), None], true);
    }
}
