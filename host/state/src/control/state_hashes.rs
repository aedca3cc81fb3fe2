//! State hashes: the recent values of this node's hash chain, and their comparison with those of
//! the other nodes.
//!
//! Every node regularly sends a few hashes to all others. Under load, two nodes are never at the
//! same entry. A node therefore sends its newest hash and those at the last multiples of 256, 4096
//! and so on, some of which are at the same index on all nodes. Once two chains differ, they differ
//! at all later indexes, so the hashes at one common index show whether two states are equal.
//!
//! If two nodes differ, they search for the first difference together. Each responds with hashes
//! between the last equal and the first different index that it knows, until there are none left in
//! between. The result is exact for recent entries. For older ones it is accurate to a multiple of
//! 256.
//!
//! A second instance compares the hashes of the content (`content.rs`) in the same way.

use outboard_raft::{Membership, NodeId};
use outboard_wire::limits::{STATE_HASHES_KEPT_MAX, STATE_HASHES_RECENT_MAX};
use outboard_wire::status::StateHash;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Older hashes are kept only at multiples of this index.
const SAMPLE_INTERVAL: u64 = 256;
/// Besides its newest hash, a node sends those at the last multiple of each of these indexes.
const REPORTED_MULTIPLES: [u64; 4] = [SAMPLE_INTERVAL, 1 << 12, 1 << 16, 1 << 20];
/// Maximum number of hashes that a node sends at once in the search for the first difference.
const SEARCH_HASHES: u64 = 64;
/// Maximum number of hashes that are used from one message of a peer.
const PEER_HASHES_MAX: usize = 128;
/// Maximum number of hashes that `status` shows for a node.
const STATUS_HASHES: usize = 256;
/// How many of these are the newest ones, so that nodes that are a few entries apart have some
/// indexes in common.
const STATUS_NEWEST: usize = 32;

/// The state hashes of this node and those received from its peers.
#[derive(Clone, Debug, Default)]
pub struct StateHashes {
    /// Hashes after the newest entries, in ascending order of index.
    recent: VecDeque<StateHash>,
    /// Hashes at multiples of [`SAMPLE_INTERVAL`], in ascending order of index.
    sampled: VecDeque<StateHash>,
    peers: BTreeMap<NodeId, Peer>,
}

/// What this node knows about a peer's state.
#[derive(Clone, Debug, Default)]
struct Peer {
    /// The hashes of the peer's last message.
    reported: Vec<StateHash>,
    /// The node whose state the peer has copied, unless the copy was confirmed (`origin.rs`).
    copied_from: Option<NodeId>,
    /// The last index with equal hashes; 0 if there is none.
    equal_at: u64,
    /// The first index with different hashes.
    differs_at: Option<u64>,
    /// The difference about which this node has last sent hashes to the peer.
    told: Option<Difference>,
}

/// Where the states of this node and a peer begin to differ.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Difference {
    /// The other node.
    pub with: NodeId,
    /// The last index with equal hashes; 0 if there is none.
    pub equal_at: u64,
    /// The first index with different hashes. If it directly follows `equal_at`, the entry at this
    /// index had different outcomes.
    pub differs_at: u64,
}

/// How this node's state compares with those of the voters.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Comparison {
    /// No peer has a different state, or a majority has the same state as this node.
    Equal,
    /// A majority of the voters has the same state, and this node has a different one. Their states
    /// are not all copies of one.
    Minority(Difference),
    /// There are different states, and no majority is known to have the same one.
    NoMajority(Difference),
}

impl StateHashes {
    /// Adds hashes of this node, in ascending order of index.
    pub fn on_applied(&mut self, hashes: &[StateHash]) {
        for hash in hashes {
            self.recent.push_back(*hash);
            if self.recent.len() > STATE_HASHES_RECENT_MAX {
                self.recent.pop_front();
            }
            if hash.index.is_multiple_of(SAMPLE_INTERVAL) {
                self.sampled.push_back(*hash);
                if self.sampled.len() > STATE_HASHES_KEPT_MAX {
                    self.sampled.pop_front();
                }
            }
        }
    }

    /// Discards all hashes, because the state of this node was replaced.
    pub fn reset(&mut self) {
        *self = StateHashes::default();
    }

    /// Compares a peer's hashes with those of this node. Returns the response to the peer, if there
    /// is one: hashes that narrow down the first difference.
    pub fn on_peer(
        &mut self,
        node: NodeId,
        mut reported: Vec<StateHash>,
        copied_from: Option<NodeId>,
    ) -> Option<Vec<StateHash>> {
        reported.truncate(PEER_HASHES_MAX);
        reported.sort_unstable_by_key(|hash| hash.index);
        let peer = self.peers.entry(node).or_default();
        (peer.reported, peer.copied_from) = (reported, copied_from);
        self.compare(node);
        self.continue_search(node)
    }

