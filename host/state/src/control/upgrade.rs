//! The conditions for an engine upgrade. They are checked twice. The leader checks them before it
//! proposes the entry, after it has applied its whole log, so that it can report a reason
//! immediately. Every node checks them again when it applies the entry; that result is decisive,
//! and the same on all nodes.

use super::{ActiveEngine, ChangeRefusal, Control};
use outboard_wire::client::engine_title;
use outboard_wire::command::{Conversion, Digest, EngineRecord, Layout, Upgrade};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::level::Feature;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What has to happen next to replace the active engine.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum UpgradeStep {
    /// The tables must be converted, and the conversion has not begun.
    Convert,
    /// The conversion or its check is in progress.
    Wait,
    /// The cluster can switch to the new engine.
    Switch,
}

impl Control {
    /// Returns the engine to upgrade to and the next step, or the reason why the upgrade is not
    /// possible.
    pub fn plan_upgrade(&self, upgrade: &Upgrade) -> Result<(&EngineRecord, UpgradeStep), ChangeRefusal> {
        let active = self.active.as_ref().ok_or(ChangeRefusal::NoEngine)?;
        if active.engine.digest != upgrade.from {
            return Err(ChangeRefusal::Replaced { engine: engine_title(&active.engine) });
        }
        let to = self.engine(&upgrade.to).ok_or(ChangeRefusal::UnknownEngine(upgrade.to))?;
        if to.digest == active.engine.digest {
            return Err(ChangeRefusal::AlreadyRunning { engine: engine_title(to) });
        }
        self.all_voters_ready(&upgrade.to)?;
        if let Some(change) = self.changes.current().filter(|change| change.switched.is_none()) {
            if change.to.engine.digest != to.digest {
                return Err(ChangeRefusal::OtherChange { engine: engine_title(&change.to.engine) });
            }
            let is_ready = change.is_copied() && !self.awaits_check(change);
            return Ok((to, if is_ready { UpgradeStep::Switch } else { UpgradeStep::Wait }));
        }
        if !self.has(Feature::NamedLayouts) {
            return takeover_by_number(active, to).map(|()| (to, UpgradeStep::Switch));
        }
        let mut layouts = active.layouts.iter().filter(|_| self.has(Feature::LayoutHistory));
        let conversion = Conversion { source: active.engine.layout.clone(), target: to.layout.clone() };
        let is_converted_by_active = active.engine.converts.contains(&conversion);
        let is_misread = |layout: &&Layout| !can_receive(to, layout, is_converted_by_active);
        if let Some(later) = layouts.find(|layout| layout.is_later_than(&active.engine.layout) && is_misread(layout)) {
            return Err(ChangeRefusal::UnknownLaterLayout { engine: engine_title(to), later: later.clone() });
        }
        takeover(active, to, self.format_level).map(|step| (to, step))
    }

    /// Whether a leader has yet to check all records of a change whose copy is complete. If both
    /// engines use the same tables, only timers may need that, and the change has checks then.
    pub fn awaits_check(&self, change: &EngineChange) -> bool {
        let checks = self.changes.checks(change.id);
        let is_needed = match change.shares_tables() {
            true => self.has(Feature::NamedLoss) && checks.is_some(),
            false => self.has(Feature::ConversionCheck) && change.is_copied(),
        };
        is_needed && change.switched.is_none() && checks.is_none_or(|checks| checks.census.is_none())
    }

    /// The change in progress, if the cluster may return to the old engine without an operator.
    pub fn lossless_way_back(&self) -> Option<&Arc<EngineChange>> {
        let change = self.changes.current().filter(|change| change.is_reversible())?;
        let is_lossless = self.changes.checks(change.id).is_none_or(|checks| match self.has(Feature::NamedLoss) {
            false => checks.rollback.forbidden().next().is_none(),
            true => checks.rollback.tables.is_empty(),
        });
        is_lossless.then_some(change)
    }

