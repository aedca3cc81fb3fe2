//! The models. Every test run searches a small version of each; the full versions are started by
//! hand. Each search visits all reachable states.
//!
//! The full versions take half an hour on one core and less than 1 GiB of memory (`worlds
//! --alone`). The search is depth-first, so the depth that it prints depends on the order in which
//! the threads run.

use crate::bounded_model::{BoundedModel, Budget, SITUATION_REACHED, State, TransitionCache};
use crate::node::Kind;
use outboard_raft::{Membership, MembershipChange, MembershipStep, NodeId, RoleKind};
use stateright::{Checker, HasDiscoveries, Model};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Size of a model.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Size {
    /// Takes seconds without optimization.
    Small,
    /// Takes minutes with optimization.
    Full,
}

/// A model with its name and description.
pub struct Search {
    /// Name of the model.
    pub name: &'static str,
    /// Description of the model.
    pub about: &'static str,
    /// Creates the model.
    pub model: fn(Size) -> BoundedModel,
}

/// Result of a search.
pub struct SearchResult {
    /// Number of distinct states.
    pub states: usize,
    /// Number of steps.
    pub steps: usize,
    /// Length of the longest path.
    pub depth: usize,
    /// Duration of the search.
    pub took: Duration,
    /// A violated property, and the path to it.
    pub violated: Option<(String, String)>,
}

/// All models.
pub const ALL: [Search; 8] = [
    Search { name: "three-voters", about: "three voters, one command and one crash", model: three_voters },
    Search { name: "slow-disks", about: "three voters with slow disks, one command and one crash", model: slow_disks },
    Search { name: "added-voter", about: "a fourth voter is added while the leader changes", model: added_voter },
    Search {
        name: "two-changes",
        about: "two leaders each change one voter: one adds a voter, one removes a voter",
        model: two_changes,
    },
    Search {
        name: "replacement",
        about: "a joint membership change replaces a voter while the leader changes",
        model: replacement,
    },
    Search { name: "reads", about: "reads on a follower and on a leader that may be paused", model: reads },
    Search { name: "wiped-voter", about: "a voter loses its disk", model: wiped_voter },
    Search { name: "damaged-voter", about: "a voter loses the end of its log", model: damaged_voter },
];

impl Search {
    /// Searches until all states are visited or a property is violated.
    pub fn run(&self, size: Size, threads: usize) -> SearchResult {
        let began = Instant::now();
        let checker = (self.model)(size).checker();
        let checker = checker.threads(threads).finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
        let violated = checker
            .discoveries()
            .into_iter()
            .find(|(name, _)| checker.model().property(name).expectation == stateright::Expectation::Always);
        let violated = violated.map(|(name, path)| (name.to_owned(), describe(path.into_actions())));
        let is_unreached = checker.discovery(SITUATION_REACHED).is_none();
        let violated = violated.or(is_unreached.then(|| (SITUATION_REACHED.into(), "in no state".into())));
        SearchResult {
            states: checker.unique_state_count(),
            steps: checker.state_count(),
            depth: checker.max_depth(),
            took: began.elapsed(),
            violated,
        }
    }
}

fn describe(actions: Vec<crate::bounded_model::Action>) -> String {
    actions.iter().map(|action| format!("  {action:?}\n")).collect()
}

fn empty(nodes: u64, voters: u64) -> BoundedModel {
    let first = Membership::of_voters((1..=voters).map(NodeId));
    BoundedModel {
        kind: Kind { first, slow_disks: false, fresh_tickets: false },
        nodes,
        leader: None,
        candidates: (1..=nodes).map(NodeId).collect(),
        terms_max: 2,
        budget: Budget::default(),
        changes: Vec::new(),
        may_lose_disk: Vec::new(),
        readers: Vec::new(),
        heartbeats: false,
        copies_min: 0,
        reached: |_| true,
        transition_cache: TransitionCache::default(),
    }
}

fn three_voters(size: Size) -> BoundedModel {
    let (terms_max, commands, restarts) = match size {
        Size::Small => (2, 1, 0),
        Size::Full => (3, 1, 1),
    };
    BoundedModel {
        terms_max,
        budget: Budget { commands, restarts, ..Budget::default() },
        copies_min: 2,
        reached: |state| state.history.committed.len() >= 3,
        ..empty(3, 3)
    }
}

/// A crash discards everything that was not synced, so no message may depend on it.
fn slow_disks(size: Size) -> BoundedModel {
    let (terms_max, restarts) = match size {
        Size::Small => (1, 1),
        Size::Full => (2, 1),
    };
    BoundedModel {
        kind: Kind { slow_disks: true, ..empty(3, 3).kind },
        terms_max,
        budget: Budget { commands: 1, restarts, ..Budget::default() },
        copies_min: 2,
        reached: |state| state.history.committed.len() >= 2,
        ..empty(3, 3)
    }
}

