//! The host functions of the interface `tables`.

use super::head::Head;
use super::{Called, Contract, Define, Guest, Passed, WitPair, charge, clearing, fuel, pack, stop};
use crate::host::{Host, Phase, Tables};
use crate::limits::{INDEXED_KEY_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX, price};
use crate::outcome::Part;
use crate::prefetch::Extent;
use crate::reason::{Cause, Reason};
use crate::table_map::Stored;
use crate::{index, level_zero};
use bytes::Bytes;
use outboard_store::{StoreError, Table, Transaction};
use outboard_tables::misuse::{Measured, Misuse};
use std::sync::Arc;
use wasmtime::AsContextMut;
use wasmtime::component::{Linker, LinkerInstance, WasmList};

type ScanParams = (u32, WasmList<u8>, Option<WasmList<u8>>, u32, bool);

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    link_v0_1(&mut linker.instance(&Contract::V0_1.interface("tables"))?)?;
    link_v0_2(&mut linker.instance(&Contract::V0_2.interface("tables"))?)?;
    link_v0_3(&mut linker.instance(&Contract::V0_3.interface("tables"))?)?;
    for contract in Contract::V0_4.and_later() {
        let mut tables = linker.instance(&contract.interface("tables"))?;
        link_v0_4(&mut tables)?;
        if contract >= Contract::V0_7 {
            tables.define("head", |mut guest, (number, key): (u32, WasmList<u8>)| {
                Ok((head(&mut guest, number, &key)?.map(|head| (head.length as u32, head.to_vec())),))
            })?;
        }
    }
    Ok(())
}

fn link_v0_4(tables: &mut LinkerInstance<'_, Host>) -> wasmtime::Result<()> {
    link_v0_3(tables)?;
    tables.define("get-counted", |mut guest, (number, key): (u32, WasmList<u8>)| {
        Ok((look_up(&mut guest, number, &key, true)?,))
    })?;
    tables.define("count-lookups", |guest, (hits, misses): (i8, i8)| count_lookups(guest, hits, misses))
}

fn link_v0_3(tables: &mut LinkerInstance<'_, Host>) -> wasmtime::Result<()> {
    link_v0_2(tables)?;
    tables.define("clear", |guest, (number,): (u32,)| clearing::clear(guest, number))?;
    tables.define("swap", |guest, (one, other): (u32, u32)| clearing::swap(guest, one, other))
}

fn link_v0_1(tables: &mut LinkerInstance<'_, Host>) -> wasmtime::Result<()> {
    tables.define("get", |mut guest, (table, key): (u32, WasmList<u8>)| {
        let table = stored(&mut guest, table)?.table;
        Ok((get(&mut guest, table, &key)?,))
    })?;
    tables.define("put", |mut guest, (table, key, value): (u32, WasmList<u8>, WasmList<u8>)| {
        let table = stored(&mut guest, table)?.table;
        put(guest, table, &key, &value)
    })?;
    tables.define("delete", |mut guest, (table, key): (u32, WasmList<u8>)| {
        let table = stored(&mut guest, table)?.table;
        delete(guest, table, &key)
    })?;
    tables.define("remove", |mut guest, (table, key): (u32, WasmList<u8>)| {
        let table = stored(&mut guest, table)?.table;
        remove(guest, table, &key)
    })?;
    tables.define("scan", |mut guest, params: ScanParams| {
        let table = stored(&mut guest, params.0)?.table;
        let page = scan(&mut guest, table, &params)?;
        Ok((page.iter().map(|(key, value)| WitPair { key: key.to_vec(), value: value.to_vec() }).collect::<Vec<_>>(),))
    })
}

