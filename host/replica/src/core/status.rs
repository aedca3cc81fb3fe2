//! Requests that any node answers by itself: the status of the cluster, and the list of its
//! engines.
//!
//! The node that receives a `status` request queries all other nodes, waits up to a second, and
//! combines the answers.

use super::Core;
use super::report::ReportQuery;
use crate::action::Action;
use crate::event::Now;
use crate::jobs::{ChangesRequest, Selection};
use crate::pending::RequestContext;
use crate::reply::ReplyHandle;
use crate::settings::{Durability, STATUS_TIMEOUT_MS};
use outboard_raft::{NodeId, RoleKind};
use outboard_sandbox::{CommandSpec, Component};
use outboard_state::control::Member;
use outboard_state::losses;
use outboard_wire::client::{CommandInfo, LocalRequest, NodeAddress, Request, RequestBody, Response, ResponseFrame};
use outboard_wire::engine_change::{ConversionProgress, EngineChange};
use outboard_wire::gateway::NodeSummary;
use outboard_wire::health::FaultCause;
use outboard_wire::peer::PeerMessage;
use outboard_wire::status::{ClusterStatus, MemberStatus, NodeStatus};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long the status shows that a change of the engine has failed, in milliseconds: an hour.
const FAILED_CHANGE_SHOWN_MS: u64 = 3_600_000;

/// What this node reports about itself, and the `status` requests that are waiting for answers of
/// other nodes.
pub(super) struct Status {
    /// Name and address of this node. The replicated directory may not list the node yet.
    pub(super) own: Member,
    pub(super) cluster: String,
    pub(super) durability: Durability,
    pub(super) started: Now,
    /// Number of connections and messages that this node has rejected.
    pub(super) rejected: u64,
    pub(super) queries: Vec<StatusQuery>,
    pub(super) report_queries: Vec<ReportQuery>,
}

/// A `status` request that is waiting for answers.
pub(super) struct StatusQuery {
    /// Whether the client may see why an engine has failed.
    with_reasons: bool,
    reply: ReplyHandle,
    started_us: u64,
    /// The nodes that have not answered yet, by ticket.
    waiting: BTreeMap<u64, NodeId>,
    reports: BTreeMap<NodeId, NodeReport>,
}

/// The answer of one node.
struct NodeReport {
    status: NodeStatus,
    rtt_us: u64,
    /// How far the node's wall clock is ahead of this node's, in milliseconds.
    ahead_ms: i64,
}

impl Core {
    /// Processes a request that does not need the leader.
    pub(super) fn process_local(&mut self, request: LocalRequest, context: RequestContext, out: &mut Vec<Action>) {
        let RequestContext { reply, deadline_us, .. } = context;
        match request {
            LocalRequest::Status => self.on_status(false, reply, out),
            LocalRequest::StatusWithReasons => self.on_status(true, reply, out),
            LocalRequest::NodeStatus => {
                self.replies.push(reply, Response::NodeStatus(Box::new(self.node_status(false))))
            }
            LocalRequest::NodeStatusWithReasons => {
                self.replies.push(reply, Response::NodeStatus(Box::new(self.node_status(true))))
            }
            LocalRequest::Reports(request) => self.gather_reports(request, reply, out),
            LocalRequest::NodeReport(request) => {
                self.replies.push(reply, Response::Reports(vec![self.engine_report(request)]))
            }
            LocalRequest::MemberFaults => self.replies.push(reply, Response::MemberFaults(self.member_faults())),
            LocalRequest::Limits => {
                let report = self.limits_report();
                self.replies.push(reply, Response::Limits(Box::new(report)));
            }
            LocalRequest::EngineList => self.replies.push(reply, Response::Engines(self.control.infos())),
            LocalRequest::EngineChanges => {
                self.replies.push(reply, Response::EngineChanges(self.control.changes.list()))
            }
            LocalRequest::EngineCommands => self.replies.push(reply, self.engine_commands()),
            LocalRequest::EngineLogs(request) => self.gather_engine_logs(request, reply, out),
            LocalRequest::NodeEngineLog(request) => self.replies.push(reply, self.engine_log(&request)),
            // A node without a leader may have been cut off. Another one may know more.
            LocalRequest::Changes { .. } | LocalRequest::Events { .. } if !self.reaches_leader() => {
                self.replies.push(reply, Response::NotDone("this node has no leader".into()));
            }
            LocalRequest::Changes { from, ref filter } | LocalRequest::Events { from, ref filter } => {
                let selection =
                    Selection { filter: filter.clone(), has_events: matches!(request, LocalRequest::Events { .. }) };
                let wait = Duration::from_micros(deadline_us.saturating_sub(self.now.mono_us));
                let request = ChangesRequest { from, is_beyond_log: false, filter: selection, wait, reply };
                self.request_changes(request, deadline_us, out);
            }
            // The event loop processes requests of connected clients.
            LocalRequest::Renew { .. } | LocalRequest::CheckPermission { .. } | LocalRequest::EngineOpens => {
                self.replies
                    .push(reply, Response::Invalid("only a connected client can make this request for itself".into()));
            }
        }
    }

