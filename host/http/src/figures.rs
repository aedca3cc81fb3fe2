//! The figures of the status page about the data, its backups, and this node's clients.
//!
//! Each group says in `of` whether it describes this `node` or the `cluster`. What is not measured
//! is absent.

use crate::backend::Backend;
use crate::process::Process;
use outboard_wire::backup_times::age_ms;
use outboard_wire::limits::MemoryBudget;
use outboard_wire::metrics::{Metrics, NodeReport, ResponseKind};
use outboard_wire::workload::Workload;
use serde_json::{Map, Value, json};

/// Age from which the page marks the last backup, in milliseconds.
const BACKUP_OLD_MS: u64 = 26 * 3_600_000;
/// The same for the archive.
const ARCHIVE_OLD_MS: u64 = 300_000;

/// The groups by name. `keys` has the number of keys in each database, if the engine tells them.
pub(crate) fn groups(
    backend: &impl Backend,
    report: &NodeReport,
    keys: &[u64],
    budget: MemoryBudget,
) -> Map<String, Value> {
    let metrics = backend.metrics();
    let (times, workload) = (metrics.backup_times(), metrics.workload());
    let now_ms = report.log_time.map_or(report.status.wall_ms, |time| time.real_ms);
    let age = |time_ms: Option<u64>, old_ms| {
        let age_ms = age_ms(time_ms?, now_ms)?;
        Some(json!({ "of": "cluster", "age_ms": age_ms, "is_old": age_ms > old_ms }))
    };
    let mut archive = age(metrics.archive_ms(), ARCHIVE_OLD_MS);
    if metrics.archives().iter().any(|archive| archive.problem().is_some()) {
        archive.get_or_insert(json!({ "of": "cluster" }))["is_old"] = true.into();
    }
    let data = measured([
        ("of", Some("node".into())),
        ("bytes", backend.stored_bytes().map(Value::from)),
        ("bytes_max", workload.as_ref().and_then(|workload| workload.stored_bytes_max).map(Value::from)),
        ("keys", (!keys.is_empty()).then(|| keys.iter().copied().fold(0, u64::saturating_add).into())),
    ]);
    let memory = |bytes| json!({ "of": "node", "bytes": bytes, "budget_bytes": budget.total() });
    let clients = metrics.redis().map(
        |redis| json!({ "of": "node", "connected": redis.clients, "blocked": redis.blocked, "max": redis.clients_max }),
    );
    measured([
        ("data", Some(data.into())),
        ("backup", age(times.backup_ms, BACKUP_OLD_MS)),
        ("archive", archive),
        ("memory", Process::memory_bytes().map(memory)),
        ("clients", clients),
        ("errors", Some(errors(metrics, workload.as_ref()))),
        ("commands", workload.as_ref().map(commands)),
        ("slow_commands", workload.as_ref().and_then(slow_commands)),
    ])
}

fn measured<const N: usize>(fields: [(&str, Option<Value>); N]) -> Map<String, Value> {
    fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

/// The error replies to Redis clients. Without a Redis listener, the node's own failed responses.
fn errors(metrics: &Metrics, workload: Option<&Workload>) -> Value {
    let row = |&(code, count): &(&str, u64)| json!({ "code": code, "count": count });
    if let Some((redis, workload)) = metrics.redis().zip(workload) {
        let list: Value = workload.errors.iter().map(row).collect();
        return json!({ "of": "node", "total": redis.errors, "last_minute": workload.recent_errors, "list": list });
    }
    let failed = metrics.responses().into_iter().filter(|(kind, count)| *kind != ResponseKind::Ok && *count > 0);
    let total: u64 = failed.clone().map(|(_, count)| count).sum();
    let list: Value = failed.map(|(kind, count)| row(&(kind.name(), count))).collect();
    json!({ "of": "node", "total": total, "list": list })
}

fn commands(workload: &Workload) -> Value {
    let list = workload.commands.iter().map(|command| {
        json!({
            "name": command.name,
            "calls": command.calls,
            "mean_us": command.time.as_micros() / u128::from(command.calls.max(1)),
            "percent": (command.time.as_nanos() * 1_000 / workload.time.as_nanos().max(1)) as f64 / 10.0,
        })
    });
    json!({ "of": "node", "period_s": workload.period.as_secs(), "list": list.collect::<Value>() })
}

fn slow_commands(workload: &Workload) -> Option<Value> {
    let list = workload.slow.iter().map(|command| {
        let (longest_us, age_ms) = (command.longest.as_micros(), command.age.as_millis());
        json!({ "name": command.name, "calls": command.calls, "longest_us": longest_us, "age_ms": age_ms })
    });
    Some(json!({ "of": "node", "threshold_us": workload.slow_threshold?.as_micros(), "list": list.collect::<Value>() }))
}
