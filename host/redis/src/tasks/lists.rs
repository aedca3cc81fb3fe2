//! Creates the replies to CLIENT LIST and PUBSUB CHANNELS, which may be too long for one turn.

use crate::commands::client;
use crate::replies::inbox::Completion;
use crate::state::clients::Wanted;
use crate::worker::Worker;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use outboard_wire::client::Response;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;

/// Number of connections that are described in one turn.
const LINES_PER_TURN: usize = 64;

/// Creates the lists, a few lines per turn. All pending commands of this thread share one text.
pub(crate) async fn list_clients(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let waiting = listener.client_lists.take().await;
        let mut text = String::new();
        let mut lines = BTreeMap::new();
        for some in worker.clients.all().chunks(LINES_PER_TURN) {
            let commands = worker.commands();
            for connection in some {
                let connection = connection.lock();
                let start = text.len();
                text += &client::line(connection.connection_info(), connection.session(), &commands, listener);
                lines.insert(connection.connection_info().id, start..text.len());
            }
            tokio::task::yield_now().await;
        }
        let text = Bytes::from(text);
        for (ticket, wanted) in waiting {
            let shown = match wanted {
                Wanted::All => text.clone(),
                Wanted::None => Bytes::new(),
                Wanted::Ids(ids) => {
                    let found = ids.iter().filter_map(|id| lines.get(id));
                    found.flat_map(|line| &text[line.clone()]).copied().collect()
                }
            };
            listener.inbox.push(ticket, Completion::Text(shown));
        }
    }
}

/// Creates one list after the other, in steps.
pub(crate) async fn list_channels(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        for (ticket, mut list) in listener.channel_lists.take().await {
            while worker.connection(ticket.connection).is_some() && !list.step(&listener.subscriptions) {
                tokio::task::yield_now().await;
            }
            let mut reply = Vec::new();
            list.write(&mut Writer::new(&mut reply, Protocol::Resp2));
            listener.inbox.answer_once(ticket, Response::Reply(reply.into()));
            tokio::task::yield_now().await;
        }
    }
}
