//! The results of the trial and of the check of all records.

use crate::commands::decide::checks::{Findings, TrialFindings};
use crate::commands::decide::names::Names;
use crate::units;
use outboard_node::losses::key_field;
use outboard_wire::conversion_check::{Census, ConversionChecks, Loss, LossKind, Losses, TableName};
use outboard_wire::status::TrialReport;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The steps for the operator, each as a word and a text.
pub(super) fn steps(findings: &Findings, conversion_time: Duration) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    let [old_names, new_names] = &findings.tables.names;
    let census = findings.checks.as_ref().and_then(|checks| Some((checks.census.as_ref()?, &checks.switch)));
    match census {
        Some((census, losses)) => {
            let [old, new] = [&census.old, &census.new].map(|tables| units::thousands(tables.values().sum()));
            lines.push(("converted", format!("{old} records -> {new}   {}", units::short(conversion_time))));
            if !census.is_round_trip {
                lines.push(("before", per_table(&census.old, old_names)));
                lines.push(("after", per_table(&census.new, new_names)));
            }
            let time = units::short(findings.check_time);
            lines.push(("checked", format!("{}   {time}", summary(census, losses, old_names))));
            let given_up = old_names.describe(losses, |_, is_given_up| is_given_up);
            lines.extend(given_up.into_iter().map(|text| ("given up", text)));
        }
        None if findings.is_converted && findings.trial.as_ref().is_none_or(|trial| trial.total().failed == 0) => {
            lines.push(("checked", "nothing: that needs this version on all nodes".to_owned()));
        }
        None => {}
    }
    lines.push(("trial", findings.trial.as_ref().map_or("skipped".to_owned(), trial_text)));
    lines
}

fn trial_text(trial: &TrialFindings) -> String {
    let TrialReport { commands, failed, different, .. } = trial.total();
    if commands == 0 {
        return "ran no command, because no client sent one: the new engine is untested".to_owned();
    }
    let replies = units::thousands(trial.sum(|counts| counts.different_replies).unwrap_or(different));
    let differ = match trial.sum(|counts| counts.compared_writes).zip(trial.sum(|counts| counts.different_writes)) {
        Some((1.., writes)) => format!("{replies} replies and {} writes differ", units::thousands(writes)),
        Some(_) | None => format!("{replies} replies differ, no writes were compared"),
    };
    format!("{} commands: {failed} failed, {differ}", units::thousands(commands))
}

pub(super) fn trial_document(trial: &TrialFindings) -> Value {
    let TrialReport { commands, failed, different, samples } = trial.total();
    json!({
        "commands": commands,
        "failed": failed,
        "different": different,
        "different_replies": trial.sum(|counts| counts.different_replies),
        "different_writes": trial.sum(|counts| counts.different_writes),
        "compared_writes": trial.sum(|counts| counts.compared_writes),
        "samples": samples,
    })
}

/// What the check of all records has shown.
pub(super) fn summary(census: &Census, losses: &Losses, names: &Names) -> String {
    let what = if census.is_round_trip { "comes back unchanged" } else { "is converted, without a way back" };
    let declared = census.given_up.iter().filter(|table| !losses.tables.contains_key(table));
    let table =
        |name: &TableName| names.0.owner(*name).filter(|_| name.is_field()).map_or(*name, |it| TableName(it.number));
    let lost: BTreeSet<TableName> = losses.tables.keys().filter(|name| !name.is_timers()).map(table).collect();
    match (names.list(lost.iter()), names.list(declared)) {
        (Some(tables), _) => format!("records of {tables} would be lost or changed"),
        (None, Some(tables)) => format!("every record {what}, except as the engine declares for {tables}"),
        (None, None) if census.old.is_empty() => {
            "nothing, because there are no records: the conversion is untested".into()
        }
        (None, None) => format!("every record {what}"),
    }
}

fn per_table(tables: &BTreeMap<TableName, u64>, names: &Names) -> String {
    let parts: Vec<_> =
        tables.iter().map(|(table, count)| format!("{}: {}", names.table(*table), units::thousands(*count))).collect();
    if parts.is_empty() { "no records".to_owned() } else { parts.join("   ") }
}

/// The names are those of the old and of the new engine.
pub(super) fn document(checks: &ConversionChecks, [old, new]: &[Names; 2]) -> Value {
    let counts = |tables: &BTreeMap<TableName, u64>, names: &Names| -> Vec<Value> {
        let count = |it: TableName| json!({ "table": it.to_string(), "name": names.name(it), "records": tables[&it] });
        tables.keys().copied().map(count).collect()
    };
    let census = checks.census.as_ref();
    json!({
        "is_complete": census.is_some(),
        "is_round_trip": census.map(|census| census.is_round_trip),
        "old_tables": census.map(|census| counts(&census.old, old)),
        "new_tables": census.map(|census| counts(&census.new, new)),
        "lost_by_switch": losses_document(&checks.switch, old),
        "lost_by_rollback": losses_document(&checks.rollback, new),
    })
}

pub(super) fn losses_document(losses: &Losses, names: &Names) -> Value {
    let Losses { tables, allowed } = names.0.covered(losses);
    let document = |(name, loss): (&TableName, &Loss)| {
        let table = names.0.owner(*name).filter(|_| name.is_field()).map_or(*name, |table| TableName(table.number));
        json!({
            "table": table.to_string(),
            "name": names.name(table),
            "field": name.is_field().then(|| names.0.word(*name)).or(key_field(*name, loss).map(str::to_owned)),
            "records": loss.records,
            "description": names.0.describe(*name, loss),
            "is_allowed": allowed.contains(name),
            "needs_allowance": loss.kind != LossKind::Unexplained,
        })
    };
    tables.iter().map(document).collect()
}
