//! Detects whether this node's state differs from that of a majority of the voters. Isolates the
//! node if it does, or if its tables are damaged.
//!
//! Nodes exchange hashes of their states (`state/src/control/state_hashes.rs`) and of their content
//! (`content_check.rs`). A state that differs from a majority's is wrong, for example because the
//! memory or the processor is faulty. The node then isolates itself: it rejects requests, transfers
//! leadership, and ends. Its owner records the reason, removes the tables and restarts the node,
//! which takes a snapshot from the leader (`node/src/recovery/damage.rs`). Until that is done, its
//! acknowledgements do not count. The log may be intact. It is kept until the leader has confirmed
//! that no entry is missing.
//!
//! Invariant: a node discards its state only if a majority of all voters, not only of those that
//! respond, agree on one other state, and they are not all copies of one node. Otherwise all nodes
//! continue, and `status` reports that an operator has to decide.

use super::Core;
use crate::action::{Action, OwnerAction, StopReason};
use crate::event::Now;
use outboard_raft::{Index, NodeId, Ready};
use outboard_state::control::{Comparison, Difference, StateHashes};
use outboard_wire::client::{Response, engine_title};
use outboard_wire::command::{CONTENT_CHECK_LEVEL, EngineRecord};
use outboard_wire::peer::{PeerMessage, StateReport};
use outboard_wire::report::Repair;
use outboard_wire::status::{Divergence, DivergenceStage, StateHash};

/// The answer to requests that reach an isolated node.
pub(super) const ISOLATED: &str = "the tables of this node are damaged or have diverged; they are being replaced";

/// How long an isolated node searches for the first entry that differs, and for a new leader,
/// before it discards its state. In microseconds.
const ISOLATION_US: u64 = 1_000_000;
/// How long states must differ without a majority before that is reported, in microseconds. It can
/// seem so until all nodes have sent their hashes.
const UNDECIDED_US: u64 = 3_000_000;
/// Size up to which the log may grow while no state has a majority, in bytes.
const UNDECIDED_LOG_BYTES_MAX: u64 = 1 << 30;

/// The comparison of this node's state with the other nodes'.
#[derive(Default)]
pub(super) struct StateCheck {
    hashes: StateHashes,
    /// The difference that `status` reports.
    divergence: Option<Divergence>,
    /// What is damaged in the tables, until the data is restored.
    damage: Option<String>,
    /// Set if this node's state is wrong: when this was detected, and how.
    isolated: Option<(Now, Cause)>,
    /// When the states began to differ without any of them having a majority.
    undecided_since: Option<Now>,
    /// The repairs before this run of the node, oldest first. A repair ends a run.
    repairs: Vec<Repair>,
}

/// Why a node is isolated.
#[derive(Clone)]
enum Cause {
    /// Its hash chain differs from that of a majority, which includes this node.
    Chain(NodeId),
    /// Its content differs from that of a majority, which includes this node.
    Content(NodeId),
    /// Its tables are damaged, as this text says.
    Damage(String),
}

impl StateCheck {
    pub(super) fn new(
        start: StateHash,
        restoring: Option<Divergence>,
        damage: Option<String>,
        repairs: Vec<Repair>,
    ) -> StateCheck {
        let mut check = StateCheck { divergence: restoring, damage, repairs, ..StateCheck::default() };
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

    /// The leader has confirmed that this node has all data again. Returns what was damaged.
    pub(super) fn on_readmitted(&mut self) -> Option<String> {
        if let Some(found) = &mut self.divergence {
            found.stage = DivergenceStage::Restored;
        }
        self.damage.take()
    }

    /// Whether this node's state is known to be wrong. An isolated node serves no reads and applies
    /// no entries.
    pub(super) fn is_isolated(&self) -> bool {
        self.isolated.is_some()
    }

    /// Whether this node's state is wrong, or differs from another one while neither has a majority.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.is_isolated() || self.undecided_since.is_some()
    }

    pub(super) fn divergence(&self) -> Option<Divergence> {
        self.divergence.clone()
    }

    pub(super) fn damage(&self) -> Option<String> {
        self.damage.clone()
    }

    pub(super) fn repairs(&self) -> Vec<Repair> {
        self.repairs.clone()
    }

    pub(super) fn hashes_for_status(&self) -> Vec<StateHash> {
        self.hashes.for_status()
    }
}

