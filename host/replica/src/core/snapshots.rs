//! Passes the events of snapshot transfers between Raft, the receiver's catch-up (`catch_up.rs`) and
//! the other nodes, which keep their logs for it (`log_holds.rs`).

use super::Core;
use crate::action::{Action, OwnerAction};
use crate::event::ApplyReport;
use crate::offer::{Offer, OfferAnswer, Reception};
use outboard_raft::{Index, Membership, NodeId, PeerProgress, PeerState, Position, SnapshotMeta, Term};
use outboard_wire::catch_up::{ClusterState, SNAPSHOT_OFFER_LEVEL};
use outboard_wire::peer::PeerMessage;
use std::collections::BTreeSet;

/// What `status` shows until the tables that were given up for room are replaced.
const STALE: &str = "the tables were too far behind, and were given up to make room for a snapshot";

/// A complete snapshot on this node's disk.
#[derive(Default)]
pub(super) enum Installation {
    #[default]
    None,
    /// It waits for a leader.
    Staged { from: NodeId, term: Term, meta: SnapshotMeta },
    /// Raft decides with its next output whether it is needed.
    Submitted(Position),
    /// The workers install it.
    Running,
}

impl Core {
    /// What this leader tells `receiver` about the cluster when it offers a snapshot.
    pub fn cluster_state(&self, receiver: NodeId) -> ClusterState {
        let is_whole = |peer: &PeerProgress| {
            let is_current = peer.state == PeerState::Replicate && peer.matched >= self.raft.commit();
            peer.id != receiver && peer.is_live && !peer.suspended && is_current
        };
        let peers = self.raft.progress().into_iter().filter(is_whole).map(|peer| peer.id);
        let whole: BTreeSet<NodeId> = peers.chain([self.raft.id()]).collect();
        let Membership { voters, outgoing, .. } = self.raft.membership();
        let is_majority = |of: &BTreeSet<NodeId>| of.is_empty() || of.intersection(&whole).count() > of.len() / 2;
        let is_trusted = self.is_leader() && self.has_applied_earlier_terms() && !self.state_check.is_in_doubt();
        ClusterState {
            log_base: self.raft.base().index.0,
            has_whole_majority: is_trusted && is_majority(voters) && is_majority(outgoing),
        }
    }

    pub(super) fn on_snapshot_offered(&mut self, mut offer: Offer, out: &mut Vec<Action>) {
        let commit = self.raft.commit();
        let answer = if !matches!(self.installation, Installation::None) || self.state_check.is_isolated() {
            OfferAnswer::Busy
        } else if commit > Index(0) && commit.0 >= offer.cluster.map_or(offer.index.0, |cluster| cluster.log_base) {
            // Raft answers a snapshot without news with the end of its committed log.
            let empty = SnapshotMeta { position: Position::ZERO, membership: Membership::default() };
            self.raft.on_snapshot_received(offer.from, offer.term, empty);
            OfferAnswer::NotNeeded
        } else {
            offer.cluster.take_if(|_| offer.term < self.raft.term());
            // Empty tables would be created again.
            offer.room.tables *= u64::from(self.raft.applied() > Index(0));
            self.catching_up.on_offer(&offer, self.now.mono_us)
        };
        if answer == OfferAnswer::SetTablesAside {
            tracing::warn!("{STALE}");
            self.add_event(STALE);
            self.give_up_tables(STALE.into());
        }
        out.push(Action::Owner(OwnerAction::AnswerOffer(answer)));
    }

    /// Tells all nodes of any progress, because each may lead when the snapshot is complete.
    pub(super) fn on_reception(&mut self, reception: Reception, out: &mut Vec<Action>) {
        let Some(index) = self.catching_up.on_reception(reception, self.now.mono_us) else { return };
        let peers = self.connected_peers.iter().filter(|to| self.format_levels.may_support(**to, SNAPSHOT_OFFER_LEVEL));
        out.extend(peers.map(|to| Action::SendPeer { to: *to, message: PeerMessage::ReceivingSnapshot(index) }));
    }

    pub(super) fn on_snapshot_staged(&mut self, from: NodeId, term: Term, meta: SnapshotMeta, out: &mut Vec<Action>) {
        if matches!(self.installation, Installation::None) {
            self.installation = Installation::Staged { from, term, meta };
        } else {
            out.push(Action::Owner(OwnerAction::DiscardSnapshot(meta.position)));
        }
    }

    /// Passes a staged snapshot to Raft. One from an earlier leader counts as that of the current
    /// leader: it contains only committed entries, which every later leader has too.
    pub(super) fn submit_snapshot(&mut self) {
        let Installation::Staged { from, term, meta } = &self.installation else { return };
        let sender = if *term < self.raft.term() { self.raft.leader() } else { Some(*from) };
        if let Some(sender) = sender {
            self.raft.on_snapshot_received(sender, self.raft.term().max(*term), meta.clone());
            self.installation = Installation::Submitted(meta.position);
        }
    }

    /// Discards a snapshot that Raft has not asked to install.
    pub(super) fn discard_unneeded_snapshot(&mut self, out: &mut Vec<Action>) {
        if let Installation::Submitted(at) = self.installation {
            self.installation = Installation::None;
            out.push(Action::Owner(OwnerAction::DiscardSnapshot(at)));
        }
    }

    pub(super) fn on_snapshot_installed(&mut self, meta: &SnapshotMeta, report: ApplyReport, out: &mut Vec<Action>) {
        let index = meta.position.index;
        tracing::info!(at = %meta.position, "installed a snapshot");
        self.installation = Installation::None;
        self.catching_up.on_installed(index, self.measurements.peers_applied(), self.now.mono_us);
        self.raft.on_snapshot_installed(meta);
        self.state_check.on_replaced();
        self.on_applied(report, out);
        self.content_check.on_replaced(index, self.control.copied_from);
    }

    pub(super) fn track_catch_up(&mut self) {
        if self.catching_up.on_tick(self.raft.applied(), self.measurements.peers_applied(), self.now.mono_us) {
            tracing::info!("caught up with the other nodes");
            self.add_event("caught up with the other nodes");
        }
    }
}
