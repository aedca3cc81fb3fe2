//! The exchange of reports on health. A member without a recent report is healthy, as is one of an
//! earlier release, which sends none.

use super::own::{SECOND, SLOW_MS};
use outboard_raft::NodeId;
use outboard_wire::health::NodeHealth;
use std::collections::BTreeMap;

/// Ticks after which a report no longer counts. A node repeats its report every second.
const REPORT_TICKS_MAX: u64 = 5 * SECOND;

/// The latest report of each member.
#[derive(Default)]
pub(super) struct Reports {
    pub(super) own: NodeHealth,
    /// Each with the tick of its arrival.
    peers: BTreeMap<NodeId, (NodeHealth, u64)>,
}

impl Reports {
    pub(super) fn on_peer(&mut self, peer: NodeId, health: NodeHealth, tick: u64) {
        self.peers.insert(peer, (health, tick));
    }

    /// A peer has connected, so it has not halted.
    pub(super) fn on_peer_up(&mut self, peer: NodeId) {
        self.peers.retain(|id, (health, _)| *id != peer || !health.is_final);
    }

    /// Takes the health of this node at a tick. Returns whether to send it to the peers.
    pub(super) fn on_tick(&mut self, own: NodeHealth, tick: u64) -> bool {
        self.peers.retain(|_, (health, at)| health.is_final || tick - *at <= REPORT_TICKS_MAX);
        let gist = |it: &NodeHealth| (it.worst(), it.faults.len(), it.wait_ms / SLOW_MS, it.intake, it.is_withdrawn);
        let before = std::mem::replace(&mut self.own, own);
        gist(&before) != gist(&self.own) || tick.is_multiple_of(SECOND) && before != NodeHealth::default()
    }

    pub(super) fn of(&self, peer: NodeId) -> Option<&NodeHealth> {
        self.peers.get(&peer).map(|(health, _)| health)
    }
}
