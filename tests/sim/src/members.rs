//! Simulates an operator who changes the membership, one task after another: adds a node with a
//! token, and promotes, demotes, removes or replaces members. It sends the same requests as the
//! command line. This module also starts new nodes and handles removed ones.
//!
//! A node that has lost its disks does not return under its old number. Another node replaces it
//! and joins like every new node, whatever the state of the cluster.
//!
//! Invariant: no change and no damage leaves the cluster without a majority of voters with intact
//! disks, whichever of the possible memberships takes effect, because the product guarantees
//! nothing beyond that. So no damage is injected while a change is pending or may be.

use crate::checks::{Checked, violation};
use crate::clients::Purpose;
use crate::node::{Input, SimNode};
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use outboard_raft::{Index, Membership, NodeId};
use outboard_wire::access::{AccessCommand, Enrolled, Enrolment, MemberChange, NodeRole, TokenPurpose, TokenSpec};
use outboard_wire::client::{AdminRequest, Request, RequestBody, Response, UpdateRequest};
use std::collections::BTreeSet;

/// The operator's pause before the next attempt, at least and at most, in microseconds.
const PAUSE_US: (u64, u64) = (50 * MILLI, 900 * MILLI);
/// Timeout for a request of the operator, in milliseconds.
const TIMEOUT_MS: u32 = 2_000;
/// Maximum number of attempts at one change.
const ATTEMPTS_MAX: u32 = 8;
/// Time in which a change without a response may still take effect, in microseconds, because its
/// request may be queued at a node or in transit.
const LATE_CHANGE_US: u64 = 15 * SECOND;
/// Maximum number of members.
const MEMBERS_MAX: usize = 7;
/// Percentage of the tasks that add a voter, while a cluster is too small for old copies.
const GROWTH_PERCENT: u32 = 80;
/// Lifetime of a token, in milliseconds. It is longer than any jump of a clock.
const TOKEN_TTL_MS: u64 = 20 * 24 * 3_600_000;

/// A task of the operator.
#[derive(Copy, Clone, Debug)]
pub(crate) enum OperatorTask {
    /// Create a token for a new node, which may replace a voter.
    Token { role: NodeRole, replaces: Option<u64> },
    /// Enrol the new node with the token.
    Enrol { replaces: Option<u64> },
    /// Change the membership.
    Change { change: MemberChange, forced: bool, attempts: u32 },
}

/// The state of the operator.
#[derive(Default)]
pub(crate) struct OperatorState {
    task: Option<OperatorTask>,
    /// Number of tokens that were created.
    tokens: u64,
    /// Time until which an abandoned change may still take effect.
    late_change_until: u64,
}

impl OperatorState {
    pub(crate) fn is_idle(&self) -> bool {
        self.task.is_none()
    }
}

