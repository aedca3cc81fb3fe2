//! Which members serve Redis clients, and which of them clients should use: the master.
//!
//! Every node announces its listener to its peers. A peer is live while it is connected, its
//! announcements arrive, and no probe has found its port closed. The master is the first of these
//! that is live and has a listener:
//!
//! 1. The leader. All nodes then agree, and no request has to be forwarded.
//! 2. The node with the lowest id that reaches a leader.
//! 3. This node, if a majority of the voters is live. Its clients wait for the election.
//!
//! Otherwise this node is cut off and names no master, so that clients ask another node. Nor does
//! it name one while it is about to hear of the leader's listener, as after its start.
//!
//! A node that is about to leave announces no listener, but lists its own for as long as that admits
//! clients, because they look for `myself` in CLUSTER NODES. It is the master only by the third rule.

use crate::action::Action;
use crate::core::node::NodeState;
use outboard_raft::NodeId;
use outboard_wire::level::Feature;
use outboard_wire::listeners::{Advertised, Announcement, Endpoint, FurtherPorts, Listener, Listeners, Port};
use outboard_wire::peer::{PeerMessage, Program};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Interval at which an unchanged announcement is repeated, in microseconds.
const ANNOUNCE_EVERY_US: u64 = 1_000_000;
/// Time without an announcement after which a peer is not live, in microseconds.
const SILENCE_US_MAX: u64 = 2_500_000;
/// Time after a new connection in which its first heartbeat and announcement are expected, in
/// microseconds.
const FIRST_NEWS_US_MAX: u64 = 1_000_000;

/// What this node and its peers have announced.
#[derive(Default)]
pub(crate) struct Announcements {
    own: Announcement,
    /// The address of this node's listener while it admits clients, whether it is announced or not.
    listening: Option<Advertised>,
    /// When `own` was last sent. `None` if it is due now.
    sent_us: Option<u64>,
    own_ports: FurtherPorts,
    /// The peers whose programs understand announcements, with their format levels.
    receivers: BTreeMap<NodeId, u8>,
    /// When each peer last connected.
    connected_us: BTreeMap<NodeId, u64>,
    heard: BTreeMap<NodeId, Heard>,
    ports: BTreeMap<NodeId, FurtherPorts>,
    has_lookups: bool,
}

/// The last announcement of a peer.
struct Heard {
    announcement: Announcement,
    /// When it arrived. `None` if the peer's process has ended since.
    at_us: Option<u64>,
}

impl Announcements {
    /// A peer has made a new connection. It may have restarted with other settings.
    pub(crate) fn on_program(&mut self, from: NodeId, program: &Program) {
        self.heard.remove(&from);
        self.ports.remove(&from);
        if Feature::Announcements.is_in(program.format_level) {
            self.receivers.insert(from, program.format_level);
        } else {
            self.receivers.remove(&from);
        }
        self.send_soon();
    }

    pub(crate) fn on_peer_up(&mut self, peer: NodeId, now_us: u64) {
        self.connected_us.insert(peer, now_us);
        self.send_soon();
    }

    /// Repeats the announcement at the next tick, for a new connection.
    pub(crate) fn send_soon(&mut self) {
        self.sent_us = None;
    }

    pub(crate) fn on_announcement(&mut self, from: NodeId, announcement: Announcement, now_us: u64) {
        self.has_lookups |= announcement.has_lookups;
        self.heard.insert(from, Heard { announcement, at_us: Some(now_us) });
    }

    pub(crate) fn on_ports(&mut self, from: NodeId, ports: FurtherPorts) {
        self.ports.insert(from, ports);
    }

    pub(crate) fn on_peer_stopped(&mut self, peer: NodeId) {
        if let Some(heard) = self.heard.get_mut(&peer) {
            heard.at_us = None;
        }
    }

    /// Returns whether a peer has announced that it lacks its engine or a leader.
    pub(crate) fn is_starting(&self, peer: NodeId) -> bool {
        self.heard.get(&peer).is_some_and(|heard| !heard.announcement.is_serving)
    }

    /// Returns whether a peer has stopped announcing. A peer of an older version never begins.
    fn is_silent(&self, peer: NodeId, now_us: u64) -> bool {
        let is_recent = |at_us: u64| now_us.saturating_sub(at_us) <= SILENCE_US_MAX;
        self.heard.get(&peer).is_some_and(|heard| !heard.at_us.is_some_and(is_recent))
    }

    /// Returns whether this node is about to learn more about the master: from the leader if it
    /// knows one, and otherwise from its first live peers.
    fn expects_news(&self, leader: Option<NodeId>, live_peers: &[NodeId], now_us: u64) -> bool {
        let is_new = |peer: &NodeId| {
            self.connected_us.get(peer).is_some_and(|at_us| now_us.saturating_sub(*at_us) < FIRST_NEWS_US_MAX)
        };
        match leader {
            Some(leader) => is_new(&leader) && !self.heard.contains_key(&leader),
            None => !live_peers.is_empty() && live_peers.iter().all(is_new),
        }
    }

