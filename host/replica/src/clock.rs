//! The log's time, which the leader writes into every entry. Keys, sessions, watchers and tokens
//! expire by it.
//!
//! The log's time follows elapsed time, measured by monotonic clocks. A wall clock that is wrong or
//! jumps does not move it. Every node keeps the log's time, so that a new leader continues where
//! the last one stopped. All nodes send each other readings of their clocks, every second and on
//! each new connection.
//!
//! - The leader uses its own monotonic clock as long as that agrees with the elapsed time that the
//!   clocks of a majority of the voters have measured.
//! - Followers adopt the leader's time. A new leader compares its time with theirs before it writes
//!   its first entry.
//! - Real time is what the wall clocks of a majority say. The leader approaches it slowly, forwards
//!   or backwards, by 2 % of the time that passes.
//! - After a restart of the whole cluster, no node knows how long it was down. The first leader
//!   waits until it has readings from a majority and sets the log's time to their wall clocks,
//!   unless that would set it back. If the log's time was behind real time before the stop, as
//!   recorded in the last entry, it stays behind by the same amount.
//!
//! "The time that a majority has reached" is the largest value that the clocks of more than half of
//! the voters have reached or passed. A clock without a recent reading counts as behind. At least
//! one of these clocks is correct if a majority of all clocks is, so this time is never ahead of
//! the correct one. If clocks are missing or disagree, keys live too long rather than too short.
//!
//! A cluster with one voter has only that voter's clock. If it jumps while the node runs, the log's
//! time follows slowly, as above. If it was set forward while the node was down, that looks like a
//! long stop: the log's time jumps forward, keys expire, and from then on time passes normally. If
//! it was set back, the log's time continues from the last entry.
//!
//! The log's time never goes back, unless an admin steps it back (`time_step.rs`). This module
//! reads no clock: each call passes the time.

use crate::event::Now;
use outboard_raft::NodeId;
use outboard_wire::limits::CLOCK_SKEW_MS_MAX;
use outboard_wire::peer::ClockReading;
use outboard_wire::status::LogTime;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// Maximum age of a clock reading, in microseconds. It is long because this node's clock, which
/// measures the age, may run far too fast.
const STALE_US: u64 = 30_000_000;
/// How far the leader's monotonic clock may deviate from what a majority has measured, in
/// microseconds. Readings are delayed by the network.
const TOLERANCE_US: u64 = 200_000;
/// The log's time approaches real time by one part in this many of the time that passes.
const CORRECTION_PART: u64 = 50;

/// The log's time on one node, and the clocks that it depends on.
pub(crate) struct LogClock {
    own: NodeId,
    voters: BTreeSet<NodeId>,
    /// The last clock reading of each node, including this one.
    clocks: BTreeMap<NodeId, NodeClock>,
    /// The log's time when the current measurement of elapsed time began, in microseconds since
    /// 1970, including all corrections since then.
    start_us: u64,
    /// The log's time when this node's monotonic clock was at `read_us`, in microseconds since
    /// 1970.
    time_us: u64,
    read_us: u64,
    /// The latest time that was used on this node or seen in an entry, in milliseconds since 1970.
    latest_ms: u64,
    /// The time of the last applied entry, in milliseconds since 1970.
    applied_ms: u64,
    /// Maximum lag of the log's time behind real time, in microseconds, as this leader or the
    /// last entry says. Where clocks disagree, keys live too long rather than too short.
    behind_us: u64,
    /// Whether this node knows how much time has passed since the last entry.
    is_synchronized: bool,
    /// Whether this node leads and has compared its time with that of a majority.
    is_leading: bool,
    /// Whether this node's wall clock differs too much from those of a majority.
    has_wrong_wall: bool,
    /// Whether this node has logged that the log's time is ahead of real time.
    has_warned_of_lead: bool,
}

/// The last reading of one node's clocks. The methods add the time that has passed since the
/// reading arrived.
struct NodeClock {
    reading: ClockReading,
    /// Value of this node's monotonic clock when the reading arrived, in microseconds.
    received_us: u64,
    /// Value of the clock itself when the current measurement of elapsed time began, in
    /// microseconds.
    start_us: u64,
}

impl NodeClock {
    fn age_us(&self, now: Now) -> u64 {
        now.mono_us.saturating_sub(self.received_us)
    }

    fn wall_us(&self, now: Now) -> u64 {
        self.reading.wall_ms.saturating_mul(1_000).saturating_add(self.age_us(now))
    }

