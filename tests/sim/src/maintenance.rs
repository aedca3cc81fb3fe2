//! Planned changes, one after another, while one node is slow to compile the engine or to apply its
//! log. No client of a listener may get an error or wait for long, each hand-over takes one election,
//! and no leader is ever behind.

use crate::checks::{Checked, violation};
use crate::clients::{Purpose, command};
use crate::history::{Kind, Seen};
use crate::members::OperatorTask;
use crate::node::Input;
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use bytes::Bytes;
use outboard_node::stepped::ListenerClient;
use outboard_raft::{Index, NodeId, Term};
use outboard_wire::access::{MemberChange, NodeRole};
use outboard_wire::client::{AdminRequest, Consistency, Request, RequestBody, Response};
use outboard_wire::gateway::Service;
use outboard_wire::peer::PeerMessage::{self, Succession};
use outboard_wire::succession::SuccessionMessage::Answer;
use std::collections::{BTreeMap, VecDeque};

/// A node is behind if it has not applied what was committed this long ago, in microseconds.
const BEHIND_US: u64 = 500 * MILLI;
/// Time in which every command must be answered, in microseconds.
const ANSWER_US: u64 = 700 * MILLI;
/// Time in which a change must be complete, in microseconds.
const CHANGE_US: u64 = 10 * SECOND;

#[derive(Copy, Clone, Debug)]
enum Change {
    Transfer { to: Option<u64> },
    Restart { node: usize, epoch: u64 },
    Replace { old: usize },
    Remove { old: usize },
}

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Work {
    Compiling,
    Applying,
}

/// The one client of a node's listener. It increments and reads a counter of its own.
struct Application {
    client: ListenerClient,
    count: i64,
    /// The command in progress, and the time at which it was sent.
    asked: Option<(Kind, u64)>,
}

/// The state of the operator and of the applications.
#[derive(Default)]
pub(crate) struct Maintenance {
    /// The next change and the time at which it begins.
    next: Option<(Change, u64)>,
    /// The change in progress and the time at which it began.
    current: Option<(Change, u64)>,
    /// The slow node, and the time until which this work of it makes no progress.
    slow: Option<(usize, Work, u64)>,
    applications: BTreeMap<usize, Application>,
    /// Recent times with their commit indexes.
    commits: VecDeque<(u64, Index)>,
    /// The highest term that the changes so far explain.
    term_max: Option<Term>,
}

impl Maintenance {
    fn is_slow(&self, node: usize, work: Work) -> bool {
        self.slow.is_some_and(|slow| (slow.0, slow.1) == (node, work))
    }

    fn is_busy(&self, node: usize) -> bool {
        self.applications.get(&node).is_some_and(|it| it.asked.is_some())
    }

    /// Whether this node has to get the cluster's engine after its start.
    pub(crate) fn lacks_engine(&self, node: usize) -> bool {
        self.is_slow(node, Work::Compiling)
    }

    /// Whether this step has to wait because its node is slow. Such a node has no clients.
    pub(crate) fn holds_up(&self, step: &Step) -> bool {
        matches!(step, Step::Fetch { node, .. } if self.is_slow(*node, Work::Compiling))
            || matches!(step, Step::Tables { node, .. } if self.is_slow(*node, Work::Applying) && !self.is_busy(*node))
    }
}

/// Takes the obstacle out of a node's answer to the question whether it is ready.
pub(crate) fn feign_readiness(frame: Bytes, from: NodeId, to: NodeId) -> Bytes {
    let Ok(Succession(Answer { has_clients, .. })) = PeerMessage::decode(&frame, from, to) else { return frame };
    Succession(Answer { obstacle: None, has_clients }).encode().into()
}

