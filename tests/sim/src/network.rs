//! The network between the nodes: it delays, loses, duplicates and reorders frames, and opens and
//! breaks connections.
//!
//! As in the product, a frame needs a connection. Raft must tolerate anything, so its frames may be
//! duplicated, delayed, reordered, or delivered to a later epoch of a node. Forwarded requests and
//! their responses have the guarantees of QUIC: they arrive at most once, and only at the process
//! that the connection leads to. Frames of one lane stay in order unless a fault changes that.
//!
//! Where old copies return, no frame outlasts its connection, because the next process of a node may
//! have another history.

use crate::checks::{Checked, violation};
use crate::mutation::Mutation;
use crate::node::Input;
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, SnapshotInTransit, Step};
use bytes::Bytes;
use outboard_node::stepped::{Frame, Lane};
use outboard_raft::{Message, NodeId, Payload, Position, SnapshotRequest};
use outboard_wire::command::Digest;
use outboard_wire::peer::PeerMessage;

/// The connections between all nodes, and the faults that block them.
pub(crate) struct Links {
    count: usize,
    /// The epoch of the peer that a node is connected to.
    up: Vec<Option<u64>>,
    /// Number of faults that block the frames in this direction, and how many of them also break
    /// the connection.
    blocked: Vec<u32>,
    broken: Vec<u32>,
    /// Arrival time of the last frame on each lane.
    last: Vec<[u64; 2]>,
}

impl Links {
    pub(crate) fn new(count: usize) -> Links {
        let pairs = count * count;
        Links {
            count,
            up: vec![None; pairs],
            blocked: vec![0; pairs],
            broken: vec![0; pairs],
            last: vec![[0; 2]; pairs],
        }
    }

    fn at(&self, from: usize, to: usize) -> usize {
        from * self.count + to
    }

    /// Returns the epoch of the peer that a connection leads to.
    pub(crate) fn leads_to(&self, from: usize, to: usize) -> Option<u64> {
        self.up[self.at(from, to)]
    }

    pub(crate) fn is_up(&self, from: usize, to: usize) -> bool {
        self.up[self.at(from, to)].is_some()
    }

    pub(crate) fn is_blocked(&self, from: usize, to: usize) -> bool {
        self.blocked[self.at(from, to)] > 0
    }

    pub(crate) fn block(&mut self, from: usize, to: usize, breaks: bool) {
        let at = self.at(from, to);
        self.blocked[at] += 1;
        self.broken[at] += u32::from(breaks);
    }

    pub(crate) fn unblock(&mut self, from: usize, to: usize, breaks: bool) {
        let at = self.at(from, to);
        self.blocked[at] = self.blocked[at].saturating_sub(1);
        self.broken[at] = self.broken[at].saturating_sub(u32::from(breaks));
    }

    pub(crate) fn unblock_all(&mut self) {
        self.blocked.fill(0);
        self.broken.fill(0);
    }

    fn is_broken(&self, one: usize, other: usize) -> bool {
        self.broken[self.at(one, other)] > 0 || self.broken[self.at(other, one)] > 0
    }

    /// Returns the time at which the last frame that was sent in this direction arrives, in microseconds.
    pub(crate) fn busy_until(&self, from: usize, to: usize) -> u64 {
        let [control, append] = self.last[self.at(from, to)];
        control.max(append)
    }

    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        let at = self.at(from, to);
        self.up[at] = None;
    }
}

