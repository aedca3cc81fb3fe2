//! The IDs of connections. They are unique in the cluster, also across restarts, so a command never takes one
//! connection for another.
//!
//! The last four decimal digits of an ID are the number of its node. The node counts the digits before them. So a
//! later connection has a greater ID, as in Redis, and an ID fits into a number of JavaScript or Lua.
//!
//! A node that is starting may not know its number. Its IDs then end in 0000, and count up from a random number that
//! is below those of all nodes.

use crate::access::passwords::random;
use outboard_wire::limits::NODE_NUMBERS_MAX;

/// The random beginnings are below this number.
const RANDOM_MAX: u64 = 1 << 34;

/// Creates the IDs of one listener.
pub(crate) enum ClientIds {
    /// The listener is not part of a cluster, and counts from 1.
    Alone {
        last: u64,
    },
    InCluster {
        last_random: u64,
    },
}

impl ClientIds {
    pub(crate) fn new(is_in_cluster: bool) -> ClientIds {
        if is_in_cluster {
            ClientIds::InCluster { last_random: u64::from_le_bytes(random()) % RANDOM_MAX }
        } else {
            ClientIds::Alone { last: 0 }
        }
    }

    /// Returns the next ID, given the number of the node or 0, and the number that the node has for the connection.
    pub(crate) fn next(&mut self, node: u64, number: Option<u64>) -> u64 {
        match (self, number) {
            (ClientIds::Alone { last }, _) => {
                *last += 1;
                *last
            }
            (ClientIds::InCluster { .. }, Some(number)) if node != 0 => {
                number * NODE_NUMBERS_MAX + node % NODE_NUMBERS_MAX
            }
            (ClientIds::InCluster { last_random }, _) => {
                *last_random += 1;
                *last_random * NODE_NUMBERS_MAX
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

    const FIRST: u64 = 32_000_000_000;

    #[test]
    fn ids_rise_on_each_node_and_differ_between_nodes_and_their_runs() {
        let mut all = BTreeSet::new();
        for (node, run) in [1, 2, 9_999].into_iter().flat_map(|node| [(node, 0), (node, 1)]) {
            let mut ids = ClientIds::new(true);
            let mut last = 0;
            // The node learns its number late.
            for (known, count) in [(0, None), (0, Some(1)), (node, Some(2)), (node, Some(3))] {
                let id = ids.next(known, count.map(|count| FIRST + 1_000 * run + count));
                assert!(id > last && id < 1 << 53 && all.insert(id), "{id}");
                assert!(may_be_of(id, node));
                assert_eq!(may_be_of(id, 3), known == 0);
                last = id;
            }
        }
    }
}
