//! The records of triggers, which are in table 9,940 of an extension's range.
//!
//! | key | value |
//! | --- | --- |
//! | empty | the named watches: a list of database, name and prefixes |
//! | `@` and a name | the *visit* of a trigger, which the node removes when the trigger leaves or returns |
//! | `d`, database, name | the settings of a named watch |
//! | `e`, the key of a visit | the last switch of the engine: see `check.rs` |
//! | `g`, id | the queue with this id is garbage, and has been removed up to this key |
//! | `l` | the keys of the visits of the fixed triggers, once no other one has a progress |
//! | `n` | the last id of a visit or a queue |
//! | `p`, database, `f` or `n`, name | the [`Progress`] of a fixed or a named watch |
//! | `q`, id, a client's key | an event that waits: empty for `Existing`, 1 for `Expired`, or 2, a name, 255 and a [`Chain`] |
//! | `s` | see `pace.rs` |
//! | `t`, database | see `bound.rs` |
//!
//! Numbers in keys are big-endian. Values have the compact encoding of [`Field`]. The node reads
//! the progress too (`sdk/tables/src/progress.rs`).
//!
//! The progress of a watch counts only if it has the present visit of its trigger. A queue gets a
//! new id whenever it was empty, because a store on disk is slow to skip removed records.

use super::blocks::{self, Block};
use super::definition::Part;
use super::watches::Watched;
use super::{Event, bound, check};
use crate::rows::{Encoding::Compact, Field};
use crate::store::{Pair, ReadAccess, Store, View, after_prefix};

/// Number of queued keys that one scan reads.
const QUEUE_PAGE_KEYS: u32 = 16;

pub(crate) const TABLE: u32 = 999_999_940;
pub(super) const NAMED_KEY: &[u8] = b"";

/// Delay before failed calls are first repeated, and the longest between two, in milliseconds.
const RETRY_MS_MIN: u64 = 1_000;
const RETRY_MS_MAX: u64 = 300_000;
/// Maximum length of the stored reason for a failure, in bytes.
const ERROR_BYTES_MAX: usize = 240;
/// Number of records of garbage that a step removes.
const GARBAGE_RECORDS: u32 = 512;

/// The database, the name and the prefixes of a named watch.
pub(super) type Named = (u32, Vec<u8>, Vec<Vec<u8>>);

/// The modules whose triggers have led to a change, in order, each as its first table number.
pub(super) type Chain = Vec<u32>;

pub(super) fn encode(value: &impl Field) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(128);
    value.write(&mut bytes, Compact);
    bytes
}

pub(super) fn load<T: Field>(view: &View<'_>, key: &[u8]) -> Option<T> {
    view.get(TABLE, key).map(|bytes| T::read(&mut &bytes[..], Compact).expect("the SDK has written this record"))
}

pub(super) fn named(view: &View<'_>) -> Vec<Named> {
    load(view, NAMED_KEY).unwrap_or_default()
}

fn new_id(store: &mut Store<'_>) -> u64 {
    let id = load(&store.view(), b"n").unwrap_or(0u64) + 1;
    store.put(TABLE, b"n", &encode(&id));
    id
}

fn with_id(kind: u8, id: u64, rest: &[u8]) -> Vec<u8> {
    [&[kind], &id.to_be_bytes()[..], rest].concat()
}

/// What a watch needs next, apart from its queues.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(super) enum Stage {
    #[default]
    Reset = 0,
    Scan = 1,
    Done = 2,
}

/// How far a watch has compared its tables with the keys, since a switch of the engine.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(super) enum Check {
    #[default]
    Done = 0,
    Running = 1,
    /// The watch has begun without the keys that existed, so its tables differ on purpose.
    Never = 2,
}

/// The keys for which a trigger still has to run.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Queue {
    Waiting = 0,
    /// Readers no longer see this data anyway, so the watch does not count as behind.
    Expired = 1,
    Failed = 2,
}

/// An event with its own text, and with the chain that has caused it.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) struct StoredEvent(Vec<u8>);

impl StoredEvent {
    /// No text has this byte.
    const BEFORE_CHAIN: u8 = 255;

