//! Detects whether this node's state differs from that of a majority of the voters, and isolates
//! the node if it does.
//!
//! Nodes exchange hashes of their states (`control/state_hashes.rs`). A state that differs from a
//! majority's is wrong, for example because a bit flipped in the tables or the processor is faulty.
//! The node then isolates itself: it rejects requests, transfers leadership, and ends. Its owner
//! records the difference, discards the tables and restarts the node, which takes a snapshot from
//! the leader (`recovery/damage.rs`). Until that is done, its acknowledgements do not count. The
//! log may be intact. It is kept until the leader has confirmed that no entry is missing.
//!
//! Invariant: a node discards its state only if a majority of all voters, not only of those that
//! respond, agree on one other state. Without such a majority all nodes continue, and `status`
//! reports that an operator has to decide.

use super::event::StopReason;
use super::{Action, Core, Now, OwnerAction};
use crate::control::{Comparison, Difference, StateHashes};
use outboard_raft::{NodeId, Ready};
use outboard_wire::client::{Response, engine_title};
use outboard_wire::peer::PeerMessage;
use outboard_wire::status::{Divergence, DivergenceStage, StateHash};

/// The answer to requests that reach an isolated node.
pub(super) const ISOLATED: &str = "this node has diverged from the majority; its state is being replaced";

/// How long an isolated node searches for the first entry that differs, and for a new leader,
/// before it discards its state. In microseconds.
const ISOLATION_US: u64 = 1_000_000;
/// How long states must differ without a majority before that is reported, in microseconds. It can
/// seem so until all nodes have sent their hashes.
const UNDECIDED_US: u64 = 3_000_000;

/// The comparison of this node's state with the other nodes'.
#[derive(Default)]
pub(super) struct StateCheck {
    hashes: StateHashes,
    /// The difference that `status` reports.
    divergence: Option<Divergence>,
    /// Set if this node's state is wrong: when this was detected, and a node with the majority's
    /// state.
    isolated: Option<(Now, NodeId)>,
    /// When the states began to differ without any of them having a majority.
    uncommitted_since: Option<Now>,
}

impl StateCheck {
    pub(super) fn new(start: StateHash, restoring: Option<Divergence>) -> StateCheck {
        let mut check = StateCheck { divergence: restoring, ..StateCheck::default() };
        if start.index > 0 {
            check.hashes.on_applied(&[start]);
        }
        check
    }

    pub(super) fn on_applied(&mut self, hashes: &[StateHash]) {
        self.hashes.on_applied(hashes);
    }

    /// A snapshot has replaced the tables. Earlier hashes do not describe the new ones.
    pub(super) fn on_replaced(&mut self) {
        self.hashes.reset();
    }

    /// The leader has confirmed that this node has all data again.
    pub(super) fn on_readmitted(&mut self) {
        if let Some(found) = &mut self.divergence {
            found.stage = DivergenceStage::Restored;
        }
    }

    /// Whether this node's state is known to be wrong. An isolated node serves no reads and applies
    /// no entries.
    pub(super) fn is_isolated(&self) -> bool {
        self.isolated.is_some()
    }

    pub(super) fn divergence(&self) -> Option<Divergence> {
        self.divergence.clone()
    }

    pub(super) fn hashes_for_status(&self) -> Vec<StateHash> {
        self.hashes.for_status()
    }
}

impl Core {
    /// Sends hashes of this node's state to all peers.
    pub(super) fn send_state_hashes(&self, out: &mut Vec<Action>) {
        let hashes = self.state_check.hashes.for_peers();
        let peers = self.control.directory.nodes().filter(|peer| *peer != self.raft.id());
        out.extend(peers.map(|to| Action::SendPeer { to, message: PeerMessage::StateHashes(hashes.clone()) }));
    }

    /// Processes the hashes of a peer's state.
    pub(super) fn on_state_hashes(&mut self, from: NodeId, hashes: Vec<StateHash>, out: &mut Vec<Action>) {
        if let Some(answer) = self.state_check.hashes.on_peer(from, hashes) {
            out.push(Action::SendPeer { to: from, message: PeerMessage::StateHashes(answer) });
        }
        self.check_state();
    }

