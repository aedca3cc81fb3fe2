//! Collects the details of a cluster's health. Nodes of earlier releases do not know all requests,
//! which is no finding.

use crate::commands::decide::cluster;
use crate::commands::decide::conditions::{Laggard, Progress};
use crate::commands::decide::health::{Details, Health};
use crate::commands::decide::repairs::Repairs;
use outboard_client::{Client, ClientError, Consistency};
use outboard_wire::report::ReportRequest;
use outboard_wire::status::ClusterStatus;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Maximum time to wait for further details if a member has a fault.
const SICK_TIMEOUT: Duration = Duration::from_secs(3);
/// How long `status` waits for a detail of a cluster that has other problems.
const UNHEALTHY_TIMEOUT: Duration = Duration::from_secs(1);
/// The shortest pause before the members are asked again how far they are.
const FOLLOW_PAUSE_MIN: Duration = Duration::from_millis(20);
/// How often the nodes are asked for their repairs at most, and the pause in between.
const ATTEMPTS_MAX: usize = 3;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(300);

/// Returns the status that `ask` gets from the cluster, and its details.
pub(crate) async fn collect(
    client: &Client,
    ask: impl AsyncFn() -> Result<ClusterStatus, ClientError>,
) -> Result<(ClusterStatus, Details), ClientError> {
    let (status, Details { faults, conditions, laggards, .. }) = follow_laggards(client, ask).await?;

    // A sick node redirects the other requests, and a client may be unable to follow.
    let patience = if faults.as_ref().is_none_or(Vec::is_empty) { Duration::MAX } else { SICK_TIMEOUT };
    let others = timeout(patience, besides_members(client, &status)).await.unwrap_or_default();
    Ok((status, Details { faults, conditions, laggards, ..others }))
}

/// Asks again until all members have come as far as the cluster was at first, or until it is clear that
/// the cluster is not healthy. Returns the last status, with the details about its members.
async fn follow_laggards(
    client: &Client,
    ask: impl AsyncFn() -> Result<ClusterStatus, ClientError>,
) -> Result<(ClusterStatus, Details), ClientError> {
    let mut first = None;
    loop {
        let (status, faults, conditions) = tokio::try_join!(
            ask(),
            async { Ok(client.member_faults().await.ok()) },
            // A node of an earlier release refuses the request. Its peers are judged by their progress alone.
            async { Ok(client.conditions().await.unwrap_or_default()) },
        )?;
        let (progress, began) = *first.get_or_insert_with(|| (Progress::of(&status), Instant::now()));
        let mut laggards = progress.laggards(&status, &conditions);

        let is_late = |laggard: &Laggard| began.elapsed() >= laggard.patience().min(client.options().timeout);
        let is_healthy = Health::of(&status) == Health::Healthy && faults.as_ref().is_none_or(Vec::is_empty);
        if is_healthy && !laggards.is_empty() && !laggards.iter().any(is_late) {
            sleep((began.elapsed() / 4).max(FOLLOW_PAUSE_MIN)).await;
            continue;
        }

        // A fault says more about its member.
        laggards.retain(|laggard| faults.iter().flatten().all(|fault| fault.node != laggard.node));
        laggards.retain(|laggard| laggard.is_newcomer() || is_late(laggard));
        return Ok((status, Details { faults, conditions, laggards, ..Details::default() }));
    }
}

async fn besides_members(client: &Client, status: &ClusterStatus) -> Details {
    let patience = |usual| if Health::of(status) == Health::Healthy { usual } else { UNHEALTHY_TIMEOUT };
    let of_leader = status.leader().map(|_| patience(Duration::MAX));
    let (housekeeping, time, unopened, repairs, limits, standby, modules, archives) = tokio::join!(
        answer(of_leader, client.housekeeping_faults()),
        answer(of_leader, client.log_time()),
        answer(cluster::engine(status).map(|_| patience(client.options().timeout)), client.engine_open_failure()),
        repairs(client, status),
        answer(Some(patience(Duration::MAX)), client.limits()),
        answer(Some(patience(Duration::MAX)), client.standby_report()),
        answer(Some(patience(Duration::MAX)), client.module_report(Consistency::Stale)),
        timeout(patience(Duration::MAX), client.archives())
    );
    let triggers = modules.flatten().map(|report| report.triggers);
    let archives = archives.ok().filter(|listed| listed.is_ok() || Health::of(status) == Health::Healthy);
    let archives = archives.map(|listed| listed.map(|list| list.archives).map_err(|error| error.to_string()));
    let unopened = unopened.flatten();
    Details { housekeeping, time, unopened, repairs, limits, standby, triggers, archives, ..Details::default() }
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
