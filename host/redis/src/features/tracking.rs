//! The keys that clients with a cache have read (CLIENT TRACKING).
//!
//! A key is recorded before its read is sent to the node, so no later write can be missed. Those of
//! scripts come later (`commands/context/script_reads.rs`). The table has only hashes of keys. When it is full, the client with the most keys is told to empty
//! its cache. All clients are told so when the node loses its leader, because it then no longer
//! learns of writes.
//!
//! Each thread has a table for its own connections, which others lock only when the budget of all
//! tables is used up.

use crate::lock::Lock;
use outboard_resp::{Protocol, Writer};
use outboard_wire::limits::redis::MEMORY_WAIT_TIMEOUT;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Notify;

/// The channel on which a connection with RESP2 gets the invalidations for another one.
const CHANNEL: &str = "__redis__:invalidate";
/// Memory for one key of one client, in bytes.
const ENTRY_BYTES: usize = 80;
/// Number of entries that are forgotten in one turn.
const ENTRIES_PER_TURN: usize = 256;

/// What CLIENT TRACKING has chosen.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) struct TrackingOptions {
    pub(crate) keys: TrackedKeys,
    /// The ID of the connection that gets the invalidations instead.
    pub(crate) redirect: Option<u64>,
    /// The node that has that connection, if it is another one.
    pub(crate) redirect_node: Option<u64>,
    /// Whether an invalidation has not found that connection.
    pub(crate) is_redirect_broken: bool,
    /// Has no effect: the log does not say which connection has written.
    pub(crate) no_loop: bool,
    /// Whether CLIENT CACHING has made an exception for the next command or transaction.
    pub(crate) is_exception: bool,
}

/// The keys whose changes a client learns of.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) enum TrackedKeys {
    /// Those that it reads.
    #[default]
    Read,
    /// Those that it reads after CLIENT CACHING YES.
    OptIn,
    /// Those that it reads, except after CLIENT CACHING NO.
    OptOut,
    /// Those with its prefixes.
    Broadcast,
}

impl TrackingOptions {
    /// Returns whether the keys of the current command have to be tracked, if it is a read.
    pub(crate) fn caches_reads(self) -> bool {
        match self.keys {
            TrackedKeys::Read => true,
            TrackedKeys::OptIn => self.is_exception,
            TrackedKeys::OptOut => !self.is_exception,
            TrackedKeys::Broadcast => false,
        }
    }
}

/// Writes an invalidation of all keys, or the start of one whose keys follow.
pub(crate) fn write_invalidation(writer: &mut Writer<'_>, protocol: Protocol, is_of_all: bool) {
    let words: &[&str] = if protocol == Protocol::Resp3 { &["invalidate"] } else { &["message", CHANNEL] };
    writer.push(words.len() + 1);
    words.iter().for_each(|word| writer.bulk(word));
    if is_of_all {
        writer.nil();
    }
}

/// The tracked keys of all threads.
pub(crate) struct TrackingTables {
    by_thread: Box<[ThreadTable]>,
    /// Number of entries in all tables.
    entries: AtomicUsize,
    entries_max: usize,
    hasher: RandomState,
}

#[derive(Default)]
#[repr(align(128))]
struct ThreadTable {
    table: Lock<Table>,
    has_work: Notify,
}

/// The tracked keys, as one thread uses them.
pub(crate) struct Tracking {
    all: Arc<TrackingTables>,
    thread: usize,
}

/// A *reader* stands for a connection until its cache is emptied. That takes constant time: the
/// connection becomes a new reader, and the entries of the old one are removed bit by bit.
#[derive(Default)]
struct Table {
    /// For each hash and reader, the index of the first log entry that concerns it.
    by_hash: BTreeMap<(u64, u64), u64>,
    /// The same pairs, with the reader first.
    by_reader: BTreeSet<(u64, u64)>,
    readers: BTreeMap<u64, Reader>,
    by_id: BTreeMap<u64, u64>,
    last_reader: u64,
    /// Readers that have ended and may still have entries.
    ended: VecDeque<u64>,
    /// The IDs of the connections that have lost their keys and do not know it yet.
    evicted: BTreeSet<u64>,
}

