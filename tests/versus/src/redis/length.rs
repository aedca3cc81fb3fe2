//! How long each measurement runs.

use super::goals::GOALS;
use super::load::Load;
use super::peer::Peer;
use anyhow::{Result, ensure};

const DEFAULT_SECONDS: u64 = 10;

/// The length of one measurement.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Length {
    Requests(u64),
    Seconds(u64),
}

/// The lengths of all measurements of a run.
#[derive(Copy, Clone, Debug)]
pub(super) enum Plan {
    Requests(u64),
    /// `other_seconds` is for the measurements that no goal needs; 0 leaves them out.
    Timed {
        seconds: u64,
        other_seconds: u64,
    },
}

impl Plan {
    /// Checks the values of the flags with these names.
    pub(super) fn new(requests: Option<u64>, seconds: Option<u64>, other_seconds: Option<u64>) -> Result<Plan> {
        ensure!(requests != Some(0) && seconds != Some(0), "--requests and --seconds must not be 0");
        if let Some(requests) = requests {
            ensure!(seconds.or(other_seconds).is_none(), "--requests excludes --seconds and --other-seconds");
            return Ok(Plan::Requests(requests));
        }
        let seconds = seconds.unwrap_or(DEFAULT_SECONDS);
        let other_seconds = other_seconds.unwrap_or(seconds);
        ensure!(other_seconds <= seconds, "--other-seconds must not exceed --seconds");
        Ok(Plan::Timed { seconds, other_seconds })
    }

    /// Returns `None` if the measurement is left out.
    pub(super) fn length(self, load: Load, peer: Peer) -> Option<Length> {
        let has_goal = GOALS.iter().any(|goal| goal.load == load && (peer.is_build() || peer == goal.peer));
        match self {
            Plan::Requests(requests) => Some(Length::Requests(requests)),
            Plan::Timed { seconds, .. } if has_goal => Some(Length::Seconds(seconds)),
            Plan::Timed { other_seconds, .. } => (other_seconds > 0).then_some(Length::Seconds(other_seconds)),
        }
    }

    pub(super) fn is_short(self, load: Load, peer: Peer) -> bool {
        matches!(self, Plan::Timed { seconds, .. } if self.length(load, peer) != Some(Length::Seconds(seconds)))
    }

    pub(super) fn flags(self) -> String {
        match self {
            Plan::Requests(requests) => format!("--requests {requests}"),
            Plan::Timed { seconds, other_seconds } if seconds == other_seconds => format!("--seconds {seconds}"),
            Plan::Timed { seconds, other_seconds } => format!("--seconds {seconds} --other-seconds {other_seconds}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::load::{PIPELINED_SET, RPOP};
    use super::*;

    #[test]
    fn only_the_builds_and_the_peer_of_a_goal_get_the_full_time() -> Result<()> {
        let plan = Plan::new(None, None, Some(2))?;
        for (peer, seconds) in
            [(Peer::Outboard, 10), (Peer::named("packaged"), 10), (Peer::Valkey, 10), (Peer::Kvrocks, 2)]
        {
            assert_eq!(plan.length(PIPELINED_SET, peer), Some(Length::Seconds(seconds)));
        }
        assert_eq!(Plan::new(None, None, Some(0))?.length(RPOP, Peer::Outboard), None);
        Ok(())
    }
}