    fn all_voters_ready(&self, digest: &Digest) -> Result<(), ChangeRefusal> {
        let mut environment = None;
        for node in &self.voters {
            let readiness = self.readiness_of(digest, *node).ok_or(ChangeRefusal::NotReady(*node))?;
            if let Some(reason) = &readiness.refusal {
                return Err(ChangeRefusal::CannotRun { node: *node, reason: reason.clone() });
            }
            if *environment.get_or_insert(readiness.environment) != readiness.environment {
                return Err(ChangeRefusal::OtherSandbox(*node));
            }
        }
        Ok(())
    }
}

/// Whether an engine can get tables in which the active one has stored records of a later layout:
/// it knows that layout, or the active engine converts them to an unrelated one.
pub(crate) fn can_receive(engine: &EngineRecord, later: &Layout, is_converted_by_active: bool) -> bool {
    engine.can_use(later) || is_converted_by_active && engine.layout.base().name != later.base().name
}

/// The condition before format level 2, when layouts had only numbers. A log can still have such
/// entries.
fn takeover_by_number(active: &ActiveEngine, to: &EngineRecord) -> Result<(), ChangeRefusal> {
    let number = active.engine.layout.number;
    let reads = [&to.layout].into_iter().chain(&to.reads).any(|layout| layout.number == number);
    reads.then_some(()).ok_or_else(|| ChangeRefusal::UnknownVersion { engine: engine_title(to), number })
}

