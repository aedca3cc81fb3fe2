//! `trigger`: shows how far the triggers of modules are, and rebuilds what they derive.

use crate::commands::show::triggers::{documents, lines, listed};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;
use clap::Subcommand;
use outboard_client::{Client, ClientError, Consistency, Rebuild, TriggerReport};
use outboard_wire::client::{RequestBody, UpdateRequest};
use serde_json::json;
use std::ffi::OsString;

/// The subcommands of `trigger`.
#[derive(Subcommand, Debug)]
pub(crate) enum TriggerCommand {
    /// Show each trigger and named watch, how far it has caught up, and why it fails
    List,
    /// Derive a module's data again from the keys; it cannot be read until that is done
    Rebuild {
        /// Module, as in `trigger list`
        module: String,
        /// Rebuild only the trigger or the watch with this name, such as one search index
        name: Option<OsString>,
        /// Show what would be rebuilt; change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

pub(crate) async fn run(global: &Global, command: TriggerCommand, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let TriggerCommand::Rebuild { module, name, dry_run } = command else {
        let all = list(&client, client.options().consistency).await?;
        let checks = client.trigger_checks(client.options().consistency).await?;
        return out.report(lines(&all, &checks), json!({ "$type": "triggers", "triggers": listed(&all, &checks) }));
    };
    let selection = Rebuild { module, name: name.map(|name| name.into_encoded_bytes().into()) };
    match client.check_permission(RequestBody::Update(UpdateRequest::Rebuild(Box::new(selection.clone())))).await {
        // The audit trail records only a real attempt.
        Err(ClientError::Forbidden(_)) if !dry_run => client.rebuild(selection.clone()).await?,
        checked => checked?,
    }
    let mut selected = select(&client, &selection).await?;
    if !dry_run {
        client.rebuild(selection).await?;
        for trigger in &mut selected {
            (trigger.is_catching_up, trigger.scanned, trigger.failed, trigger.error) = (true, 0, 0, None);
        }
        hint!("the rebuild runs in the background; to follow it: outboard trigger list");
    }
    let document = json!({ "$type": "triggers_rebuilt", "triggers": documents(&selected) });
    let lines = lines(&selected, &[]);
    if dry_run { out.plan(lines, document) } else { out.report(lines, document) }
}

async fn list(client: &Client, consistency: Consistency) -> Result<Vec<TriggerReport>, CliError> {
    let too_old = || CliError::new(Code::Usage, "the node does not report triggers").help("upgrade it to this version");
    Ok(client.module_report(consistency).await?.ok_or_else(too_old)?.triggers)
}

async fn select(client: &Client, selection: &Rebuild) -> Result<Vec<TriggerReport>, CliError> {
    let mut selected = list(client, Consistency::Linearizable).await?;
    selected.retain(|trigger| selection.selects(trigger));
    if selected.is_empty() {
        let which = if selection.name.is_some() { "no such" } else { "no" };
        let message = format!("the engine has {which} trigger or watch in a module {:?}", selection.module);
        return Err(CliError::new(Code::Usage, message).help("outboard trigger list"));
    }
    Ok(selected)
}
