//! Creates the replies to CLIENT LIST, which cover all nodes and may be too long for one turn.

use super::peers;
use crate::commands::handlers::client;
use crate::replies::inbox::{Completion, Ticket};
use crate::state::clients::Wanted;
use crate::state::peers::{PeerReply, PeerRequest};
use crate::worker::Worker;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;

/// Number of connections that are visited in one turn.
const CONNECTIONS_PER_TURN: usize = 64;

/// Creates the lists. The pending commands of this thread that select the same connections share one
/// text.
pub(crate) async fn list_clients(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let mut by_selection: BTreeMap<Wanted, Vec<Ticket>> = BTreeMap::new();
        for (ticket, wanted) in listener.jobs.client_lists.take().await {
            by_selection.entry(wanted).or_default().push(ticket);
        }
        for (wanted, tickets) in by_selection {
            let text = Bytes::from(all_lines(&worker, &wanted).await);
            for ticket in tickets {
                listener.inbox.push(ticket, Completion::Text(text.clone()));
            }
        }
    }
}

async fn all_lines(worker: &Worker, wanted: &Wanted) -> String {
    let request = PeerRequest::List(wanted.clone());
    let (own, replies) = tokio::join!(own_lines(worker, wanted), peers::ask(worker, wanted.ids.as_ref(), &request));
    if replies.is_empty() {
        return own;
    }
    let mut texts = vec![own];
    for (_, reply) in replies {
        if let PeerReply::Lines(text) = reply {
            texts.push(text);
        }
    }
    // It fails only if the listener is ending.
    tokio::task::spawn_blocking(move || merge(&texts)).await.unwrap_or_default()
}

/// Describes the wanted connections of this node, a few in each turn.
pub(super) async fn own_lines(worker: &Worker, wanted: &Wanted) -> String {
    let mut text = String::new();
    for some in worker.clients.among(wanted.ids.as_ref()).chunks(CONNECTIONS_PER_TURN) {
        let commands = worker.commands();
        for connection in some {
            let connection = connection.lock();
            let (info, session) = (connection.connection_info(), connection.session());
            if !connection.is_over() && wanted.has(&client::facts(info, session)) {
                text += &client::line(info, session, &commands, &worker.listener.shared.blocked);
            }
        }
        tokio::task::yield_now().await;
    }
    text
}

/// Joins the lines in the order of their IDs, as Redis lists them.
fn merge(texts: &[String]) -> String {
    let mut lines: Vec<&str> = texts.iter().flat_map(|text| text.split_inclusive('\n')).collect();
    // Each line begins with `id=` and a number.
    lines.sort_by_key(|line| line.split_once(' ').map(|(id, _)| (id.len(), id)));
    lines.concat()
}