struct Reader {
    id: u64,
    keys: usize,
}

impl TrackingTables {
    pub(crate) fn new(bytes_max: usize, threads: usize) -> TrackingTables {
        TrackingTables {
            by_thread: (0..threads).map(|_| ThreadTable::default()).collect(),
            entries: AtomicUsize::new(0),
            entries_max: (bytes_max / ENTRY_BYTES).max(1),
            hasher: RandomState::new(),
        }
    }

    /// Counts one more entry, and makes room for it if necessary.
    fn count_entry(&self) {
        let one_more = |entries| (entries < self.entries_max).then_some(entries + 1);
        while self.entries.try_update(Ordering::Relaxed, Ordering::Relaxed, one_more).is_err() {
            if !self.by_thread.iter().any(|of| self.shrink(of, Table::forget_one)) {
                self.evict_largest();
            }
        }
    }

    /// Takes the keys of the connection that has the most.
    fn evict_largest(&self) {
        let largest = self.by_thread.iter().filter_map(|of| Some((of.table.lock().largest()?, of)));
        // Without one, other threads are about to add the entries that they have counted.
        let Some(((_, id), of)) = largest.max_by_key(|(largest, _)| *largest) else {
            return std::thread::yield_now();
        };
        let mut table = of.table.lock();
        if table.end(id) {
            table.evicted.insert(id);
            of.has_work.notify_one();
        }
    }

    /// Changes a table, and counts the entries that this removes.
    fn shrink<T>(&self, of: &ThreadTable, change: impl FnOnce(&mut Table) -> T) -> T {
        let mut table = of.table.lock();
        let before = table.by_hash.len();
        let result = change(&mut table);
        if table.by_hash.len() < before {
            self.entries.fetch_sub(before - table.by_hash.len(), Ordering::Relaxed);
        }
        result
    }
}

impl Tracking {
    pub(crate) fn new(all: Arc<TrackingTables>, thread: usize) -> Tracking {
        Tracking { all, thread }
    }

    fn own(&self) -> &ThreadTable {
        &self.all.by_thread[self.thread]
    }

    pub(crate) fn hash(&self, key: &[u8]) -> u64 {
        self.all.hasher.hash_one(key)
    }

    /// Records that a connection of this thread reads a key. `applied` is the last entry that the
    /// node has applied.
    pub(crate) fn add(&self, id: u64, key: &[u8], applied: u64) {
        let hash = self.hash(key);
        if self.own().table.lock().has(id, hash) {
            return;
        }
        self.all.count_entry();
        let table = &mut *self.own().table.lock();
        let reader = *table.by_id.entry(id).or_insert_with(|| {
            table.last_reader += 1;
            table.last_reader
        });
        table.readers.entry(reader).or_insert(Reader { id, keys: 0 }).keys += 1;
        table.by_hash.insert((hash, reader), applied + 1);
        table.by_reader.insert((reader, hash));
    }

    /// Returns the first reader from `start` on that has read a key before the log entry, and the
    /// ID of its connection.
    pub(crate) fn next_reader(&self, hash: u64, start: u64, index: u64) -> Option<(u64, u64)> {
        let table = self.own().table.lock();
        let mut earlier = table.by_hash.range((hash, start)..=(hash, u64::MAX)).filter(|(_, from)| **from <= index);
        earlier.find_map(|((_, reader), _)| Some((*reader, table.readers.get(reader)?.id)))
    }

    /// Forgets a key whose reader has been told of its change.
    pub(crate) fn remove(&self, hash: u64, reader: u64) {
        self.all.shrink(self.own(), |table| {
            table.by_hash.remove(&(hash, reader));
            if table.by_reader.remove(&(reader, hash))
                && let Some(reader) = table.readers.get_mut(&reader)
            {
                reader.keys -= 1;
            }
        });
    }

