//! The decisions that depend on the health of all members: who should lead, who gets no entries,
//! and whether writes that add data are refused.

use super::own::SLOW_MS;
use outboard_raft::{Index, Membership, NodeId};
use outboard_wire::health::{FaultCause, Intake};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// A leader with a slow or hung disk gives way only to a node whose waits are this many times
/// shorter. Nodes that share a sick disk do not notice it at the same moment.
const FASTER_FACTOR: u32 = 4;

/// What this node knows about itself, or about a member that it is connected to.
#[derive(Copy, Clone, Default, Debug)]
pub(super) struct Standing {
    pub(super) id: NodeId,
    pub(super) worst: Option<FaultCause>,
    pub(super) wait_ms: u32,
    pub(super) intake: Intake,
    pub(super) is_full: bool,
    /// Whether nothing but a refusal of writes keeps its disk from running over.
    pub(super) cannot_pause: bool,
    /// Whether the leader has much less data, so that the entries that it lacks free space.
    pub(super) would_shrink: bool,
    /// Whether it has yet to compile the engine.
    pub(super) is_starting: bool,
    /// Whether it needs a snapshot, or has lost data. Only a leader knows the last three fields.
    pub(super) is_restoring: bool,
    pub(super) is_live: bool,
    pub(super) matched: Index,
}

impl Standing {
    fn is_disabled(&self) -> bool {
        self.worst.is_some_and(FaultCause::is_disabling)
    }

    fn acknowledges(&self) -> bool {
        self.is_live && !self.is_restoring
    }
}

/// The members at one moment.
pub(super) struct Roster {
    pub(super) membership: Membership,
    pub(super) own: Standing,
    pub(super) peers: Vec<Standing>,
}

impl Roster {
    fn voters(&self) -> impl Iterator<Item = &Standing> {
        self.peers.iter().chain([&self.own]).filter(|it| self.membership.is_voter(it.id))
    }

    fn has_quorum(&self, holds: impl Fn(&Standing) -> bool) -> bool {
        let count = |set: &BTreeSet<NodeId>| self.voters().filter(|it| set.contains(&it.id) && holds(it)).count();
        [&self.membership.voters, &self.membership.outgoing]
            .iter()
            .all(|set| set.is_empty() || 2 * count(set) > set.len())
    }

    /// The voters because of which writes that add data must be refused: the full ones, unless a
    /// majority with room remains.
    pub(super) fn blocking_disks(&self) -> BTreeSet<u64> {
        let full = || self.voters().filter(|it| it.is_full);
        let has_room = self.has_quorum(|it| !it.is_full && !it.is_disabled() && !it.is_restoring);
        if has_room && !full().any(|it| it.cannot_pause) { BTreeSet::new() } else { full().map(|it| it.id.0).collect() }
    }

    /// The peers that get no entries from this leader, whose commit index is `commit`.
    pub(super) fn paused(&self, commit: Index) -> BTreeSet<NodeId> {
        let keeps_up =
            |it: &Standing| it.acknowledges() && it.intake == Intake::Open && it.worst < Some(FaultCause::Behind);
        let lacks_quorum = !self.has_quorum(|it| it.id == self.own.id || keeps_up(it));
        let refuses_growth = !self.blocking_disks().is_empty();
        let gets_entries = |it: &Standing| {
            let is_needed = lacks_quorum && self.membership.is_voter(it.id);
            match it.intake {
                Intake::Open => true,
                Intake::IfNeeded => is_needed || !it.is_disabled() && (refuses_growth || it.would_shrink),
                // The entry that ends the growth has to commit, and few entries precede it.
                Intake::Closed => is_needed && refuses_growth && it.matched >= commit,
            }
        };
        self.peers.iter().filter(|it| !gets_entries(it)).map(|it| it.id).collect()
    }

    /// The peers that should lead only if no other can.
    pub(super) fn unfit(&self) -> BTreeSet<NodeId> {
        self.peers.iter().filter(|it| it.worst.is_some() || it.wait_ms >= SLOW_MS).map(|it| it.id).collect()
    }

    /// The voters that would lead better than this node.
    pub(super) fn fitter(&self) -> impl Iterator<Item = &Standing> {
        let waits = matches!(self.own.worst, Some(FaultCause::DiskSlow | FaultCause::DiskHung));
        let is_faster = move |it: &Standing| !waits || it.wait_ms <= self.own.wait_ms / FASTER_FACTOR;
        let voters = self.peers.iter().filter(|it| self.membership.voters.contains(&it.id));
        voters.filter(move |it| it.worst < self.own.worst && is_faster(it))
    }

