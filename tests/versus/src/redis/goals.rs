//! The goals for two cores: the median rate of Outboard as a multiple of that of a peer in the same
//! run. They are for linearizable reads, without a lease.

use super::load::{BULLMQ, GET, Load, PIPELINED_SET, SET, ZADD};
use super::peer::Peer;

pub(super) const GOALS: [Goal; 6] = [
    Goal { load: GET, peer: Peer::Kvrocks, ratio_min: 1.1 },
    Goal { load: GET, peer: Peer::Valkey, ratio_min: 0.7 },
    Goal { load: SET, peer: Peer::Valkey, ratio_min: 1.5 },
    Goal { load: PIPELINED_SET, peer: Peer::Valkey, ratio_min: 1.0 },
    Goal { load: ZADD, peer: Peer::Valkey, ratio_min: 1.0 },
    Goal { load: BULLMQ, peer: Peer::RedisSynced, ratio_min: 0.33 },
];

#[derive(Copy, Clone)]
pub(super) struct Goal {
    pub(super) load: Load,
    pub(super) peer: Peer,
    pub(super) ratio_min: f64,
}
