//! Keeps the tables of the standby engine up to date: converts the existing records step by step,
//! and converts (*mirrors*) and checks the changes of every entry.

use super::StateMachine;
use super::batch::Batch;
use super::checks::unchecked;
use crate::control::Chain;
use crate::conversion::writes::{self, Mirrored};
use crate::conversion::{
    Direction, MIRROR_CALLS_MAX, Unconverted, changed_records, combined, is_within, level_five, removals_first,
    renumber, way_back,
};
use crate::halt::Halt;
use bytes::Bytes;
use outboard_sandbox::{Applier, Moment, TableMap};
use outboard_store::{Change, Table, Transaction};
use outboard_wire::client::{Response, engine_title};
use outboard_wire::conversion_check::Losses;
use outboard_wire::engine_change::{ChangeEnd, CopyProgress, EngineChange, LogMoment};
use outboard_wire::level::Feature;
use outboard_wire::limits::{CONVERT_BYTES_MAX, CONVERT_RECORDS_MAX};

/// The highest number of a table without an index. Tables with an index follow after the indexes.
const LAST_PLAIN_TABLE: u32 = (1 << 31) - 1;

impl StateMachine {
    /// Converts the next records for the standby engine.
    pub(super) fn convert_step(&mut self, at: Moment, id: u64, batch: &mut Batch) -> Result<Response, Halt> {
        let current = self.control.changes.current().filter(|change| change.id == id && !change.is_copied());
        let Some(mut change) = current.map(|change| EngineChange::clone(change)) else { return Ok(Response::Done) };
        let Some(mirror) = self.standby.as_mut().and_then(|standby| standby.mirror.as_mut()) else {
            return Ok(Response::Done);
        };
        let copy = change.copy.as_mut().expect("a change without a copy is complete");
        let is_published = change.from.engine.publishes.is_some();
        let map = TableMap::load(change.from.generation, |table, key| batch.txn.get(table, key))?;
        let mut records = if is_published {
            let Some(applier) = &mut self.applier else { return Ok(Response::Done) };
            applier.set_limits(self.applied_state.allowance.limits_at(at.index));
            let after = copy.last.as_ref().map(|(table, key)| (*table, &key[..]));
            let listed = applier.published_records(&mut batch.txn, after, copy.slice)?;
            batch.fuel += applier.fuel_spent();
            match listed {
                Ok(records) => records,
                Err(_) if copy.slice > 1 => {
                    copy.slice = (copy.slice / 8).max(1);
                    self.save_change(change, &mut batch.txn)?;
                    return Ok(Response::Done);
                }
                Err(reason) => {
                    let reason = format!("{} cannot list its records: {reason}", engine_title(&change.from.engine));
                    return self.end_change(at, id, false, reason, &mut batch.txn);
                }
            }
        } else {
            next_records(&batch.txn, &map, mirror.range, copy)?
        };
        if records.is_empty() {
            match &copy.last {
                _ if is_published => copy.is_complete = true,
                Some((table, _)) if *table >= LAST_PLAIN_TABLE => copy.is_complete = true,
                Some(_) | None => copy.last = Some((LAST_PLAIN_TABLE, Bytes::new())),
            }
            self.save_change(change, &mut batch.txn)?;
            return Ok(Response::Done);
        }
        let last = records.last().map(|last| (last.table.number(), last.key.clone()));
        if !is_published {
            renumber(&mut records, &map, change.from.generation);
        }
        let converted = mirror.convert(&mut batch.txn, &records)?;
        batch.fuel += mirror.take_fuel();
        match (converted, &records[..]) {
            (Ok(()), [_, ..]) => {
                copy.last = last;
                copy.records += records.len() as u64;
                copy.slice = (copy.slice * 2).min(CONVERT_RECORDS_MAX);
            }
            (Err(reason), [record]) => {
                let reason = unconvertible(mirror, record, &reason);
                return self.end_change(at, id, false, reason, &mut batch.txn);
            }
            // The step has no effect except that the next one converts fewer records.
            (Err(_), _) => copy.slice = (records.len() as u32 / 8).max(1),
            (Ok(()), []) => unreachable!("there are records"),
        }
        self.save_change(change, &mut batch.txn)?;
        Ok(Response::Done)
    }

    /// Mirrors the changes of the entry, and keeps its writes.
    pub(super) fn mirror_entry(&mut self, at: LogMoment, chain: &mut Chain, batch: &mut Batch) -> Result<(), Halt> {
        let reported = self.applier.as_mut().map_or_else(|| Some(Vec::new()), Applier::take_reported);
        if TableMap::is_changed(&batch.txn, self.applied_state.generation) {
            self.may_have_garbage = true;
        }
        self.check_timers(batch)?;
        let changes = self.changes_to_mirror(&mut batch.txn, reported)?;
        chain.writes(&batch.txn);
        batch.txn.commit_command();
        let mirrored = match changes {
            Some(changes) if changes.is_empty() => return Ok(()),
            Some(mut changes) => {
                removals_first(&mut changes);
                self.mirror(&changes, chain, batch)?
            }
            None => Err("one command has changed too much data to convert it at once".to_owned()),
        };
        if let Err(reason) = mirrored {
            let current = self.control.changes.current().cloned().expect("a change is in progress");
            let mut change = EngineChange::clone(&current);
            if change.switched.is_some() {
                tracing::warn!("a write cannot be converted for the old engine, so the cluster cannot return to it");
                change.no_way_back = Some(format!("since entry {}, {reason}", at.index));
            } else {
                tracing::warn!("a write cannot be converted for the new engine, so the change is cancelled");
                change.ended = Some(ChangeEnd { at, keeps_new: false, reason });
            }
            self.save_change(change, &mut batch.txn)?;
            batch.control_changed = true;
            chain.writes(&batch.txn);
            batch.txn.commit_command();
        }
        Ok(())
    }

