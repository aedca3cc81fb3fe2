//! Checks that there are never two clusters. A stray is an old copy in which its node is the only
//! voter, so it can elect itself and begin a history of its own.
//!
//! A stray has one client, which writes all the time. It must get no acknowledgement while the stray
//! can reach a node that has the later members: they both run, one of them calls the address of the
//! other, and the network loses nothing. That holds from the start of the stray, and from a moment
//! after the end of a partition. A stray that has acknowledged a write must save its data when it
//! gives way.
//!
//! The other clients and the checks of the one history leave a stray alone. So if a node of the
//! cluster takes anything from it, those checks fail.

use crate::checks::{Checked, violation};
use crate::clients::{Purpose, Ticket, command};
use crate::history::Kind;
use crate::mutation::Mutation;
use crate::old_copies::is_only_voter;
use crate::plan::MILLI;
use crate::simulation::{Simulation, Step};
use outboard_raft::{NodeId, RoleKind};
use outboard_wire::client::{Consistency, Response};
use outboard_wire::peer::PeerMessage;
use outboard_wire::standby::Rejoining;
use std::collections::BTreeMap;

/// Interval at which the client writes and the network is looked at, in microseconds. No pause and no
/// partition is shorter.
const WATCH_US: u64 = 40 * MILLI;
/// Time in which a running stray must notice a node that it can reach again, in microseconds. Calls
/// and reports are each repeated once a second.
const NOTICE_US: u64 = 2_500 * MILLI;

/// The longest time from the start of a stray to its first connection, in microseconds. With the delays
/// of the network, that is the second in which every member calls.
const FIRST_CALL_US_MAX: u64 = 800 * MILLI;

/// What the simulator has seen of a stray.
#[derive(Default)]
pub(crate) struct Stray {
    /// Time at which its process started, in microseconds.
    started_us: u64,
    /// Time of the first call that this process gets, in microseconds.
    called_us: u64,
    /// The nodes with the later members that it can reach.
    reachable: BTreeMap<usize, Contact>,
    has_led: bool,
    has_acknowledged: bool,
}

/// A time without any obstacle between the stray and one process of another node.
#[derive(Copy, Clone)]
struct Contact {
    epoch: u64,
    since_us: u64,
}

