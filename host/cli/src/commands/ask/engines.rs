//! Asks which engine runs, what it has logged, and how another one differs from it.

use crate::commands::decide::commands::CommandChanges;
use crate::commands::decide::messages::{self, Follower, Item};
use crate::error::{CliError, Code};
use crate::remote::session::poll;
use outboard_client::{Client, ClientError};
use outboard_node::AdmittedEngine;
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_log::{KEPT_BYTES_MAX, PAGE_BYTES_MAX, Position};
use outboard_wire::report::ReportRequest;
use outboard_wire::status::MemberStatus;
use outboard_wire::table_change::{TablePlan, TablePlanRequest};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long to wait for a node to load a staged engine, which it may have to compile.
const LOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for a leader after a restart, and for a follower to catch up.
const RESTART_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of requests that are enough for all messages of the nodes, even while they add more.
const HISTORY_REQUESTS_MAX: usize = 2 * KEPT_BYTES_MAX / PAGE_BYTES_MAX;

/// The engine of the cluster. A node that has just started knows it once it has applied its log.
pub(crate) async fn running(client: &Client) -> Result<EngineRecord, CliError> {
    let active = async || client.engines().await.map(|engines| engines.into_iter().find(|info| info.active));
    let active = poll((client.options().timeout, Duration::from_millis(50)), active, |it| !matches!(it, Ok(None)));
    let none = || CliError::new(Code::UpgradeRefused, "the cluster has no engine yet").help("outboard status");
    Ok(active.await?.ok_or_else(none)?.engine)
}

/// Waits until the leader and the node that answers have applied the log. After a restart, they may
/// run an earlier engine until then, and not know the latest change.
pub(crate) async fn await_replay(client: &Client) -> Result<(), CliError> {
    let (began, mut target) = (Instant::now(), u64::MAX);
    loop {
        let status = client.status().await?;
        let leader = status.leader().and_then(|member| member.status.as_ref());
        // A new leader may have a shorter log.
        target = leader.map_or(target, |leader| leader.log_last.min(target));
        let has_applied = |member: &MemberStatus| member.status.as_ref().is_some_and(|node| node.applied >= target);
        let is_leader_ready = status.leader().is_some_and(has_applied);
        let is_ready = status.members.iter().any(|member| member.node == status.queried_node && has_applied(member));
        let patience = if leader.is_some() && !is_leader_ready { LOAD_TIMEOUT } else { RESTART_TIMEOUT };
        if is_leader_ready && is_ready || began.elapsed() >= patience {
            return Ok(());
        }
        sleep(Duration::from_millis(20)).await;
    }
}

/// Compares the running engine with one that the cluster has. Returns `None` if the nodes
/// cannot tell, because they run an earlier release or refuse the engine.
pub(crate) async fn commands(client: &Client, new: &EngineRecord) -> Result<Option<CommandChanges>, CliError> {
    let deadline = Instant::now() + LOAD_TIMEOUT;
    loop {
        let reports = client.reports(ReportRequest { with_keys: true, engine: Some(new.digest) }).await?;
        if let Some(commands) = reports.iter().find_map(|report| report.commands.as_ref()) {
            return Ok(CommandChanges::of(&reports, commands));
        }
        let engines = client.engines().await?;
        let mut readiness = engines.iter().filter(|info| info.engine == *new).flat_map(|info| &info.nodes);
        let is_ready = readiness.any(|(_, readiness)| *readiness == outboard_wire::bulk::Readiness::Ready);
        if reports.is_empty() || !is_ready || Instant::now() >= deadline {
            return Ok(None);
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// What an upgrade would do with the tables. An engine that is not staged has to be given.
pub(crate) async fn tables(
    client: &Client,
    new: &EngineRecord,
    unstaged: Option<&AdmittedEngine>,
) -> Result<TablePlan, CliError> {
    let request =
        TablePlanRequest { engine: Some(new.clone()), description: unstaged.map(|it| it.tables().to_string()) };
    let plan = match unstaged {
        Some(engine) => client.table_plan_with(&request, &engine.timer_commands()).await?,
        None => client.table_plan(&request).await?,
    };
    Ok(plan.unwrap_or_default())
}

/// Returns the messages that the nodes keep, and a follower that continues after them.
pub(crate) async fn kept_messages(client: &Client) -> Result<(Follower, Vec<Item>), ClientError> {
    let (mut follower, mut history) = (Follower::default(), Vec::new());
    for _ in 0..HISTORY_REQUESTS_MAX {
        let pages = client.engine_logs(follower.request.clone()).await?;
        let applied = pages.iter().map(|page| page.applied).max().unwrap_or(0);
        history.extend(follower.merge(pages));
        if !follower.is_behind {
            // A node that restarts may replay entries whose messages nobody has any more.
            follower.request.after = follower.request.after.max(Position { index: applied, number: u32::MAX });
            break;
        }
    }
    messages::sort(&mut history);
    Ok((follower, history))
}

/// Returns what is new, without waiting. If the call is dropped, nothing is lost.
pub(crate) async fn new_messages(client: &Client, follower: &mut Follower) -> Result<Vec<Item>, ClientError> {
    let pages = client.engine_logs(follower.request.clone()).await?;
    Ok(follower.merge(pages))
}
