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

use super::content_check::ContentCheck;
use super::disks::Disks;
use crate::action::{Action, StopReason};
use crate::core::node::NodeState;
use crate::event::Now;
use crate::jobs::ApplyJob;
use crate::settings::CoreSettings;
use outboard_raft::{Index, NodeId};
use outboard_state::control::content::HashedSlice;
use outboard_state::control::{Comparison, Difference, StateHashes};
use outboard_state::state_machine::StateMachine;
use outboard_wire::client::engine_title;
use outboard_wire::command::EngineRecord;
use outboard_wire::level::Feature;
use outboard_wire::peer::{PeerMessage, StateReport};
use outboard_wire::report::Repair;
use outboard_wire::status::{Divergence, DivergenceStage, StateHash};

/// The answer to requests that reach an isolated node.
pub(crate) const ISOLATED: &str = "the tables of this node are damaged or have diverged; they are being replaced";

/// How long an isolated node searches for the first entry that differs, and for a new leader,
/// before it discards its state. In microseconds.
const ISOLATION_US: u64 = 1_000_000;
/// How long states must differ without a majority before that is reported, in microseconds. It can
/// seem so until all nodes have sent their hashes.
const UNDECIDED_US: u64 = 3_000_000;
/// Size up to which the log may grow while no state has a majority, in bytes.
const UNDECIDED_LOG_BYTES_MAX: u64 = 1 << 30;

/// The comparison of this node's state with the other nodes'.
pub(crate) struct StateCheck {
    pub(crate) content: ContentCheck,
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

/// What the core has to do because this node's state is wrong.
pub(crate) enum Remedy {
    /// Give up leadership, preferably to this node, which has the right state.
    HandOver(Option<NodeId>),
    End(StopReason),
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
    pub(crate) fn new(machine: &StateMachine, settings: &CoreSettings) -> StateCheck {
        let (mut hashes, applied) = (StateHashes::default(), machine.applied_state());
        if applied.position.index > Index(0) {
            hashes.on_applied(&[StateHash { index: applied.position.index.0, hash: applied.chain }]);
        }
        StateCheck {
            content: ContentCheck::new(machine.control().copied_from, settings.compare_pause, settings.now.mono_us),
            hashes,
            divergence: settings.restoring.clone(),
            damage: settings.table_damage.clone(),
            isolated: None,
            undecided_since: None,
            repairs: settings.repairs.clone(),
        }
    }

    pub(crate) fn on_applied(&mut self, hashes: &[StateHash]) {
        self.hashes.on_applied(hashes);
    }

    /// A snapshot has replaced the tables. Earlier hashes do not describe the new ones.
    pub(crate) fn on_replaced(&mut self) {
        self.hashes.reset();
    }

    /// The leader has confirmed that this node has all data again. Returns what was damaged.
    pub(crate) fn on_readmitted(&mut self) -> Option<String> {
        if let Some(found) = &mut self.divergence {
            found.stage = DivergenceStage::Restored;
        }
        self.damage.take()
    }

    /// Whether this node's state is known to be wrong. An isolated node serves no reads and applies
    /// no entries.
    pub(crate) fn is_isolated(&self) -> bool {
        self.isolated.is_some()
    }

    /// Whether this node's state is wrong, or differs from another one while neither has a majority.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.is_isolated() || self.undecided_since.is_some()
    }

    pub(crate) fn divergence(&self) -> Option<Divergence> {
        self.divergence.clone()
    }

    pub(crate) fn damage(&self) -> Option<String> {
        self.damage.clone()
    }

    pub(crate) fn repairs(&self) -> Vec<Repair> {
        self.repairs.clone()
    }

    /// The last entry that the cluster keeps even if a voter returns from an old copy, as far as the hashes
    /// show. No write depends on a node that does not vote.
    pub(crate) fn safe_up_to(&self, node: &NodeState) -> Index {
        let (own, membership) = (node.raft.id(), node.raft.membership());
        if !membership.electorate().contains(&own) {
            return node.raft.applied();
        }
        let safe = [&membership.voters, &membership.outgoing].map(|voters| self.hashes.safe_up_to(own, voters));
        Index(safe.into_iter().flatten().min().unwrap_or_default())
    }

    pub(crate) fn hashes_for_status(&self) -> Vec<StateHash> {
        self.hashes.for_status()
    }

    /// Sends hashes of this node's state to all peers.
    pub(crate) fn send_state_hashes(&self, node: &NodeState, out: &mut Vec<Action>) {
        let message = self.state_report(node, self.hashes.with_last_equal());
        out.extend(node.peers().into_iter().map(|to| Action::SendPeer { to, message: message.clone() }));
    }

