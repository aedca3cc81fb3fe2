//! The interface between host and guest: the names and types of `wit/engine.wit` in Rust, and the
//! host functions that a guest can import. They must match the WIT file. Admission checks every
//! component against them.
//!
//! The host supports every version of the contract that was published ([`Contract`]). Components of
//! an older version are translated here, so that no other module has to know about them.
//!
//! A host function never panics because of a guest's arguments. If it can't continue, it stores the
//! reason in [`Host::error`] and traps; the caller of the guest checks this field first.

use crate::host::{CHANGED_BYTES_MAX, Host, KEY_OVERHEAD, Phase, REPORTED_BYTES_MAX, Tables};
use crate::index;
use crate::level_zero;
use crate::limits::{INDEXED_KEY_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX, price};
use crate::outcome::{CallError, Failure, Moment};
use bytes::Bytes;
use outboard_store::{Change, StoreError, Table, Transaction};
use outboard_wire::command::{Conversion, Layout};
use outboard_wire::limits::ENTRY_WRITE_BYTES_MAX;
use wasmtime::component::{ComponentType, Lift, Linker, Lower, WasmList, WasmStr};
use wasmtime::{AsContextMut, Engine, StoreContextMut};

/// Prefix of the names of all our interfaces.
pub(crate) const PACKAGE: &str = "outboard:engine/";

/// A version of the contract.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Contract {
    /// Layouts had a number only, commands were lists of lists, and there were no conversions.
    V0_1,
    /// The version in `wit/engine.wit`.
    V0_2,
}

impl Contract {
    /// All versions, beginning with the newest.
    pub(crate) const ALL: [Contract; 2] = [Contract::V0_2, Contract::V0_1];

    /// The full name of an interface.
    pub(crate) fn interface(self, name: &str) -> String {
        let version = match self {
            Contract::V0_1 => "0.1.0",
            Contract::V0_2 => "0.2.0",
        };
        format!("{PACKAGE}{name}@{version}")
    }

    /// The interfaces with functions that a component can import.
    pub(crate) fn imports(self) -> [&'static str; 3] {
        match self {
            Contract::V0_1 => ["tables", "watch", "log"],
            Contract::V0_2 => ["tables", "changes", "log"],
        }
    }
}

pub(crate) type DescribeParams = ();
pub(crate) type DescribeResults = (WitManifest,);
pub(crate) type DescribeResultsV1 = (WitManifestV1,);
pub(crate) type OpenParams = ();
pub(crate) type OpenResults = ();
/// The name of a command and its arguments, packed into one buffer.
pub(crate) type CommandParams<'a> = (WitMoment, &'a [u8]);
pub(crate) type CommandParamsV1<'a> = (WitMoment, &'a [&'a [u8]]);
pub(crate) type CommandResults = (Result<Vec<u8>, String>,);
pub(crate) type ConvertParams<'a> = (WitLayoutRef<'a>, WitLayoutRef<'a>, &'a [WitChangeRef<'a>]);
pub(crate) type ConvertResults = (Result<(), String>,);
pub(crate) type RecordsParams<'a> = (Option<(u32, &'a [u8])>, u32);
pub(crate) type RecordsResults = (Vec<WitChange>,);

#[derive(Copy, Clone, ComponentType, Lower)]
#[component(record)]
pub(crate) struct WitMoment {
    index: u64,
    #[component(name = "time-ms")]
    time_ms: u64,
    seed: u64,
}

