//! Which old entries a node keeps for the other members, beyond the newest ones that it always keeps.
//!
//! | the member | the log is kept for it |
//! | --- | --- |
//! | receives a snapshot | while the transfer advances |
//! | applies the entries after a snapshot | while it advances, and has not lost more ground than a snapshot costs |
//! | is away or slow | up to a tenth of the size of the tables, and at most 4 GiB |
//!
//! In each case, these entries take no more of the disk than stays free above the reserve. Every node
//! keeps them, so that a change of the leader causes no second snapshot.
//!
//! The entries that an archive lacks take up to a quarter of the disk space above the reserve.

use outboard_raft::{Index, NodeId};
use outboard_wire::catch_up::{CatchUpStage, stall_timeout};
use outboard_wire::health::{Intake, NodeHealth};
use std::collections::BTreeMap;

/// Maximum size of the entries for a member that is away, in bytes. A start reads the whole log.
const AWAY_BYTES_MAX: u64 = 4 << 30;
/// For each byte that is kept for an archive, this many stay free above the reserve.
const FREE_PER_ARCHIVE_BYTE: u64 = 3;

/// What the other members need.
#[derive(Default)]
pub(crate) struct LogHolds {
    peers: BTreeMap<NodeId, Hold>,
    /// The snapshots that this node is sending. Each transfer ends by itself if it stalls.
    sending: Vec<Sending>,
}

struct Sending {
    to: NodeId,
    /// The snapshot is at this index or a later one.
    index: Index,
    began_us: u64,
}

struct Hold {
    /// The member has the log up to this index, or gets a snapshot of it.
    index: Index,
    /// When it last advanced, on the core's monotonic clock.
    advanced_us: u64,
    phase: Phase,
}

#[derive(Copy, Clone)]
enum Phase {
    Ordinary,
    /// Nothing is kept for it until it has caught up or gets another snapshot.
    Released,
    Snapshot,
    /// It applies the entries after a snapshot, and has lacked no fewer bytes of them than this.
    Log {
        least_bytes: u64,
    },
}

/// The sizes that bound the log, in bytes.
#[derive(Copy, Clone)]
pub(crate) struct Bounds {
    /// The entries that are always kept.
    pub(crate) keep: u64,
    pub(crate) tables: u64,
    /// The free space above the reserve.
    pub(crate) room: u64,
}

impl Bounds {
    /// Whether this many bytes of entries may stay for an archive.
    pub(crate) fn fits_archive(self, bytes: u64) -> bool {
        bytes.saturating_sub(self.keep) <= self.room / FREE_PER_ARCHIVE_BYTE
    }
}

/// The result of [`LogHolds::review`].
#[derive(Default, PartialEq, Debug)]
pub(crate) struct Held {
    /// The entries after this index must stay.
    pub(crate) after: Option<Index>,
    /// The members whose catch-up no longer holds the log, and why.
    pub(crate) released: Vec<(NodeId, &'static str)>,
}

impl LogHolds {
    pub(crate) fn on_sending(&mut self, to: NodeId, applied: Index, now_us: u64) {
        self.sending.push(Sending { to, index: applied, began_us: now_us });
    }

    /// The transfer of the snapshot at `index` has ended, successfully if `ok`.
    pub(crate) fn on_sent(&mut self, to: NodeId, index: Index, ok: bool, now_us: u64) {
        let found = self.sending.iter().rposition(|sending| sending.to == to && sending.index <= index);
        let Some(Sending { began_us, .. }) = found.map(|found| self.sending.remove(found)) else { return };
        if ok {
            // An earlier release is silent while it installs the snapshot, which takes about as
            // long as the transfer.
            self.on_receiving(to, index, now_us + (now_us - began_us));
        }
    }

    /// A member has received more of the snapshot at `index`.
    pub(crate) fn on_receiving(&mut self, peer: NodeId, index: Index, now_us: u64) {
        self.peers.insert(peer, Hold { index, advanced_us: now_us, phase: Phase::Snapshot });
    }

