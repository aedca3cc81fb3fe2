//! The output of `status`.

use super::{archives, changes, engines, limits, triggers};
use crate::commands::decide::health::{self, Details, Health};
use crate::commands::decide::repairs::Repeated;
use crate::commands::decide::{self, cluster};
use crate::output::{json, table};
use crate::units;
use outboard_client::{CatchUpStage, HousekeepingFault, MemberFault};
use outboard_wire::report::Repair;
use outboard_wire::standby::StandbyReport;
use outboard_wire::status::{ClusterStatus, Divergence, DivergenceStage, MemberStatus, NodeStatus, StateComparison};
use serde_json::{Value, json};
use std::time::Duration;

/// What the operator should do about repeated repairs.
pub(crate) const ADVICE: &str = "to end the repairs, make the result depend only on the command and the tables, and \
                                 run `outboard engine upgrade FILE`; until then, restart no node";

/// Returns the output of `status` as lines of text.
pub(crate) fn text(status: &ClusterStatus, details: &Details) -> Vec<String> {
    let voters = status.members.iter().filter(|member| member.voter).count();
    let (term, commit) = (highest(status, |node| node.term), highest(status, |node| node.commit));
    let mut lines = vec![format!(
        "cluster {}   {}   {}   term {term}   commit {commit}   format {}",
        status.cluster,
        name(details.health(status)),
        units::plural(voters as u64, "voter"),
        cluster::format_level(status),
    )];
    lines.push(cluster::engine(status).map_or("engine  none yet".to_owned(), |engine| {
        let (spread, comparison) = (engines::spread(status, engine), cluster::comparison(status));
        format!("engine  {}  {}  on {spread}   {comparison}", engine.title(), engine.digest.short())
    }));
    if let Some(NodeStatus { engine_change: Some(change), conversion, .. }) = cluster::latest(status) {
        let amount = conversion.filter(|it| !it.is_complete).map(|it| format!("; converted {}", changes::amount(&it)));
        lines.push(format!("change  {change}{}", amount.unwrap_or_default()));
    }
    lines.extend(engines::update(status).map(|(text, _)| text));
    lines.extend(details.archives.iter().flatten().flat_map(|all| archives::summaries(all)));
    lines.extend(details.standby.as_ref().and_then(decide::standbys::summary));
    lines.extend(health::problems(status, &details.repairs));
    lines.extend(details.alarms(status));
    lines.extend(details.repairs.repeated(status).map(|_| ADVICE.to_owned()));
    lines.extend(details.warnings(status));
    lines.extend(details.triggers.iter().flat_map(|all| decide::triggers::progress(all)));
    let titles = ["NODE", "ROLE", "ADDRESS", "RTT", ">APPLIED", ">LAG", ">DISK", ">FREE", ">CLOCK", "VERSION", "UP"];
    lines.extend(table::titled(titles, status.members.iter().map(|member| row(member, commit, details))));
    lines
}

fn name(health: Health) -> &'static str {
    match health {
        Health::Healthy => "healthy",
        Health::Degraded => "degraded",
        Health::NoLeader => "no leader",
        Health::Diverged => "DIVERGED",
    }
}

fn row(member: &MemberStatus, commit: u64, details: &Details) -> [String; 11] {
    let or_dash = |cell: Option<String>| cell.unwrap_or_else(|| "-".to_owned());
    let node = member.status.as_ref();
    [
        member.name.clone(),
        node.map_or("no response", |node| if is_standby(member, details) { "standby" } else { &node.role }).to_owned(),
        member.address.clone(),
        or_dash(member.rtt_us.map(|us| units::short(Duration::from_micros(us)))),
        or_dash(node.map(|node| node.applied.to_string())),
        or_dash(node.map(|node| commit.saturating_sub(node.applied).to_string())),
        or_dash(node.map(|node| units::size(node.disk_bytes))),
        or_dash(node.and_then(|node| node.disk).map(|disk| units::size(disk.free))),
        or_dash(member.clock_ahead_ms.map(units::signed)),
        or_dash(node.map(|node| node.version.clone())),
        or_dash(node.map(|node| units::age(node.uptime_ms))),
    ]
}

fn is_standby(member: &MemberStatus, details: &Details) -> bool {
    details.standby.as_ref().is_some_and(|report| report.is_standby(member.node))
}

fn highest(status: &ClusterStatus, number: fn(&NodeStatus) -> u64) -> u64 {
    cluster::nodes(status).map(number).max().unwrap_or(0)
}

