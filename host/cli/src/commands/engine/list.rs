//! `engine list`: lists the engines of the cluster, and for each node whether it can run them.

use crate::commands::leader::name_of;
use crate::error::CliError;
use crate::input::global::Global;
use crate::output::Output;
use crate::output::json;
use crate::output::table::{Align, columns};
use crate::remote::session;
use crate::units;
use outboard_wire::bulk::Readiness;
use outboard_wire::client::EngineInfo;
use outboard_wire::status::ClusterStatus;
use serde_json::json;

pub(crate) async fn run(global: &Global, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let engines = client.engines().await?;
    let status = client.status().await?;
    if out.format().is_json() {
        let engines: Vec<_> = engines.iter().map(|info| document(info, &status)).collect();
        return out.document(&json!({ "$type": "engines", "engines": engines }));
    }
    text(&engines, &status).iter().try_for_each(|line| out.line(line))
}

fn document(info: &EngineInfo, status: &ClusterStatus) -> serde_json::Value {
    let mut document = json::engine(&info.engine);
    document["active"] = json!(info.active);
    let nodes = info.nodes.iter().map(|(node, readiness)| json::readiness(&name_of(status, *node), readiness));
    document["nodes"] = nodes.collect();
    document
}

fn text(engines: &[EngineInfo], status: &ClusterStatus) -> Vec<String> {
    let head = ["", "DIGEST", "ENGINE", "LAYOUT", "SIZE", "NODES"].map(str::to_owned).to_vec();
    let rows = engines.iter().map(|info| {
        let engine = &info.engine;
        vec![
            if info.active { "*".to_owned() } else { String::new() },
            engine.digest.short(),
            engine.title(),
            engine.layout.to_string(),
            units::size(engine.bytes),
            readiness_text(info, status),
        ]
    });
    let rows: Vec<Vec<String>> = std::iter::once(head).chain(rows).collect();
    columns(&[Align::Left, Align::Left, Align::Left, Align::Left, Align::Right, Align::Left], &rows)
}

/// Formats the readiness of the nodes: `3/3 ready`, followed by the nodes that are not ready.
fn readiness_text(info: &EngineInfo, status: &ClusterStatus) -> String {
    let ready = info.nodes.iter().filter(|(_, readiness)| matches!(readiness, Readiness::Ready)).count();
    let mut text = format!("{ready}/{} ready", info.nodes.len());
    for (node, readiness) in &info.nodes {
        let name = name_of(status, *node);
        match readiness {
            Readiness::Ready => {}
            Readiness::Waiting => text.push_str(&format!(", {name} is preparing")),
            Readiness::Refused(why) => text.push_str(&format!(", {name}: {why}")),
        }
    }
    text
}