    /// Compares this node's state with the hashes of the other nodes.
    pub(super) fn check_state(&mut self) {
        if self.state_check.is_isolated() {
            return;
        }
        self.state_check.hashes.compare_all();
        match self.state_check.hashes.assess(self.raft.id(), self.raft.membership()) {
            Comparison::Equal => {
                self.state_check.uncommitted_since = None;
                self.state_check.divergence.take_if(|found| found.stage == DivergenceStage::Undecided);
            }
            Comparison::Minority(found) => self.isolate(found),
            Comparison::NoMajority(found) => {
                let since = self.state_check.uncommitted_since.get_or_insert(self.now).mono_us;
                if self.now.mono_us - since >= UNDECIDED_US {
                    self.report_undecided(found);
                }
            }
        }
    }

    /// Logs, once, and reports in `status` that states differ and no majority agrees.
    fn report_undecided(&mut self, found: Difference) {
        let is_news =
            self.state_check.divergence.as_ref().is_none_or(|found| found.stage != DivergenceStage::Undecided);
        let found = self.describe(found, DivergenceStage::Undecided);
        if is_news {
            tracing::error!(
                peer = %NodeId(found.with),
                first = found.first_entry(),
                engine = found.engine,
                versions = self.format_levels.version_difference(NodeId(found.with)),
                "state hash mismatch: this node and a peer have diverged, and no majority agrees on a state; \
                 see `outboard explain OB8002`"
            );
        }
        self.state_check.divergence = Some(found);
    }

    fn describe(&self, found: Difference, stage: DivergenceStage) -> Divergence {
        let Difference { with, equal_at, differs_at } = found;
        let engine = self.control.active.as_ref().map_or_else(String::new, |active| engine_title(&active.engine));
        Divergence { with: with.0, equal_at, differs_at, engine, stage }
    }

    /// This node's state differs from that of a majority of the voters. Stops serving requests and
    /// gives up leadership.
    fn isolate(&mut self, found: Difference) {
        self.state_check.isolated = Some((self.now, found.with));
        self.state_check.divergence = Some(self.describe(found, DivergenceStage::Isolated));
        if self.is_leader() {
            // Prefer a node with the right state. If no node can take over, this node steps down at
            // the next tick.
            let to = self.raft.transfer(Some(found.with)).or_else(|_| self.raft.transfer(None));
            tracing::debug!(?to, "transferring leadership");
        }
    }

    /// Ends an isolated node. It must no longer lead, and the first entry that differs must be
    /// found or `ISOLATION_US` have passed.
    pub(super) fn maybe_discard_state(&mut self, out: &mut Vec<Action>) {
        let Some((since, with)) = self.state_check.isolated else { return };
        let found = self.state_check.hashes.difference(with);
        let is_exact = found.is_some_and(|found| found.differs_at - found.equal_at <= 1);
        let is_late = self.now.mono_us - since.mono_us >= ISOLATION_US;
        if self.is_leader() || !is_exact && !is_late {
            return;
        }
        if let Some(found) = found {
            self.state_check.divergence = Some(self.describe(found, DivergenceStage::Isolated));
        }
        let Some(found) = self.state_check.divergence.clone() else { return };
        tracing::error!(
            first = found.first_entry(),
            engine = found.engine,
            peer = %with,
            versions = self.format_levels.version_difference(with),
            "this node has diverged from the majority: discarding the tables and fetching a snapshot"
        );
        self.pending.end(ISOLATED);
        self.lifecycle.end();
        out.push(Action::Owner(OwnerAction::End(StopReason::Diverged(found))));
    }

    /// Reduces the output of Raft to what an isolated node may do: take part in consensus, so that
    /// another node can lead. Requests that wait for the state are answered with an error.
    pub(super) fn without_state(&mut self, ready: Ready) -> Ready {
        for entry in ready.apply {
            self.pending.proposals.take_reply(entry.position()).send(Response::Unknown(ISOLATED.into()));
        }
        for id in ready.barriers.into_iter().flat_map(|barrier| barrier.ids).chain(ready.barriers_lost) {
            for query in self.pending.reads.take(id) {
                query.reply.send(Response::NotDone(ISOLATED.into()));
            }
        }
        Ready {
            persist: ready.persist,
            send: ready.send,
            reads: ready.reads,
            removed: ready.removed,
            ..Ready::default()
        }
    }
}
