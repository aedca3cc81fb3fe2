//! Removes expired keys and the parts of deleted values, in small steps: in HOUSEKEEPING, and in
//! some of the commands that write, so that garbage can't grow faster than it is removed. What a
//! step removes depends only on the log entry and the tables.
//!
//! The table of a database's state has its [`State`] under the empty key. Its other keys are those
//! of `field_times.rs`, `custom.rs`, `deleted.rs` and `drafts.rs`, and the positions of a queue (8 bytes,
//! big-endian). Each position holds the key at which the removal of one owner's parts continues. Every
//! search begins where the last one has ended, because a store on disk is slow to skip removed records.

use outboard_sdk::{Moment, ReadAccess, Store, View, triggers};

use super::layout::{DatabaseTables, split_expiry_key};
use super::parts::{OWNER_BYTES, part_key};
use super::{Database, Slot, deleted, field_times};
use outboard_lua::codec::{Reader, put_number};

/// One in this many commands that write also sweeps. The command's seed decides which. Even a
/// search that finds nothing costs more than most commands. A node expects such work for the seeds that
/// are multiples of 32.
const ONE_IN: u64 = 64;
/// After this many log entries in which no sweep has removed anything, a database is *quiet*.
const QUIET_ENTRIES: u64 = 4_096;
/// One in this many commands that write searches a quiet database for expired keys. The first key
/// that any sweep finds ends the quiet.
const QUIET_ONE_IN: u64 = 16 * ONE_IN;
/// Number of records that a command removes at most.
const RECORDS_PER_WRITE: u32 = 128;

#[derive(Clone, Eq, PartialEq, Default)]
struct State {
    last_owner: u64,
    /// The positions of the queue of garbage.
    garbage: std::ops::Range<u64>,
    /// No key expires before this time.
    swept_ms: u64,
    /// The last log entry in which a sweep has removed something.
    swept_index: u64,
    /// No field expires before this time. It is stored only once a field has had an expiry.
    fields_swept_ms: Option<u64>,
}

impl State {
    fn load(store: &impl ReadAccess) -> State {
        let Some(bytes) = store.view().get(tables(store).state, b"") else { return State::default() };
        let mut reader = Reader(&bytes);
        let [last_owner, start, end, swept_ms, swept_index] = std::array::from_fn(|_| reader.number());
        let fields_swept_ms = (!reader.is_empty()).then(|| reader.number());
        State { last_owner, garbage: start..end, swept_ms, swept_index, fields_swept_ms }
    }

    fn save(&self, store: &mut Store<'_>) {
        let mut bytes = Vec::with_capacity(32);
        for number in [self.last_owner, self.garbage.start, self.garbage.end, self.swept_ms, self.swept_index] {
            put_number(&mut bytes, number);
        }
        if let Some(fields_swept_ms) = self.fields_swept_ms {
            put_number(&mut bytes, fields_swept_ms);
        }
        store.put(tables(store).state, b"", &bytes);
    }

    /// Whether the database has no keys, and no sweep has removed one. That holds for most
    /// databases, and is cheaper to find out than that none has an expiry.
    fn is_unused(&self, view: View<'_>) -> bool {
        self.swept_ms == 0 && view.count(tables(&view).keys) == 0
    }

    /// Returns the first expiry of a field.
    fn first_field_ms(&self, view: View<'_>) -> Option<u64> {
        Some(field_times::first_from(view, self.fields_swept_ms?, b"")?.0)
    }

    fn queue(&mut self, store: &mut Store<'_>, owner: u64) {
        store.put(tables(store).state, &self.garbage.end.to_be_bytes(), &part_key(owner, b""));
        self.garbage.end += 1;
    }
}

fn tables(store: &impl ReadAccess) -> DatabaseTables {
    DatabaseTables::of(store.view().context().database)
}

/// Returns a number that no value of the selected database has had.
pub(super) fn new_owner(store: &mut Store<'_>) -> u64 {
    let mut state = State::load(store);
    state.last_owner += 1;
    state.save(store);
    state.last_owner
}

/// Queues the parts of a value for removal.
pub(super) fn discard_parts(store: &mut Store<'_>, owner: u64) {
    if owner != 0 {
        let mut state = State::load(store);
        state.queue(store, owner);
        state.save(store);
    }
}

/// Makes sure that sweeps find a new expiry. It can be before the start of the next search, because
/// an admin may have stepped the log's time back.
pub(super) fn on_expiry(store: &mut Store<'_>, expires_ms: u64) {
    let state = State::load(store);
    if expires_ms < state.swept_ms {
        State { swept_ms: expires_ms, ..state }.save(store);
    }
}

