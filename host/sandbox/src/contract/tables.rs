//! The host functions of the interface `tables`.

use super::{Called, Contract, Guest, WitPair, charge, clearing, pack, stop};
use crate::host::{Host, Phase, Tables};
use crate::limits::{INDEXED_KEY_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX, price};
use crate::outcome::Failure;
use crate::table_map::Stored;
use crate::{index, level_zero};
use bytes::Bytes;
use outboard_store::{StoreError, Table, Transaction};
use outboard_wire::limits::ENTRY_WRITE_BYTES_MAX;
use wasmtime::AsContextMut;
use wasmtime::component::{Linker, LinkerInstance, WasmList};

type ScanParams = (u32, WasmList<u8>, Option<WasmList<u8>>, u32, bool);

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    link_v0_1(&mut linker.instance(&Contract::V0_1.interface("tables"))?)?;
    link_v0_2(&mut linker.instance(&Contract::V0_2.interface("tables"))?)?;
    let mut tables = linker.instance(&Contract::V0_3.interface("tables"))?;
    link_v0_2(&mut tables)?;
    tables.func_wrap("clear", |guest: Guest<'_>, (number,): (u32,)| clearing::clear(guest, number))?;
    tables.func_wrap("swap", |guest: Guest<'_>, (one, other): (u32, u32)| clearing::swap(guest, one, other))
}

fn link_v0_1(tables: &mut LinkerInstance<'_, Host>) -> wasmtime::Result<()> {
    tables.func_wrap("get", |mut guest: Guest<'_>, (table, key): (u32, WasmList<u8>)| {
        let table = stored(&mut guest, table)?.table;
        Ok((find(&mut guest, table, &key)?.map(|value| value.to_vec()),))
    })?;
    tables.func_wrap("put", |mut guest: Guest<'_>, (table, key, value): (u32, WasmList<u8>, WasmList<u8>)| {
        let table = stored(&mut guest, table)?.table;
        put(guest, table, &key, &value)
    })?;
    tables.func_wrap("delete", |mut guest: Guest<'_>, (table, key): (u32, WasmList<u8>)| {
        let table = stored(&mut guest, table)?.table;
        delete(guest, table, &key)
    })?;
    tables.func_wrap("remove", |mut guest: Guest<'_>, (table, key): (u32, WasmList<u8>)| {
        let table = stored(&mut guest, table)?.table;
        remove(guest, table, &key)
    })?;
    tables.func_wrap("scan", |mut guest: Guest<'_>, params: ScanParams| {
        let table = stored(&mut guest, params.0)?.table;
        let page = scan(&mut guest, table, &params)?;
        Ok((page.iter().map(|(key, value)| WitPair { key: key.to_vec(), value: value.to_vec() }).collect::<Vec<_>>(),))
    })
}

