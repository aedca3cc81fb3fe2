//! How a cluster treats queues: what goes back if a reply is lost, and what happens on a full disk.

use crate::call::expect_response;
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::client::{LocalRequest, RequestBody, Response, UpdateRequest};
use outboard_wire::returns::{QueueChange, QueuesReport};

impl Client {
    /// Returns the state of the queues. Nodes that do not support format level 9 answer with
    /// [`ClientError::Invalid`].
    pub async fn queues(&self) -> Result<QueuesReport, ClientError> {
        let response = self.call_admin(RequestBody::Local(LocalRequest::Queues), RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the queues", Response::Queues(report) => *report)
    }

    /// Exempts keys from returns, or hands out jobs again on a full disk. This takes an operator, and format
    /// level 9.
    pub async fn change_queues(&self, change: QueueChange) -> Result<(), ClientError> {
        let request = RequestBody::Update(UpdateRequest::Queues(change));
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        expect_response!(response, "a change of the queues", Response::Done => ())
    }
}