impl Core {
    /// Sends hashes of this node's state to all peers.
    pub(super) fn send_state_hashes(&self, out: &mut Vec<Action>) {
        let message = self.state_report(self.state_check.hashes.for_peers());
        out.extend(self.peers().into_iter().map(|to| Action::SendPeer { to, message: message.clone() }));
    }

    /// The message with these hashes of the chain, in a form that all members can decode.
    fn state_report(&self, chain: Vec<StateHash>) -> PeerMessage {
        if self.control.format_level < CONTENT_CHECK_LEVEL {
            return PeerMessage::StateHashes(chain);
        }
        let copied_from = self.content_check.copied_from().map(|node| node.0);
        PeerMessage::StateReport(StateReport { chain, content: self.content_check.for_peers(), copied_from })
    }

    /// Processes the hashes of a peer's state.
    pub(super) fn on_state_report(&mut self, from: NodeId, report: StateReport, out: &mut Vec<Action>) {
        let applied = report.chain.first().map_or(0, |newest| newest.index);
        self.measurements.on_peer_applied(applied);
        self.log_holds.on_reached(from, Index(applied), self.now.mono_us);
        self.health.on_peer_applied(Index(applied));
        let copied_from = report.copied_from.map(NodeId);
        // Slices have no order in which a first difference could be searched.
        self.content_check.hashes.on_peer(from, report.content, copied_from);
        if let Some(answer) = self.state_check.hashes.on_peer(from, report.chain, copied_from) {
            out.push(Action::SendPeer { to: from, message: self.state_report(answer) });
        }
        self.check_state(out);
    }

    /// Compares this node's state with the hashes of the other nodes.
    pub(super) fn check_state(&mut self, out: &mut Vec<Action>) {
        if self.state_check.is_isolated() {
            return;
        }
        for (to, hashes) in self.state_check.hashes.compare_all() {
            out.push(Action::SendPeer { to, message: self.state_report(hashes) });
        }
        self.content_check.hashes.compare_all();
        // Earlier slices had other records, so they do not tell since when the content differs.
        let of_content = |found| Difference { equal_at: 0, ..found };
        match (self.assess(&self.state_check.hashes), self.assess(&self.content_check.hashes)) {
            (Comparison::Minority(found), _) => self.on_minority(found, Cause::Chain(found.with)),
            (_, Comparison::Minority(found)) => self.on_minority(of_content(found), Cause::Content(found.with)),
            (Comparison::NoMajority(found), _) => self.on_undecided(found),
            (_, Comparison::NoMajority(found)) => self.on_undecided(of_content(found)),
            (Comparison::Equal, Comparison::Equal) => {
                self.state_check.undecided_since = None;
                self.state_check.divergence.take_if(|found| found.stage == DivergenceStage::Undecided);
                self.confirm_copy(out);
            }
        }
    }

    pub(super) fn assess(&self, hashes: &StateHashes) -> Comparison {
        hashes.assess(self.raft.id(), self.raft.membership())
    }

    /// Whether to keep entries that could be dropped, because no state has a majority. A node that
    /// lags behind then applies them to its own tables and shows which state is right. A snapshot
    /// would only copy one of the states.
    pub(super) fn keeps_log_for_witness(&self) -> bool {
        let has_room = self.disks.own().is_none_or(|space| !space.is_low());
        let is_bounded = has_room && self.disks.log_bytes < UNDECIDED_LOG_BYTES_MAX;
        self.state_check.undecided_since.is_some() && is_bounded
    }

