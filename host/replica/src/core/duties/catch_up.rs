//! A node that needs a snapshot: decides whether its disk has the room, and tracks its progress until
//! it has reached the others.
//!
//! If the snapshot fits only in place of the old tables, the node gives these up like damaged ones
//! (`state_check.rs`). It then holds less than it has acknowledged.
//!
//! Invariant: tables are set aside or deleted for room only while a majority of the voters has all
//! committed entries without this node.

use crate::offer::{Offer, OfferAnswer, Reception, Room};
use outboard_raft::Index;
use outboard_wire::catch_up::{CatchUp, CatchUpStage, STALLED_MS};

/// How long the size at which a snapshot has outgrown the disk counts for later offers, in
/// microseconds. The data may have shrunk after that.
const OUTGROWN_US: u64 = 600_000_000;
/// How long a stage must have lasted for an estimate of its end, in microseconds.
const ESTIMATE_AFTER_US: u64 = 2_000_000;

/// The catch-up of this node, if there is one.
#[derive(Default)]
pub(crate) struct CatchingUp {
    stage: Option<Stage>,
    /// The last entry of the newest snapshot that was offered.
    index: Index,
    /// The number of snapshots that were accepted, and the last entry of the newest.
    accepted: (u32, Index),
    failure: Option<String>,
    /// A lower bound of the snapshot's size in bytes, and when a transfer has found it.
    outgrown: Option<(u64, u64)>,
}

/// Times are on the core's monotonic clock.
struct Stage {
    now: CatchUpStage,
    /// When the stage began, and how much work was left then.
    began: (u64, Option<u64>),
    advanced_us: u64,
    applied: Index,
}

/// The work until the end of a stage, in bytes or entries.
fn work_left(stage: CatchUpStage) -> Option<u64> {
    match stage {
        CatchUpStage::NoRoom { .. } => None,
        CatchUpStage::Snapshot { done_bytes, total_bytes } => Some(total_bytes?.saturating_sub(done_bytes)),
        CatchUpStage::Log { entries } => Some(entries),
    }
}

impl CatchingUp {
    /// Answers the offer of a snapshot that this node needs.
    pub(crate) fn on_offer(&mut self, offer: &Offer, now_us: u64) -> OfferAnswer {
        let outgrown = self.outgrown.filter(|(_, at_us)| now_us - at_us < OUTGROWN_US);
        let bytes = offer.bytes.max(outgrown.map(|(bytes, _)| bytes)).unwrap_or(0);
        let Room { free, margin, tables, set_aside } = offer.room;
        let missing_bytes = bytes.saturating_add(margin).saturating_sub(free);
        let may_delete = offer.cluster.is_some_and(|cluster| cluster.has_whole_majority);
        let fits_alone = missing_bytes <= set_aside + tables;
        let answer = if missing_bytes == 0 {
            OfferAnswer::Accept
        } else if !may_delete {
            OfferAnswer::NoRoom(missing_bytes)
        } else if missing_bytes <= set_aside {
            OfferAnswer::DeleteSetAside
        } else if fits_alone {
            return OfferAnswer::SetTablesAside;
        } else {
            OfferAnswer::NoRoom(missing_bytes - set_aside - tables)
        };
        self.index = offer.index;
        if let OfferAnswer::NoRoom(missing_bytes) = answer {
            self.lack_room(missing_bytes, fits_alone && offer.cluster.is_some(), now_us);
        } else if self.accepted.1 != offer.index || !matches!(self.stage(), Some(CatchUpStage::Snapshot { .. })) {
            self.accepted = (self.accepted.0 + 1, offer.index);
            self.enter(CatchUpStage::Snapshot { done_bytes: 0, total_bytes: offer.bytes }, now_us);
        }
        answer
    }

    fn lack_room(&mut self, missing_bytes: u64, awaits_majority: bool, now_us: u64) {
        let next = CatchUpStage::NoRoom { missing_bytes, awaits_majority };
        if let Some(Stage { now: now @ CatchUpStage::NoRoom { .. }, .. }) = &mut self.stage {
            *now = next;
            return;
        }
        let mib = missing_bytes.div_ceil(1 << 20);
        tracing::error!("cannot catch up: the snapshot needs {mib} MiB more free space on the disk of the tables");
        self.enter(next, now_us);
    }

    fn enter(&mut self, now: CatchUpStage, now_us: u64) {
        self.stage = Some(Stage { now, began: (now_us, work_left(now)), advanced_us: now_us, applied: Index(0) });
    }

    fn stage(&self) -> Option<CatchUpStage> {
        self.stage.as_ref().map(|stage| stage.now)
    }

    /// Returns the index of the snapshot if it has advanced.
    pub(crate) fn on_reception(&mut self, reception: Reception, now_us: u64) -> Option<Index> {
        match reception {
            Reception::Advanced(bytes) => {
                let stage = self.stage.as_mut()?;
                let CatchUpStage::Snapshot { done_bytes, total_bytes } = stage.now else { return None };
                stage.now = CatchUpStage::Snapshot { done_bytes: bytes, total_bytes };
                // A transfer that continues does not begin at zero.
                if done_bytes == 0 {
                    stage.began = (now_us, work_left(stage.now));
                }
                (stage.advanced_us, self.failure) = (now_us, None);
                return Some(self.index);
            }
            Reception::Failed(reason) => self.failure = Some(reason),
            Reception::Outgrown(bytes) => self.outgrown = Some((bytes + bytes / 8, now_us)),
        }
        None
    }