impl Simulation<'_> {
    /// Sends frames from a node.
    pub(crate) fn send(&mut self, from: usize, frames: Vec<Frame>) -> Checked {
        for Frame { to, lane, bytes } in frames {
            self.trace.note(&[10, from as u64, to.0]);
            self.trace.bytes(&bytes);
            if lane == Lane::Control
                || self.trace.is_recording()
                || self.plan.mutation == Some(Mutation::EntriesAltered)
            {
                self.inspect_frame(from, to, &bytes)?;
            }
            let to = to.0 as usize - 1;
            if self.drops_report(from, to, &bytes) {
                continue;
            }
            if let Some(epoch) = self.links.leads_to(from, to) {
                let bytes = self.maybe_alter(from, to, bytes);
                self.carry(from, to, epoch, lane, bytes);
            }
        }
        Ok(())
    }

    fn inspect_frame(&mut self, from: usize, to: NodeId, bytes: &Bytes) -> Checked {
        let is_stray = self.is_stray(from);
        let from = NodeId(from as u64 + 1);
        let Ok(message) = PeerMessage::decode(bytes, from, to) else {
            return violation("frames", format!("{from} sends a frame that can't be decoded"));
        };
        match message {
            PeerMessage::Raft(envelope) => {
                self.trace.line(self.now, || format!("  {envelope}"));
                if is_stray { Ok(()) } else { self.checks.on_message(from, to, envelope.term, &envelope.message) }
            }
            PeerMessage::Lineage(report) => {
                self.trace.line(self.now, || format!("  {from} tells {to} {report:?}"));
                Ok(())
            }
            PeerMessage::Forward { .. }
            | PeerMessage::ForwardReply { .. }
            | PeerMessage::ReadLocally { .. }
            | PeerMessage::StateHashes(_)
            | PeerMessage::StateReport(_)
            | PeerMessage::DiskSpace(_)
            | PeerMessage::Clock(_)
            | PeerMessage::Program(_)
            | PeerMessage::Capacity(_)
            | PeerMessage::StillWorking { .. }
            | PeerMessage::Ports(_)
            | PeerMessage::ReceivingSnapshot(_)
            | PeerMessage::Health(_)
            | PeerMessage::ReadLease(_)
            | PeerMessage::Succession(_)
            | PeerMessage::Claims(_)
            | PeerMessage::Standby(_)
            | PeerMessage::Relay { .. }
            | PeerMessage::Relayed(_)
            | PeerMessage::Listener(_) => Ok(()),
        }
    }

    /// Changes an entry in transit, a mutation that the checks must find.
    fn maybe_alter(&mut self, from: usize, to: usize, bytes: Bytes) -> Bytes {
        if self.plan.mutation != Some(Mutation::EntriesAltered) || !self.streams.net.percent(2) {
            return bytes;
        }
        let ids = (NodeId(from as u64 + 1), NodeId(to as u64 + 1));
        let Ok(PeerMessage::Raft(mut envelope)) = PeerMessage::decode(&bytes, ids.0, ids.1) else { return bytes };
        if let Message::Append { entries, .. } = &mut envelope.message
            && let Some(Payload::Command(command)) = entries.last_mut().map(|entry| &mut entry.payload)
        {
            let mut altered = command.to_vec();
            *altered.last_mut().expect("no command is empty") ^= 1;
            *command = altered.into();
        }
        PeerMessage::Raft(envelope).encode().into()
    }

    fn carry(&mut self, from: usize, to: usize, epoch: u64, lane: Lane, bytes: Bytes) {
        if self.links.is_blocked(from, to) {
            self.figures.frames_blocked += 1;
            return;
        }
        if self.should_inject(Fault::Loss) {
            return self.on_frame_hindered(from, to);
        }
        let from_epoch = self.nodes[from].epoch;
        let (low, high) = self.plan.latency_us;
        let mut at = self.now + self.streams.net.between(low, high);
        if self.should_inject(Fault::Delay) {
            at += self.fault_random(Fault::Delay).scale(5 * MILLI, 4 * SECOND);
            self.on_frame_hindered(from, to);
        }
        if is_consensus(&bytes) && self.should_inject(Fault::Duplication) {
            let again = at + self.fault_random(Fault::Duplication).scale(MILLI, 5 * SECOND);
            self.plan_at(again, Step::Arrive { from, from_epoch, to, epoch, bytes: bytes.clone() });
        }
        if self.should_inject(Fault::Reordering) {
            at += self.fault_random(Fault::Reordering).scale(MILLI, 100 * MILLI);
        } else {
            let link = self.links.at(from, to);
            let last = &mut self.links.last[link][usize::from(lane == Lane::Append)];
            at = at.max(*last);
            *last = at;
        }
        self.figures.frames += 1;
        self.plan_at(at, Step::Arrive { from, from_epoch, to, epoch, bytes });
    }

    /// Decides whether a fault with a probability occurs now, and counts it.
    pub(crate) fn should_inject(&mut self, fault: Fault) -> bool {
        let per_million = self.plan.per_million(fault);
        if per_million == 0 || self.heal.is_some() {
            return false;
        }
        let occurs = self.fault_random(fault).chance(per_million);
        if occurs {
            self.figures.count(fault);
        }
        occurs
    }

    pub(crate) fn on_arrive(&mut self, from: usize, from_epoch: u64, to: usize, epoch: u64, bytes: Bytes) -> Checked {
        let is_for_this_process = self.nodes[to].epoch == epoch;
        let arrives = if self.plan.has_old_copies() {
            is_for_this_process && !self.has_restarted(from, from_epoch)
        } else {
            is_for_this_process || is_consensus(&bytes)
        };
        if arrives {
            self.push_input(to, Input::Frame { from, bytes });
        }
        Ok(())
    }

    /// Returns whether a node has started again since the process of this epoch.
    fn has_restarted(&self, number: usize, epoch: u64) -> bool {
        self.nodes[number].epoch > epoch + 1
    }

    /// Answers a node that asks whether the process of a peer has ended. Half of the networks
    /// deliver no such reports, and some reports are forged.
    pub(crate) fn probe_port(&mut self, from: usize, peer: NodeId) {
        let to = peer.0 as usize - 1;
        let has_stopped = self.nodes[to].live.is_none() && !self.links.is_blocked(from, to);
        if self.plan.seed.is_multiple_of(2) && (has_stopped || self.should_inject(Fault::Duplication)) {
            self.push_input(from, Input::PeerStopped(peer));
        }
    }

    /// Schedules both sides of this node's connections to detect a change.
    pub(crate) fn check_links(&mut self, number: usize, at_most_us: u64) {
        for peer in (0..self.nodes.len()).filter(|peer| *peer != number) {
            self.schedule_link_check(number, peer, at_most_us);
        }
    }

    /// Returns whether a node has a connection to the current process of a peer.
    pub(crate) fn is_linked(&self, node: usize, peer: usize) -> bool {
        self.links.up[self.links.at(node, peer)] == Some(self.nodes[peer].epoch)
    }

    pub(crate) fn schedule_link_check(&mut self, one: usize, other: usize, at_most_us: u64) {
        for (node, peer) in [(one, other), (other, one)] {
            let after = self.streams.times.scale(MILLI, at_most_us);
            self.plan_in(after, Step::LinkCheck { node, peer });
        }
    }

    pub(crate) fn on_link_check(&mut self, node: usize, peer: usize) -> Checked {
        if self.nodes[node].live.is_none() {
            let at = self.links.at(node, peer);
            self.links.up[at] = None;
            return Ok(());
        }
        let mut reachable = self.nodes[peer].live.is_some() && !self.links.is_broken(node, peer);
        reachable &= !self.is_uncalled(node) && !self.is_uncalled(peer);
        reachable &= !self.plan.churns() || self.dials(node, peer);
        let rejected = reachable && self.plan.churns() && self.rejects(peer, node);
        reachable &= !rejected;
        let now = reachable.then_some(self.nodes[peer].epoch);
        let at = self.links.at(node, peer);
        let before = std::mem::replace(&mut self.links.up[at], now);
        if rejected {
            self.on_rejected(node, peer)?;
        }
        if before == now {
            return Ok(());
        }
        self.trace.note(&[11, self.now, node as u64, peer as u64, u64::from(now.is_some())]);
        self.trace.line(self.now, || {
            let change = if reachable { "connects to" } else { "loses its connection to" };
            format!("n{} {change} n{}", node + 1, peer + 1)
        });
        if before.is_some() {
            self.push_input(node, Input::PeerDown(peer));
        }
        if now.is_some() {
            if self.nodes[node].rejected_by.remove(&NodeId(peer as u64 + 1)) {
                self.push_input(node, Input::Disowned(!self.nodes[node].rejected_by.is_empty()));
            }
            self.push_input(node, Input::PeerUp(peer));
            if self.plan.churns() && !self.links.is_up(peer, node) {
                // A node that accepts a connection also connects to the peer.
                let after = self.streams.times.scale(MILLI, 50 * MILLI);
                self.plan_in(after, Step::LinkCheck { node: peer, peer: node });
            }
        }
        Ok(())
    }

    /// Sends a snapshot of a leader's tables to a peer.
    pub(crate) fn send_snapshot(&mut self, from: usize, request: SnapshotRequest) -> Checked {
        let to = request.to.0 as usize - 1;
        let epoch = self.nodes[from].epoch;
        let Some(live) = &self.nodes[from].live else { return Ok(()) };
        let (meta, frames) = match live.snapshot() {
            Ok(snapshot) => snapshot,
            // The node replaces its tables, and another leader sends the snapshot.
            Err(_) if self.nodes[from].store.was_damaged() => return Ok(()),
            Err(error) => return violation("snapshots", error.to_string()),
        };
        let at = meta.position;
        self.trace.line(self.now, || format!("n{} sends a snapshot at {at} to n{}", from + 1, to + 1));
        let duration = self.streams.transfers.scale(5 * MILLI, 2 * SECOND);
        let cut = self.should_inject(Fault::SnapshotCut);
        if cut || !self.links.is_up(from, to) || self.links.is_blocked(from, to) {
            self.plan_in(duration, Step::SnapshotEnd { node: from, epoch, to: request.to, at, ok: false });
        } else {
            self.figures.snapshots += 1;
            let snapshot = SnapshotInTransit { from, from_epoch: epoch, to, term: request.term, meta, frames };
            self.plan_in(duration, Step::SnapshotArrive(Box::new(snapshot)));
        }
        Ok(())
    }

    pub(crate) fn on_snapshot_arrive(&mut self, snapshot: SnapshotInTransit) -> Checked {
        let SnapshotInTransit { from, from_epoch, to, term, meta, frames } = snapshot;
        let at = meta.position;
        let is_outdated = self.plan.has_old_copies() && self.has_restarted(from, from_epoch);
        let arrives = self.links.is_up(from, to) && !self.links.is_blocked(from, to) && !is_outdated;
        let now = self.nodes[to].clock(self.now);
        let mut ok = false;
        if let Some(live) = self.nodes[to].live.as_mut().filter(|_| arrives) {
            ok = true;
            if let Err(reason) = live.on_snapshot(NodeId(from as u64 + 1), term, meta, frames, now) {
                return violation("snapshots", reason);
            }
            self.queues.on_snapshot();
            self.trace.note(&[12, self.now, to as u64, at.index.0]);
            self.trace.line(self.now, || format!("n{} receives a snapshot at {at}", to + 1));
            let epoch = self.nodes[to].epoch;
            self.plan_in(0, Step::Wake { node: to, epoch });
        }
        // The response may be lost although the snapshot arrived.
        let confirmed = ok && !self.links.is_blocked(to, from) && !self.should_inject(Fault::SnapshotCut);
        let after = self.streams.transfers.scale(MILLI, 200 * MILLI);
        let to = NodeId(to as u64 + 1);
        self.plan_in(after, Step::SnapshotEnd { node: from, epoch: from_epoch, to, at, ok: confirmed });
        Ok(())
    }

    pub(crate) fn on_snapshot_end(&mut self, node: usize, epoch: u64, to: NodeId, at: Position, ok: bool) -> Checked {
        if self.nodes[node].epoch == epoch {
            self.push_input(node, Input::SnapshotSent { to, at, ok });
        }
        Ok(())
    }

    /// Fetches a component for a node, from its disk or else from a peer that it can reach.
    pub(crate) fn on_fetch(&mut self, node: usize, epoch: u64, digest: Digest) -> Checked {
        if self.nodes[node].epoch != epoch {
            return Ok(());
        }
        let has = |peer: usize| self.nodes[peer].live.is_some() && self.nodes[peer].components.contains(&digest);
        let reaches = |peer: usize| {
            self.links.is_up(node, peer) && !self.links.is_blocked(node, peer) && !self.links.is_blocked(peer, node)
        };
        let is_found = self.nodes[node].components.contains(&digest)
            || (0..self.nodes.len()).any(|peer| peer != node && has(peer) && reaches(peer))
            || self.is_pushed_again(&digest);
        self.push_input(node, Input::Component { digest, is_found });
        Ok(())
    }
}

/// Returns whether a frame contains a Raft message. The kind follows the version; Raft messages are
/// the first kind.
fn is_consensus(frame: &[u8]) -> bool {
    frame.get(1) == Some(&0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::{Envelope, Term};

    #[test]
    fn the_second_byte_of_a_frame_identifies_raft_messages() {
        let envelope = Envelope { from: NodeId(1), to: NodeId(2), term: Term(3), message: Message::TimeoutNow };
        assert!(is_consensus(&PeerMessage::Raft(envelope).encode()));
        assert!(!is_consensus(
            &PeerMessage::Forward {
                actor: None,
                ticket: 0,
                owner: outboard_wire::command::Owner::Node(1),
                client: 0,
                order: None,
                request: Bytes::new()
            }
            .encode()
        ));
        assert!(!is_consensus(
            &PeerMessage::ReadLocally { ticket: 0, index: outboard_raft::Index(1), time_ms: 0 }.encode()
        ));
        assert!(!is_consensus(&PeerMessage::StateHashes(Vec::new()).encode()));
    }
}
