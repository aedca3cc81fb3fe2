//! `engine push`: copies a component to all nodes and shows the progress.

use std::time::Duration;

use super::removed::CommandChanges;
use super::shadowed;
use crate::commands::engine::component::{self, Component};
use crate::commands::leader::name_of;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::output::json;
use crate::remote::session;
use indicatif::{ProgressBar, ProgressStyle};
use outboard_client::{Client, ClientError};
use outboard_wire::bulk::{Pushed, Readiness};
use outboard_wire::client::engine_title;
use serde_json::json;

/// Minimum timeout of a push. Copying and compiling a component takes longer than a command,
/// especially on a busy machine. The push does not wait for unreachable nodes.
const TIMEOUT_MIN: Duration = Duration::from_secs(120);

pub(crate) async fn run(global: &Global, target: &str, dry_run: bool, out: &mut Output) -> Result<(), CliError> {
    let component = component::named(target)?;
    if dry_run {
        let inspection = super::inspect::inspect_and_warn(target)?;
        let text = format!("would push {}", engine_title(&inspection.record));
        let warnings = shadowed::warn(inspection.commands.iter().map(|(name, ..)| name));
        let engine = json::engine(&inspection.record);
        return out.plan(text, json!({ "$type": "pushed", "engine": engine, "nodes": [], "warnings": warnings }));
    }
    let client = session::connect(global).await?;
    let pushed = push(&client, global, component).await?;
    let warnings = CommandChanges::of_staged(&client, &pushed.engine).await?.map_or_else(Vec::new, |it| it.warn());
    let status = client.status().await?;
    let named: Vec<(String, &Readiness)> =
        pushed.nodes.iter().map(|(node, readiness)| (name_of(&status, *node), readiness)).collect();
    if out.format().is_json() {
        out.document(&json!({
            "$type": "pushed",
            "engine": json::engine(&pushed.engine),
            "nodes": named.iter().map(|(name, readiness)| json::readiness(name, readiness)).collect::<Vec<_>>(),
            "warnings": warnings,
        }))?;
    } else {
        out.line(format!("{}  ready on {}", engine_title(&pushed.engine), ready(&pushed)))?;
        hint!("to switch to it: outboard engine upgrade {}", pushed.engine.digest.short());
    }
    check(&named)
}

/// Pushes a component and shows a progress bar.
pub(crate) async fn push(client: &Client, global: &Global, component: Component) -> Result<Pushed, CliError> {
    let bar = if global.quiet { ProgressBar::hidden() } else { ProgressBar::new(component.bytes.len() as u64) };
    let style = ProgressStyle::with_template("push {wide_bar} {bytes}/{total_bytes} {msg}");
    bar.set_style(style.expect("the template is a constant that indicatif knows"));
    let total = component.bytes.len() as u64;
    let timeout = global.timeout.max(TIMEOUT_MIN);
    let pushed = client.push(component.bytes, timeout, |sent| {
        bar.set_position(sent);
        if sent == total {
            bar.set_message("checking and compiling on all nodes");
        }
    });
    let pushed = pushed.await;
    bar.finish_and_clear();
    pushed.map_err(|error| match error {
        // The reason can also be a temporary problem of a node.
        ClientError::Refused(why) => {
            CliError::new(Code::NotAnEngine, format!("the cluster refused {}: {why}", component.source))
                .help("outboard explain OB7003")
        }
        other @ (ClientError::Unavailable(_)
        | ClientError::Timeout(_)
        | ClientError::Unknown(_)
        | ClientError::Rejected(_)
        | ClientError::Failed(_)
        | ClientError::Invalid(_)
        | ClientError::WatchFailed
        | ClientError::Auth(_)
        | ClientError::Conflict(_)
        | ClientError::AtRisk(_)
        | ClientError::Forbidden(_)
        | ClientError::ChangesGone { .. }
        | ClientError::Protocol(_)) => other.into(),
    })
}

/// Returns how many nodes are ready, such as `2/3`.
fn ready(pushed: &Pushed) -> String {
    let ready = pushed.nodes.iter().filter(|(_, readiness)| matches!(readiness, Readiness::Ready)).count();
    format!("{ready}/{}", pushed.nodes.len())
}

fn check(named: &[(String, &Readiness)]) -> Result<(), CliError> {
    let mut refusals = Vec::new();
    for (name, readiness) in named {
        match readiness {
            Readiness::Ready => {}
            Readiness::Waiting => eprintln!("{name} does not have the engine ready yet"),
            Readiness::Refused(why) => refusals.push(format!("{name} cannot run the engine: {why}")),
        }
    }
    if refusals.is_empty() {
        return Ok(());
    }
    Err(CliError::new(Code::UpgradeRefused, refusals.join("; ")))
}
