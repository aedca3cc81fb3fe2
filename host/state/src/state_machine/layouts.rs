//! Later layouts, which an engine reports when it first stores a record that needs one. Until then,
//! an engine that does not know the layout can take over the tables.

use super::StateMachine;
use super::batch::Batch;
use crate::control::can_receive;
use crate::halt::Halt;
use outboard_wire::command::Layout;
use outboard_wire::engine_change::{ChangeEnd, EngineChange, LogMoment};

impl StateMachine {
    /// The current entry has stored a record of this layout.
    pub(super) fn on_later_layout(&mut self, at: LogMoment, layout: Layout, batch: &mut Batch) -> Result<(), Halt> {
        let active = self.applied_state.active.as_mut().expect("an engine has reported the layout");
        if !active.layouts.insert(layout.clone()) {
            return Ok(());
        }
        tracing::info!(%layout, index = at.index, "the tables now have records of a later layout");
        self.control.active = Some(active.clone());
        batch.control_changed = true;
        let Some(current) = self.control.changes.current().filter(|change| change.needs_standby()) else {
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
        self.save_change(change, &mut batch.txn)
    }
}