    /// Repeats the comparison with the last message of every peer. This node may not have applied
    /// those entries when the message arrived. Returns hashes for peers, as `on_peer` does.
    pub fn compare_all(&mut self) -> Vec<(NodeId, Vec<StateHash>)> {
        let nodes: Vec<NodeId> = self.peers.keys().copied().collect();
        nodes.iter().for_each(|node| self.compare(*node));
        nodes.into_iter().filter_map(|node| Some((node, self.continue_search(node)?))).collect()
    }

    /// Hashes for a peer, if this node has learned more about their difference since it last sent
    /// some. The node that finds the exact entry sends them too, because the other one may need it.
    fn continue_search(&mut self, node: NodeId) -> Option<Vec<StateHash>> {
        let found = self.difference(node);
        let told = std::mem::replace(&mut self.peers.get_mut(&node)?.told, found);
        found.filter(|_| found != told).map(|found| self.between(found.equal_at, found.differs_at))
    }

    fn compare(&mut self, node: NodeId) {
        let Some(mut peer) = self.peers.remove(&node) else { return };
        for theirs in &peer.reported {
            let Some(ours) = self.at(theirs.index) else { continue };
            if ours.hash == theirs.hash {
                peer.equal_at = peer.equal_at.max(theirs.index);
                // The hashes are equal again because one of the two states was replaced.
                peer.differs_at.take_if(|differs_at| *differs_at <= theirs.index);
            } else if theirs.index > peer.equal_at {
                peer.differs_at = Some(peer.differs_at.map_or(theirs.index, |known| known.min(theirs.index)));
            }
        }
        self.peers.insert(node, peer);
    }

    /// Where the states of this node and a peer begin to differ, if they do.
    pub fn difference(&self, node: NodeId) -> Option<Difference> {
        let Peer { equal_at, differs_at, .. } = self.peers.get(&node)?;
        differs_at.map(|differs_at| Difference { with: node, equal_at: *equal_at, differs_at })
    }

    /// The last index at which a majority of these voters and one more have had this node's state. One or
    /// two voters must all have had it.
    pub fn safe_up_to(&self, own: NodeId, voters: &BTreeSet<NodeId>) -> Option<u64> {
        let newest = self.recent.back().map_or(0, |hash| hash.index);
        let equal_at =
            |voter: &NodeId| if *voter == own { newest } else { self.peers.get(voter).map_or(0, |peer| peer.equal_at) };
        let mut indexes: Vec<u64> = voters.iter().map(equal_at).collect();
        indexes.sort_unstable();
        indexes.into_iter().rev().take(voters.len() / 2 + 2).next_back()
    }

