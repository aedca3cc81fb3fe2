//! What `status` says about an engine that cannot open its tables.

use std::time::Duration;

use crate::commands::status::{self, Health};
use outboard_client::Client;
use outboard_wire::status::ClusterStatus;

/// Maximum time to wait for the check in a cluster that is unhealthy anyway.
const UNHEALTHY_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks a node to open the engine. Nodes of earlier releases cannot, which is no finding.
pub(crate) async fn alarm(client: &Client, status: &ClusterStatus) -> Option<String> {
    let title = status::engine(status)?.title();
    let timeout = if Health::of(status) == Health::Healthy { client.options().timeout } else { UNHEALTHY_TIMEOUT };
    let reason = tokio::time::timeout(timeout, client.engine_open_failure()).await.ok()?.ok()??;
    Some(format!(
        "{title} cannot open its tables, so commands fail: {reason}; see `outboard engine logs`, then roll back or \
         upgrade to an engine that opens them"
    ))
}