fn link_v0_2(tables: &mut LinkerInstance<'_, Host>) -> wasmtime::Result<()> {
    tables.define("get", |mut guest, (number, key): (u32, WasmList<u8>)| {
        Ok((look_up(&mut guest, number, &key, false)?,))
    })?;
    tables.define("put", |guest, (number, key, value): (u32, WasmList<u8>, WasmList<u8>)| {
        put_in(guest, number, &key, &value)
    })?;
    tables.define("delete", |mut guest, (number, key): (u32, WasmList<u8>)| {
        let Stored { table, index } = valid_table(&mut guest, number)?;
        let (found,) = delete(guest.as_context_mut(), table, &key)?;
        if let (true, Some(index)) = (found, index) {
            change_index(guest, index, &key, index::remove)?;
        }
        Ok((found,))
    })?;
    tables.define("remove", |guest, (number, key): (u32, WasmList<u8>)| remove_from(guest, number, &key))?;
    tables.define("scan", |mut guest, params: ScanParams| {
        let table = valid_table(&mut guest, params.0)?.table;
        let page = scan(&mut guest, table, &params)?;
        let ((), packed) = transfer(&mut guest, |_, packed| {
            packed.reserve(page.iter().map(|(key, value)| 8 + key.len() + value.len()).sum());
            for (key, value) in &page {
                pack(key, packed);
                pack(value, packed);
            }
            Ok(())
        })?;
        Ok((packed,))
    })?;
    tables.define("count", |guest, (number,): (u32,)| count(guest, number))?;
    tables.define("list-keys", |guest, (number, position, limit): (u32, u64, u32)| {
        list_keys(guest, number, position, limit)
    })
}

/// Where the records of the table with this number are.
#[inline(always)]
fn stored(guest: &mut Guest<'_>, number: u32) -> Called<Stored> {
    match guest.data_mut().table_map().map(|map| map.stored(number)) {
        Ok(stored) => Ok(stored),
        Err(error) => stop(guest, error),
    }
}

/// Where the records of the table with this number are, if an engine can use it.
#[inline(always)]
pub(super) fn valid_table(guest: &mut Guest<'_>, number: u32) -> Called<Stored> {
    if index::is_index(Table::engine(1, number)) {
        stop(guest, Misuse::ReservedTable(number))
    } else {
        stored(guest, number)
    }
}

/// Returns the value of a key in the table with this number.
#[inline]
pub(super) fn look_up(
    guest: &mut Guest<'_>,
    number: u32,
    key: &WasmList<u8>,
    is_counted: bool,
) -> Called<Option<Arc<Vec<u8>>>> {
    let Stored { table, index } = valid_table(guest, number)?;
    let found = get(guest, table, key)?;
    if index.is_some() {
        remember(guest, table, key, found.is_some());
    }
    let stats = &mut guest.data_mut().effects.stats;
    *(if found.is_some() { &mut stats.hits } else { &mut stats.misses }) += u64::from(is_counted);
    Ok(found)
}

/// Returns the head of a key's value in the table with this number, and charges fuel for it.
#[inline]
pub(super) fn head(guest: &mut Guest<'_>, number: u32, key: &WasmList<u8>) -> Called<Option<Head>> {
    let Stored { table, index } = valid_table(guest, number)?;
    let mut head = None;
    let exists = find(guest, table, key, Extent::Head, |tables, key, priced_bytes| {
        tables.read_head(table, key, &mut |length, first| {
            *priced_bytes = Some(head.insert(Head::new(length, first)).len());
        })
    })?;
    if index.is_some() {
        remember(guest, table, key, exists);
    }
    Ok(head)
}

pub(super) fn count_lookups(mut guest: Guest<'_>, hits: i8, misses: i8) -> Called<()> {
    charge(&mut guest, price::COUNT, 0)?;
    let stats = &mut guest.data_mut().effects.stats;
    stats.hits = stats.hits.saturating_add_signed(hits.into());
    stats.misses = stats.misses.saturating_add_signed(misses.into());
    Ok(())
}

/// Sets a key in the table with this number, and updates its index.
pub(super) fn put_in<P: Passed>(mut guest: Guest<'_>, number: u32, key: &P, value: &P) -> Called<()> {
    let Stored { table, index } = valid_table(&mut guest, number)?;
    let Some(index) = index else { return put(guest, table, key, value) };
    if key.len() > INDEXED_KEY_BYTES_MAX {
        return stop(guest, Part::Key.excess(Measured::Key, key.len(), INDEXED_KEY_BYTES_MAX));
    }
    let is_new = !exists(&mut guest, table, key)?;
    put(guest.as_context_mut(), table, key, value)?;
    if is_new { change_index(guest, index, key, index::add) } else { Ok(()) }
}

