//! What clients do to other connections: CLIENT KILL, and the end of CLIENT PAUSE.

use super::peers;
use crate::commands::handlers::client;
use crate::features::pause::Paused;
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

/// Number of connections that are visited in one turn.
const CONNECTIONS_PER_TURN: usize = 64;

/// Closes the connections that CLIENT KILL has selected, on any node, and then replies.
pub(crate) async fn kill_clients(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        for KillJob { ticket, wanted, reply, actor, action } in listener.jobs.client_kills.take().await {
            let request = PeerRequest::Kill { wanted: wanted.clone(), by: ticket.connection };
            let others = peers::ask(&worker, wanted.ids.as_ref(), &request);
            let (own, others) = tokio::join!(kill_own(&worker, &wanted, ticket.connection), others);
            let count = own + others.iter().map(|(_, reply)| reply.count()).sum::<u64>();
            let (reply, outcome) = match (reply, count) {
                (KillReply::Status, 0) => ("-ERR No such client\r\n".to_owned(), Outcome::Failed),
                (KillReply::Status, _) => ("+OK\r\n".to_owned(), Outcome::Done),
                (KillReply::Count, _) => (format!(":{count}\r\n"), Outcome::Done),
            };
            listener.backend.audit(action.by(Arc::unwrap_or_clone(actor), outcome));
            listener.inbox.push(ticket, Completion::Answer(Response::Reply(reply.into())));
        }
    }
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

/// Lets the connections of this thread continue when the node has started and their pause is over.
pub(crate) async fn end_pauses(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        listener.jobs.paused.until_added().await;
        listener.backend.until_started().await;
        // A pause of writes may follow one of all commands. Those who still wait come back.
        let paused = listener.shared.pause.current().unwrap_or(Paused::All);
        listener.shared.pause.until_free(paused).await;
        for connection in listener.jobs.paused.take().into_iter().filter_map(|id| worker.connection(id)) {
            connection.lock().end_pause();
        }
    }
}
