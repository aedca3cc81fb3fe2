//! Changes of the engine that the cluster can reverse. `outboard_wire::engine_change` describes the
//! replicated record of a change.
//!
//! While a change is in progress, one engine is active and the other is the *standby*. If they use
//! different tables, the changes of every entry are also converted for the standby (*mirrored*). So
//! the cluster can switch in either direction at any index.
//!
//! - Before the switch, the new engine is the standby. If a record cannot be converted or would not
//!   come back (`crate::conversion`), the change is cancelled, and clients notice nothing.
//! - After the switch, the old engine is the standby. If the new engine fails to run a command that
//!   the old one can run, the client gets the reply of the old one, which becomes active again with
//!   the same entry. The cluster never does that if it would lose anything.
//!
//! Invariant: until a change ends or cannot be reversed any more, the tables of the standby are
//! always those that a conversion of the active tables would yield.

use super::StateMachine;
use super::batch::Batch;
use crate::component_store::ComponentStore;
use crate::control::{ActiveEngine, Chain, DISK_IS_FULL, UpgradeStep};
use crate::conversion::Direction;
use crate::halt::Halt;
use crate::stranded::TimerCheck;
use outboard_sandbox::{Applier, Component, Moment};
use outboard_store::Transaction;
use outboard_wire::client::{Response, Upgraded, engine_title};
use outboard_wire::command::{EngineRecord, Upgrade};
use outboard_wire::engine_change::{ChangeEnd, ChangeSide, CopyProgress, EngineChange, LogMoment};
use outboard_wire::extension::share_unconverted;
use outboard_wire::level::Feature;
use outboard_wire::limits::CONVERT_RECORDS_MAX;
use outboard_wire::table_change::ChangeTables;
use std::sync::Arc;

/// What a node needs for the standby engine of a change.
pub(super) struct Standby {
    pub(super) component: Arc<Component>,
    /// Converts changes into its tables; `None` if both engines use the same tables.
    pub(super) mirror: Option<Direction>,
    /// Converts its records for the active engine, once a check has needed that.
    reverse: Option<Direction>,
    /// What the conversion covers, if it is described.
    tables: Option<ChangeTables>,
    /// Finds the timers that it would not run, once an entry has needed that.
    pub(super) timers: Option<TimerCheck>,
}

impl Standby {
    /// Whether the records of both engines differ, although they may have the same layout.
    pub(super) fn converts(&self, EngineChange { from, to, .. }: &EngineChange) -> bool {
        from.engine.published_layout() != to.engine.published_layout()
            || self.tables.as_ref().is_some_and(|tables| tables.is_automatic)
    }