fn link_v0_2(tables: &mut LinkerInstance<'_, Host>) -> wasmtime::Result<()> {
    tables.func_wrap("get", |mut guest: Guest<'_>, (number, key): (u32, WasmList<u8>)| {
        let Stored { table, index } = valid_table(&mut guest, number)?;
        let found = find(&mut guest, table, &key)?;
        if index.is_some() {
            let looked_up = (table, key.as_le_slice(&guest).to_vec(), found.is_some());
            guest.data_mut().looked_up = Some(looked_up);
        }
        Ok((found.map(Vec::from),))
    })?;
    tables.func_wrap("put", |mut guest: Guest<'_>, (number, key, value): (u32, WasmList<u8>, WasmList<u8>)| {
        let Stored { table, index } = valid_table(&mut guest, number)?;
        let Some(index) = index else { return put(guest, table, &key, &value) };
        if key.len() > INDEXED_KEY_BYTES_MAX {
            return stop(guest, Failure::TooLarge);
        }
        let is_new = !exists(&mut guest, table, &key)?;
        put(guest.as_context_mut(), table, &key, &value)?;
        if is_new { change_index(guest, index, &key, index::add) } else { Ok(()) }
    })?;
    tables.func_wrap("delete", |mut guest: Guest<'_>, (number, key): (u32, WasmList<u8>)| {
        let Stored { table, index } = valid_table(&mut guest, number)?;
        let (found,) = delete(guest.as_context_mut(), table, &key)?;
        if let (true, Some(index)) = (found, index) {
            change_index(guest, index, &key, index::remove)?;
        }
        Ok((found,))
    })?;
    tables.func_wrap("remove", |mut guest: Guest<'_>, (number, key): (u32, WasmList<u8>)| {
        let Stored { table, index } = valid_table(&mut guest, number)?;
        let Some(index) = index else { return remove(guest, table, &key) };
        if !exists(&mut guest, table, &key)? {
            // The count would become wrong.
            return stop(guest, Failure::Trapped);
        }
        remove(guest.as_context_mut(), table, &key)?;
        change_index(guest, index, &key, index::remove)
    })?;
    tables.func_wrap("scan", |mut guest: Guest<'_>, params: ScanParams| {
        let table = valid_table(&mut guest, params.0)?.table;
        let page = scan(&mut guest, table, &params)?;
        let bytes = page.iter().map(|(key, value)| 8 + key.len() + value.len()).sum();
        let mut packed = Vec::with_capacity(bytes);
        for (key, value) in &page {
            pack(key, &mut packed);
            pack(value, &mut packed);
        }
        Ok((packed,))
    })?;
    tables.func_wrap("count", |guest: Guest<'_>, (number,): (u32,)| count(guest, number))?;
    tables.func_wrap("list-keys", |guest: Guest<'_>, (number, position, limit): (u32, u64, u32)| {
        list_keys(guest, number, position, limit)
    })
}

/// Where the records of the table with this number are.
#[inline]
fn stored(guest: &mut Guest<'_>, number: u32) -> Called<Stored> {
    match guest.data_mut().table_map().map(|map| map.stored(number)) {
        Ok(stored) => Ok(stored),
        Err(error) => stop(guest, error),
    }
}

/// Where the records of the table with this number are, if an engine can use it.
pub(super) fn valid_table(guest: &mut Guest<'_>, number: u32) -> Called<Stored> {
    if index::is_index(Table::engine(1, number)) { stop(guest, Failure::Trapped) } else { stored(guest, number) }
}

/// Whether a key exists. This costs nothing if the guest has just looked it up.
fn exists(guest: &mut Guest<'_>, table: Table, key: &WasmList<u8>) -> Called<bool> {
    let looked_up = guest.data_mut().looked_up.take();
    match looked_up {
        Some((known, bytes, found)) if known == table && bytes == key.as_le_slice(&*guest) => Ok(found),
        Some(_) | None => Ok(find(guest, table, key)?.is_some()),
    }
}

type IndexChange = fn(&mut Transaction, Table, &[u8]) -> Result<(), StoreError>;

fn change_index(mut guest: Guest<'_>, index: Table, key: &WasmList<u8>, change: IndexChange) -> Called<()> {
    guest.data_mut().looked_up = None;
    charge(&mut guest, price::INDEX, key.len())?;
    writing(guest, |guest, transaction| change(transaction, index, key.as_le_slice(guest)))
}

fn count(mut guest: Guest<'_>, number: u32) -> Called<(u64,)> {
    let Some(index) = stored(&mut guest, number)?.index else { return stop(guest, Failure::Trapped) };
    charge(&mut guest, price::FOUND, 0)?;
    match index::count(&guest.data().tables, index) {
        Ok(count) => Ok((count,)),
        Err(error) => stop(guest, error),
    }
}

fn list_keys(mut guest: Guest<'_>, number: u32, position: u64, limit: u32) -> Called<((Vec<u8>, Option<u64>),)> {
    let Some(index) = stored(&mut guest, number)?.index else { return stop(guest, Failure::Trapped) };
    let limit = affordable(&guest, limit)?;
    let listing = match index::list_keys(&guest.data().tables, index, position, limit) {
        Ok(listing) => listing,
        Err(error) => return stop(guest, error),
    };
    charge(&mut guest, price::SCAN + listing.records as u64 * price::RECORD, listing.packed.len())?;
    Ok(((listing.packed, listing.next),))
}

