//! The faults and the conditions of members.

use crate::call::expect_response;
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::client::{LocalRequest, RequestBody, Response};
use outboard_wire::condition::Condition;
use outboard_wire::health::MemberFault;

impl Client {
    /// Returns which members have a slow, hung, failing or full disk, or do not keep up. Nodes of
    /// earlier releases answer with [`ClientError::Invalid`].
    pub async fn member_faults(&self) -> Result<Vec<MemberFault>, ClientError> {
        let response = self.call_admin(RequestBody::Local(LocalRequest::MemberFaults), RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the faults of members", Response::MemberFaults(faults) => faults)
    }

    /// Returns which members catch up, wait for their vote, or are above `maxmemory`. Members of earlier
    /// releases are left out, and answer with [`ClientError::Invalid`] if they are asked.
    pub async fn conditions(&self) -> Result<Vec<Condition>, ClientError> {
        let response = self.call_admin(RequestBody::Local(LocalRequest::Conditions), RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the conditions of members", Response::Conditions(all) => all)
    }
}