impl From<Moment> for WitMoment {
    fn from(Moment { index, time_ms, seed }: Moment) -> WitMoment {
        WitMoment { index, time_ms, seed }
    }
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitKeyPositions {
    pub(crate) first: u32,
    pub(crate) last: i32,
    pub(crate) step: u32,
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitCommandSpec {
    pub(crate) name: String,
    pub(crate) summary: String,
    pub(crate) writes: bool,
    #[component(name = "arguments-min")]
    pub(crate) arguments_min: u32,
    #[component(name = "arguments-max")]
    pub(crate) arguments_max: Option<u32>,
    pub(crate) keys: WitKeyPositions,
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitLayout {
    name: String,
    number: u32,
}

impl From<WitLayout> for Layout {
    fn from(WitLayout { name, number }: WitLayout) -> Layout {
        Layout { name, number }
    }
}

#[derive(Copy, Clone, ComponentType, Lower)]
#[component(record)]
pub(crate) struct WitLayoutRef<'a> {
    name: &'a str,
    number: u32,
}

impl<'a> From<&'a Layout> for WitLayoutRef<'a> {
    fn from(Layout { name, number }: &'a Layout) -> WitLayoutRef<'a> {
        WitLayoutRef { name, number: *number }
    }
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitConversion {
    source: WitLayout,
    target: WitLayout,
}

impl From<WitConversion> for Conversion {
    fn from(WitConversion { source, target }: WitConversion) -> Conversion {
        Conversion { source: source.into(), target: target.into() }
    }
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitManifest {
    pub(crate) name: String,
    pub(crate) version: String,
    pub(crate) layout: WitLayout,
    pub(crate) reads: Vec<WitLayout>,
    pub(crate) converts: Vec<WitConversion>,
    pub(crate) publishes: Option<WitLayout>,
    pub(crate) caches: bool,
    pub(crate) commands: Vec<WitCommandSpec>,
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitManifestV1 {
    name: String,
    version: String,
    schema: u32,
    #[component(name = "reads-schemas")]
    reads_schemas: Vec<u32>,
    caches: bool,
    commands: Vec<WitCommandSpec>,
}

impl From<WitManifestV1> for WitManifest {
    /// The layouts of such an engine are named after it.
    fn from(manifest: WitManifestV1) -> WitManifest {
        let WitManifestV1 { name, version, schema, reads_schemas, caches, commands } = manifest;
        let layout = |number| WitLayout { name: name.clone(), number };
        let reads = reads_schemas.into_iter().map(layout).collect();
        let layout = layout(schema);
        WitManifest { name, version, layout, reads, converts: Vec::new(), publishes: None, caches, commands }
    }
}

#[derive(Clone, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitChange {
    table: u32,
    key: Vec<u8>,
    before: Option<Vec<u8>>,
    after: Option<Vec<u8>>,
}

impl WitChange {
    /// The change in the tables of a generation, if an engine could make it there.
    pub(crate) fn checked(self, generation: u32) -> Option<Change> {
        let table = Table::engine(generation, self.table);
        let key_bytes_max = if index::of(table).is_some() { INDEXED_KEY_BYTES_MAX } else { KEY_BYTES_MAX };
        let fits = |value: &Option<Vec<u8>>| value.as_ref().is_none_or(|value| value.len() <= VALUE_BYTES_MAX);
        let is_valid =
            !index::is_index(table) && self.key.len() <= key_bytes_max && fits(&self.before) && fits(&self.after);
        let before = self.before.map(Bytes::from);
        let after = self.after.map(Bytes::from);
        is_valid.then(|| Change { table, key: self.key.into(), before, after })
    }
}

#[derive(Copy, Clone, ComponentType, Lower)]
#[component(record)]
pub(crate) struct WitChangeRef<'a> {
    table: u32,
    key: &'a [u8],
    before: Option<&'a [u8]>,
    after: Option<&'a [u8]>,
}

impl<'a> From<&'a Change> for WitChangeRef<'a> {
    fn from(Change { table, key, before, after }: &'a Change) -> WitChangeRef<'a> {
        WitChangeRef { table: table.number(), key, before: before.as_deref(), after: after.as_deref() }
    }
}

/// A record as components of the first contract receive it.
#[derive(Clone, ComponentType, Lower)]
#[component(record)]
struct WitPair {
    key: Vec<u8>,
    value: Vec<u8>,
}

#[derive(Copy, Clone, ComponentType, Lift)]
#[component(enum)]
#[repr(u8)]
#[expect(dead_code, reason = "wasmtime creates the values")]
enum WitLevel {
    #[component(name = "trace")]
    Trace,
    #[component(name = "debug")]
    Debug,
    #[component(name = "info")]
    Info,
    #[component(name = "warn")]
    Warn,
    #[component(name = "error")]
    Error,
}

/// Appends a byte string to a buffer of the type `packed`.
pub(crate) fn pack(part: &[u8], out: &mut Vec<u8>) {
    let length = u32::try_from(part.len()).expect("the limits keep every string below 4 GiB");
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(part);
}

/// The result of a host function. An error ends the guest; its reason is in [`Host::error`].
type Called<T> = wasmtime::Result<T>;
type Guest<'a> = StoreContextMut<'a, Host>;

/// Creates a linker with all functions that a component can import.
pub(crate) fn linker(engine: &Engine) -> wasmtime::Result<Linker<Host>> {
    let mut linker = Linker::new(engine);
    link_v0_1(&mut linker)?;
    link_v0_2(&mut linker)?;
    for contract in Contract::ALL {
        linker
            .instance(&contract.interface("log"))?
            .func_wrap("write", |guest: Guest<'_>, (level, message): (WitLevel, WasmStr)| {
                write(guest, level, &message)
            })?;
    }
    Ok(linker)
}

type ScanParams = (u32, WasmList<u8>, Option<WasmList<u8>>, u32, bool);

fn link_v0_1(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    let mut tables = linker.instance(&Contract::V0_1.interface("tables"))?;
    tables.func_wrap("get", |mut guest: Guest<'_>, (table, key): (u32, WasmList<u8>)| {
        let table = guest.data().table(table);
        Ok((find(&mut guest, table, &key)?.map(|value| value.to_vec()),))
    })?;
    tables.func_wrap("put", |guest: Guest<'_>, (table, key, value): (u32, WasmList<u8>, WasmList<u8>)| {
        let table = guest.data().table(table);
        put(guest, table, &key, &value)
    })?;
    tables.func_wrap("delete", |guest: Guest<'_>, (table, key): (u32, WasmList<u8>)| {
        let table = guest.data().table(table);
        delete(guest, table, &key)
    })?;
    tables.func_wrap("remove", |guest: Guest<'_>, (table, key): (u32, WasmList<u8>)| {
        let table = guest.data().table(table);
        remove(guest, table, &key)
    })?;
    tables.func_wrap("scan", |mut guest: Guest<'_>, params: ScanParams| {
        let table = guest.data().table(params.0);
        let page = scan(&mut guest, table, &params)?;
        Ok((page.iter().map(|(key, value)| WitPair { key: key.to_vec(), value: value.to_vec() }).collect::<Vec<_>>(),))
    })?;
    let mut watch = linker.instance(&Contract::V0_1.interface("watch"))?;
    watch.func_wrap("changed", |guest: Guest<'_>, (key,): (WasmList<u8>,)| report_key(guest, &key))
}

