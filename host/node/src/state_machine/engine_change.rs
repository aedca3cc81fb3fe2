//! Changes of the engine that the cluster can reverse. `outboard_wire::engine_change` describes the
//! replicated record of a change.
//!
//! While a change is in progress, one engine is active and the other is the *standby*. If they use
//! different tables, the changes of every entry are also converted for the standby (*mirrored*). So
//! the cluster can switch in either direction at any index.
//!
//! - Before the switch, the new engine is the standby. If a record cannot be converted, the change
//!   is cancelled, and clients notice nothing.
//! - After the switch, the old engine is the standby. If the new engine fails to run a command that
//!   the old one can run, the client gets the reply of the old one, which becomes active again with
//!   the same entry.
//!
//! Invariant: until a change ends or cannot be reversed any more, the tables of the standby are
//! always those that a conversion of the active tables would yield.

use super::StateMachine;
use super::batch::Batch;
use super::garbage::FIRST_GARBAGE;
use crate::control::{ActiveEngine, Chain, UpgradeStep};
use crate::error::Halt;
use crate::trial::Comparison;
use bytes::Bytes;
use outboard_sandbox::{Applier, Call, Component, Converter, Moment, TableMap, TransactionOutcome};
use outboard_store::{Change, Table, Transaction};
use outboard_wire::client::{Response, Upgraded, engine_title};
use outboard_wire::command::{Conversion, EngineRecord, Upgrade};
use outboard_wire::context::{name, words};
use outboard_wire::engine_change::{ChangeEnd, ChangeSide, CopyProgress, EngineChange, LogMoment};
use outboard_wire::limits::{CONVERT_BYTES_MAX, CONVERT_RECORDS_MAX};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

/// Maximum size of the changes of one entry that are converted for the standby engine, in bytes. An
/// entry that changes more ends the change, or the possibility to reverse it.
const MIRROR_BYTES_MAX: usize = 64 << 20;
/// Maximum number of conversions for one entry. Beyond it, the same happens.
const MIRROR_CALLS_MAX: usize = 1024;
/// The highest number of a table without an index. Tables with an index follow after the indexes.
const LAST_PLAIN_TABLE: u32 = (1 << 31) - 1;

/// What a node needs for the standby engine of a change.
pub(super) struct Standby {
    component: Arc<Component>,
    /// Converts changes into its tables; `None` if both engines use the same tables.
    mirror: Option<(Converter, Conversion)>,
}

impl StateMachine {
    /// Switches to another engine if all conditions are met when the entry is applied, or begins to
    /// convert the tables for it. Otherwise the entry changes nothing, and the response has the
    /// reason.
    pub(super) fn upgrade(&mut self, at: Moment, upgrade: &Upgrade, txn: &mut Transaction) -> Result<Response, Halt> {
        let to = match self.control.plan_upgrade(upgrade) {
            Ok((to, UpgradeStep::Switch)) => to.clone(),
            // The sender repeats the request until the cluster can switch.
            Ok((_, UpgradeStep::Convert | UpgradeStep::Wait)) => return self.begin_change(at, upgrade, txn),
            Err(reason) => return Ok(Response::UpgradeRefused(reason)),
        };
        let began_us = (self.stopwatch)();
        let moment = LogMoment { index: at.index, time_ms: at.time_ms };
        let current = self.control.changes.current().filter(|change| change.switched.is_none());
        let mut change = match current {
            Some(change) => EngineChange::clone(change),
            None => self.change_in_place(moment, to),
        };
        if self.applied_state.format_level < 2 {
            // At that level, a change was not recorded, the engine was not opened first, and the
            // applied state had only the layout of the engine.
            let component = self.component_store.load(&change.to.engine.digest);
            let component = component.expect("the entry is applied only if it is available");
            let applier = Applier::new(self.component_store.sandbox(), component, change.to.generation);
            let layouts = [change.to.engine.layout.clone()].into();
            self.activate(&ChangeSide { layouts, ..change.to.clone() }, moment, applier);
            let from = change.from.engine;
            let to = change.to.engine;
            return Ok(Response::Upgraded(Box::new(Upgraded { from, to, index: at.index, pause_us: 0 })));
        }
        let applier = match self.open_engine(&change.to, txn)? {
            Ok(applier) => applier,
            Err(reason) => {
                // Without an end, every write would be converted for an engine that cannot run.
                if self.control.changes.current().is_some_and(|current| current.id == change.id) {
                    self.end_change(at, change.id, false, reason.clone(), txn)?;
                }
                return Ok(Response::UpgradeRefused(reason));
            }
        };
        self.keep_new_engine(moment, "another engine has replaced it", txn)?;
        change.switched = Some(moment);
        change.no_way_back = why_irreversible(&change);
        self.activate(&change.to, moment, applier);
        self.save_change(change.clone(), txn)?;
        let pause_us = (self.stopwatch)().saturating_sub(began_us);
        let EngineChange { from, to, .. } = change;
        let index = at.index;
        tracing::info!(from = %from.engine.digest, to = %to.engine.digest, index, pause_us, "engine switched");
        let upgraded = Upgraded { from: from.engine, to: to.engine, index: at.index, pause_us };
        Ok(Response::Upgraded(Box::new(upgraded)))
    }