    /// Forgets all keys of a connection of this thread.
    pub(crate) fn remove_all(&self, id: u64) {
        if self.own().table.lock().end(id) {
            self.own().has_work.notify_one();
        }
    }

    /// Has a connection of this thread told to empty its cache, because it has read too many keys.
    pub(crate) fn evict(&self, id: u64) {
        self.own().table.lock().evicted.insert(id);
        self.own().has_work.notify_one();
    }

    /// Frees some entries that are no longer needed. Without any, waits a short time for work.
    pub(crate) async fn tidy(&self) {
        let own = self.own();
        if (0..ENTRIES_PER_TURN).all(|_| self.all.shrink(own, Table::forget_one)) {
            tokio::task::yield_now().await;
        } else if own.table.lock().evicted.is_empty() {
            tokio::time::timeout(MEMORY_WAIT_TIMEOUT, own.has_work.notified()).await.ok();
        }
    }

    /// Returns the IDs of the connections that have lost their keys since the last call.
    pub(crate) fn take_evicted(&self) -> BTreeSet<u64> {
        std::mem::take(&mut self.own().table.lock().evicted)
    }

    /// Returns the number of entries of all threads: one for each key and client.
    pub(crate) fn entries(&self) -> usize {
        self.all.entries.load(Ordering::Relaxed)
    }

    /// Returns the memory in use, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.entries() * ENTRY_BYTES
    }
}

impl Table {
    fn has(&self, id: u64, hash: u64) -> bool {
        self.by_id.get(&id).is_some_and(|reader| self.by_hash.contains_key(&(hash, *reader)))
    }

    /// Returns the number of keys and the ID of the connection that has the most.
    fn largest(&self) -> Option<(usize, u64)> {
        self.readers.values().filter(|reader| reader.keys > 0).map(|reader| (reader.keys, reader.id)).max()
    }

    /// Ends the reader of a connection. Returns false if there is none.
    fn end(&mut self, id: u64) -> bool {
        let Some(reader) = self.by_id.remove(&id) else { return false };
        self.readers.remove(&reader);
        self.ended.push_back(reader);
        true
    }

    /// Removes an entry of a reader that has ended, or that reader. Returns false if there is none.
    fn forget_one(&mut self) -> bool {
        let Some(&reader) = self.ended.front() else { return false };
        match self.by_reader.range((reader, 0)..=(reader, u64::MAX)).next().copied() {
            Some((_, hash)) => {
                self.by_reader.remove(&(reader, hash));
                self.by_hash.remove(&(hash, reader));
            }
            None => drop(self.ended.pop_front()),
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_evicts_the_client_with_the_most_keys() {
        let tracking = Tracking::new(Arc::new(TrackingTables::new(10 * ENTRY_BYTES, 1)), 0);
        let id_of = |key: &str| tracking.next_reader(tracking.hash(key.as_bytes()), 0, 1).map(|(_, id)| id);
        (0..8).for_each(|number| tracking.add(1, format!("a{number}").as_bytes(), 0));
        (0..5).for_each(|number| tracking.add(2, format!("b{number}").as_bytes(), 0));
        assert_eq!((tracking.entries(), id_of("a7"), id_of("b0"), id_of("b4")), (10, None, Some(2), Some(2)));
        assert_eq!(tracking.own().table.lock().evicted, BTreeSet::from([1]));
        tracking.remove_all(2);
        while tracking.all.shrink(tracking.own(), Table::forget_one) {}
        assert_eq!(tracking.held_bytes(), 0);
    }

    #[test]
    fn a_write_concerns_the_reads_before_it() {
        let tracking = Tracking::new(Arc::new(TrackingTables::new(1 << 20, 1)), 0);
        tracking.add(1, b"k", 5);
        tracking.add(1, b"k", 9);
        let hash = tracking.hash(b"k");
        assert_eq!([5, 6].map(|index| tracking.next_reader(hash, 0, index)), [None, Some((1, 1))]);
        tracking.remove(hash, 1);
        assert_eq!(tracking.next_reader(hash, 0, 10), None);
    }
}
