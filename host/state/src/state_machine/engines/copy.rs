//! Converts the existing records for the new engine, one slice in each entry.

use super::entry::EngineEntry;
use super::error::{Answer, ChangeError};
use super::standby::unconvertible;
use crate::control::ChangeRefusal;
use crate::conversion::renumber;
use crate::halt::Halt;
use bytes::Bytes;
use outboard_sandbox::TableMap;
use outboard_store::{Change, Table, Transaction};
use outboard_wire::client::{Response, engine_title};
use outboard_wire::engine_change::{CopyProgress, EngineChange};
use outboard_wire::limits::{CONVERT_BYTES_MAX, CONVERT_RECORDS_MAX};

/// The highest number of a table without an index. Tables with an index follow after the indexes.
const LAST_PLAIN_TABLE: u32 = (1 << 31) - 1;

/// Converts the next records of the change `id`, or cancels it if that is impossible.
pub(crate) fn step(entry: &mut EngineEntry<'_>, id: u64) -> Answer {
    let Some(change) = entry.state.change().filter(|change| change.id == id && !change.is_copied()) else {
        return Ok(Response::Done);
    };
    let mut change = EngineChange::clone(change);
    match convert_slice(entry, &mut change) {
        Ok(()) => entry.save(change)?,
        Err(ChangeError::Refused(refusal)) => entry.save_end(false, refusal.to_string())?,
        Err(halt @ ChangeError::Halt(_)) => return Err(halt),
    }
    Ok(Response::Done)
}

/// Converts the next records, and notes the progress in `change`.
fn convert_slice(
    EngineEntry { state, engines, batch, .. }: &mut EngineEntry<'_>,
    change: &mut EngineChange,
) -> Result<(), ChangeError> {
    let mirror = engines.standby.as_mut().and_then(|standby| standby.forward()).expect("a copy has its own tables");
    let copy = change.copy.as_mut().expect("a change without a copy is complete");
    let is_published = change.from.engine.publishes.is_some();
    let map = TableMap::load(change.from.generation, |table, key| batch.txn.get(table, key))?;
    let mut records = if is_published {
        let applier = engines.active.as_mut().expect("a change is valid only if an engine is active");
        applier.set_limits(state.limits());
        let after = copy.last.as_ref().map(|(table, key)| (*table, &key[..]));
        let listed = applier.published_records(&mut batch.txn, after, copy.slice)?;
        batch.fuel += applier.fuel_spent();
        if listed.is_err() && copy.slice > 1 {
            copy.slice = (copy.slice / 8).max(1);
            return Ok(());
        }
        listed.map_err(|reason| ChangeRefusal::CannotList { engine: engine_title(&change.from.engine), reason })?
    } else {
        next_records(&batch.txn, &map, mirror.range, copy)?
    };
    let Some(last) = records.last().map(|last| (last.table.number(), last.key.clone())) else {
        match &copy.last {
            _ if is_published => copy.is_complete = true,
            Some((table, _)) if *table >= LAST_PLAIN_TABLE => copy.is_complete = true,
            Some(_) | None => copy.last = Some((LAST_PLAIN_TABLE, Bytes::new())),
        }
        return Ok(());
    };
    if !is_published {
        renumber(&mut records, &map, change.from.generation);
    }
    let converted = mirror.convert(&mut batch.txn, &records)?;
    batch.fuel += mirror.take_fuel();
    match (converted, &records[..]) {
        (Ok(()), _) => {
            copy.last = Some(last);
            copy.records += records.len() as u64;
            copy.slice = (copy.slice * 2).min(CONVERT_RECORDS_MAX);
        }
        (Err(reason), [record]) => return Err(unconvertible(mirror, record, reason).into()),
        // The step has no effect except that the next one converts fewer records.
        (Err(_), _) => copy.slice = (records.len() as u32 / 8).max(1),
    }
    Ok(())
}

/// The next records to convert, as changes. They are at most as many as the progress says.
fn next_records(
    txn: &Transaction,
    map: &TableMap,
    only: Option<u32>,
    copy: &CopyProgress,
) -> Result<Vec<Change>, Halt> {
    let generation = map.home();
    let (number, key) = copy.last.as_ref().map_or((0, &b""[..]), |(number, key)| (*number, key));
    let start = Table::engine(generation, number);
    let end = match number {
        0..LAST_PLAIN_TABLE => Table::engine(generation, 1 << 30),
        LAST_PLAIN_TABLE.. => Table::engine(generation + 1, 0),
    };
    // The last converted record may still exist. It comes first then, and must not use up the
    // limits.
    let last_bytes = txn.get(start, key)?.map_or(0, |value| size_of::<Table>() + key.len() + value.len());
    let is_new = |table: Table, found: &[u8]| copy.last.is_none() || (table, found) > (start, key);
    for range in map.record_ranges(only).into_iter().filter(|range| range.end > start && range.start < end) {
        let from = if range.start > start { (range.start, &b""[..]) } else { (start, key) };
        let records =
            txn.records_between(from, end.min(range.end), copy.slice as usize + 1, last_bytes + CONVERT_BYTES_MAX)?;
        let new = records.into_iter().filter(|(table, found, _)| is_new(*table, found)).take(copy.slice as usize);
        let new: Vec<_> =
            new.map(|(table, key, value)| Change { table, key, before: None, after: Some(value) }).collect();
        if !new.is_empty() {
            return Ok(new);
        }
    }
    Ok(Vec::new())
}
