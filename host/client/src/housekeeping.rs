//! The background work of the engine.

use crate::call::expect_response;
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::client::{AdminRequest, RequestBody, Response};
use outboard_wire::housekeeping::HousekeepingFault;

impl Client {
    /// Returns the engine's housekeeping and timers that fail or do not advance, as the leader
    /// knows them. A client that may not see data gets no details. Nodes of earlier releases answer
    /// with [`ClientError::Invalid`].
    pub async fn housekeeping_faults(&self) -> Result<Vec<HousekeepingFault>, ClientError> {
        let ask = |with_details| {
            let request = RequestBody::Admin(AdminRequest::HousekeepingFaults { with_details });
            self.call_admin(request, RetryPolicy::Idempotent)
        };
        let response = match ask(true).await {
            Err(ClientError::Forbidden(_)) => ask(false).await?,
            response => response?,
        };
        expect_response!(response, "a request for the faults of housekeeping", Response::HousekeepingFaults(it) => it)
    }
}
