//! The standby engine of a change: converts the changes of an entry into its tables, and finds out
//! what a switch to it would lose.

use super::error::ChangeError;
use crate::component_store::ComponentStore;
use crate::control::{Chain, ChangeRefusal, FirstTimers};
use crate::conversion::writes::{self, Found, Mirrored};
use crate::conversion::{
    Direction, MIRROR_CALLS_MAX, Unconverted, changed_records, combined, is_within, level_five, way_back,
};
use crate::halt::Halt;
use crate::key_types::ReturnCheck;
use crate::state_machine::batch::Batch;
use crate::state_machine::replicated::Replicated;
use crate::stranded::{Judged, TimerCheck, TimerRunner};
use outboard_sandbox::{Component, TableMap};
use outboard_store::{Change, StoreError, Table, Transaction};
use outboard_wire::conversion_check::{Loss, LossKind, Losses, TableName};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::level::Feature;
use outboard_wire::table_change::ChangeTables;
use std::sync::Arc;

/// What a node needs for the standby engine of a change.
pub(super) struct Standby {
    component: Arc<Component>,
    components: ComponentStore,
    /// Converts changes into its tables; `None` if both engines use the same tables.
    forward: Option<Direction>,
    /// Converts its records for the active engine, once a check has needed that.
    reverse: Option<Direction>,
    /// What the conversion covers, if it is described.
    tables: Option<ChangeTables>,
    /// Finds the timers that it would not run, once an entry has needed that.
    timers: Option<TimerCheck>,
    keys: ReturnCheck,
}

impl Standby {
    /// Returns `None` if a component is missing.
    pub(super) fn load(
        components: &ComponentStore,
        change: &EngineChange,
        tables: Option<&ChangeTables>,
    ) -> Option<Standby> {
        let component = components.load(&change.standby().engine.digest)?;
        let forward = match change.shares_tables() {
            true => None,
            false => Some(Direction::load(components, change, tables, change.active(), change.standby())?),
        };
        components.sandbox().prepare(&component);
        Some(Standby {
            component,
            components: components.clone(),
            forward,
            reverse: None,
            tables: tables.cloned(),
            timers: None,
            keys: ReturnCheck::default(),
        })
    }

    pub(super) fn component(&self) -> &Arc<Component> {
        &self.component
    }

    /// The conversion into the tables of the standby engine, unless both engines use the same
    /// tables.
    pub(super) fn forward(&mut self) -> Option<&mut Direction> {
        self.forward.as_mut()
    }

    /// Whether the records of both engines differ, although they may have the same layout.
    pub(super) fn converts(&self, EngineChange { from, to, .. }: &EngineChange) -> bool {
        from.engine.published_layout() != to.engine.published_layout()
            || self.tables.as_ref().is_some_and(|tables| tables.is_automatic)
    }

    /// Like [`Standby::forward`], with the opposite conversion if there is one whose result can be
    /// compared record by record.
    pub(super) fn directions(&mut self, change: &EngineChange) -> Option<(&mut Direction, Option<&mut Direction>)> {
        let forward = self.forward.as_mut()?;
        if self.reverse.is_none() && [&change.from, &change.to].iter().all(|side| side.engine.publishes.is_none()) {
            // Entries are applied only while both components are in memory.
            self.reverse =
                Direction::load(&self.components, change, self.tables.as_ref(), change.standby(), change.active());
        }
        Some((forward, self.reverse.as_mut()))
    }

    /// Counts the timers of the running entry that the standby engine would not run.
    pub(super) fn check_timers(
        &mut self,
        active: &Component,
        change: &EngineChange,
        firsts: Option<&FirstTimers>,
        txn: &Transaction,
    ) -> Result<Judged, StoreError> {
        let check = self.timers.get_or_insert_with(|| {
            let is_back = change.switched.is_some();
            let check = TimerCheck::new(active, TimerRunner::of(&self.component), active.tables(), is_back);
            if is_back { check } else { check.only_stranded() }
        });
        // Before the switch, the leader counts too, so a timer stays counted when it has run.
        check.of_command(
            txn,
            change.active().generation,
            change.switched.map_or(u64::MAX, |switched| switched.index),
            firsts,
        )
    }

