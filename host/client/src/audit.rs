//! The audit trail.

use crate::backup::refusal;
use crate::client::Client;
use crate::error::ClientError;
use outboard_wire::audit::Page;
use outboard_wire::bulk::{BulkHeader, BulkReply};
use outboard_wire::client::Consistency;

impl Client {
    /// Returns the next records of the audit trail after the one with this number, or its first ones
    /// for 0. This takes an admin. Returns `None` below format level 7, which has no trail.
    pub async fn audit_page(&self, after: u64, consistency: Consistency) -> Result<Option<Page>, ClientError> {
        match self.open_stream(BulkHeader::Audit { may_be_stale: consistency == Consistency::Stale, after }).await? {
            (BulkReply::Audit(page), _) => page.map_err(ClientError::Unavailable),
            (BulkReply::Refused(_), _) => Ok(None),
            (other, _) => Err(refusal(other)),
        }
    }
}
