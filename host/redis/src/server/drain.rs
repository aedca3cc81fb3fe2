//! Admits clients for as long as the node serves them. Before the node stops or is removed, the
//! listener admits no more, finishes the commands that it has begun, and closes all connections.
//!
//! Invariant: until the node's time for that is over, a command either gets its reply or never runs.
//! So a client can send the others again to another node.

use super::accept::Acceptor;
use crate::worker::Worker;
use outboard_wire::gateway::Service;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Interval at which the listener looks whether the node still serves clients.
const CHECK_EVERY: Duration = Duration::from_millis(50);
/// Interval at which it then looks at the connections.
const DRAIN_EVERY: Duration = Duration::from_millis(5);
/// Number of connections that one turn looks at.
const CONNECTIONS_PER_TURN: usize = 64;

pub(super) async fn admit_or_drain(worker: Rc<Worker>, mut acceptor: Acceptor) -> Infallible {
    let backend = &worker.listener.backend;
    loop {
        let service = backend.summary().service;
        let work = async {
            if service == Service::Open {
                backend.set_has_clients(true);
                match acceptor.accept(&worker).await {}
            }
            if service == Service::Closing {
                acceptor.sockets.close();
            }
            tokio::join!(acceptor.sockets.turn_away(), drain(&worker)).0
        };
        let change = async {
            while backend.summary().service == service {
                sleep(CHECK_EVERY).await;
            }
        };
        tokio::select! {
            never = work => match never {},
            () = change => {}
        }
    }
}

async fn drain(worker: &Worker) {
    let (began, mut has_clients) = (Instant::now(), true);
    tracing::info!("the node is leaving, and closes the connections of Redis clients after their last replies");
    while std::mem::take(&mut has_clients) {
        for some in worker.clients.all().chunks(CONNECTIONS_PER_TURN) {
            some.iter().for_each(|connection| has_clients |= connection.lock().drain(began.elapsed()));
            tokio::task::yield_now().await;
        }
        sleep(DRAIN_EVERY).await;
    }
    worker.listener.backend.set_has_clients(false);
}