    /// All keys of modules' types that a rollback would lose, if the running entry has changed that.
    pub(super) fn check_keys(
        &mut self,
        active: &Arc<Component>,
        state: &Replicated,
        txn: &Transaction,
    ) -> Result<Option<Losses>, Halt> {
        let change =
            state.change().filter(|change| change.switched.is_some() && state.applied.has(Feature::ModuleData));
        let Some(change) = change else { return Ok(None) };
        let known = state.control.changes.checks(change.id).map(|checks| &checks.rollback);
        let is_switch = change.switched.is_some_and(|switched| switched.index == state.index());
        self.keys.of_command(
            (self.components.sandbox(), [active, &self.component]),
            (txn, change.to.generation),
            (known, is_switch),
        )
    }

    /// The changes of the running entry that affect the tables of the standby engine; `None` if
    /// they are too large. `reported` are those that the active engine has reported, if it
    /// publishes its records.
    pub(super) fn changes_to_mirror(
        &self,
        state: &Replicated,
        txn: &mut Transaction,
        reported: Option<Vec<Change>>,
    ) -> Result<Option<Vec<Change>>, Halt> {
        let Some((change, mirror)) = state.change().zip(self.forward.as_ref()) else { return Ok(Some(Vec::new())) };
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
            match mirror.range.filter(|_| state.applied.has(Feature::NamedLoss)) {
                Some(first) if TableMap::share_change(txn, sides, first)? => {}
                Some(_) | None => return Ok(None),
            }
        }
        changed_records(txn, active, |table, number, key| is_within(mirror.range, number) && is_copied(table, key))
    }

    /// Converts changes for the standby engine. Returns what a switch to it would lose of them.
    pub(super) fn mirror(
        &mut self,
        state: &Replicated,
        changes: &[Change],
        chain: &mut Chain,
        batch: &mut Batch,
    ) -> Result<Found, ChangeError> {
        let change = state.change().expect("only a change has a standby engine");
        // If both engines describe their records in the same layout, the records stay as they are.
        let is_checked = state.applied.has(Feature::ConversionCheck) && change.is_copied() && self.converts(change);
        let (mirror, reverse) = self.directions(change).expect("the tables differ");
        let reverse = reverse.filter(|_| is_checked);
        if state.applied.has(Feature::ModuleData) {
            mirror.passage.merge_entries();
        }
        // Only some nodes have run the trial, which also converts.
        mirror.take_stuck();
        let mut effect = reverse.is_some().then(|| mirror.new_effect());
        let converted = mirror.convert_all(&mut batch.txn, changes, MIRROR_CALLS_MAX, |txn| {
            chain.writes(txn);
            effect.iter_mut().try_for_each(|effect| effect.add(txn))
        })?;
        batch.fuel += mirror.take_fuel();
        converted.map_err(|unconverted| match unconverted {
            Unconverted::Change(at, error) => unconvertible(mirror, &changes[at], error),
            Unconverted::TooMany => ChangeRefusal::TooManyRecords,
        })?;
        let is_rollback = change.switched.is_some();
        let names_all = state.applied.has(Feature::NamedLoss);
        let mut is_stuck = false;
        let mut found = match reverse.zip(effect) {
            Some((reverse, effect)) => {
                reverse.take_stuck();
                let standby = effect.into_changes().ok_or(ChangeRefusal::TooManyRecords)?;
                let mirrored = Mirrored { active: changes, standby: &standby };
                let found = match is_rollback {
                    true if names_all => {
                        let none = Losses::default();
                        let known = state.control.changes.checks(change.id).map_or(&none, |checks| &checks.rollback);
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
            let reason = "checking it has used up all fuel, as a loop without end does";
            return Err(unconvertible(mirror, &changes[0], reason.to_owned()).into());
        }
        if is_rollback {
            found.extend(writes::misplaced(changes, mirror));
        }
        Ok(found)
    }
}

/// The loss that stands for writes which could not be checked.
pub(super) fn unchecked(why: &str) -> Found {
    vec![(TableName::OTHERS, Loss { records: 0, ..Loss::of(LossKind::Unexplained, b"", Some(why)) })]
}

pub(super) fn unconvertible(
    direction: &Direction,
    Change { table, key, .. }: &Change,
    reason: String,
) -> ChangeRefusal {
    let in_bytes = || format!("the record {} of table {}", key[..key.len().min(64)].escape_ascii(), table.number());
    let record = direction.passage.source().show_record(table.number(), key).unwrap_or_else(in_bytes);
    ChangeRefusal::Unconvertible { record, reason }
}