    pub(super) fn new(event: Event<'_>, chain: &[u32]) -> StoredEvent {
        StoredEvent(match event {
            Event::Existing => Vec::new(),
            Event::Expired => vec![1],
            Event::Changed(name) => [&[2], name.as_bytes(), &[Self::BEFORE_CHAIN], &encode(&chain.to_vec())].concat(),
            Event::Reset | Event::Swapped | Event::Flushed => unreachable!("only the events of keys wait"),
        })
    }

    pub(super) fn get(&self) -> (Event<'_>, Option<Chain>) {
        let mut halves = self.0.splitn(2, |byte| *byte == Self::BEFORE_CHAIN);
        let event = match halves.next().unwrap_or_default() {
            [] => Event::Existing,
            [1] => Event::Expired,
            [_, name @ ..] => Event::Changed(str::from_utf8(name).unwrap_or_default()),
        };
        (event, halves.next().and_then(|mut chain| Chain::read(&mut chain, Compact)))
    }
}

/// The id of a queue, the number of its keys, and the key at which the search continues.
type Head = (u64, u64, Vec<u8>);

/// How far a watch is. Its record has these fields in order.
#[derive(Clone, Default, Debug)]
pub(super) struct Progress {
    visit: u64,
    pub(super) stage: Stage,
    /// The next key of the scan or the check, or the cursor of the base's SCAN.
    pub(super) cursor: Vec<u8>,
    pub(super) scanned: u64,
    heads: [Head; 3],
    /// How often the failed calls have been postponed, and until when.
    postponed: u8,
    retry_ms: u64,
    pub(super) error: String,
    /// Its derived tables. The record ends before this field if it and the next one are empty.
    pub(super) block: Block,
    /// What has caused the catch-up, if triggers have.
    pub(super) chain: Chain,
    /// The switch of the engine that the check is about. Before format level 8, the record ends before
    /// this field.
    pub(super) switch_index: u64,
    pub(super) check: Check,
}

type Fields = ((u64, u8, Vec<u8>, u64), [Head; 3], (u8, u64, String));

impl Progress {
    fn key(watch: &Watched) -> Vec<u8> {
        let kind = if watch.declared().is_fixed() { b"f" } else { b"n" };
        [b"p", &watch.database.to_be_bytes()[..], kind, &watch.name].concat()
    }

    /// Returns `None` for a named watch that has been removed.
    pub(super) fn load(view: &View<'_>, watch: &Watched) -> Option<Progress> {
        let stored = view.get(TABLE, &Progress::key(watch)).map(|record| Progress::decode(&record));
        stored.or_else(|| watch.declared().is_fixed().then(Progress::default))
    }

    fn decode(mut record: &[u8]) -> Progress {
        let fields = Fields::read(&mut record, Compact).expect("the SDK has written this record");
        let ((visit, stage, cursor, scanned), heads, (postponed, retry_ms, error)) = fields;
        let stage = [Stage::Reset, Stage::Scan, Stage::Done][usize::from(stage)];
        let (block, chain) = Field::read(&mut record, Compact).unwrap_or_default();
        let (switch_index, check): (u64, u8) = Field::read(&mut record, Compact).unwrap_or_default();
        let check = [Check::Done, Check::Running, Check::Never][usize::from(check)];
        Progress { visit, stage, cursor, scanned, heads, postponed, retry_ms, error, block, chain, switch_index, check }
    }

    pub(super) fn save(self, store: &mut Store<'_>, watch: &Watched) {
        let Progress { visit, stage, cursor, scanned, heads, postponed, retry_ms, error, block, chain, .. } = self;
        let fields: Fields = ((visit, stage as u8, cursor, scanned), heads, (postponed, retry_ms, error));
        let record = match (block.1, chain.is_empty()) {
            (0, true) => encode(&fields),
            _ => encode(&(fields, block, chain, (self.switch_index, self.check as u8))),
        };
        store.put(TABLE, &Progress::key(watch), &record);
    }

