//! The tables that are in use, and the deletion of all others: those of earlier engines, and those
//! that an engine has cleared. These deletions are not part of the replicated state.

use super::StateMachine;
use crate::halt::Halt;
use outboard_sandbox::{TableMap, merged};
use outboard_store::{StoreError, Table, View};
use std::ops::Range;

/// The tables of these generations that are not garbage, in ascending order.
pub(super) fn used_tables(view: &dyn View, generations: &[u32]) -> Result<Vec<Range<Table>>, StoreError> {
    let mut used = Vec::new();
    for generation in generations {
        used.extend(TableMap::of(view, *generation)?.ranges());
    }
    // A generation can share tables with another one.
    Ok(merged(used))
}

impl StateMachine {
    /// The generations whose tables are in use.
    pub(super) fn generations(&self) -> Vec<u32> {
        let current = self.control.changes.current().filter(|change| change.needs_standby());
        let mut generations = vec![self.applied_state.generation];
        generations.extend(current.map(|change| change.standby().generation));
        generations.sort_unstable();
        generations.dedup();
        generations
    }

    /// Has the store remove the tables that are no longer used. Returns false if there are none.
    pub fn remove_garbage(&mut self) -> Result<bool, Halt> {
        if !std::mem::take(&mut self.may_have_garbage) {
            return Ok(false);
        }
        let view = self.store.view();
        let mut unused = Vec::new();
        let mut start = Table::engine(1, 0);
        let last = Table::engine(u32::MAX, 0);
        for used in used_tables(&*view, &self.generations())?.into_iter().chain([last..last]) {
            if view.clone().records_between((start, b""), used.start).next().transpose()?.is_some() {
                unused.push(start..used.start);
            }
            start = used.end;
        }
        if !unused.is_empty() {
            self.store.discard(&unused)?;
        }
        Ok(!unused.is_empty())
    }
}