    /// Announces this node's listener to the peers if that is due.
    pub(crate) fn announce(
        &mut self,
        node: &NodeState,
        address: Option<Advertised>,
        ports: FurtherPorts,
        has_lookups: bool,
        out: &mut Vec<Action>,
    ) {
        let is_serving = node.reaches_leader() && node.component.is_some();
        let now_us = node.now.mono_us;
        self.has_lookups |= has_lookups;
        self.own_ports = ports;
        self.listening.clone_from(&address);
        let address = address.filter(|_| node.lifecycle.wants_clients(node.now));
        let own = Announcement { address, is_serving, has_lookups: self.has_lookups };
        if own == self.own && self.sent_us.is_some_and(|sent_us| now_us - sent_us < ANNOUNCE_EVERY_US) {
            return;
        }
        for (to, level) in self.receivers.iter().filter(|(to, _)| node.connected_peers.contains(to)) {
            if Feature::FurtherPorts.is_in(*level) && !self.own_ports.is_empty() {
                out.push(Action::SendPeer { to: *to, message: PeerMessage::Ports(self.own_ports.clone()) });
            }
            let address = own.address.clone().filter(|it| *it != Advertised::NO_PORT || Feature::NoPort.is_in(*level));
            out.push(Action::SendPeer { to: *to, message: PeerMessage::Listener(Announcement { address, ..own }) });
        }
        self.own = own;
        self.sent_us = Some(now_us);
    }

    fn is_live(&self, node: &NodeState, id: NodeId) -> bool {
        let is_heard = || node.connected_peers.contains(&id) && !self.is_silent(id, node.now.mono_us);
        id == node.raft.id() || is_heard()
    }

    pub(crate) fn live_voters(&self, node: &NodeState) -> impl Iterator<Item = NodeId> {
        node.raft.membership().voters.iter().copied().filter(|voter| self.is_live(node, *voter))
    }

    /// Whether a majority of the voters is live without this node, and shows by its listeners that it stays.
    pub(crate) fn has_quorum_that_stays(&self, node: &NodeState) -> bool {
        let stays = |id: &NodeId| self.heard.get(id).is_some_and(|heard| heard.announcement.address.is_some());
        2 * self.live_voters(node).filter(stays).count() > node.raft.membership().voters.len()
    }

    /// The Redis listeners of the cluster, as this node sees them now.
    pub(crate) fn listeners(&self, node: &NodeState) -> Listeners {
        let me = node.raft.id();
        let own_address = &node.own_address.address;
        let peers = node.control.directory.iter().filter(|(id, _)| *id != me && self.is_live(node, *id));
        let peers = peers.filter_map(|(id, entry)| Some((id, &entry.address, &self.heard.get(&id)?.announcement)));
        let mut live = Vec::new();
        let mut serving = BTreeSet::new();
        let own = Announcement { address: self.listening.clone(), ..self.own };
        let stays = |id: &NodeId| *id != me || self.own.address.is_some();
        for (id, address, announcement) in peers.chain([(me, own_address, &own)]) {
            let Some(advertised) = &announcement.address else { continue };
            let Some(endpoint) = endpoint(advertised, address, own_address) else { continue };
            live.push(Listener { node: id.0, endpoint });
            serving.extend(announcement.is_serving.then_some(id));
        }
        live.sort_unstable_by_key(|listener| listener.node);
        let has_majority = 2 * self.live_voters(node).count() > node.raft.membership().voters.len();
        let choices = [node.raft.leader().filter(stays), serving.into_iter().find(stays), has_majority.then_some(me)];
        let master = choices.into_iter().flatten().map(|id| id.0).find(|id| live.iter().any(|it| it.node == *id));
        let live_peers: Vec<NodeId> =
            node.connected_peers.iter().copied().filter(|peer| self.is_live(node, *peer)).collect();
        let master = master.filter(|_| !self.expects_news(node.raft.leader(), &live_peers, node.now.mono_us));
        Listeners { live, master, has_leader: node.reaches_leader(), has_lookups: self.has_lookups }
    }

    /// The further ports of the members' listeners, whether they are live or not.
    pub(crate) fn further_ports(&self, node: &NodeState) -> BTreeMap<(u64, Port), Endpoint> {
        let own_address = &node.own_address.address;
        let peers = node.control.directory.iter();
        let peers = peers.filter_map(|(id, entry)| Some((id, &entry.address, self.ports.get(&id)?)));
        let mut found = BTreeMap::new();
        for (id, address, ports) in peers.chain([(node.raft.id(), own_address, &self.own_ports)]) {
            for (port, advertised) in ports {
                found.extend(endpoint(advertised, address, own_address).map(|at| ((id.0, *port), at)));
            }
        }
        found
    }