    /// Whether the last message of a peer had this hash.
    pub fn has_reported(&self, node: NodeId, hash: StateHash) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.reported.contains(&hash))
    }

    /// Whether the state of a peer is a copy that is not confirmed yet.
    pub fn is_copy(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.copied_from.is_some())
    }

    /// Whether the nodes with this hash have reached it independently, so that it cannot be the
    /// fault of one node that snapshots have spread. The only voter needs no second witness.
    fn is_independent(&self, hash: StateHash, membership: &Membership) -> bool {
        let witnesses = self.peers.iter().filter(|(_, peer)| peer.reported.contains(&hash));
        let sources: BTreeSet<NodeId> = witnesses.map(|(node, peer)| peer.copied_from.unwrap_or(*node)).collect();
        sources.len() > 1 || membership.voters.union(&membership.outgoing).count() == 1
    }

    /// Compares the state of this node with that of a majority of the voters.
    pub fn assess(&self, own: NodeId, membership: &Membership) -> Comparison {
        let differences = || self.peers.keys().filter_map(|node| self.difference(*node));
        let Some(first) = differences().min_by_key(|found| found.differs_at) else { return Comparison::Equal };
        // At earlier indexes, a majority may still have agreed.
        let last_difference = differences().map(|found| found.differs_at).max().unwrap_or(0);
        let reported: BTreeSet<u64> =
            self.peers.values().flat_map(|peer| &peer.reported).map(|hash| hash.index).collect();
        for index in reported.into_iter().rev() {
            let Some(ours) = self.at(index) else { continue };
            let hash_of = |node: NodeId| {
                if node == own {
                    return Some(ours.hash);
                }
                self.peers.get(&node)?.reported.iter().find(|hash| hash.index == index).map(|hash| hash.hash)
            };
            let is_majority = |hash| {
                let has = |voters: &BTreeSet<NodeId>| {
                    2 * voters.iter().filter(|voter| hash_of(**voter) == Some(hash)).count() > voters.len()
                };
                has(&membership.voters) && (!membership.is_joint() || has(&membership.outgoing))
            };
            if index >= last_difference && is_majority(ours.hash) {
                return Comparison::Equal;
            }
            // Only hashes that differ from this node's count: before the first difference, all are
            // equal.
            let is_right = |hash| {
                hash != ours.hash && is_majority(hash) && self.is_independent(StateHash { index, hash }, membership)
            };
            let majority = differences().find(|found| hash_of(found.with).is_some_and(is_right));
            if let Some(found) = majority {
                return Comparison::Minority(found);
            }
        }
        Comparison::NoMajority(first)
    }

    /// Hashes for `status`, newest first.
    pub fn for_status(&self) -> Vec<StateHash> {
        let newest = self.recent.iter().rev().take(STATUS_NEWEST);
        let oldest = newest.clone().next_back().map_or(0, |hash| hash.index);
        let kept = self.sampled.iter().rev().filter(|hash| hash.index < oldest);
        newest.chain(kept).take(STATUS_HASHES).copied().collect()
    }

    /// Hashes for the peers, newest first.
    pub fn for_peers(&self) -> Vec<StateHash> {
        let Some(newest) = self.recent.back() else { return Vec::new() };
        let mut reported = vec![*newest];
        for multiple in REPORTED_MULTIPLES {
            let index = newest.index - newest.index % multiple;
            reported.extend(self.at(index).filter(|hash| reported.iter().all(|known| known != hash)));
        }
        reported
    }

    /// The same, and the last one that each peer has had too. A peer that lags has reached none of the others.
    pub fn with_last_equal(&self) -> Vec<StateHash> {
        let mut reported = self.for_peers();
        for peer in self.peers.values() {
            reported.extend(self.at(peer.equal_at).filter(|hash| !reported.contains(hash)));
        }
        reported
    }

    /// Hashes at `after`, at `before`, and at evenly distributed indexes between them, followed by
    /// those for all peers.
    fn between(&self, after: u64, before: u64) -> Vec<StateHash> {
        let recent = self.recent.front();
        let oldest = self.sampled.front().into_iter().chain(recent).map(|hash| hash.index).min().unwrap_or(0);
        let first = oldest.max(after + 1);
        let step = (before.saturating_sub(first) / SEARCH_HASHES).max(1).next_power_of_two();
        let evenly = (first.next_multiple_of(step)..before).step_by(step as usize).filter_map(|index| self.at(index));
        // The oldest hash may be the only one that is equal to the peer's.
        let ends = [oldest.max(after), before];
        let mut reported: Vec<StateHash> = ends.into_iter().filter_map(|index| self.at(index)).collect();
        reported.extend(evenly);
        reported.extend(self.for_peers());
        reported
    }

    fn at(&self, index: u64) -> Option<StateHash> {
        let find = |hashes: &VecDeque<StateHash>| {
            hashes.binary_search_by_key(&index, |hash| hash.index).ok().map(|at| hashes[at])
        };
        find(&self.recent).or_else(|| find(&self.sampled))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hashes of a node after these entries. From index `wrong` on, they differ from those of
    /// the other nodes.
    fn hashes(entries: impl Iterator<Item = u64>, wrong: Option<u64>) -> StateHashes {
        let mut hashes = StateHashes::default();
        let of = |index| StateHash { index, hash: [if wrong.is_some_and(|wrong| index >= wrong) { 9 } else { 1 }; 32] };
        hashes.on_applied(&entries.map(of).collect::<Vec<_>>());
        hashes
    }

    const RIGHT: NodeId = NodeId(1);
    const DIVERGED: NodeId = NodeId(2);

    /// Lets both nodes send their hashes and respond to each other until neither has a response.
    fn talk(right: &mut StateHashes, diverged: &mut StateHashes) {
        let mut to_diverged = Some(right.for_peers());
        let mut to_right = Some(diverged.for_peers());
        for _ in 0..20 {
            if to_diverged.is_none() && to_right.is_none() {
                return;
            }
            let from_diverged = to_diverged.and_then(|reported| diverged.on_peer(RIGHT, reported, None));
            to_diverged = to_right.and_then(|reported| right.on_peer(DIVERGED, reported, None));
            to_right = from_diverged;
        }
        panic!("the search does not end");
    }

    fn voters() -> Membership {
        Membership::of_voters([1, 2, 3].map(NodeId))
    }

    #[test]
    fn equal_states_are_recognized_although_one_node_has_applied_less() {
        let mut one = hashes(1..=5_000, None);
        let mut other = hashes(1..=4_900, None);
        talk(&mut one, &mut other);
        assert_eq!(one.assess(RIGHT, &voters()), Comparison::Equal);
        assert_eq!(other.assess(DIVERGED, &voters()), Comparison::Equal);
        assert_eq!(other.peers[&RIGHT].equal_at, 4_864, "the last multiple of 256 that both nodes have");
    }

    #[test]
    fn a_node_that_lags_far_learns_how_far_enough_voters_have_had_its_state() {
        let (slow_id, voters) = (NodeId(3), voters().voters);
        let mut slow = hashes(1..=100_100, None);
        for (id, safe) in [(1, 0), (2, 100_096)] {
            let mut fast = hashes(1..=300_000, None);
            fast.on_peer(slow_id, slow.with_last_equal(), None);
            slow.on_peer(NodeId(id), fast.with_last_equal(), None);
            assert_eq!(slow.safe_up_to(slow_id, &voters), Some(safe));
        }

        let of = |ids: &[u64]| slow.safe_up_to(slow_id, &ids.iter().copied().map(NodeId).collect());
        assert_eq!(
            [of(&[]), of(&[3]), of(&[1, 3]), of(&[1, 2, 3, 4, 5])],
            [None, Some(100_100), Some(100_096), Some(0)]
        );
    }

    #[test]
    fn the_first_difference_is_found_exactly_among_the_newest_entries_and_nearly_further_back() {
        for (wrong, last, exact) in
            [(1, 9_000, true), (4_097, 60_000, true), (59_999, 60_000, true), (70_001, 400_000, false)]
        {
            let mut right = hashes(1..=last + 300, None);
            let mut diverged = hashes(1..=last, Some(wrong));
            talk(&mut right, &mut diverged);
            let found = diverged.difference(RIGHT).expect("they differ");
            assert!(found.equal_at < wrong && wrong <= found.differs_at, "{found:?}");
            assert_eq!(found.differs_at - found.equal_at, if exact { 1 } else { 256 }, "{found:?}");
        }
    }

    #[test]
    fn a_node_that_has_just_started_knows_its_first_hash_as_the_last_equal_one() {
        let mut right = hashes(1..=80_000, None);
        let mut diverged = hashes(79_000..=79_900, Some(79_500));
        talk(&mut right, &mut diverged);
        let found = diverged.difference(RIGHT).expect("they differ");
        assert_eq!((found.equal_at, found.differs_at), (79_499, 79_500));
    }

    #[test]
    fn a_node_learns_the_exact_entry_from_a_peer_that_finds_it_first() {
        let mut right = hashes(1..=600, None);
        let mut diverged = hashes(520..=600, Some(521));
        let question = diverged.on_peer(RIGHT, right.for_peers(), None).expect("it searches");
        let answer = right.on_peer(DIVERGED, question, None).expect("it tells its result");
        diverged.on_peer(RIGHT, answer, None);
        assert_eq!(diverged.difference(RIGHT), Some(Difference { with: RIGHT, equal_at: 520, differs_at: 521 }));
    }

    #[test]
    fn a_node_that_diverges_again_after_a_snapshot_finds_the_entry_although_it_lags() {
        let mut right = hashes(1..=7_000, None);
        talk(&mut right, &mut hashes(1..=100, Some(10)));
        let mut diverged = hashes(6_217..=6_217, None);
        assert_eq!(diverged.on_peer(RIGHT, right.for_peers(), None), None, "it has not applied these entries");
        diverged.on_applied(hashes(6_218..=7_000, Some(6_218)).recent.make_contiguous());
        let mut question = diverged.compare_all().pop().map(|(_, hashes)| hashes);
        while let Some(answer) = question.and_then(|question| right.on_peer(DIVERGED, question, None)) {
            question = diverged.on_peer(RIGHT, answer, None);
        }
        assert_eq!(diverged.difference(RIGHT), Some(Difference { with: RIGHT, equal_at: 6_217, differs_at: 6_218 }));
    }

    #[test]
    fn only_a_node_that_differs_from_a_majority_is_in_the_minority() {
        /// The result of the node at position `at` after it has received hashes from `others`.
        fn assess(nodes: &mut [StateHashes; 3], at: usize, others: &[usize], voters: &Membership) -> Comparison {
            let id = |at: usize| NodeId(at as u64 + 1);
            for from in others {
                let reported = nodes[*from].for_peers();
                nodes[at].on_peer(id(*from), reported, None);
            }
            nodes[at].assess(id(at), voters)
        }
        let states = |wrong: [Option<u64>; 3]| wrong.map(|wrong| hashes(1..=600, wrong));
        let mut nodes = states([None, None, Some(500)]);
        assert!(
            matches!(assess(&mut nodes, 2, &[0], &voters()), Comparison::NoMajority(_)),
            "one of three is no majority"
        );
        let minority = assess(&mut nodes, 2, &[0, 1], &voters());
        assert!(matches!(minority, Comparison::Minority(found) if found.differs_at == 512), "{minority:?}");
        assert_eq!(assess(&mut nodes, 0, &[1, 2], &voters()), Comparison::Equal, "a majority has the same state");
        // A learner does not count towards a majority, but its own state is compared too.
        let two = Membership { learners: [NodeId(3)].into(), ..Membership::of_voters([1, 2].map(NodeId)) };
        assert!(matches!(assess(&mut nodes, 2, &[0, 1], &two), Comparison::Minority(_)));
        // Two voters with different states, then three different states.
        let mut nodes = states([None, Some(500), Some(400)]);
        nodes[2].recent.iter_mut().for_each(|hash| hash.hash[0] += u8::from(hash.index >= 400));
        let two = Membership::of_voters([1, 2].map(NodeId));
        for (at, other) in [(0, 1), (1, 0)] {
            assert!(matches!(assess(&mut nodes, at, &[other], &two), Comparison::NoMajority(_)));
        }
        for at in 0..3 {
            let others: Vec<usize> = (0..3).filter(|other| *other != at).collect();
            assert!(matches!(assess(&mut nodes, at, &others, &voters()), Comparison::NoMajority(_)), "n{}", at + 1);
        }
    }

    #[test]
    fn a_majority_of_copies_of_one_state_does_not_outvote_this_node() {
        let others = hashes(1..=600, Some(500)).for_peers();
        // The sources of the states of n2 and n3.
        let cases = [([None, Some(2)], false), ([Some(7); 2], false), ([None, Some(1)], true), ([None; 2], true)];
        for (sources, is_outvoted) in cases {
            let mut own = hashes(1..=600, None);
            for (node, source) in [2, 3].into_iter().zip(sources) {
                own.on_peer(NodeId(node), others.clone(), source.map(NodeId));
            }
            let found = own.difference(NodeId(2)).expect("they differ");
            let expected = if is_outvoted { Comparison::Minority(found) } else { Comparison::NoMajority(found) };
            assert_eq!(own.assess(NodeId(1), &voters()), expected, "{sources:?}");
        }
    }

    /// The nodes have also exchanged hashes from before the difference, which are all equal.
    #[test]
    fn equal_hashes_before_the_difference_do_not_count_for_a_majority() {
        let mut right = hashes(1..=600, None);
        let mut diverged = hashes(1..=600, Some(600));
        talk(&mut right, &mut diverged);
        for voters in [Membership::of_voters([RIGHT, DIVERGED]), voters()] {
            assert!(matches!(right.assess(RIGHT, &voters), Comparison::NoMajority(_)));
            assert!(matches!(diverged.assess(DIVERGED, &voters), Comparison::NoMajority(_)));
        }
    }

    #[test]
    fn a_state_that_was_replaced_is_equal_again() {
        let mut right = hashes(1..=600, None);
        let mut diverged = hashes(1..=600, Some(500));
        talk(&mut right, &mut diverged);
        assert!(right.difference(DIVERGED).is_some());
        diverged.reset();
        diverged.on_applied(&right.for_peers()[..1]);
        talk(&mut diverged, &mut right);
        assert_eq!(right.difference(NodeId(1)), None);
        assert_eq!(diverged.difference(NodeId(2)), None);
    }

    #[test]
    fn a_hash_ahead_of_this_node_is_compared_when_it_gets_there() {
        let right = hashes(1..=300, None);
        let mut behind = hashes(1..=200, Some(150));
        assert_eq!(behind.on_peer(NodeId(1), right.for_peers(), None), None);
        assert_eq!(behind.difference(NodeId(1)), None);
        behind.on_applied(&hashes(201..=300, Some(150)).recent.into_iter().collect::<Vec<_>>());
        behind.compare_all();
        assert_eq!(behind.difference(NodeId(1)).map(|found| found.differs_at), Some(256));
    }

    #[test]
    fn status_shows_the_newest_hashes_first_and_each_once() {
        let shown: Vec<u64> = hashes(1..=700, None).for_status().iter().map(|hash| hash.index).collect();
        assert_eq!(shown, (669..=700).rev().chain([512, 256]).collect::<Vec<_>>());
    }
}