    /// The conversion into the tables of the standby engine, and the opposite one if there is one
    /// whose result can be compared record by record. `None` if both engines use the same tables.
    pub(super) fn directions(
        &mut self,
        components: &ComponentStore,
        change: &EngineChange,
    ) -> Option<(&mut Direction, Option<&mut Direction>)> {
        let mirror = self.mirror.as_mut()?;
        if self.reverse.is_none() && [&change.from, &change.to].iter().all(|side| side.engine.publishes.is_none()) {
            // Entries are applied only while both components are in memory.
            self.reverse = Direction::load(components, change, self.tables.as_ref(), change.standby(), change.active());
        }
        Some((mirror, self.reverse.as_mut()))
    }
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
            None => match self.plan_tables(&to, false, txn)? {
                Ok((plan, tables))
                    if plan.findings.is_empty() && (tables.is_automatic || self.endangers_timers(&to, txn)?) =>
                {
                    return self.begin_change(at, upgrade, txn);
                }
                // The check before the switch finds what is wrong.
                Ok(_) | Err(_) => self.change_in_place(moment, to),
            },
        };
        if !self.applied_state.has(Feature::EngineChanges) {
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
        let opened = match self.check_switch(&change, txn)? {
            Ok(plan) => self.open_engine(&change.to, txn)?.map(|applier| (plan, applier)),
            Err(reason) => Err(reason),
        };
        let (plan, applier) = match opened {
            Ok(opened) => opened,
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
        let is_automatic = self.control.changes.tables(change.id).is_some_and(|tables| tables.is_automatic);
        change.no_way_back = why_irreversible(&change, is_automatic);
        self.keep_tables(&change, &plan, txn)?;
        self.interrupt_triggers(&change, change.to.generation, txn)?;
        self.activate(&change.to, moment, applier);
        self.save_change(change.clone(), txn)?;
        let pause_us = (self.stopwatch)().saturating_sub(began_us);
        let EngineChange { from, to, .. } = change;
        let index = at.index;
        tracing::info!(from = %from.engine.digest, to = %to.engine.digest, index, pause_us, "engine switched");
        let upgraded = Upgraded { from: from.engine, to: to.engine, index: at.index, pause_us };
        Ok(Response::Upgraded(Box::new(upgraded)))
    }

    /// Begins a change: converts the tables if the new engine has another layout or other types of
    /// rows, and lets the nodes try it.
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
        let converts = step != UpgradeStep::Switch;
        let tables = match self.plan_tables(&to, converts, txn)? {
            Ok((_, tables)) => ChangeTables { change: at.index, ..tables },
            Err(reason) => return Ok(Response::UpgradeRefused(reason)),
        };
        if tables.is_automatic && !self.applied_state.full_disks.is_empty() {
            return Ok(Response::UpgradeRefused(DISK_IS_FULL.into()));
        }
        self.keep_new_engine(moment, "another engine replaces it", txn)?;
        let mut change = self.change_in_place(moment, to);
        if !converts && !tables.is_automatic {
            if self.endangers_timers(&change.to.engine, txn)? {
                // There may be too many for one entry, so the leader checks them.
                self.control.changes.update_checks(change.id, txn, |_| ())?;
            }
            self.save_change(change, txn)?;
            return Ok(self.current_change());
        }
        change.to.generation = self.begin_tables(tables, txn)?;
        change.copy = Some(CopyProgress { last: None, records: 0, slice: CONVERT_RECORDS_MAX, is_complete: false });
        if converts {
            change.from = self.active_side();
            let (old, new) = (&change.from.layouts, &change.to.engine);
            let mut layouts = new.layouts_after_conversion(old);
            if self.applied_state.has(Feature::LayoutHistory) {
                // The conversion of an extension keeps the records of its base. A conversion back to
                // an earlier layout leaves no record that the new engine cannot use.
                let remains = |layout| !self.applied_state.has(Feature::NamedLoss) || new.can_use(layout);
                layouts.extend(old.iter().filter(|it| it.is_later_than(&new.layout) && remains(it)).cloned());
            }
            change.to.layouts = layouts;
            if self.applied_state.has(Feature::Modules) {
                share_unconverted(&mut change.from, &mut change.to);
            }
        }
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
                if let Some(why) = change.no_way_back.clone().or_else(|| self.rollback_refusal(id)) {
                    let title = engine_title(&change.from.engine);
                    return Ok(Response::UpgradeRefused(format!("the cluster cannot return to {title}: {why}")));
                }
                if !self.runs(&change.from) {
                    // Control records of this entry must not be visible to the engine that opens.
                    match self.open_engine(&change.from, txn)? {
                        Ok(applier) => self.activate(&change.from, moment, applier),
                        Err(reason) => return Ok(Response::UpgradeRefused(reason)),
                    }
                    self.interrupt_triggers(&change, change.from.generation, txn)?;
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
            self.interrupt_triggers(&change, change.from.generation, &mut batch.txn)?;
            self.activate(&change.from, at, applier);
            let ended = Some(ChangeEnd { at, keeps_new: false, reason });
            self.save_change(EngineChange { ended, ..EngineChange::clone(&change) }, &mut batch.txn)?;
            batch.control_changed = true;
        }
        for layout in std::mem::take(&mut batch.layouts) {
            self.on_later_layout(at, layout, batch)?;
        }
        self.mirror_entry(at, chain, batch)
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
        applier.set_limits(self.applied_state.allowance.limits());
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

    pub(super) fn save_change(&mut self, change: EngineChange, txn: &mut Transaction) -> Result<(), Halt> {
        let progresses = self.control.changes.current().is_some_and(|current| {
            current.id == change.id && current.switched == change.switched && change.needs_standby()
        });
        self.control.changes.save(change, txn)?;
        if !progresses {
            self.standby = None;
            self.trial_instance = None;
            self.may_have_garbage = true;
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
        let tables = self.control.changes.tables(change.id).cloned();
        if let Some(copy) = change.copy.as_ref().filter(|copy| !copy.is_complete)
            && change.from.engine.publishes.is_none()
            && tables.as_ref().is_none_or(|tables| tables.range.is_none())
        {
            // Most converted records have become one record.
            let total = self.store.records_estimate().saturating_sub(copy.records);
            self.trial.set_records_total(change.id, total);
        }
        let mut mirror = None;
        if !change.shares_tables() {
            mirror = Direction::load(&self.component_store, change, tables.as_ref(), change.active(), change.standby());
            if mirror.is_none() {
                return false;
            }
        }
        self.component_store.sandbox().prepare(&component);
        self.standby = Some(Standby { component, mirror, reverse: None, tables, timers: None });
        true
    }

    /// The old engine, if the cluster can return to it: its component, and the generation of its
    /// tables.
    pub(super) fn fallback(&self) -> Option<(u64, Arc<Component>, u32)> {
        let change = self.control.lossless_way_back()?;
        Some((change.id, self.standby.as_ref()?.component.clone(), change.from.generation))
    }
}

/// Why the cluster will not be able to return to the old engine after the switch.
fn why_irreversible(change: &EngineChange, is_automatic: bool) -> Option<String> {
    let from = &change.from.engine;
    let to = &change.to.engine;
    if change.shares_tables() || is_automatic {
        let reads = from.can_use(&to.layout);
        return (!reads).then(|| format!("it cannot read records with the layout {}", to.layout));
    }
    let back = change.to.conversion_to(&change.from);
    let is_possible = to.publishes_as(&from.layout) || change.converter(&back).is_some();
    (!is_possible).then(|| format!("no engine converts {} to {}", back.source, back.target))
}