    /// Begins a change: converts the tables if the new engine has another layout, and lets the
    /// nodes try it.
    pub(super) fn begin_change(
        &mut self,
        at: Moment,
        upgrade: &Upgrade,
        txn: &mut Transaction,
    ) -> Result<Response, Halt> {
        let (to, step) = match self.control.plan_upgrade(upgrade) {
            Ok((to, step)) => (to.clone(), step),
            Err(reason) => return Ok(Response::UpgradeRefused(reason)),
        };
        if self.control.changes.current().is_some_and(|change| change.switched.is_none()) {
            // Another request has begun the same change.
            return Ok(self.current_change());
        }
        let moment = LogMoment { index: at.index, time_ms: at.time_ms };
        self.keep_new_engine(moment, "another engine replaces it", txn)?;
        if step == UpgradeStep::Switch {
            let change = self.change_in_place(moment, to);
            self.save_change(change, txn)?;
            return Ok(self.current_change());
        }
        let generation = self.control.changes.new_generation(txn)?;
        let layouts = [to.layout.clone()].into();
        let change = EngineChange {
            id: at.index,
            began_ms: at.time_ms,
            from: self.active_side(),
            to: ChangeSide { engine: to, layouts, generation },
            copy: Some(CopyProgress { last: None, records: 0, slice: CONVERT_RECORDS_MAX, is_complete: false }),
            switched: None,
            no_way_back: None,
            ended: None,
        };
        tracing::info!(to = %change.to.engine.digest, index = at.index, "converting the tables for a new engine");
        self.save_change(change, txn)?;
        Ok(self.current_change())
    }

    /// The response to a client that waits for a conversion.
    pub(super) fn current_change(&self) -> Response {
        match self.control.changes.current() {
            Some(change) => Response::EngineConverting(change.progress(self.trial.records_total(change.id))),
            None => Response::UpgradeRefused("another upgrade came first".into()),
        }
    }