    /// Starts to gather the status of all nodes. The reply is sent when they have answered, or
    /// after the timeout.
    fn on_status(&mut self, with_reasons: bool, reply: ReplyHandle, out: &mut Vec<Action>) {
        let body = if with_reasons { LocalRequest::NodeStatusWithReasons } else { LocalRequest::NodeStatus };
        let waiting = self.ask_peers(body, out);
        let started_us = self.now.mono_us;
        self.status.queries.push(StatusQuery { with_reasons, reply, started_us, waiting, reports: BTreeMap::new() });
        self.finish_status_queries(false);
    }

    /// Sends a request to all members that are connected. Returns them, by the tickets of their
    /// answers.
    pub(super) fn ask_peers(&mut self, body: LocalRequest, out: &mut Vec<Action>) -> BTreeMap<u64, NodeId> {
        let me = self.raft.id();
        let request = Request { timeout_ms: STATUS_TIMEOUT_MS as u32, body: RequestBody::Local(body) }.encode();
        let peers: Vec<NodeId> = self.control.directory.nodes().filter(|node| *node != me).collect();
        let mut waiting = BTreeMap::new();
        for to in peers.into_iter().filter(|peer| self.connected_peers.contains(peer)) {
            let ticket = self.pending.new_ticket();
            waiting.insert(ticket, to);
            out.push(Action::SendPeer {
                to,
                message: PeerMessage::Forward {
                    ticket,
                    owner: self.as_owner(),
                    client: 0,
                    order: None,
                    request: request.clone().into(),
                },
            });
        }
        waiting
    }

    /// Processes an answer from another node. Returns false if it does not belong to a `status`
    /// request or a request for reports.
    pub(super) fn on_status_reply(&mut self, from: NodeId, ticket: u64, answer: &[u8]) -> bool {
        let now = self.now;
        let mut queries = self.status.queries.iter_mut();
        let Some(query) = queries.find(|query| query.waiting.get(&ticket) == Some(&from)) else {
            return self.on_report_reply(from, ticket, answer);
        };
        query.waiting.remove(&ticket);
        if let Ok(ResponseFrame { response: Response::NodeStatus(status), .. }) = ResponseFrame::decode(answer) {
            let rtt_us = now.mono_us - query.started_us;
            // Assume that the node read its clock halfway through the round trip.
            let ahead_ms = signed_difference(status.wall_ms.saturating_add(rtt_us / 2_000), now.wall_ms);
            query.reports.insert(from, NodeReport { status: *status, rtt_us, ahead_ms });
        }
        self.finish_status_queries(false);
        true
    }

    pub(super) fn expire_status_queries(&mut self) {
        self.finish_status_queries(true);
        self.finish_report_queries();
    }

    /// Answers the `status` requests for which all nodes have answered and, if `with_late` is set,
    /// those that have timed out.
    fn finish_status_queries(&mut self, with_late: bool) {
        let now = self.now.mono_us;
        let late = |query: &StatusQuery| with_late && now - query.started_us >= STATUS_TIMEOUT_MS * 1_000;
        let done: Vec<StatusQuery> =
            self.status.queries.extract_if(.., |query| query.waiting.is_empty() || late(query)).collect();
        for query in done {
            let status = self.cluster_status(query.with_reasons, query.reports);
            self.replies.push(query.reply, Response::Status(Box::new(status)));
        }
    }

