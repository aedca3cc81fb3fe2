//! Requests that any node answers without the leader: the status, reports on engines, and changes.
//!
//! For a request about the whole cluster, the node asks all other nodes, waits up to a second, and
//! combines the answers.

use super::forwarding::Forwarder;
use super::reads::Reads;
use crate::action::Action;
use crate::core::duties::Duties;
use crate::core::node::NodeState;
use crate::core::status::StatusFacts;
use crate::event::Now;
use crate::jobs::{ChangesRequest, Selection};
use crate::pending::RequestContext;
use crate::reply::{Replies, ReplyHandle};
use crate::settings::STATUS_TIMEOUT_MS;
use outboard_raft::NodeId;
use outboard_wire::client::{LocalRequest, Request, RequestBody, Response, ResponseFrame};
use outboard_wire::returns::QueuesReport;
use outboard_wire::standby::StandbyRequest;
use outboard_wire::status::{ClusterStatus, MemberStatus, NodeStatus};
use std::collections::BTreeMap;
use std::time::Duration;

/// The requests that wait for the answers of other nodes.
pub(crate) struct LocalRequests {
    pub(crate) facts: StatusFacts,
    gatherings: Vec<Gathering>,
}

struct Gathering {
    reply: ReplyHandle,
    started_us: u64,
    /// The nodes that have not answered yet, by ticket.
    waiting: BTreeMap<u64, NodeId>,
    answers: Answers,
}

/// The answers so far.
enum Answers {
    /// `with_reasons` is set if the client may see why an engine has failed.
    Status { with_reasons: bool, peers: BTreeMap<NodeId, PeerStatus> },
    /// Lists that are joined into one.
    Joined(Response),
}

/// The answer of one node.
struct PeerStatus {
    status: NodeStatus,
    rtt_us: u64,
    /// How far the node's wall clock is ahead of this node's, in milliseconds.
    ahead_ms: i64,
}

impl LocalRequests {
    pub(crate) fn new(facts: StatusFacts) -> LocalRequests {
        LocalRequests { facts, gatherings: Vec::new() }
    }