    /// States differ and no majority agrees. After a while, logs that once and reports it in
    /// `status`.
    fn on_undecided(&mut self, found: Difference) {
        let since = self.state_check.undecided_since.get_or_insert(self.now).mono_us;
        if self.now.mono_us - since < UNDECIDED_US {
            return;
        }
        let is_news =
            self.state_check.divergence.as_ref().is_none_or(|found| found.stage != DivergenceStage::Undecided);
        let found = self.describe(found, DivergenceStage::Undecided);
        if is_news {
            tracing::error!(
                peer = %self.name_of(NodeId(found.with)),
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
        let engine = self.engine_at(differs_at).as_ref().map_or_else(String::new, engine_title);
        Divergence { with: with.0, equal_at, differs_at, engine, stage }
    }

    /// The engine that ran the entry at this index. The cluster may have changed it since.
    fn engine_at(&self, index: u64) -> Option<EngineRecord> {
        let earlier = self.control.changes.list().into_iter().find_map(|change| {
            let is_before_the_return = change.ended.is_some_and(|end| !end.keeps_new && index < end.at.index);
            if index < change.switched?.index {
                Some(change.from.engine)
            } else {
                is_before_the_return.then_some(change.to.engine)
            }
        });
        earlier.or_else(|| self.control.active.as_ref().map(|active| active.engine.clone()))
    }

    /// This node's state differs from that of a majority of the voters.
    fn on_minority(&mut self, found: Difference, cause: Cause) {
        self.state_check.divergence = Some(self.describe(found, DivergenceStage::Isolated));
        self.isolate(cause, Some(found.with));
    }

    /// A worker has found damage in the tables, and has ended. Other voters can replace them. The
    /// only voter ends at once.
    pub(super) fn on_tables_damaged(&mut self, what: String, out: &mut Vec<Action>) {
        if self.state_check.is_isolated() {
            return;
        }
        tracing::error!("{what}");
        let membership = self.raft.membership();
        // Until a suspended node has its snapshot, it may not know the others.
        let is_alone = !self.raft.is_suspended()
            && membership.voters.iter().chain(&membership.outgoing).all(|voter| *voter == self.raft.id());
        if is_alone {
            return self.end_without_state(StopReason::LastCopyDamaged(what), out);
        }
        self.add_event("found damage in the tables; a snapshot will replace them");
        self.give_up_tables(what);
    }

    /// Lets the node restart without its tables, for this reason.
    pub(super) fn give_up_tables(&mut self, what: String) {
        self.state_check.damage = Some(what.clone());
        self.isolate(Cause::Damage(what), None);
    }

    /// Stops serving requests and gives up leadership, preferably to a node with the right state.
    fn isolate(&mut self, cause: Cause, right: Option<NodeId>) {
        self.state_check.isolated = Some((self.now, cause));
        if self.is_leader() {
            // If no node can take over, this node steps down at the next tick.
            let to = self.raft.transfer(right).or_else(|_| self.raft.transfer(None));
            tracing::debug!(to = to.ok().map(|to| self.name_of(to)), "transferring leadership");
        }
    }

    /// Ends an isolated node. Another node must lead and the first entry that differs must be
    /// found, or `ISOLATION_US` have passed. A node that the operator stops must not restart.
    pub(super) fn maybe_discard_state(&mut self, out: &mut Vec<Action>) {
        let Some((since, cause)) = self.state_check.isolated.clone() else { return };
        let is_late = self.now.mono_us - since.mono_us >= ISOLATION_US;
        if self.is_leader() || self.lifecycle.is_stopping() || self.raft.leader().is_none() && !is_late {
            return;
        }
        let (with, differs) = match cause {
            Cause::Damage(what) => return self.end_without_state(StopReason::Damaged(what), out),
            Cause::Content(with) => (with, "content"),
            Cause::Chain(with) => {
                let found = self.state_check.hashes.difference(with);
                if !is_late && found.is_none_or(|found| found.differs_at - found.equal_at > 1) {
                    return;
                }
                if let Some(found) = found {
                    self.state_check.divergence = Some(self.describe(found, DivergenceStage::Isolated));
                }
                (with, "hash chain")
            }
        };
        let Some(found) = self.state_check.divergence.clone() else { return };
        tracing::error!(
            differs,
            first = found.first_entry(),
            engine = found.engine,
            peer = %with,
            versions = self.format_levels.version_difference(with),
            "this node has diverged from the majority: discarding the tables and fetching a snapshot"
        );
        self.end_without_state(StopReason::Diverged(found), out);
    }

    fn end_without_state(&mut self, reason: StopReason, out: &mut Vec<Action>) {
        self.pending.end(ISOLATED, &mut self.replies);
        self.lifecycle.end();
        out.push(Action::Owner(OwnerAction::End(reason)));
    }

    /// Reduces the output of Raft to what an isolated node may do: take part in consensus, so that
    /// another node can lead. Requests that wait for the state are answered with an error.
    pub(super) fn without_state(&mut self, ready: Ready) -> Ready {
        for entry in ready.apply {
            if let Some(proposer) = self.pending.proposals.take_reply(entry.position(), &mut self.replies) {
                self.replies.push(proposer.reply, Response::Unknown(ISOLATED.into()));
            }
        }
        for id in ready.barriers.into_iter().flat_map(|barrier| barrier.ids).chain(ready.barriers_lost) {
            for query in self.pending.reads.take(id) {
                self.replies.push(query.reply, Response::NotDone(ISOLATED.into()));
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
