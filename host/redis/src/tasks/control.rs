//! CLIENT KILL.

use super::peers;
use crate::commands::handlers::client;
use crate::replies::inbox::Completion;
use crate::state::clients::{KillReply, Wanted};
use crate::state::jobs::KillJob;
use crate::state::log_throttle::LogTopic;
use crate::state::peers::PeerRequest;
use crate::worker::Worker;
use outboard_wire::audit::Outcome;
use outboard_wire::client::Response;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use tokio::task::spawn_local;

/// Number of connections that are visited in one turn.
const CONNECTIONS_PER_TURN: usize = 64;

/// Closes the connections that CLIENT KILL has selected, on any node, and then replies.
pub(crate) async fn kill_clients(worker: Rc<Worker>) -> Infallible {
    loop {
        for job in worker.listener.jobs.client_kills.take().await {
            let is_local = names_own_address(&worker, &job.wanted).await;
            let count = kill_own(&worker, &job.wanted, job.ticket.connection).await;
            if is_local {
                end_kill(&worker, job, count);
            } else {
                // The next command does not wait for a node that hangs.
                spawn_local(kill_others(worker.clone(), job, count));
            }
        }
    }
}

/// Returns whether a connection of this node has the addresses that a client has named. On another
/// node, they would be those of a stranger, as with 127.0.0.1.
async fn names_own_address(worker: &Worker, wanted: &Wanted) -> bool {
    let addresses = Wanted { peer: wanted.peer.clone(), local: wanted.local.clone(), ..Wanted::default() };
    if addresses == Wanted::default() {
        return false;
    }
    for some in worker.clients.among(None).chunks(CONNECTIONS_PER_TURN) {
        for connection in some {
            let connection = connection.lock();
            if addresses.has(&client::facts(connection.connection_info(), connection.session())) {
                return true;
            }
        }
        tokio::task::yield_now().await;
    }
    false
}

async fn kill_others(worker: Rc<Worker>, job: KillJob, own_count: u64) {
    let request = PeerRequest::Kill { wanted: job.wanted.clone(), by: job.ticket.connection };
    let replies = peers::ask(&worker, job.wanted.ids.as_ref(), &request).await;
    end_kill(&worker, job, own_count + replies.iter().map(|(_, reply)| reply.count()).sum::<u64>());
}

fn end_kill(worker: &Worker, KillJob { ticket, reply, actor, action, .. }: KillJob, count: u64) {
    let (reply, outcome) = match (reply, count) {
        (KillReply::Status, 0) => ("-ERR No such client\r\n".to_owned(), Outcome::Failed),
        (KillReply::Status, _) => ("+OK\r\n".to_owned(), Outcome::Done),
        (KillReply::Count, _) => (format!(":{count}\r\n"), Outcome::Done),
    };
    worker.listener.backend.audit(action.by(Arc::unwrap_or_clone(actor), outcome));
    worker.listener.inbox.push(ticket, Completion::Answer(Response::Reply(reply.into())));
}

/// Closes the wanted connections of this node for the client with the ID `by`. Returns their number.
pub(super) async fn kill_own(worker: &Worker, wanted: &Wanted, by: u64) -> u64 {
    let why = format!("client {by} has sent CLIENT KILL");
    let mut count = 0;
    for some in worker.clients.among(wanted.ids.as_ref()).chunks(CONNECTIONS_PER_TURN) {
        for connection in some {
            let mut connection = connection.lock();
            let client = client::facts(connection.connection_info(), connection.session());
            if connection.is_over() || !wanted.has(&client) {
                continue;
            }
            count += 1;
            if client.id == by {
                // It still gets the reply.
                connection.close();
            } else {
                connection.disconnect(LogTopic::Control, &why, &worker.listener.accounts);
            }
        }
        tokio::task::yield_now().await;
    }
    count
}
