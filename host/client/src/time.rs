//! The log's time, by which keys expire.

use crate::call::expect_response;
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::client::{AdminRequest, RequestBody, Response};
use outboard_wire::status::LogTime;

impl Client {
    /// Compares the log's time with the clocks of the voters. Nodes before version 0.2.0 answer
    /// with [`ClientError::Invalid`].
    pub async fn log_time(&self) -> Result<LogTime, ClientError> {
        self.call_for_time(AdminRequest::LogTime).await
    }

    /// Sets the log's time back to the clocks of the voters, if it is ahead of them
    /// ([`LogTime::is_ahead`]). Returns the times before the step. Only an admin may do this.
    pub async fn step_time_back(&self) -> Result<LogTime, ClientError> {
        self.call_for_time(AdminRequest::StepTimeBack).await
    }

    async fn call_for_time(&self, request: AdminRequest) -> Result<LogTime, ClientError> {
        // If the response to a step is lost, the caller has to learn that the outcome is unknown.
        let policy = if request == AdminRequest::LogTime { RetryPolicy::Idempotent } else { RetryPolicy::Never };
        let response = self.inner.call(RequestBody::Admin(request), policy, self.options().timeout).await?;
        expect_response!(response, "a request about the log's time", Response::LogTime(time) => time)
    }
}
