//! Tells a node how far an archive reaches, so that the cluster can show its age.

use crate::client::Client;
use outboard_wire::bulk::{BulkHeader, LogPoint};
use std::convert::Infallible;
use std::time::Duration;

const REPORT_EVERY: Duration = Duration::from_secs(1);

impl Client {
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