    /// Combines the answers of the nodes. Clock differences are relative to the median of the
    /// voters' clocks.
    fn cluster_status(&self, with_reasons: bool, mut reports: BTreeMap<NodeId, NodeReport>) -> ClusterStatus {
        let me = self.raft.id();
        let voters = &self.raft.membership().voters;
        let clocks = reports.iter().map(|(node, reports)| (*node, reports.ahead_ms)).chain([(me, 0)]);
        let middle_ms = middle(clocks.filter(|(node, _)| voters.contains(node)).map(|(_, ahead_ms)| ahead_ms));
        let members = self.control.directory.iter().map(|(node, member)| {
            let mut status = MemberStatus {
                node: node.0,
                name: member.name.clone(),
                address: member.address.clone(),
                voter: voters.contains(&node),
                rtt_us: None,
                clock_ahead_ms: None,
                status: None,
            };
            if node == me {
                status.clock_ahead_ms = Some(0_i64.saturating_sub(middle_ms));
                status.status = Some(self.node_status(with_reasons));
            } else if let Some(reports) = reports.remove(&node) {
                status.rtt_us = Some(reports.rtt_us);
                status.clock_ahead_ms = Some(reports.ahead_ms.saturating_sub(middle_ms));
                status.status = Some(reports.status);
            }
            status
        });
        ClusterStatus { cluster: self.status.cluster.clone(), queried_node: me.0, members: members.collect() }
    }

    /// The status of this node. The reasons why an engine has failed can contain keys and values.
    pub fn node_status(&self, with_reasons: bool) -> NodeStatus {
        let raft = &self.raft;
        let active = self.control.active.as_ref();
        NodeStatus {
            node: raft.id().0,
            name: self.status.own.name.clone(),
            address: self.status.own.address.clone(),
            role: self.role(),
            term: raft.term().0,
            leader: raft.leader().map(|leader| leader.0),
            commit: raft.commit().0,
            applied: raft.applied().0,
            applied_durable: self.log.durable().0,
            log_first: raft.base().index.0 + 1,
            log_last: raft.last().index.0,
            disk_bytes: self.disks.tables_bytes + self.disks.log_bytes,
            uptime_ms: (self.now.mono_us - self.status.started.mono_us) / 1_000,
            engine: active.map(|active| active.engine.clone()),
            engine_since: active.map_or(0, |active| active.since),
            engine_change: self.engine_change(with_reasons),
            conversion: self.conversion(),
            trial: self.control.changes.current().and_then(|change| self.trial.report(change.id, with_reasons)),
            missing_engine: self.engines.missing().map(|engine| engine.digest.to_string()),
            durability: self.status.durability.name().to_owned(),
            state_hashes: self.state_check.hashes_for_status(),
            diverged: self.state_check.divergence(),
            refused: self.status.rejected,
            suspended: raft.is_suspended(),
            damage: self.log.damage().map(|damage| damage.what.clone()).or_else(|| self.state_check.damage()),
            disk: self.disks.own(),
            full_disks: self.control.full_disks.nodes().iter().copied().collect(),
            wall_ms: self.now.wall_ms,
            version: self.format_levels.own_program().version,
            format_level: self.control.format_level,
        }
    }

    /// The role of this node. A follower without a vote is a learner.
    fn role(&self) -> String {
        let membership = self.raft.membership();
        let has_vote = [&membership.voters, &membership.outgoing].iter().any(|set| set.contains(&self.raft.id()));
        let role = self.raft.role();
        if role == RoleKind::Follower && !has_vote { "learner".to_owned() } else { role.to_string() }
    }

    /// Takes over this node's address from the directory, once that lists the node.
    pub(super) fn update_own_address(&mut self) {
        let me = self.raft.id();
        let Some(address) = self.control.directory.get(me).map(|entry| &entry.address) else { return };
        if *address != self.own_address.address {
            self.status.own.address.clone_from(address);
            self.own_address = Arc::new(NodeAddress { node: me.0, address: address.clone() });
        }
    }

