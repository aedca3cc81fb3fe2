//! How often a sick leader tries to hand over.
//!
//! An attempt that fails holds up writes, so a pause follows it. And a node may be slow only
//! because it leads, as its successor will be. So a node gives way for slowness ever more rarely.

use super::own::SECOND;
use outboard_raft::Term;
use outboard_wire::health::FaultCause;

/// Ticks between two attempts in one term.
const RETRY_TICKS: u64 = 4 * SECOND;
/// Ticks after a hand-over for slowness in which a later term has none. They double each time.
const PAUSE_TICKS_MIN: u64 = 30 * SECOND;
const PAUSE_TICKS_MAX: u64 = 3_600 * SECOND;

/// The attempts of this node, each with its term and its tick.
#[derive(Default)]
pub(super) struct Attempts {
    last: Option<(Term, u64)>,
    last_for_slowness: Option<(Term, u64)>,
    pause_ticks: u64,
}

impl Attempts {
    /// Returns whether an attempt may begin at this tick, and counts it if so.
    pub(super) fn begin(&mut self, cause: FaultCause, term: Term, tick: u64) -> bool {
        if self.last.is_some_and(|(last, at)| last == term && tick - at < RETRY_TICKS) {
            return false;
        }
        if matches!(cause, FaultCause::DiskSlow | FaultCause::Behind) {
            self.pause_ticks = match self.last_for_slowness {
                Some((last, _)) if last == term => self.pause_ticks,
                Some((_, at)) if tick - at < self.pause_ticks => return false,
                Some((_, at)) if tick - at < 8 * self.pause_ticks => (2 * self.pause_ticks).min(PAUSE_TICKS_MAX),
                Some(_) | None => PAUSE_TICKS_MIN,
            };
            self.last_for_slowness = Some((term, tick));
        }
        self.last = Some((term, tick));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slowness_that_follows_the_leader_moves_it_ever_more_rarely_but_a_hang_always_does() {
        let mut attempts = Attempts::default();
        let begun = (0..500).filter(|second| attempts.begin(FaultCause::DiskSlow, Term(*second), second * SECOND));
        assert_eq!(Vec::from_iter(begun), [0, 30, 90, 210, 450]);
        let begun = (500..510).filter(|second| attempts.begin(FaultCause::DiskHung, Term(500), second * SECOND));
        assert_eq!(Vec::from_iter(begun), [500, 504, 508]);
    }
}
