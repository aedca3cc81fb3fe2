//! Chooses the node to ask next. The logic is pure: times are arguments.
//!
//! The route knows the endpoints of the context and the nodes that leader hints have named. It
//! stays with the last node that worked, moves to the next one when that node is lost or
//! unresponsive, and avoids a lost node for a time that doubles with each failure. Invariant: there
//! is always a node to ask. If all are being avoided, it is the one whose time ends first.

use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of nodes that one client knows. Hints to further nodes are ignored.
pub(crate) const NODES_MAX: usize = 64;
/// Time for which a lost node is avoided after its first failure. It doubles with each further
/// failure, up to [`AVOID_MAX`].
const AVOID_MIN: Duration = Duration::from_millis(100);
const AVOID_MAX: Duration = Duration::from_secs(2);
/// Time for which an unresponsive node with an open connection is avoided. It is longer than the
/// other nodes need for an election.
const UNRESPONSIVE_AVOID: Duration = Duration::from_millis(1_500);

/// The known nodes and the preferred one.
#[derive(Clone, Debug)]
pub(crate) struct NodeSelector {
    nodes: Vec<Node>,
    current: usize,
    pinned: bool,
}

#[derive(Clone, Debug)]
struct Node {
    address: String,
    avoid_until: Option<Instant>,
    failures: u32,
}

/// The chosen node.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct Pick {
    /// Index of the node on this route.
    pub(crate) node: usize,
    /// When to connect to it, if all nodes are being avoided.
    pub(crate) not_before: Option<Instant>,
}

/// The reaction to a leader hint.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Hinted {
    /// Ignore the hint: the node is already preferred or is being avoided, or there are too many
    /// nodes.
    Nothing,
    /// Connect to this node, and call [`NodeSelector::prefer`] if that succeeds.
    Try(usize),
}

impl NodeSelector {
    /// Creates a route. A pinned route uses only the first endpoint.
    pub(crate) fn new(endpoints: &[String], pinned: bool) -> NodeSelector {
        assert!(!endpoints.is_empty(), "a route must have an endpoint");
        let nodes =
            endpoints.iter().take(if pinned { 1 } else { NODES_MAX }).map(|address| Node::new(address)).collect();
        NodeSelector { nodes, current: 0, pinned }
    }

    pub(crate) fn address(&self, node: usize) -> &str {
        &self.nodes[node].address
    }

    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn find(&self, address: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.address == address)
    }

    /// Returns the node to ask now.
    pub(crate) fn pick(&mut self, now: Instant) -> Pick {
        let count = self.nodes.len();
        let free = |node: &Node| node.avoid_until.is_none_or(|until| until <= now);
        let next = (0..count).map(|step| (self.current + step) % count).find(|&at| free(&self.nodes[at]));
        let soonest = || (0..count).min_by_key(|&at| self.nodes[at].avoid_until).expect("a route has an endpoint");
        let node = next.unwrap_or_else(soonest);
        self.current = node;
        Pick { node, not_before: self.nodes[node].avoid_until.filter(|until| *until > now) }
    }

    /// Records that the node connected or responded, so that it is no longer avoided.
    pub(crate) fn on_response(&mut self, node: usize) {
        self.nodes[node].avoid_until = None;
        self.nodes[node].failures = 0;
    }

    /// Records that the node is unreachable or that its connection was lost. Every request that
    /// used the connection reports the loss; only the first report counts.
    pub(crate) fn on_lost(&mut self, node: usize, now: Instant) {
        let lost = &mut self.nodes[node];
        if lost.avoid_until.is_some_and(|until| until > now) {
            return;
        }
        let avoid = AVOID_MIN.saturating_mul(1 << lost.failures.min(10)).min(AVOID_MAX);
        lost.failures = lost.failures.saturating_add(1);
        lost.avoid_until = Some(now + avoid);
    }

    /// Records that the node does not respond although its connection is open.
    pub(crate) fn on_unresponsive(&mut self, node: usize, now: Instant) {
        self.nodes[node].avoid_until = Some(now + UNRESPONSIVE_AVOID);
    }

    /// Records that the node could not process a request. The next node is asked first from now on.
    pub(crate) fn on_not_done(&mut self, node: usize) {
        if self.current == node {
            self.current = (node + 1) % self.nodes.len();
        }
    }

    /// Handles a response that names the leader.
    pub(crate) fn on_hint(&mut self, address: &str, now: Instant) -> Hinted {
        if self.pinned {
            return Hinted::Nothing;
        }
        match self.find(address) {
            Some(node) if node == self.current => Hinted::Nothing,
            Some(node) if self.nodes[node].avoid_until.is_some_and(|until| until > now) => Hinted::Nothing,
            Some(node) => Hinted::Try(node),
            None if self.nodes.len() == NODES_MAX => Hinted::Nothing,
            None => {
                self.nodes.push(Node::new(address));
                Hinted::Try(self.nodes.len() - 1)
            }
        }
    }

    /// Makes this node the first one to be asked.
    pub(crate) fn prefer(&mut self, node: usize) {
        self.current = node;
        self.on_response(node);
    }
}