    pub(crate) fn process(
        &mut self,
        (node, duties): (&mut NodeState, &mut Duties),
        (forwarder, reads): (&mut Forwarder, &mut Reads),
        request: LocalRequest,
        context: RequestContext,
        replies: &mut Replies,
        out: &mut Vec<Action>,
    ) {
        let RequestContext { reply, deadline_us, actor, .. } = context;
        let own = self.facts.with(node, duties);
        let response = match request {
            LocalRequest::Status | LocalRequest::StatusWithReasons => {
                let with_reasons = matches!(request, LocalRequest::StatusWithReasons);
                let question =
                    if with_reasons { LocalRequest::NodeStatusWithReasons } else { LocalRequest::NodeStatus };
                let answers = Answers::Status { with_reasons, peers: BTreeMap::new() };
                self.gather(node, forwarder, question, answers, reply, out);
                return self.finish(node, duties, false, replies);
            }
            LocalRequest::Reports(request) => {
                let answers = Answers::Joined(Response::Reports(vec![own.engine_report(request)]));
                // After a restart, only the engines in use are in memory. A later report has the
                // commands.
                let unloaded =
                    request.engine.filter(|it| request.with_keys && node.component_store.loaded(it).is_none());
                if let Some(engine) = unloaded.and_then(|digest| node.control.engine(&digest)) {
                    duties.engines.prepare(engine, out);
                }
                self.gather(node, forwarder, LocalRequest::NodeReport(request), answers, reply, out);
                return self.finish(node, duties, false, replies);
            }
            LocalRequest::EngineLogs(mut request) => {
                let is_member = |id| node.control.directory.get(id).is_some() || id == node.raft.id();
                request.cursors.retain(|cursor| is_member(NodeId(cursor.node)));
                let answers = Answers::Joined(own.engine_log(&request));
                self.gather(node, forwarder, LocalRequest::NodeEngineLog(request), answers, reply, out);
                return self.finish(node, duties, false, replies);
            }
            LocalRequest::Conditions => {
                let answers = Answers::Joined(Response::Conditions(vec![own.condition()]));
                self.gather(node, forwarder, LocalRequest::NodeCondition, answers, reply, out);
                return self.finish(node, duties, false, replies);
            }
            LocalRequest::NodeCondition => Response::Conditions(vec![own.condition()]),
            LocalRequest::NodeStatus => Response::NodeStatus(Box::new(own.node_status(false))),
            LocalRequest::NodeStatusWithReasons => Response::NodeStatus(Box::new(own.node_status(true))),
            LocalRequest::NodeReport(request) => Response::Reports(vec![own.engine_report(request)]),
            LocalRequest::NodeEngineLog(request) => own.engine_log(&request),
            LocalRequest::Archives => Response::Archives(Box::new(duties.archives.list(node, &duties.log))),
            LocalRequest::Queues => Response::Queues(Box::new(queues_report(node))),
            LocalRequest::Standby(StandbyRequest::Report) => {
                Response::Standby(Box::new(duties.standbys.report(node, &duties.lineage)))
            }
            LocalRequest::Standby(StandbyRequest::Order(order)) => {
                duties.standbys.on_order(node, &duties.lineage, order, actor)
            }
            LocalRequest::MemberFaults => Response::MemberFaults(duties.health.member_faults(node)),
            LocalRequest::Limits => Response::Limits(Box::new(duties.limits.report(node))),
            LocalRequest::EngineList => Response::Engines(node.control.infos()),
            LocalRequest::EngineChanges => Response::EngineChanges(node.control.changes.list()),
            LocalRequest::EngineCommands => own.engine_commands(),
            LocalRequest::EngineModules => own.engine_modules(),
            LocalRequest::ModulesOf(digest) => own.modules_of(&digest),
            // A node without a leader may have been cut off. Another one may know more.
            LocalRequest::Changes { .. } | LocalRequest::Events { .. } if !node.reaches_leader() => {
                Response::NotDone("this node has no leader".into())
            }
            LocalRequest::Changes { from, ref filter } | LocalRequest::Events { from, ref filter } => {
                let filter =
                    Selection { filter: filter.clone(), has_events: matches!(request, LocalRequest::Events { .. }) };
                let wait = Duration::from_micros(deadline_us.saturating_sub(node.now.mono_us));
                let request = ChangesRequest { from, is_beyond_log: false, filter, wait, reply };
                return reads.request_changes(node, (request, deadline_us), replies, out);
            }
            // The event loop processes requests of connected clients.
            LocalRequest::Renew { .. }
            | LocalRequest::CheckPermission { .. }
            | LocalRequest::EngineOpens
            | LocalRequest::RedisAcl(_) => {
                Response::Invalid("only a connected client can make this request for itself".into())
            }
        };
        replies.push(reply, response);
    }

    /// Sends a question to all members that are connected.
    fn gather(
        &mut self,
        node: &NodeState,
        forwarder: &mut Forwarder,
        question: LocalRequest,
        answers: Answers,
        reply: ReplyHandle,
        out: &mut Vec<Action>,
    ) {
        let request = Request { timeout_ms: STATUS_TIMEOUT_MS as u32, body: RequestBody::Local(question) };
        let mut peers = node.peers();
        peers.retain(|peer| node.connected_peers.contains(peer));
        let waiting = peers.into_iter().map(|to| (forwarder.ask(node, to, &request, out), to)).collect();
        self.gatherings.push(Gathering { reply, started_us: node.now.mono_us, waiting, answers });
    }

