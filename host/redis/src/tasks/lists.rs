//! Creates the replies to CLIENT LIST, which may be too long for one turn.

use crate::commands::handlers::client;
use crate::replies::inbox::Completion;
use crate::worker::Worker;
use bytes::Bytes;
use std::convert::Infallible;
use std::rc::Rc;

/// Number of connections that are described in one turn.
const LINES_PER_TURN: usize = 64;

/// Creates the lists, a few lines per turn. The pending commands of this thread that select the
/// same type and user share one text.
pub(crate) async fn list_clients(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let waiting = listener.client_lists.take().await;
        let mut text = String::new();
        let mut lines = Vec::new();
        for some in worker.clients.all().chunks(LINES_PER_TURN) {
            let commands = worker.commands();
            for connection in some {
                let connection = connection.lock();
                let start = text.len();
                text += &client::line(connection.connection_info(), connection.session(), &commands, listener);
                lines.push((client::facts(connection.connection_info(), connection.session()), start..text.len()));
            }
            tokio::task::yield_now().await;
        }
        let text = Bytes::from(text);
        let mut selections = vec![((None, None), text.clone())];
        for (ticket, wanted) in waiting {
            let key = wanted.ids.is_none().then_some((wanted.kind, wanted.user));
            let shown = match selections.iter().find(|(known, _)| Some(*known) == key) {
                Some((_, shown)) => shown.clone(),
                None => {
                    let found = lines.iter().filter(|(client, _)| wanted.has(client));
                    let shown = Bytes::from(found.map(|(_, line)| &text[line.clone()]).collect::<Vec<_>>().concat());
                    selections.extend(key.map(|key| (key, shown.clone())));
                    tokio::task::yield_now().await;
                    shown
                }
            };
            listener.inbox.push(ticket, Completion::Text(shown));
        }
    }
}