    fn log_us(&self, now: Now) -> Option<u64> {
        self.reading.log_us.map(|log_us| log_us.saturating_add(self.age_us(now)))
    }

    fn mono_us(&self, now: Now) -> u64 {
        self.reading.mono_us.saturating_add(self.age_us(now))
    }

    /// Elapsed time since the current measurement began, in microseconds.
    fn elapsed_us(&self, now: Now) -> u64 {
        self.mono_us(now).saturating_sub(self.start_us)
    }
}

impl LogClock {
    /// Creates the clock of a node that starts. At its last applied entry, the log's time was
    /// `time_ms`, and `behind_ms` behind real time.
    pub(crate) fn new(own: NodeId, voters: BTreeSet<NodeId>, (time_ms, behind_ms): (u64, u64), now: Now) -> LogClock {
        let mut clock = LogClock {
            own,
            voters,
            clocks: BTreeMap::new(),
            start_us: 0,
            time_us: 0,
            read_us: now.mono_us,
            latest_ms: time_ms,
            applied_ms: time_ms,
            behind_us: behind_ms.saturating_mul(1_000),
            is_synchronized: false,
            is_leading: false,
            has_wrong_wall: false,
            has_warned_of_lead: false,
        };
        clock.read_own(now);
        clock.set(time_ms.saturating_mul(1_000), now);
        clock
    }

    /// The log's time for a new entry or a read, in milliseconds since 1970. Only a step back
    /// decreases it.
    pub(crate) fn now_ms(&mut self, now: Now) -> u64 {
        self.latest_ms = self.latest_ms.max(self.at(now) / 1_000);
        self.latest_ms
    }

    /// How far the log's time is behind real time, in milliseconds, for an entry of this leader. Up
    /// to [`CLOCK_SKEW_MS_MAX`], the result is 0.
    pub(crate) fn behind_ms(&self) -> u64 {
        Some(self.behind_us / 1_000).filter(|behind_ms| *behind_ms > CLOCK_SKEW_MS_MAX).unwrap_or(0)
    }

    /// The log's time in microseconds since 1970. While this node does not know it, the result is
    /// this node's wall clock.
    pub(crate) fn shown_us(&self, now: Now) -> u64 {
        if self.is_synchronized { self.at(now) } else { now.wall_ms.saturating_mul(1_000) }
    }

    /// Whether this node knows how much time has passed since the last entry.
    pub(crate) fn is_synchronized(&self) -> bool {
        self.is_synchronized
    }

    /// Whether this node leads and may write entries.
    pub(crate) fn is_leading(&self) -> bool {
        self.is_leading
    }

    /// The clock reading that this node sends to the others.
    pub(crate) fn reading(&self, now: Now) -> ClockReading {
        ClockReading { wall_ms: now.wall_ms, mono_us: now.mono_us, log_us: self.is_synchronized.then(|| self.at(now)) }
    }

    /// Measures the time that has passed, and removes clocks without a recent reading.
    pub(crate) fn on_tick(&mut self, voters: &BTreeSet<NodeId>, now: Now) {
        self.measure(now);
        self.read_own(now);
        let is_stale = |clock: &NodeClock| clock.age_us(now) > STALE_US;
        if self.voters != *voters || self.clocks.values().any(is_stale) {
            self.voters.clone_from(voters);
            self.clocks.retain(|_, clock| !is_stale(clock));
            // The remaining clocks may have measured another time than all clocks together, so
            // start a new measurement.
            self.set(self.time_us, now);
        }
    }

    /// Processes the clock reading of another node. `leads` is set if this node follows it as the
    /// leader.
    pub(crate) fn on_reading(&mut self, from: NodeId, reading: ClockReading, leads: bool, now: Now) {
        let known = self.clocks.get(&from).filter(|known| known.reading.mono_us <= reading.mono_us);
        let start_us = known.map(|known| known.start_us);
        let clock = NodeClock { reading, received_us: now.mono_us, start_us: start_us.unwrap_or(0) };
        self.clocks.insert(from, clock);
        match reading.log_us {
            Some(log_us) if leads => {
                self.is_synchronized = true;
                self.set(log_us, now);
                // A reading from before a step back can arrive after the entry of the step.
                if self.compare(now).is_some_and(|time| time.is_ahead()) {
                    let leaders_ms = (log_us / 1_000).saturating_add(CLOCK_SKEW_MS_MAX);
                    self.latest_ms = self.latest_ms.min(leaders_ms).max(self.applied_ms);
                }
            }
            // The node is new or was restarted. Start a new measurement that includes its clock.
            Some(_) | None if start_us.is_none() => self.set(self.at(now), now),
            Some(_) | None => {}
        }
    }

