//! Reads all records of the files into memory, if they may fit: after the tables are opened, and
//! after they have shrunk. Reading them in order takes a fraction of the time of a lookup for each,
//! so a node soon has its usual speed again.
//!
//! An error ends a load and is dropped, because lookups and the check of the files meet it too.

use std::ops::Range;

use super::Coverage;
use super::shard::{Content, OVERHEAD_BYTES};
use crate::{
    Table,
    disk::cursor::{self, Cursor},
    disk::tree::Tree,
    key::{self, Hashed, PREFIX_BYTES},
};

/// The files also have replaced records, so a load is tried if they are up to this many times as
/// large as the memory.
const GARBAGE_FACTOR: u64 = 3;
/// For the heads of long values, files are read that are up to this many times as large.
const HEADS_FACTOR: u64 = 32;
/// About what the head of a value and its key need, in bytes.
const HEAD_RECORD_BYTES: u64 = 96;
/// Size of the records that are added at a time, and of those in a step, in bytes.
const GROUP_BYTES: u64 = 32 << 10;
const STEP_BYTES: u64 = 16 << 20;

/// Starts loads and runs them.
#[derive(Default)]
pub(in crate::disk) struct Loader {
    /// The encoded keys that the running load has not reached.
    rest: Option<Range<Vec<u8>>>,
    /// Size of the files when they last did not fit, in bytes.
    too_large: Option<u64>,
    /// Whether all records were resident after the last load, and no eviction was noticed since.
    is_complete: bool,
}

impl Loader {
    /// Does the next step of a load. Returns false if none is due.
    pub(in crate::disk) fn step(&mut self, tree: &Tree) -> bool {
        let (resident, totals) = (&tree.resident, tree.runs().totals);
        let whole_bytes = totals.data_bytes + totals.records * OVERHEAD_BYTES;
        let head_bytes = (totals.records * HEAD_RECORD_BYTES).max(totals.data_bytes / HEADS_FACTOR);
        // A load of heads that fails in the end has read much, so it does not count on garbage.
        let bytes = whole_bytes.min(GARBAGE_FACTOR * head_bytes);
        if self.is_complete && resident.has(Coverage::Partial) {
            (self.is_complete, self.too_large) = (false, Some(bytes));
        }
        let bytes_max = self.too_large.map_or(GARBAGE_FACTOR * resident.capacity, |bytes| bytes / 4 * 3);
        if self.rest.is_none() && bytes < bytes_max && resident.change(Coverage::Partial, Coverage::Loading) {
            // These would take the space of values, and are not needed once all values are resident.
            resident.remove_all(|_, content| content == Content::Nothing);
            self.rest = Some(encoded(&(Table(0)..Table::LAST)));
        }
        let Some(rest) = &mut self.rest else { return false };
        if !load_some(tree, rest) {
            (self.rest, self.is_complete) = (None, finish(tree));
            self.too_large = (!self.is_complete).then_some(bytes);
        }
        true
    }
}

/// Replaces the resident records of these tables by what the files have, after a discard has left
/// little there. It must run on the thread of the [`Loader`].
pub(in crate::disk) fn reload(tree: &Tree, tables: &[Range<Table>]) {
    let was_complete = tree.resident.change(Coverage::Complete, Coverage::Loading);
    tree.resident.forget(tables, |epoch| tree.set_epoch(epoch));
    for mut rest in tables.iter().map(encoded) {
        while load_some(tree, &mut rest) {}
    }
    if was_complete {
        finish(tree);
    }
}

fn encoded(tables: &Range<Table>) -> Range<Vec<u8>> {
    tables.start.0.to_be_bytes().into()..tables.end.0.to_be_bytes().into()
}

/// Ends a load, and returns whether all records are resident.
fn finish(tree: &Tree) -> bool {
    tree.resident.measure();
    tree.resident.change(Coverage::Loading, Coverage::Complete)
}

/// Loads the first records of a range, and removes them from it. Returns false at its end, or if
/// the load has failed.
fn load_some(tree: &Tree, rest: &mut Range<Vec<u8>>) -> bool {
    if tree.resident.has(Coverage::Loading) && try_load_some(tree, rest).is_err() {
        tree.resident.set(Coverage::Partial);
    }
    tree.resident.has(Coverage::Loading) && !rest.is_empty()
}

fn try_load_some(tree: &Tree, rest: &mut Range<Vec<u8>>) -> lsm_tree::Result<()> {
    let (runs, epoch) = tree.runs_and_epoch();
    let Range { start, end } = rest.clone();
    let mut cursors: Vec<_> = runs.runs.iter().map(|run| Cursor::new(&run.files, &start)).collect::<Result<_, _>>()?;
    cursors.iter_mut().for_each(|cursor| cursor.end_before(Some(&end)));
    let mut records = cursor::merged(cursors);
    for _ in 0..STEP_BYTES / GROUP_BYTES {
        let (mut group, mut bytes) = (Vec::new(), 0);
        while bytes < GROUP_BYTES
            && let Some(record) = records.next().transpose()?
        {
            bytes += OVERHEAD_BYTES + (record.key.user_key.len() + record.value.len()) as u64;
            group.push(record);
        }
        let Some(last) = group.last() else {
            rest.start.clone_from(&end);
            break;
        };
        let values = group.iter().filter(|record| !record.is_tombstone() && record.key.user_key.len() >= PREFIX_BYTES);
        let values = values.map(|record| {
            let (table, key) = key::split(&record.key.user_key);
            (Hashed::new(table, key), Some(&record.value[..]))
        });
        if !tree.resident.load(values, epoch) {
            break;
        }
        rest.start = key::successor(&last.key.user_key).into();
    }
    Ok(())
}
