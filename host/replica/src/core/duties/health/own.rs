//! Finds the faults of this node. Time is counted in ticks, so a pause of the process is no fault.

use crate::event::DiskWait;
use crate::settings::{TICK, ticks};
use outboard_raft::{Index, NodeId};
use outboard_wire::health::{FaultCause, Intake, MemberFault, NodeHealth};
use outboard_wire::limits::http::BEHIND_MS_MAX;
use outboard_wire::status::DiskSpace;
use std::collections::VecDeque;
use std::time::Duration;

pub(super) const SECOND: u64 = ticks(Duration::from_secs(1)) as u64;
/// A disk hangs when one operation has waited this long, in milliseconds.
pub(super) const HUNG_MS: u32 = 3_000;
/// A disk is slow when an operation has waited this long, in milliseconds, in all but one of the
/// last [`WINDOW_SECONDS`]. It stays slow while that holds for half of them.
pub(super) const SLOW_MS: u32 = 250;
const WINDOW_SECONDS: usize = 6;
/// Shorter waits are not reported, in milliseconds.
const NOTABLE_MS: u32 = 100;
/// A disk is failing for this long after an error. The probes repeat every second.
const FAILING_TICKS: u64 = 3 * SECOND;
/// A node withdraws when it has wanted no entries for this long.
const WITHDRAW_TICKS: u64 = SECOND / 2;
/// A node that has withdrawn returns when it is less than this far behind.
const RETURN_TICKS: u64 = 2 * SECOND;
/// Number of the peers' positions from which every second one is forgotten.
const MARKS_MAX: usize = 256;

/// What the core knows about this node at a tick.
#[derive(Copy, Clone, Default)]
pub(super) struct Facts {
    pub(super) node: NodeId,
    pub(super) applied: Index,
    /// Whether the node has applied its whole log.
    pub(super) has_applied_all: bool,
    /// The space of the disk, if it is full.
    pub(super) full: Option<DiskSpace>,
    pub(super) tables_bytes: u64,
    /// Whether the next entries add no data, because the cluster refuses such writes.
    pub(super) refuses_growth: bool,
    /// Whether another node leads, on a disk that works. `None` while there is no leader.
    pub(super) has_other_leader: Option<bool>,
}

/// What this node has observed about itself.
#[derive(Default)]
pub(super) struct Symptoms {
    ticks: u64,
    /// The longest wait of each second, beginning with the current one.
    waits: [DiskWait; WINDOW_SECONDS + 1],
    is_slow: bool,
    /// The last error of the disk, and its tick.
    error: Option<(String, u64)>,
    /// The indexes that peers have applied and this node has not, each with the tick of the news.
    marks: VecDeque<(Index, u64)>,
    /// While the node lacks space for entries: the size of those that it has still taken, in bytes.
    overdraft: Option<u64>,
    /// The last tick at which the node wanted all entries.
    open_at: u64,
    is_withdrawn: bool,
}

impl Symptoms {
    pub(super) fn on_wait(&mut self, wait: DiskWait) {
        if wait.ms >= self.waits[0].ms.max(NOTABLE_MS) {
            self.waits[0] = wait;
        }
    }

    pub(super) fn on_error(&mut self, error: String) {
        self.error = Some((error, self.ticks));
    }

    pub(super) fn on_peer_applied(&mut self, index: Index) {
        if self.marks.len() >= MARKS_MAX {
            self.marks = self.marks.iter().copied().step_by(2).collect();
        }
        if self.marks.back().is_none_or(|(last, _)| index > *last) {
            self.marks.push_back((index, self.ticks));
        }
    }

    /// The node writes entries of this size to its log.
    pub(super) fn on_appended(&mut self, bytes: impl FnOnce() -> usize) {
        if let Some(overdraft) = &mut self.overdraft {
            *overdraft += bytes() as u64;
        }
    }