    /// An entry with the log's time `time_ms` was applied. That time was `behind_ms` behind real
    /// time.
    pub(crate) fn on_applied(&mut self, time_ms: u64, behind_ms: u64, now: Now) {
        self.applied_ms = time_ms;
        if !self.is_leading {
            self.behind_us = behind_ms.saturating_mul(1_000);
        }
        if time_ms > self.latest_ms {
            self.latest_ms = time_ms;
            let time_us = time_ms.saturating_mul(1_000);
            if time_us > self.at(now) {
                self.set(time_us, now);
            }
        }
    }

    /// Continues from the last applied entry, as after a restart, because the log's time was
    /// stepped back.
    pub(crate) fn start_over(&mut self, now: Now) {
        self.latest_ms = self.applied_ms;
        self.is_synchronized = false;
        self.is_leading = false;
        self.set(self.applied_ms.saturating_mul(1_000), now);
    }

    /// This node does not lead.
    pub(crate) fn on_follower(&mut self) {
        self.is_leading = false;
    }

    /// This node leads. A new leader first has to agree on the log's time with a majority.
    pub(crate) fn on_leader(&mut self, now: Now) {
        if self.is_leading {
            return;
        }
        self.read_own(now);
        let Some(real) = self.agreed(|clock| clock.wall_us(now)) else { return };
        let known: BTreeSet<u64> = self.fresh_clocks().filter_map(|clock| clock.log_us(now)).collect();
        // Take the latest plausible time. A node that is behind has received the last leader's time
        // late. A node that is far ahead of real time has a faulty clock.
        let plausible_us = real.end().saturating_add(CLOCK_SKEW_MS_MAX * 1_000);
        // If only other nodes are ahead, they may not have applied a step back yet.
        let is_ahead_too = self.is_synchronized || self.latest_ms > plausible_us / 1_000;
        let time_us = match known.range(..=plausible_us).next_back().or(known.first().filter(|_| is_ahead_too)) {
            Some(known_us) => *known_us,
            None => {
                let before_ms = self.latest_ms;
                tracing::info!(
                    before_ms,
                    "no node knows how much time has passed: setting the log's time to the clocks of a majority"
                );
                real.start().saturating_sub(self.behind_us)
            }
        };
        self.set(time_us.max(self.latest_ms.saturating_mul(1_000)), now);
        self.behind_us = real.end().saturating_sub(self.time_us);
        self.is_synchronized = true;
        self.is_leading = true;
    }

    /// Real time according to the wall clocks of a majority, in microseconds since 1970. `None`
    /// without recent readings from a majority.
    pub(crate) fn real_us(&self, now: Now) -> Option<u64> {
        self.agreed(|clock| clock.wall_us(now)).map(|agreed| *agreed.start())
    }

    /// The log's time on this node, and real time. `None` without recent readings from a majority.
    pub(crate) fn compare(&self, now: Now) -> Option<LogTime> {
        let real = self.agreed(|clock| clock.wall_us(now))?;
        Some(LogTime { log_ms: self.latest_ms.max(self.at(now) / 1_000), real_ms: real.end() / 1_000 })
    }

    /// Whether the log's time on this node is ahead of real time, or real time is unknown.
    pub(crate) fn may_be_ahead(&self, now: Now) -> bool {
        self.compare(now).is_none_or(|time| time.is_ahead())
    }

    /// On the leader: logs when the log's time is so far ahead that an admin should step it back.
    pub(crate) fn check_lead(&mut self, now: Now) {
        let Some(time) = self.compare(now).filter(|_| self.is_leading) else { return };
        if time.needs_step() && !self.has_warned_of_lead {
            tracing::warn!(
                "the log's time is {} s ahead of the voters' clocks, so keys with a fixed expiry time expire too \
                 early: if the clocks are right, run outboard time step-back",
                time.ahead_ms() / 1_000
            );
        }
        self.has_warned_of_lead = time.needs_step() || self.has_warned_of_lead && time.is_ahead();
    }