    /// A member has the log up to `index`.
    pub(crate) fn on_reached(&mut self, peer: NodeId, index: Index, now_us: u64) {
        let hold = self.peers.entry(peer).or_insert(Hold { index, advanced_us: now_us, phase: Phase::Ordinary });
        if index > hold.index {
            (hold.index, hold.advanced_us) = (index, now_us);
            if let Phase::Snapshot = hold.phase {
                hold.phase = Phase::Log { least_bytes: u64::MAX };
            }
        }
    }

    /// Learns of a catch-up that began before this node started, and of a member whose disk has no
    /// room for the entries that it lacks. Only a snapshot can help such a member.
    pub(crate) fn on_health(&mut self, peer: NodeId, health: &NodeHealth) {
        let Some(hold) = self.peers.get_mut(&peer).filter(|hold| matches!(hold.phase, Phase::Ordinary)) else { return };
        let stage = health.faults.iter().find_map(|fault| Some(fault.catch_up.as_ref()?.stage));
        if health.intake == Intake::Closed {
            hold.phase = Phase::Released;
        } else if let Some(CatchUpStage::Log { .. }) = stage {
            hold.phase = Phase::Log { least_bytes: u64::MAX };
        }
    }

    /// Forgets the nodes that were removed.
    pub(crate) fn forget(&mut self, is_removed: impl Fn(NodeId) -> bool) {
        self.peers.retain(|peer, _| !is_removed(*peer));
        self.sending.retain(|sending| !is_removed(sending.to));
    }

