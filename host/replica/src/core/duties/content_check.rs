//! Compares the content of the tables between the nodes, one slice after the other.
//!
//! The leader proposes an entry that names the start of a slice. Each node hashes that slice as of
//! this entry (`state/src/control/content.rs`) and reports the hash with its state hashes.
//! `state_check` treats a difference like one of the hash chains. So a record that no command reads
//! is repaired too, whatever has changed it.
//!
//! The same hashes confirm a state that came from a snapshot (`state/src/control/origin.rs`): all
//! members must have the same hash for each slice, from the first to the last. While a copy waits
//! for that, the leader makes shorter pauses. They also shrink as the tables grow.

use crate::core::node::NodeState;
use outboard_raft::{Index, NodeId};
use outboard_state::control::content::{HashedSlice, RecordPosition};
use outboard_state::control::{Comparison, StateHashes};
use outboard_wire::level::Feature;
use outboard_wire::status::StateHash;
use std::collections::VecDeque;
use std::time::Duration;

/// Number of its newest hashes that a node reports. Nodes finish a slice at different times.
const SLICES_KEPT: usize = 4;
/// The pause between two slices is this part of the pause between the last slice and the first.
const SLICE_PAUSE_PART: u64 = 6;
/// The pause while a copy waits for its confirmation, in microseconds.
const CONFIRM_PAUSE_US: u64 = 1_000_000;
/// The same pause if a member has not reported the last hash, in microseconds.
const CONFIRM_LATE_US: u64 = 5_000_000;
/// Beyond this size of the tables, in bytes, the pauses shrink so that their sum stays the same.
const LARGE_TABLES_BYTES: u64 = 128 << 30;
/// They shrink only to this multiple of the time that a slice takes.
const PAUSE_FACTOR_MIN: u64 = 4;

/// This node's part in the comparison.
pub(crate) struct ContentCheck {
    pub(crate) hashes: StateHashes,
    /// The newest slices that this node has hashed, oldest first.
    slices: VecDeque<HashedSlice>,
    /// The node whose state this one has copied, until the copy is confirmed.
    copied_from: Option<NodeId>,
    /// All members had the same records before this position, in slices after `confirmed_at`.
    confirmed_upto: RecordPosition,
    /// Index of the last slice that counts for `confirmed_upto`.
    confirmed_at: u64,
    /// Index of the last snapshot. Slices of earlier entries belong to the tables before it.
    replaced_at: u64,
    /// When this node last proposed or finished a check, in microseconds.
    last_us: u64,
    /// Whether this node has proposed a check since it last finished one.
    is_proposed: bool,
    /// The time from this node's last proposal to its hash, in microseconds.
    took_us: u64,
    /// Pause after the last slice.
    pause: Duration,
}

impl ContentCheck {
    pub(crate) fn new(copied_from: Option<NodeId>, pause: Duration, now_us: u64) -> ContentCheck {
        ContentCheck {
            hashes: StateHashes::default(),
            slices: VecDeque::new(),
            copied_from,
            confirmed_upto: RecordPosition::FIRST,
            confirmed_at: 0,
            replaced_at: 0,
            last_us: now_us,
            is_proposed: false,
            took_us: 0,
            pause,
        }
    }

    /// A snapshot of the state at `index` has replaced the tables.
    pub(crate) fn on_replaced(&mut self, index: Index, copied_from: Option<NodeId>) {
        *self = ContentCheck { replaced_at: index.0, ..ContentCheck::new(copied_from, self.pause, self.last_us) };
    }

    pub(crate) fn copied_from(&self) -> Option<NodeId> {
        self.copied_from
    }

    /// Hashes for the peers.
    pub(crate) fn for_peers(&self) -> Vec<StateHash> {
        self.slices.iter().map(|slice| slice.hash).collect()
    }

    pub(crate) fn on_hashed(&mut self, slice: HashedSlice, now_us: u64) {
        if slice.hash.index <= self.replaced_at {
            return;
        }
        if self.is_proposed {
            self.took_us = now_us - self.last_us;
        }
        (self.last_us, self.is_proposed) = (now_us, false);
        self.hashes.on_applied(&[slice.hash]);
        self.slices.push_back(slice);
        if self.slices.len() > SLICES_KEPT {
            self.slices.pop_front();
        }
    }

    /// Returns the index of the last slice, if these peers have confirmed all of a copy just now.
    pub(crate) fn confirm(&mut self, peers: &[NodeId]) -> Option<Index> {
        self.copied_from?;
        for slice in &self.slices {
            let continues = slice.hash.index > self.confirmed_at && slice.start == self.confirmed_upto;
            let begins = slice.hash.index > self.confirmed_at && slice.start == RecordPosition::FIRST;
            if (continues || begins) && peers.iter().all(|peer| self.hashes.has_reported(*peer, slice.hash)) {
                let Some(next) = &slice.next else {
                    self.copied_from = None;
                    return Some(Index(slice.hash.index));
                };
                (self.confirmed_upto, self.confirmed_at) = (next.clone(), slice.hash.index);
            }
        }
        None
    }

    /// The pause before the next check, in microseconds. `awaited` are the peers, if a copy waits
    /// for its confirmation and can get it.
    fn pause_us(&self, awaited: Option<&[NodeId]>) -> u64 {
        let last = self.slices.back();
        let is_in_round = !self.is_proposed && last.is_some_and(|last| last.next.is_some());
        let round_us = u64::try_from(self.pause.as_micros()).unwrap_or(u64::MAX);
        let usual_us = if is_in_round { round_us / SLICE_PAUSE_PART } else { round_us };
        let Some(peers) = awaited else { return usual_us };
        usual_us.min(if self.is_finished(peers) { CONFIRM_PAUSE_US } else { CONFIRM_LATE_US })
    }

