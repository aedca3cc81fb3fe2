//! What the engine has logged, and whether it can open its tables.

use crate::call::{expect_response, unexpected_response};
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::client::{LocalRequest, RequestBody, Response};
use outboard_wire::engine_log::{LogPage, LogRequest};

impl Client {
    /// Returns the next messages of the engine from each node that responds. Only an admin may do
    /// this. Nodes of earlier releases answer with [`ClientError::Invalid`].
    pub async fn engine_logs(&self, request: LogRequest) -> Result<Vec<LogPage>, ClientError> {
        let request = RequestBody::Local(LocalRequest::EngineLogs(request));
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the engine's messages", Response::EngineLogs(pages) => pages)
    }

    /// Lets a node open a fresh instance of the active engine. Returns the reason if that fails.
    /// Nodes of earlier releases answer with [`ClientError::Invalid`].
    pub async fn engine_open_failure(&self) -> Result<Option<String>, ClientError> {
        match self.call_admin(RequestBody::Local(LocalRequest::EngineOpens), RetryPolicy::Idempotent).await {
            Ok(Response::Done) => Ok(None),
            Ok(other) => Err(unexpected_response("a check of the engine", &other)),
            Err(ClientError::Failed(reason)) => Ok(Some(reason)),
            Err(error) => Err(error),
        }
    }
}
