//! Tells clients when they should use another node.
//!
//! The node decides which member is the master (`Listeners`). When that changes, subscribers get
//! the events of a Sentinel. A client that was told a master that turns out to be wrong, and has
//! subscribed on the same connection, gets a `+switch-master` of its own: Jedis never asks again.
//!
//! Most Sentinel clients look for the master only when they connect, so a node that stays without
//! a leader closes its connections once. It does so only if some client of the cluster has asked
//! which node to use, because other clients would just come back.
//!
//! A node that has withdrawn because of its disk does the same, and forwards the commands of the
//! clients that stay. It has no messages or invalidations, so it keeps no client that expects any.

use super::sender::Sender;
use crate::features::discovery::{Answer, Outage, replicas_of, seen_from};
use crate::features::sentinel_events::{Event, MasterHistory};
use crate::features::subscriptions::{Audience, Topic};
use crate::state::log_throttle::LogTopic;
use crate::worker::Worker;
use bytes::Bytes;
use outboard_wire::gateway::NodeSummary;
use outboard_wire::listeners::{Endpoint, Port};
use std::collections::{BTreeSet, VecDeque};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// Interval at which the listener looks for a new master.
const CHECK_EVERY: Duration = Duration::from_millis(50);
/// Time for the commands of a client that a withdrawn node sends away. The reply to a pop has the
/// only copy of its element.
const LAST_REPLIES_TIME: Duration = Duration::from_secs(1);
const SICK: &str = "the disk of this node is sick, and others serve";