impl Simulation<'_> {
    pub(crate) fn on_maintenance(&mut self) -> Checked {
        let (now, state) = (self.now, &mut self.maintenance);
        state.slow.take_if(|(.., until)| *until <= now);
        state.commits.push_back((now, self.checks.last_committed()));
        state.commits.retain(|(at, _)| now - at <= BEHIND_US);
        (0..self.nodes.len()).for_each(|node| self.run_listener(node));
        let after = self.streams.clients.between(MILLI, 80 * MILLI);
        self.plan_in(after, Step::Maintenance);
        let leads = |node: &usize| self.leader_known_to(*node) == Some(*node);
        let Some(leader) = (0..self.nodes.len()).find(leads).filter(|_| self.heal.is_none()) else { return Ok(()) };
        let term = self.nodes[leader].live.as_ref().expect("the leader runs").raft().term();
        if let Some(max) = self.maintenance.term_max {
            if self.is_behind(leader) {
                return violation("hand-over", format!("n{} leads although it is behind", leader + 1));
            } else if term > max {
                return violation("hand-over", format!("a change has taken a second election, for term {term}"));
            }
        }
        match (self.maintenance.current, self.maintenance.next) {
            (Some((change, _)), _) if self.is_complete(change) => self.maintenance.current = None,
            (Some((change, since)), _) if now - since > CHANGE_US => {
                return violation("hand-over", format!("{change:?} does not end"));
            }
            (None, Some((change, at))) if at <= now => self.begin_change(change, leader, term),
            (None, None) if self.members().into_iter().all(|node| self.is_connected(node)) => self.plan_change(leader),
            _ => {}
        }
        Ok(())
    }

    fn leader_known_to(&self, node: usize) -> Option<usize> {
        Some(self.nodes[node].live.as_ref()?.raft().leader()?.0 as usize - 1)
    }

    fn is_behind(&self, node: usize) -> bool {
        self.nodes[node].live.as_ref().is_none_or(|live| live.raft().applied() < self.maintenance.commits[0].1)
    }

    /// Whether a node knows the leader, and has connections with all members that run.
    fn is_connected(&self, node: usize) -> bool {
        let mut peers = self.members().into_iter().filter(|peer| *peer != node && self.nodes[*peer].live.is_some());
        self.leader_known_to(node).is_some()
            && peers.all(|peer| self.is_linked(node, peer) && self.is_linked(peer, node))
    }

    /// Draws the next change, and makes a node slow early enough for it to be behind by then.
    fn plan_change(&mut self, leader: usize) {
        let (members, new) = (self.members(), self.nodes.len());
        // While a node still waits for a snapshot, a restart could cost the quorum.
        let mut nodes = members.iter().filter_map(|node| self.nodes[*node].live.as_ref());
        let lacks_log = nodes.any(|live| live.raft().last().index < self.checks.last_committed());
        if lacks_log || self.maintenance.applications.len() < self.plan.nodes as usize {
            return;
        }
        let followers: Vec<usize> = members.iter().copied().filter(|node| *node != leader).collect();
        let random = self.fault_streams.get_mut(&Fault::Membership).expect("every fault has a stream");
        let node = if random.percent(70) { leader } else { *random.pick(&followers) };
        let mut slow = (*random.pick(&followers), Work::Applying);
        let change = match random.below(8) {
            0..3 if (new as u64) < self.plan.nodes_max() => {
                slow = *random.pick(&[slow, (new, Work::Applying), (new, Work::Compiling)]);
                Change::Replace { old: node }
            }
            3 if members.len() > 3 => Change::Remove { old: node },
            0..6 => {
                slow = *random.pick(&[slow, (node, Work::Compiling)]);
                Change::Restart { node, epoch: self.nodes[node].epoch }
            }
            _ => Change::Transfer { to: random.percent(60).then(|| *random.pick(&followers) as u64 + 1) },
        };
        self.maintenance.slow.get_or_insert((slow.0, slow.1, self.now + random.between(2 * SECOND, 4 * SECOND)));
        self.maintenance.next = Some((change, self.now + BEHIND_US));
    }

    fn begin_change(&mut self, change: Change, leader: usize, term: Term) {
        let state = &mut self.maintenance;
        self.trace.line(self.now, || format!("the operator begins {change:?}; slow: {:?}", state.slow));
        (state.next, state.current, state.term_max) = (None, Some((change, self.now)), Some(Term(term.0 + 1)));
        match change {
            Change::Transfer { to } => {
                let body = RequestBody::Admin(AdminRequest::LeaderTransfer { to });
                self.send_request(leader, Request { timeout_ms: 5_000, body }, Purpose::PlannedTransfer { to });
            }
            Change::Restart { node, .. } => self.push_input(node, Input::Stop),
            Change::Replace { old } => {
                self.start_task(OperatorTask::Token { role: NodeRole::Learner, replaces: Some(old as u64 + 1) }, 0);
            }
            Change::Remove { old } => {
                let change = MemberChange::Remove { node: old as u64 + 1 };
                self.start_task(OperatorTask::Change { change, forced: false, attempts: 0 }, 0);
            }
        }
    }

    fn is_complete(&self, change: Change) -> bool {
        match change {
            Change::Transfer { .. } => false,
            Change::Restart { node, epoch } => self.nodes[node].epoch > epoch,
            Change::Replace { old } | Change::Remove { old } => {
                self.operator.is_idle() && !self.checks.membership().members().contains(&NodeId(old as u64 + 1))
            }
        }
    }

    pub(crate) fn on_planned_transfer_response(&mut self, named: Option<u64>, response: &Response) -> Checked {
        self.maintenance.current = None;
        if matches!(response, Response::Transferred { to, .. } if named.is_none_or(|named| named == *to)) {
            return Ok(());
        }
        violation("hand-over", format!("a transfer to {named:?} got the response {response:?}"))
    }

    /// Sends the application's next command, unless the node wants no clients or is not ready.
    fn run_listener(&mut self, node: usize) {
        let Some(live) = &self.nodes[node].live else { return };
        let is_open = live.service() == Service::Open;
        let is_ready = is_open && self.heal.is_none() && !self.is_behind(node) && self.is_connected(node) && {
            let status = live.status();
            status.format_level == self.plan.format_level() && status.missing_engine.is_none()
        };
        let is_busy = self.maintenance.is_busy(node);
        let now = self.nodes[node].clock(self.now);
        self.nodes[node].live.as_mut().expect("the node runs").set_has_clients(is_open || is_busy, now);
        if !is_ready || is_busy || self.maintenance.is_slow(node, Work::Applying) {
            return;
        }
        let new = || Application { client: ListenerClient::new(node), count: 0, asked: None };
        let application = self.maintenance.applications.entry(node).or_insert_with(new);
        let kind = if application.count > 0 && self.streams.clients.percent(30) { Kind::Get } else { Kind::Add(1) };
        application.asked = Some((kind, self.now));
        let client = application.client.clone();
        let body = command(kind.arguments(&format!("application{node}")), Consistency::Linearizable, None);
        let request = Request { timeout_ms: 5_000, body };
        let ticket = self.new_ticket(node, &request, Purpose::Application { node });
        self.push_input(node, Input::ListenerRequest { ticket, client, request });
    }

    pub(crate) fn on_application_response(&mut self, node: usize, response: &Response) -> Checked {
        let application = self.maintenance.applications.get_mut(&node).expect("the application has asked");
        let (kind, asked_us) = application.asked.take().expect("the application has asked");
        application.count += i64::from(kind != Kind::Get);
        let count = application.count;
        let expected = if kind == Kind::Get { Seen::Value(Some(count)) } else { Seen::Number(count) };
        let took_us = self.now - asked_us;
        self.figures.answered += 1;
        if matches!(response, Response::Reply(reply) if kind.seen(reply) == Some(expected)) && took_us <= ANSWER_US {
            return Ok(());
        }
        violation("service", format!("n{} answers {kind:?} at {count} with {response:?} after {took_us} us", node + 1))
    }
}