    /// Shortens a pause for large tables, unless one of these peers would then skip a slice.
    fn shortened_us(&self, pause_us: u64, tables_bytes: u64, peers: &[NodeId]) -> u64 {
        if tables_bytes <= LARGE_TABLES_BYTES || !self.is_finished(peers) {
            return pause_us;
        }
        let scaled_us = (pause_us as f64 * LARGE_TABLES_BYTES as f64 / tables_bytes as f64) as u64;
        scaled_us.max(self.took_us * PAUSE_FACTOR_MIN).min(pause_us)
    }

    /// Whether this node and these peers have hashed the last slice.
    fn is_finished(&self, peers: &[NodeId]) -> bool {
        let last = self.slices.back();
        !self.is_proposed && peers.iter().all(|peer| last.is_none_or(|last| self.hashes.has_reported(*peer, last.hash)))
    }

    /// On the leader: returns the start of the next slice when it is due. Called at every tick.
    pub(crate) fn next_slice(&mut self, node: &NodeState, tables_bytes: u64) -> Option<RecordPosition> {
        if !node.is_ready_leader() || !node.control.has(Feature::ContentCheck) {
            return None;
        }
        let peers = node.peers();
        let has_copy = self.copied_from.is_some() || peers.iter().any(|peer| self.hashes.is_copy(*peer));
        let can_confirm = |peer| node.connected_peers.contains(peer) && self.hashes.difference(*peer).is_none();
        let awaited = (has_copy && peers.iter().all(can_confirm)).then_some(&peers[..]);
        let pause_us = self.shortened_us(self.pause_us(awaited), tables_bytes, &peers);
        if peers.is_empty() && !has_copy || node.now.mono_us - self.last_us < pause_us {
            return None;
        }
        // Another slice would be equal, and the difference would be forgotten.
        let is_undecided =
            matches!(self.hashes.assess(node.raft.id(), node.raft.membership()), Comparison::NoMajority(_));
        let next = |last: &HashedSlice| if is_undecided { Some(last.start.clone()) } else { last.next.clone() };
        (self.last_us, self.is_proposed) = (node.now.mono_us, true);
        Some(self.slices.back().and_then(next).unwrap_or(RecordPosition::FIRST))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::Table;

    const PEERS: [NodeId; 2] = [NodeId(1), NodeId(2)];
    const PAUSE: Duration = Duration::from_secs(60);

    /// Hashes one of three slices at this index. These peers report the same hash.
    fn hash(check: &mut ContentCheck, index: u64, slice: u64, equal: &[NodeId]) -> Option<Index> {
        let position = |slice| RecordPosition { table: Table(slice), ..RecordPosition::FIRST };
        let hash = StateHash { index, hash: [1; 32] };
        check
            .on_hashed(HashedSlice { hash, start: position(slice), next: (slice < 2).then(|| position(slice + 1)) }, 0);
        for peer in equal {
            check.hashes.on_peer(*peer, vec![hash], None);
        }
        check.confirm(&PEERS)
    }

    #[test]
    fn a_copy_is_confirmed_when_all_members_have_agreed_on_every_slice_since_the_snapshot() {
        let mut check = ContentCheck::new(None, PAUSE, 0);
        check.on_replaced(Index(10), Some(NodeId(1)));
        assert_eq!(hash(&mut check, 9, 0, &PEERS), None, "these were the tables before the snapshot");
        assert_eq!((hash(&mut check, 11, 1, &PEERS), hash(&mut check, 12, 2, &PEERS)), (None, None));
        assert_eq!((hash(&mut check, 13, 0, &PEERS), hash(&mut check, 14, 1, &PEERS[..1])), (None, None));
        assert_eq!(hash(&mut check, 15, 2, &PEERS), None, "only the source has agreed on the second slice");
        assert_eq!((hash(&mut check, 16, 0, &PEERS), hash(&mut check, 17, 1, &PEERS)), (None, None));
        assert_eq!(check.copied_from(), Some(NodeId(1)));
        assert_eq!((hash(&mut check, 18, 2, &PEERS), check.copied_from()), (Some(Index(18)), None));
    }

    #[test]
    fn large_tables_have_shorter_pauses_as_far_as_all_nodes_keep_up() {
        let pauses_ms =
            |check: &ContentCheck| [1, 256, 1_024].map(|gib| check.shortened_us(10_000_000, gib << 30, &PEERS) / 1_000);
        let mut check = ContentCheck::new(None, PAUSE, 0);
        hash(&mut check, 1, 0, &PEERS[..1]);
        assert_eq!(pauses_ms(&check), [10_000; 3]);
        hash(&mut check, 2, 1, &PEERS);
        assert_eq!(pauses_ms(&check), [10_000, 5_000, 1_250]);
        check.took_us = 500_000;
        assert_eq!(pauses_ms(&check), [10_000, 5_000, 2_000]);
    }

    #[test]
    fn the_pause_is_shorter_within_a_round_and_shortest_while_a_copy_waits() {
        let mut check = ContentCheck::new(None, PAUSE, 0);
        hash(&mut check, 1, 0, &PEERS[..1]);
        assert_eq!((check.pause_us(None), check.pause_us(Some(&PEERS))), (10_000_000, CONFIRM_LATE_US));
        hash(&mut check, 2, 2, &PEERS);
        assert_eq!((check.pause_us(None), check.pause_us(Some(&PEERS))), (60_000_000, CONFIRM_PAUSE_US));
    }
}
