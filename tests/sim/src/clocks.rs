//! The wall clock and the monotonic clock of each simulated machine, and their faults: a wall clock
//! jumps, both clocks run too fast or too slowly, or both stop while the machine sleeps. A restart
//! of the node does not correct them.
//!
//! Real time is the time of the simulation. Only a minority of the voters has wrong clocks at a
//! time, because the product guarantees nothing beyond that.

use crate::faults::FaultEnd;
use crate::node::SimNode;
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use outboard_node::stepped::Now;
use outboard_raft::NodeId;
use std::collections::BTreeSet;

/// Wall-clock time at which a simulation starts, in microseconds since 1970.
const BEGIN_US: u64 = 1_700_000_000_000_000;
/// Maximum deviation of a correct clock from real time, in microseconds.
const CORRECT_US: u64 = 100 * MILLI;
/// The longest jump of a wall clock, in microseconds: 60 days.
const JUMP_US_MAX: u64 = 60 * 24 * 3_600 * SECOND;
/// Maximum time until a wrong clock is corrected, in microseconds.
const LASTS_US: u64 = 20 * SECOND;

/// One clock: its value at a known simulated time, and its speed.
#[derive(Copy, Clone)]
struct Clock {
    shown_us: u64,
    at_us: u64,
    /// Speed in percent of real time.
    pace: u64,
}

impl Clock {
    fn read(&self, now_us: u64) -> u64 {
        self.shown_us + now_us.saturating_sub(self.at_us) * self.pace / 100
    }

    fn set(&mut self, shown_us: u64, pace: u64, now_us: u64) {
        *self = Clock { shown_us, at_us: now_us, pace };
    }
}

/// The clocks of one machine.
pub(crate) struct Clocks {
    wall: Clock,
    monotonic: Clock,
    /// Monotonic time at which the process started, in microseconds.
    process_us: u64,
    is_wrong: bool,
    /// The clock is behind real time, or will be.
    may_lag: bool,
}

impl Clocks {
    /// Creates correct clocks. The random number `off_us` determines the offset of the wall clock
    /// from real time, which is at most [`CORRECT_US`].
    pub(crate) fn new(off_us: u64) -> Clocks {
        let shown_us = BEGIN_US - CORRECT_US + off_us % (2 * CORRECT_US);
        let wall = Clock { shown_us, at_us: 0, pace: 100 };
        Clocks {
            wall,
            monotonic: Clock { shown_us: 0, at_us: 0, pace: 100 },
            process_us: 0,
            is_wrong: false,
            may_lag: false,
        }
    }

    pub(crate) fn read(&self, now_us: u64) -> Now {
        Now { wall_ms: self.wall.read(now_us) / 1_000, mono_us: self.monotonic.read(now_us) - self.process_us }
    }

    /// Restarts the monotonic time for a new process.
    pub(crate) fn on_start(&mut self, now_us: u64) {
        self.process_us = self.monotonic.read(now_us);
    }

    /// Returns the real time in which the monotonic clock advances by `lasts_us`.
    pub(crate) fn takes_us(&self, lasts_us: u64) -> u64 {
        lasts_us * 100 / self.monotonic.pace
    }
}

/// Real time, and the last time of certain events, in microseconds since the simulation started.
#[derive(Default)]
pub(crate) struct RealTime {
    /// Time for which all nodes were off, which real time is ahead of simulated time.
    pub(crate) off_us: u64,
    /// Last time at which no majority of the voters had correct clocks.
    pub(crate) untrusted_us: Option<u64>,
    /// Last time at which a clock was behind.
    pub(crate) lagged_us: Option<u64>,
    /// Last time at which a process ended.
    pub(crate) ended_us: Option<u64>,
}

