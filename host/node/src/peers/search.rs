//! Finds peers that have moved, although their names still lead to their old addresses, or their
//! addresses are outdated in the directory.
//!
//! While a peer is missing, the node asks its connected peers where they reach the others. It also
//! finds out who listens at the *seed*, the current address of one member, if `--join` gives one. The
//! results are only places to dial: each node proves who it is with its certificate. Once they have
//! a leader, the nodes register their addresses (`own_address`).

use crate::data_dir::addresses::resolve;
use crate::peers::address::PeerAddress;
use crate::task_context::TaskContext;
use crate::threads::blocking;
use outboard_raft::NodeId;
use outboard_wire::bulk::{BulkHeader, BulkReply};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The pause before a round doubles from the first of these times to the second.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(4);
/// Time that a peer has for its answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

type Found = BTreeMap<NodeId, SocketAddr>;

/// The rounds of the search. One runs at a time.
pub(super) struct Search {
    seed: Option<String>,
    /// Its result has the reason if no member listens at the seed.
    round: JoinSet<(Found, Option<String>)>,
    since: Instant,
    pause: Duration,
    /// The number of connected peers at the last tick.
    connected: usize,
    /// The last such reason in the log.
    logged: Option<String>,
}

impl Search {
    pub(super) fn new(seed: Option<String>) -> Search {
        Search { seed, round: JoinSet::new(), since: Instant::now(), pause: PAUSE_MIN, connected: 0, logged: None }
    }

    /// Begins a round if one is due. Call it several times a second.
    pub(super) fn on_tick(
        &mut self,
        context: &TaskContext,
        peers: &BTreeMap<NodeId, PeerAddress>,
        reached: &Found,
        now: Instant,
    ) {
        // A peer that has just connected may know more than the others.
        if reached.len() > std::mem::replace(&mut self.connected, reached.len()) {
            self.pause = PAUSE_MIN;
        }

        // A seed says that IP addresses may be outdated too. Otherwise the log brings their changes.
        let mut missing = peers.iter().filter(|(node, _)| !reached.contains_key(node));
        if !missing.any(|(_, peer)| peer.has_host_name() || self.seed.is_some()) {
            (self.since, self.pause) = (now, PAUSE_MIN);
        } else if self.round.is_empty() && now >= self.since + self.pause {
            self.round.spawn(round(context.clone(), self.seed.clone()));
        }
    }

    /// Waits for the round in progress, and returns the nodes that it has found and that are not
    /// connected.
    pub(super) async fn next(&mut self, context: &TaskContext) -> Option<Found> {
        let (mut found, failure) = self.round.join_next().await?.ok()?;
        (self.since, self.pause) = (Instant::now(), (2 * self.pause).min(PAUSE_MAX));
        // The setting may be left from the day on which this node joined.
        if failure.is_some() && failure != self.logged && !context.raft.has_leader.load(Ordering::Relaxed) {
            tracing::warn!(
                address = self.seed,
                why = failure,
                "found no member of this cluster at the address to join; trying again"
            );
            self.logged = failure;
        }
        found.retain(|node, _| !context.is_connected(*node));
        Some(found)
    }
}

async fn round(context: TaskContext, seed: Option<String>) -> (Found, Option<String>) {
    let (reached, mut found) = (context.net.reached_peers(), Found::new());
    for peer in reached.keys() {
        // A peer of an earlier release refuses. After any other failure, the next round asks again.
        let answer = timeout(ANSWER_TIMEOUT, context.request_peer(*peer, BulkHeader::Addresses)).await;
        if let Ok(Ok((BulkReply::Addresses(addresses), _))) = answer {
            found.extend(addresses.into_iter().map(|(node, address)| (NodeId(node), address)));
        }
    }

    let Some(seed) = seed else { return (found, None) };
    let resolved = blocking(move || resolve(&seed)).await;
    let mut failure = resolved.as_ref().err().cloned();
    for address in resolved.into_iter().flatten().filter(|address| reached.values().all(|it| it != address)) {
        match context.net.identify(address).await {
            Ok(node) => _ = found.insert(node, address),
            Err(error) => failure = Some(error.to_string()),
        }
    }
    (found, failure)
}
