//! Switches the engine of a development cluster, and goes back to the one before the last save.
//!
//! An old engine that stands by would answer in place of a command that panics, and hide it. So
//! `dev` ends every change at once, and its rollback is an upgrade to the engine before.

use super::upgrade;
use crate::commands::decide::checks::Options;
use crate::error::CliError;
use outboard_client::Client;
use outboard_wire::client::Upgraded;
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_change::EngineChange;

/// The reasons in the history of changes.
pub(crate) const SAVED: &str = "switched by `outboard engine dev`";
const UNDONE: &str = "rolled back in `outboard engine dev`";

/// The last switch, if `dev` has made it and the cluster still has the engine before it.
pub(crate) async fn last_save(client: &Client) -> Result<Option<EngineChange>, CliError> {
    let changes = client.engine_changes().await?;
    let last = changes.into_iter().rfind(|change| change.switched.is_some() || change.ended.is_none());
    let Some(save) = last.filter(|change| change.ended.as_ref().is_some_and(|end| end.reason == SAVED)) else {
        return Ok(None);
    };
    let is_kept = client.engines().await?.iter().any(|info| info.engine.digest == save.from.engine.digest);
    Ok(is_kept.then_some(save))
}

/// Returns to the engine before a save.
pub(crate) async fn undo(client: &Client, save: EngineChange, allowed: &[String]) -> Result<Upgraded, CliError> {
    let (from, to) = (save.to.engine, save.from.engine);
    let index = switch(client, &to, allowed, UNDONE).await?;
    remove(client, &from).await;
    Ok(Upgraded { from, to, index, pause_us: 0 })
}

/// Switches to an engine for good, and returns the index of the switch.
pub(crate) async fn switch(
    client: &Client,
    new: &EngineRecord,
    allowed: &[String],
    reason: &str,
) -> Result<u64, CliError> {
    upgrade::switch(client, &new.digest.to_string(), &options(client, allowed).await?).await?.check()?;
    let change = client.engine_changes().await?.pop();
    if change.as_ref().is_some_and(|change| change.ended.is_none()) {
        client.end_engine_change(true, reason).await?;
    }
    Ok(change.and_then(|change| change.switched).map_or(0, |switched| switched.index))
}

/// The only client is the author, so there is no trial, and commands may disappear.
pub(super) async fn options(client: &Client, allowed: &[String]) -> Result<Options, CliError> {
    let allow_removed = client.engine_commands().await?.into_iter().map(|command| command.name).collect();
    Ok(Options { yes: true, allow_loss: allowed.to_vec(), allow_removed, ..Options::default() })
}

/// A cluster holds only so many engines, and each takes memory. One that is in use stays.
pub(crate) async fn remove(client: &Client, engine: &EngineRecord) {
    if let Err(error) = client.remove_engine(&engine.digest.to_string()).await {
        tracing::warn!(%error, "cannot remove the engine {}", engine.title());
    }
}
