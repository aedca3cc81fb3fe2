//! How the timers of one engine or extension are stored in the table [`TIMERS`].
//!
//! | key | value |
//! | --- | --- |
//! | the byte of a [`Queue`] | its [`Head`], unless the queue is empty |
//! | the same byte, a time, a sequence number | a [`Timer`] |
//! | `n`, a database, a name | the key of the timer with this name |
//!
//! Numbers are big-endian, and lists are `packed` as in the contract. This form is a part of the
//! contract, because the host reads and edits it: see `timers` in `wit/engine.wit`.

use crate::guest::unpacked;
use crate::hooks::name;
use crate::store::{ReadAccess, Store, View};
use crate::triggers::bound::Binding;

/// One of the SDK's own tables.
pub(crate) const TIMERS: u32 = 999_999_950;
/// The sequence numbers of a log entry begin at this multiple of its index, so that those of a base
/// and its extensions can be compared.
const NUMBERS_PER_ENTRY: u64 = 1 << 16;
const WRITTEN_HERE: &str = "the SDK has written the records of timers";

/// Timers that have failed have a queue of their own, so that they hold up no others.
#[derive(Copy, Clone, Eq, PartialEq)]
#[repr(u8)]
pub(crate) enum Queue {
    Pending = b'p',
    Failed = b'f',
}

/// The place of a timer in its queue.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(super) struct Place {
    pub(super) at_ms: u64,
    pub(super) sequence: u64,
}

/// What is known of a queue without a search.
pub(super) struct Head {
    pub(super) count: u64,
    last_sequence: u64,
    /// No timer is before this place. Searches begin here, because a store on disk is slow to skip
    /// records that were removed.
    pub(super) from: Place,
}

pub(super) struct Timer {
    pub(super) database: u32,
    pub(super) failures: u32,
    /// The key of its name; empty if it has none.
    pub(super) name: Vec<u8>,
    /// Why it has last failed.
    pub(super) reason: String,
    pub(super) words: Vec<Vec<u8>>,
}

impl Place {
    pub(super) fn key(self, queue: Queue) -> Vec<u8> {
        [&[queue as u8][..], &self.at_ms.to_be_bytes(), &self.sequence.to_be_bytes()].concat()
    }

    fn of(key: &[u8]) -> Place {
        let [at_ms, sequence] = numbers(&key[1..]);
        Place { at_ms, sequence }
    }
}

impl Head {
    pub(super) fn load(view: &View<'_>, queue: Queue) -> Option<Head> {
        let [count, last_sequence, at_ms, sequence] = numbers(&view.get(TIMERS, &[queue as u8])?);
        Some(Head { count, last_sequence, from: Place { at_ms, sequence } })
    }

    fn save(&self, store: &mut Store<'_>, queue: Queue) {
        if self.count == 0 {
            return store.remove(TIMERS, &[queue as u8]);
        }
        let numbers = [self.count, self.last_sequence, self.from.at_ms, self.from.sequence];
        store.put(TIMERS, &[queue as u8], numbers.map(u64::to_be_bytes).as_flattened());
    }
}

impl Timer {
    /// Its command behind its limits. A timer that is bound to a key has a further word before them.
    pub(super) fn limited_command(&self) -> &[Vec<u8>] {
        match &self.words[..] {
            [first, rest @ ..] if first == name::WATCH.as_bytes() && Binding::of(&self.name).is_some() => rest,
            all => all,
        }
    }

    /// The size of its record.
    pub(super) fn bytes(&self) -> usize {
        let words: usize = self.words.iter().map(|word| 4 + word.len()).sum();
        16 + 4 + self.name.len() + 4 + self.reason.len() + words
    }

    fn encode(&self) -> Vec<u8> {
        let mut record = Vec::with_capacity(self.bytes());
        record.extend([self.database, self.failures].map(|number| u64::from(number).to_be_bytes()).as_flattened());
        pack(&mut record, &self.name);
        pack(&mut record, self.reason.as_bytes());
        self.words.iter().for_each(|word| pack(&mut record, word));
        record
    }