    /// Converts the next records for the standby engine.
    pub(super) fn convert_step(&mut self, at: Moment, id: u64, batch: &mut Batch) -> Result<Response, Halt> {
        let current = self.control.changes.current().filter(|change| change.id == id && !change.is_copied());
        let Some(mut change) = current.map(|change| EngineChange::clone(change)) else { return Ok(Response::Done) };
        let Some(Standby { mirror: Some((converter, conversion)), .. }) = &mut self.standby else {
            return Ok(Response::Done);
        };
        let copy = change.copy.as_mut().expect("a change without a copy is complete");
        let is_published = change.from.engine.publishes.is_some();
        let map = TableMap::load(change.from.generation, |table, key| batch.txn.get(table, key))?;
        let mut records = if is_published {
            let Some(applier) = &mut self.applier else { return Ok(Response::Done) };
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
            next_records(&batch.txn, change.from.generation, &map, copy)?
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
            renumber(&mut records, &map);
        }
        let converted = converter.convert(&mut batch.txn, conversion, &records)?;
        batch.fuel += converter.fuel_spent();
        match (converted, &records[..]) {
            (Ok(()), [_, ..]) => {
                copy.last = last;
                copy.records += records.len() as u64;
                copy.slice = (copy.slice * 2).min(CONVERT_RECORDS_MAX);
            }
            (Err(reason), [record]) => {
                let reason = name_record(record, &reason);
                return self.end_change(at, id, false, reason, &mut batch.txn);
            }
            // The step has no effect except that the next one converts fewer records.
            (Err(_), _) => copy.slice = (records.len() as u32 / 8).max(1),
            (Ok(()), []) => unreachable!("there are records"),
        }
        self.save_change(change, &mut batch.txn)?;
        Ok(Response::Done)
    }

    /// Ends a change: keeps the new engine for good, returns to the old one, or cancels the change
    /// if the cluster has not switched yet.
    pub(super) fn end_change(
        &mut self,
        at: Moment,
        id: u64,
        keeps_new: bool,
        reason: String,
        txn: &mut Transaction,
    ) -> Result<Response, Halt> {
        let began_us = (self.stopwatch)();
        let Some(change) = self.control.changes.current().filter(|change| change.id == id).cloned() else {
            return Ok(Response::UpgradeRefused("this change of the engine has already ended".into()));
        };
        let moment = LogMoment { index: at.index, time_ms: at.time_ms };
        let mut response = Response::Done;
        match change.switched {
            None if keeps_new => {
                return Ok(Response::UpgradeRefused("the cluster has not switched to the new engine yet".into()));
            }
            None => {}
            Some(_) if keeps_new => {}
            Some(_) => {
                if let Some(why) = &change.no_way_back {
                    let title = engine_title(&change.from.engine);
                    return Ok(Response::UpgradeRefused(format!("the cluster cannot return to {title}: {why}")));
                }
                if !self.runs(&change.from) {
                    // Control records of this entry must not be visible to the engine that opens.
                    match self.open_engine(&change.from, txn)? {
                        Ok(applier) => self.activate(&change.from, moment, applier),
                        Err(reason) => return Ok(Response::UpgradeRefused(reason)),
                    }
                }
                let from = change.to.engine.clone();
                let to = change.from.engine.clone();
                let pause_us = (self.stopwatch)().saturating_sub(began_us);
                let index = at.index;
                tracing::warn!(from = %from.digest, to = %to.digest, index, pause_us, "returned to the old engine");
                response = Response::Upgraded(Box::new(Upgraded { from, to, index: at.index, pause_us }));
            }
        }
        let ended = Some(ChangeEnd { at: moment, keeps_new, reason });
        self.save_change(EngineChange { ended, ..EngineChange::clone(&change) }, txn)?;
        Ok(response)
    }