/// Tells the clients of this thread when they should use another node.
pub(crate) async fn follow_master(worker: Rc<Worker>) -> Infallible {
    let mut histories = [Port::Redis, Port::ForwardedRedis].map(|port| (port, MasterHistory::default()));
    let mut outage = Outage::None;
    let (mut was_withdrawn, mut was_stuck) = (false, false);
    let mut leaving = VecDeque::new();
    worker.listener.backend.until_started().await;
    loop {
        for (port, history) in &mut histories {
            report(&worker, *port, history).await;
        }
        let NodeSummary { node, listeners, is_withdrawn, is_hung, .. } = worker.listener.backend.summary();
        if outage.sends_clients_away(&listeners, node, Instant::now()) {
            close_connections(&worker);
        }
        if is_withdrawn {
            let dismissed = withdraw(&worker, !was_withdrawn && listeners.has_lookups, !was_stuck && is_hung);
            leaving.extend(dismissed.into_iter().map(|id| (id, Instant::now())));
        }
        while let Some((id, _)) = leaving.pop_front_if(|(_, since)| since.elapsed() >= LAST_REPLIES_TIME) {
            if let Some(connection) = worker.connection(id).filter(|it| it.lock().awaits_reply()) {
                connection.lock().disconnect(LogTopic::Moved, SICK, &worker.listener.accounts);
            }
        }
        (was_withdrawn, was_stuck) = (is_withdrawn, is_withdrawn && is_hung);
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

/// Sends events and corrections to the clients that are sent to this port of the master.
async fn report(worker: &Worker, port: Port, history: &mut MasterHistory) {
    let summary = seen_from(port, worker.listener.backend.summary());
    let (master, has_leader) = (summary.listeners.master().map(|it| &it.endpoint), summary.listeners.has_leader);
    let mut events = history.on_master(master, has_leader, summary.voters / 2 + 1);
    if let Some(master) = master.filter(|_| has_leader) {
        let replicas = replicas_of(&summary.listeners, &worker.listener.options).into_iter();
        events.extend(history.on_replicas(master, replicas.map(|replica| replica.endpoint.clone()).collect()));
    }
    let mut corrections = master.filter(|_| has_leader).map_or_else(Vec::new, |it| take_corrections(worker, port, it));
    let mut sender = Sender::new(worker);
    for event in &events {
        if matches!(event, Event::Switch { .. }) {
            // Their clients get this event.
            corrections.clear();
        }
        broadcast(worker, &mut sender, port, event).await;
    }
    for (id, name, event) in corrections {
        send(&mut sender, id, &subscriptions(worker, id, event.channel()), &event, &name).await;
    }
}

/// Returns the ID, the master name and the event for each subscriber that was told another master.
fn take_corrections(worker: &Worker, port: Port, master: &Endpoint) -> Vec<(u64, String, Event)> {
    let is_due =
        |id, answer: &Answer| answer.master != *master && !subscriptions(worker, id, Event::SWITCH_MASTER).is_empty();
    let due = worker.listener.recipients.answers.take(port, Instant::now(), is_due).into_iter();
    due.map(|(id, answer)| (id, answer.name, Event::Switch { old: answer.master, new: master.clone() })).collect()
}

async fn broadcast(worker: &Worker, sender: &mut Sender<'_>, port: Port, event: &Event) {
    let (listener, channel) = (&worker.listener, event.channel());
    let [names, names_of_guests]: [BTreeSet<String>; 2] = [false, true].map(|of_guests| {
        listener.options.master_names.iter().cloned().chain(listener.shared.asked_names(of_guests).all()).collect()
    });
    let port_of = |id| worker.connection(id).map(|connection| connection.lock().session().discovery.port);
    // Without Sentinel clients on a Redis port, its subscribers of `*` are applications that don't
    // expect this.
    if listener.shared.asked_names(false).has_any_of_redis_port()
        || listener.recipients.subscriptions.subscribers(Topic::Channel, channel) > 0
    {
        for name in &names {
            let (text, is_meant) = (event.text(name), |id| port_of(id) == Some(port));
            sender.send_to_some(u64::MAX, channel, text.as_bytes(), Audience::All, is_meant).await;
        }
    }
    for connection in worker.connections() {
        let (id, own, is_guest) = {
            let connection = connection.lock();
            let session = connection.session();
            (connection.connection_info().id, session.discovery.port, session.is_guest(&listener.options))
        };
        if own.is_sentinel() && own.for_data() == port {
            for name in if is_guest { &names_of_guests } else { &names } {
                send(sender, id, &subscriptions(worker, id, channel), event, name).await;
            }
        }
        sender.end_long_turn().await;
    }
}

/// Returns the subscriptions with which a connection gets a channel. On a Redis port, only that to
/// the channel itself counts.
fn subscriptions(worker: &Worker, id: u64, channel: &'static [u8]) -> Vec<(Topic, Bytes)> {
    if worker.listener.recipients.subscriptions.next_subscriber(Topic::Channel, channel, id, u64::MAX) == Some(id) {
        return vec![(Topic::Channel, Bytes::from_static(channel))];
    }
    worker.connection(id).map_or_else(Vec::new, |it| it.lock().session().discovery.events.fitting(channel))
}

/// Sends an event to one connection, once for each of these subscriptions.
async fn send(sender: &mut Sender<'_>, id: u64, subscriptions: &[(Topic, Bytes)], event: &Event, name: &str) {
    for (topic, pattern) in subscriptions {
        let head: &[&[u8]] = if *topic == Topic::Pattern { &[b"pmessage", pattern] } else { &[b"message"] };
        sender.send_to(id, head, event.channel(), event.text(name).as_bytes()).await;
    }
}

/// Begins to close the connections that depend on this node's own tables, and returns their IDs.
/// `closes_busy` includes those whose commands may be stuck behind the disk.
fn withdraw(worker: &Worker, closes_all: bool, closes_busy: bool) -> Vec<u64> {
    let mut dismissed = Vec::new();
    for connection in worker.connections() {
        let mut connection = connection.lock();
        let session = connection.session();
        let follows_changes = session.subscribed.count() > 0 || session.tracking.is_some();
        let has_to_go = closes_all || follows_changes || closes_busy && connection.awaits_reply();
        if has_to_go && !session.discovery.port.is_sentinel() && connection.dismiss(SICK, &worker.listener.accounts) {
            dismissed.push(connection.connection_info().id);
        }
    }
    dismissed
}

fn close_connections(worker: &Worker) {
    for connection in worker.connections() {
        let mut connection = connection.lock();
        // After READONLY, the local data is what the client wants.
        if !connection.session().read_only {
            connection.disconnect(
                LogTopic::Moved,
                "this node has no leader, and the client may find another",
                &worker.listener.accounts,
            );
        }
    }
}