    /// Counts a tick, and returns the health of the node.
    pub(super) fn on_tick(&mut self, facts: Facts) -> NodeHealth {
        self.ticks += 1;
        if self.ticks.is_multiple_of(SECOND) {
            self.waits.rotate_right(1);
            self.waits[0] = DiskWait::default();
            let slow = self.waits.iter().filter(|wait| wait.ms >= SLOW_MS).count();
            self.is_slow = slow >= if self.is_slow { WINDOW_SECONDS / 2 } else { WINDOW_SECONDS - 1 };
            // One wait that fills the window is a hang, and says nothing about the time after it.
            self.is_slow &= longest(&self.waits).ms < WINDOW_SECONDS as u32 * 1_000;
        }
        self.error.take_if(|(_, at)| self.ticks - *at > FAILING_TICKS);
        while self.marks.pop_front_if(|(index, _)| *index <= facts.applied).is_some() {}

        let for_space = self.intake_for_space(facts);
        let faults = self.faults(facts);
        let is_disabled = faults.iter().any(|fault| fault.cause.is_disabling());
        let intake = if is_disabled && for_space == Intake::Open { Intake::IfNeeded } else { for_space };
        if intake == Intake::Open {
            self.open_at = self.ticks;
        }
        let is_returning = self.is_withdrawn && self.behind_ticks() >= RETURN_TICKS;
        let is_unfit = self.ticks - self.open_at >= WITHDRAW_TICKS || is_returning;
        self.is_withdrawn = is_unfit && facts.has_other_leader.unwrap_or(self.is_withdrawn);
        NodeHealth {
            faults,
            wait_ms: longest(&self.waits).ms,
            intake,
            tables_bytes: if self.overdraft.is_some() { facts.tables_bytes } else { 0 },
            is_withdrawn: self.is_withdrawn,
            is_final: false,
        }
    }

    /// A full node goes on for a quarter of its reserve, so that equal disks all count as full
    /// before one of them falls behind. An entry then needs space in the log and in the tables, so
    /// those that the cluster still needs it to take use a third of the rest. Once they are applied,
    /// the free space shows what they have really cost, and the node goes on down to three eighths
    /// of its reserve: a deletion may be next.
    fn intake_for_space(&mut self, facts: Facts) -> Intake {
        let eighths = if self.overdraft.is_some() { 7 } else { 6 };
        let short = facts.full.filter(|space| space.free < space.reserve / 8 * eighths && !facts.refuses_growth);
        self.overdraft = short.map(|space| {
            let (taken, floor) = (self.overdraft.unwrap_or(0), space.reserve / 8 * 3);
            if facts.has_applied_all && space.free > floor { taken.min(floor / 4) } else { taken }
        });
        match short.zip(self.overdraft) {
            None => Intake::Open,
            Some((space, taken)) if taken <= space.free / 4 => Intake::IfNeeded,
            Some(_) => Intake::Closed,
        }
    }

    /// For how long a peer has had a state that this node has not reached.
    pub(super) fn behind_ticks(&self) -> u64 {
        self.marks.front().map_or(0, |(_, since)| self.ticks - since)
    }

    fn faults(&self, facts: Facts) -> Vec<MemberFault> {
        let mut faults = Vec::new();
        let mut add = |cause, text: String| faults.push(MemberFault::new(facts.node.0, cause, text));
        let DiskWait { what, ms } = longest(&self.waits[..2]);
        let is_hung = ms >= HUNG_MS;
        if is_hung {
            add(FaultCause::DiskHung, format!("its disk has not answered for {} s ({what})", ms / 1_000));
        }
        if let Some((error, _)) = &self.error {
            add(FaultCause::DiskFailing, format!("its disk is failing: {error}"));
        }
        let behind_ms = self.behind_ticks() * TICK.as_millis() as u64;
        if behind_ms >= BEHIND_MS_MAX {
            add(FaultCause::Behind, format!("it is {} s behind the others", behind_ms / 1_000));
        }
        if let Some(space) = facts.full {
            let lacking_mib =
                space.reserve.saturating_add(space.reserve / 4).saturating_sub(space.free).div_ceil(1 << 20);
            let effect = if self.overdraft.is_some() { ", so it has paused replication" } else { "" };
            add(FaultCause::DiskFull, format!("its disk is almost full{effect}; free up at least {lacking_mib} MiB"));
        }
        if self.is_slow && !is_hung {
            let DiskWait { what, ms } = longest(&self.waits);
            add(FaultCause::DiskSlow, format!("its disk is slow: {what} takes up to {ms} ms"));
        }
        faults
    }
}