impl Simulation<'_> {
    /// Returns the real time since the simulation started.
    pub(crate) fn real_us(&self) -> u64 {
        self.now + self.real_time.off_us
    }

    /// Makes a wall clock jump. Returns false if too many clocks are wrong already.
    pub(crate) fn jump_clock(&mut self, number: usize) -> bool {
        let now = self.now;
        let random = self.fault_random(Fault::ClockJump);
        let by = random.scale(MILLI, JUMP_US_MAX);
        let forwards = random.percent(50);
        let lasts = random.scale(200 * MILLI, LASTS_US);
        self.disturb_clock(number, !forwards, lasts, |clocks| {
            let shown = clocks.wall.read(now);
            clocks.wall.set(if forwards { shown + by } else { shown - by }, clocks.wall.pace, now);
            format!("jumps {} by {by} us", if forwards { "forwards" } else { "backwards" })
        })
    }

    /// Changes the speed of both clocks of a machine, or stops its wall clock. Returns false if too
    /// many clocks are wrong already.
    pub(crate) fn pace_clocks(&mut self, number: usize) -> bool {
        let now = self.now;
        let random = self.fault_random(Fault::ClockPace);
        let wall = *random.pick(&[0, 50, 90, 110, 200, 1_000]);
        let monotonic = *random.pick(&[100, 100, 110, 130]);
        let lasts = random.scale(200 * MILLI, LASTS_US);
        self.disturb_clock(number, wall < 100, lasts, |clocks| {
            clocks.wall.set(clocks.wall.read(now), wall, now);
            clocks.monotonic.set(clocks.monotonic.read(now), monotonic, now);
            format!("runs at {wall} % of real time, the monotonic clock at {monotonic} %")
        })
    }

    /// Suspends a machine together with its clocks. Read leases assume a monotonic clock that
    /// continues, so with them only the wall clock stops. Returns false if too many clocks are
    /// wrong already.
    pub(crate) fn sleep(&mut self, number: usize) -> bool {
        let now = self.now;
        let random = self.fault_random(Fault::Sleep);
        let sleeps = random.scale(10 * MILLI, 5 * SECOND);
        let lasts = random.scale(200 * MILLI, LASTS_US);
        let stops_monotonic = !self.plan.uses_read_leases();
        let slept = self.disturb_clock(number, true, sleeps + lasts, |clocks| {
            clocks.wall.set(clocks.wall.read(now), clocks.wall.pace, now + sleeps);
            if stops_monotonic {
                clocks.monotonic.set(clocks.monotonic.read(now), clocks.monotonic.pace, now + sleeps);
            }
            format!("stops for {sleeps} us, because the machine is suspended")
        });
        if slept {
            let node = &mut self.nodes[number];
            node.paused_until = node.paused_until.max(now + sleeps);
        }
        slept
    }

    fn disturb_clock(
        &mut self,
        number: usize,
        may_lag: bool,
        lasts_us: u64,
        disturb: impl FnOnce(&mut Clocks) -> String,
    ) -> bool {
        if !self.has_correct_majority(Some(self.nodes[number].id)) {
            return false;
        }
        let clocks = &mut self.nodes[number].clocks;
        clocks.is_wrong = true;
        clocks.may_lag |= may_lag;
        let what = disturb(clocks);
        self.trace.line(self.now, || format!("the wall clock of n{} {what}", number + 1));
        self.record_wrong_clocks();
        self.plan_in(lasts_us, Step::FaultEnd(FaultEnd::CorrectClock(number)));
        true
    }

    /// Corrects the clocks of a machine.
    pub(crate) fn correct_clock(&mut self, number: usize) {
        self.record_wrong_clocks();
        let now = self.now;
        let correct = BEGIN_US + self.real_us();
        let clocks = &mut self.nodes[number].clocks;
        clocks.wall.set(correct, 100, now);
        clocks.monotonic.set(clocks.monotonic.read(now), 100, now);
        clocks.is_wrong = false;
        clocks.may_lag = false;
    }

    /// Advances real time while no node runs, without simulating it.
    pub(crate) fn advance_real_time(&mut self, lasts_us: u64) {
        self.trace.line(self.now, || format!("all nodes are down for {} s", lasts_us / SECOND));
        self.real_time.off_us += lasts_us;
        for node in &mut self.nodes {
            let pace = node.clocks.wall.pace;
            let shown = node.clocks.wall.read(self.now) + lasts_us * pace / 100;
            node.clocks.wall.set(shown, pace, self.now);
        }
    }

    /// Updates the record of wrong clocks. Call it when a clock or the membership changes.
    pub(crate) fn record_wrong_clocks(&mut self) {
        if self.nodes.iter().any(|node| node.clocks.may_lag) {
            self.real_time.lagged_us = Some(self.real_us());
        }
        if !self.has_correct_majority(None) || !self.hears_correct_majority() {
            self.real_time.untrusted_us = Some(self.real_us());
        }
    }

    /// Returns whether a majority of the voters is running and has correct clocks. Without any
    /// wrong clock, it does not matter which nodes are running.
    fn hears_correct_majority(&self) -> bool {
        let is_silent = |node: &&SimNode| node.clocks.is_wrong || node.live.is_none();
        let silent: BTreeSet<NodeId> = self.nodes.iter().filter(is_silent).map(|node| node.id).collect();
        let is_heard = |voters: &BTreeSet<NodeId>| 2 * voters.intersection(&silent).count() < voters.len();
        let all_correct = self.nodes.iter().all(|node| !node.clocks.is_wrong);
        all_correct || self.checks.possible_memberships().iter().all(|members| is_heard(&members.voters))
    }

    /// Returns whether a majority of the voters has correct clocks if this node's are wrong as
    /// well.
    fn has_correct_majority(&self, other: Option<NodeId>) -> bool {
        let wrong = self.nodes.iter().filter(|node| node.clocks.is_wrong).map(|node| node.id).chain(other);
        let wrong: BTreeSet<NodeId> = wrong.collect();
        let memberships = self.checks.possible_memberships();
        memberships.iter().all(|members| 2 * members.voters.intersection(&wrong).count() < members.voters.len())
    }
}
