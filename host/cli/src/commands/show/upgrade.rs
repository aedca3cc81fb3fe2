//! The output of `engine upgrade`: its steps on stderr, its result, and the plan of a dry run.

use super::changes::{self, heading, step};
use super::{checks, engines, modules};
use crate::commands::decide::checks::{Findings, Pending};
use crate::commands::decide::cluster;
use crate::commands::decide::commands::{CommandChanges, called};
use crate::commands::decide::modules::{ModuleChange, warnings as downgrades};
use crate::commands::decide::plan::{Disk, Plan};
use crate::commands::decide::tables::TableChanges;
use crate::commands::decide::upgrade::{Switch, is_settled};
use crate::error::CliError;
use crate::hint::hint;
use crate::output::{Output, json, progress};
use crate::units;
use indicatif::{ProgressBar, ProgressFinish};
use outboard_wire::client::Upgraded;
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::TableName;
use outboard_wire::engine_change::ConversionProgress;
use outboard_wire::status::{ClusterStatus, StateComparison};
use serde_json::{Value, json};
use std::time::Duration;

/// A line of text names this many commands of each kind.
const NAMED_MAX: usize = 12;

/// Announces a change with what it does to modules, commands and tables.
pub(crate) fn differences(
    engines: [&EngineRecord; 2],
    (changes, modules): (Option<&CommandChanges>, Option<&[ModuleChange]>),
    tables: &TableChanges,
) {
    hint!("{}", heading(engines));
    if let Some(text) = modules::text(modules) {
        hint!("{}", step("modules", &text));
    }
    hint!("{}", step("commands", &changes.map_or("not compared".to_owned(), |changes| commands(changes, false))));
    table_steps(tables).iter().for_each(|line| hint!("{line}"));
}

pub(crate) fn converting(bar: &ProgressBar, now: ConversionProgress) {
    if let Some(total) = now.total.filter(|_| bar.length().is_none()) {
        bar.set_style(progress::style("{bar:20} {msg}   {elapsed}"));
        bar.set_length(total);
    }
    bar.set_message(changes::amount(&now));
    bar.set_position(now.records);
}

/// Shows how far the running engine has converted keys before a switch, once it has begun to.
pub(crate) fn converting_keys() -> impl FnMut(ConversionProgress) {
    let mut shown: Option<ProgressBar> = None;
    move |now| {
        if now.records > 0 && !now.is_complete {
            let new = || progress::bar(None).with_style(progress::style("{msg}   {elapsed}"));
            let bar = shown.get_or_insert_with(|| new().with_finish(ProgressFinish::AndClear));
            bar.set_message(format!("converting keys: {} read", units::thousands(now.records)));
        }
    }
}

pub(crate) fn checking(bar: &ProgressBar, pending: Pending) {
    bar.set_message(match pending {
        Pending::Records(read) => format!("checking: {} records read", units::thousands(read)),
        Pending::Trial | Pending::Nodes(_) => "trial".to_owned(),
    });
}

pub(crate) fn findings(findings: &Findings, conversion_time: Duration) {
    checks::steps(findings, conversion_time).iter().for_each(|(word, text)| hint!("{}", step(word, text)));
}

/// The result of an upgrade.
pub(crate) fn text(Switch { upgraded, via, status, .. }: &Switch) -> String {
    let state = status.as_ref().map_or("state not compared yet".to_owned(), |status| {
        let spread = engines::spread(status, &upgraded.to);
        match status.comparison() {
            StateComparison::Equal(_) if is_settled(status, upgraded) => format!("state equal on {spread}"),
            StateComparison::Differs(_) => cluster::comparison(status),
            StateComparison::Equal(_) | StateComparison::NoCommonIndex => {
                format!("on {spread}, state not compared yet ({} responded)", cluster::nodes(status).count())
            }
        }
    });
    format!("{}   {state}", changes::switch_text(upgraded, via.as_ref()))
}

pub(crate) fn document(Switch { upgraded, via, status, commands, modules, findings }: &Switch) -> Value {
    let Upgraded { from, to, index, pause_us } = upgraded;
    let state = match status.as_ref().map(ClusterStatus::comparison) {
        Some(StateComparison::Equal(at)) if at >= *index => "equal",
        Some(StateComparison::Differs(_)) => "differs",
        Some(StateComparison::Equal(_) | StateComparison::NoCommonIndex) | None => "not_compared",
    };
    let result = json!({
        "index": index,
        "pause_us": (*pause_us > 0).then_some(pause_us),
        "state": state,
        "on": status.as_ref().map(|status| engines::spread(status, to)),
        "checks": findings.checks.as_ref().map(|checks| checks::document(checks, &findings.tables.names)),
        "trial": findings.trial.as_ref().map(checks::trial_document),
    });
    let path = [Some(from), via.as_ref(), Some(to)];
    json::merged(outline(path, (commands.as_ref(), modules.as_deref()), &findings.tables, findings.warnings()), result)
}