impl Simulation<'_> {
    /// Starts another task. Returns false if one is pending or none is possible.
    pub(crate) fn begin_task(&mut self) -> bool {
        let missing = self.nodes.iter().any(SimNode::is_missing_data) || self.old_copies.returned.is_some();
        if self.operator.task.is_some() || missing && self.operator.late_change_until > self.now {
            return false;
        }
        let task = self.choose_task();
        if let Some(task) = task {
            self.start_task(task, 0);
        }
        task.is_some()
    }

    fn choose_task(&mut self) -> Option<OperatorTask> {
        let membership = self.checks.membership().clone();
        let may_join = self.operator.tokens < self.plan.joins_max && membership.members().len() < MEMBERS_MAX;

        // Old copies return only to a cluster of three voters or more.
        let must_grow = self.plan.has_old_copies() && joined(&membership).len() < 3;
        if must_grow && may_join && self.fault_random(Fault::Membership).percent(GROWTH_PERCENT) {
            return Some(OperatorTask::Token { role: NodeRole::Voter, replaces: None });
        }

        let random = self.fault_random(Fault::Membership);
        let choice = random.below(100);
        let forced = random.percent(15);
        let voter = random.percent(70);
        let learners: Vec<u64> = membership.learners.iter().map(|node| node.0).collect();
        let voters: Vec<u64> = membership.voters.iter().map(|node| node.0).collect();
        let members: Vec<u64> = membership.members().into_iter().map(|node| node.0).collect();
        let mut one_of = |from: &[u64]| if from.is_empty() { None } else { Some(*random.pick(from)) };
        let change = match choice {
            0..=39 if may_join => {
                let role = if voter { NodeRole::Voter } else { NodeRole::Learner };
                return Some(OperatorTask::Token { role, replaces: None });
            }
            40..=54 if may_join => {
                let replaces = Some(one_of(&voters)?);
                return Some(OperatorTask::Token { role: NodeRole::Learner, replaces });
            }
            0..=64 => MemberChange::Promote { node: one_of(&learners)? },
            65..=74 => MemberChange::Replace { old: one_of(&voters)?, new: one_of(&learners)? },
            75..=87 => MemberChange::Demote { node: one_of(&voters)? },
            _ => MemberChange::Remove { node: one_of(&members)? },
        };
        Some(OperatorTask::Change { change, forced, attempts: 0 })
    }

    pub(crate) fn start_task(&mut self, task: OperatorTask, after_us: u64) {
        self.operator.task = Some(task);
        self.plan_in(after_us, Step::OperatorTask);
    }

    /// Sends the next request of the task.
    pub(crate) fn on_task(&mut self) -> Checked {
        let Some(task) = self.operator.task.filter(|_| self.heal.is_none()) else { return Ok(()) };
        let Some(node) = self.any_live(Fault::Membership) else {
            self.try_again(task);
            return Ok(());
        };
        let number = self.operator.tokens;
        let body = match task {
            OperatorTask::Token { role, .. } => {
                let purpose = TokenPurpose::Node(role);
                let token = TokenSpec { id: number + 1, verifier: [1; 32], purpose, ttl_ms: TOKEN_TTL_MS, uses: 1 };
                RequestBody::Update(UpdateRequest::Access(AccessCommand::TokenCreate(token)))
            }
            OperatorTask::Enrol { .. } => {
                let address = format!("newcomer:{number}");
                let enrolment = Enrolment { token: number, key: [number as u8; 32], name: String::new(), address };
                RequestBody::Update(UpdateRequest::Access(AccessCommand::Enrol(enrolment)))
            }
            OperatorTask::Change { change, .. } if !self.keeps_majority(change) => {
                self.operator.task = None;
                return Ok(());
            }
            OperatorTask::Change { change, forced, .. } => {
                RequestBody::Admin(AdminRequest::MemberChange { change, forced, dry_run: false })
            }
        };
        self.send_request(node, Request { timeout_ms: TIMEOUT_MS, body }, Purpose::OperatorTask);
        Ok(())
    }

    pub(crate) fn on_task_response(&mut self, response: Response) -> Checked {
        let Some(task) = self.operator.task.filter(|_| self.heal.is_none()) else { return Ok(()) };
        let what = response.clone();
        match (task, response) {
            (_, Response::NotDone(_) | Response::Overloaded) => self.try_again(task),
            (OperatorTask::Change { .. }, Response::Unknown(_)) => {
                self.operator.late_change_until = self.now + LATE_CHANGE_US;
                self.try_again(task);
            }
            (OperatorTask::Token { .. } | OperatorTask::Enrol { .. }, Response::Unknown(_)) => self.try_again(task),
            (OperatorTask::Token { replaces, .. }, Response::Done) => {
                self.operator.tokens += 1;
                self.start_task(OperatorTask::Enrol { replaces }, MILLI);
            }
            (OperatorTask::Enrol { replaces }, Response::Enrolled(Enrolled::Node { node, .. })) => {
                self.operator.task = None;
                self.start_new_node(NodeId(node));
                if let Some(old) = replaces {
                    let change = MemberChange::Replace { old, new: node };
                    let after = self.fault_random(Fault::Membership).scale(MILLI, SECOND);
                    self.start_task(OperatorTask::Change { change, forced: false, attempts: 0 }, after);
                }
            }
            (OperatorTask::Change { change, .. }, Response::Done) => {
                self.operator.task = None;
                self.figures.changes += 1;
                self.check_change(change)?;
            }
            (OperatorTask::Change { .. }, Response::ChangeRefused { .. }) => {
                self.operator.task = None;
                self.figures.changes_refused += 1;
            }
            (OperatorTask::Token { .. } | OperatorTask::Enrol { .. } | OperatorTask::Change { .. }, _) => {
                return violation("responses", format!("{task:?} got the response {what:?}"));
            }
        }
        Ok(())
    }

    fn try_again(&mut self, task: OperatorTask) {
        let task = match task {
            OperatorTask::Change { attempts, .. } if attempts == ATTEMPTS_MAX => {
                self.operator.task = None;
                return;
            }
            OperatorTask::Change { change, forced, attempts } => {
                OperatorTask::Change { change, forced, attempts: attempts + 1 }
            }
            OperatorTask::Token { .. } | OperatorTask::Enrol { .. } => task,
        };
        let (low, high) = PAUSE_US;
        let after = self.fault_random(Fault::Membership).scale(low, high);
        self.start_task(task, after);
    }

    /// Checks that an acknowledged removal is in effect.
    fn check_change(&self, change: MemberChange) -> Checked {
        let MemberChange::Remove { node } = change else { return Ok(()) };
        let membership = self.checks.membership();
        if membership.members().contains(&NodeId(node)) {
            let what = format!("the removal of n{node} was acknowledged, but the members are {membership}");
            return violation("membership", what);
        }
        Ok(())
    }

    /// Starts a new node that has received its number.
    fn start_new_node(&mut self, node: NodeId) {
        assert!(node.0 as usize == self.nodes.len() + 1, "only one node joins at a time");
        let number = self.nodes.len();
        let mut new_node = SimNode::new(number, self.plan, self.engines);
        let live = self.nodes.iter().filter_map(|node| node.live.as_ref());
        new_node.known.extend(live.flat_map(|live| live.directory_nodes()));
        self.nodes.push(new_node);
        // All nodes may have been down for a while before, which simulated time does not include.
        self.correct_clock(number);
        self.figures.joined += 1;
        self.trace.note(&[16, self.now, node.0]);
        self.trace.line(self.now, || format!("{node} joins the cluster"));
        let after = self.fault_random(Fault::Membership).scale(MILLI, 2 * SECOND);
        self.plan_in(after, Step::Start { node: number });
    }

    /// Destroys all disks of a node, which another node will then replace. Returns whether that was
    /// possible.
    pub(crate) fn wipe(&mut self, number: usize) -> bool {
        let membership = self.checks.membership();
        let id = self.nodes[number].id;
        let is_member = membership.members().contains(&id);
        if self.operator.task.is_some() || !is_member || self.nodes[number].is_removed || !self.may_damage() {
            return false;
        }
        let is_voter = membership.voters.contains(&id);
        self.trace.line(self.now, || format!("{id} loses its disks"));
        if self.nodes[number].live.is_some() {
            self.end_process(number);
        }
        self.nodes[number].is_removed = true;
        let task = if is_voter && self.operator.tokens < self.plan.joins_max {
            OperatorTask::Token { role: NodeRole::Learner, replaces: Some(id.0) }
        } else {
            OperatorTask::Change { change: MemberChange::Remove { node: id.0 }, forced: false, attempts: 0 }
        };
        let after = self.fault_random(Fault::Wipe).scale(MILLI, SECOND);
        self.start_task(task, after);
        true
    }

    /// Checks the claim of a node that it was removed.
    pub(crate) fn on_left(&mut self, number: usize, at: Index) -> Checked {
        let id = self.nodes[number].id;
        let membership = self.checks.membership_at(at);
        if membership.members().contains(&id) {
            let what = format!("{id} was removed according to entry {at}, but the members are {membership}");
            return violation("membership", what);
        }
        self.settle(number)?;
        self.leave(number);
        Ok(())
    }

    fn leave(&mut self, number: usize) {
        self.trace.line(self.now, || format!("n{} stops because it was removed", number + 1));
        self.figures.removal_notices += 1;
        self.end_process(number);
        self.nodes[number].is_removed = true;
        self.follow_old_copy();
    }

    /// Returns whether a node would connect to a peer: the peer was not removed, and it is in the
    /// address book, was known before there was one, connects to this node, or calls this address for
    /// the node's successor.
    pub(crate) fn dials(&self, number: usize, peer: usize) -> bool {
        let node = &self.nodes[number];
        let id = self.nodes[peer].id;
        let Some(live) = &node.live else { return false };
        let is_known = node.known.contains(&id) || live.directory_nodes().any(|listed| listed == id);
        (is_known || self.links.is_up(peer, number) || self.calls_successor(peer, number)) && !live.has_removed(id)
    }

    /// Returns whether a caller expects another member at the address of a node.
    fn calls_successor(&self, caller: usize, number: usize) -> bool {
        let successor = self.old_copies.returned.as_ref().filter(|it| it.node == number).and_then(|it| it.successor);
        let live = self.nodes[caller].live.as_ref();
        successor.zip(live).is_some_and(|(successor, live)| live.directory_nodes().any(|listed| listed == successor))
    }

    /// Returns whether a peer rejects a node because the node was removed.
    pub(crate) fn rejects(&self, peer: usize, node: usize) -> bool {
        let id = self.nodes[node].id;
        self.nodes[peer].live.as_ref().is_some_and(|live| live.has_removed(id))
    }

    /// Handles a peer's message that this node was removed. The node then does not lead. It ends if
    /// a majority of the other voters agrees, or if the peer has joined after all that the node knows.
    pub(crate) fn on_rejected(&mut self, number: usize, by: usize) -> Checked {
        self.push_input(number, Input::Disowned(true));
        let by = self.nodes[by].id;
        let node = &mut self.nodes[number];
        node.rejected_by.insert(by);
        let Some(live) = &node.live else { return Ok(()) };
        let others = live.voters().iter().filter(|voter| **voter != node.id);
        let rejections: Vec<bool> = others.map(|voter| node.rejected_by.contains(voter)).collect();
        let is_majority = rejections.iter().filter(|rejected| **rejected).count() * 2 > rejections.len();
        let is_later = live.directory_nodes().all(|listed| listed != by) && !live.has_removed(by);
        if !is_majority && !is_later {
            return Ok(());
        }
        let id = node.id;
        if self.checks.membership().members().contains(&id) {
            let what = format!("{id} was rejected as removed, but the members are {}", self.checks.membership());
            return violation("membership", what);
        }
        self.leave(number);
        Ok(())
    }

    /// Updates the connections of a node after a change of its address book.
    pub(crate) fn update_directory(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        let Some(live) = &node.live else { return };
        if !live.directory_nodes().eq(node.directory.iter().copied()) {
            node.directory = live.directory_nodes().collect();
            self.check_links(number, 200 * MILLI);
        }
    }

    /// Returns whether one more voter may lose its data, temporarily or permanently.
    pub(crate) fn may_damage(&self) -> bool {
        if self.old_copies.returned.is_some() {
            return false;
        }
        let memberships = self.checks.possible_memberships();
        let no_change = !matches!(self.operator.task, Some(OperatorTask::Change { .. }))
            && self.operator.late_change_until <= self.now;
        let [only] = memberships[..] else { return false };
        let settled = !only.is_joint() && only.joining.is_empty();
        let all_joined = self.nodes.iter().all(|node| self.checks.was_member(node.id));
        no_change && settled && all_joined && has_majority(&only.voters, self.count_missing_data(&only.voters) + 1)
    }

    /// Returns whether the voters with intact disks can continue after a change, whichever
    /// membership it applies to.
    fn keeps_majority(&self, change: MemberChange) -> bool {
        let is_safe = |voters: BTreeSet<NodeId>| has_majority(&voters, self.count_missing_data(&voters));
        // A pending promotion may take effect before the change, after it, or never.
        let is_always_safe = |membership: &Membership| {
            is_safe(after(membership.voters.clone(), change)) && is_safe(after(joined(membership), change))
        };
        self.checks.possible_memberships().into_iter().all(is_always_safe)
    }

    fn count_missing_data(&self, voters: &BTreeSet<NodeId>) -> usize {
        let is_damaged = |voter: &&NodeId| {
            let number = voter.0 as usize - 1;
            let node = self.nodes.get(number);
            node.is_none_or(|node| node.is_missing_data() || self.has_wrong_state(node) || self.is_old_copy(number))
        };
        voters.iter().filter(is_damaged).count()
    }
}

fn has_majority(voters: &BTreeSet<NodeId>, missing: usize) -> bool {
    2 * voters.len().saturating_sub(missing) > voters.len()
}

/// Returns the voters after all pending promotions.
fn joined(membership: &Membership) -> BTreeSet<NodeId> {
    let mut voters = membership.voters.clone();
    for (new, old) in &membership.joining {
        voters.insert(*new);
        old.map(|old| voters.remove(&old));
    }
    voters
}

/// Returns the voters after the change is complete.
fn after(mut voters: BTreeSet<NodeId>, change: MemberChange) -> BTreeSet<NodeId> {
    match change {
        MemberChange::Promote { node } => drop(voters.insert(NodeId(node))),
        MemberChange::Demote { node } | MemberChange::Remove { node } => drop(voters.remove(&NodeId(node))),
        MemberChange::Replace { old, new } => {
            voters.remove(&NodeId(old));
            voters.insert(NodeId(new));
        }
        MemberChange::Switch { .. } => unreachable!("the simulator has no standbys"),
    }
    voters
}