    /// The voter to which this leader should hand over, if enough others can record a vote for it.
    pub(super) fn successor(&self, can_vote: bool) -> Option<NodeId> {
        let best = self
            .fitter()
            .filter(|it| it.acknowledges())
            .min_by_key(|it| (it.worst, it.is_starting, Reverse(it.matched)))?;
        self.has_quorum(|it| if it.id == self.own.id { can_vote } else { it.is_live }).then_some(best.id)
    }

    /// How long the slow disks of this node and of the fastest majority take to record their votes,
    /// in milliseconds.
    pub(super) fn election_ms(&self) -> u32 {
        let suffices = |ms: &u32| self.has_quorum(|it| it.wait_ms <= *ms);
        let of_quorum = self.voters().map(|it| it.wait_ms).filter(suffices).min().unwrap_or(0);
        [self.own.wait_ms, of_quorum].into_iter().filter(|ms| *ms >= SLOW_MS).fold(0, u32::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Voters from n1 on, which leads: well, slow, about to be found slow, hung, full, or dead.
    fn roster(letters: &str) -> Roster {
        let standing = |(id, letter)| {
            let well = Standing { id: NodeId(id), is_live: true, ..Standing::default() };
            let paused = Standing { intake: Intake::IfNeeded, ..well };
            match letter {
                'w' => Some(well),
                's' => Some(Standing { worst: Some(FaultCause::DiskSlow), wait_ms: 700, ..well }),
                'a' => Some(Standing { wait_ms: 650, ..well }),
                'h' => Some(Standing { worst: Some(FaultCause::DiskHung), wait_ms: 3_000, ..paused }),
                'f' => Some(Standing { worst: Some(FaultCause::DiskFull), is_full: true, ..paused }),
                _ => None,
            }
        };
        let mut peers: Vec<Standing> = (1..).zip(letters.chars()).filter_map(standing).collect();
        Roster {
            membership: Membership::of_voters((1..=letters.len() as u64).map(NodeId)),
            own: peers.remove(0),
            peers,
        }
    }

    #[test]
    fn a_leader_gives_way_only_to_a_node_that_is_clearly_better() {
        for letters in ["ssw", "hfw", "fhw", "hhs", "hdw"] {
            assert_eq!(roster(letters).successor(true), Some(NodeId(3)), "{letters}");
        }
        for letters in ["www", "sss", "saa", "hhh", "fff", "sff", "h"] {
            assert_eq!(roster(letters).successor(true), None, "{letters}");
        }
        assert_eq!(roster("hdw").successor(false), None, "n3 could not win");
    }

    #[test]
    fn a_full_voter_either_pauses_or_stops_the_growth() {
        let cases: [(&str, &[u64], &[u64]); 7] = [
            ("wwf", &[], &[3]),
            ("wwwfh", &[], &[4, 5]),
            ("wff", &[2, 3], &[]),
            ("wdf", &[3], &[]),
            ("whf", &[3], &[]),
            ("wf", &[2], &[]),
            ("f", &[1], &[]),
        ];
        for (letters, blocking, paused) in cases {
            assert_eq!(Vec::from_iter(roster(letters).blocking_disks()), blocking, "{letters}");
            assert_eq!(Vec::from_iter(roster(letters).paused(Index(0)).iter().map(|id| id.0)), paused, "{letters}");
        }
        let mut old = roster("wwf");
        old.peers[1].cannot_pause = true;
        assert_eq!(old.blocking_disks(), [3].into());
    }

    #[test]
    fn a_needed_voter_without_any_room_gets_the_refusal_but_no_backlog() {
        let mut roster = roster("wdf");
        roster.peers[0] = Standing { intake: Intake::Closed, matched: Index(7), ..roster.peers[0] };
        assert_eq!([7, 8].map(|commit| roster.paused(Index(commit)).len()), [0, 1]);
    }

    #[test]
    fn an_election_waits_only_for_the_disks_that_it_needs() {
        assert_eq!(["wwh", "wds", "sss"].map(|letters| roster(letters).election_ms()), [0, 700, 1_400]);
    }
}