    /// The message with these hashes of the chain, in a form that all members can decode.
    fn state_report(&self, node: &NodeState, chain: Vec<StateHash>) -> PeerMessage {
        if !node.control.has(Feature::ContentCheck) {
            return PeerMessage::StateHashes(chain);
        }
        let copied_from = self.content.copied_from().map(|id| id.0);
        PeerMessage::StateReport(StateReport { chain, content: self.content.for_peers(), copied_from })
    }

    /// Processes the hashes of a peer's state.
    #[must_use]
    pub(crate) fn on_state_report(
        &mut self,
        node: &NodeState,
        from: NodeId,
        report: StateReport,
        out: &mut Vec<Action>,
    ) -> Option<Remedy> {
        let copied_from = report.copied_from.map(NodeId);
        // Slices have no order in which a first difference could be searched.
        self.content.hashes.on_peer(from, report.content, copied_from);
        if let Some(answer) = self.hashes.on_peer(from, report.chain, copied_from) {
            out.push(Action::SendPeer { to: from, message: self.state_report(node, answer) });
        }
        self.check_state(node, out)
    }

    /// The content worker has hashed a slice.
    #[must_use]
    pub(crate) fn on_slice_hashed(
        &mut self,
        node: &NodeState,
        slice: HashedSlice,
        out: &mut Vec<Action>,
    ) -> Option<Remedy> {
        self.content.on_hashed(slice, node.now.mono_us);
        let remedy = self.check_state(node, out);
        self.send_state_hashes(node, out);
        remedy
    }

    /// Compares this node's state with the hashes of the other nodes.
    #[must_use]
    pub(crate) fn check_state(&mut self, node: &NodeState, out: &mut Vec<Action>) -> Option<Remedy> {
        if self.is_isolated() {
            return None;
        }
        for (to, hashes) in self.hashes.compare_all() {
            out.push(Action::SendPeer { to, message: self.state_report(node, hashes) });
        }
        self.content.hashes.compare_all();

        // A node that replays the log may know only the first voter, which may be an old copy by now.
        // If it is still the only voter, it leads.
        let voters = &node.raft.membership().voters;
        if voters.len() == 1 && voters.first() != node.raft.leader().as_ref() {
            return None;
        }

        // Earlier slices had other records, so they do not tell since when the content differs.
        let of_content = |found| Difference { equal_at: 0, ..found };
        let assess = |hashes: &StateHashes| hashes.assess(node.raft.id(), node.raft.membership());
        match (assess(&self.hashes), assess(&self.content.hashes)) {
            (Comparison::Minority(found), _) => return self.on_minority(node, found, Cause::Chain(found.with)),
            (_, Comparison::Minority(found)) => {
                return self.on_minority(node, of_content(found), Cause::Content(found.with));
            }
            (Comparison::NoMajority(found), _) => self.on_undecided(node, found),
            (_, Comparison::NoMajority(found)) => self.on_undecided(node, of_content(found)),
            (Comparison::Equal, Comparison::Equal) => {
                self.undecided_since = None;
                self.divergence.take_if(|found| found.stage == DivergenceStage::Undecided);
                self.confirm_copy(node, out);
            }
        }
        None
    }

    /// Confirms this node's copy of a state, if all members have had the same content.
    fn confirm_copy(&mut self, node: &NodeState, out: &mut Vec<Action>) {
        if let Some(at) = self.content.confirm(&node.peers()) {
            tracing::info!(%at, "all members have the same content as the snapshot that this node has installed");
            out.push(Action::Tables(ApplyJob::ConfirmCopy(at)));
            self.send_state_hashes(node, out);
        }
    }

    /// States differ and no majority agrees. After a while, logs that once and reports it in
    /// `status`.
    fn on_undecided(&mut self, node: &NodeState, found: Difference) {
        let since = self.undecided_since.get_or_insert(node.now).mono_us;
        if node.now.mono_us - since < UNDECIDED_US {
            return;
        }
        let is_news = self.divergence.as_ref().is_none_or(|found| found.stage != DivergenceStage::Undecided);
        let found = describe(node, found, DivergenceStage::Undecided);
        if is_news {
            tracing::error!(
                peer = %node.name_of(NodeId(found.with)),
                first = found.first_entry(),
                engine = found.engine,
                versions = node.format_levels.version_difference(NodeId(found.with)),
                "state hash mismatch: this node and a peer have diverged, and no majority agrees on a state; \
                 see `outboard explain OB8002`"
            );
        }
        self.divergence = Some(found);
    }