/// The result of a dry run. `older` has the warnings about versions.
pub(crate) fn plan(plan: &Plan, disk: Option<Disk>, older: &[String], out: &mut Output) -> Result<(), CliError> {
    let Plan { old, via, new, effect, tables, .. } = plan;
    let last = match (effect.converts || tables.plan.tables.is_automatic, effect.has_way_back) {
        (false, true) => "both engines use the same tables",
        (true, true) => "the tables would be converted",
        (true, false) => "the tables would be converted; no rollback would be possible",
        (false, false) => "the new engine would take over the tables; no rollback would be possible",
    };
    let summary = match via {
        Some(via) => format!("the tables would be converted for {}; from there, {last}", via.title()),
        None if tables.plan.tables.range.is_some() => format!("{last}; those of the base stay in place"),
        None => last.to_owned(),
    };
    let (path, before) = ([Some(old), via.as_ref(), Some(new)], via.as_ref().unwrap_or(old).title());
    let mut lines = vec![format!("{}   {summary}", heading(path.into_iter().flatten()))];
    lines.extend(modules::text(plan.modules.as_deref()).map(|text| step("modules", &text)));
    lines.extend(plan.commands.as_ref().map(|changes| step("commands", &commands(changes, true))));
    lines.extend(table_steps(tables));
    lines.extend(disk.as_ref().map(|disk| step("disk", &disk_text(disk))));
    lines.push(match effect.has_way_back {
        true => step("way back", &format!("for ten minutes, `outboard engine rollback` would return to {before}")),
        false => step("way back", &format!("none: the records could not be converted for {before}")),
    });
    let disk = disk.map(|disk| json!({ "copy_bytes": disk.copy_bytes, "free_bytes": disk.free_bytes }));
    let more = json!({ "plan": summary, "disk": disk, "has_way_back": effect.has_way_back });
    let warnings = [older, &tables.plan.doubts].concat();
    out.plan(
        lines,
        json::merged(outline(path, (plan.commands.as_ref(), plan.modules.as_deref()), tables, warnings), more),
    )
}

/// The fields that the documents of an upgrade and of a dry run share.
fn outline(
    [from, via, to]: [Option<&EngineRecord>; 3],
    (commands, modules): (Option<&CommandChanges>, Option<&[ModuleChange]>),
    TableChanges { plan, names, .. }: &TableChanges,
    mut warnings: Vec<String>,
) -> Value {
    warnings.extend(downgrades(modules));
    warnings.extend(plan.unchecked.iter().chain(commands.iter().flat_map(|it| &it.shadowed)).cloned());
    let commands = commands.map(|it| {
        let in_use: Value = it.in_use().map(|(name, ms)| json!({ "name": name, "called_ms_ago": ms })).collect();
        json!({ "added": it.added, "removed": Vec::from_iter(it.removed.keys()), "removed_in_use": in_use })
    });
    let lost = plan.findings.iter().map(|(table, text)| {
        json!({ "table": TableName(*table).to_string(), "name": names[0].name(TableName(*table)), "description": text })
    });
    json!({
        "$type": "upgraded",
        "from": from.map(json::engine),
        "via": via.map(json::engine),
        "to": to.map(json::engine),
        "modules": modules::document(modules),
        "commands": commands,
        "tables": { "changes": plan.changes, "given_up": Value::from_iter(lost), "unchecked": plan.unchecked },
        "warnings": warnings,
    })
}

/// Describes the changes on one line. With `is_whole`, it names all commands.
pub(crate) fn commands(changes: &CommandChanges, is_whole: bool) -> String {
    let list = |names: Vec<&str>| match names.len().saturating_sub(NAMED_MAX) {
        more @ 2.. if !is_whole => format!("{} and {more} more", names[..NAMED_MAX].join(" ")),
        _ => names.join(" "),
    };
    let mut parts = Vec::new();
    if !changes.added.is_empty() {
        parts.push(format!("+ {}", list(changes.added.iter().map(String::as_str).collect())));
    }
    parts.extend(changes.in_use().map(|call| format!("- {}", called(call))));
    let unused: Vec<&str> = changes.removed.iter().filter(|(_, ago)| ago.is_none()).map(|(name, _)| &**name).collect();
    if !unused.is_empty() {
        parts.push(format!("- {} (not called in the last hour)", list(unused)));
    }
    if parts.is_empty() { "the same".to_owned() } else { parts.join("   ") }
}

fn table_steps(TableChanges { plan, allowed, .. }: &TableChanges) -> Vec<String> {
    let changes = (!plan.changes.is_empty()).then(|| step("tables", &plan.changes.join("   ")));
    let given_up = plan.findings.iter().filter(|(table, _)| allowed.contains(&TableName(*table)));
    changes.into_iter().chain(given_up.map(|(_, text)| step("given up", text))).collect()
}

fn disk_text(disk: &Disk) -> String {
    if disk.copy_bytes == 0 {
        return "needs no more space".to_owned();
    }
    let size = units::size(disk.copy_bytes);
    let needed = format!("about {size} more on each node, and as much again on the leader during the check");
    match disk.free_bytes {
        Some(free) if free < 2 * disk.copy_bytes => {
            format!("{needed}; only {} are free, so the change may be cancelled", units::size(free))
        }
        Some(free) => format!("{needed}; {} are free", units::size(free)),
        None => needed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::status::tests::engine;

    #[test]
    fn the_line_of_a_switch() {
        let from = engine("kv-basic", "0.1.0", 1);
        let to = engine("kv", "0.1.0", 2);
        let upgraded = Upgraded { from, to, index: 1_386_671, pause_us: 41 };
        let switch =
            Switch { upgraded, via: None, status: None, commands: None, modules: None, findings: Findings::default() };
        assert_eq!(text(&switch), "kv-basic 0.1.0 -> kv 0.1.0 at index 1386671   pause 41 µs   state not compared yet");
    }
}
