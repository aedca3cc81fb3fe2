//! The goals for a plain release build on two cores. They are for linearizable reads, without a lease.

use super::load::{BULLMQ, GET, PIPELINED_GET, PIPELINED_SET, SET, ZADD};
use super::peer::Peer;
use crate::results::ratios::Goal;

pub(super) const GOALS: [Goal; 6] = [
    Goal::new(SET.title, Peer::Valkey, 1.4),
    Goal::new(PIPELINED_SET.title, Peer::Valkey, 1.1),
    Goal::new(ZADD.title, Peer::Valkey, 1.25),
    Goal::new(GET.title, Peer::Valkey, 0.55),
    Goal::new(PIPELINED_GET.title, Peer::Valkey, 0.5),
    Goal::new(BULLMQ.title, Peer::RedisSynced, 0.33),
];
