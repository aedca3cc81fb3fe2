//! Whether a member that the leader cannot reach is dead.

use std::time::Duration;

/// Time in which the leader notices that a node has just died. With a long election timeout, it
/// does so when the connection times out.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(4);
/// A node is dead after it has been unreachable for this long. A stall makes a running node
/// unreachable for a moment, and so does a new leader.
const SILENCE_MIN: Duration = Duration::from_secs(3);

/// Since when a node has been unreachable without a break. Times count from the first question.
#[derive(Default)]
pub(crate) struct Silence(Option<Duration>);

impl Silence {
    /// Returns whether the node is dead, or `None` if that is still open.
    pub(crate) fn judge(&mut self, is_reachable: bool, now: Duration) -> Option<bool> {
        if is_reachable {
            self.0 = None;
            return (now >= SILENCE_TIMEOUT).then_some(false);
        }
        (now >= *self.0.get_or_insert(now) + SILENCE_MIN).then_some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_silence_is_a_death() {
        // One sign per second: `+` is reachable.
        for (signs, is_dead) in
            [("+++++", false), ("--+++", false), ("-+---+", false), ("----", true), ("++----", true)]
        {
            let mut silence = Silence::default();
            let judge = |(second, sign)| silence.judge(sign == '+', Duration::from_secs(second));
            assert_eq!((0..).zip(signs.chars()).find_map(judge), Some(is_dead), "{signs}");
        }
    }
}
