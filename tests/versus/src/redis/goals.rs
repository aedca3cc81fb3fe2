//! The goals for two cores: a median of Outboard as a multiple of that of a peer in the same run.

use super::load::{BULLMQ, GET, Load, PIPELINED_SET, SADD, SET, ZADD};
use super::peer::Peer;

/// A goal for an earlier release applies if `--against` gives a build that name.
pub(super) const GOALS: [Goal; 8] = [
    rate(SET, Peer::Valkey, 1.7),
    rate(PIPELINED_SET, Peer::Valkey, 1.1),
    rate(PIPELINED_SET, Peer::Earlier("Outboard 654df0a"), 1.0),
    rate(SADD, Peer::Valkey, 1.2),
    rate(ZADD, Peer::Valkey, 1.2),
    rate(GET, Peer::Valkey, 0.75),
    rate(BULLMQ, Peer::RedisSynced, 0.35),
    Goal { load: BULLMQ, peer: Peer::Earlier("Outboard e7a8f6e"), target: Target::ApplyTime, ratio: 0.75 },
];

#[derive(Copy, Clone)]
pub(super) struct Goal {
    pub(super) load: Load,
    pub(super) peer: Peer,
    pub(super) target: Target,
    pub(super) ratio: f64,
}

/// The figure that a goal compares.
#[derive(Copy, Clone)]
pub(super) enum Target {
    /// Requests per second. The ratio is a minimum.
    Rate,
    /// Processor time of the leader's apply thread for one request. The ratio is a maximum.
    ApplyTime,
}

const fn rate(load: Load, peer: Peer, ratio: f64) -> Goal {
    Goal { load, peer, target: Target::Rate, ratio }
}

impl Goal {
    pub(super) fn title(self) -> String {
        let pair = format!("{} against {}", self.load.title(), self.peer.title());
        match self.target {
            Target::Rate => pair,
            Target::ApplyTime => format!("time of the leader's apply thread, {pair}"),
        }
    }

    pub(super) fn is_met(self, ratio: f64) -> bool {
        match self.target {
            Target::Rate => ratio >= self.ratio,
            Target::ApplyTime => ratio <= self.ratio,
        }
    }
}
