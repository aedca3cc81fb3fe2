//! `engine rollback`: returns to the old engine, unless that would lose records that were written
//! since the switch.

use super::changes::{self, BY_OPERATOR};
use super::checks;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::output::json;
use crate::remote::session;
use outboard_client::Client;
use outboard_wire::client::Upgraded;
use outboard_wire::conversion_check::{Losses, TableName};
use outboard_wire::engine_change::EngineChange;
use serde_json::json;

pub(super) async fn run(
    global: &Global,
    allowed: &[TableName],
    dry_run: bool,
    out: &mut Output,
) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    if !dry_run {
        return changes::show_end(rollback(&client, allowed).await?.as_ref(), false, out);
    }
    let refused = |reason: String| CliError::new(Code::UpgradeRefused, reason).help("outboard engine history");
    let change = current(&client).await?.ok_or_else(|| refused("no change of the engine is in progress".into()))?;
    let old = change.from.engine.title();
    if let Some(reason) = &change.no_way_back {
        return Err(refused(format!("the cluster cannot return to {old}: {reason}")));
    }
    let losses = Losses { allowed: allowed.iter().copied().collect(), ..losses(&client, &change).await? };
    check(&change, &losses)?;
    let mut lines = vec![match change.switched {
        Some(_) => format!("would return to {old}"),
        None => "would cancel the change; the old engine keeps running".to_owned(),
    }];
    lines.extend(checks::given_up(&losses).map(|text| format!("would give up: {text}")));
    let [from, to] = [&change.to, &change.from].map(|side| change.switched.map(|_| json::engine(&side.engine)));
    out.plan_lines(&lines, json!({ "$type": "engine_change_ended", "keeps_new": false, "from": from, "to": to }))
}

/// Returns to the old engine, or cancels a change before its switch. Also used by the shell.
pub(crate) async fn rollback(client: &Client, allowed: &[TableName]) -> Result<Option<Upgraded>, CliError> {
    let change = current(client).await?.filter(EngineChange::is_reversible);
    if let Some(change) = &change {
        let known = losses(client, change).await?;
        let losses = Losses { allowed: allowed.iter().copied().collect(), tables: known.tables };
        // The cluster must not remember the permission of a command that fails.
        check(change, &losses)?;
        if losses.allowed != known.allowed {
            client.allow_loss(change.id, true, allowed).await?;
        }
    }
    let ended = client.end_engine_change(false, BY_OPERATOR).await;
    // Clients may have written meanwhile.
    let losses = match &change {
        Some(change) => losses(client, change).await.unwrap_or_default(),
        None => Losses::default(),
    };
    if let (Err(_), Some(change)) = (&ended, &change) {
        check(change, &losses)?;
    }
    let ended = ended.map_err(|error| CliError::from(error).help("outboard engine history"))?;
    checks::given_up(&losses).for_each(|text| hint!("given up: {text}"));
    Ok(ended)
}

async fn current(client: &Client) -> Result<Option<EngineChange>, CliError> {
    Ok(client.engine_changes().await?.pop().filter(|change| change.ended.is_none()))
}

async fn losses(client: &Client, change: &EngineChange) -> Result<Losses, CliError> {
    Ok(checks::of(client, change.id).await?.unwrap_or_default().rollback)
}

fn check(change: &EngineChange, losses: &Losses) -> Result<(), CliError> {
    let Some(reason) = losses.refusal() else { return Ok(()) };
    let [old, new] = [&change.from, &change.to].map(|side| side.engine.title());
    let message = format!("the return to {old} would lose data: {reason}; {new} keeps running");
    let back = format!("outboard engine upgrade {}", change.from.engine.digest.short());
    let help = format!("upgrade to {new} with a correct conversion, then run {back}; {}", checks::give_up(losses));
    Err(CliError::new(Code::UpgradeRefused, message).help(help))
}
