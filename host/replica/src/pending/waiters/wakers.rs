//! Learns which commands wake the clients at a key that they name. Only the engine knows that.

use outboard_state::command_costs::CostKey;
use outboard_state::state_machine::Wake;
use std::collections::{BTreeSet, VecDeque};

/// Maximum number of commands that are remembered, and of entries that are observed.
const REMEMBERED_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Wakers {
    /// The commands and scripts that have woken the key the last time.
    known: BTreeSet<CostKey>,
    /// The index, the command and the key of entries that are not applied yet.
    observed: VecDeque<(u64, CostKey, u64)>,
}

impl Wakers {
    /// The entry with this index names a key at which clients wait. Returns whether it is likely to
    /// wake them.
    pub(super) fn on_proposed(&mut self, index: u64, command: CostKey, key: u64) -> bool {
        if self.observed.len() < REMEMBERED_MAX {
            self.observed.push_back((index, command, key));
        }
        self.known.contains(&command)
    }

    /// The entries up to `applied` have had these wakes, which are in the order of their indexes.
    pub(super) fn on_applied(&mut self, applied: u64, wakes: &[(u64, Wake)]) {
        while let Some((index, command, named)) = self.observed.pop_front_if(|(index, ..)| *index <= applied) {
            let of_entry = &wakes[wakes.partition_point(|it| it.0 < index)..wakes.partition_point(|it| it.0 <= index)];
            if of_entry.iter().any(|(_, wake)| matches!(wake, Wake::Key { key, count: 1.. } if *key == named)) {
                if self.known.len() == REMEMBERED_MAX {
                    self.known.clear();
                }
                self.known.insert(command);
            } else {
                self.known.remove(&command);
            }
        }
    }
}
