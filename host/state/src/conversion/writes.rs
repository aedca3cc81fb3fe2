//! Checks the conversion of what one entry has written.
//!
//! The entry's changes are undone in a nested transaction. If converting their counterparts then
//! makes the same changes again, the records still come back. This needs no temporary tables, and
//! also works for records that several others share, such as counters.

use super::round_trip::{Place, RoundTrip, empty_tables, produces_nothing};
use super::{Direction, Exceptions};
use crate::halt::Halt;
use bytes::Bytes;
use outboard_sandbox::copy_changes;
use outboard_store::{Change, Transaction};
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
    names_fields: bool,
) -> Result<Found, Halt> {
    let came_back = instead_of(txn, old, back, new)?;
    let mut trip = RoundTrip { there: forward, back };
    let came_back = match came_back {
        Ok(came_back) => came_back,
        Err(error) => return blame(&mut trip, old, &error),
    };
    let mut found = Found::default();
    for (place @ (table, key), (value, mut returned)) in paired(old, &came_back) {
        let alone;
        if let (Some(value), None) = (value, returned)
            && !trip.there.exceptions.is_ignored(table)
        {
            // A new record changes nothing if it is merged into one that had its value as a default.
            alone = trip.alone(place, value)?.unwrap_or_default();
            returned = alone.as_deref();
        }
        if let Some(loss) = trip.judge(place, value, returned)? {
            found.push(counted(old, place, loss));
            found.extend(trip.there.lost_fields(table, key, [value, returned]).filter(|_| names_fields));
        }
        if trip.is_stuck() {
            break;
        }
    }
    Ok(found)
}

/// Finds the records for which a round trip has this error. If none fails alone, it blames all.
pub(super) fn blame(trip: &mut RoundTrip<'_>, changes: &[Change], error: &str) -> Result<Found, Halt> {
    let lost = |change: &Change| {
        counted(changes, (change.table.number(), &change.key), Loss::of(LossKind::Missing, &change.key, Some(error)))
    };
    let mut found = Found::default();
    for change @ Change { table, key, after, .. } in changes {
        if let Some(value) = after.as_ref().filter(|_| !trip.is_stuck())
            && trip.alone((table.number(), key), value)?.is_err()
        {
            found.push(lost(change));
        }
    }
    if found.is_empty() {
        found.extend(changes.iter().map(lost));
    }
    found.retain(|(table, _)| !trip.there.exceptions.is_dropped(table.0));
    Ok(found)
}

/// Counts a record only when it is created, so that further writes do not count it again. `changes`
/// are those of the entry.
pub(super) fn counted(changes: &[Change], (table, key): Place<'_>, loss: Loss) -> (TableName, Loss) {
    // A search in many changes would take too long.
    let is_update = |change: &Change| (change.table.number(), &change.key) == (table, key) && change.before.is_some();
    let is_known = changes.len() <= 64 && changes.iter().any(is_update);
    (TableName(table), Loss { records: u64::from(!is_known), ..loss })
}

/// Without a conversion back, each record of the old engine must produce something.
pub(crate) fn before_one_way_switch(old: &[Change], forward: &mut Direction) -> Result<Found, Halt> {
    let mut txn = empty_tables();
    let mut found = Vec::new();
    for change in old.iter().filter(|change| change.after.is_some()) {
        if produces_nothing(forward, &mut txn, &Change { before: None, ..change.clone() })? {
            let loss = Loss::of(LossKind::NotConverted, &change.key, None);
            found.push(counted(old, (change.table.number(), &change.key), loss));
        }
        if forward.is_stuck {
            break;
        }
    }
    Ok(found)
}

/// The writes and removals that the old engine would not find or would misread, by the descriptions.
pub(crate) fn misplaced(new: &[Change], back: &Direction) -> Found {
    let lost = new.iter().filter_map(|Change { table, key, .. }| {
        let loss = Loss::of(LossKind::Missing, key, Some(back.passage.loss(table.number())?));
        Some(counted(new, (table.number(), key), loss))
    });
    lost.collect()
}

/// What the conversion of `source` would have changed instead of `made`, or its error.
pub(super) fn instead_of(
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
pub(super) fn paired<'a>(one: &'a [Change], other: &'a [Change]) -> BTreeMap<(u32, &'a Bytes), Values<'a>> {
    let mut values = BTreeMap::new();
    for Change { table, key, before, after } in one {
        values.insert((table.number(), key), (after.as_deref(), before.as_deref()));
    }
    for Change { table, key, before, after } in other {
        values.entry((table.number(), key)).or_insert((before.as_deref(), None)).1 = after.as_deref();
    }
    values
}