    /// Replaces the progress of a watch with one at this stage, and empties its derived tables.
    pub(super) fn begin(store: &mut Store<'_>, watch: &Watched, stage: Stage) -> Progress {
        let old = Progress::load(&store.view(), watch).inspect(|_| store.wake(&watch.signal(), u64::MAX));
        let block = old.unwrap_or_default().release(store, watch.database, watch.declared().block_tables());
        let visit = load(&store.view(), watch.visit_key.as_bytes()).unwrap_or_else(|| {
            let visit = new_id(store);
            store.put(TABLE, watch.visit_key.as_bytes(), &encode(&visit));
            if watch.declared().is_fixed() {
                // A rollback may come before the next step of housekeeping.
                store.put(TABLE, b"l", b"?");
            }
            visit
        });
        let stage = if watch.declared().gets_only_writes() { Stage::Done } else { stage };
        let switch_index = if watch.declared().has_block() { check::switch_index(&store.view(), watch) } else { 0 };
        let progress = Progress { visit, stage, block, switch_index, ..Progress::default() };
        progress.clone().save(store, watch);
        progress
    }

    pub(super) fn remove(store: &mut Store<'_>, watch: &Watched) {
        let Some(old) = Progress::load(&store.view(), watch) else { return };
        old.release(store, watch.database, 0);
        store.delete(TABLE, &Progress::key(watch));
        store.wake(&watch.signal(), u64::MAX);
    }

    /// Gives up its queues and its derived tables, in exchange for this many empty tables.
    fn release(self, store: &mut Store<'_>, database: u32, tables: u8) -> Block {
        if self.block.1 > 0 {
            bound::on_emptied(store, database);
        }
        for (id, ..) in self.heads.iter().filter(|(_, count, _)| *count > 0) {
            store.put(TABLE, &with_id(b'g', *id, b""), b"");
        }
        blocks::renew(store, self.block, tables)
    }

    /// Whether the trigger has been installed ever since this progress began.
    pub(super) fn is_current(&self, view: &View<'_>, watch: &Watched) -> bool {
        load(view, watch.visit_key.as_bytes()) == Some(self.visit)
    }

    pub(super) fn queued(&self, queue: Queue) -> u64 {
        self.heads[queue as usize].1
    }

    pub(super) fn has_queued(&self) -> bool {
        self.heads.iter().any(|(_, count, _)| *count > 0)
    }

    /// Whether a key is in one of the queues.
    pub(super) fn is_queued(&self, view: &View<'_>, key: &[u8]) -> bool {
        self.heads.iter().any(|(id, count, _)| *count > 0 && view.get(TABLE, &with_id(b'q', *id, key)).is_some())
    }

    pub(super) fn has_failed_reset(&self) -> bool {
        self.stage == Stage::Reset && self.postponed > 0
    }

    pub(super) fn is_catching_up(&self) -> bool {
        !self.has_failed_reset() && (self.stage != Stage::Done || self.queued(Queue::Waiting) > 0)
    }

    /// When the watch next has work, in milliseconds since 1970.
    pub(super) fn due_ms(&self, now_ms: u64) -> Option<u64> {
        if !self.has_failed_reset() && (self.is_catching_up() || self.queued(Queue::Expired) > 0) {
            return Some(now_ms);
        }
        (self.has_failed_reset() || self.queued(Queue::Failed) > 0).then(|| self.retry_at(now_ms))
    }

    /// When failed calls are repeated. An admin may have stepped the time back.
    pub(super) fn retry_at(&self, now_ms: u64) -> u64 {
        if self.retry_ms > now_ms.saturating_add(RETRY_MS_MAX) { now_ms } else { self.retry_ms }
    }

    /// Lets the failed calls wait, twice as long as the last time.
    pub(super) fn postpone(&mut self, now_ms: u64) {
        self.retry_ms = now_ms.saturating_add((RETRY_MS_MIN << self.postponed.min(16)).min(RETRY_MS_MAX));
        self.postponed = self.postponed.saturating_add(1);
    }

    /// Ends the delay of the failed calls.
    pub(super) fn retry_now(&mut self) {
        (self.postponed, self.retry_ms) = (0, 0);
    }

    /// Lets the next failure begin with the shortest delay, if nothing fails at present.
    pub(super) fn recover(&mut self) {
        if self.stage != Stage::Reset && self.queued(Queue::Failed) == 0 {
            (self.postponed, self.retry_ms, self.error) = (0, 0, String::new());
        }
    }

    pub(super) fn set_error(&mut self, error: &str) {
        error[..error.floor_char_boundary(ERROR_BYTES_MAX)].clone_into(&mut self.error);
    }

