//! Results of one run and totals of many.

use crate::checks::Violation;
use crate::plan::Fault;
use std::collections::BTreeMap;
use std::fmt;

/// A violated invariant and its time.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Failure {
    /// The violated invariant.
    pub violation: Violation,
    /// Simulated time, in microseconds.
    pub at_us: u64,
}

/// Result of one run.
#[derive(Debug)]
pub struct Report {
    /// Hash of the trace; equal for two runs of the same plan.
    pub trace_hash: u64,
    /// `None` if no invariant was violated.
    pub failure: Option<Failure>,
    /// Counters of the run.
    pub figures: Figures,
    /// The last lines of the trace, if it was recorded.
    pub lines: Vec<String>,
}

/// Counters of one or more runs.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Figures {
    /// Number of runs.
    pub schedules: u64,
    /// Simulated time, in microseconds.
    pub simulated_us: u64,
    /// Steps of the simulations.
    pub steps: u64,
    /// Frames that were sent.
    pub frames: u64,
    /// Frames that a partition blocked.
    pub frames_blocked: u64,
    /// All requests.
    pub requests: u64,
    /// Operations of the history with a response.
    pub answered: u64,
    /// Operations of the history with an unknown outcome.
    pub unknown: u64,
    /// Numbered requests that were retried.
    pub retries: u64,
    /// Operations that had no effect.
    pub refused: u64,
    /// Reads of keys with a time to live.
    pub lifetimes: u64,
    /// Reads that a lease confirmed.
    pub lease_reads: u64,
    /// Elements that consumers took from queues.
    pub taken: u64,
    /// Elements that went back to their queues.
    pub returned: u64,
    /// Elements that went back although a consumer had received them.
    pub repeated: u64,
    /// Commands of consumers that were refused because the disks had no room.
    pub stopped_takes: u64,
    /// Commands that were blocked.
    pub waits: u64,
    /// Turns that waiting clients got.
    pub turns: u64,
    /// Clients that timed out or died between their attempts.
    pub left: u64,
    /// Pipelined commands with a result.
    pub pipelined: u64,
    /// Pipelined commands that were refused, or whose outcome is unknown.
    pub pipelined_errors: u64,
    /// Expensive writes of greedy clients that were answered.
    pub greedy_writes: u64,
    /// The longest time that another client has waited beside them, in simulated microseconds.
    pub waited_max_us: u64,
    /// Engine upgrades that were acknowledged.
    pub upgrades: u64,
    /// Returns to the old engine that were acknowledged.
    pub rollbacks: u64,
    /// Upgrades and returns that were refused because they would lose records.
    pub losses_prevented: u64,
    /// Leadership transfers that were acknowledged.
    pub transfers: u64,
    /// Nodes that joined.
    pub joined: u64,
    /// Membership changes that were acknowledged.
    pub changes: u64,
    /// Membership changes that were refused.
    pub changes_refused: u64,
    /// Removed nodes that were notified of their removal and stopped.
    pub removal_notices: u64,
    /// Snapshots that were sent.
    pub snapshots: u64,
    /// Nodes that discarded a wrong state.
    pub restored: u64,
    /// Nodes that set damaged tables aside.
    pub set_aside: u64,
    /// Old copies that caught up with the cluster.
    pub copies_caught_up: u64,
    /// Old copies in which their node was the only voter.
    pub strays: u64,
    /// Writes that such copies acknowledged while nobody could tell them better.
    pub stray_writes: u64,
    /// Such copies that gave up their data to rejoin the cluster.
    pub rejoined: u64,
    /// Damaged logs that a start detected.
    pub damage_reported: u64,
    /// Damage that affected no data that was still needed.
    pub damage_harmless: u64,
    /// Total time from the end of the faults to recovery, in simulated microseconds.
    pub healed_us: u64,
    /// The longest of these times.
    pub healed_max_us: u64,
    /// Terms that had a leader.
    pub terms: u64,
    /// Combined trace hashes, independent of the order of the runs. Two campaigns over the same
    /// seeds have the same value.
    pub traces: u64,
    /// Histories whose linearizability check reached its limit.
    pub undecided: u64,
    faults: BTreeMap<Fault, u64>,
}

impl Figures {
    /// Counts an occurrence of a fault.
    pub fn count(&mut self, fault: Fault) {
        *self.faults.entry(fault).or_default() += 1;
    }

    /// Records the time from the last fault to recovery.
    pub fn on_healed(&mut self, after_us: u64) {
        self.healed_us += after_us;
        self.healed_max_us = self.healed_max_us.max(after_us);
    }

    /// Returns the number of occurrences of a fault.
    pub fn of(&self, fault: Fault) -> u64 {
        self.faults.get(&fault).copied().unwrap_or(0)
    }

