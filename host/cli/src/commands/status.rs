//! `status`: shows the health of the cluster, the state of each node, and whether the replicas have
//! diverged.

#[cfg(test)]
pub(crate) mod tests;

use crate::commands::{ask, decide, show};
use crate::error::CliError;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;

pub(crate) async fn run(global: &Global, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let (status, details) = ask::status::collect(&client, async || client.status_with_reasons().await).await?;
    out.report(show::status::text(&status, &details), show::status::document(&status, &details))?;
    decide::health::exit_status(&status, &details)
}
