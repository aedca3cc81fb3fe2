//! `engine upgrade --dry-run`: prints what an upgrade would do, or fails as it would.

use super::upgrade::{Target, compare_versions, find};
use crate::commands::decide;
use crate::commands::decide::checks::Options;
use crate::commands::decide::commands::CommandChanges;
use crate::commands::decide::plan::{Plan, REFUSED};
use crate::commands::decide::route::{self, ONLY_STRINGS, VIA};
use crate::commands::decide::tables::TableChanges;
use crate::commands::{ask, show};
use crate::component::admission;
use crate::error::CliError;
use crate::hint::{self, hint};
use crate::output::Output;
use outboard_client::Client;
use outboard_wire::client::{AdminRequest, RequestBody};
use outboard_wire::report::ReportRequest;

pub(crate) async fn run(client: &Client, target: &str, options: &Options, out: &mut Output) -> Result<(), CliError> {
    let request = AdminRequest::EngineUpgrade { digest: String::new(), change: None, switches: true };
    client.check_permission(RequestBody::Admin(request)).await?;
    ask::engines::await_replay(client).await?;
    let (engines, reports) = (client.engines().await?, client.reports(ReportRequest::default()).await?);
    let (commands, new, unstaged) = match find(target, &engines)? {
        Target::File(_) => {
            let engine = admission::admit(target)?;
            let inspection = engine.inspection();
            let names: Vec<String> = inspection.commands.into_iter().map(|(name, ..)| name).collect();
            (CommandChanges::of(&reports, &names), inspection.record, Some(engine))
        }
        Target::Staged(engine) => (ask::engines::commands(client, &engine).await?, engine, None),
    };
    let active = engines.iter().find(|info| info.active).map(|info| info.engine.clone());
    let old = active.ok_or_else(|| decide::plan::refused("the cluster has no engine yet".to_owned()))?;
    let older = compare_versions(&old, &new);
    let modules = match commands {
        Some(_) => ask::engines::modules(client, [&old, &new], unstaged.as_ref()).await,
        None => None,
    };
    hint::warn(&decide::modules::warnings(modules.as_deref()));

    let changes = client.engine_changes().await?;
    let via = if route::needs_detour(&old, &new) { Some(admission::admit(VIA)?.inspection().record) } else { None };
    let effect = match &via {
        Some(via) => decide::plan::effect(via, &new, &[])?,
        None => decide::plan::effect(&old, &new, &changes)?,
    };
    let tables = TableChanges::new(ask::engines::tables(client, &new, unstaged.as_ref()).await?, &options.allow_loss)?;
    tables.check(options.strict).map_err(|error| error.with_context(REFUSED))?;
    hint::warn(&tables.plan.doubts);
    hint::warn(&tables.plan.unchecked);

    let (plan, status) = (Plan { old, via, new, effect, tables, commands, modules }, client.status().await?);
    plan.check(&changes, &engines, &status)?;
    if route::keeps_only_strings(&plan.old, &plan.new) {
        hint!("{ONLY_STRINGS}; a dry run does not check that");
    }
    plan.commands.iter().for_each(|commands| hint::warn(&commands.shadowed));
    let checked = plan.commands.iter().try_for_each(|commands| commands.check(&plan.new, &options.allow_removed));
    // With JSON, an error is the only document.
    if checked.is_ok() || !out.format().is_json() {
        show::upgrade::plan(&plan, plan.disk(&status, &reports), &older, out)?;
    }
    checked.map_err(|error| error.with_context(REFUSED))
}