    /// This node's state differs from that of a majority of the voters.
    fn on_minority(&mut self, node: &NodeState, found: Difference, cause: Cause) -> Option<Remedy> {
        self.divergence = Some(describe(node, found, DivergenceStage::Isolated));
        self.isolate(node, cause, Some(found.with))
    }

    /// A worker has found damage in the tables, and has ended. Other voters can replace them. The
    /// only voter ends at once.
    #[must_use]
    pub(crate) fn on_tables_damaged(&mut self, node: &NodeState, what: String) -> Option<Remedy> {
        if self.is_isolated() {
            return None;
        }
        tracing::error!("{what}");
        let membership = node.raft.membership();
        // Until a suspended node has its snapshot, it may not know the others.
        let is_alone = !node.raft.is_suspended()
            && membership.voters.iter().chain(&membership.outgoing).all(|voter| *voter == node.raft.id());
        if is_alone {
            return Some(Remedy::End(StopReason::LastCopyDamaged(what)));
        }
        node.add_event("found damage in the tables; a snapshot will replace them");
        self.give_up_tables(node, what)
    }

    /// Lets the node restart without its tables, for this reason.
    #[must_use]
    pub(crate) fn give_up_tables(&mut self, node: &NodeState, what: String) -> Option<Remedy> {
        self.damage = Some(what.clone());
        self.isolate(node, Cause::Damage(what), None)
    }

    /// Marks this node's state as wrong. `right` is a node with the right state.
    fn isolate(&mut self, node: &NodeState, cause: Cause, right: Option<NodeId>) -> Option<Remedy> {
        self.isolated = Some((node.now, cause));
        node.is_leader().then_some(Remedy::HandOver(right))
    }

    /// Decides when an isolated node ends: once another node leads and the first entry that differs
    /// is found, or after `ISOLATION_US`. A node that the operator stops must not restart.
    #[must_use]
    pub(crate) fn maybe_discard_state(
        &mut self,
        node: &NodeState,
        may_discard: impl FnOnce() -> bool,
    ) -> Option<Remedy> {
        let (since, cause) = self.isolated.clone()?;
        let is_late = node.now.mono_us - since.mono_us >= ISOLATION_US;
        if node.is_leader() || node.lifecycle.is_stopping() || node.raft.leader().is_none() && !is_late {
            return None;
        }
        let (with, differs) = match cause {
            Cause::Damage(what) => return Some(Remedy::End(StopReason::Damaged(what))),
            Cause::Content(with) => (with, "content"),
            Cause::Chain(with) => {
                let found = self.hashes.difference(with);
                if !is_late && found.is_none_or(|found| found.differs_at - found.equal_at > 1) {
                    return None;
                }
                if let Some(found) = found {
                    self.divergence = Some(describe(node, found, DivergenceStage::Isolated));
                }
                (with, "hash chain")
            }
        };
        let found = self.divergence.clone().filter(|_| may_discard())?;
        tracing::error!(
            differs,
            first = found.first_entry(),
            engine = found.engine,
            peer = %with,
            versions = node.format_levels.version_difference(with),
            "this node has diverged from the majority: discarding the tables and fetching a snapshot"
        );
        Some(Remedy::End(StopReason::Diverged(found)))
    }

    /// Whether to keep entries that could be dropped, because no state has a majority. A node that
    /// lags behind then applies them to its own tables and shows which state is right. A snapshot
    /// would only copy one of the states.
    pub(crate) fn keeps_log_for_witness(&self, disks: &Disks) -> bool {
        let has_room = disks.own().is_none_or(|space| !space.is_low());
        let is_bounded = has_room && disks.log_bytes < UNDECIDED_LOG_BYTES_MAX;
        self.undecided_since.is_some() && is_bounded
    }
}

fn describe(node: &NodeState, found: Difference, stage: DivergenceStage) -> Divergence {
    let Difference { with, equal_at, differs_at } = found;
    let engine = engine_at(node, differs_at).as_ref().map_or_else(String::new, engine_title);
    Divergence { with: with.0, equal_at, differs_at, engine, stage }
}

/// The engine that ran the entry at this index. The cluster may have changed it since.
fn engine_at(node: &NodeState, index: u64) -> Option<EngineRecord> {
    let earlier = node.control.changes.list().into_iter().find_map(|change| {
        let is_before_the_return = change.ended.is_some_and(|end| !end.keeps_new && index < end.at.index);
        if index < change.switched?.index {
            Some(change.from.engine)
        } else {
            is_before_the_return.then_some(change.to.engine)
        }
    });
    earlier.or_else(|| node.control.active.as_ref().map(|active| active.engine.clone()))
}