    /// The snapshot has replaced the tables. Other nodes have applied the log up to `target`.
    pub(crate) fn on_installed(&mut self, index: Index, target: Index, now_us: u64) {
        self.index = index;
        self.enter(CatchUpStage::Log { entries: target.0.saturating_sub(index.0) }, now_us);
    }

    /// Returns whether the catch-up has ended now.
    pub(crate) fn on_tick(&mut self, applied: Index, target: Index, now_us: u64) -> bool {
        let Some(stage) = &mut self.stage else { return false };
        if applied >= target.max(self.index) {
            *self = CatchingUp::default();
            return true;
        }
        if let CatchUpStage::Log { entries } = &mut stage.now {
            *entries = target.0.saturating_sub(applied.0);
            if std::mem::replace(&mut stage.applied, applied) != applied {
                stage.advanced_us = now_us;
            }
        }
        false
    }

    /// The progress, for operators.
    pub(crate) fn report(&self, now_us: u64) -> Option<CatchUp> {
        let Stage { now, began: (began_us, work), advanced_us, .. } = self.stage.as_ref()?;
        let estimate = |(work, left): (u64, u64)| {
            let elapsed_us = Some(now_us - began_us).filter(|us| *us >= ESTIMATE_AFTER_US)?;
            let left_us = (u128::from(elapsed_us) * u128::from(left)).checked_div(work.checked_sub(left)?.into())?;
            u64::try_from(left_us / 1_000).ok()
        };
        let stalled_ms = (now_us - advanced_us) / 1_000;
        Some(CatchUp {
            stage: *now,
            snapshots: self.accepted.0,
            stalled_ms,
            left_ms: work.zip(work_left(*now)).filter(|_| stalled_ms < STALLED_MS).and_then(estimate),
            failure: self.failure.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::{NodeId, Term};
    use outboard_wire::catch_up::ClusterState;

    const SECOND: u64 = 1_000_000;

    /// A snapshot of 700 bytes for a disk that must keep 50 free.
    fn offer(free: u64, tables: u64, set_aside: u64, has_whole_majority: bool) -> Offer {
        let cluster = Some(ClusterState { log_base: 90, has_whole_majority });
        let room = Room { free, margin: 50, tables, set_aside };
        Offer { from: NodeId(1), term: Term(1), index: Index(100), bytes: Some(700), cluster, room }
    }

    #[test]
    fn tables_are_given_up_only_if_that_is_needed_helps_and_is_safe() {
        let answer = |offer| CatchingUp::default().on_offer(&offer, 0);
        assert_eq!(answer(offer(750, 700, 700, true)), OfferAnswer::Accept);
        assert_eq!(answer(offer(300, 700, 0, true)), OfferAnswer::SetTablesAside);
        assert_eq!(answer(offer(300, 1, 700, true)), OfferAnswer::DeleteSetAside);
        assert_eq!(answer(offer(300, 700, 0, false)), OfferAnswer::NoRoom(450));
        assert_eq!(answer(offer(300, 1, 700, false)), OfferAnswer::NoRoom(450));
        assert_eq!(answer(offer(300, 400, 0, true)), OfferAnswer::NoRoom(50));
    }

    #[test]
    fn a_snapshot_that_has_outgrown_the_disk_is_not_tried_again_at_once() {
        let mut node = CatchingUp::default();
        node.on_reception(Reception::Outgrown(800), 0);
        assert_eq!(node.on_offer(&offer(850, 0, 0, true), SECOND), OfferAnswer::NoRoom(100));
        assert_eq!(node.on_offer(&offer(850, 0, 0, true), OUTGROWN_US), OfferAnswer::Accept);
    }

    #[test]
    fn the_time_left_follows_from_the_rate_of_each_stage() {
        let mut node = CatchingUp::default();
        let seen = |node: &CatchingUp, at| node.report(at * SECOND).map(|r| (r.snapshots, r.stalled_ms, r.left_ms));
        node.on_offer(&offer(750, 0, 0, true), 0);
        assert_eq!(node.on_reception(Reception::Advanced(300), 0), Some(Index(100)));
        assert_eq!(seen(&node, 5), Some((1, 5_000, None)));
        node.on_offer(&offer(750, 0, 0, true), 6 * SECOND);
        node.on_reception(Reception::Advanced(400), 10 * SECOND);
        assert_eq!(seen(&node, 10), Some((1, 0, Some(30_000))), "the transfer continues");
        node.on_installed(Index(100), Index(200), 20 * SECOND);
        assert!(!node.on_tick(Index(110), Index(250), 25 * SECOND));
        assert_eq!(seen(&node, 25), Some((1, 0, None)), "it loses ground");
        assert!(!node.on_tick(Index(250), Index(300), 30 * SECOND));
        assert_eq!(seen(&node, 30), Some((1, 0, Some(10_000))));
        assert!(node.on_tick(Index(320), Index(320), 35 * SECOND) && seen(&node, 35).is_none());
    }
}