/// Returns the output of `status` as a JSON document.
pub(crate) fn document(status: &ClusterStatus, details: &Details) -> Value {
    let (state, index) = match (Health::of(status), status.comparison()) {
        (_, StateComparison::Differs(index)) => ("differs", Some(index)),
        (Health::Diverged, StateComparison::Equal(_) | StateComparison::NoCommonIndex) => ("differs", None),
        (_, StateComparison::Equal(index)) => ("equal", Some(index)),
        (_, StateComparison::NoCommonIndex) => ("not_compared", None),
    };
    json!({
        "$type": "cluster_status",
        "cluster": status.cluster,
        "health": name(details.health(status)).to_lowercase().replace(' ', "_"),
        "term": highest(status, |node| node.term),
        "commit": highest(status, |node| node.commit),
        "format_level": cluster::format_level(status),
        "leader": status.leader().map(|leader| &leader.name),
        "engine": cluster::engine(status).map(json::engine),
        "engine_change": cluster::latest(status).and_then(|node| node.engine_change.as_ref()),
        "engine_update": engines::update(status).map(|(_, document)| document),
        "conversion": cluster::latest(status).and_then(|node| node.conversion).map(changes::conversion),
        "state": { "comparison": state, "index": index },
        "refuses_writes_that_add_data": health::refused_writes(status).is_some()
            || details.conditions.iter().any(|condition| condition.above_maxmemory.is_some()),
        "housekeeping_faults": details.housekeeping.as_ref().map(|all| Value::from_iter(all.iter().map(stuck_work))),
        "triggers": details.triggers.as_deref().map(triggers::documents),
        "archives": details.archives.as_ref().and_then(|listed| listed.as_deref().ok()).map(archives::documents),
        "standby_lag_ms": details.standby.as_ref().and_then(StandbyReport::lag_ms),
        "log_time_ahead_ms": details.time.map(|time| time.ahead_ms()),
        "repeated_repairs": details.repairs.repeated(status).map(repeated_repairs),
        "warnings": details.alarms(status).into_iter().chain(details.warnings(status)).collect::<Vec<_>>(),
        "limits": details.limits.as_ref().map(limits::list),
        "nodes": status.members.iter().map(|member| node(member, details)).collect::<Vec<_>>(),
    })
}

fn node(member: &MemberStatus, details: &Details) -> Value {
    let faults = details.faults.as_ref().map(|all| all.iter().filter(|fault| fault.node == member.node));
    let fault = |fault: &MemberFault| json!({ "cause": fault.cause.name(), "text": fault.text });
    let status = member.status.as_ref().map(|node| {
        json!({
            "role": node.role,
            "term": node.term,
            "commit": node.commit,
            "applied": node.applied,
            "applied_durable": node.applied_durable,
            "log_first": node.log_first,
            "log_last": node.log_last,
            "disk_bytes": node.disk_bytes,
            "disk_free_bytes": node.disk.map(|disk| disk.free),
            "disk_total_bytes": node.disk.map(|disk| disk.total),
            "disk_reserve_bytes": node.disk.map(|disk| disk.reserve),
            "version": node.version,
            "uptime_ms": node.uptime_ms,
            "engine": node.engine.as_ref().map(json::engine),
            "engine_since": node.engine_since,
            "stalled_for": node.missing_engine,
            "durability": node.durability,
            "refused": node.refused,
            "suspended": node.suspended,
            "damage": node.damage,
            "diverged": node.diverged.as_ref().map(diverged),
            "repairs": Value::from_iter(details.repairs.of_node(member.node).iter().map(repair)),
        })
    });
    json!({
        "node": member.node,
        "name": member.name,
        "address": member.address,
        "voter": member.voter,
        "standby": is_standby(member, details),
        "rtt_us": member.rtt_us,
        "clock_ahead_ms": member.clock_ahead_ms,
        "catch_up": faults.clone().and_then(|mut own| own.find_map(catch_up)),
        "faults": faults.map(|own| Value::from_iter(own.map(fault))),
        "status": status,
    })
}

fn diverged(found: &Divergence) -> Value {
    let stage = match found.stage {
        DivergenceStage::Undecided => "undecided",
        DivergenceStage::Isolated => "isolated",
        DivergenceStage::Restoring => "restoring",
        DivergenceStage::Restored => "restored",
    };
    json!({
        "stage": stage,
        "with": found.with,
        "equal_at": found.equal_at,
        "differs_at": found.differs_at,
        "engine": found.engine,
    })
}

fn repair(Repair { at_ms, engine, equal_at, differs_at, commands }: &Repair) -> Value {
    json!({ "at_ms": at_ms, "engine": engine, "equal_at": equal_at, "differs_at": differs_at, "commands": commands })
}

fn repeated_repairs(repeated: Repeated<'_>) -> Value {
    let nodes: Vec<_> = repeated.nodes.iter().map(|(name, _)| name).collect();
    json!({ "count": repeated.repairs().count(), "nodes": nodes, "commands": repeated.commands() })
}

fn stuck_work(fault: &HousekeepingFault) -> Value {
    let work = if fault.is_timer { "timers" } else { "housekeeping" };
    json!({ "engine": fault.engine, "work": work, "reason": health::reason(fault) })
}

/// The progress of a member that needs a snapshot.
fn catch_up(fault: &MemberFault) -> Option<Value> {
    let catch_up = fault.catch_up.as_ref()?;
    let mut document = match catch_up.stage {
        CatchUpStage::NoRoom { missing_bytes, .. } => json!({ "stage": "no_room", "missing_bytes": missing_bytes }),
        CatchUpStage::Snapshot { done_bytes, total_bytes } => {
            json!({ "stage": "snapshot", "done_bytes": done_bytes, "total_bytes": total_bytes })
        }
        CatchUpStage::Log { entries } => json!({ "stage": "log", "entries_behind": entries }),
    };
    document["snapshots"] = catch_up.snapshots.into();
    document["stalled_ms"] = catch_up.stalled_ms.into();
    document["left_ms"] = catch_up.left_ms.into();
    Some(document)
}
