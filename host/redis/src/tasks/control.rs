//! What clients do to other connections: CLIENT KILL, and the end of CLIENT PAUSE.

use crate::commands::handlers::client;
use crate::features::pause::Paused;
use crate::replies::inbox::Completion;
use crate::state::clients::KillReply;
use crate::state::log_throttle::LogTopic;
use crate::worker::Worker;
use outboard_wire::client::Response;
use std::convert::Infallible;
use std::rc::Rc;

/// Number of connections that are visited in one turn.
const CONNECTIONS_PER_TURN: usize = 64;

/// Closes the connections that CLIENT KILL has selected, on any thread, and then replies.
pub(crate) async fn kill_clients(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        for (ticket, wanted, reply) in listener.client_kills.take().await {
            let mut count = 0;
            let why = format!("client {} has sent CLIENT KILL", ticket.connection);
            for some in worker.clients.all().chunks(CONNECTIONS_PER_TURN) {
                for connection in some {
                    let mut connection = connection.lock();
                    let client = client::facts(connection.connection_info(), connection.session());
                    if connection.is_over() || !wanted.has(&client) {
                        continue;
                    }
                    count += 1;
                    if client.id == ticket.connection {
                        // It still gets this reply.
                        connection.close();
                    } else {
                        connection.disconnect(LogTopic::Control, &why, listener);
                    }
                }
                tokio::task::yield_now().await;
            }
            let reply = match (reply, count) {
                (KillReply::Status, 0) => "-ERR No such client\r\n".to_owned(),
                (KillReply::Status, _) => "+OK\r\n".to_owned(),
                (KillReply::Count, _) => format!(":{count}\r\n"),
            };
            listener.inbox.push(ticket, Completion::Answer(Response::Reply(reply.into())));
        }
    }
}

/// Lets the connections of this thread continue when the node has started and their pause is over.
pub(crate) async fn end_pauses(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        listener.paused.until_added().await;
        listener.until_started().await;
        // A pause of writes may follow one of all commands. Those who still wait come back.
        let paused = listener.shared.pause.current().unwrap_or(Paused::All);
        listener.shared.pause.until_free(paused).await;
        for connection in listener.paused.take().into_iter().filter_map(|id| worker.connection(id)) {
            connection.lock().end_pause();
        }
    }
}
