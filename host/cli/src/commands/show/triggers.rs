//! The triggers of modules, and how far they are.

use crate::commands::decide::triggers::reason;
use crate::output::{json, table};
use crate::units;
use outboard_client::{TriggerCheck, TriggerReport};
use outboard_wire::conversion_check::quote;
use serde_json::{Value, json};

fn state(trigger: &TriggerReport) -> &'static str {
    match (trigger.is_catching_up, trigger.failed) {
        (true, _) => "catching up",
        (false, 0) => "caught up",
        (false, _) => "failing",
    }
}

/// Whether a trigger that has caught up still compares its tables with the keys.
fn is_checking(trigger: &TriggerReport, checks: &[TriggerCheck]) -> bool {
    let is_own = |check: &&TriggerCheck| (&check.module, &check.name) == (&trigger.module, &trigger.name);
    !trigger.is_catching_up && checks.iter().find(is_own).is_some_and(|check| check.is_checking)
}

pub(crate) fn lines(all: &[TriggerReport], checks: &[TriggerCheck]) -> Vec<String> {
    let or_dash = |cell: Option<String>| cell.filter(|cell| !cell.is_empty()).unwrap_or_else(|| "-".to_owned());
    let rows = all.iter().map(|trigger| {
        [
            trigger.module.clone(),
            trigger.name.clone(),
            or_dash(trigger.watch.as_ref().map(|(database, name)| format!("{} in {database}", quote(name)))),
            or_dash(Some(trigger.tables.join(","))),
            units::thousands(trigger.scanned),
            units::thousands(trigger.failed),
            match reason(trigger) {
                Some(reason) => format!("{}: {reason}", state(trigger)),
                None if is_checking(trigger, checks) => format!("{}, checking after a switch", state(trigger)),
                None => state(trigger).to_owned(),
            },
        ]
    });
    table::titled(["MODULE", "TRIGGER", "WATCH", "DERIVES", ">SCANNED", ">FAILED", "STATE"], rows)
}

/// The documents of `trigger list`, which also know the checks.
pub(crate) fn listed(all: &[TriggerReport], checks: &[TriggerCheck]) -> Value {
    let mut documents = documents(all);
    for (position, trigger) in all.iter().enumerate() {
        documents[position]["checking"] = is_checking(trigger, checks).into();
    }
    documents
}

pub(crate) fn documents(all: &[TriggerReport]) -> Value {
    Value::from_iter(all.iter().map(|trigger| {
        json!({
            "module": trigger.module,
            "name": trigger.name,
            "database": trigger.watch.as_ref().map(|(database, _)| database),
            "watch": trigger.watch.as_ref().map(|(_, name)| json::bytes(name)),
            "derives": trigger.tables,
            "state": state(trigger).replace(' ', "_"),
            "scanned": trigger.scanned,
            "failed": trigger.failed,
            "error": trigger.error,
        })
    }))
}