/// Removes a key from the table with this number, and updates its index.
pub(super) fn remove_from(mut guest: Guest<'_>, number: u32, key: &impl Passed) -> Called<()> {
    let Stored { table, index } = valid_table(&mut guest, number)?;
    let Some(index) = index else { return remove(guest, table, key) };
    if !exists(&mut guest, table, key)? {
        // The count would become wrong.
        return stop(guest, Misuse::MissingKey(number));
    }
    remove(guest.as_context_mut(), table, key)?;
    change_index(guest, index, key, index::remove)
}

/// Notes the result of a lookup for [`exists`].
#[inline(always)]
fn remember(guest: &mut Guest<'_>, table: Table, key: &WasmList<u8>, exists: bool) {
    // Only a write needs this, and none can follow on a view.
    if matches!(guest.data().tables, Tables::View(_)) {
        return;
    }
    let mut bytes = std::mem::take(&mut guest.data_mut().looked_up_key);
    bytes.clear();
    bytes.extend_from_slice(key.bytes(guest));
    let host = guest.data_mut();
    (host.looked_up, host.looked_up_key) = (Some((table, exists)), bytes);
}

/// Whether a key exists. This costs nothing if the guest has just looked it up.
fn exists(guest: &mut Guest<'_>, table: Table, key: &impl Passed) -> Called<bool> {
    match guest.data_mut().looked_up.take() {
        Some((known, found)) if known == table && guest.data().looked_up_key == key.bytes(guest) => Ok(found),
        Some(_) | None => contains(guest, table, key),
    }
}

type IndexChange = fn(&mut Transaction, Table, &[u8]) -> Result<(), StoreError>;

fn change_index(mut guest: Guest<'_>, index: Table, key: &impl Passed, change: IndexChange) -> Called<()> {
    guest.data_mut().looked_up = None;
    charge(&mut guest, price::INDEX, key.len())?;
    writing(guest, |guest, transaction| change(transaction, index, key.bytes(guest)))
}

fn count(mut guest: Guest<'_>, number: u32) -> Called<(u64,)> {
    let Some(index) = stored(&mut guest, number)?.index else { return stop(guest, Misuse::NotIndexed(number)) };
    charge(&mut guest, price::FOUND, 0)?;
    match index::count(&guest.data().tables, index) {
        Ok(count) => Ok((count,)),
        Err(error) => stop(guest, error),
    }
}

fn list_keys(mut guest: Guest<'_>, number: u32, position: u64, limit: u32) -> Called<((Vec<u8>, Option<u64>),)> {
    let Some(index) = stored(&mut guest, number)?.index else { return stop(guest, Misuse::NotIndexed(number)) };
    let limit = affordable(&guest, limit);
    let listing = match index::list_keys(&guest.data().tables, index, position, limit) {
        Ok(listing) => listing,
        Err(error) => return stop(guest, error),
    };
    charge(&mut guest, price::SCAN + listing.records as u64 * price::RECORD, listing.packed.len())?;
    Ok(((listing.packed, listing.next),))
}

/// Returns the answer of `fill` and the bytes that it has appended, for the guest. Wasmtime needs
/// an owned value, and drops it after copying it, so the next call can reuse its memory.
fn transfer<T>(
    guest: &mut Guest<'_>,
    fill: impl FnOnce(&mut Guest<'_>, &mut Vec<u8>) -> Called<T>,
) -> Called<(T, Arc<Vec<u8>>)> {
    let mut buffer = guest.data_mut().transfer.take().unwrap_or_default();
    let bytes = Arc::make_mut(&mut buffer);
    bytes.clear();
    let answer = fill(guest, bytes)?;
    guest.data_mut().transfer = Some(buffer.clone());
    Ok((answer, buffer))
}

/// Returns the value of a key, and charges fuel for it.
#[inline(always)]
fn get(guest: &mut Guest<'_>, table: Table, key: &WasmList<u8>) -> Called<Option<Arc<Vec<u8>>>> {
    let copy = |guest: &mut Guest<'_>, out: &mut Vec<u8>| {
        find(guest, table, key, Extent::Whole, |tables, key, priced_bytes| {
            tables.read(table, key, &mut |value| {
                *priced_bytes = Some(value.len());
                out.extend_from_slice(value);
            })
        })
    };
    transfer(guest, copy).map(|(exists, value)| exists.then_some(value))
}