impl Simulation<'_> {
    pub(crate) fn is_stray(&self, number: usize) -> bool {
        self.old_copies.returned.as_ref().is_some_and(|it| it.node == number && it.stray.is_some())
    }

    fn stray(&mut self, number: usize) -> Option<&mut Stray> {
        self.old_copies.returned.as_mut().filter(|it| it.node == number)?.stray.as_mut()
    }

    /// Begins to watch a node that has started, if it is a stray.
    pub(crate) fn watch_if_stray(&mut self, number: usize) -> Checked {
        let node = &self.nodes[number];
        let Some(returned) = self.old_copies.returned.as_mut().filter(|it| it.node == number) else { return Ok(()) };
        if returned.stray.is_none() && !node.live.as_ref().is_some_and(is_only_voter) {
            return Ok(());
        }

        self.figures.strays += u64::from(returned.stray.is_none());
        let stray = returned.stray.get_or_insert_default();
        stray.started_us = self.now;
        stray.reachable.clear();

        let epoch = node.epoch;
        let called_us = self.now + self.streams.times.below(FIRST_CALL_US_MAX);
        stray.called_us = called_us;
        for peer in (0..self.nodes.len()).filter(|peer| *peer != number) {
            self.plan_at(called_us, Step::LinkCheck { node: peer, peer: number });
            self.plan_at(called_us, Step::LinkCheck { node: number, peer });
        }
        self.on_watch_stray(number, epoch)
    }

    /// Returns whether a node is a stray that nobody has called yet.
    pub(crate) fn is_uncalled(&self, number: usize) -> bool {
        let returned = self.old_copies.returned.as_ref().filter(|it| it.node == number);
        returned.and_then(|it| it.stray.as_ref()).is_some_and(|stray| self.now < stray.called_us)
    }

    pub(crate) fn on_watch_stray(&mut self, number: usize, epoch: u64) -> Checked {
        if self.nodes[number].epoch != epoch || !self.is_stray(number) {
            return Ok(());
        }
        self.plan_in(WATCH_US, Step::WatchStray { node: number, epoch });

        let now = self.now;
        let peers = (0..self.nodes.len()).filter(|peer| *peer != number && self.can_be_told(number, *peer));
        let epochs: BTreeMap<usize, u64> = peers.map(|peer| (peer, self.nodes[peer].epoch)).collect();
        if let Some(stray) = self.stray(number) {
            stray.reachable.retain(|peer, contact| epochs.get(peer) == Some(&contact.epoch));
            for (peer, epoch) in epochs {
                stray.reachable.entry(peer).or_insert(Contact { epoch, since_us: now });
            }
        }

        if !self.tickets.values().any(|pending| matches!(pending.purpose, Purpose::Stray { .. })) {
            let request = self.request(command(Kind::Set(1).arguments("stray"), Consistency::Linearizable, None));
            self.send_request(number, request, Purpose::Stray { asked_us: now });
        }
        Ok(())
    }

    /// Returns whether a peer has the later members, and nothing keeps it from telling the stray.
    fn can_be_told(&self, stray: usize, peer: usize) -> bool {
        let (Some(returned), Some(live)) = (&self.old_copies.returned, &self.nodes[peer].live) else { return false };
        let knows_better = live.running().0.index >= returned.members_since;
        let is_called = self.dials(stray, peer) || self.dials(peer, stray);

        let both_run = [stray, peer].iter().all(|node| self.nodes[*node].paused_until <= self.now);
        let is_blocked = self.links.is_blocked(stray, peer) || self.links.is_blocked(peer, stray);
        let is_delayed = self.links.busy_until(peer, stray) > self.now + self.plan.latency_us.1;
        knows_better && is_called && both_run && !is_blocked && !is_delayed
    }

    /// Notes that the network has lost or held back a frame, which may have been the news for a stray.
    pub(crate) fn on_frame_hindered(&mut self, from: usize, to: usize) {
        if let Some(stray) = self.stray(to) {
            stray.reachable.remove(&from);
        }
    }

    /// Returns whether this frame is lost on its way to a stray, a mutation that the checks must find.
    pub(crate) fn drops_report(&self, from: usize, to: usize, frame: &[u8]) -> bool {
        let decode = || PeerMessage::decode(frame, NodeId(from as u64 + 1), NodeId(to as u64 + 1));
        self.plan.mutation == Some(Mutation::ReportsDropped)
            && self.is_stray(to)
            && matches!(decode(), Ok(PeerMessage::Lineage(_)))
    }

    /// Looks at a stray after a run of its event loop. If it follows the cluster before it has ever
    /// led, then it has no history of its own, and only lags.
    pub(crate) fn follow_stray(&mut self, number: usize) {
        let Some(returned) = self.old_copies.returned.as_mut().filter(|it| it.node == number) else { return };
        let (Some(stray), Some(live)) = (&mut returned.stray, &self.nodes[number].live) else { return };
        stray.has_led |= live.raft().role() == RoleKind::Leader;
        if !stray.has_led && !is_only_voter(live) {
            returned.stray = None;
        }
    }

    /// Checks a response at the moment at which a node sends it.
    pub(crate) fn check_stray_response(&mut self, number: usize, ticket: Ticket, response: &Response) -> Checked {
        let Some(Purpose::Stray { asked_us }) = self.tickets.get(&ticket).map(|it| it.purpose.clone()) else {
            return Ok(());
        };
        let Some(stray) = self.stray(number).filter(|_| matches!(response, Response::Reply(_))) else { return Ok(()) };
        stray.has_acknowledged = true;

        let had_time = |since_us: u64| since_us == stray.started_us || since_us + NOTICE_US <= asked_us;
        if let Some((peer, Contact { since_us, .. })) = stray.reachable.iter().find(|(_, it)| had_time(it.since_us)) {
            let what = format!("an old copy of n{} acknowledges a write", number + 1);
            return violation("two clusters", format!("{what}, but can reach n{} since {since_us} us", peer + 1));
        }
        self.figures.stray_writes += 1;
        Ok(())
    }

    /// Restarts a node that gives up its data to rejoin the cluster.
    pub(crate) fn on_rejoin(&mut self, number: usize, order: Rejoining) -> Checked {
        let id = self.nodes[number].id;
        let Some(stray) = self.stray(number) else {
            return violation("old copies", format!("{id} gives up its data, but has no history of its own"));
        };
        if stray.has_acknowledged && !order.saves_data {
            return violation("old copies", format!("{id} gives up acknowledged writes without saving them"));
        }

        self.trace.line(self.now, || format!("{id} gives way: {order:?}"));
        self.figures.rejoined += 1;
        self.nodes[number].order = Some(order);
        self.restart_without_tables(number);
        Ok(())
    }

    /// Notes that a stray has given up its log, so that it is an ordinary node that has lost its data.
    pub(crate) fn on_history_given_up(&mut self, number: usize) {
        self.nodes[number].order = None;
        if let Some(returned) = &mut self.old_copies.returned {
            returned.stray = None;
        }
    }
}
