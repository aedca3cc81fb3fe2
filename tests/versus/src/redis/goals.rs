//! The goals for two cores: Outboard's median rate as a multiple of that of a peer in the same run.

use super::load::{BULLMQ, GET, Load, PIPELINED_GET, PIPELINED_SET, SET};
use super::peer::Peer;

/// The load, the peer, and the lowest ratio that meets the goal. Those for [`Peer::Earlier`] refer
/// to the release 654df0a.
pub(super) const GOALS: [(Load, Peer, f64); 6] = [
    (SET, Peer::Valkey, 2.0),
    (SET, Peer::RaftKv, 1.3),
    (PIPELINED_SET, Peer::Earlier, 1.35),
    (PIPELINED_GET, Peer::Earlier, 1.35),
    (GET, Peer::Valkey, 0.75),
    (BULLMQ, Peer::RedisSynced, 0.75),
];