/// Whether a key exists. This reads only the head of its value, but has the price of [`get`], as it
/// had when older entries were written.
fn contains(guest: &mut Guest<'_>, table: Table, key: &impl Passed) -> Called<bool> {
    find(guest, table, key, Extent::Head, |tables, key, priced_bytes| {
        tables.read_head(table, key, &mut |length, _| *priced_bytes = Some(length))
    })
}

/// Looks up a key with `read`, and charges fuel for it. Returns whether it exists.
///
/// If there is a value, `read` sets the number of its bytes that cost fuel. It returns the same as
/// [`Tables::read`].
#[inline(always)]
fn find(
    guest: &mut Guest<'_>,
    table: Table,
    key: &impl Passed,
    extent: Extent,
    read: impl FnOnce(&Tables, &[u8], &mut Option<usize>) -> Result<bool, Cause>,
) -> Called<bool> {
    if key.len() > KEY_BYTES_MAX {
        // No such key can exist, and the store need not support it.
        charge(guest, price::ABSENT, key.len())?;
        return Ok(false);
    }
    guest.data_mut().first_lookups.on_lookup(table, key.len(), extent);
    let mut priced_bytes = None;
    let is_written = read(&guest.data().tables, key.bytes(guest), &mut priced_bytes);
    let price = match (is_written, priced_bytes) {
        (Ok(true), _) => price::WRITTEN,
        (Ok(false), Some(_)) => price::FOUND,
        (Ok(false), None) => price::ABSENT,
        (Err(error), _) => return stop(guest, error),
    };
    charge(guest, price, key.len() + priced_bytes.unwrap_or(0))?;
    Ok(priced_bytes.is_some())
}

fn put<P: Passed>(guest: Guest<'_>, table: Table, key: &P, value: &P) -> Called<()> {
    write(guest, table, key, Some(value))
}

fn delete(mut guest: Guest<'_>, table: Table, key: &WasmList<u8>) -> Called<(bool,)> {
    if guest.data().phase != Phase::Apply {
        return stop(guest, Reason::ReadOnly);
    }
    if guest.data().is_level_zero {
        charge(&mut guest, price::WRITE, key.len())?;
        return writing(guest, |guest, transaction| Ok((transaction.delete(table, key.bytes(guest))?,)));
    }
    let found = contains(&mut guest, table, key)?;
    if found {
        remove(guest, table, key)?;
    }
    Ok((found,))
}

fn remove(guest: Guest<'_>, table: Table, key: &impl Passed) -> Called<()> {
    write(guest, table, key, None)
}

/// Puts or removes a record, and charges fuel for it. A lack of fuel takes precedence over the
/// failures of [`writing`].
fn write<P: Passed>(mut guest: Guest<'_>, table: Table, key: &P, value: Option<&P>) -> Called<()> {
    let value_bytes = value.map_or(0, P::len);
    if value_bytes > VALUE_BYTES_MAX {
        return stop(guest, Part::Value.excess(Measured::Value, value_bytes, VALUE_BYTES_MAX));
    }
    if key.len() > KEY_BYTES_MAX {
        return stop(guest, Part::Key.excess(Measured::Key, key.len(), KEY_BYTES_MAX));
    }
    let bytes = key.len() + value_bytes;
    let price = |is_written| if is_written { price::WRITTEN } else { price::WRITE };
    if guest.data().phase != Phase::Apply {
        let is_written = match &guest.data().tables {
            Tables::Transaction(transaction) => transaction.is_written(table, key.bytes(&guest)),
            Tables::Closed | Tables::View(_) => false,
        };
        charge(&mut guest, price(is_written), bytes)?;
        return stop(guest, Reason::ReadOnly);
    }
    // The write tells its price. If the guest cannot pay, all its writes are discarded.
    let (was_written, is_too_large) = lend_transaction(&mut guest, |guest, transaction| {
        transaction.write(table, key.bytes(guest), value.map(|value| value.bytes(guest)))
    })?;
    charge(&mut guest, price(was_written), bytes)?;
    if is_too_large { stop_at_too_many_writes(guest) } else { Ok(()) }
}

