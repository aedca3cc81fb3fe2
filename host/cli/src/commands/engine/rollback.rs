//! `engine rollback`: returns to the old engine, unless that would lose records that were written
//! since the switch.

use super::changes::{self, BY_OPERATOR};
use super::checks;
use super::tables::Names;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::output::json;
use crate::remote::session;
use outboard_client::Client;
use outboard_wire::client::Upgraded;
use outboard_wire::conversion_check::Losses;
use outboard_wire::engine_change::EngineChange;
use serde_json::json;

pub(super) async fn run(
    global: &Global,
    allow_loss: &[String],
    dry_run: bool,
    out: &mut Output,
) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    if let Some(save) = super::dev::undo::last_save(&client).await? {
        return super::dev::undo::run(&client, global, save, (allow_loss, dry_run), out).await;
    }
    if !dry_run {
        return changes::show_end(rollback(&client, allow_loss).await?.as_ref(), false, out);
    }
    let refused = |reason: String| CliError::new(Code::UpgradeRefused, reason).help("outboard engine history");
    let change = current(&client).await?.ok_or_else(|| refused("no change of the engine is in progress".into()))?;
    let old = change.from.engine.title();
    if let Some(reason) = &change.no_way_back {
        return Err(refused(format!("the cluster cannot return to {old}: {reason}")));
    }
    let [_, names] = Names::of_change(&client, change.id).await?;
    let losses =
        Losses { allowed: names.resolve(allow_loss)?.into_iter().collect(), ..losses(&client, &change).await? };
    check(&change, &losses, &names)?;
    let mut lines = vec![match change.switched {
        Some(_) => format!("would return to {old}"),
        None => "would cancel the change; the old engine keeps running".to_owned(),
    }];
    lines.extend(checks::given_up(&losses, &names).map(|text| format!("would give up: {text}")));
    let [from, to] = [&change.to, &change.from].map(|side| change.switched.map(|_| json::engine(&side.engine)));
    out.plan_lines(&lines, json!({ "$type": "engine_change_ended", "keeps_new": false, "from": from, "to": to }))
}

/// Returns to the old engine, or cancels a change before its switch. Also used by the shell.
pub(crate) async fn rollback(client: &Client, allow_loss: &[String]) -> Result<Option<Upgraded>, CliError> {
    let change = current(client).await?.filter(EngineChange::is_reversible);
    let mut names = Names::default();
    if let Some(change) = change.as_ref().filter(|change| !change.shares_tables()) {
        [_, names] = Names::of_change(client, change.id).await?;
        let allowed = &names.resolve(allow_loss)?;
        let known = losses(client, change).await?;
        let losses = Losses { allowed: allowed.iter().copied().collect(), tables: known.tables };
        // The cluster must not remember the permission of a command that fails.
        check(change, &losses, &names)?;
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
        check(change, &losses, &names)?;
    }
    let ended = ended.map_err(|error| CliError::from(error).help("outboard engine history"))?;
    checks::given_up(&losses, &names).for_each(|text| hint!("given up: {text}"));
    Ok(ended)
}

async fn current(client: &Client) -> Result<Option<EngineChange>, CliError> {
    Ok(client.engine_changes().await?.pop().filter(|change| change.ended.is_none()))
}

async fn losses(client: &Client, change: &EngineChange) -> Result<Losses, CliError> {
    Ok(checks::of(client, change.id).await?.unwrap_or_default().rollback)
}

fn check(change: &EngineChange, losses: &Losses, names: &Names) -> Result<(), CliError> {
    let Some(reason) = names.refusal(losses) else { return Ok(()) };
    let [old, new] = [&change.from, &change.to].map(|side| side.engine.title());
    let message = format!("the return to {old} would lose data: {reason}; {new} keeps running");
    let back = format!("outboard engine upgrade {}", change.from.engine.digest.short());
    let give_up = names.give_up(losses.tables.keys().copied());
    let help = format!("upgrade to {new} with a correct conversion, then run {back}; {give_up}");
    Err(CliError::new(Code::UpgradeRefused, message).help(help))
}
