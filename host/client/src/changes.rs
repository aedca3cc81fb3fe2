//! Follows the changes of the data.
//!
//! A node answers a request for changes when there are some, so that a request may wait for
//! seconds. The client therefore checks now and then that the node still responds. If it does not,
//! the client continues on another node, from the same index.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crate::call::unexpected_response;
use crate::client::{Client, Inner};
use crate::error::ClientError;
use crate::link::Link;
use bytes::Bytes;
use outboard_net::ClientConnection;
use outboard_wire::changes::{Change, ChangeFilter, Changes};
use outboard_wire::client::{LocalRequest, Request, RequestBody, Response, ResponseFrame};
use outboard_wire::limits::CHANGES_WAIT_MAX;
use tokio::time::{sleep, timeout};

/// Time without a response after which the client checks that a node still responds.
const SILENCE_MAX: Duration = Duration::from_secs(1);
/// Pause before another attempt after a node could not answer.
pub(crate) const PAUSE: Duration = Duration::from_millis(50);

/// The changes of the data, one after another: see [`Client::changes`].
#[derive(Debug)]
pub struct ChangeStream {
    client: Client,
    filter: ChangeFilter,
    has_events: bool,
    /// Where to continue; `None` until a node has told where the future begins.
    next: Option<u64>,
    received: VecDeque<Change>,
}

impl Client {
    /// Follows the changes that `filter` selects, from the log entry `from` on, or from now on.
    ///
    /// The stream contains every change once and in order, also if nodes fail and if the engine
    /// changes. It has no deadline: while the cluster is down, it waits.
    ///
    /// Each waiting stream occupies one of the 8,192 requests that a connection can have in flight.
    /// Use several clients for more than a few thousand streams.
    pub fn changes(&self, filter: ChangeFilter, from: Option<u64>) -> ChangeStream {
        ChangeStream { client: self.clone(), filter, has_events: false, next: from, received: VecDeque::new() }
    }

    /// Like [`Client::changes`], which has the keys of database 0, but for all databases and with
    /// the events that the engine reports, such as `set` or `expired`.
    pub fn events(&self, filter: ChangeFilter, from: Option<u64>) -> ChangeStream {
        ChangeStream { has_events: true, ..self.changes(filter, from) }
    }
}

impl ChangeStream {
    /// Waits for the next change. If this future is dropped, no change is lost.
    ///
    /// Returns [`ClientError::ChangesGone`] if no node has all changes any more, or if the index is
    /// from another history of the cluster: from before `backup restore` or `recover apply`, or
    /// beyond the end of the log.
    pub async fn next(&mut self) -> Result<Change, ClientError> {
        loop {
            if let Some(change) = self.received.pop_front() {
                return Ok(change);
            }
            self.advance().await?;
        }
    }

    /// Waits until the stream has begun. It then contains every change that is made after this
    /// call.
    pub async fn started(&mut self) -> Result<(), ClientError> {
        if self.next.is_none() {
            self.advance().await?;
        }
        Ok(())
    }

    /// Whether the next change has already been received.
    pub fn has_next(&self) -> bool {
        !self.received.is_empty()
    }

    async fn advance(&mut self) -> Result<(), ClientError> {
        let Changes { next, changes } = match self.request(self.has_events).await {
            // A node of an earlier release does not know the request.
            Err(ClientError::Invalid(_)) if self.has_events => self.request(false).await?,
            other => other?,
        };
        self.next = Some(next);
        self.received.extend(changes);
        Ok(())
    }

    /// Asks one node after another until one responds with changes.
    async fn request(&self, has_events: bool) -> Result<Changes, ClientError> {
        let inner = &self.client.inner;
        let (from, filter) = (self.next, self.filter.clone());
        let request =
            if has_events { LocalRequest::Events { from, filter } } else { LocalRequest::Changes { from, filter } };
        let timeout_ms = CHANGES_WAIT_MAX.as_millis() as u32;
        let frame = Bytes::from(Request { timeout_ms, body: RequestBody::Local(request) }.encode());
        // How often a node has answered that it lacks some changes. Another one may have them.
        let mut gone = 0;
        loop {
            let (pick, link, others) = inner.pick();
            let connection = match inner.connection_to((pick, &link, others), None).await {
                Ok(connection) => connection,
                Err(error) => {
                    if let Some(why) = inner.permanent_rejection(&error) {
                        return Err(ClientError::Auth(why));
                    }
                    sleep(PAUSE).await;
                    continue;
                }
            };
            match inner.ask(&connection, &link, frame.clone()).await {
                Some(Response::Changes(changes)) => {
                    inner.lock().selector.on_response(pick.node);
                    return Ok(*changes);
                }
                Some(Response::ChangesGone { oldest }) => {
                    gone += 1;
                    // The leader has confirmed that the index is beyond the log, so no node has it.
                    let is_beyond_log = self.next.is_some_and(|next| next >= oldest);
                    if is_beyond_log || gone >= 2 * inner.nodes() || inner.options.pinned {
                        return Err(ClientError::ChangesGone { oldest });
                    }
                    inner.lock().selector.on_not_done(pick.node);
                    sleep(PAUSE).await;
                }
                Some(Response::NotDone(_) | Response::Overloaded | Response::Unknown(_)) => {
                    inner.lock().selector.on_not_done(pick.node);
                    sleep(PAUSE).await;
                }
                Some(Response::Forbidden(why)) => return Err(ClientError::Forbidden(why)),
                Some(Response::Invalid(why)) => return Err(ClientError::Invalid(why)),
                Some(other) => return Err(unexpected_response("a request for changes", &other)),
                None => {
                    inner.on_no_response(pick.node, &connection);
                    sleep(PAUSE).await;
                }
            }
        }
    }
}

impl Inner {
    /// Sends the request and waits for the response. Returns `None` if the node no longer responds.
    pub(crate) async fn ask(
        self: &Arc<Self>,
        connection: &ClientConnection,
        link: &Link,
        frame: Bytes,
    ) -> Option<Response> {
        let answer = connection.request(frame);
        tokio::pin!(answer);
        loop {
            match timeout(SILENCE_MAX, answer.as_mut()).await {
                Ok(Ok(bytes)) => {
                    link.on_response();
                    let invalid = |error| Response::Invalid(format!("cannot decode the response: {error}"));
                    let frame = ResponseFrame::decode(&bytes);
                    // Any node can serve such a request, so the client moves only if this one does not.
                    if let Ok(ResponseFrame { leader: Some(hint), response: Response::NotDone(_) }) = &frame {
                        self.on_hint(hint);
                    }
                    return Some(frame.map_or_else(invalid, |frame| frame.response));
                }
                Ok(Err(_)) => return None,
                Err(_) if link.still_responds(connection, SILENCE_MAX).await => {}
                Err(_) => return None,
            }
        }
    }
}
