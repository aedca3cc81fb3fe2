//! The archives of a cluster: lists and changes their slots, and tells a node how far one reaches.

use crate::call::expect_response;
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::archives::{ArchiveChange, ArchiveList};
use outboard_wire::bulk::{BulkHeader, LogPoint};
use outboard_wire::client::{LocalRequest, RequestBody, Response, UpdateRequest};
use std::convert::Infallible;
use std::time::Duration;

const REPORT_EVERY: Duration = Duration::from_secs(1);

impl Client {
    /// Lists the archives. A node that lacks format level 8 knows none.
    pub async fn archives(&self) -> Result<ArchiveList, ClientError> {
        let response = match self.call_admin(RequestBody::Local(LocalRequest::Archives), RetryPolicy::Idempotent).await
        {
            Err(ClientError::Invalid(_)) => return Ok(ArchiveList::default()),
            response => response?,
        };
        expect_response!(response, "a request for the archives", Response::Archives(list) => *list)
    }

    /// Reports on an archive, asks for a base, or forgets an archive. This takes format level 8.
    pub async fn change_archive(&self, change: ArchiveChange) -> Result<(), ClientError> {
        let request = RequestBody::Update(UpdateRequest::Archive(Box::new(change)));
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        expect_response!(response, "a change of an archive", Response::Done => ())
    }

    /// Reports every second the last entry that is safely in the archive, which `stored` returns.
    /// Run it beside the stream of [`Client::log_after`], on a client that is pinned to that node.
    /// Without reports, the node counts an entry as archived once it has sent the entry.
    pub async fn report_archived(&self, stored: impl Fn() -> Option<LogPoint>) -> Infallible {
        loop {
            // Only the age depends on a report, and nodes of earlier releases refuse it.
            drop(self.open_stream(BulkHeader::Archived { upto: stored() }).await);
            tokio::time::sleep(REPORT_EVERY).await;
        }
    }
}