    /// Adds the counters of other runs.
    pub fn add(&mut self, other: &Figures) {
        let Figures {
            schedules,
            simulated_us,
            steps,
            frames,
            frames_blocked,
            requests,
            answered,
            unknown,
            retries,
            refused,
            lifetimes,
            lease_reads,
            taken,
            returned,
            repeated,
            stopped_takes,
            waits,
            turns,
            left,
            pipelined,
            pipelined_errors,
            greedy_writes,
            waited_max_us,
            upgrades,
            rollbacks,
            losses_prevented,
            transfers,
            joined,
            changes,
            changes_refused,
            removal_notices,
            snapshots,
            restored,
            set_aside,
            copies_caught_up,
            strays,
            stray_writes,
            rejoined,
            damage_reported,
            damage_harmless,
            healed_us,
            healed_max_us,
            terms,
            traces,
            undecided,
            faults,
        } = other;
        self.schedules += schedules;
        self.simulated_us += simulated_us;
        self.steps += steps;
        self.frames += frames;
        self.frames_blocked += frames_blocked;
        self.requests += requests;
        self.answered += answered;
        self.unknown += unknown;
        self.retries += retries;
        self.refused += refused;
        self.lifetimes += lifetimes;
        self.lease_reads += lease_reads;
        self.taken += taken;
        self.returned += returned;
        self.repeated += repeated;
        self.stopped_takes += stopped_takes;
        self.waits += waits;
        self.turns += turns;
        self.left += left;
        self.pipelined += pipelined;
        self.pipelined_errors += pipelined_errors;
        self.greedy_writes += greedy_writes;
        self.waited_max_us = self.waited_max_us.max(*waited_max_us);
        self.upgrades += upgrades;
        self.rollbacks += rollbacks;
        self.losses_prevented += losses_prevented;
        self.transfers += transfers;
        self.joined += joined;
        self.changes += changes;
        self.changes_refused += changes_refused;
        self.removal_notices += removal_notices;
        self.snapshots += snapshots;
        self.restored += restored;
        self.set_aside += set_aside;
        self.copies_caught_up += copies_caught_up;
        self.strays += strays;
        self.stray_writes += stray_writes;
        self.rejoined += rejoined;
        self.damage_reported += damage_reported;
        self.damage_harmless += damage_harmless;
        self.healed_us += healed_us;
        self.healed_max_us = self.healed_max_us.max(*healed_max_us);
        self.terms += terms;
        self.traces = self.traces.wrapping_add(*traces);
        self.undecided += undecided;
        for (fault, count) in faults {
            *self.faults.entry(*fault).or_default() += count;
        }
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hours = self.simulated_us as f64 / 3.6e9;
        write!(f, "{} schedules, {hours:.1} simulated hours, {} steps, ", self.schedules, self.steps)?;
        writeln!(f, "combined trace hash {:016x}", self.traces)?;
        write!(f, "{} operations with a result, {} with an unknown outcome, ", self.answered, self.unknown)?;
        writeln!(f, "{} without effect, {} retried", self.refused, self.retries)?;
        write!(f, "{} reads of keys with a time to live, {} with a lease, ", self.lifetimes, self.lease_reads)?;
        writeln!(f, "{} frames sent, {} frames blocked", self.frames, self.frames_blocked)?;
        write!(f, "{} elements taken from queues, {} blocked commands, ", self.taken, self.waits)?;
        writeln!(f, "{} turns, {} waiting clients left", self.turns, self.left)?;
        write!(f, "{} elements put back, {} of them after a delivery, ", self.returned, self.repeated)?;
        writeln!(f, "{} consumers refused for lack of room", self.stopped_takes)?;
        if self.greedy_writes > 0 {
            let longest = self.waited_max_us / 1_000;
            writeln!(
                f,
                "{} writes of greedy clients, beside which others waited up to {longest} ms",
                self.greedy_writes
            )?;
        }
        writeln!(f, "{} pipelined commands with a result, {} without", self.pipelined, self.pipelined_errors)?;
        write!(f, "{} elected leaders, {} leadership transfers, ", self.terms, self.transfers)?;
        writeln!(f, "{} engine upgrades, {} snapshots", self.upgrades, self.snapshots)?;
        writeln!(f, "{} rollbacks, {} losses of records prevented", self.rollbacks, self.losses_prevented)?;
        write!(f, "{} wrong states replaced, {} damaged tables set aside, ", self.restored, self.set_aside)?;
        writeln!(f, "{} damaged logs detected, {} with harmless damage", self.damage_reported, self.damage_harmless)?;
        write!(f, "{} nodes joined, {} nodes notified of their removal, ", self.joined, self.removal_notices)?;
        writeln!(f, "{} membership changes, {} refused changes", self.changes, self.changes_refused)?;
        if self.of(Fault::OldCopy) > 0 {
            write!(f, "{} old copies caught up, {} were the only voter, ", self.copies_caught_up, self.strays)?;
            writeln!(f, "{} of these rejoined, {} writes while cut off", self.rejoined, self.stray_writes)?;
        }
        let mean = self.healed_us as f64 / 1e6 / self.schedules.max(1) as f64;
        let longest = self.healed_max_us as f64 / 1e6;
        writeln!(f, "recovery after the last fault took {mean:.2} simulated seconds on average, {longest:.2} at most")?;
        if self.undecided > 0 {
            writeln!(f, "{} histories exceeded the limit of the linearizability check", self.undecided)?;
        }
        write!(f, "faults:")?;
        for fault in Fault::ALL {
            write!(f, " {} {}", fault.name(), self.of(fault))?;
        }
        Ok(())
    }
}