impl Node {
    fn new(address: &str) -> Node {
        Node { address: address.to_owned(), avoid_until: None, failures: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(pinned: bool) -> (NodeSelector, Instant) {
        let endpoints = ["a:1", "b:1", "c:1"].map(str::to_owned);
        (NodeSelector::new(&endpoints, pinned), Instant::now())
    }

    #[test]
    fn a_lost_node_is_left_for_the_next_and_found_again_later() {
        let (mut selector, now) = route(false);
        assert_eq!(selector.pick(now), Pick { node: 0, not_before: None });
        selector.on_lost(0, now);
        assert_eq!(selector.pick(now).node, 1);
        selector.on_lost(1, now);
        selector.on_unresponsive(2, now);
        // All are avoided: the route picks the node whose time ends first.
        let pick = selector.pick(now);
        assert!(pick.node < 2 && pick.not_before == Some(now + AVOID_MIN));
        assert_eq!(selector.pick(now + AVOID_MAX).not_before, None);
    }

    #[test]
    fn the_time_of_avoiding_doubles_up_to_its_limit_and_ends_with_a_success() {
        let (mut selector, mut now) = route(true);
        for round in 0..70 {
            // Many calls share one connection, and all of them report its loss.
            selector.on_lost(0, now);
            selector.on_lost(0, now);
            let until = selector.pick(now).not_before.expect("avoided");
            assert_eq!(until - now, AVOID_MIN.saturating_mul(1 << round.min(10)).min(AVOID_MAX));
            now = until;
        }
        selector.on_response(0);
        assert_eq!(selector.pick(now).not_before, None);
    }

    #[test]
    fn hints_lead_to_the_leader_but_not_back_to_a_silent_one() {
        let (mut selector, now) = route(false);
        assert_eq!(selector.on_hint("a:1", now), Hinted::Nothing);
        assert_eq!(selector.on_hint("c:1", now), Hinted::Try(2));
        selector.prefer(2);
        assert_eq!(selector.pick(now).node, 2);
        selector.on_unresponsive(2, now);
        assert_ne!(selector.pick(now).node, 2);
        assert_eq!(selector.on_hint("c:1", now), Hinted::Nothing);
        assert_eq!(selector.on_hint("c:1", now + UNRESPONSIVE_AVOID), Hinted::Try(2));
        assert_eq!(selector.on_hint("d:1", now), Hinted::Try(3));
    }

    #[test]
    fn the_nodes_that_hints_add_are_bounded() {
        let (mut selector, now) = route(false);
        for port in 0..1_000 {
            selector.on_hint(&format!("x:{port}"), now);
        }
        assert_eq!(selector.len(), NODES_MAX);
    }

    #[test]
    fn a_pinned_route_stays() {
        let (mut selector, now) = route(true);
        assert_eq!(selector.on_hint("b:1", now), Hinted::Nothing);
        selector.on_lost(0, now);
        selector.on_not_done(0);
        assert_eq!(selector.pick(now).node, 0);
    }
}