    fn decode(record: &[u8]) -> Timer {
        let [database, failures] = numbers(record).map(|number| number as u32);
        let mut parts = unpacked(&record[16..]);
        let (name, reason) = parts.next().zip(parts.next()).expect(WRITTEN_HERE);
        Timer {
            database,
            failures,
            name,
            reason: String::from_utf8(reason).expect(WRITTEN_HERE),
            words: parts.collect(),
        }
    }
}

fn numbers<const N: usize>(bytes: &[u8]) -> [u64; N] {
    bytes.as_chunks().0.first_chunk().expect(WRITTEN_HERE).map(u64::from_be_bytes)
}

fn pack(out: &mut Vec<u8>, part: &[u8]) {
    out.extend((part.len() as u32).to_le_bytes());
    out.extend(part);
}

pub(crate) fn name_key(database: u32, name: &[Vec<u8>]) -> Vec<u8> {
    let mut key = [&b"n"[..], &database.to_be_bytes()].concat();
    name.iter().for_each(|word| pack(&mut key, word));
    key
}

/// The words in the key of a name. There are none if it is empty.
pub(crate) fn name_words(key: &[u8]) -> Vec<Vec<u8>> {
    unpacked(key.get(1 + size_of::<u32>()..).unwrap_or_default()).collect()
}

/// Adds a timer behind all others of its time. No other timer may have its name.
pub(super) fn add(store: &mut Store<'_>, queue: Queue, at_ms: u64, timer: &Timer) {
    let head = Head::load(&store.view(), queue);
    let next = head.as_ref().map_or(0, |head| head.last_sequence + 1);
    let place = Place { at_ms, sequence: next.max(store.moment().index.wrapping_mul(NUMBERS_PER_ENTRY)) };
    let (count, from) = head.map_or((1, place), |head| (head.count + 1, head.from.min(place)));
    Head { count, last_sequence: place.sequence, from }.save(store, queue);
    store.put(TIMERS, &place.key(queue), &timer.encode());
    if !timer.name.is_empty() {
        store.put(TIMERS, &timer.name, &place.key(queue));
    }
}

/// Removes the timer with this name. Returns whether there was one.
pub(crate) fn cancel(store: &mut Store<'_>, name: &[u8]) -> bool {
    let Some(key) = store.get(TIMERS, name) else { return false };
    let queue = if key[0] == Queue::Failed as u8 { Queue::Failed } else { Queue::Pending };
    let head = Head::load(&store.view(), queue).expect(WRITTEN_HERE);
    Head { count: head.count - 1, ..head }.save(store, queue);
    store.remove(TIMERS, &key);
    store.remove(TIMERS, name);
    true
}

/// The words of a record of the table, if it is a timer that is not bound to a key.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn words_of(key: &[u8], value: &[u8]) -> Option<Vec<Vec<u8>>> {
    let timer = matches!(key, [b'p' | b'f', _, ..]).then(|| Timer::decode(value))?;
    Binding::of(&timer.name).is_none().then_some(timer.words)
}

pub(super) fn first(view: &View<'_>, queue: Queue) -> Option<(Place, Timer)> {
    let start = Head::load(view, queue)?.from.key(queue);
    let (key, record) = view.scan(TIMERS, &start, Some(&[queue as u8 + 1]), 1).pop()?;
    Some((Place::of(&key), Timer::decode(&record)))
}

/// Removes what [`first`] has returned.
pub(super) fn remove_first(store: &mut Store<'_>, queue: Queue, place: Place, timer: &Timer) {
    let head = Head::load(&store.view(), queue).expect(WRITTEN_HERE);
    Head { count: head.count - 1, from: place, ..head }.save(store, queue);
    store.remove(TIMERS, &place.key(queue));
    if !timer.name.is_empty() {
        store.remove(TIMERS, &timer.name);
    }
}

/// Lets the next search begin at the first timer.
pub(super) fn skip_removed(store: &mut Store<'_>, queue: Queue) {
    let Some((from, _)) = first(&store.view(), queue) else { return };
    let head = Head::load(&store.view(), queue).expect(WRITTEN_HERE);
    if head.from != from {
        Head { from, ..head }.save(store, queue);
    }
}