    /// Returns whether a node has a listener. Announcements before `since_us` do not count.
    pub(crate) fn presence_of(&self, node: &NodeState, id: NodeId, since_us: u64) -> Presence {
        let announcement = match self.heard.get(&id) {
            _ if id == node.raft.id() => &self.own,
            None => return Presence::Unannounced,
            Some(heard) if heard.at_us < Some(since_us) || self.is_silent(id, node.now.mono_us) => {
                return Presence::Gone;
            }
            Some(heard) => &heard.announcement,
        };
        if announcement.address.is_some() { Presence::Live } else { Presence::Unannounced }
    }
}

/// Whether a node has a Redis listener.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Presence {
    Live,
    /// Its process has ended or is silent.
    Gone,
    /// It has not announced one, but may be about to.
    Unannounced,
}

/// Returns where the clients of the member at `own` reach the listener of the member at `member`.
/// `None` if that listener has no port, or is on the loopback address of another machine.
fn endpoint(advertised: &Advertised, member: &str, own: &str) -> Option<Endpoint> {
    match advertised {
        &Advertised::NO_PORT => None,
        Advertised::At(endpoint) => Some(endpoint.clone()),
        Advertised::Port(port) => Some(Endpoint { host: host(member).to_owned(), port: *port }),
        Advertised::Loopback(endpoint) => {
            let is_loopback = |host: &str| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
            (host(member) == host(own) || is_loopback(host(member))).then(|| endpoint.clone())
        }
    }
}

/// Returns the host of a member's address, without brackets.
fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_address_is_one_that_the_clients_of_the_asked_node_can_reach() {
        let found = |listener: &str, member, own| {
            let advertised = Advertised::of_listener(listener.parse().expect("an address"));
            endpoint(&advertised, member, own).map_or_else(String::new, |endpoint| endpoint.to_string())
        };
        assert_eq!(found("0.0.0.0:6379", "db2:4410", "db1:4410"), "db2:6379");
        assert_eq!(found("[::]:6379", "[2001:db8::2]:4410", "db1:4410"), "[2001:db8::2]:6379");
        assert_eq!(found("192.0.2.2:6379", "db2:4410", "db1:4410"), "192.0.2.2:6379");
        assert_eq!(found("127.0.0.1:6380", "db1:4411", "db1:4410"), "127.0.0.1:6380");
        assert_eq!(found("127.0.0.1:6380", "127.0.0.2:4410", "localhost:4410"), "127.0.0.1:6380");
        assert_eq!(found("127.0.0.1:6379", "db2:4410", "db1:4410"), "", "the loopback address of another machine");
    }

    #[test]
    fn a_peer_is_silent_after_its_end_or_a_pause_until_it_announces_itself_again() {
        let mut state = Announcements::default();
        let peer = NodeId(2);
        assert!(!state.is_silent(peer, u64::MAX), "it may run an older version");
        state.on_announcement(peer, Announcement::default(), 10);
        assert!(!state.is_silent(peer, 10 + SILENCE_US_MAX) && state.is_silent(peer, 11 + SILENCE_US_MAX));
        state.on_peer_stopped(peer);
        assert!(state.is_silent(peer, 10));
        state.on_announcement(peer, Announcement::default(), 20);
        assert!(!state.is_silent(peer, 20));
    }

    #[test]
    fn a_node_that_has_just_met_its_peers_waits_for_news_of_the_master() {
        let mut state = Announcements::default();
        let (leader, follower) = (NodeId(2), NodeId(3));
        assert!(!state.expects_news(None, &[], 0), "a node that is alone hears nothing");
        state.on_peer_up(follower, 0);
        state.on_announcement(follower, Announcement::default(), 1);
        assert!(state.expects_news(None, &[follower], 1), "the leader may connect next");
        state.on_peer_up(leader, FIRST_NEWS_US_MAX);
        let (peers, now_us) = ([leader, follower], FIRST_NEWS_US_MAX + 1);
        assert!(!state.expects_news(None, &peers, now_us), "a peer that returns changes nothing in an election");
        assert!(state.expects_news(Some(leader), &peers, now_us));
        assert!(!state.expects_news(Some(leader), &peers, 2 * FIRST_NEWS_US_MAX), "it may run an older version");
        state.on_announcement(leader, Announcement::default(), now_us);
        assert!(!state.expects_news(Some(leader), &peers, now_us));
    }

    #[test]
    fn a_peer_of_an_older_version_gets_no_announcements_and_loses_its_address() {
        let mut state = Announcements::default();
        let program = |format_level| Program { version: String::new(), format_level };
        state.on_program(NodeId(2), &program(Feature::Announcements.level()));
        state.on_announcement(NodeId(2), Announcement::default(), 0);
        assert!(state.receivers.contains_key(&NodeId(2)));
        state.on_program(NodeId(2), &program(Feature::Announcements.level() - 1));
        assert!(state.receivers.is_empty() && state.heard.is_empty());
    }
}
