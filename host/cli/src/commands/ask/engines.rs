//! Asks which engine runs, what it has logged, and how another one differs from it.

use crate::commands::decide::cluster;
use crate::commands::decide::commands::CommandChanges;
use crate::commands::decide::messages::{self, Follower, Item};
use crate::commands::decide::modules::ModuleChange;
use crate::error::{CliError, Code};
use crate::remote::patience::{self, LOAD_TIMEOUT, Patience};
use crate::remote::session::poll;
use bytes::Bytes;
use outboard_client::{Client, ClientError, Consistency};
use outboard_node::AdmittedEngine;
use outboard_wire::bulk::{Pushed, Readiness};
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_log::{KEPT_BYTES_MAX, PAGE_BYTES_MAX, Position};
use outboard_wire::report::ReportRequest;
use outboard_wire::status::MemberStatus;
use outboard_wire::table_change::{TablePlan, TablePlanRequest};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::sleep;

/// Interval at which a push asks which nodes it waits for.
const PUSH_POLL_INTERVAL: Duration = Duration::from_millis(250);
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
    let mut for_leader = Patience::needed("apply the log", LOAD_TIMEOUT);
    let (mut for_own, mut target) = (Patience::at_most("catch up with a leader", RESTART_TIMEOUT), u64::MAX);
    loop {
        let status = client.status().await?;
        let leader = status.leader().and_then(|member| member.status.as_ref());
        // A new leader may have a shorter log.
        target = leader.map_or(target, |leader| leader.log_last.min(target));
        let has_applied = |member: &MemberStatus| member.status.as_ref().is_some_and(|node| node.applied >= target);
        let is_ready = status.members.iter().any(|member| member.node == status.queried_node && has_applied(member));
        if let Some(leader) = leader.filter(|leader| leader.applied < target) {
            for_leader.insist(client, &status, &[leader.node]).await?;
        } else if leader.is_some() && is_ready || !for_own.goes_on(client, &status, &[status.queried_node]).await {
            return Ok(());
        }
        sleep(Duration::from_millis(20)).await;
    }
}

/// Copies a component to all nodes, and waits for those that can compile it now. The inner error is the
/// cluster's refusal.
pub(crate) async fn push(
    client: &Client,
    bytes: Bytes,
    on_progress: impl FnMut(u64),
) -> Result<Result<Pushed, String>, CliError> {
    let (mut patience, size) = (Patience::needed("compile the engine", LOAD_TIMEOUT), bytes.len() as u64);
    let pushed = tokio::select! {
        pushed = client.push(bytes, patience.left(), on_progress) => pushed,
        never = name_compilers(client, size, &mut patience) => match never {},
    };
    match pushed {
        Err(ClientError::Refused(why)) => Ok(Err(why)),
        Err(ClientError::Timeout(_)) => Err(patience.timed_out("the cluster")),
        pushed => Ok(Ok(pushed?)),
    }
}

/// Names the nodes for which the push of a component of this size waits. The node that receives it
/// compiles it first, and then lists it for the others.
async fn name_compilers(client: &Client, size: u64, patience: &mut Patience) -> Infallible {
    sleep(patience.quiet_for()).await;
    loop {
        // The push reports it if the cluster does not answer.
        if let Ok((status, engines)) = tokio::try_join!(client.status(), client.engines()) {
            let staged = Vec::from_iter(engines.iter().filter(|info| info.engine.bytes == size));
            let mut late =
                Vec::from_iter(staged.iter().flat_map(|it| cluster::nodes_with(&it.nodes, &Readiness::Waiting)));
            late.extend(staged.is_empty().then_some(status.queried_node));
            patience.goes_on(client, &status, &late).await;
        }
        sleep(PUSH_POLL_INTERVAL).await;
    }
}

/// Fails if a voter has not compiled an engine, which the cluster needs for an upgrade.
pub(crate) async fn check_compiled(client: &Client, nodes: &[(u64, Readiness)]) -> Result<(), CliError> {
    let late = cluster::nodes_with(nodes, &Readiness::Waiting);
    if late.is_empty() {
        return Ok(());
    }
    let (names, verb) =
        (patience::describe(client, &client.status().await?, &late).await, if late.len() == 1 { "does" } else { "do" });
    let help = "every voter needs it: repeat the command when outboard status is healthy, or remove that member";
    Err(CliError::new(Code::UpgradeRefused, format!("{names} {verb} not have the engine ready yet")).help(help))
}

/// Compares the running engine with one that the cluster has. Returns `None` if the nodes
/// cannot tell, because they run an earlier release or refuse the engine.
pub(crate) async fn commands(client: &Client, new: &EngineRecord) -> Result<Option<CommandChanges>, CliError> {
    let mut patience = Patience::needed("load the engine", LOAD_TIMEOUT);
    loop {
        let reports = client.reports(ReportRequest { with_keys: true, engine: Some(new.digest) }).await?;
        if let Some(commands) = reports.iter().find_map(|report| report.commands.as_ref()) {
            return Ok(CommandChanges::of(&reports, commands));
        }
        let engines = client.engines().await?;
        let staged = engines.iter().filter(|info| info.engine == *new);
        let loading = Vec::from_iter(staged.flat_map(|info| cluster::nodes_with(&info.nodes, &Readiness::Ready)));
        if reports.is_empty() || loading.is_empty() {
            return Ok(None);
        }
        patience.insist(client, &client.status().await?, &loading).await?;
        sleep(Duration::from_millis(100)).await;
    }
}

/// How the modules of two engines differ. Those of an engine that is not staged have to be given.
/// Returns `None` if the nodes cannot tell, because they run an earlier release.
pub(crate) async fn modules(
    client: &Client,
    [old, new]: [&EngineRecord; 2],
    unstaged: Option<&AdmittedEngine>,
) -> Option<Vec<ModuleChange>> {
    let of = async |engine: &EngineRecord| match engine.layout == engine.layout.base() {
        true => Some(Vec::new()),
        // The change itself does not depend on the answer, and reports a cluster that gives none.
        false => client.modules_of(engine.digest).await.ok(),
    };
    let new = match unstaged {
        Some(engine) => engine.inspection().modules,
        None => of(new).await?,
    };
    Some(ModuleChange::between(&of(old).await?, &new))
}

/// What an upgrade would do with the tables. An engine that is not staged has to be given.
pub(crate) async fn tables(
    client: &Client,
    new: &EngineRecord,
    unstaged: Option<&AdmittedEngine>,
) -> Result<TablePlan, CliError> {
    let mut request = TablePlanRequest { engine: Some(new.clone()), description: None };
    let plan = match unstaged {
        Some(engine) => {
            let has_modules = engine.tables().parts.len() > 1;
            let stored = if has_modules { client.module_report(Consistency::Linearizable).await? } else { None };
            let tables = engine
                .tables_for(stored.unwrap_or_default())
                .map_err(|reason| CliError::new(Code::EngineFailed, reason))?;
            request.description = Some(tables.to_string());
            client.table_plan_with(&request, &engine.timer_commands()).await?
        }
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