    /// How far this node's wall clock is ahead of those of a majority, in milliseconds; negative if
    /// it is behind. `None` without recent readings from a majority.
    pub(crate) fn wall_ahead_ms(&self, now: Now) -> Option<i64> {
        let real = self.agreed(|clock| clock.wall_us(now))?;
        let wall_us = now.wall_ms.saturating_mul(1_000);
        let nearest_us = wall_us.clamp(*real.start(), *real.end());
        let off_ms = i64::try_from(wall_us.abs_diff(nearest_us) / 1_000).unwrap_or(i64::MAX);
        Some(if wall_us >= nearest_us { off_ms } else { -off_ms })
    }

    /// Logs when this node's wall clock differs too much from those of a majority, and when it is
    /// correct again.
    pub(crate) fn check_own_wall(&mut self, now: Now) {
        let Some(ahead_ms) = self.wall_ahead_ms(now) else { return };
        let off_ms = ahead_ms.unsigned_abs();
        if !self.has_wrong_wall && off_ms > CLOCK_SKEW_MS_MAX {
            let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
            tracing::warn!(
                "this machine's clock is {} s {direction} the clocks of a majority of the voters: \
                 check its time synchronization",
                off_ms.div_ceil(1_000)
            );
            self.has_wrong_wall = true;
        } else if self.has_wrong_wall && off_ms < CLOCK_SKEW_MS_MAX / 2 {
            tracing::info!("this machine's clock agrees with the clocks of a majority of the voters again");
            self.has_wrong_wall = false;
        }
    }

    /// The log's time at `now`, in microseconds since 1970.
    fn at(&self, now: Now) -> u64 {
        self.time_us.saturating_add(now.mono_us.saturating_sub(self.read_us))
    }

    /// The clocks of the voters from which this node has a recent reading.
    fn fresh_clocks(&self) -> impl Iterator<Item = &NodeClock> {
        self.voters.iter().filter_map(|voter| self.clocks.get(voter))
    }

    /// Stores a reading of this node's own clocks.
    fn read_own(&mut self, now: Now) {
        let start_us = self.clocks.get(&self.own).map_or(now.mono_us, |own| own.start_us);
        let clock = NodeClock { reading: self.reading(now), received_us: now.mono_us, start_us };
        self.clocks.insert(self.own, clock);
    }

    /// Sets the log's time, and starts a new measurement of elapsed time.
    fn set(&mut self, time_us: u64, now: Now) {
        self.start_us = time_us;
        self.time_us = time_us;
        self.read_us = now.mono_us;
        self.clocks.values_mut().for_each(|clock| clock.start_us = clock.mono_us(now));
    }

    /// Advances the log's time by the elapsed time.
    fn measure(&mut self, now: Now) {
        let mut elapsed_us = self.clocks[&self.own].elapsed_us(now);
        if let Some(agreed) = self.agreed(|clock| clock.elapsed_us(now)) {
            let agreed_us = *agreed.start();
            let low = agreed_us.saturating_sub(TOLERANCE_US);
            let high = agreed_us.saturating_add(TOLERANCE_US);
            elapsed_us = elapsed_us.clamp(low, high);
        }
        let before_us = std::mem::replace(&mut self.time_us, self.start_us.saturating_add(elapsed_us));
        self.read_us = now.mono_us;
        if self.is_leading {
            self.approach_real_time(self.time_us.saturating_sub(before_us), now);
        }
    }

    /// Moves the log's time towards real time, by at most 2 % of the time that has passed.
    fn approach_real_time(&mut self, passed_us: u64, now: Now) {
        let Some(real) = self.agreed(|clock| clock.wall_us(now)) else { return };
        let step_us = passed_us / CORRECTION_PART;
        let target_us = self.time_us.clamp(*real.start(), *real.end());
        let next_us = target_us.clamp(self.time_us.saturating_sub(step_us), self.time_us.saturating_add(step_us));
        self.start_us = self.start_us.saturating_add(next_us).saturating_sub(self.time_us);
        self.time_us = next_us;
        self.behind_us = real.end().saturating_sub(next_us);
    }

    /// The range on which the voters' clocks agree: from the largest value that a majority has
    /// reached to the smallest value that a majority has not passed. `None` without recent readings
    /// from a majority.
    fn agreed(&self, value: impl Fn(&NodeClock) -> u64) -> Option<RangeInclusive<u64>> {
        let mut values: Vec<u64> = self.fresh_clocks().map(value).collect();
        values.sort_unstable();
        let majority = self.voters.len() / 2 + 1;
        let reached = values.len().checked_sub(majority)?;
        Some(values[reached]..=values[majority - 1])
    }
}

#[cfg(test)]
mod tests;