/// The same for a new expiry of a field.
pub(super) fn on_field_expiry(store: &mut Store<'_>, expires_ms: u64) {
    let state = State::load(store);
    if state.fields_swept_ms.is_none_or(|swept_ms| expires_ms < swept_ms) {
        State { fields_swept_ms: Some(expires_ms.min(store.now_ms())), ..state }.save(store);
    }
}

/// Whether a command that sets expiries of fields also removes some. It does so as often as
/// [`now_and_then`] sweeps, in other log entries.
pub(crate) fn is_turn_of_fields(store: &Store<'_>) -> bool {
    store.moment().seed % ONE_IN == ONE_IN / 2 && State::load(store).swept_index != store.moment().index
}

/// Removes expired fields of a hash up to a weight, and returns the weight of its work.
type RemoveFields<'f> = &'f mut dyn FnMut(&mut Database<'_, '_>, Slot<'_>, u32) -> u32;

/// Passes the hashes of the selected database that have expired fields to a function, the oldest
/// first, while some weight is left. A hash without other fields is removed at once.
pub(crate) fn visit_due_hashes(store: &mut Store<'_>, left: &mut u32, remove_fields: RemoveFields<'_>) {
    /// The weight of removing a hash, without its bytes.
    const REMOVAL_WEIGHT: u32 = 3;
    let Some(swept_ms) = State::load(store).fields_swept_ms else { return };
    let (mut last, left_before) = ((swept_ms, Vec::new()), *left);
    while *left > 0
        && let Some(next) = field_times::first_from(store.view(), last.0, &last.1)
        && next.0 < store.now_ms()
    {
        last = next;
        let mut database = Database { tables: tables(store), store };
        let slot = database.find_any(&last.1);
        let work = if slot.record.is_some() { remove_fields(&mut database, slot, *left) } else { REMOVAL_WEIGHT };
        *left = left.saturating_sub(work + weight(8 * last.1.len()));
    }
    if *left < left_before {
        State { fields_swept_ms: Some(last.0), swept_index: store.moment().index, ..State::load(store) }.save(store);
    }
}

/// Sweeps for some commands, but once per log entry at most: a long transaction could not pay for
/// more.
#[inline(always)]
pub(super) fn now_and_then(store: &mut Store<'_>) {
    if store.moment().seed.is_multiple_of(ONE_IN) {
        once_per_entry(store);
    }
}

#[inline(never)]
fn once_per_entry(store: &mut Store<'_>) {
    let Moment { index, seed, .. } = store.moment();
    let state = State::load(store);
    if state.swept_index == index {
        return;
    }
    let is_quiet = index.abs_diff(state.swept_index) > QUIET_ENTRIES;
    let keys = if is_quiet && !seed.is_multiple_of(QUIET_ONE_IN) { 0 } else { RECORDS_PER_WRITE };
    store.tidy(|store| sweep_from(store, state, &mut Step { keys, parts: RECORDS_PER_WRITE }));
}

/// Removes at least this many bytes of garbage if it consists of long values. A command calls it
/// when it stores such a value, which may leave more garbage than several steps remove.
pub(super) fn make_room(store: &mut Store<'_>, bytes: usize) {
    let mut state = State::load(store);
    if remove_garbage(store, &mut state, 2 * weight(bytes)) > 0 {
        state.save(store);
    }
}

/// How many expired keys and how many parts a step may still remove.
pub(crate) struct Step {
    pub(crate) keys: u32,
    pub(crate) parts: u32,
}

/// Removes expired keys of the selected database, the oldest first, and parts.
pub(crate) fn sweep(store: &mut Store<'_>, left: &mut Step) {
    let state = State::load(store);
    sweep_from(store, state, left);
}

fn sweep_from(store: &mut Store<'_>, mut state: State, left: &mut Step) {
    let keys = remove_expired(store, &mut state, left.keys);
    let parts = remove_garbage(store, &mut state, left.parts);
    *left = Step { keys: left.keys.saturating_sub(keys), parts: left.parts.saturating_sub(parts) };
    if keys + parts > 0 {
        State { swept_index: store.moment().index, ..state }.save(store);
    }
}

/// The number of parts that one search returns. Parts may be long, and fuel pays for bytes.
const PAGE_RECORDS: u32 = 32;
/// A record counts as one more for each this many bytes.
const RECORD_BYTES: usize = 4096;

/// How many records these bytes count as.
pub(crate) fn weight(bytes: usize) -> u32 {
    1 + (bytes / RECORD_BYTES) as u32
}

fn remove_expired(store: &mut Store<'_>, state: &mut State, limit: u32) -> u32 {
    if limit == 0 || state.is_unused(store.view()) {
        return 0;
    }
    let DatabaseTables { keys, expiries, .. } = tables(store);
    let end = store.now_ms().to_be_bytes();
    let mut removed = 0;
    // One search is enough: its page ends early only if the keys weigh more than any limit.
    for (entry, _) in store.scan(expiries, &state.swept_ms.to_be_bytes(), Some(&end), limit) {
        let (expires_ms, key) = split_expiry_key(&entry);
        let record = super::read_head(store, keys, key).expect("every expiry has its key");
        store.remove(keys, key);
        store.remove(expiries, &entry);
        super::on_removed(store, key, &record);
        if deleted::hides(&store.view(), key, &record) {
            deleted::on_removed(store, key);
        } else {
            triggers::expiring(expires_ms, || store.notify("expired", key));
        }
        if record.owner.number != 0 {
            state.queue(store, record.owner.number);
        }
        state.swept_ms = expires_ms;
        // An unread value counts too, because a conversion or a trigger may read it.
        removed += weight(4 * key.len() + record.stored_len());
        if removed >= limit {
            break;
        }
    }
    removed
}

fn remove_garbage(store: &mut Store<'_>, state: &mut State, limit: u32) -> u32 {
    let DatabaseTables { parts, state: queue, .. } = tables(store);
    let mut removed = 0;
    while removed < limit && !state.garbage.is_empty() {
        let position = state.garbage.start.to_be_bytes();
        let start = store.get(queue, &position).expect("every position of the queue has a record");
        let owner = u64::from_be_bytes(Reader(&start[..OWNER_BYTES]).array());
        let page = store.scan(parts, &start, Some(&part_key(owner + 1, b"")), PAGE_RECORDS);
        for (key, value) in &page {
            store.remove(parts, key);
            removed += weight(key.len() + value.len());
        }
        match page.last() {
            Some((last, _)) => store.put(queue, &position, last),
            None => {
                store.remove(queue, &position);
                state.garbage.start += 1;
                removed += 2;
            }
        }
    }
    removed
}

/// Returns when the selected database next has something to sweep, in milliseconds since 1970.
pub(crate) fn due_ms(store: &impl ReadAccess) -> Option<u64> {
    let state = State::load(store);
    let view = store.view();
    if !state.garbage.is_empty() {
        return Some(view.now_ms());
    }
    if state.is_unused(view) {
        return None;
    }
    let next = view.scan(tables(store).expiries, &state.swept_ms.to_be_bytes(), None, 1);
    let key_ms = next.first().map(|(entry, _)| split_expiry_key(entry).0);
    key_ms.into_iter().chain(state.first_field_ms(view)).min().map(|last_ms| last_ms.saturating_add(1))
}

/// Returns the keys of the selected database that have expired and are still stored, for a page of
/// this many keys; `None` if a hash may also have lost its last field, or keys may be hidden.
pub(crate) fn expired_keys(view: &View, page_keys: usize) -> Option<kv_commands::ExpiredKeys> {
    if deleted::of_database(view).next().is_some() {
        return None;
    }
    let state = State::load(view);
    let read = || kv_commands::ExpiredKeys::read(view, tables(view).expiries, state.swept_ms, page_keys);
    state.first_field_ms(*view).is_none_or(|first_ms| first_ms >= view.now_ms()).then(read)
}

/// Returns the keys of the selected database, for a search among many that have expired.
pub(crate) fn backlog<'a>(view: &View<'a>) -> kv_commands::ExpiredBacklog<'a> {
    let DatabaseTables { keys: records, expiries, .. } = tables(view);
    let (swept_ms, keys) = (State::load(view).swept_ms, view.count(records));
    kv_commands::ExpiredBacklog { view: *view, records, expiries, swept_ms, keys }
}

/// Counts some expiries of the selected database from the cursor on, and returns the next cursor.
pub(crate) fn count_expiries(view: &View, cursor: Option<&[u8]>) -> (u64, Option<Vec<u8>>) {
    let first = State::load(view).swept_ms.to_be_bytes();
    kv_commands::count_records(view, tables(view).expiries, cursor.unwrap_or(&first))
}