/// Calls `write` with the transaction and the guest's memory, if the current call is allowed to
/// write.
pub(super) fn writing<T>(
    mut guest: Guest<'_>,
    write: impl FnOnce(&Guest<'_>, &mut Transaction) -> Result<T, StoreError>,
) -> Called<T> {
    match guest.data().phase {
        Phase::Apply => {}
        Phase::Describe | Phase::Open | Phase::Query => return stop(guest, Reason::ReadOnly),
    }
    let (answer, is_too_large) = lend_transaction(&mut guest, write)?;
    if is_too_large { stop_at_too_many_writes(guest) } else { Ok(answer) }
}

#[cold]
fn stop_at_too_many_writes<T>(guest: Guest<'_>) -> Called<T> {
    let Tables::Transaction(transaction) = &guest.data().tables else { panic!("an apply runs on a transaction") };
    let reason =
        Part::Writes.excess(Measured::Writes, transaction.command_bytes(), guest.data().limits.write_bytes_max);
    stop(guest, reason)
}

/// Returns the answer of `write`, and whether the writes of the entry now exceed their limit.
fn lend_transaction<T>(
    guest: &mut Guest<'_>,
    write: impl FnOnce(&Guest<'_>, &mut Transaction) -> Result<T, StoreError>,
) -> Called<(T, bool)> {
    // The transaction is moved out temporarily, because keys and values are read from the memory of
    // the same store.
    let Tables::Transaction(mut transaction) = std::mem::take(&mut guest.data_mut().tables) else {
        panic!("an apply runs on a transaction");
    };
    let written = write(guest, &mut transaction);
    let command_bytes = transaction.command_bytes();
    guest.data_mut().tables = Tables::Transaction(transaction);
    let bytes_max = guest.data().limits.write_bytes_max;
    match written {
        Ok(answer) => Ok((answer, command_bytes > bytes_max)),
        Err(error) => stop(guest, error),
    }
}

/// Returns the records of a range, and charges fuel for them.
fn scan(
    guest: &mut Guest<'_>,
    table: Table,
    (_, start, end, limit, reverse): &ScanParams,
) -> Called<Vec<(Bytes, Bytes)>> {
    let is_level_zero = guest.data().is_level_zero;
    let limit = if is_level_zero { *limit as usize } else { affordable(guest, *limit) };
    let start_bytes = start.as_le_slice(&*guest);
    let end_bytes = end.as_ref().map(|end| end.as_le_slice(&*guest));
    match guest.data().tables.scan(table, start_bytes, end_bytes, limit, *reverse) {
        Ok((page, passed)) => {
            let bytes = page.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
            let bytes = bytes + if is_level_zero { page.len() * level_zero::RECORD_BYTES } else { 0 };
            let records = u64::try_from(page.len() + passed).expect("a page and an entry's writes are bounded");
            charge(guest, price::SCAN + records * price::RECORD, start.len() + bytes)?;
            Ok(page)
        }
        Err(error) => stop(guest, error),
    }
}

/// Limits the number of records to read: if there are more than the fuel can pay for, one of them
/// is enough to end the guest.
fn affordable(guest: &Guest<'_>, limit: u32) -> usize {
    let affordable = fuel(guest) / (price::RECORD * guest.data().limits.price_factor) + 1;
    usize::try_from(affordable.min(limit.into())).unwrap_or(usize::MAX)
}
