//! The limits of a command, as `limits show` and `status` print them.

use crate::commands::decide::limits::{limits_of, refusals, source, warnings};
use crate::output::table;
use crate::units;
use outboard_wire::entry_limits::{Limit, LimitsReport, memory_flag};
use outboard_wire::level::Feature;
use serde_json::{Value, json};

fn meaning(limit: Limit) -> &'static str {
    match limit {
        Limit::Fuel => "its work",
        Limit::Arguments => "its arguments, or the commands of a transaction",
        Limit::Command => "the size of its arguments, and of its messages",
        Limit::Writes => "the size of what it writes",
        Limit::Replies => "the size of its replies",
        Limit::Memory => "the memory of the engine",
    }
}

/// `argument_bytes` is the length of the longest argument.
pub(crate) fn text(report: &LimitsReport, argument_bytes: usize) -> Vec<String> {
    let limits = limits_of(report);
    let row = |it: Limit| [it.name(), &it.show(limits.get(it)), source(report, it), meaning(it)].map(str::to_owned);
    let mut lines = table::titled(["LIMIT", "VALUE", "SOURCE", "OF ONE COMMAND"], Limit::ALL.map(row));
    let value = units::size(argument_bytes as u64);
    lines.push(match report.setting {
        Some(_) => format!("an argument has at most {value}; every node needs {}", memory_flag(limits.memory_needed())),
        None => format!("the limits are fixed until all nodes support format level {}", Feature::EntryLimits.level()),
    });
    lines.extend(warnings(report));
    lines
}

/// The limits as a JSON array.
pub(crate) fn list(report: &LimitsReport) -> Value {
    let limits = limits_of(report);
    let limit = |limit: Limit| {
        let refusals = refusals(report, limit)
            .map(|it| json!({ "count": it.count, "last_command": it.command, "last_ago_ms": it.ago_ms }));
        let source = source(report, limit);
        json!({ "name": limit.name(), "value": limits.get(limit), "source": source, "refusals": refusals })
    };
    json!(Limit::ALL.map(limit))
}

pub(crate) fn document(report: &LimitsReport, argument_bytes: usize) -> Value {
    let members = report
        .members
        .iter()
        .map(|(name, it)| json!({ "name": name, "memory_bytes": it.as_ref().map(|it| it.memory) }));
    json!({
        "$type": "limits",
        "limits": list(report),
        "argument_bytes": argument_bytes,
        "memory_needed_bytes": limits_of(report).memory_needed(),
        "nodes": members.collect::<Vec<_>>(),
        "warnings": warnings(report),
    })
}