    /// Adds a key to a queue, or replaces its event there.
    pub(super) fn push(&mut self, store: &mut Store<'_>, queue: Queue, key: &[u8], event: &StoredEvent) {
        let head = &mut self.heads[queue as usize];
        if head.1 == 0 {
            *head = (new_id(store), 0, Vec::new());
        }
        let place = with_id(b'q', head.0, key);
        head.1 += u64::from(store.get(TABLE, &place).is_none());
        store.put(TABLE, &place, &event.0);
    }

    /// Returns the next key of a round through a queue. After `None`, the next round begins. `ahead`
    /// has records of earlier scans, which may be gone. A key that was added between them waits a round.
    pub(super) fn next(
        &mut self,
        view: &View<'_>,
        queue: Queue,
        ahead: &mut Vec<Pair>,
    ) -> Option<(Vec<u8>, StoredEvent)> {
        let (id, _, cursor) = Some(&mut self.heads[queue as usize]).filter(|(_, count, _)| *count > 0)?;
        let (start, end) = (with_id(b'q', *id, &std::mem::take(cursor)), with_id(b'q', *id + 1, b""));
        let known = ahead.pop().filter(|(place, _)| (&start..&end).contains(&place));
        let (place, event) =
            known.and_then(|(place, _)| view.get(TABLE, &place).map(|event| (place, event))).or_else(|| {
                *ahead = view.scan(TABLE, &start, Some(&end), QUEUE_PAGE_KEYS);
                ahead.reverse();
                ahead.pop()
            })?;
        let key = place[end.len()..].to_vec();
        *cursor = [&key[..], &[0]].concat();
        Some((key, StoredEvent(event)))
    }

    /// Removes a key from all queues. Returns whether it was in one.
    pub(super) fn forget(&mut self, store: &mut Store<'_>, key: &[u8]) -> bool {
        let mut was_queued = false;
        for (id, count, _) in self.heads.iter_mut().filter(|(_, count, _)| *count > 0) {
            if store.delete(TABLE, &with_id(b'q', *id, key)) {
                (*count, was_queued) = (*count - 1, true);
            }
        }
        was_queued
    }
}

/// The record of the first queue that is garbage. Its value is where the removal continues.
fn first_garbage(view: &View<'_>) -> Option<(Vec<u8>, Vec<u8>)> {
    view.scan(TABLE, b"g", Some(b"h"), 1).pop()
}

/// The new value of the record `l`, if the extension has other fixed triggers than before.
fn changed_list(view: &View<'_>, part: Part) -> Option<String> {
    let list: String = part.declared().iter().filter(|it| it.is_fixed()).map(|it| it.visit_key()).collect();
    (view.get(TABLE, b"l").unwrap_or_default() != list.as_bytes()).then_some(list)
}

/// Removes the progress and the derived tables of the fixed triggers that the extension has lost.
fn remove_former(store: &mut Store<'_>, part: Part) {
    let Some(list) = changed_list(&store.view(), part) else { return };
    let present: Vec<_> = (0..part.declared().len()).filter_map(|trigger| Watched::fixed(part, trigger, 0)).collect();
    for database in 0..part.databases() {
        let prefix = [b"p", &database.to_be_bytes()[..], b"f"].concat();
        for (key, record) in store.view().prefixed(TABLE, &prefix).collect::<Vec<_>>() {
            if present.iter().all(|watch| watch.name != key[prefix.len()..]) {
                Progress::decode(&record).release(store, database, 0);
                store.remove(TABLE, &key);
            }
        }
    }
    store.put(TABLE, b"l", list.as_bytes());
}

pub(super) fn has_garbage(view: &View<'_>, part: Part) -> bool {
    first_garbage(view).is_some() || changed_list(view, part).is_some()
}

/// Removes some records that no watch has any more.
pub(super) fn remove_garbage(store: &mut Store<'_>, part: Part) {
    remove_former(store, part);
    let Some((marker, last)) = first_garbage(&store.view()) else { return };
    let prefix = [b"q", &marker[1..]].concat();
    let page = store.scan(TABLE, (&prefix).max(&last), after_prefix(&prefix).as_deref(), GARBAGE_RECORDS);
    page.iter().for_each(|(key, _)| store.remove(TABLE, key));
    match page.last() {
        Some((last, _)) => store.put(TABLE, &marker, last),
        None => store.remove(TABLE, &marker),
    }
}
