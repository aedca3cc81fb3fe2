//! The limits of a command or transaction, which are a setting of the cluster.

use crate::call::{expect_response, unexpected_response};
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::client::{AdminRequest, LocalRequest, RequestBody, Response};
use outboard_wire::entry_limits::{Limit, LimitsReport};

impl Client {
    /// Returns the limits, the memory of the members, and what the limits have refused lately.
    /// Nodes that do not support format level 5 answer with [`ClientError::Invalid`].
    pub async fn limits(&self) -> Result<LimitsReport, ClientError> {
        let response = self.call_admin(RequestBody::Local(LocalRequest::Limits), RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the limits", Response::Limits(report) => *report)
    }

    /// Sets a limit, or with `None` returns it to its default. A value that a member cannot hold is
    /// a [`ClientError::Conflict`]. With `dry_run`, nothing changes. Only an admin may do this.
    pub async fn set_limit(&self, limit: Limit, value: Option<u64>, dry_run: bool) -> Result<(), ClientError> {
        let request = RequestBody::Admin(AdminRequest::SetLimit { limit, value, dry_run });
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        if response == Response::Done { Ok(()) } else { Err(unexpected_response("a change of a limit", &response)) }
    }
}
