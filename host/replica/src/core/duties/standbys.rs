//! Measures how far the standbys lag, chooses their relay, and takes the orders that promote them.
//!
//! At every tick, the leader notes its commit index. A standby that has stored the log up to such a
//! mark has every write that was acknowledged before the time of the mark. The leader tells all
//! nodes the results, so that they outlast it.

use super::lineage::Lineage;
use crate::action::{Action, StopReason};
use crate::core::node::NodeState;
use crate::event::Now;
use crate::relay::{RelayReceiver, RelayRoute};
use outboard_raft::{Index, NodeId, Position};
use outboard_wire::audit::Actor;
use outboard_wire::client::Response;
use outboard_wire::peer::PeerMessage;
use outboard_wire::standby::{HistoryOrder, Lag, RegionMember, StandbyNews, StandbyReport};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// For how long news count as current, in microseconds. They are sent every second.
const NEWS_US_MAX: u64 = 2_500_000;
/// Maximum number of marks. Beyond it, every second one of the older half is dropped.
const MARKS_MAX: usize = 256;

/// What this node knows about the standbys.
#[derive(Default)]
pub(crate) struct Standbys {
    /// The commit index of this leader at earlier times, oldest first.
    marks: Vec<Mark>,
    lags: BTreeMap<NodeId, Lag>,
    reaches: BTreeMap<NodeId, Reach>,
    /// When a leader last told the lags.
    told_us: Option<u64>,
    /// The log's time at the last applied entry, in milliseconds since 1970.
    pub(crate) applied_ms: u64,
    pub(crate) relay: RelayReceiver,
    /// The order that this node has accepted. It ends at its next tick.
    pub(crate) order: Option<StopReason>,
}

#[derive(Copy, Clone)]
struct Mark {
    commit: Index,
    at_us: u64,
}

/// The other standbys to which a standby was connected at some time.
struct Reach {
    peers: BTreeSet<NodeId>,
    at_us: u64,
}

impl Standbys {
    pub(crate) fn new(applied_ms: u64) -> Standbys {
        Standbys { applied_ms, ..Standbys::default() }
    }

    pub(crate) fn on_tick(&mut self, node: &NodeState) {
        let directory = &node.control.directory;
        self.lags.retain(|id, _| directory.is_standby(*id));
        self.reaches.retain(|id, _| directory.is_standby(*id));

        // A new leader does not know at once how far its predecessors have committed.
        let knows_commit = node.is_leader() && node.raft.term_at(node.raft.commit()) == Some(node.raft.term());
        if !knows_commit || directory.standbys().next().is_none() {
            return self.marks.clear();
        }

        let Now { mono_us: now_us, wall_ms } = node.now;
        self.add_mark(Mark { commit: node.raft.commit(), at_us: now_us });
        self.told_us = Some(now_us);
        for peer in node.raft.progress().into_iter().filter(|peer| directory.is_standby(peer.id)) {
            let reached = self.marks.iter().rfind(|mark| mark.commit <= peer.matched);
            let measured_ms = reached.map(|mark| (now_us - mark.at_us).div_ceil(1_000));
            let known_ms = self.lags.remove(&peer.id).map(|lag| wall_ms.saturating_sub(lag.complete_until_ms));
            if let Some(lag_ms) = measured_ms.or(known_ms).filter(|_| !peer.suspended) {
                self.lags.insert(peer.id, Lag { complete_until_ms: wall_ms.saturating_sub(lag_ms), lag_ms });
            }
        }
    }

    fn add_mark(&mut self, mark: Mark) {
        self.marks.pop_if(|last| last.commit == mark.commit);
        self.marks.push(mark);

        if self.marks.len() > MARKS_MAX {
            let mut numbers = 0..;
            self.marks.retain(|_| numbers.next().is_some_and(|it: usize| it.is_multiple_of(2) || it >= MARKS_MAX / 2));
        }
    }

    pub(crate) fn send_news(&self, node: &NodeState, out: &mut Vec<Action>) {
        let directory = &node.control.directory;
        let news = if !self.marks.is_empty() {
            StandbyNews::Lags(self.lags.iter().map(|(id, lag)| (id.0, *lag)).collect())
        } else if directory.is_standby(node.raft.id()) {
            let reached = directory.standbys().filter(|id| node.connected_peers.contains(id));
            StandbyNews::Reaches(reached.map(|id| id.0).collect())
        } else {
            return;
        };

        let send = |to: &NodeId| Action::SendPeer { to: *to, message: PeerMessage::Standby(news.clone()) };
        out.extend(node.connected_peers.iter().map(send));
    }