    /// The changes of the running entry that affect the tables of the standby engine; `None` if
    /// they are too large. `reported` are those that the active engine has reported, if it
    /// publishes its records.
    fn changes_to_mirror(
        &self,
        txn: &mut Transaction,
        reported: Option<Vec<Change>>,
    ) -> Result<Option<Vec<Change>>, Halt> {
        let mirror = self.standby.as_ref().and_then(|standby| standby.mirror.as_ref());
        let Some((change, mirror)) = self.control.changes.current().zip(mirror) else { return Ok(Some(Vec::new())) };
        let uncopied = change.copy.as_ref().filter(|copy| !copy.is_complete).map(|copy| &copy.last);
        let is_copied = |table: Table, key: &[u8]| match uncopied {
            None => true,
            Some(last) => last.as_ref().is_some_and(|(number, last)| (table.number(), key) <= (*number, &last[..])),
        };
        if change.active().engine.publishes.is_some() {
            let wanted = |change: &Change| is_copied(change.table, &change.key);
            return Ok(reported.map(|reported| combined(reported.into_iter().filter(wanted))));
        }
        let sides @ [active, _] = [change.active().generation, change.standby().generation];
        if TableMap::is_changed(txn, active) {
            // Tables that both engines share need no conversion, whatever happens to them.
            match mirror.range.filter(|_| self.applied_state.has(Feature::NamedLoss)) {
                Some(first) if TableMap::share_change(txn, sides, first)? => {}
                Some(_) | None => return Ok(None),
            }
        }
        changed_records(txn, active, |table, number, key| is_within(mirror.range, number) && is_copied(table, key))
    }

    /// Converts changes for the standby engine, and records what a switch to it would lose. The
    /// inner error says which change cannot be converted.
    fn mirror(&mut self, changes: &[Change], chain: &mut Chain, batch: &mut Batch) -> Result<Result<(), String>, Halt> {
        let change = self.control.changes.current().cloned().expect("only a change has a mirror");
        let standby = self.standby.as_mut().expect("there are changes to mirror");
        // If both engines describe their records in the same layout, the records stay as they are.
        let is_checked =
            self.applied_state.has(Feature::ConversionCheck) && change.is_copied() && standby.converts(&change);
        let (mirror, reverse) = standby.directions(&self.component_store, &change).expect("the tables differ");
        let reverse = reverse.filter(|_| is_checked);
        // Only some nodes have run the trial, which also converts.
        mirror.take_stuck();
        let mut effect = reverse.is_some().then(|| mirror.new_effect());
        let converted = mirror.convert_all(&mut batch.txn, changes, MIRROR_CALLS_MAX, |txn| {
            chain.writes(txn);
            effect.iter_mut().try_for_each(|effect| effect.add(txn))
        })?;
        batch.fuel += mirror.take_fuel();
        match converted {
            Ok(()) => {}
            Err(Unconverted::Change(at, error)) => return Ok(Err(unconvertible(mirror, &changes[at], &error))),
            Err(too_many) => return Ok(Err(too_many.into_text())),
        }
        let is_rollback = change.switched.is_some();
        let names_all = self.applied_state.has(Feature::NamedLoss);
        let mut is_stuck = false;
        let mut found = match reverse.zip(effect) {
            Some((reverse, effect)) => {
                reverse.take_stuck();
                let Some(standby) = effect.into_changes() else { return Ok(Err(Unconverted::TooMany.into_text())) };
                let mirrored = Mirrored { active: changes, standby: &standby };
                let found = match is_rollback {
                    true if names_all => {
                        let none = Losses::default();
                        let known = self.control.changes.checks(change.id).map_or(&none, |checks| &checks.rollback);
                        way_back::after_switch(&mut batch.txn, mirrored, [reverse, mirror], known)?
                    }
                    true => level_five::after_switch(&mut batch.txn, mirrored, reverse, mirror)?,
                    false => writes::before_switch(&mut batch.txn, mirrored, mirror, reverse, names_all)?,
                };
                batch.fuel += reverse.take_fuel();
                is_stuck = reverse.take_stuck();
                found
            }
            None if is_checked && !is_rollback => writes::before_one_way_switch(changes, mirror)?,
            None if is_checked && names_all => unchecked("records that an engine publishes cannot be compared"),
            None => Vec::new(),
        };
        batch.fuel += mirror.take_fuel();
        if is_stuck || mirror.take_stuck() {
            return Ok(Err(unconvertible(
                mirror,
                &changes[0],
                "checking it has used up all fuel, as a loop without end does",
            )));
        }
        if is_rollback {
            found.extend(writes::misplaced(changes, mirror));
        }
        self.record_losses(found, &[], batch)?;
        batch.txn.commit_command();
        Ok(Ok(()))
    }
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

fn unconvertible(direction: &Direction, Change { table, key, .. }: &Change, reason: &str) -> String {
    let in_bytes = || format!("the record {} of table {}", key[..key.len().min(64)].escape_ascii(), table.number());
    let record = direction.passage.source().show_record(table.number(), key).unwrap_or_else(in_bytes);
    format!("{record} cannot be converted: {reason}")
}
