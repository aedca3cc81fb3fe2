//! One attempt to begin a transfer on a stream of its own.
//!
//! A node that has withdrawn because of its disk closes such a stream without a response. Its
//! response to an ordinary request has the reason, and names the leader.

use std::sync::Arc;

use crate::client::Inner;
use crate::error::ClientError;
use bytes::Bytes;
use outboard_net::{ClientConnection, NetError};
use outboard_wire::bulk::BulkReply;
use outboard_wire::client::{LocalRequest, Request, RequestBody, Response};
use tokio::time::Instant;

/// How an attempt has failed.
pub(crate) enum Attempt {
    Again(String),
    End(ClientError),
}

impl Inner {
    /// Runs `exchange` with the next node. It returns the node's first frame, and what the caller
    /// needs afterwards.
    pub(crate) async fn try_bulk<T, F: Future<Output = Result<(Option<Bytes>, T), NetError>>>(
        self: &Arc<Self>,
        deadline: Instant,
        exchange: impl FnOnce(ClientConnection) -> F,
    ) -> Result<(BulkReply, T), Attempt> {
        let (pick, link, others) = self.pick();
        let connection = self.connection_to((pick, &link, others), Some(deadline)).await;
        let connection = connection.map_err(|error| match self.permanent_rejection(&error) {
            Some(why) => Attempt::End(ClientError::Auth(why)),
            None => Attempt::Again(error.into_text()),
        })?;
        let mut why = match exchange(connection.clone()).await {
            Ok((Some(frame), rest)) => {
                link.on_response();
                let reply = BulkReply::decode(&frame).map_err(|error| ClientError::Protocol(error.to_string()));
                return Ok((reply.map_err(Attempt::End)?, rest));
            }
            Ok((None, _)) => "the node closed the stream without a response".to_owned(),
            Err(error) => error.to_string(),
        };
        self.lock().selector.on_lost(pick.node, Instant::now());
        let ordinary = Request { timeout_ms: 1_000, body: RequestBody::Local(LocalRequest::EngineList) };
        if let Some(Response::NotDone(reason)) = self.ask(&connection, &link, ordinary.encode().into()).await {
            why = reason;
        }
        Err(Attempt::Again(why))
    }
}