fn added_voter(size: Size) -> BoundedModel {
    let terms_max = match size {
        Size::Small => 2,
        Size::Full => 3,
    };
    let steps = vec![MembershipStep::AddLearner(NodeId(4)), MembershipStep::Promote(NodeId(4))];
    BoundedModel {
        leader: Some(NodeId(1)),
        terms_max,
        budget: Budget { changes: 1, ..Budget::default() },
        changes: vec![MembershipChange { steps }],
        copies_min: 2,
        reached: |state| {
            let four = [1, 2, 3, 4].map(NodeId).into();
            state.history.elected.len() > 1 && settled_with(state, &four)
        },
        ..empty(4, 3)
    }
}

/// Covers the bug in the Raft thesis: two leaders, each with its own change on top of the same log.
fn two_changes(size: Size) -> BoundedModel {
    let (terms_max, changes) = match size {
        Size::Small => (2, 1),
        Size::Full => (3, 2),
    };
    let add = vec![MembershipStep::AddLearner(NodeId(4)), MembershipStep::Promote(NodeId(4))];
    let remove = vec![MembershipStep::Remove(NodeId(3))];
    BoundedModel {
        leader: Some(NodeId(1)),
        candidates: [1, 2].map(NodeId).into(),
        terms_max,
        budget: Budget { changes, ..Budget::default() },
        changes: [add, remove].map(|steps| MembershipChange { steps }).into(),
        copies_min: 1,
        reached: |state| state.history.elected.len() > 1 && state.history.left.changes == 0,
        ..empty(4, 3)
    }
}

fn replacement(size: Size) -> BoundedModel {
    let terms_max = match size {
        Size::Small => 1,
        Size::Full => 3,
    };
    let add = MembershipStep::AddLearner(NodeId(4));
    let promote = MembershipStep::Promote(NodeId(4));
    let remove = MembershipStep::Remove(NodeId(3));
    BoundedModel {
        leader: Some(NodeId(1)),
        terms_max,
        budget: Budget { changes: 1, ..Budget::default() },
        changes: vec![MembershipChange { steps: vec![add, promote, remove] }],
        copies_min: 1,
        reached: |state| settled_with(state, &[1, 2, 4].map(NodeId).into()),
        ..empty(4, 3)
    }
}

/// A delayed message has the effect of a pause: the old leader receives a read after the new one
/// has committed a write.
fn reads(size: Size) -> BoundedModel {
    let (reads, restarts) = match size {
        Size::Small => (1, 0),
        Size::Full => (2, 0),
    };
    BoundedModel {
        kind: Kind { fresh_tickets: true, ..empty(3, 3).kind },
        leader: Some(NodeId(1)),
        candidates: [1, 2].map(NodeId).into(),
        terms_max: 2,
        budget: Budget { commands: 1, reads, restarts, ..Budget::default() },
        readers: [1, 3].map(NodeId).into(),
        copies_min: 2,
        reached: |state| state.history.elected.len() > 1 && state.history.reads_answered > 0,
        ..empty(3, 3)
    }
}

fn wiped_voter(size: Size) -> BoundedModel {
    let model = BoundedModel {
        leader: Some(NodeId(1)),
        candidates: [1, 2].map(NodeId).into(),
        terms_max: 3,
        may_lose_disk: vec![NodeId(3)],
        copies_min: 1,
        reached: |state| state.history.left.wipes == 0 && no_node_is_suspended(state),
        ..empty(3, 3)
    };
    let commands = match size {
        Size::Small => 0,
        Size::Full => 1,
    };
    BoundedModel { budget: Budget { commands, wipes: 1, ..Budget::default() }, ..model }
}

fn damaged_voter(size: Size) -> BoundedModel {
    let (terms_max, commands) = match size {
        Size::Small => (2, 0),
        Size::Full => (3, 0),
    };
    BoundedModel {
        leader: Some(NodeId(1)),
        candidates: [1, 2].map(NodeId).into(),
        terms_max,
        budget: Budget { commands, damages: 1, ..Budget::default() },
        may_lose_disk: vec![NodeId(3)],
        heartbeats: true,
        copies_min: 1,
        reached: |state| state.history.left.damages == 0 && no_node_is_suspended(state),
        ..empty(3, 3)
    }
}

/// Returns whether a leader has committed its whole log and these are the voters.
fn settled_with(state: &State, voters: &BTreeSet<NodeId>) -> bool {
    state.nodes.iter().map(|node| &node.value().raft).any(|raft| {
        let settled = raft.commit() == raft.last().index && !raft.membership().is_joint();
        raft.role() == RoleKind::Leader && settled && raft.membership().voters == *voters
    })
}

fn no_node_is_suspended(state: &State) -> bool {
    state.nodes.iter().all(|node| node.value().suspended.is_none())
}
