//! Chooses the node to ask next. The logic is pure: times are arguments.
//!
//! The route knows the endpoints of the context and the nodes that leader hints have named. It
//! stays with the last node that worked, and avoids a node for a while when it is lost or
//! unresponsive. Avoiding only decides the order: if there is no better node, an avoided one is
//! asked at once. The only wait is between two attempts to connect to a lost node; it doubles with
//! each failure and counts from the start of an attempt. Invariant: there is always a node to ask.

use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of nodes that one client knows. Hints to further nodes are ignored.
pub(crate) const NODES_MAX: usize = 64;
/// Time for which a lost node is avoided, and not dialled again, after its first failure. It
/// doubles with each further failure, up to [`AVOID_MAX`].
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
    unresponsive_until: Option<Instant>,
    lost_until: Option<Instant>,
    /// Earliest start of the next attempt to connect.
    dial_at: Option<Instant>,
    failures: u32,
}

/// The chosen node.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct Pick {
    /// Index of the node on this route.
    pub(crate) node: usize,
    /// Whether it was chosen although it is being avoided, as all others are.
    pub(crate) is_avoided: bool,
    /// When to connect to it if there is no connection; `None` for now.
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

    /// Returns the node to ask now. If all are being avoided, it is the one that is worth
    /// asking first, and of several the one whose time ends first.
    pub(crate) fn pick(&mut self, now: Instant) -> Pick {
        let nodes = &self.nodes;
        let mut in_turn = (0..nodes.len()).map(|step| (self.current + step) % nodes.len());
        let next = in_turn.find(|&at| !nodes[at].is_avoided(now));
        let soonest = || (0..nodes.len()).min_by_key(|&at| (nodes[at].hopeless_until(now), nodes[at].avoid_until()));
        let node = next.or_else(soonest).expect("a route has an endpoint");
        self.current = node;
        Pick { node, is_avoided: next.is_none(), not_before: nodes[node].not_before(now) }
    }

    /// Records that the node connected or responded, so that it is no longer avoided.
    pub(crate) fn on_response(&mut self, node: usize) {
        let node = &mut self.nodes[node];
        (node.unresponsive_until, node.lost_until, node.dial_at, node.failures) = (None, None, None, 0);
    }

    /// Records that the connection to the node was lost.
    pub(crate) fn on_lost(&mut self, node: usize, now: Instant) {
        self.on_unreachable(node, now, now);
    }

    /// Records that an attempt to connect, which started at `began`, has failed. Every request that
    /// waited for it reports that; the reports count as one failure.
    pub(crate) fn on_unreachable(&mut self, node: usize, began: Instant, now: Instant) {
        let lost = &mut self.nodes[node];
        let is_new = lost.lost_until.is_none_or(|until| until <= now);
        lost.failures = lost.failures.saturating_add(is_new.into());
        let pause = AVOID_MIN.saturating_mul(1 << (lost.failures - 1).min(10)).min(AVOID_MAX);
        if is_new {
            lost.lost_until = Some(now + pause);
        }
        if lost.not_before(now).is_none() {
            lost.dial_at = Some(began + pause);
        }
    }

    /// Records that the node does not respond although its connection is open.
    pub(crate) fn on_unresponsive(&mut self, node: usize, now: Instant) {
        self.nodes[node].unresponsive_until = Some(now + UNRESPONSIVE_AVOID);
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
            Some(node) if self.nodes[node].is_avoided(now) => Hinted::Nothing,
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
        Node { address: address.to_owned(), unresponsive_until: None, lost_until: None, dial_at: None, failures: 0 }
    }

    fn avoid_until(&self) -> Option<Instant> {
        self.unresponsive_until.max(self.lost_until)
    }

    fn is_avoided(&self, now: Instant) -> bool {
        self.avoid_until().is_some_and(|until| until > now)
    }

    /// A node that let an attempt to connect time out may be dialled at once, but it would keep the
    /// client from the others for as long again.
    fn hopeless_until(&self, now: Instant) -> Option<Instant> {
        self.dial_at.max(self.lost_until).filter(|time| *time > now)
    }

    fn not_before(&self, now: Instant) -> Option<Instant> {
        self.dial_at.filter(|time| *time > now)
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
        assert_eq!(selector.pick(now), Pick { node: 0, is_avoided: false, not_before: None });
        selector.on_lost(0, now);
        assert_eq!(selector.pick(now).node, 1);
        selector.on_lost(1, now);
        selector.on_lost(2, now + AVOID_MIN / 2);
        // All are avoided: the route picks the node whose time ends first.
        let pick = selector.pick(now);
        assert!(pick.node < 2 && pick.not_before == Some(now + AVOID_MIN));
        assert_eq!(selector.pick(now + AVOID_MAX).not_before, None);
    }

    #[test]
    fn a_stalled_node_is_asked_at_once_if_there_is_no_better_one() {
        let (mut selector, now) = route(false);
        let at_once = |node| Pick { node, is_avoided: true, not_before: None };
        selector.on_lost(0, now);
        selector.on_unresponsive(1, now);
        selector.on_lost(2, now);
        assert_eq!(selector.pick(now), at_once(1));
        // Several stalled nodes take turns.
        selector.on_response(2);
        for (turn, node) in (1..).zip([2, 1, 2]) {
            let now = now + Duration::from_millis(turn);
            selector.on_unresponsive(node, now);
            assert_eq!(selector.pick(now), at_once(3 - node));
        }
    }

    #[test]
    fn a_stalled_node_that_loses_its_connection_is_dialled_after_the_shortest_pause() {
        let (mut selector, now) = route(true);
        selector.on_unresponsive(0, now);
        selector.on_lost(0, now);
        assert_eq!(selector.pick(now).not_before, Some(now + AVOID_MIN));
    }

    #[test]
    fn a_node_that_has_just_been_lost_comes_before_one_that_never_answers() {
        let (mut selector, mut now) = route(false);
        for _ in 0..3 {
            let began = now;
            now += 2 * AVOID_MAX;
            selector.on_unreachable(0, began, now);
        }
        selector.on_lost(1, now);
        selector.on_lost(2, now);
        assert_eq!(selector.pick(now), Pick { node: 1, is_avoided: true, not_before: Some(now + AVOID_MIN) });
    }

    #[test]
    fn no_pause_follows_a_long_attempt_to_connect_and_quick_failures_stay_rare() {
        let (mut selector, mut now) = route(true);
        for _ in 0..10 {
            let began = now;
            now += 2 * AVOID_MAX;
            selector.on_unreachable(0, began, now);
            assert_eq!(selector.pick(now).not_before, None);
        }
        // From here on, the machine refuses every attempt at once.
        for _ in 0..10 {
            selector.on_unreachable(0, now, now);
            assert_eq!(selector.pick(now).not_before, Some(now + AVOID_MAX));
            now += AVOID_MAX;
        }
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