    pub(crate) fn on_news(&mut self, node: &NodeState, from: NodeId, news: StandbyNews) {
        let at_us = node.now.mono_us;
        match news {
            StandbyNews::Lags(lags) if node.raft.leader() == Some(from) => {
                self.lags = lags.into_iter().map(|(id, lag)| (NodeId(id), lag)).collect();
                self.told_us = Some(at_us);
            }
            StandbyNews::Lags(_) => {}
            StandbyNews::Reaches(peers) => {
                self.reaches.insert(from, Reach { peers: peers.into_iter().map(NodeId).collect(), at_us });
            }
        }
    }

    /// The way on which this leader sends entries to the standbys, if one of them can serve others.
    pub(crate) fn relay_route(&self, node: &NodeState) -> Option<RelayRoute> {
        let is_usable = |(id, reach): &(&NodeId, &Reach)| {
            let is_current = node.now.mono_us - reach.at_us <= NEWS_US_MAX;
            is_current && !reach.peers.is_empty() && node.progress_of(**id).is_some_and(|peer| peer.is_live)
        };
        let (via, reach) = self.reaches.iter().filter(is_usable).max_by_key(|(_, reach)| reach.peers.len())?;

        // During a switch, a standby has a vote before the directory says so.
        let mut to = reach.peers.clone();
        to.insert(*via);
        to.retain(|id| !node.raft.membership().is_voter(*id));
        Some(RelayRoute { via: *via, to })
    }

    fn has_leader(&self, node: &NodeState) -> bool {
        // A learner keeps the name of its leader until another one calls.
        let is_standby = node.control.directory.is_standby(node.raft.id());
        let is_told = self.told_us.is_some_and(|at_us| node.now.mono_us - at_us <= NEWS_US_MAX);
        if is_standby && self.told_us.is_some() { is_told } else { node.reaches_leader() }
    }

    fn lag_of(&self, node: &NodeState, standby: NodeId) -> Option<Lag> {
        let told = self.lags.get(&standby).copied();
        if self.has_leader(node) || !node.control.directory.is_standby(standby) {
            return told;
        }

        // A standby that has restarted without a leader knows only the time of its last entry.
        let own_ms = Some(self.applied_ms).filter(|applied_ms| standby == node.raft.id() && *applied_ms > 0);
        let complete_until_ms = told.map(|lag| lag.complete_until_ms).or(own_ms)?;
        Some(Lag { complete_until_ms, lag_ms: node.now.wall_ms.saturating_sub(complete_until_ms) })
    }

    pub(crate) fn report(&self, node: &NodeState, lineage: &Lineage) -> StandbyReport {
        let directory = &node.control.directory;
        let members = directory.iter().map(|(id, listed)| RegionMember {
            node: id.0,
            name: listed.name.clone(),
            address: listed.address.clone(),
            is_standby: directory.is_standby(id),
            lag_ms: self.lag_of(node, id).map(|lag| lag.lag_ms),
            complete_until_ms: self.lag_of(node, id).map(|lag| lag.complete_until_ms),
        });

        StandbyReport {
            node: node.raft.id().0,
            incarnation: lineage.incarnation(),
            is_superseded: lineage.is_superseded(),
            has_leader: self.has_leader(node),
            is_voter: node.raft.membership().is_voter(node.raft.id()),
            has_data: has_data(node),
            term: node.raft.term().0,
            last: node.raft.last().into(),
            members: members.collect(),
        }
    }

    /// Accepts an order of an admin, unless it does not fit this node any more.
    pub(crate) fn on_order(
        &mut self,
        node: &NodeState,
        lineage: &Lineage,
        order: HistoryOrder,
        actor: Option<Arc<Actor>>,
    ) -> Response {
        let refusal = match &order {
            _ if self.order.is_some() => Some("is restarting after an earlier order"),
            _ if self.has_leader(node) && !lineage.is_superseded() => Some("has a leader"),
            HistoryOrder::Promote(_) if !node.control.directory.is_standby(node.raft.id()) || !has_data(node) => {
                Some("is not a standby with the cluster's data")
            }
            HistoryOrder::Promote(it) => {
                let last = Position::from(it.last);
                let is_same_log = node.raft.last() == last && node.raft.durable() == last.index;
                let is_later = it.first.index > last.index.0 && it.first.term > node.raft.term().0;
                let fits = is_same_log && is_later && it.incarnation > lineage.incarnation();
                (!fits || !it.voters.contains(&node.raft.id().0)).then_some("has changed since the plan was made")
            }
            HistoryOrder::Rejoin(it) => (it.incarnation <= lineage.incarnation()).then_some("has rejoined already"),
        };

        if let Some(refusal) = refusal {
            return Response::ChangeRefused { reason: format!("{} {refusal}", node.name), can_be_forced: false };
        }
        self.order = Some(StopReason::Ordered { order, actor });
        Response::Done
    }
}

fn has_data(node: &NodeState) -> bool {
    !node.raft.is_suspended() && node.component.is_some()
}
