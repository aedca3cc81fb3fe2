//! `engine list`, `inspect`, `push`, `remove` and `extract`, which leave the running engine alone.

use crate::commands::decide::{self, cluster};
use crate::commands::{ask, show};
use crate::component::admission;
use crate::component::file::{self, Component};
use crate::error::{CliError, Code, unwritable};
use crate::hint::{self, hint};
use crate::output::{Output, json, progress};
use crate::units;
use outboard_client::{Client, ClientError};
use outboard_node::Inspection;
use outboard_wire::bulk::Pushed;
use outboard_wire::client::engine_title;
use serde_json::json;

pub(crate) async fn list(client: &Client, out: &mut Output) -> Result<(), CliError> {
    show::engines::list(&client.engines().await?, &client.status().await?, out)
}

pub(crate) async fn inspect_running(client: &Client, out: &mut Output) -> Result<(), CliError> {
    let none = || CliError::new(Code::Unhealthy, "the cluster has no engine yet").help("outboard status");
    let record = cluster::engine(&client.status().await?).ok_or_else(none)?.clone();
    let commands = client.engine_commands().await?.into_iter().map(|it| (it.name, it.summary, it.writes)).collect();
    let modules = match client.engine_modules().await {
        // A node of an earlier release runs no engine with modules.
        Err(ClientError::Invalid(_)) => Vec::new(),
        modules => modules?,
    };
    show::engines::manifest(&Inspection { record, commands, modules }, out)
}

pub(crate) fn inspect(target: &str, out: &mut Output) -> Result<(), CliError> {
    let engine = admission::admit(target)?;
    show::engines::manifest(&engine.inspection(), out)?;
    admission::check_opens(&engine, target)?;
    hint!("all checks passed: a node of this version accepts the engine");
    Ok(())
}

pub(crate) fn plan_push(target: &str, out: &mut Output) -> Result<(), CliError> {
    let engine = admission::admit(target)?;
    if let Err(why) = engine.open_on_empty_tables() {
        hint!("warning: {why}; an upgrade works only if the engine opens on the records of the cluster");
    }
    let Inspection { record, commands, .. } = engine.inspection();
    let warnings = decide::commands::shadowed(commands.iter().map(|(name, ..)| name));
    hint::warn(&warnings);
    let document = json!({ "$type": "pushed", "engine": json::engine(&record), "nodes": [], "warnings": warnings });
    out.plan([format!("would push {}", engine_title(&record))], document)
}

pub(crate) async fn push(component: Component, client: &Client, out: &mut Output) -> Result<(), CliError> {
    let pushed = upload(client, component).await?;
    let warnings = ask::engines::commands(client, &pushed.engine).await?.map_or_else(Vec::new, |it| it.shadowed);
    hint::warn(&warnings);
    let status = client.status().await?;
    show::engines::pushed(&pushed, &status, &warnings, out)?;
    cluster::check_readiness(&status, &pushed.nodes)
}

/// Copies a component to all nodes, with a progress bar.
pub(crate) async fn upload(client: &Client, Component { bytes, source }: Component) -> Result<Pushed, CliError> {
    let total = bytes.len() as u64;
    let bar = progress::bar(Some(total)).with_style(progress::style("push {wide_bar} {bytes}/{total_bytes} {msg}"));
    let on_progress = |sent| {
        bar.set_position(sent);
        if sent == total {
            bar.set_message("checking and compiling on all nodes");
        }
    };
    let pushed = ask::engines::push(client, bytes, on_progress).await;
    bar.finish_and_clear();
    // The reason can also be a temporary problem of a node.
    pushed?.map_err(|why| {
        CliError::new(Code::NotAnEngine, format!("the cluster refused {source}: {why}")).help("outboard explain OB7003")
    })
}

/// Removes an engine from the cluster.
pub(crate) async fn remove(client: &Client, target: &str, out: &mut Output) -> Result<(), CliError> {
    let Some(engine) = cluster::find_staged(target, &client.engines().await?)? else {
        let message = format!("the cluster has no engine named {target}");
        return Err(CliError::new(Code::EngineNotFound, message).help("outboard engine list"));
    };
    let digest = engine.digest.to_string();
    client.remove_engine(&digest).await?;
    hint!("removed; the nodes delete its file at a later start");
    if out.format().is_json() { out.document(&json!({ "$type": "engine_removed", "digest": digest })) } else { Ok(()) }
}

pub(crate) fn extract(name: &str, file: &std::path::Path, out: &mut Output) -> Result<(), CliError> {
    let unknown = || file::no_such_engine(name, file::built_in_names());
    let bytes = &file::built_in(name).ok_or_else(unknown)??.bytes[..];
    if file.as_os_str() == "-" {
        return out.bytes(bytes);
    }
    std::fs::write(file, bytes).map_err(|error| unwritable(file, &error))?;
    hint!("wrote {name} ({}) to {}", units::size(bytes.len() as u64), file.display());
    Ok(())
}
