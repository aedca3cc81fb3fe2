//! The index of a table: the number of its records, and its keys in a stable order.
//!
//! The engine decides by a table's number whether it is indexed. The index is a table of its own
//! beside the indexed one, which engines cannot access. The record with the empty key holds the
//! number of records (8 bytes, little-endian). The other records have no value; each of their keys
//! is the position of an indexed key (7 bytes, big-endian), followed by that key.
//!
//! `tests/sandbox/indexes.rs` has tests.

use crate::contract::pack;
use crate::host::{Tables, key_hash};
use crate::reason::Cause;
use outboard_store::{SCAN_PAGE_BYTES_MAX, StoreError, Table, Transaction};

/// Set in the number of an indexed table.
const INDEXED: u32 = 1 << 31;
/// Set in the number of an index, instead of [`INDEXED`].
const INDEX: u32 = 1 << 30;

/// Length of a position, in bytes.
pub(crate) const POSITION_BYTES: usize = 7;
/// A position has 53 bits, because some clients store numbers as floats.
const POSITION_BITS: u32 = 53;

/// The index of a table, if it has one.
pub(crate) fn of(table: Table) -> Option<Table> {
    let number = table.number();
    (number & (INDEXED | INDEX) == INDEXED).then(|| Table::engine(table.generation(), number ^ (INDEXED | INDEX)))
}

/// Whether the host keeps an index of this table.
pub fn is_indexed(table: Table) -> bool {
    of(table).is_some()
}

/// Whether the host has created this table as an index.
pub fn is_index(table: Table) -> bool {
    table.number() & INDEX != 0
}

/// Adds a new key.
pub(crate) fn add(transaction: &mut Transaction, index: Table, key: &[u8]) -> Result<(), StoreError> {
    transaction.write(index, &entry(key), Some(b""))?;
    set_count(transaction, index, |count| count.saturating_add(1))
}

/// Removes a key that no longer exists.
pub(crate) fn remove(transaction: &mut Transaction, index: Table, key: &[u8]) -> Result<(), StoreError> {
    transaction.remove(index, &entry(key))?;
    set_count(transaction, index, |count| count.saturating_sub(1))
}

fn set_count(transaction: &mut Transaction, index: Table, change: impl Fn(u64) -> u64) -> Result<(), StoreError> {
    let count = to_count(transaction.get(index, b"")?.as_deref());
    transaction.write(index, b"", Some(&change(count).to_le_bytes())).map(drop)
}

/// The number of records of the indexed table.
pub(crate) fn count(tables: &Tables, index: Table) -> Result<u64, Cause> {
    Ok(to_count(tables.get(index, b"")?.as_deref()))
}

fn to_count(stored: Option<&[u8]>) -> u64 {
    stored.and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_le_bytes)
}

/// A part of an index.
pub(crate) struct Listing {
    /// The keys, each preceded by its length.
    pub(crate) packed: Vec<u8>,
    /// The position at which to continue.
    pub(crate) next: Option<u64>,
    /// Number of records that were read.
    pub(crate) records: usize,
}

/// Lists at least `limit` keys from a position on, if there are as many. Keys with the same
/// position are never separated.
pub(crate) fn list_keys(tables: &Tables, index: Table, position: u64, limit: usize) -> Result<Listing, Cause> {
    let mut listing = Listing { packed: Vec::new(), next: None, records: 0 };
    if position >> POSITION_BITS != 0 {
        return Ok(listing);
    }
    let mut start = position_bytes(position).to_vec();
    let mut last = None;
    let mut keys = 0;
    loop {
        let missing = limit.saturating_sub(keys).saturating_add(1);
        let (page, skipped) = tables.scan(index, &start, None, missing, false)?;
        listing.records += page.len() + skipped;
        let Some((end, _)) = page.last() else { return Ok(listing) };
        start = [&end[..], &[0]].concat();
        for (entry, _) in &page {
            // An engine for version 0.1 of the contract could write any record here.
            let Some((position, key)) = entry.split_first_chunk::<POSITION_BYTES>() else { continue };
            let is_full = keys >= limit || listing.packed.len() >= SCAN_PAGE_BYTES_MAX;
            if is_full && last != Some(*position) {
                listing.next = Some(position.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)));
                return Ok(listing);
            }
            last = Some(*position);
            pack(key, &mut listing.packed);
            keys += 1;
        }
    }
}

fn entry(key: &[u8]) -> Vec<u8> {
    [&position_bytes(key_hash(key) >> (u64::BITS - POSITION_BITS)), key].concat()
}

fn position_bytes(position: u64) -> [u8; POSITION_BYTES] {
    let [_, position @ ..] = position.to_be_bytes();
    position
}
