//! The IDs of connections. They are unique in the cluster, so a command never takes one connection
//! for another. A restarted node repeats none, unless its IDs had run ahead of the clock.
//!
//! The last four decimal digits of an ID are the number of its node. The digits before them are the
//! time of the connection in milliseconds, or one more than in the previous ID. So a later connection
//! has a greater ID, as in Redis, and until 2054 an ID fits into a number of JavaScript or Lua.
//!
//! A node that is starting may not know its number. Its IDs then end in 0000, and count up from a
//! random time before the first release.

use crate::access::passwords::random;
use outboard_wire::limits::NODE_NUMBERS_MAX;

/// The beginning of 2026, in milliseconds since 1970.
const EPOCH_MS: u64 = 1_767_225_600_000;
/// The random beginnings are below this time since the epoch, in milliseconds.
const RANDOM_MS_MAX: u64 = 1 << 34;

/// Creates the IDs of one listener.
pub(crate) enum ClientIds {
    /// The listener is not part of a cluster, and counts from 1.
    Alone {
        last: u64,
    },
    InCluster {
        last_ms: u64,
    },
}

impl ClientIds {
    pub(crate) fn new(is_in_cluster: bool) -> ClientIds {
        if is_in_cluster {
            ClientIds::InCluster { last_ms: u64::from_le_bytes(random()) % RANDOM_MS_MAX }
        } else {
            ClientIds::Alone { last: 0 }
        }
    }

    /// Returns the next ID, given the number of the node or 0, and the milliseconds since 1970.
    pub(crate) fn next(&mut self, node: u64, now_ms: u64) -> u64 {
        match self {
            ClientIds::Alone { last } => {
                *last += 1;
                *last
            }
            ClientIds::InCluster { last_ms } => {
                let earliest_ms = if node == 0 { 0 } else { now_ms.saturating_sub(EPOCH_MS) };
                *last_ms = earliest_ms.max(*last_ms + 1);
                *last_ms * NODE_NUMBERS_MAX + node % NODE_NUMBERS_MAX
            }
        }
    }
}

/// Returns whether this node may have given a connection this ID.
pub(crate) fn may_be_of(id: u64, node: u64) -> bool {
    id >= NODE_NUMBERS_MAX && [0, node % NODE_NUMBERS_MAX].contains(&(id % NODE_NUMBERS_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const NOW_MS: u64 = 1_799_000_000_000;

    #[test]
    fn ids_rise_on_each_node_and_differ_between_nodes_and_their_runs() {
        let mut all = BTreeSet::new();
        for (node, run) in [1, 2, 9_999].into_iter().flat_map(|node| [(node, 0), (node, 1)]) {
            let mut ids = ClientIds::new(true);
            let mut last = 0;
            // The node learns its number late, and its clock stands still or steps back.
            for (known, elapsed_ms) in [(0, 0), (0, 0), (node, 5), (node, 5), (node, 1), (node, 900)] {
                let id = ids.next(known, NOW_MS + 1_000 * run + elapsed_ms);
                assert!(id > last && id < 1 << 53 && all.insert(id), "{id}");
                assert!(may_be_of(id, node));
                assert_eq!(may_be_of(id, 3), known == 0);
                last = id;
            }
        }
    }
}