fn longest(waits: &[DiskWait]) -> DiskWait {
    waits.iter().copied().max_by_key(|wait| wait.ms).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The health after some seconds, in each of which an operation waits this long.
    fn after(symptoms: &mut Symptoms, facts: Facts, waits_ms: &[u32]) -> NodeHealth {
        let mut health = NodeHealth::default();
        for &ms in waits_ms {
            symptoms.on_wait(DiskWait { what: "writing the log", ms });
            (0..SECOND).for_each(|_| health = symptoms.on_tick(facts));
        }
        health
    }

    #[test]
    fn a_hiccup_is_no_fault_and_every_fault_ends_with_its_cause() {
        let mut symptoms = Symptoms::default();
        let mut worst = |waits_ms: &[u32]| after(&mut symptoms, Facts::default(), waits_ms).worst();
        assert_eq!(worst(&[900, 1_900, 2_900, 0, 0, 700]), None);
        assert_eq!(worst(&[700; 4]), Some(FaultCause::DiskSlow));
        assert_eq!(worst(&[0, 0]), Some(FaultCause::DiskSlow));
        assert_eq!(worst(&[3_000]), Some(FaultCause::DiskHung));
        assert_eq!(worst(&[4_000, 5_000, 6_000, 0]), None);
        assert_eq!(after(&mut symptoms, Facts::default(), &[50; 6]), NodeHealth::default());
    }

    #[test]
    fn a_node_is_as_far_behind_as_the_oldest_state_of_a_peer_that_it_lacks() {
        let mut symptoms = Symptoms::default();
        for second in 1..2_000 {
            symptoms.on_peer_applied(Index(2 * second));
            let health = after(&mut symptoms, Facts { applied: Index(second), ..Facts::default() }, &[0]);
            assert_eq!(
                health.worst(),
                (second >= 19).then_some(FaultCause::Behind),
                "after {second} s at half the rate"
            );
        }
        assert!(symptoms.marks.len() <= MARKS_MAX);
    }

    #[test]
    fn a_full_node_pauses_within_its_reserve_and_returns_when_it_has_caught_up() {
        let follower = Facts { has_other_leader: Some(true), ..Facts::default() };
        let with = |free| Facts { full: Some(DiskSpace { total: 9_000, free, reserve: 800 }), ..follower };
        let mut symptoms = Symptoms::default();
        assert_eq!(after(&mut symptoms, with(600), &[0]).intake, Intake::Open);
        assert_eq!(after(&mut symptoms, with(599), &[0]).intake, Intake::IfNeeded);
        symptoms.on_appended(|| 101);
        symptoms.on_peer_applied(Index(5));
        assert_eq!(after(&mut symptoms, with(400), &[0; 3]).intake, Intake::Closed);
        for (free, intake) in [(300, Intake::Closed), (400, Intake::IfNeeded)] {
            assert_eq!(after(&mut symptoms, Facts { has_applied_all: true, ..with(free) }, &[0]).intake, intake);
        }
        assert_eq!(after(&mut symptoms, Facts { refuses_growth: true, ..with(400) }, &[0]).intake, Intake::Open);
        assert!(after(&mut symptoms, follower, &[0]).is_withdrawn);
        assert!(!after(&mut symptoms, Facts { applied: Index(5), ..follower }, &[0]).is_withdrawn);
    }
}