    /// Runs commands on the active engine. If it fails, and the old engine of a change can run
    /// them, the result is that of the old engine. The cluster then returns to it: see
    /// [`StateMachine::after_command`].
    pub(super) fn run(&mut self, calls: &[Call<'_>], batch: &mut Batch) -> Result<Option<TransactionOutcome>, Halt> {
        let tried = self.try_new_engine(calls, batch);
        let Some(applier) = &mut self.applier else { return Ok(None) };
        let outcome = applier.transaction(&mut batch.txn, calls)?;
        batch.fuel += applier.fuel_spent();
        for (call, fuel) in calls.iter().zip(applier.fuel_by_command()) {
            self.command_costs.record(call.command, *fuel);
        }
        if let Some((change, tried)) = tried {
            let name = calls.first().map_or(&b""[..], |call| name(call.command));
            self.trial.record(change, name, compare(&outcome, tried));
        }
        let TransactionOutcome::Failed(place, failure) = &outcome else { return Ok(Some(outcome)) };
        let failure = applier.describe(*failure);
        let change = self.control.changes.current().filter(|change| change.is_reversible());
        let (Some(change), Some(standby)) = (change, &self.standby) else { return Ok(Some(outcome)) };
        let knows = |call: &Call<'_>| standby.component.find_in_engine(words(call.command)).is_some();
        if !calls.iter().all(knows) {
            return Ok(Some(outcome));
        }
        let sandbox = self.component_store.sandbox();
        let mut old = Applier::new(sandbox, standby.component.clone(), change.from.generation);
        let instead = old.transaction(&mut batch.txn, calls)?;
        batch.fuel += old.fuel_spent();
        if matches!(instead, TransactionOutcome::Failed(..)) {
            // The commands fail on both engines, so the new one is not to blame.
            return Ok(Some(outcome));
        }
        let name = calls.get(*place).map_or(&b""[..], |call| name(call.command));
        self.engine_failure = Some(format!("{} failed: {failure}", String::from_utf8_lossy(name).to_ascii_uppercase()));
        self.applier = Some(old);
        Ok(Some(instead))
    }

    /// Runs commands on the new engine of a change before the switch, if this node tries it and has
    /// time. Discards their writes. The inner error describes a failure.
    fn try_new_engine(&mut self, calls: &[Call<'_>], batch: &mut Batch) -> Option<(u64, Tried)> {
        let (change, component, generation) = self.candidate().filter(|_| self.trial.tries_writes())?;
        let began_us = (self.stopwatch)();
        let knows = |call: &Call<'_>| component.find_in_engine(words(call.command)).is_some();
        if !self.trial_time.is_left(change, began_us) || !calls.iter().all(knows) {
            return None;
        }
        let (_, applier) = match self.trial_applier.take().filter(|(tried, _)| *tried == change) {
            Some(applier) => self.trial_applier.insert(applier),
            None => {
                let applier = Applier::new(self.component_store.sandbox(), component, generation);
                self.trial_applier.insert((change, applier))
            }
        };
        // A fault of this machine says nothing about the engine.
        let outcome = applier.transaction(&mut batch.txn, calls).ok();
        batch.txn.rollback_command();
        applier.on_discarded();
        self.trial_time.spend((self.stopwatch)().saturating_sub(began_us));
        let tried = match outcome? {
            TransactionOutcome::Failed(_, failure) => Err(applier.describe(failure)),
            outcome @ (TransactionOutcome::Done(_) | TransactionOutcome::Rejected(..)) => Ok(outcome),
        };
        Some((change, tried))
    }

    /// The new engine of a change before the switch, if its tables are complete.
    pub(super) fn candidate(&self) -> Option<(u64, Arc<Component>, u32)> {
        let change = self.control.changes.current()?;
        let can_try = change.switched.is_none() && change.is_copied();
        let standby = self.standby.as_ref().filter(|_| can_try)?;
        Some((change.id, standby.component.clone(), change.to.generation))
    }

    /// Completes a return to the old engine that [`StateMachine::run`] has begun, and mirrors the
    /// changes of the entry. Keeps the writes of the entry.
    pub(super) fn after_command(&mut self, at: LogMoment, chain: &mut Chain, batch: &mut Batch) -> Result<(), Halt> {
        if let Some(reason) = self.engine_failure.take() {
            let change = self.control.changes.current().cloned().expect("a change is in progress");
            tracing::warn!(reason, "the new engine failed; returning to the old one");
            let applier = self.applier.take().expect("the old engine has run the command");
            self.activate(&change.from, at, applier);
            let ended = Some(ChangeEnd { at, keeps_new: false, reason });
            self.save_change(EngineChange { ended, ..EngineChange::clone(&change) }, &mut batch.txn)?;
            batch.control_changed = true;
        }
        let reported = self.applier.as_mut().map_or_else(|| Some(Vec::new()), Applier::take_reported);
        if TableMap::is_changed(&batch.txn, self.applied_state.generation) {
            self.garbage = FIRST_GARBAGE;
        }
        let changes = self.changes_to_mirror(&batch.txn, reported)?;
        chain.writes(&batch.txn);
        batch.txn.commit_command();
        let mirrored = match changes {
            Some(changes) if changes.is_empty() => return Ok(()),
            Some(mut changes) => {
                // A new record may get the key of a removed one.
                changes.sort_by_key(|change| change.after.is_some());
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
    fn changes_to_mirror(&self, txn: &Transaction, reported: Option<Vec<Change>>) -> Result<Option<Vec<Change>>, Halt> {
        let Some(Standby { mirror: Some(_), .. }) = &self.standby else { return Ok(Some(Vec::new())) };
        let Some(change) = self.control.changes.current() else { return Ok(Some(Vec::new())) };
        let generation = change.active().generation;
        let uncopied = change.copy.as_ref().filter(|copy| !copy.is_complete).map(|copy| &copy.last);
        let is_copied = |table: Table, key: &[u8]| match uncopied {
            None => true,
            Some(last) => last.as_ref().is_some_and(|(number, last)| (table.number(), key) <= (*number, &last[..])),
        };
        if change.active().engine.publishes.is_some() {
            let wanted = |change: &Change| is_copied(change.table, &change.key);
            return Ok(reported.map(|reported| combined(reported.into_iter().filter(wanted))));
        }
        if TableMap::is_changed(txn, generation) {
            return Ok(None);
        }
        let map = TableMap::load(generation, |table, key| txn.get(table, key))?;
        let is_wanted = |table: Table, key: &[u8]| {
            table.generation() == generation && map.number(table).is_some() && is_copied(table, key)
        };
        let mut changes = txn.command_changes(is_wanted, MIRROR_BYTES_MAX)?;
        changes.iter_mut().for_each(|changes| renumber(changes, &map));
        Ok(changes)
    }

    /// Converts changes for the standby engine. The inner error says which change cannot be
    /// converted.
    fn mirror(&mut self, changes: &[Change], chain: &mut Chain, batch: &mut Batch) -> Result<Result<(), String>, Halt> {
        let Some(Standby { mirror: Some((converter, conversion)), .. }) = &mut self.standby else { return Ok(Ok(())) };
        let mut convert = |changes: &[Change]| -> Result<Result<(), String>, Halt> {
            let converted = converter.convert(&mut batch.txn, conversion, changes)?;
            batch.fuel += converter.fuel_spent();
            chain.writes(&batch.txn);
            batch.txn.commit_command();
            Ok(converted)
        };
        let mut rest = changes;
        let mut length = CONVERT_RECORDS_MAX as usize;
        for _ in 0..MIRROR_CALLS_MAX {
            if rest.is_empty() {
                break;
            }
            let (part, others) = rest.split_at(part_length(rest).min(length));
            match (convert(part)?, part) {
                (Ok(()), _) => {
                    rest = others;
                    length = (length * 2).min(CONVERT_RECORDS_MAX as usize);
                }
                (Err(reason), [change]) => return Ok(Err(name_record(change, &reason))),
                (Err(_), _) => length = (part.len() / 8).max(1),
            }
        }
        if !rest.is_empty() {
            return Ok(Err("one command has changed too many records to convert them at once".to_owned()));
        }
        Ok(Ok(()))
    }

    /// A change to an engine that uses the tables of the active one.
    fn change_in_place(&self, at: LogMoment, to: EngineRecord) -> EngineChange {
        let mut from = self.active_side();
        // The tables may then have records of both layouts, also for the old engine.
        from.layouts.insert(to.layout.clone());
        let to = ChangeSide { engine: to, ..from.clone() };
        EngineChange {
            id: at.index,
            began_ms: at.time_ms,
            from,
            to,
            copy: None,
            switched: None,
            no_way_back: None,
            ended: None,
        }
    }

    fn active_side(&self) -> ChangeSide {
        let ActiveEngine { engine, layouts, .. } =
            self.applied_state.active.clone().expect("a change is valid only if an engine is active");
        ChangeSide { engine, layouts, generation: self.applied_state.generation }
    }

    /// Ends the current change, if the cluster has switched, because another one follows.
    fn keep_new_engine(&mut self, at: LogMoment, reason: &str, txn: &mut Transaction) -> Result<(), Halt> {
        if let Some(change) = self.control.changes.current().filter(|change| change.switched.is_some()).cloned() {
            let ended = Some(ChangeEnd { at, keeps_new: true, reason: reason.to_owned() });
            self.save_change(EngineChange { ended, ..EngineChange::clone(&change) }, txn)?;
        }
        Ok(())
    }

    /// Starts an engine on its tables. The inner error is the reason why it cannot open them. Must
    /// be called before the entry writes anything.
    fn open_engine(&self, side: &ChangeSide, txn: &mut Transaction) -> Result<Result<Applier, String>, Halt> {
        let digest = &side.engine.digest;
        let component = self.component_store.load(digest).expect("the entry is applied only if it is available");
        let mut applier = Applier::new(self.component_store.sandbox(), component, side.generation);
        Ok(match applier.open_now(txn)? {
            Ok(()) => Ok(applier),
            Err(failure) => {
                Err(format!("{} cannot open the tables: {}", engine_title(&side.engine), applier.describe(failure)))
            }
        })
    }

    fn runs(&self, side: &ChangeSide) -> bool {
        self.applied_state.active.as_ref().is_some_and(|active| active.engine.digest == side.engine.digest)
    }

    /// Makes an engine the active one.
    pub(super) fn activate(&mut self, side: &ChangeSide, at: LogMoment, applier: Applier) {
        let ChangeSide { engine, layouts, generation } = side.clone();
        let active = ActiveEngine { engine, since: at.index, layouts };
        self.applied_state.generation = generation;
        self.applied_state.active = Some(active.clone());
        self.control.active = Some(active);
        self.applier = Some(applier);
    }

    fn save_change(&mut self, change: EngineChange, txn: &mut Transaction) -> Result<(), Halt> {
        let progresses = self.control.changes.current().is_some_and(|current| {
            current.id == change.id && current.switched == change.switched && change.needs_standby()
        });
        self.control.changes.save(change, txn)?;
        if !progresses {
            self.standby = None;
            self.trial_applier = None;
            self.garbage = FIRST_GARBAGE;
            assert!(self.load_standby(), "a change begins only when the components are available");
        }
        Ok(())
    }

    /// Prepares the standby engine of the current change. Returns false if its component is
    /// missing.
    pub(super) fn load_standby(&mut self) -> bool {
        let Some(change) = self.control.changes.current().filter(|change| change.needs_standby()) else { return true };
        if self.standby.is_some() {
            return true;
        }
        let Some(component) = self.component_store.load(&change.standby().engine.digest) else { return false };
        if let Some(copy) = change.copy.as_ref().filter(|copy| !copy.is_complete)
            && change.from.engine.publishes.is_none()
        {
            // Most converted records have become one record.
            let total = self.store.records_estimate().saturating_sub(copy.records);
            self.trial.set_records_total(change.id, total);
        }
        let mirror = match change.conversion() {
            None => None,
            Some(conversion) => {
                let component = if change.active().engine.publishes_as(&conversion.target) {
                    None
                } else {
                    let digest = change.converter(&conversion).expect("a change without a conversion needs no standby");
                    let Some(component) = self.component_store.load(&digest) else { return false };
                    Some(component)
                };
                let generation = change.standby().generation;
                Some((Converter::new(self.component_store.sandbox(), component, generation), conversion))
            }
        };
        self.component_store.sandbox().prepare(&component);
        self.standby = Some(Standby { component, mirror });
        true
    }

    /// The old engine, if the cluster can return to it: its component, and the generation of its
    /// tables.
    pub(super) fn fallback(&self) -> Option<(u64, Arc<Component>, u32)> {
        let change = self.control.changes.current().filter(|change| change.is_reversible())?;
        Some((change.id, self.standby.as_ref()?.component.clone(), change.from.generation))
    }
}

/// The outcome of commands on a new engine, or how it has failed.
type Tried = Result<TransactionOutcome, String>;

/// Compares the outcomes of the same commands on the active engine and on the new one.
fn compare(active: &TransactionOutcome, new: Tried) -> Comparison {
    match (active, new) {
        (TransactionOutcome::Failed(..), _) => Comparison::Same,
        (_, Err(failure)) => Comparison::Failed(failure),
        (TransactionOutcome::Done(one), Ok(TransactionOutcome::Done(other)))
            if one.iter().map(|done| &done.reply).eq(other.iter().map(|done| &done.reply)) =>
        {
            Comparison::Same
        }
        (TransactionOutcome::Rejected(_, one), Ok(TransactionOutcome::Rejected(_, other))) if *one == other => {
            Comparison::Same
        }
        _ => Comparison::Different,
    }
}

/// Why the cluster will not be able to return to the old engine after the switch.
fn why_irreversible(change: &EngineChange) -> Option<String> {
    let from = &change.from.engine;
    let to = &change.to.engine;
    if change.shares_tables() {
        let reads = from.can_use(&to.layout);
        return (!reads).then(|| format!("it cannot read records with the layout {}", to.layout));
    }
    let back = Conversion { source: to.published_layout().clone(), target: from.layout.clone() };
    let is_possible = to.publishes_as(&from.layout) || change.converter(&back).is_some();
    (!is_possible).then(|| format!("no engine converts {} to {}", back.source, back.target))
}

/// Combines several changes of the same record into one.
fn combined(changes: impl Iterator<Item = Change>) -> Vec<Change> {
    let mut combined = BTreeMap::<(u32, Bytes), Change>::new();
    for change in changes {
        match combined.entry((change.table.number(), change.key.clone())) {
            Entry::Vacant(place) => drop(place.insert(change)),
            Entry::Occupied(mut earlier) => earlier.get_mut().after = change.after,
        }
    }
    combined.into_values().filter(|change| change.before != change.after).collect()
}

/// The next records to convert, as changes. They are at most as many as the progress says.
fn next_records(txn: &Transaction, generation: u32, map: &TableMap, copy: &CopyProgress) -> Result<Vec<Change>, Halt> {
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
    for range in map.record_ranges().into_iter().filter(|range| range.end > start && range.start < end) {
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

/// Replaces the places of tables by the numbers that their engine knows.
fn renumber(changes: &mut [Change], map: &TableMap) {
    for Change { table, .. } in changes {
        *table = Table::engine(table.generation(), map.number(*table).unwrap_or(table.number()));
    }
}

/// How many of the changes to convert with one call.
fn part_length(changes: &[Change]) -> usize {
    let mut bytes = 0;
    let fits = |change: &&Change| {
        let value = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
        bytes += change.key.len() + value(&change.before) + value(&change.after);
        bytes <= CONVERT_BYTES_MAX
    };
    changes.iter().take(CONVERT_RECORDS_MAX as usize).take_while(fits).count().max(1)
}

fn name_record(change: &Change, reason: &str) -> String {
    let key = &change.key[..change.key.len().min(64)];
    format!("the record {} of table {} cannot be converted: {reason}", key.escape_ascii(), change.table.number())
}
