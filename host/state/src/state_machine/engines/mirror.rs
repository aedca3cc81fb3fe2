//! What follows from the writes of every entry: a return to the old engine, records of a later
//! layout, and the same changes in the tables of the standby engine.

use super::checks::{check_timers_and_keys, record_losses};
use super::entry::EngineEntry;
use super::error::ChangeError;
use super::keys;
use super::triggers::Samples;
use crate::control::{Chain, ChangeRefusal, can_receive};
use crate::conversion::removals_first;
use crate::halt::Halt;
use outboard_sandbox::{Applier, TableMap};
use outboard_wire::command::Layout;
use outboard_wire::engine_change::{ChangeEnd, EngineChange};

/// Hashes and keeps the writes of the entry, and mirrors them. `failure` says how the new engine
/// has failed, if the old one has run the entry in its place.
pub(crate) fn keep_writes(entry: &mut EngineEntry<'_>, failure: Option<String>, chain: &mut Chain) -> Result<(), Halt> {
    if let Some(reason) = failure {
        tracing::warn!(reason, "the new engine failed; returning to the old one");
        let change = entry.state.change().cloned().expect("a change is in progress");
        let applier = entry.engines.active.take().expect("the old engine has run the command");
        keys::switch(entry, &change, true)?;
        // The command has written already, so the engines cannot take samples.
        entry.activate(&change, &change.from, applier, &Samples::default())?;
        entry.save_end(false, reason)?;
    }
    for layout in std::mem::take(&mut entry.batch.layouts) {
        on_later_layout(entry, layout)?;
    }
    let refusal = match keep_and_mirror(entry, chain) {
        Ok(()) => return Ok(()),
        Err(ChangeError::Halt(halt)) => return Err(halt),
        Err(ChangeError::Refused(refusal)) => refusal,
    };
    let change = EngineChange::clone(entry.state.change().expect("a change is in progress"));
    if change.switched.is_some() {
        tracing::warn!("a write cannot be converted for the old engine, so the cluster cannot return to it");
        entry
            .save(EngineChange { no_way_back: Some(format!("since entry {}, {refusal}", entry.at.index)), ..change })?;
    } else {
        tracing::warn!("a write cannot be converted for the new engine, so the change is cancelled");
        entry.save_end(false, refusal.to_string())?;
    }
    chain.writes(&entry.batch.txn);
    entry.batch.txn.commit_command();
    Ok(())
}

/// Keeps the writes of the entry, also if they cannot be converted for the standby engine.
fn keep_and_mirror(entry: &mut EngineEntry<'_>, chain: &mut Chain) -> Result<(), ChangeError> {
    let EngineEntry { state, engines, batch, .. } = entry;
    let reported = engines.active.as_mut().map_or_else(|| Some(Vec::new()), Applier::take_reported);
    engines.may_have_garbage |= TableMap::is_changed(&batch.txn, state.applied.generation);
    check_timers_and_keys(entry)?;
    let EngineEntry { state, engines, batch, .. } = entry;
    let changes =
        engines.standby.as_ref().map(|it| it.changes_to_mirror(state, &mut batch.txn, reported)).transpose()?;
    chain.writes(&batch.txn);
    batch.txn.commit_command();
    let Some((standby, changes)) = engines.standby.as_mut().zip(changes) else { return Ok(()) };
    let mut changes = changes.ok_or(ChangeRefusal::TooMuchData)?;
    if !changes.is_empty() {
        removals_first(&mut changes);
        let found = standby.mirror(state, &changes, chain, batch)?;
        record_losses(entry, found, &[])?;
        entry.batch.txn.commit_command();
    }
    Ok(())
}

/// The entry has stored a record of a later layout, which an engine reports when it first needs
/// one. Until then, an engine that does not know the layout can take over the tables.
fn on_later_layout(entry: &mut EngineEntry<'_>, layout: Layout) -> Result<(), Halt> {
    let (at, state) = (entry.at, &mut *entry.state);
    let active = state.applied.active.as_mut().expect("an engine has reported the layout");
    if !active.layouts.insert(layout.clone()) {
        return Ok(());
    }
    tracing::info!(%layout, index = at.index, "the tables now have records of a later layout");
    state.control.active = Some(active.clone());
    entry.batch.control_changed = true;
    let Some(current) = state.control.changes.current().filter(|change| change.needs_standby()) else {
        return Ok(());
    };
    let mut change = EngineChange::clone(current);
    let converter = change.conversion().and_then(|conversion| change.converter(&conversion));
    let is_known = can_receive(&change.standby().engine, &layout, converter == Some(active.engine.digest));
    for side in [&mut change.from, &mut change.to].into_iter().filter(|side| side.engine.can_use(&layout)) {
        side.layouts.insert(layout.clone());
    }
    let reason = format!("since entry {}, the tables have records of the layout {layout}", at.index);
    match (is_known, change.switched) {
        (true, _) => {}
        (false, Some(_)) => change.no_way_back = Some(format!("{reason}, which it cannot read")),
        (false, None) => {
            let reason = format!("{reason}, which the new engine cannot read");
            change.ended = Some(ChangeEnd { at, keeps_new: false, reason });
        }
    }
    entry.save(change)
}
