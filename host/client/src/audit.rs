//! The audit trail.

use crate::backup::refusal;
use crate::client::Client;
use crate::error::ClientError;
use outboard_wire::audit::{Outcome, Page};
use outboard_wire::bulk::{BulkHeader, BulkReply};
use outboard_wire::client::Consistency;

/// Length after which the name of a source is cut, in bytes. A record keeps less.
const SOURCE_BYTES_MAX: usize = 256;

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

    /// Records in the audit trail that an import from this source has started, or how it has ended.
    /// This takes a writer. A node of 0.5.0 or earlier records nothing.
    pub async fn record_import(&self, source: &str, outcome: Outcome) -> Result<(), ClientError> {
        let source = source[..source.floor_char_boundary(SOURCE_BYTES_MAX)].to_owned();
        match self.open_stream(BulkHeader::Import { source, outcome }).await? {
            (BulkReply::Done | BulkReply::Refused(_), _) => Ok(()),
            (other, _) => Err(refusal(other)),
        }
    }
}
