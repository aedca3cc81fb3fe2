//! `engine inspect`: runs all checks of a node on an engine, shows its manifest, and opens it on
//! empty tables. Inspecting a file does not need a cluster.

use crate::commands::engine::component::{self, Component};
use crate::commands::status;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::output::json;
use crate::remote::session;
use crate::units;
use outboard_node::{AdmittedEngine, Inspection};
use outboard_wire::command::{EngineRecord, Layout};
use serde_json::{Value, json};

pub(crate) async fn run(global: &Global, target: &str, out: &mut Output) -> Result<(), CliError> {
    if target == "running" {
        let client = session::connect(global).await?;
        let status = client.status().await?;
        let none = || CliError::new(Code::Unhealthy, "the cluster has no engine yet").help("outboard status");
        let record = status::engine(&status).ok_or_else(none)?;
        let commands = client.engine_commands().await?.into_iter().map(|info| (info.name, info.summary, info.writes));
        return show(record, &commands.collect::<Vec<_>>(), out);
    }
    let engine = admit(target)?;
    let Inspection { record, commands } = engine.inspection();
    show(&record, &commands, out)?;
    out.flush()?;
    engine.open_on_empty_tables().map_err(|why| cannot_open(target, &why))?;
    hint!("all checks passed: a node of this version accepts the engine");
    Ok(())
}

/// Runs the checks of a node on an embedded engine or a file. Does not open the engine, which may
/// need the records of a cluster for that.
pub(crate) fn inspect(target: &str) -> Result<Inspection, CliError> {
    Ok(admit(target)?.inspection())
}

/// Like [`inspect`], and tells the user if the engine does not open on empty tables.
pub(crate) fn inspect_and_warn(target: &str) -> Result<Inspection, CliError> {
    let engine = admit(target)?;
    if let Err(why) = engine.open_on_empty_tables() {
        hint!("warning: {why}; an upgrade works only if the engine opens on the records of the cluster");
    }
    Ok(engine.inspection())
}

/// Checks that a new cluster could run commands with this engine. Embedded engines are not checked,
/// because that would compile them twice.
pub(crate) fn check_first_engine(engine: &Component) -> Result<(), CliError> {
    let Component { bytes, source } = engine;
    if component::EMBEDDED.into_iter().any(|name| outboard_embedded::by_name(name) == Some(bytes)) {
        return Ok(());
    }
    // This process becomes a node, so it should not hold the memory of a compiler.
    let admitted = match outboard_node::formation::temporary_dir() {
        Ok(scratch) => AdmittedEngine::admit_apart(bytes, scratch.path()),
        Err(_) => AdmittedEngine::admit(bytes),
    };
    let engine = admitted.map_err(|why| component::not_an_engine(source, &why))?;
    engine.open_on_empty_tables().map_err(|why| cannot_open(source, &why))
}

pub(super) fn admit(target: &str) -> Result<AdmittedEngine, CliError> {
    AdmittedEngine::admit(&component::named(target)?.bytes).map_err(|why| component::not_an_engine(target, &why))
}

pub(super) fn cannot_open(source: &str, why: &str) -> CliError {
    CliError::new(Code::NotAnEngine, format!("a new cluster could not run a command with {source}: {why}")).help(
        "fix the engine's `open`; if it needs the records of another engine, start with that one and run \
         outboard engine upgrade FILE",
    )
}

fn show(record: &EngineRecord, commands: &[CommandLine], out: &mut Output) -> Result<(), CliError> {
    if out.format().is_json() {
        let mut document = json::engine(record);
        document["$type"] = json!("engine");
        document["commands"] = commands.iter().map(command).collect();
        return out.document(&document);
    }
    text(record, commands).iter().try_for_each(|line| out.line(line))
}

/// The name and the summary of a command, and whether it writes.
type CommandLine = (String, String, bool);

fn command((name, summary, writes): &CommandLine) -> Value {
    json!({ "name": name, "summary": summary, "writes": writes })
}

fn text(record: &EngineRecord, commands: &[CommandLine]) -> Vec<String> {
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
    use outboard_wire::command::Digest;

    #[test]
    fn an_engine_is_shown_with_its_commands() {
        let record = EngineRecord {
            digest: Digest([0xab; 32]),
            name: "visits".into(),
            version: "1.0.0".into(),
            layout: Layout::new("visits", 2),
            reads: vec![Layout::new("visits", 1)],
            converts: vec![],
            publishes: None,
            bytes: 86_016,
        };
        let commands = [("VISIT".to_owned(), "VISIT page -- counts".to_owned(), true)];
        let lines = text(&record, &commands);
        assert_eq!(lines[0], "engine  visits 1.0.0  84 KiB");
        assert_eq!(lines[2], "layout  visits/2, also reads visits/1");
        assert_eq!(lines[3], "  VISIT  write  VISIT page -- counts");
    }
}
