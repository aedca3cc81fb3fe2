//! The host functions that clear and swap tables.
//!
//! A small table is cleared record by record, so that a change of the engine can convert the
//! removals. A large one gets a new place in the [`TableMap`].

use super::tables::{valid_table, writing};
use super::{Called, Guest, charge, stop};
use crate::limits::price;
use crate::reason::Reason;
use crate::table_map::{Stored, TableMap};
use crate::{INDEXED_KEY_BYTES_MAX, index};
use bytes::Bytes;
use outboard_store::Table;
use outboard_tables::misuse::Misuse;
use wasmtime::AsContextMut;

/// Number of records that the commands of one entry remove one by one when they clear tables.
const REMOVED_RECORDS_MAX: usize = 8_192;
/// A record counts as one more for each this many bytes.
const RECORD_BYTES: usize = 512;
/// Number of records that one scan reads.
const PAGE_RECORDS: usize = 256;

pub(super) fn clear(mut guest: Guest<'_>, number: u32) -> Called<()> {
    writing(guest.as_context_mut(), |_, _| Ok(()))?;
    let stored = valid_table(&mut guest, number)?;
    guest.data_mut().looked_up = None;
    match few_keys(&mut guest, stored.table)? {
        Some(keys) => remove_all(guest, stored, &keys),
        None => change_map(guest, |map| map.clear(number)),
    }
}

pub(super) fn swap(mut guest: Guest<'_>, one: u32, other: u32) -> Called<()> {
    writing(guest.as_context_mut(), |_, _| Ok(()))?;
    let stored = [valid_table(&mut guest, one)?, valid_table(&mut guest, other)?];
    if stored[0].index.is_some() != stored[1].index.is_some() {
        return stop(guest, Misuse::MixedSwap(one, other));
    }
    guest.data_mut().looked_up = None;
    if one == other { charge(&mut guest, price::WRITTEN, 0) } else { change_map(guest, |map| map.swap(one, other)) }
}

/// The keys of a table, if the entry may still remove that many.
fn few_keys(guest: &mut Guest<'_>, table: Table) -> Called<Option<Vec<Bytes>>> {
    let mut keys: Vec<Bytes> = Vec::new();
    loop {
        let start = keys.last().map_or_else(Vec::new, |last| [last, &[0][..]].concat());
        let left = REMOVED_RECORDS_MAX.saturating_sub(guest.data().entry.cleared_records);
        let (page, passed) = match guest.data().tables.scan(table, &start, None, PAGE_RECORDS.min(left + 1), false) {
            Ok(scanned) => scanned,
            Err(error) => return stop(guest, error),
        };
        let bytes = page.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        charge(guest, price::SCAN + (page.len() + passed) as u64 * price::RECORD, bytes)?;
        let weight = page.len() + bytes / RECORD_BYTES;
        guest.data_mut().entry.cleared_records += weight;
        match weight {
            0 => return Ok(Some(keys)),
            _ if weight > left => return Ok(None),
            _ => keys.extend(page.into_iter().map(|(key, _)| Bytes::copy_from_slice(&key))),
        }
    }
}

fn remove_all(mut guest: Guest<'_>, Stored { table, index }: Stored, keys: &[Bytes]) -> Called<()> {
    let each = price::WRITE + if index.is_some() { price::INDEX } else { 0 };
    charge(&mut guest, keys.len() as u64 * each, 0)?;
    writing(guest, |_, transaction| {
        for key in keys {
            transaction.remove(table, key)?;
            // An engine of contract 0.1 may have written a key that no index can hold.
            if let Some(index) = index.filter(|_| key.len() <= INDEXED_KEY_BYTES_MAX) {
                index::remove(transaction, index, key)?;
            }
        }
        Ok(())
    })
}

fn change_map(mut guest: Guest<'_>, change: impl FnOnce(&mut TableMap) -> bool) -> Called<()> {
    let mut map = match guest.data_mut().table_map() {
        Ok(map) => map.clone(),
        Err(error) => return stop(guest, error),
    };
    if !change(&mut map) {
        return stop(guest, Reason::TooManyTables);
    }
    charge(&mut guest, price::WRITE + map.len() as u64 * price::MAPPED_TABLE, 0)?;
    writing(guest.as_context_mut(), |_, transaction| map.save(transaction))?;
    guest.data_mut().set_table_map(map);
    Ok(())
}
