//! `engine status`, `history`, `abort` and `finalize`: changes of the engine after they have begun.

use crate::commands::ask::changes::BY_OPERATOR;
use crate::commands::{ask, decide, show};
use crate::error::{CliError, Code};
use crate::output::Output;
use crate::units;
use outboard_client::Client;

/// Shows the change that is in progress or, if there is none, the last one.
pub(crate) async fn status(client: &Client, out: &mut Output) -> Result<(), CliError> {
    let (change, status) = (client.engine_changes().await?.pop(), client.status().await?);
    if let Some(change) = &change
        && let Some(checks) = ask::changes::checks(client, change.id).await?
    {
        let names = ask::changes::names(client, change.id).await?;
        return show::changes::status(Some(change), &status, (Some(&checks), &names), out);
    }
    show::changes::status(change.as_ref(), &status, (None, &Default::default()), out)
}

pub(crate) async fn history(client: &Client, out: &mut Output) -> Result<(), CliError> {
    show::changes::history(&client.engine_changes().await?, units::now_ms(), out)
}

/// Cancels the change that is in progress, unless the cluster has switched already.
pub(crate) async fn abort(client: &Client, out: &mut Output) -> Result<(), CliError> {
    if let Some(change) = ask::changes::current(client).await?.filter(|change| change.switched.is_some()) {
        let message = format!("the cluster has already switched to {}", change.to.engine.title());
        return Err(CliError::new(Code::UpgradeRefused, message).help(decide::rollback::way_back(&change)));
    }
    let switch = ask::changes::cancel(client, None, BY_OPERATOR).await.map_err(not_ended)?;
    show::changes::returned(switch.as_ref(), None, out)
}

/// Keeps the new engine for good.
pub(crate) async fn finalize(client: &Client, out: &mut Output) -> Result<(), CliError> {
    client.end_engine_change(true, BY_OPERATOR).await.map_err(not_ended)?;
    out.report(["the cluster keeps the new engine"], show::changes::end_document(None, true, None))
}

pub(super) fn not_ended(error: impl Into<CliError>) -> CliError {
    error.into().help("outboard engine history")
}