    /// Decides what to keep. `bytes_after` returns the size of the entries after an index, if the log
    /// still has all of them.
    pub(crate) fn review(&mut self, bytes_after: impl Fn(Index) -> Option<u64>, bounds: Bounds, now_us: u64) -> Held {
        let fits = |bytes: u64| bytes.saturating_sub(bounds.keep) <= bounds.room;
        let sending = self.sending.iter().map(|sending| sending.index);
        let mut kept: Vec<Index> = sending.filter(|index| bytes_after(*index).is_some_and(fits)).collect();
        let mut released = Vec::new();
        for (peer, hold) in &mut self.peers {
            let Some(bytes) = bytes_after(hold.index) else { continue };
            hold.phase = match hold.phase {
                Phase::Log { .. } | Phase::Released if bytes <= bounds.keep / 2 => Phase::Ordinary,
                Phase::Log { least_bytes } => Phase::Log { least_bytes: least_bytes.min(bytes) },
                Phase::Ordinary | Phase::Released | Phase::Snapshot => hold.phase,
            };
            let stalled_us = u128::from(now_us.saturating_sub(hold.advanced_us));
            let end = match hold.phase {
                Phase::Ordinary | Phase::Released => None,
                _ if !fits(bytes) => Some("the disk of this node has no more room for it"),
                _ if stalled_us > stall_timeout(bounds.tables).as_micros() => Some("it makes no progress"),
                Phase::Log { least_bytes } if bytes - least_bytes > bounds.tables.max(bounds.keep) => {
                    Some("it applies entries more slowly than clients write")
                }
                Phase::Snapshot | Phase::Log { .. } => None,
            };
            if let Some(reason) = end {
                hold.phase = Phase::Released;
                released.extend((bytes > bounds.keep).then_some((*peer, reason)));
            }
            let is_kept = match hold.phase {
                Phase::Ordinary => fits(bytes) && bytes <= (bounds.tables / 10).min(AWAY_BYTES_MAX),
                Phase::Released => false,
                Phase::Snapshot | Phase::Log { .. } => true,
            };
            kept.extend(is_kept.then_some(hold.index));
        }
        Held { after: kept.into_iter().min(), released }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_wire::catch_up::CatchUp;
    use outboard_wire::health::MemberFault;

    const PEER: NodeId = NodeId(2);
    const SECOND: u64 = 1_000_000;
    const BOUNDS: Bounds = Bounds { keep: 100, tables: 5_000, room: 100_000 };

    /// What is held of a log whose entries have one byte each.
    fn held(holds: &mut LogHolds, last: u64, second: u64) -> Option<u64> {
        holds.review(|index| Some(last - index.0), BOUNDS, second * SECOND).after.map(|index| index.0)
    }

    #[test]
    fn a_member_that_is_away_holds_a_tenth_of_the_tables() {
        let mut holds = LogHolds::default();
        holds.on_reached(PEER, Index(10), 0);
        assert_eq!((held(&mut holds, 510, 9_999), held(&mut holds, 511, 9_999)), (Some(10), None));
    }

    #[test]
    fn an_archive_holds_a_quarter_of_the_space_that_would_be_free() {
        let fits = |extra: u64| Bounds { room: 60_000 - extra, ..BOUNDS }.fits_archive(BOUNDS.keep + extra);
        assert!(fits(15_000) && !fits(15_001));
    }

    #[test]
    fn a_transfer_holds_the_log_while_it_advances_and_the_disk_has_room() {
        let mut holds = LogHolds::default();
        holds.on_receiving(PEER, Index(10), 100 * SECOND);
        holds.on_reached(PEER, Index(3), 110 * SECOND);
        assert_eq!((held(&mut holds, 90_000, 130), held(&mut holds, 90_000, 131)), (Some(10), None));
        holds.on_sending(PEER, Index(10), 0);
        holds.on_receiving(PEER, Index(10), 0);
        assert_eq!((held(&mut holds, 100_110, 0), held(&mut holds, 100_111, 0)), (Some(10), None));
    }

    #[test]
    fn a_declined_offer_does_not_end_the_hold_of_an_earlier_transfer() {
        let mut holds = LogHolds::default();
        holds.on_sending(PEER, Index(10), 0);
        holds.on_sending(PEER, Index(5_000), 0);
        holds.on_sent(PEER, Index(5_001), false, 0);
        assert_eq!(held(&mut holds, 9_000, 0), Some(10));
        holds.forget(|peer| peer == PEER);
        assert_eq!(held(&mut holds, 9_000, 0), None);
    }

    #[test]
    fn a_restarted_node_learns_of_a_catch_up_and_a_member_without_room_holds_nothing() {
        let stage = CatchUpStage::Log { entries: 1 };
        let catch_up = CatchUp { stage, snapshots: 1, stalled_ms: 0, left_ms: None, failure: None };
        let behind = NodeHealth { faults: vec![MemberFault::catching_up(PEER.0, catch_up)], ..NodeHealth::default() };
        let closed = NodeHealth { intake: Intake::Closed, ..NodeHealth::default() };
        for (health, last, expected) in [(behind, 9_000, Some(10)), (closed, 200, None)] {
            let mut holds = LogHolds::default();
            holds.on_reached(PEER, Index(10), 0);
            holds.on_health(PEER, &health);
            assert_eq!(held(&mut holds, last, 0), expected);
        }
    }

    /// Clients write 100 bytes per second, during a transfer of 300 s and after it.
    #[test]
    fn the_log_stays_at_every_rate_that_the_receiver_can_apply_and_is_bounded_at_every_other() {
        for rate in 0..200 {
            let mut holds = LogHolds::default();
            holds.on_sending(PEER, Index(0), 0);
            holds.on_sent(PEER, Index(0), true, 300 * SECOND);
            let released = (0..=30_000).find(|second| {
                let last = 30_000 + 100 * second;
                let reached = last.min(rate * second);
                holds.on_reached(PEER, Index(reached), (300 + second) * SECOND);
                reached == last || held(&mut holds, last, 300 + second) != Some(reached)
            });
            let lag = released.map_or(0, |second| (30_000 + 100 * second).saturating_sub(rate * second));
            assert_eq!(lag == 0, rate >= 100, "at {rate}");
            assert!(lag <= if rate == 0 { 63_100 } else { 35_200 }, "{lag} at {rate}");
        }
    }
}
