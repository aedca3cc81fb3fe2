//! Collects the details of a cluster's health. Nodes of earlier releases do not know all requests,
//! which is no finding.

use crate::commands::decide::cluster;
use crate::commands::decide::health::{Details, Health};
use crate::commands::decide::repairs::Repairs;
use outboard_client::{Client, Consistency};
use outboard_wire::report::ReportRequest;
use outboard_wire::status::ClusterStatus;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Maximum time to wait for further details if a member has a fault.
const SICK_TIMEOUT: Duration = Duration::from_secs(3);
/// How long `status` waits for a detail of a cluster that has other problems.
const UNHEALTHY_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the nodes are asked for their repairs at most, and the pause in between.
const ATTEMPTS_MAX: usize = 3;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(300);

pub(crate) async fn details(client: &Client, status: &ClusterStatus) -> Details {
    let faults = client.member_faults().await.ok();
    // A sick node redirects the other requests, and a client may be unable to follow.
    let patience = if faults.as_ref().is_none_or(Vec::is_empty) { Duration::MAX } else { SICK_TIMEOUT };
    Details { faults, ..timeout(patience, besides_faults(client, status)).await.unwrap_or_default() }
}

async fn besides_faults(client: &Client, status: &ClusterStatus) -> Details {
    let patience = |usual| if Health::of(status) == Health::Healthy { usual } else { UNHEALTHY_TIMEOUT };
    let of_leader = status.leader().map(|_| patience(Duration::MAX));
    let (housekeeping, time, unopened, repairs, limits, modules, archives) = tokio::join!(
        answer(of_leader, client.housekeeping_faults()),
        answer(of_leader, client.log_time()),
        answer(cluster::engine(status).map(|_| patience(client.options().timeout)), client.engine_open_failure()),
        repairs(client, status),
        answer(Some(patience(Duration::MAX)), client.limits()),
        answer(Some(patience(Duration::MAX)), client.module_report(Consistency::Stale)),
        timeout(patience(Duration::MAX), client.archives())
    );
    let triggers = modules.flatten().map(|report| report.triggers);
    let archives = archives.ok().filter(|listed| listed.is_ok() || Health::of(status) == Health::Healthy);
    let archives = archives.map(|listed| listed.map(|list| list.archives).map_err(|error| error.to_string()));
    Details { faults: None, housekeeping, time, unopened: unopened.flatten(), repairs, limits, triggers, archives }
}

/// The answer, if it comes within a time. Without a time, the request is not sent.
async fn answer<T, E>(within: Option<Duration>, request: impl Future<Output = Result<T, E>>) -> Option<T> {
    timeout(within?, request).await.ok()?.ok()
}

async fn repairs(client: &Client, status: &ClusterStatus) -> Repairs {
    let mut repairs = Repairs::default();
    for _ in 0..ATTEMPTS_MAX {
        match client.reports(ReportRequest::default()).await {
            Ok(reports) => repairs.0.extend(reports.into_iter().map(|report| (report.node, report.repairs))),
            Err(error) => tracing::warn!(%error, "the nodes did not report their repairs"),
        }
        if !repairs.lacks_a_node(status) {
            break;
        }
        sleep(ATTEMPT_PAUSE).await;
    }
    repairs
}
