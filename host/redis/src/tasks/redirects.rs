//! Carries invalidations to connections on other nodes (CLIENT TRACKING … REDIRECT).
//!
//! Invariant: no invalidation is lost unnoticed. If the node of the target does not take one in time,
//! the tracker is closed, so that it fills no cache any more, and the target is told to empty its
//! cache as soon as that is possible. If the node of the tracker falls silent, the node of the target
//! tells it the same.

use super::sender::Sender;
use crate::access::user::UserId;
use crate::connection::control::Pushed;
use crate::features::redirects::{Batch, Route};
use crate::features::subscriptions::message::Message;
use crate::state::clients::Clients;
use crate::state::peers::{PeerReply, PeerRequest, decode, encode};
use crate::worker::Worker;
use crate::worker::connections::ConnectionRef;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::spawn_local;
use tokio::time::sleep;

/// Time for which invalidations are sent again before their trackers are closed.
const PATIENCE: Duration = Duration::from_secs(2);
/// Pause between two attempts, and between two checks whether the other nodes are connected.
const PAUSE: Duration = Duration::from_millis(100);
const UNREACHABLE: &str = "the node that gets its invalidations does not answer";

// ---- On the node of the tracker

/// Sends the invalidations of all threads. A slow node delays those for no other.
pub(crate) async fn forward_invalidations(worker: Rc<Worker>) -> Infallible {
    loop {
        for node in worker.listener.shared.redirects.until_unserved().await {
            spawn_local(forward(worker.clone(), node));
        }
    }
}

async fn forward(worker: Rc<Worker>, node: u64) {
    let redirects = &worker.listener.shared.redirects;
    let mut has_failed = false;
    while let Some(batch) = redirects.take(node) {
        // The number of invalidations on each route.
        let counts: Vec<(Route, usize)> = batch.iter().map(|(route, all)| (*route, all.len())).collect();
        let broken = send(&worker, node, batch, if has_failed { Duration::ZERO } else { PATIENCE }).await;
        has_failed = broken.is_none();
        let is_member = has_failed && worker.listener.backend.peers().is_some_and(|peers| peers.contains_key(&node));
        let mut sender = Sender::new(&worker);
        for (route, count) in counts {
            if broken.as_ref().is_none_or(|broken| broken.binary_search(&route).is_ok()) {
                report_broken(&worker, &mut sender, route, count).await;
            }
            if has_failed && let Some(tracker) = tracker_of(&worker, route) {
                tracker.lock().dismiss(UNREACHABLE, &worker.listener.accounts);
            }
            if is_member {
                redirects.add(node, route, None);
            }
        }
    }
}

/// Returns the routes whose targets do not exist, or `None` if the node does not answer. An
/// invalidation may arrive twice, which does no harm.
async fn send(worker: &Worker, node: u64, batch: Batch, patience: Duration) -> Option<Vec<Route>> {
    let request = encode(&PeerRequest::Invalidate(batch));
    let deadline = Instant::now() + patience;
    loop {
        let reply = worker.listener.backend.ask_peer(node, request.clone()).await;
        if let Some(PeerReply::Broken(routes)) = reply.and_then(|reply| decode(&reply)) {
            return Some(routes);
        }
        sleep(PAUSE).await;
        if Instant::now() >= deadline {
            return None;
        }
    }
}

/// Tells a tracker once for each of its invalidations that the target has not got it.
async fn report_broken(worker: &Worker, sender: &mut Sender<'_>, route: Route, count: usize) {
    let push = || match tracker_of(worker, route) {
        Some(tracker) => tracker.lock().push_broken_redirect(route.target, &worker.listener.accounts),
        None => Pushed::Done(None),
    };
    for _ in 0..count {
        while !sender.try_push(push).await {}
    }
}

/// Returns the tracker if it still redirects to that target.
fn tracker_of(worker: &Worker, route: Route) -> Option<ConnectionRef> {
    let tracker = worker.clients.with_id(route.tracker)?;
    let target = tracker.lock().session().tracking?.redirect?;
    (target == route.target).then_some(tracker)
}

// ---- On the node of the target

/// Records that a connection gets invalidations from a node. Returns false if it does not exist.
pub(super) fn add_target(worker: &Worker, node: u64, id: u64, only_user: Option<UserId>) -> bool {
    let redirects = &worker.listener.shared.redirects;
    if worker.target(id, only_user).is_some() {
        let connected_at = worker.listener.backend.peers().and_then(|peers| *peers.get(&node)?);
        redirects.add_target(node, connected_at, id);
    }
    // Its own thread may have removed it just before that.
    let exists = worker.clients.has(id);
    if !exists {
        redirects.remove_target(id);
    }
    exists
}

/// Hands invalidations to their targets. Returns the routes whose targets do not exist, in order.
pub(super) async fn deliver(worker: &Worker, batch: Batch) -> Vec<Route> {
    let mut sender = Sender::new(worker);
    let mut broken = Vec::new();
    for (route, invalidations) in batch {
        let Some(target) = worker.target(route.target, route.only_user) else {
            broken.push(route);
            continue;
        };
        for keys in invalidations {
            let keys = keys.map(|keys| Message::encoded(&worker.listener.shared.long_messages, keys));
            let push = || target.lock().push_invalidation(keys.as_ref(), &worker.listener.accounts);
            while !sender.try_push(push).await {}
        }
    }
    broken
}

/// Tells the targets to empty their caches when the node of their trackers leaves or returns. One
/// thread does this for all.
pub(crate) async fn watch_trackers(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    let redirects = &listener.shared.redirects;
    loop {
        sleep(PAUSE).await;
        if !redirects.has_targets() {
            continue;
        }
        let peers = listener.backend.peers().unwrap_or_default();
        let mut sender = Sender::new(&worker);
        for id in redirects.targets_in_doubt(|node| *peers.get(&node)?) {
            let Some(target) = worker.clients.with_id(id) else { continue };
            while !sender.try_push(|| target.lock().push_invalidation(None, &listener.accounts)).await {}
        }
    }
}
