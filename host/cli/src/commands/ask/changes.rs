//! Asks about a change of the engine, waits for its steps, and cancels it.

use crate::commands::decide::checks::{self, Findings, Options, Pending};
use crate::commands::decide::names::Names;
use crate::commands::decide::rollback::Price;
use crate::commands::decide::{self, cluster};
use crate::error::CliError;
use crate::remote::patience::{LOAD_TIMEOUT, Patience};
use outboard_client::{Client, ClientError};
use outboard_wire::client::Upgraded;
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::ConversionChecks;
use outboard_wire::engine_change::EngineChange;
use outboard_wire::level::Feature;
use outboard_wire::report::ReportRequest;
use outboard_wire::status::ClusterStatus;
use outboard_wire::table_change::TablePlanRequest;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The reason of a change's end that an operator has requested.
pub(crate) const BY_OPERATOR: &str = "requested by an operator";
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum time to wait until all nodes have applied the upgrade and compared their states.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
const SETTLE_EVERY: Duration = Duration::from_millis(50);

/// The change that is in progress.
pub(crate) async fn current(client: &Client) -> Result<Option<EngineChange>, CliError> {
    Ok(client.engine_changes().await?.pop().filter(|change| change.ended.is_none()))
}

/// Asks the nodes for the checks of a change.
pub(crate) async fn checks(client: &Client, change: u64) -> Result<Option<ConversionChecks>, CliError> {
    Ok(checks::latest(&client.reports(ReportRequest { with_keys: true, engine: None }).await?, change).cloned())
}

/// The tables of the old and of the new engine, if a change converts them.
pub(crate) async fn names(client: &Client, change: u64) -> Result<[Names; 2], CliError> {
    let plan = client.table_plan(&TablePlanRequest::default()).await?;
    Ok(Names::of(&plan.map(|plan| plan.tables).filter(|tables| tables.change == change).unwrap_or_default()))
}

/// What a return to the old engine would lose.
pub(crate) async fn price(client: &Client, change: &EngineChange) -> Result<Price, CliError> {
    let modules = match change.switched {
        Some(_) => super::engines::modules(client, [&change.to.engine, &change.from.engine], None).await,
        None => Some(Vec::new()),
    };
    let ([_, names], checks, is_complete) =
        tokio::try_join!(names(client, change.id), checks(client, change.id), names_every_loss(client))?;
    Ok(Price { names, losses: checks.unwrap_or_default().rollback, modules, changes_allowance: false, is_complete })
}

/// Whether the cluster also knows which fields and timers a return would lose.
async fn names_every_loss(client: &Client) -> Result<bool, CliError> {
    Ok(Feature::NamedLoss.is_in(cluster::format_level(&client.status().await?)))
}

/// Cancels a change, or else the current one. If the cluster has switched, it returns to the old
/// engine unless that would lose anything.
pub(crate) async fn cancel(client: &Client, change: Option<u64>, reason: &str) -> Result<Option<Upgraded>, CliError> {
    match names_every_loss(client).await? {
        true => client.roll_back(change.unwrap_or(0), &[], reason).await.map_err(CliError::from),
        false => client.end_engine_change(false, reason).await.map_err(CliError::from),
    }
}

/// Waits until the checks of a change whose copy is complete have ended, or one has failed.
pub(crate) async fn await_checks(
    client: &Client,
    (new, change): (&EngineRecord, u64),
    options: &Options,
    findings: &mut Findings,
    on_progress: impl Fn(Pending),
) -> Result<(), CliError> {
    let (began, mut has_allowed, mut patience) = (Instant::now(), false, None);
    loop {
        // This fails if the change was cancelled, or if the cluster has no leader for too long.
        client.prepare_engine(&new.digest.to_string(), Some(change)).await?;
        let status = client.status_with_reasons().await?;
        // The node that is asked may not have applied the beginning of the change yet.
        if let Some(own) = client.engine_changes().await?.iter().find(|known| known.id == change) {
            findings.is_converted = !own.shares_tables();
            if (findings.has_census(&status) || !findings.tables.allowed.is_empty()) && !has_allowed {
                // This also withdraws what an interrupted command has allowed.
                match client.allow_loss(change, false, &findings.tables.allowed).await {
                    // The change has just ended. The next round finds out why.
                    Err(ClientError::Refused(_)) => continue,
                    allowed => allowed?,
                }
                has_allowed = true;
            }
            let reports = client.reports(ReportRequest { with_keys: true, engine: None }).await?;
            match findings.observe(change, (&status, &reports), began.elapsed(), options) {
                Some(Pending::Nodes(late)) => {
                    let patience = patience.get_or_insert_with(|| Patience::needed("finish the trial", LOAD_TIMEOUT));
                    patience.insist(client, &status, &late).await?;
                }
                Some(pending) => on_progress(pending),
                None => return Ok(()),
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until every node has switched and the nodes have compared their states at or after the
/// index of the upgrade. Meanwhile the new engine may have failed and the old one be back.
pub(crate) async fn settle(client: &Client, upgraded: &Upgraded) -> Option<ClusterStatus> {
    let (mut patience, mut last) = (Patience::at_most("switch", SETTLE_TIMEOUT), None);
    while !patience.left().is_zero() {
        if let Ok(status) = client.status_within(patience.left()).await {
            let status = last.insert(status);
            let late = decide::upgrade::unswitched(status, upgraded);
            if decide::upgrade::is_settled(status, upgraded) || !patience.goes_on(client, status, &late).await {
                break;
            }
        }
        sleep(SETTLE_EVERY).await;
    }
    last
}
