//! Checks the conversion of what one entry has written.
//!
//! The entry's changes are undone in a nested transaction. If converting their counterparts then
//! makes the same changes again, the records still come back. This needs no temporary tables, and
//! also works for records that several others share, such as counters.

use super::{Direction, Exceptions};
use crate::error::Halt;
use bytes::Bytes;
use outboard_sandbox::copy_changes;
use outboard_store::{Change, MemoryStore, Store, Table, Transaction};
use outboard_wire::conversion_check::{Loss, LossKind, TableName};
use std::collections::BTreeMap;

/// Records that would be lost.
pub(crate) type Found = Vec<(TableName, Loss)>;

/// What an entry has changed in the tables of the active engine, and in those of the standby.
#[derive(Copy, Clone)]
pub(crate) struct Mirrored<'a> {
    pub(crate) active: &'a [Change],
    pub(crate) standby: &'a [Change],
}

/// The records of the old engine must come back as they are.
pub(crate) fn before_switch(
    txn: &mut Transaction,
    Mirrored { active: old, standby: new }: Mirrored<'_>,
    forward: &mut Direction,
    back: &mut Direction,
) -> Result<Found, Halt> {
    let came_back = instead_of(txn, old, back, new)?;
    let (came_back, error) = (came_back.as_deref().unwrap_or_default(), came_back.as_ref().err().map(String::as_str));
    let mut found = Vec::new();
    for ((table, key), (value, mut returned)) in paired(old, came_back) {
        let alone;
        if error.is_none() && forward.exceptions.judge(table, value, returned) == Some(LossKind::Missing) {
            alone = round_trip_alone((table, key, value), forward, back)?;
            returned = alone.as_deref();
        }
        let kind = forward.exceptions.judge(table, value, returned);
        found.extend(kind.map(|kind| (TableName(table), Loss::of(kind, key, error))));
    }
    Ok(found)
}

/// Without a conversion back, each record of the old engine must produce something.
pub(crate) fn before_one_way_switch(old: &[Change], forward: &mut Direction) -> Result<Found, Halt> {
    let mut txn = empty_tables();
    let mut found = Vec::new();
    for change in old.iter().filter(|change| change.after.is_some()) {
        if produces_nothing(forward, &mut txn, &Change { before: None, ..change.clone() })? {
            found.push((TableName(change.table.number()), Loss::of(LossKind::NotConverted, &change.key, None)));
        }
    }
    Ok(found)
}

/// The records of the new engine must exist again after a conversion back and forward. Their values
/// may differ, because fields that only the new layout has are lost. But then a second conversion
/// back must change nothing more, as it would if it swapped two fields.
pub(crate) fn after_switch(
    txn: &mut Transaction,
    Mirrored { active: new, standby: old }: Mirrored<'_>,
    forward: &mut Direction,
    back: &mut Direction,
) -> Result<Found, Halt> {
    let again = instead_of(txn, new, forward, old)?;
    let (again, error) = (again.as_deref().unwrap_or_default(), again.as_ref().err().map(String::as_str));
    let (mut found, mut changed) = (Vec::new(), None);
    for ((table, key), (value, returned)) in paired(new, again) {
        match back.exceptions.judge(table, value, returned) {
            Some(LossKind::Missing) => {
                if error.is_some() || round_trip_alone((table, key, value), back, forward)?.is_none() {
                    found.push((TableName(table), Loss::of(LossKind::Missing, key, error)));
                }
            }
            Some(_) if value.is_some() => _ = changed.get_or_insert((TableName(table), key)),
            Some(_) | None => {}
        }
    }
    if let Some((table, key)) = changed {
        let twice = instead_of(txn, old, back, again)?;
        if differences(old, twice.as_deref().unwrap_or_default(), &forward.exceptions).next().is_some() {
            found.push((table, Loss::of(LossKind::Changed, key, error.or(twice.as_ref().err().map(String::as_str)))));
        }
    }
    Ok(found)
}

/// Converts one record there and back on empty tables, and returns its value if it comes back. A
/// new record can change nothing on the other side, if it is merged into one that had its value as a
/// default.
pub(super) fn round_trip_alone(
    (table, key, value): (u32, &Bytes, Option<&[u8]>),
    there: &mut Direction,
    back: &mut Direction,
) -> Result<Option<Bytes>, Halt> {
    let table = Table::engine(back.generation, table);
    let record = Change { table, key: key.clone(), before: None, after: value.map(Bytes::copy_from_slice) };
    let mut txn = empty_tables();
    let converted = there.effect(&mut txn, &[record])?.unwrap_or_default();
    let returned = back.effect(&mut txn, &converted)?.unwrap_or_default();
    Ok(returned.into_iter().find(|found| (found.table, &found.key) == (table, key)).and_then(|found| found.after))
}

/// What the conversion of `source` would have changed instead of `made`, or its error.
fn instead_of(
    txn: &mut Transaction,
    made: &[Change],
    direction: &mut Direction,
    source: &[Change],
) -> Result<Result<Vec<Change>, String>, Halt> {
    if source.is_empty() {
        return Ok(Ok(Vec::new()));
    }
    let undo =
        |change: &Change| Change { before: change.after.clone(), after: change.before.clone(), ..change.clone() };
    txn.what_if(|txn| {
        copy_changes(txn, direction.generation, &made.iter().map(undo).collect::<Vec<_>>())?;
        txn.commit_command();
        direction.effect(txn, source)
    })
}

/// A record that counts as lost.
pub(crate) type Difference = (TableName, Bytes, LossKind);

/// Compares two sets of changes that were made to the same tables.
pub(crate) fn differences<'a>(
    expected: &'a [Change],
    found: &'a [Change],
    exceptions: &'a Exceptions,
) -> impl Iterator<Item = Difference> + 'a {
    paired(expected, found).into_iter().filter_map(|((table, key), (expected, found))| {
        exceptions.judge(table, expected, found).map(|kind| (TableName(table), key.clone(), kind))
    })
}

type Values<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

/// For each record that one of two sets of changes affects, its value after each of them.
fn paired<'a>(one: &'a [Change], other: &'a [Change]) -> BTreeMap<(u32, &'a Bytes), Values<'a>> {
    let mut values = BTreeMap::new();
    for Change { table, key, before, after } in one {
        values.insert((table.number(), key), (after.as_deref(), before.as_deref()));
    }
    for Change { table, key, before, after } in other {
        values.entry((table.number(), key)).or_insert((before.as_deref(), None)).1 = after.as_deref();
    }
    values
}

pub(super) fn empty_tables() -> Transaction {
    Transaction::new(MemoryStore::new().view())
}

/// Whether a conversion ignores a record although nothing declares that. `empty` stays empty.
pub(super) fn produces_nothing(
    forward: &mut Direction,
    empty: &mut Transaction,
    record: &Change,
) -> Result<bool, Halt> {
    if forward.exceptions.is_ignored(record.table.number()) {
        return Ok(false);
    }
    // The real conversion has succeeded, so after an error the record only needs others beside it.
    let is_ignored = forward.convert(empty, std::slice::from_ref(record))?.is_ok() && empty.command_bytes() == 0;
    empty.rollback_command();
    Ok(is_ignored)
}