    fn engine_commands(&self) -> Response {
        let Some(component) = &self.component else {
            return Response::NotDone("this node does not have the engine yet".into());
        };
        let info = |command: &CommandSpec| {
            let CommandSpec { name, summary, writes, .. } = command.clone();
            CommandInfo { name, summary, writes }
        };
        Response::EngineCommands(component.manifest().listed_commands().map(info).collect())
    }

    /// Describes the change of the engine that is in progress, or one that has failed recently.
    fn engine_change(&self, with_reason: bool) -> Option<String> {
        let has_failed_recently = |change: &&EngineChange| {
            let ended = change.ended.as_ref().filter(|ended| !ended.keeps_new);
            ended.is_some_and(|ended| self.now.wall_ms.saturating_sub(ended.at.time_ms) < FAILED_CHANGE_SHOWN_MS)
        };
        let failed = || self.control.changes.last_ended().filter(has_failed_recently);
        let change = self.control.changes.current().map(|change| &**change).or_else(failed)?;
        if let Some(lost) = losses::against_return(&self.control) {
            let [old, new] = [&change.from, &change.to].map(|side| side.engine.title());
            return Some(format!(
                "{old} -> {new}   switched; if a command fails, the cluster does not return to the old engine, because \
                 that would lose {lost}; see `outboard engine status`"
            ));
        }
        let reason = change.ended.as_ref().filter(|_| with_reason).map(|ended| format!(": {}", ended.reason));
        Some(change.summary() + &reason.unwrap_or_default())
    }

    fn conversion(&self) -> Option<ConversionProgress> {
        let change = self.control.changes.current().filter(|change| change.switched.is_none())?;
        Some(change.progress(self.trial.records_total(change.id)))
    }

    /// A summary of this node for the listeners of other protocols.
    pub fn node_summary(&self) -> NodeSummary {
        let raft = &self.raft;
        NodeSummary {
            version: self.format_levels.own_program().version,
            node: raft.id().0,
            name: self.status.own.name.clone(),
            cluster: self.status.cluster.clone(),
            role: self.role(),
            leader: self.leader_hint(),
            term: raft.term().0,
            commit: raft.commit().0,
            applied: raft.applied().0,
            voters: u32::try_from(raft.membership().voters.len()).unwrap_or(u32::MAX),
            live_voters: u32::try_from(self.storing_voters()).unwrap_or(u32::MAX),
            durability: self.status.durability.name().to_owned(),
            uptime_ms: (self.now.mono_us - self.status.started.mono_us) / 1_000,
            time_us: self.clock.shown_us(self.now),
            awaits_time: !self.clock.is_synchronized(),
            engine: self.control.active.as_ref().filter(|_| self.component.is_some()).map(|a| a.engine.clone()),
            listeners: Arc::new(self.listeners()),
            ports: Arc::new(self.further_ports()),
            limits: self.control.allowance.limits(),
            format_level: self.control.format_level,
            subscribers: self.own_subscriber_list(),
            is_withdrawn: self.health.own().is_withdrawn,
            is_hung: self.health.own().worst() == Some(FaultCause::DiskHung),
        }
    }

    /// The component of the active engine, if this node has it.
    pub fn component(&self) -> Option<&Arc<Component>> {
        self.component.as_ref()
    }
}

fn signed_difference(one: u64, other: u64) -> i64 {
    let difference = i64::try_from(one.abs_diff(other)).unwrap_or(i64::MAX);
    if one >= other { difference } else { -difference }
}

/// The median of the values, or 0 if there are none.
fn middle(values: impl Iterator<Item = i64>) -> i64 {
    let mut values: Vec<i64> = values.collect();
    values.sort_unstable();
    let Some(last) = values.len().checked_sub(1) else { return 0 };
    values[last / 2].midpoint(values[last.div_ceil(2)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_middle_clock_is_one_of_an_odd_number_and_between_two_of_an_even_one() {
        assert_eq!(middle([].into_iter()), 0);
        assert_eq!(middle([7].into_iter()), 7);
        assert_eq!(middle([3, -9_000, 4].into_iter()), 3);
        assert_eq!(middle([10, 0].into_iter()), 5);
        assert_eq!(middle([i64::MAX, i64::MAX, 0, 1].into_iter()), i64::MAX.midpoint(1));
        assert_eq!((signed_difference(5, 7), signed_difference(u64::MAX, 0)), (-2, i64::MAX));
    }
}
