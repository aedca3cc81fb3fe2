//! Decides how many groups of reads may wait for their heartbeats at the same time.
//!
//! With one group, a read first waits for the round trip of the group before it. Between close nodes
//! that takes less time than further heartbeats would.

use outboard_raft::ReadId;

/// From this round trip on, groups overlap, in microseconds.
const DISTANT_US: u64 = 400;
/// The part of a round trip that allows one group, in microseconds.
const GROUP_US: u64 = 125;
const GROUPS_MAX: u64 = 16;

/// Measures the round trip to a quorum.
#[derive(Default)]
pub(crate) struct ReadRounds {
    /// The group that is being timed, and its start.
    timed: Option<(ReadId, u64)>,
    /// It falls at once and rises slowly, so that a busy node does not seem distant.
    round_trip_us: Option<u64>,
}

impl ReadRounds {
    pub(crate) fn on_started(&mut self, id: ReadId, now_us: u64) {
        self.timed.get_or_insert((id, now_us));
    }

    pub(crate) fn on_confirmed(&mut self, id: ReadId, now_us: u64) {
        if let Some((_, started_us)) = self.timed.take_if(|(timed, _)| *timed == id) {
            let measured_us = now_us.saturating_sub(started_us);
            self.round_trip_us = Some(self.round_trip_us.map_or(measured_us, |known_us| measured_us.min(known_us + 1)));
        }
    }

    pub(crate) fn stop_timing(&mut self) {
        self.timed = None;
    }

    pub(crate) fn groups_max(&self) -> usize {
        self.round_trip_us.filter(|us| *us >= DISTANT_US).map_or(1, |us| (us / GROUP_US).min(GROUPS_MAX) as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_overlap_only_while_every_round_trip_is_long() {
        let mut rounds = ReadRounds::default();
        let mut after = |count, round_trip_us| {
            for id in (0..count).map(ReadId) {
                rounds.on_started(id, 0);
                rounds.on_confirmed(id, round_trip_us);
            }
            rounds.groups_max()
        };
        let groups =
            [after(0, 0), after(1, 50_000), after(1, 1_000), after(1, 80), after(50, 9_000), after(999, 1_000)];
        assert_eq!(groups, [1, 16, 8, 1, 1, 8]);
    }
}