/// Looks up a key and charges fuel for it.
fn find(guest: &mut Guest<'_>, table: Table, key: &WasmList<u8>) -> Called<Option<Bytes>> {
    let key_bytes = key.as_le_slice(&*guest);
    if key_bytes.len() > KEY_BYTES_MAX {
        // No such key can exist, and the store need not support it.
        charge(guest, price::ABSENT, key.len())?;
        return Ok(None);
    }
    let found = match guest.data().tables.get(table, key_bytes) {
        Ok(found) => found,
        Err(error) => return stop(guest, error),
    };
    let price = match &found {
        _ if is_written(guest, table, key) => price::WRITTEN,
        Some(_) => price::FOUND,
        None => price::ABSENT,
    };
    charge(guest, price, key.len() + found.as_ref().map_or(0, Bytes::len))?;
    Ok(found)
}

fn put(mut guest: Guest<'_>, table: Table, key: &WasmList<u8>, value: &WasmList<u8>) -> Called<()> {
    if key.len() > KEY_BYTES_MAX || value.len() > VALUE_BYTES_MAX {
        return stop(guest, Failure::TooLarge);
    }
    let price = if is_written(&guest, table, key) { price::WRITTEN } else { price::WRITE };
    charge(&mut guest, price, key.len() + value.len())?;
    writing(guest, |guest, transaction| {
        transaction.put(table, key.as_le_slice(guest), Bytes::copy_from_slice(value.as_le_slice(guest)))
    })
}

fn delete(mut guest: Guest<'_>, table: Table, key: &WasmList<u8>) -> Called<(bool,)> {
    if guest.data().phase != Phase::Apply {
        return stop(guest, Failure::ReadOnly);
    }
    if guest.data().is_level_zero {
        charge(&mut guest, price::WRITE, key.len())?;
        return writing(guest, |guest, transaction| Ok((transaction.delete(table, key.as_le_slice(guest))?,)));
    }
    let found = find(&mut guest, table, key)?.is_some();
    if found {
        remove(guest, table, key)?;
    }
    Ok((found,))
}

fn remove(mut guest: Guest<'_>, table: Table, key: &WasmList<u8>) -> Called<()> {
    if key.len() > KEY_BYTES_MAX {
        return stop(guest, Failure::TooLarge);
    }
    let price = if is_written(&guest, table, key) { price::WRITTEN } else { price::WRITE };
    charge(&mut guest, price, key.len())?;
    writing(guest, |guest, transaction| transaction.remove(table, key.as_le_slice(guest)))
}

/// Whether the current entry has written or removed this key.
fn is_written(guest: &Guest<'_>, table: Table, key: &WasmList<u8>) -> bool {
    match &guest.data().tables {
        Tables::Transaction(transaction) => transaction.is_written(table, key.as_le_slice(guest)),
        Tables::Closed | Tables::View(_) => false,
    }
}

/// Calls `write` with the transaction and the guest's memory, if the current call is allowed to
/// write.
pub(super) fn writing<T>(
    mut guest: Guest<'_>,
    write: impl FnOnce(&Guest<'_>, &mut Transaction) -> Result<T, StoreError>,
) -> Called<T> {
    match guest.data().phase {
        Phase::Apply => {}
        Phase::Describe | Phase::Open | Phase::Query => return stop(guest, Failure::ReadOnly),
    }
    // The transaction is moved out temporarily, because keys and values are read from the memory of
    // the same store.
    let Tables::Transaction(mut transaction) = std::mem::take(&mut guest.data_mut().tables) else {
        panic!("an apply runs on a transaction");
    };
    let written = write(&guest, &mut transaction);
    let command_bytes = transaction.command_bytes();
    guest.data_mut().tables = Tables::Transaction(transaction);
    let bytes_max = if guest.data().is_level_zero { level_zero::WRITE_BYTES_MAX } else { ENTRY_WRITE_BYTES_MAX };
    match written {
        Ok(_) if command_bytes > bytes_max => stop(guest, Failure::TooLarge),
        Ok(answer) => Ok(answer),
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
    let limit = if is_level_zero { *limit as usize } else { affordable(guest, *limit)? };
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
fn affordable(guest: &Guest<'_>, limit: u32) -> Called<usize> {
    let affordable = guest.get_fuel()? / price::RECORD + 1;
    Ok(usize::try_from(affordable.min(limit.into())).unwrap_or(usize::MAX))
}
