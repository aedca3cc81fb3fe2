//! Decides about the snapshots that this node is offered, and follows them until they are installed.

use super::catch_up::CatchingUp;
use crate::action::{Action, OwnerAction};
use crate::core::node::NodeState;
use crate::offer::{Offer, OfferAnswer, Reception};
use outboard_raft::{Index, Membership, NodeId, PeerProgress, PeerState, Position, Raft, SnapshotMeta, Term};
use outboard_wire::catch_up::ClusterState;
use outboard_wire::level::Feature;
use outboard_wire::peer::PeerMessage;
use std::collections::BTreeSet;

/// What `status` shows until the tables that were given up for room are replaced.
pub(crate) const STALE: &str = "the tables were too far behind, and were given up to make room for a snapshot";

/// A complete snapshot on this node's disk.
#[derive(Default)]
enum Installation {
    #[default]
    None,
    /// It waits for a leader.
    Staged { from: NodeId, term: Term, meta: SnapshotMeta },
    /// Raft decides with its next output whether it is needed.
    Submitted(Position),
    /// The workers install it.
    Running,
}

/// The snapshots that this node receives.
#[derive(Default)]
pub(crate) struct Snapshots {
    pub(crate) catching_up: CatchingUp,
    installation: Installation,
}

impl Snapshots {
    pub(crate) fn on_offer(
        &mut self,
        node: &NodeState,
        mut offer: Offer,
        must_wait: bool,
        may_replace: impl FnOnce() -> bool,
    ) -> OfferAnswer {
        let commit = node.raft.commit();
        let answer = if !matches!(self.installation, Installation::None) || must_wait {
            OfferAnswer::Busy
        } else if commit > Index(0) && commit.0 >= offer.cluster.map_or(offer.index.0, |cluster| cluster.log_base) {
            OfferAnswer::NotNeeded
        } else if !may_replace() {
            OfferAnswer::Busy
        } else {
            offer.cluster.take_if(|_| offer.term < node.raft.term());
            // Empty tables would be created again.
            offer.room.tables *= u64::from(node.raft.applied() > Index(0));
            self.catching_up.on_offer(&offer, node.now.mono_us)
        };
        if answer == OfferAnswer::SetTablesAside {
            tracing::warn!("{STALE}");
            node.add_event(STALE);
        }
        answer
    }

    /// Tells all nodes of any progress, because each may lead when the snapshot is complete.
    pub(crate) fn on_reception(&mut self, node: &NodeState, reception: Reception, out: &mut Vec<Action>) {
        let Some(index) = self.catching_up.on_reception(reception, node.now.mono_us) else { return };
        let peers =
            node.connected_peers.iter().filter(|to| node.format_levels.may_support(**to, Feature::SnapshotOffers));
        out.extend(peers.map(|to| Action::SendPeer { to: *to, message: PeerMessage::ReceivingSnapshot(index) }));
    }

    /// Returns a staged snapshot for Raft, with its sender. One from an earlier leader counts as
    /// that of the current leader: it contains only committed entries, which all later leaders have.
    pub(crate) fn submit(
        &mut self,
        raft: &Raft,
        may_replace: impl FnOnce() -> bool,
    ) -> Option<(NodeId, Term, SnapshotMeta)> {
        let Installation::Staged { from, term, meta } = &self.installation else { return None };
        let sender = if *term < raft.term() { raft.leader()? } else { *from };
        let submitted = may_replace().then(|| (sender, raft.term().max(*term), meta.clone()))?;
        self.installation = Installation::Submitted(meta.position);
        Some(submitted)
    }

    pub(crate) fn on_installing(&mut self) {
        self.installation = Installation::Running;
    }

    pub(crate) fn on_installed(&mut self, node: &NodeState, at: Position, peers_applied: Index) {
        tracing::info!(%at, "installed a snapshot");
        self.installation = Installation::None;
        self.catching_up.on_installed(at.index, peers_applied, node.now.mono_us);
    }

    pub(crate) fn on_tick(&mut self, node: &NodeState, peers_applied: Index) {
        if self.catching_up.on_tick(node.raft.applied(), peers_applied, node.now.mono_us) {
            tracing::info!("caught up with the other nodes");
            node.add_event("caught up with the other nodes");
        }
    }

    pub(crate) fn on_staged(&mut self, from: NodeId, term: Term, meta: SnapshotMeta, out: &mut Vec<Action>) {
        if matches!(self.installation, Installation::None) {
            self.installation = Installation::Staged { from, term, meta };
        } else {
            out.push(Action::Owner(OwnerAction::DiscardSnapshot(meta.position)));
        }
    }

    /// Discards a snapshot that Raft has not asked to install.
    pub(crate) fn discard_unneeded(&mut self, out: &mut Vec<Action>) {
        if let Installation::Submitted(at) = self.installation {
            self.installation = Installation::None;
            out.push(Action::Owner(OwnerAction::DiscardSnapshot(at)));
        }
    }
}

/// What this leader tells `receiver` about the cluster when it offers a snapshot.
pub(crate) fn cluster_state(node: &NodeState, receiver: NodeId, is_in_doubt: bool) -> ClusterState {
    let is_whole = |peer: &PeerProgress| {
        let is_current = peer.state == PeerState::Replicate && peer.matched >= node.raft.commit();
        peer.id != receiver && peer.is_live && !peer.suspended && is_current
    };
    let peers = node.raft.progress().into_iter().filter(is_whole).map(|peer| peer.id);
    let whole: BTreeSet<NodeId> = peers.chain([node.raft.id()]).collect();
    let Membership { voters, outgoing, .. } = node.raft.membership();
    let is_majority = |of: &BTreeSet<NodeId>| of.is_empty() || of.intersection(&whole).count() > of.len() / 2;
    let is_trusted = node.is_leader() && node.has_applied_earlier_terms() && !is_in_doubt;
    ClusterState {
        log_base: node.raft.base().index.0,
        has_whole_majority: is_trusted && is_majority(voters) && is_majority(outgoing),
    }
}