fn link_v0_2(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    let mut tables = linker.instance(&Contract::V0_2.interface("tables"))?;
    tables.func_wrap("get", |mut guest: Guest<'_>, (number, key): (u32, WasmList<u8>)| {
        let table = valid_table(&mut guest, number)?;
        let found = find(&mut guest, table, &key)?;
        if index::of(table).is_some() {
            let looked_up = (table, key.as_le_slice(&guest).to_vec(), found.is_some());
            guest.data_mut().looked_up = Some(looked_up);
        }
        Ok((found.map(Vec::from),))
    })?;
    tables.func_wrap("put", |mut guest: Guest<'_>, (number, key, value): (u32, WasmList<u8>, WasmList<u8>)| {
        let table = valid_table(&mut guest, number)?;
        let Some(index) = index::of(table) else { return put(guest, table, &key, &value) };
        if key.len() > INDEXED_KEY_BYTES_MAX {
            return stop(guest, Failure::TooLarge);
        }
        let is_new = !exists(&mut guest, table, &key)?;
        put(guest.as_context_mut(), table, &key, &value)?;
        if is_new { change_index(guest, index, &key, index::add) } else { Ok(()) }
    })?;
    tables.func_wrap("delete", |mut guest: Guest<'_>, (number, key): (u32, WasmList<u8>)| {
        let table = valid_table(&mut guest, number)?;
        let (found,) = delete(guest.as_context_mut(), table, &key)?;
        if let (true, Some(index)) = (found, index::of(table)) {
            change_index(guest, index, &key, index::remove)?;
        }
        Ok((found,))
    })?;
    tables.func_wrap("remove", |mut guest: Guest<'_>, (number, key): (u32, WasmList<u8>)| {
        let table = valid_table(&mut guest, number)?;
        let Some(index) = index::of(table) else { return remove(guest, table, &key) };
        if !exists(&mut guest, table, &key)? {
            // The count would become wrong.
            return stop(guest, Failure::Trapped);
        }
        remove(guest.as_context_mut(), table, &key)?;
        change_index(guest, index, &key, index::remove)
    })?;
    tables.func_wrap("scan", |mut guest: Guest<'_>, params: ScanParams| {
        let table = valid_table(&mut guest, params.0)?;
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
    })?;
    let mut changes = linker.instance(&Contract::V0_2.interface("changes"))?;
    changes.func_wrap("report-key", |guest: Guest<'_>, (key,): (WasmList<u8>,)| report_key(guest, &key))?;
    changes.func_wrap("report-record", |guest: Guest<'_>, (change,): (WitChange,)| report_record(guest, change))
}

/// The table with this number, if an engine can use it.
fn valid_table(guest: &mut Guest<'_>, number: u32) -> Called<Table> {
    let table = guest.data().table(number);
    if index::is_index(table) { stop(guest, Failure::Trapped) } else { Ok(table) }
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
    let Some(index) = index::of(guest.data().table(number)) else { return stop(guest, Failure::Trapped) };
    charge(&mut guest, price::FOUND, 0)?;
    match index::count(&guest.data().tables, index) {
        Ok(count) => Ok((count,)),
        Err(error) => stop(guest, error),
    }
}

fn list_keys(mut guest: Guest<'_>, number: u32, position: u64, limit: u32) -> Called<((Vec<u8>, Option<u64>),)> {
    let Some(index) = index::of(guest.data().table(number)) else { return stop(guest, Failure::Trapped) };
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
fn writing<T>(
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

/// Reports a changed key.
fn report_key(mut guest: Guest<'_>, key: &WasmList<u8>) -> Called<()> {
    match guest.data().phase {
        Phase::Apply => {}
        Phase::Describe | Phase::Open | Phase::Query => return stop(guest, Failure::ReadOnly),
    }
    charge(&mut guest, price::WRITTEN, key.len())?;
    let bytes = guest.data().changed.bytes + key.len() + KEY_OVERHEAD;
    guest.data_mut().changed.bytes = bytes;
    if bytes <= CHANGED_BYTES_MAX {
        let key = Bytes::copy_from_slice(key.as_le_slice(&guest));
        guest.data_mut().changed.keys.push(key);
    }
    Ok(())
}

/// Reports a change in the layout that the engine publishes. This costs the same whether or not the
/// tables are being converted, so that it does not affect outcomes.
fn report_record(mut guest: Guest<'_>, change: WitChange) -> Called<()> {
    if guest.data().phase != Phase::Apply {
        return stop(guest, Failure::ReadOnly);
    }
    let values = [&change.before, &change.after].into_iter().flatten().map(Vec::len).sum::<usize>();
    let bytes = change.key.len() + values;
    charge(&mut guest, price::WRITTEN, bytes)?;
    let generation = guest.data().generation;
    let Some(reported) = &mut guest.data_mut().reported else { return Ok(()) };
    let Some(change) = change.checked(generation) else { return stop(guest, Failure::Trapped) };
    reported.bytes += bytes + size_of::<Change>();
    if reported.bytes <= REPORTED_BYTES_MAX {
        reported.changes.push(change);
    } else {
        reported.changes = Vec::new();
    }
    Ok(())
}

fn write(mut guest: Guest<'_>, level: WitLevel, message: &WasmStr) -> Called<()> {
    // Decode the text in any case, so that an invalid string ends the guest even if the line is
    // dropped.
    let Ok(text) = message.to_str(&guest) else { return stop(guest, Failure::Trapped) };
    let line = cut(&text).to_owned();
    let bytes = text.len();
    charge(&mut guest, price::LOG, bytes)?;
    let host = guest.data_mut();
    if host.phase == Phase::Describe || matches!(level, WitLevel::Error) {
        host.log.last_line = Some(line.clone());
    }
    if !host.log.admits_a_line() {
        return Ok(());
    }
    let engine = &*host.engine;
    match (host.phase, level) {
        // Engines are not expected to log in `describe`. If it fails, the error has the last line.
        (Phase::Describe, _) => {}
        (_, WitLevel::Trace) => tracing::trace!(target: "outboard::engine", engine, "{line}"),
        (_, WitLevel::Debug) => tracing::debug!(target: "outboard::engine", engine, "{line}"),
        (_, WitLevel::Info) => tracing::info!(target: "outboard::engine", engine, "{line}"),
        (_, WitLevel::Warn) => tracing::warn!(target: "outboard::engine", engine, "{line}"),
        (_, WitLevel::Error) => tracing::error!(target: "outboard::engine", engine, "{line}"),
    }
    Ok(())
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(crate::limits::LOG_LINE_BYTES_MAX)]
}

/// Charges the fuel for a host call and for the bytes that it copies. The price depends only on the
/// tables and the command, so it is the same on every node. If there is too little fuel, the guest
/// ends.
fn charge(guest: &mut Guest<'_>, price: u64, bytes: usize) -> Called<()> {
    let price = price + u64::try_from(bytes).unwrap_or(u64::MAX) / price::BYTES_PER_FUEL;
    let price = if guest.data().is_level_zero { level_zero::price(bytes) } else { price };
    match guest.get_fuel()?.checked_sub(price) {
        Some(left) => guest.set_fuel(left),
        None => {
            guest.data_mut().error = Some(Failure::OutOfFuel.into());
            Err(ended())
        }
    }
}

fn stop<T>(mut guest: impl AsContextMut<Data = Host>, reason: impl Into<CallError>) -> Called<T> {
    guest.as_context_mut().data_mut().error = Some(reason.into());
    Err(ended())
}

fn ended() -> wasmtime::Error {
    wasmtime::Error::msg("ended by the host")
}