    /// Takes an answer from another node. Returns false if no request here waits for it.
    pub(crate) fn on_answer(&mut self, now: Now, from: NodeId, ticket: u64, answer: &[u8]) -> bool {
        let mut all = self.gatherings.iter_mut();
        let Some(gathering) = all.find(|it| it.waiting.get(&ticket) == Some(&from)) else { return false };
        gathering.waiting.remove(&ticket);
        match (&mut gathering.answers, ResponseFrame::decode(answer).map(|frame| frame.response)) {
            (Answers::Status { peers, .. }, Ok(Response::NodeStatus(status))) => {
                let rtt_us = now.mono_us - gathering.started_us;
                // Assume that the node read its clock halfway through the round trip.
                let ahead_ms = signed_difference(status.wall_ms.saturating_add(rtt_us / 2_000), now.wall_ms);
                peers.insert(from, PeerStatus { status: *status, rtt_us, ahead_ms });
            }
            (Answers::Joined(Response::Reports(all)), Ok(Response::Reports(more))) => all.extend(more),
            (Answers::Joined(Response::EngineLogs(all)), Ok(Response::EngineLogs(more))) => all.extend(more),
            (Answers::Joined(Response::Conditions(all)), Ok(Response::Conditions(more))) => all.extend(more),
            // A node of an earlier release does not know the request.
            (_, _) => {}
        }
        true
    }

    /// Answers the requests for which all nodes have answered and, if `with_late` is set, those
    /// that have timed out.
    pub(crate) fn finish(&mut self, node: &NodeState, duties: &Duties, with_late: bool, replies: &mut Replies) {
        let is_late = |it: &Gathering| with_late && node.now.mono_us - it.started_us >= STATUS_TIMEOUT_MS * 1_000;
        let done: Vec<_> = self.gatherings.extract_if(.., |it| it.waiting.is_empty() || is_late(it)).collect();
        for Gathering { reply, answers, .. } in done {
            let response = match answers {
                Answers::Status { with_reasons, peers } => {
                    Response::Status(Box::new(self.cluster_status(node, duties, with_reasons, peers)))
                }
                Answers::Joined(response) => response,
            };
            replies.push(reply, response);
        }
    }

    /// Combines the answers of the nodes. Clock differences are relative to the median of the
    /// voters' clocks.
    fn cluster_status(
        &self,
        node: &NodeState,
        duties: &Duties,
        with_reasons: bool,
        mut reports: BTreeMap<NodeId, PeerStatus>,
    ) -> ClusterStatus {
        let me = node.raft.id();
        let voters = &node.raft.membership().voters;
        let clocks = reports.iter().map(|(node, reports)| (*node, reports.ahead_ms)).chain([(me, 0)]);
        let middle_ms = middle(clocks.filter(|(node, _)| voters.contains(node)).map(|(_, ahead_ms)| ahead_ms));
        let members = node.control.directory.iter().map(|(id, member)| {
            let mut status = MemberStatus {
                node: id.0,
                name: member.name.clone(),
                address: member.address.clone(),
                voter: voters.contains(&id),
                rtt_us: None,
                clock_ahead_ms: None,
                status: None,
            };
            if id == me {
                status.clock_ahead_ms = Some(0_i64.saturating_sub(middle_ms));
                status.status = Some(self.facts.with(node, duties).node_status(with_reasons));
            } else if let Some(reports) = reports.remove(&id) {
                status.rtt_us = Some(reports.rtt_us);
                status.clock_ahead_ms = Some(reports.ahead_ms.saturating_sub(middle_ms));
                status.status = Some(reports.status);
            }
            status
        });
        ClusterStatus { cluster: self.facts.cluster.clone(), queried_node: me.0, members: members.collect() }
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

fn queues_report(node: &NodeState) -> QueuesReport {
    let (counts, open) = node.metrics.returns();
    QueuesReport {
        has_returns: node.component.as_ref().is_some_and(|engine| engine.knows_returns()),
        exempt: node.control.exempt.to_vec(),
        is_disk_full: !node.control.full_disks.is_empty(),
        is_stopped: node.control.full_disks.are_jobs_stopped(),
        open,
        failing: node.metrics.failing_returns(),
        counts,
    }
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