/// Whether the new engine can use the tables of the active one as they are, or needs converted
/// ones. A conversion is preferred if the active engine could not use the tables any more after the
/// new one has changed them.
pub(crate) fn takeover(active: &ActiveEngine, to: &EngineRecord, level: u8) -> Result<UpgradeStep, ChangeRefusal> {
    let unknown = active.layouts.iter().find(|layout| !to.can_use(layout));
    if unknown.is_none() && active.engine.can_use(&to.layout) {
        return Ok(UpgradeStep::Switch);
    }
    let conversion =
        Conversion { source: active.engine.layout_for(&active.layouts, to).clone(), target: to.layout.clone() };
    if active.engine.publishes_as(&to.layout)
        || to.converts.contains(&conversion)
        || active.engine.converts.contains(&conversion)
    {
        return Ok(UpgradeStep::Convert);
    }
    let (old, new) = (active.engine.on(active.layouts.clone()), to.on(BTreeSet::new()));
    let has_modules = Feature::Modules.is_in(level) && active.layouts.iter().all(|layout| to.can_use(&layout.base()));
    if has_modules && old.extension_conversion(&new).is_some() {
        return Ok(UpgradeStep::Convert);
    }
    match unknown {
        None => Ok(UpgradeStep::Switch),
        Some(_) if has_modules && let Some(why) = old.too_many_changes(&new) => Err(ChangeRefusal::SeveralModules(why)),
        Some(unknown) => Err(ChangeRefusal::UnknownLayout {
            engine: engine_title(to),
            writes: to.layout.clone(),
            unknown: unknown.clone(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::ActiveEngine;
    use outboard_raft::NodeId;
    use outboard_wire::command::EngineReadiness;

    fn layout(number: u32) -> Layout {
        Layout { name: "e".into(), number }
    }

    fn engine(byte: u8, number: u32, reads: &[u32]) -> EngineRecord {
        EngineRecord {
            digest: Digest([byte; 32]),
            name: "e".into(),
            version: "1.0.0".into(),
            layout: layout(number),
            reads: reads.iter().copied().map(layout).collect(),
            converts: vec![],
            publishes: None,
            bytes: 1,
        }
    }

    fn ready(node: u64, byte: u8) -> EngineReadiness {
        EngineReadiness { node, digest: Digest([byte; 32]), environment: 1, refusal: None }
    }

    /// Engine 1 runs on three voters; engine 2 is staged.
    fn control(next: EngineRecord, readiness: Vec<EngineReadiness>) -> Control {
        let running = engine(1, 1, &[]);
        Control {
            active: Some(ActiveEngine { engine: running.clone(), since: 1, layouts: [layout(1)].into() }),
            engines: [running, next].into_iter().map(|e| (e.digest, e)).collect(),
            readiness: readiness.into_iter().map(|v| ((v.digest, NodeId(v.node)), v)).collect(),
            voters: [1, 2, 3].map(NodeId).into(),
            format_level: 2,
            ..Control::default()
        }
    }

    fn asked(control: &Control, from: u8, to: u8) -> Result<UpgradeStep, String> {
        let planned = control.plan_upgrade(&Upgrade { from: Digest([from; 32]), to: Digest([to; 32]) });
        planned.map(|(_, step)| step).map_err(|refusal| refusal.to_string())
    }

    #[test]
    fn an_engine_that_all_voters_have_ready_and_that_reads_the_tables_may_take_over() {
        let readiness = vec![ready(1, 2), ready(2, 2), ready(3, 2)];
        assert_eq!(asked(&control(engine(2, 1, &[]), readiness.clone()), 1, 2), Ok(UpgradeStep::Switch));
        assert_eq!(asked(&control(engine(2, 2, &[1]), readiness), 1, 2), Ok(UpgradeStep::Switch));
    }

    #[test]
    fn an_upgrade_is_rejected_with_the_name_of_the_voter_that_is_not_ready() {
        let reason = |readiness| asked(&control(engine(2, 1, &[]), readiness), 1, 2).expect_err("must be refused");
        assert!(reason(vec![ready(1, 2), ready(3, 2)]).contains("n2 does not have the engine ready"));
        let refused = EngineReadiness { refusal: Some("no memory".into()), ..ready(3, 2) };
        assert!(reason(vec![ready(1, 2), ready(2, 2), refused]).contains("n3 cannot run the engine: no memory"));
        let other = EngineReadiness { environment: 2, ..ready(3, 2) };
        assert!(reason(vec![ready(1, 2), ready(2, 2), other]).contains("another version of the sandbox"));
    }

    #[test]
    fn an_upgrade_with_an_unreadable_layout_an_outdated_source_or_the_same_engine_is_rejected() {
        let readiness = vec![ready(1, 2), ready(2, 2), ready(3, 2)];
        let foreign = control(engine(2, 7, &[6]), readiness.clone());
        assert!(asked(&foreign, 1, 2).expect_err("layout").contains("can neither read nor convert e/1"));
        let fine = control(engine(2, 1, &[]), readiness);
        assert!(asked(&fine, 2, 2).expect_err("from").contains("another upgrade came first"));
        assert!(asked(&fine, 1, 1).expect_err("same").contains("is already running"));
        assert!(asked(&fine, 1, 9).expect_err("unknown").contains("no engine has a digest"));
    }

    #[test]
    fn an_engine_must_know_every_layout_of_which_the_tables_have_records() {
        let mut control = control(engine(2, 2, &[]), vec![ready(1, 2), ready(2, 2), ready(3, 2)]);
        let active = control.active.as_mut().expect("an engine is running");
        // The running engine reads 1 and writes 2.
        active.engine = EngineRecord { digest: Digest([1; 32]), ..engine(1, 2, &[1]) };
        active.layouts.insert(layout(2));
        assert!(asked(&control, 1, 2).expect_err("layout").contains("can neither read nor convert e/1"));
    }

    #[test]
    fn tables_are_converted_if_the_active_engine_could_not_use_them_after_the_switch() {
        let readiness = vec![ready(1, 2), ready(2, 2), ready(3, 2)];
        let converts = vec![Conversion { source: layout(1), target: layout(2) }];
        for reads in [&[][..], &[1]] {
            let next = EngineRecord { converts: converts.clone(), ..engine(2, 2, reads) };
            assert_eq!(asked(&control(next, readiness.clone()), 1, 2), Ok(UpgradeStep::Convert));
        }
        let same_layout = EngineRecord { converts, ..engine(2, 1, &[]) };
        assert_eq!(asked(&control(same_layout, readiness), 1, 2), Ok(UpgradeStep::Switch));
    }
}
