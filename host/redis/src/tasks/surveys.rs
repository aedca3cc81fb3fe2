//! Creates the replies to PUBSUB. The commands that wait at the same time share one confirmation that
//! the lists of the other nodes are current.

use crate::backend::DynBackend;
use crate::features::subscriptions::survey::{Survey, Surveys};
use crate::replies::inbox::Ticket;
use crate::worker::Worker;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use outboard_wire::client::Response;
use outboard_wire::subscribers::{CurrentLists, ListsError};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

/// Maximum size of one reply inside a transaction, in bytes.
const IN_TRANSACTION_BYTES_MAX: usize = 2 << 20;
const TOO_MANY: &[u8] = b"-ERR there are too many channels to list them inside a transaction\r\n";

pub(crate) async fn run_surveys(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let waiting = listener.jobs.surveys.take().await;
        let others = current_lists(&*listener.backend, listener.options.timeout_ms).await;
        for (ticket, surveys) in waiting {
            let response = respond(&worker, ticket, surveys, others.as_ref()).await;
            let response = response.unwrap_or_else(|error| Response::NotDone(error.to_string()));
            listener.inbox.answer_once(ticket, response, None);
        }
    }
}

async fn current_lists(backend: &dyn DynBackend, timeout_ms: u32) -> Option<CurrentLists> {
    let lists = backend.other_subscribers(Duration::from_millis(timeout_ms.into()))?;
    Some(lists.await.unwrap_or_else(|_| Err(ListsError::Unconfirmed("the node is starting or stopping".into()))))
}

async fn respond(
    worker: &Worker,
    ticket: Ticket,
    surveys: Surveys,
    others: Option<&CurrentLists>,
) -> Result<Response, ListsError> {
    match surveys {
        Surveys::One(survey) => reply(worker, ticket, survey, others).await.map(Response::Reply),
        Surveys::OfTransaction(surveys) => {
            let mut replies = Vec::new();
            for survey in surveys {
                let reply = reply(worker, ticket, survey, others).await?;
                replies.push(if reply.len() <= IN_TRANSACTION_BYTES_MAX {
                    reply
                } else {
                    Bytes::from_static(TOO_MANY)
                });
            }
            Ok(Response::Replies(replies))
        }
    }
}

async fn reply(
    worker: &Worker,
    ticket: Ticket,
    mut survey: Survey,
    others: Option<&CurrentLists>,
) -> Result<Bytes, ListsError> {
    let (own, is_awaited) =
        (&worker.listener.recipients.subscriptions, || worker.connection(ticket.connection).is_some());
    if let Some(others) = others.filter(|_| is_awaited()).cloned().transpose()? {
        let added = tokio::task::spawn_blocking(move || survey.add_others(&*others).map(|()| survey));
        survey = added.await.map_err(|_| ListsError::Unreadable)??;
    }
    while is_awaited() && !survey.step(own) {
        tokio::task::yield_now().await;
    }
    let mut reply = Vec::new();
    survey.write(own, &mut Writer::new(&mut reply, Protocol::Resp2));
    tokio::task::yield_now().await;
    Ok(reply.into())
}
