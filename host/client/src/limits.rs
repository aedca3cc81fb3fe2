//! The limits of a command or transaction, which are a setting of the cluster.

use crate::call::{expect_response, unexpected_response};
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use bytes::Bytes;
use outboard_wire::client::{AdminRequest, LocalRequest, RequestBody, Response};
use outboard_wire::entry_limits::{Limit, LimitsReport, Oversize, RequestLimits};

/// Every node reads a request whose arguments have this many bytes, whatever its memory. At a much
/// longer one than the limits allow, it closes the connection and cannot say why.
pub(crate) const UNCHECKED_BYTES_MAX: usize = 24 << 20;

impl Client {
    /// Returns the limits, the memory of the members, and what the limits have refused lately.
    /// Nodes that do not support format level 5 answer with [`ClientError::Invalid`].
    pub async fn limits(&self) -> Result<LimitsReport, ClientError> {
        let response = self.call_admin(RequestBody::Local(LocalRequest::Limits), RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the limits", Response::Limits(report) => *report)
    }

    /// Returns the length of the longest argument that the cluster and its engine accept, in bytes.
    /// Nodes that do not support format level 5 answer with [`ClientError::Invalid`].
    pub async fn argument_bytes_max(&self) -> Result<usize, ClientError> {
        Ok(self.request_limits().await?.value_bytes())
    }

    async fn request_limits(&self) -> Result<RequestLimits, ClientError> {
        let report = self.limits().await?;
        Ok(report.request_limits_at(self.node_status().await?.format_level))
    }

    /// Rejects a command, or the commands of a transaction, as a node would if they are too large.
    pub(crate) async fn check_size(&self, commands: &[&[Bytes]]) -> Result<(), ClientError> {
        let limits = match self.request_limits().await {
            // The node is of an early release, or tells this client nothing. It decides itself.
            Err(ClientError::Invalid(_) | ClientError::Forbidden(_)) => return Ok(()),
            limits => limits?,
        };
        let total: usize = commands.iter().copied().flatten().map(Bytes::len).sum();
        let of_one = commands.iter().find_map(|words| limits.oversize(words.iter().map(Bytes::len)));
        let oversize = of_one.or((total > limits.command_bytes()).then_some(Oversize::Transaction));
        oversize.map_or(Ok(()), |oversize| Err(ClientError::Rejected(limits.refusal(oversize))))
    }

    /// Sets a limit, or with `None` returns it to its default. A value that a member cannot hold is
    /// a [`ClientError::Conflict`]. With `dry_run`, nothing changes. Only an admin may do this.
    pub async fn set_limit(&self, limit: Limit, value: Option<u64>, dry_run: bool) -> Result<(), ClientError> {
        let request = RequestBody::Admin(AdminRequest::SetLimit { limit, value, dry_run });
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        if response == Response::Done { Ok(()) } else { Err(unexpected_response("a change of a limit", &response)) }
    }
}
