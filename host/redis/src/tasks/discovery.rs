//! Tells clients when they should use another node.
//!
//! The node decides which member is the master (`Listeners`). When that changes, subscribers get
//! the message `+switch-master`. Most Sentinel clients look for the master only when they connect,
//! so a node that stays without a leader closes its connections once. It does so only if some
//! client of the cluster has asked which node to use, because other clients would just come back.

use super::sender::Sender;
use crate::features::discovery::Outage;
use crate::features::subscriptions::Topic;
use crate::state::log_throttle::LogTopic;
use crate::worker::Worker;
use outboard_wire::gateway::NodeSummary;
use outboard_wire::listeners::Endpoint;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The channel on which a Sentinel reports a new master.
const SWITCH_MASTER: &[u8] = b"+switch-master";
/// Interval at which the listener looks for a new master.
const CHECK_EVERY: Duration = Duration::from_millis(50);

/// Tells the clients of this thread when they should use another node.
pub(crate) async fn follow_master(worker: Rc<Worker>) -> Infallible {
    let mut master: Option<Endpoint> = None;
    let mut outage = Outage::None;
    loop {
        let NodeSummary { node, listeners, .. } = worker.listener.backend.summary();
        // The master during an election is temporary, so subscribers don't hear of it.
        if let Some(new) = listeners.master().filter(|_| listeners.has_leader).map(|master| &master.endpoint)
            && master.as_ref() != Some(new)
            && let Some(old) = master.replace(new.clone())
        {
            announce_switch(&worker, &old, new).await;
        }
        if outage.sends_clients_away(&listeners, node, Instant::now()) {
            close_connections(&worker);
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

async fn announce_switch(worker: &Worker, old: &Endpoint, new: &Endpoint) {
    let asked = worker.listener.shared.asked_names.all();
    // Without Sentinel clients, the subscribers of `*` are applications that don't expect this.
    if asked.is_empty() && worker.listener.subscriptions.subscribers(Topic::Channel, SWITCH_MASTER) == 0 {
        return;
    }
    let mut sender = Sender::new(worker);
    for name in worker.listener.options.master_names.iter().chain(&asked).collect::<BTreeSet<_>>() {
        let text = format!("{name} {} {} {} {}", old.host, old.port, new.host, new.port);
        sender.publish(u64::MAX, SWITCH_MASTER, text.as_bytes()).await;
    }
}

fn close_connections(worker: &Worker) {
    for connection in worker.connections() {
        let mut connection = connection.lock();
        // After READONLY, the local data is what the client wants.
        if !connection.session().read_only {
            connection.disconnect(
                LogTopic::Moved,
                "this node has no leader, and the client may find another",
                &worker.listener,
            );
        }
    }
}
