//! Engines: their manifests, the nodes that can run them, and newer versions.

use crate::commands::decide::cluster::{self, name_of};
use crate::commands::decide::versions::{Update, corrections};
use crate::error::CliError;
use crate::hint::hint;
use crate::output::{Output, json, table};
use crate::units;
use outboard_node::Inspection;
use outboard_wire::bulk::{Pushed, Readiness};
use outboard_wire::client::{EngineInfo, engine_title};
use outboard_wire::command::{EngineRecord, Layout};
use outboard_wire::manifest::ModuleSpec;
use outboard_wire::status::ClusterStatus;
use serde_json::{Value, json};

pub(crate) fn list(engines: &[EngineInfo], status: &ClusterStatus, out: &mut Output) -> Result<(), CliError> {
    let rows = engines.iter().map(|EngineInfo { engine, active, nodes }| {
        let mut text = format!("{} ready", ready(nodes));
        text.extend(nodes.iter().map(|(node, readiness)| match readiness {
            Readiness::Ready => String::new(),
            Readiness::Waiting => format!(", {} is preparing", name_of(status, *node)),
            Readiness::Refused(why) => format!(", {}: {why}", name_of(status, *node)),
        }));
        let mark = if *active { "*" } else { "" }.to_owned();
        [mark, engine.digest.short(), engine.title(), engine.layout.to_string(), units::size(engine.bytes), text]
    });
    let documents = engines.iter().map(|EngineInfo { engine, active, nodes }| {
        json::merged(json::engine(engine), json!({ "active": active, "nodes": readiness(nodes, status) }))
    });
    let lines = table::titled(["", "DIGEST", "ENGINE", "LAYOUT", ">SIZE", "NODES"], rows);
    out.report(lines, json!({ "$type": "engines", "engines": Value::from_iter(documents) }))
}

pub(crate) fn pushed(
    it: &Pushed,
    status: &ClusterStatus,
    warnings: &[String],
    out: &mut Output,
) -> Result<(), CliError> {
    if out.format().is_json() {
        let (engine, nodes) = (json::engine(&it.engine), readiness(&it.nodes, status));
        out.document(&json!({ "$type": "pushed", "engine": engine, "nodes": nodes, "warnings": warnings }))?;
    } else {
        out.line(format!("{}  ready on {}", engine_title(&it.engine), ready(&it.nodes)))?;
        hint!("to switch to it: outboard engine upgrade {}", it.engine.digest.short());
    }
    let waiting = it.nodes.iter().filter(|(_, readiness)| *readiness == Readiness::Waiting);
    waiting.for_each(|(node, _)| eprintln!("{} does not have the engine ready yet", name_of(status, *node)));
    Ok(())
}

/// Returns how many nodes are ready, such as `2/3`.
fn ready(nodes: &[(u64, Readiness)]) -> String {
    format!("{}/{}", nodes.iter().filter(|(_, readiness)| *readiness == Readiness::Ready).count(), nodes.len())
}

fn readiness(nodes: &[(u64, Readiness)], status: &ClusterStatus) -> Value {
    Value::from_iter(nodes.iter().map(|(node, readiness)| match readiness {
        Readiness::Ready => json!({ "node": name_of(status, *node), "state": "ready" }),
        Readiness::Waiting => json!({ "node": name_of(status, *node), "state": "waiting" }),
        Readiness::Refused(why) => json!({ "node": name_of(status, *node), "state": "refused", "why": why }),
    }))
}

/// Returns on how many nodes an engine runs, such as `3/3`.
pub(super) fn spread(status: &ClusterStatus, engine: &EngineRecord) -> String {
    let running = cluster::nodes(status).filter_map(|node| node.engine.as_ref());
    format!("{}/{}", running.filter(|own| own.digest == engine.digest).count(), status.members.len())
}

/// The line and the document that offer a newer version of the running engine, if there is one.
pub(super) fn update(status: &ClusterStatus) -> Option<(String, Value)> {
    let Update { engine, name, running, available, has_older_nodes } = Update::of(status)?;
    let (is_base, corrects) = (!engine.bases().is_empty(), corrections(name, running, available));
    let build = "outboard engine build && outboard engine upgrade target/engine.wasm";
    let (found, place, command) = match is_base {
        true => (format!("{} contains {name} {running}", engine.title()), " in its project", build.to_owned()),
        false => (format!("the cluster runs {name} {running}"), "", format!("outboard engine upgrade {name}")),
    };
    let when = if has_older_nodes { "when all nodes have this program, " } else { "" };
    let why = if corrects.is_empty() { String::new() } else { format!(", which corrects {}", corrects.join(", and ")) };
    let document = json!({
        "name": name,
        "running": running,
        "available": available,
        "is_base": is_base,
        "corrects": corrects,
        "command": command,
    });
    Some((format!("update  {found}, and this program has {available}{why}; {when}run{place}: {command}"), document))
}

pub(crate) fn manifest(inspection: &Inspection, out: &mut Output) -> Result<(), CliError> {
    let command = |(name, summary, writes): &(_, _, _)| json!({ "name": name, "summary": summary, "writes": writes });
    let module = |ModuleSpec { name, version, listed_name, listed_version, .. }: &ModuleSpec| json!({ "name": name, "version": version, "listed_name": listed_name, "listed_version": listed_version });
    let more = json!({
        "$type": "engine",
        "commands": Value::from_iter(inspection.commands.iter().map(command)),
        "modules": Value::from_iter(inspection.modules.iter().map(module)),
    });
    out.report(manifest_text(inspection), json::merged(json::engine(&inspection.record), more))
}

fn manifest_text(Inspection { record, commands, modules }: &Inspection) -> Vec<String> {
    let takes_over = match record.reads.as_slice() {
        [] => String::new(),
        others => format!(", also reads {}", others.iter().map(Layout::to_string).collect::<Vec<_>>().join(", ")),
    };
    let mut lines = vec![
        format!("engine  {}  {}", record.title(), units::size(record.bytes)),
        format!("digest  {}", record.digest),
        format!("layout  {}{takes_over}", record.layout),
    ];
    lines.extend(record.bases().iter().rev().map(|(name, version)| format!("base    {name} {version}")));
    lines.extend(modules.iter().map(|ModuleSpec { name, version, listed_name, listed_version, .. }| {
        format!("module  {name} {version}, in MODULE LIST as {listed_name} {listed_version}")
    }));
    lines.extend(record.converts.iter().map(|it| format!("converts  {} -> {}", it.source, it.target)));
    let width = commands.iter().map(|(name, ..)| name.len()).max().unwrap_or(0);
    for (name, summary, writes) in commands {
        let kind = if *writes { "write" } else { "read " };
        lines.push(format!("  {name:<width$}  {kind}  {summary}"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::status::tests::engine;

    #[test]
    fn an_engine_is_shown_with_its_commands() {
        let (layout, reads) = (Layout::new("visits", 2), vec![Layout::new("visits", 1)]);
        let record = EngineRecord { layout, reads, bytes: 86_016, ..engine("visits", "1.0.0", 0xab) };
        let commands = vec![("VISIT".to_owned(), "VISIT page -- counts".to_owned(), true)];
        let lines = manifest_text(&Inspection { record, commands, modules: Vec::new() });
        assert_eq!(lines[0], "engine  visits 1.0.0  84 KiB");
        assert_eq!(lines[2], "layout  visits/2, also reads visits/1");
        assert_eq!(lines[3], "  VISIT  write  VISIT page -- counts");
    }
}
