//! The hash of the content of the tables, which shows whether two nodes store the same records.
//! The hash chain shows only that they have written the same ones.
//!
//! One hash covers a *slice*: the records from a position on, up to a size. A check therefore takes
//! a bounded time and keeps replaced files for a bounded time, however large the tables are. All
//! nodes must compute the same hash, so every change to this module needs a new format level.

use super::{ENGINES, READINESS, access, directory};
use bytes::Bytes;
use outboard_sandbox::SubscriberList;
use outboard_store::{RecordIter, StoreError, Table, View};
use outboard_wire::status::StateHash;
use std::ops::Range;
use std::sync::Arc;

/// Size after which a slice ends, in bytes: keys, values, and [`RECORD_BYTES`] for each record.
pub const SLICE_BYTES: usize = 32 << 20;
/// What reading a record costs besides its key and value, in bytes.
const RECORD_BYTES: usize = 128;

/// The control tables that are compared. The others depend on how a node has batched the entries,
/// or contain texts of errors, which another version may word differently.
const CONTROL_TABLES: [Table; 7] = [
    ENGINES,
    READINESS,
    directory::MEMBERS,
    access::TOKENS,
    access::CLIENTS,
    SubscriberList::TABLE,
    super::redis_users::USERS,
];

/// The position of a record among all tables.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct RecordPosition {
    /// The table of the record.
    pub table: Table,
    /// The key of the record.
    pub key: Bytes,
}

impl RecordPosition {
    /// The position before all records.
    pub const FIRST: RecordPosition = RecordPosition { table: Table(0), key: Bytes::new() };
}

/// A slice that is not read yet.
pub struct Slice {
    /// The index of the entry that asked for the hash, and the hash chain after it.
    chain: StateHash,
    start: RecordPosition,
    records: RecordIter,
}

/// The hash of a slice.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct HashedSlice {
    /// The hash of its records, and the index at which they were read.
    pub hash: StateHash,
    /// Where the slice begins.
    pub start: RecordPosition,
    /// The start of the next slice, or `None` if this is the last one.
    pub next: Option<RecordPosition>,
}

impl Slice {
    /// The slice of a view that begins at `start`. `used` are the engines' tables that are in use,
    /// in ascending order. Each node deletes the records of the others at its own pace.
    pub(crate) fn of(view: &Arc<dyn View>, used: &[Range<Table>], chain: StateHash, start: RecordPosition) -> Slice {
        let control = CONTROL_TABLES.into_iter().map(|table| (table, table));
        let engine = used.iter().map(|tables| (tables.start, Table(tables.end.0 - 1)));
        let ranges = control.chain(engine).filter(|(_, last)| start.table <= *last).map(|(first, last)| {
            let from = if start.table < first { (first, &b""[..]) } else { (start.table, &start.key[..]) };
            view.clone().records_between(from, Table(last.0.saturating_add(1)))
        });
        // The iterators are created now, so that the slice does not keep the view.
        let records = Box::new(ranges.collect::<Vec<_>>().into_iter().flatten());
        Slice { chain, start, records }
    }

    /// Reads records until they have `bytes_max` bytes. The hash includes the hash chain, so equal
    /// hashes also mean equal histories.
    pub fn hash(self, bytes_max: usize) -> Result<HashedSlice, StoreError> {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.chain.hash);
        let mut bytes = 0;
        let mut next = None;
        for record in self.records {
            let (table, key, value) = record?;
            if bytes >= bytes_max {
                next = Some(RecordPosition { table, key: Bytes::copy_from_slice(&key) });
                break;
            }
            for number in [table.0, key.len() as u64, value.len() as u64] {
                hasher.update(&number.to_le_bytes());
            }
            hasher.update(&key).update(&value);
            bytes += key.len() + value.len() + RECORD_BYTES;
        }
        let hash = StateHash { index: self.chain.index, hash: hasher.finalize().into() };
        Ok(HashedSlice { hash, start: self.start, next })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::HEAD;
    use outboard_store::{Batch, MemoryStore, Store};

    type Record = (Table, &'static str, &'static str);

    const RECORDS: [Record; 5] = [
        (access::CLIENTS, "ana", "reader"),
        (Table::engine(2, 0), "a", "1"),
        (Table::engine(2, 0), "b", "2"),
        (Table::engine(2, 7), "a", "3"),
        (Table::engine(4, 0), "", "4"),
    ];

    /// The hashes of all slices of these records, each of which has two of them.
    fn hashes(records: &[Record]) -> Vec<[u8; 32]> {
        let store = MemoryStore::new();
        let mut batch = Batch::new(9);
        records.iter().for_each(|(table, key, value)| batch.put(*table, key.as_bytes(), *value).expect("short"));
        store.commit(batch).expect("memory");
        let chain = StateHash { index: 9, hash: [7; 32] };
        let hash = |start| {
            Slice::of(
                &store.view(),
                &[2, 4].map(|used| Table::engine(used, 0)..Table::engine(used + 1, 0)),
                chain,
                start,
            )
            .hash(2 * RECORD_BYTES)
            .expect("memory")
        };
        let slices = std::iter::successors(Some(hash(RecordPosition::FIRST)), |slice| slice.next.clone().map(hash));
        slices.map(|slice| slice.hash.hash).collect()
    }

    #[test]
    fn a_changed_or_missing_record_changes_the_hash_of_its_slice() {
        let right = hashes(&RECORDS);
        assert_eq!(right.len(), 3);
        for number in 0..RECORDS.len() {
            let mut changed = RECORDS.to_vec();
            changed[number].2 = "9";
            let differing: Vec<usize> = (0..3).filter(|slice| hashes(&changed)[*slice] != right[*slice]).collect();
            assert_eq!(differing, [number / 2]);
            changed.remove(number);
            assert_ne!(hashes(&changed), right);
        }
    }

    #[test]
    fn records_that_may_differ_between_healthy_nodes_do_not_count() {
        let mut more = RECORDS.to_vec();
        more.extend([HEAD, Table::control(3), Table::control(8)].map(|table| (table, "k", "v")));
        more.extend([1, 3, 5].map(|unused| (Table::engine(unused, 0), "k", "v")));
        assert_eq!(hashes(&more), hashes(&RECORDS));
    }

    #[test]
    fn the_hash_of_format_level_4_is_fixed() {
        assert_eq!(blake3::Hash::from(hashes(&RECORDS)[0]).to_hex()[..16].to_owned(), "584979f16960bc58");
    }
}
