//! The metrics of a node. A test generates `host/docs/reference/metrics.md` from this module.

use crate::backend::NodeState;
use crate::exposition::Exposition;
use crate::process::Process;
use crate::status::differs;
use outboard_net::Counters;
use outboard_wire::entry_limits::Limit;
use outboard_wire::health::FaultCause;
use outboard_wire::limits::{MemoryBudget, PENDING_REQUESTS_MAX};
use outboard_wire::metrics::{Metrics, Moment, NodeReport, ResponseKind};
use std::time::UNIX_EPOCH;

/// Writes all metrics. `keys` has the number of keys in each database.
pub(crate) fn page(state: &NodeState, metrics: &Metrics, keys: &[u64], memory: MemoryBudget) -> String {
    let mut page = Exposition::default();
    page.gauge("outboard_cluster_info", "Always 1. The label is the id of the node's cluster.")
        .with(&[("cluster", &state.cluster)], 1.0);
    node(&mut page, &state.report, metrics);
    log(&mut page, &state.report);
    requests(&mut page, &state.report, metrics);
    limits(&mut page, &state.report, metrics);
    returns(&mut page, metrics);
    disk(&mut page, &state.report, metrics);
    faults(&mut page, &state.report);
    catch_ups(&mut page, &state.report);
    engine(&mut page, &state.report);
    databases(&mut page, keys);
    redis(&mut page, metrics);
    times(&mut page, metrics);
    network(&mut page, &state.counters);
    process(&mut page, &state.report, &state.counters, memory);
    page.into_text()
}

fn flag(value: bool) -> f64 {
    if value { 1.0 } else { 0.0 }
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1e3
}

fn node(page: &mut Exposition, report: &NodeReport, metrics: &Metrics) {
    let status = &report.status;
    let id = status.node.to_string();
    page.gauge("outboard_info", "Always 1. The labels name the node and the version of its binary.")
        .with(&[("node", &id), ("name", &status.name), ("version", &status.version)], 1.0);
    page.gauge("outboard_format_level", "Format level of the cluster. It rises when all members support a higher one.")
        .value(f64::from(status.format_level));
    page.gauge("outboard_start_time_seconds", "When the node started, in seconds since 1970.")
        .value(seconds(status.wall_ms.saturating_sub(status.uptime_ms)));
    page.gauge("outboard_has_leader", "Whether the node knows a leader.").value(flag(status.leader.is_some()));
    page.gauge(
        "outboard_leader_change_time_seconds",
        "When the leader last changed or was lost, in seconds since 1970.",
    )
    .value(seconds(report.leader_since_ms));
    page.counter("outboard_leader_changes_total", "Leader changes that the node has seen.")
        .value(report.leader_changes as f64);
    let mut role = page.gauge("outboard_role", "1 for the role that the node has, and 0 for the others.");
    for name in ["leader", "follower", "candidate"] {
        role = role.with(&[("role", name)], flag(status.role.trim_start_matches("pre-") == name));
    }
    page.gauge("outboard_term", "Current Raft term.").value(status.term as f64);
    page.gauge("outboard_is_voter", "Whether the node has a vote.").value(flag(report.is_voter));
    page.gauge("outboard_members", "Members of the cluster.")
        .with(&[("kind", "voter")], report.voters as f64)
        .with(&[("kind", "learner")], report.learners as f64);
    page.gauge("outboard_standbys", "Learners that are standbys.").value(report.standby.standbys().count() as f64);
    if let Some(lag_ms) = report.standby.lag_ms() {
        page.gauge("outboard_standby_lag_seconds", "The time whose writes a promotion of the standby would lose.")
            .value(seconds(lag_ms));
    }
    page.gauge("outboard_connected_peers", "Other nodes that the node is connected to.")
        .value(report.connected_peers as f64);
    page.gauge("outboard_suspended", "Whether the node has lost data, so that its acknowledgements do not count.")
        .value(flag(status.suspended));
    page.gauge("outboard_diverged", "Whether the node's state differs from that of another node.")
        .value(flag(differs(status)));
    page.counter("outboard_repairs_total", "Times that the node has discarded its tables because they had diverged.")
        .value(metrics.repairs() as f64);
    if let Some(ahead_ms) = report.clock_ahead_ms {
        page.gauge(
            "outboard_clock_skew_seconds",
            "How far the wall clock is ahead of the clocks of a majority of the voters.",
        )
        .value(ahead_ms as f64 / 1e3);
    }
    if let Some(time) = report.log_time {
        page.gauge("outboard_log_time_ahead_seconds", "How far the log's time is ahead of the voters' wall clocks.")
            .value(seconds(time.ahead_ms()));
    }
}

fn log(page: &mut Exposition, report: &NodeReport) {
    let status = &report.status;
    page.gauge("outboard_commit_index", "Index of the last committed log entry that the node knows.")
        .value(status.commit as f64);
    page.gauge("outboard_applied_index", "Index of the last log entry that the node has applied.")
        .value(status.applied as f64);
    page.gauge("outboard_log_first_index", "Index of the first entry in the node's log.")
        .value(status.log_first as f64);
    page.gauge("outboard_log_last_index", "Index of the last entry in the node's log.").value(status.log_last as f64);
    page.gauge("outboard_log_damaged", "Whether the tables or a part of the log are damaged and not yet replaced.")
        .value(flag(status.damage.is_some()));
    page.gauge("outboard_caught_up", "Whether the node has caught up with the others since it started.")
        .value(flag(report.behind_ms.is_some()));
    page.gauge(
        "outboard_behind_seconds",
        "How long the node has been behind the others; the whole uptime before it has caught up.",
    )
    .value(seconds(report.behind_ms.unwrap_or(status.uptime_ms)));
}

fn requests(page: &mut Exposition, report: &NodeReport, metrics: &Metrics) {
    let write = "Writes on the leader, from their arrival until they are applied.";
    page.histogram("outboard_write_duration_seconds", write).durations(&[], &metrics.writes.read());
    let stages = "Stages of writes: queue, commit and apply follow each other; log is the part of commit in which the \
                  leader's own disk is written.";
    page.histogram("outboard_write_stage_duration_seconds", stages)
        .durations(&[("stage", "queue")], &metrics.write_queue.read())
        .durations(&[("stage", "log")], &metrics.write_log.read())
        .durations(&[("stage", "commit")], &metrics.write_commit.read())
        .durations(&[("stage", "apply")], &metrics.write_apply.read());
    let read = "Reads on the node that runs them, from their arrival until the reply.";
    page.histogram("outboard_read_duration_seconds", read).durations(&[], &metrics.reads.read());
    let stages = "Stages of reads: barrier is the wait for a confirmed leader and up-to-date tables; run follows it.";
    page.histogram("outboard_read_stage_duration_seconds", stages)
        .durations(&[("stage", "barrier")], &metrics.read_barrier.read())
        .durations(&[("stage", "run")], &metrics.read_run.read());
    let leased = "Reads that the node confirmed with its read lease, without a round of heartbeats.";
    page.counter("outboard_lease_reads_total", leased).value(metrics.lease_reads() as f64);
    let forward = "Requests that the node forwarded to the leader, from their arrival until the reply.";
    page.histogram("outboard_forward_duration_seconds", forward).durations(&[], &metrics.forwards.read());
    let forward = "The writes among the requests that the node forwarded to the leader.";
    page.histogram("outboard_forwarded_write_duration_seconds", forward)
        .durations(&[], &metrics.forwarded_writes.read());
    let mut responses = page.counter(
        "outboard_responses_total",
        "Responses to clients by kind: ok, rejected by the engine or a limit, failed in the engine, not_done and safe \
         to retry, overloaded, unknown outcome, invalid request, forbidden to the client.",
    );
    for (kind, count) in metrics.responses() {
        responses = responses.with(&[("kind", ResponseKind::name(kind))], count as f64);
    }
    let pending = &report.pending;
    page.gauge("outboard_pending_requests", "Waiting requests, by what they are waiting for.")
        .with(&[("for", "commit")], pending.commit as f64)
        .with(&[("for", "write_queue")], pending.write_queue as f64)
        .with(&[("for", "read")], pending.reads as f64)
        .with(&[("for", "forward")], pending.forwarded as f64)
        .with(&[("for", "leader")], pending.leader as f64);
    page.gauge("outboard_pending_requests_limit", "Limit on waiting requests; further requests are refused.")
        .value(PENDING_REQUESTS_MAX as f64);
    page.gauge("outboard_write_queue_bytes", "Size of the writes that are queued behind those in the log.")
        .value(report.write_queue_bytes as f64);
    page.gauge("outboard_write_queue_limit_bytes", "Limit on queued writes; further writes are refused.")
        .value(report.limits.waiting_bytes_max() as f64);
}

fn limits(page: &mut Exposition, report: &NodeReport, metrics: &Metrics) {
    let mut values = page.gauge("outboard_limit", "Limits of one command: units of fuel, arguments, or bytes.");
    for limit in Limit::ALL {
        values = values.with(&[("limit", limit.name())], report.limits.get(limit) as f64);
    }
    let mut refusals = page.counter("outboard_limit_refusals_total", "Commands that have exceeded a limit.");
    for limit in Limit::ALL {
        refusals = refusals.with(&[("limit", limit.name())], metrics.refusals(limit).0 as f64);
    }
}

fn returns(page: &mut Exposition, metrics: &Metrics) {
    let (counts, open) = metrics.returns();
    let help = "Returns of replies that may not have reached their clients, by outcome: returned, exempt, failed.";
    page.counter("outboard_returns_total", help)
        .with(&[("outcome", "returned")], counts.returned as f64)
        .with(&[("outcome", "exempt")], counts.exempt as f64)
        .with(&[("outcome", "failed")], counts.failed as f64);
    page.gauge("outboard_open_returns", "Returns of replies whose delivery is not confirmed yet.").value(open as f64);
}

fn disk(page: &mut Exposition, report: &NodeReport, metrics: &Metrics) {
    page.histogram("outboard_log_sync_duration_seconds", "Syncs of the log to the disk.")
        .durations(&[], &metrics.log_syncs.read());
    page.gauge("outboard_stored_bytes", "Size of the node's data on disk.")
        .with(&[("part", "log")], report.log_bytes as f64)
        .with(&[("part", "tables")], report.tables_bytes as f64);
    if let Some(disk) = report.status.disk {
        page.gauge("outboard_disk_size_bytes", "Size of the file system with the node's data.")
            .value(disk.total as f64);
        page.gauge("outboard_disk_free_bytes", "Disk space that the node can still use.").value(disk.free as f64);
        page.gauge("outboard_disk_reserve_bytes", "With less free space than this, the disk counts as full.")
            .value(disk.reserve as f64);
    }
    page.gauge("outboard_full_disks", "Voters whose disks are so full that the cluster refuses writes that add data.")
        .value(report.status.full_disks.len() as f64);
    page.gauge("outboard_above_maxmemory", "Whether the node refuses writes of Redis clients because of maxmemory.")
        .value(flag(report.condition.above_maxmemory.is_some()));
}

fn faults(page: &mut Exposition, report: &NodeReport) {
    let help = "Longest wait for the disk in the last six seconds; 0 below 0.1.";
    page.gauge("outboard_disk_wait_seconds", help).value(seconds(report.disk_wait_ms.into()));
    let help = "Whether a member has a fault, by cause: disk_slow, disk_hung, disk_failing, disk_full, behind.";
    let mut family = page.gauge("outboard_member_fault", help);
    for (node, name) in &report.members {
        for cause in FaultCause::ALL {
            let has_it = report.faults.iter().any(|fault| fault.node == *node && fault.cause == *cause);
            family = family.with(&[("member", name), ("cause", cause.name())], flag(has_it));
        }
    }
}

fn catch_ups(page: &mut Exposition, report: &NodeReport) {
    let of = |node: u64| report.faults.iter().filter(|fault| fault.node == node).find_map(|it| it.catch_up.as_ref());
    let help = "Snapshots that a member has begun to receive in its current catch-up.";
    let mut family = page.gauge("outboard_catch_up_snapshots", help);
    for (node, name) in &report.members {
        family = family.with(&[("member", name)], of(*node).map_or(0, |catch_up| catch_up.snapshots).into());
    }
    let help = "Estimated time until a member ends its current stage of catching up; absent if it stalls.";
    let mut family = page.gauge("outboard_catch_up_left_seconds", help);
    for (node, name) in &report.members {
        if let Some(left_ms) = of(*node).and_then(|catch_up| catch_up.left_ms) {
            family = family.with(&[("member", name)], seconds(left_ms));
        }
    }
}

fn engine(page: &mut Exposition, report: &NodeReport) {
    let status = &report.status;
    if let Some(engine) = &status.engine {
        let digest = engine.digest.short();
        let labels = [("name", engine.name.as_str()), ("version", engine.own_version()), ("digest", &digest)];
        page.gauge("outboard_engine_info", "Always 1. The labels describe the active engine.").with(&labels, 1.0);
    }
    page.gauge(
        "outboard_engine_missing",
        "Whether the node applies nothing because it is waiting for the engine's file.",
    )
    .value(flag(status.missing_engine.is_some()));
    let help =
        "Parts of the engine's housekeeping and timers that fail or do not advance. Only the leader counts them.";
    page.gauge("outboard_housekeeping_faults", help).value(report.housekeeping_faults as f64);
    let progress = status.conversion.as_ref();
    page.gauge("outboard_engine_change_in_progress", "Whether the cluster prepares a change of the engine.")
        .value(flag(progress.is_some()));
    page.gauge("outboard_engine_converted_records", "Records that are converted for the next engine.")
        .value(progress.map_or(0, |progress| progress.records) as f64);
    let trial = status.trial.clone().unwrap_or_default();
    page.gauge("outboard_engine_trial_commands", "Commands that the node has tried on the next engine, by result.")
        .with(&[("result", "equal")], trial.commands.saturating_sub(trial.failed + trial.different) as f64)
        .with(&[("result", "failed")], trial.failed as f64)
        .with(&[("result", "different")], trial.different as f64);
}

fn databases(page: &mut Exposition, keys: &[u64]) {
    if keys.is_empty() {
        return;
    }
    let help = "Keys in database 0 and in the others that have any, if the engine has DBSIZE.";
    let mut family = page.gauge("outboard_keys", help);
    for (database, count) in keys.iter().enumerate().filter(|(database, count)| *database == 0 || **count > 0) {
        family = family.with(&[("db", &database.to_string())], *count as f64);
    }
}

fn redis(page: &mut Exposition, metrics: &Metrics) {
    let Some(redis) = metrics.redis() else { return };
    page.gauge("outboard_redis_clients", "Open connections of Redis clients.").value(redis.clients as f64);
    page.gauge("outboard_redis_clients_limit", "Limit on Redis connections; further clients are refused.")
        .value(redis.clients_max as f64);
    page.gauge("outboard_redis_blocked_clients", "Redis clients that wait in a blocking command.")
        .value(redis.blocked as f64);
    page.counter("outboard_redis_connections_total", "Connections of Redis clients, accepted or refused.")
        .with(&[("result", "accepted")], redis.accepted as f64)
        .with(&[("result", "refused")], redis.refused as f64);
    page.counter("outboard_redis_commands_total", "Commands of Redis clients.").value(redis.commands as f64);
    page.counter("outboard_redis_errors_total", "Error replies to Redis clients.").value(redis.errors as f64);
}

fn archives(page: &mut Exposition, metrics: &Metrics) {
    if let Some(time_ms) = metrics.archive_ms() {
        let help =
            "The time up to which the archive can be restored, in seconds since 1970; an unhealthy one counts first.";
        page.gauge("outboard_archive_time_seconds", help).value(seconds(time_ms));
    }
    let archives = metrics.archives();
    if archives.is_empty() {
        return;
    }
    let unhealthy = archives.iter().filter(|archive| archive.problem().is_some()).count();
    page.gauge("outboard_archives", "The cluster's archives, by whether their newest moment can be restored.")
        .with(&[("state", "healthy")], (archives.len() - unhealthy) as f64)
        .with(&[("state", "unhealthy")], unhealthy as f64);
    let kept = archives.iter().filter_map(|archive| archive.log_bytes).max().unwrap_or(0);
    page.gauge("outboard_archive_log_bytes", "Size of the log that this node keeps because an archive lacks it.")
        .value(kept as f64);
}

fn times(page: &mut Exposition, metrics: &Metrics) {
    let time = |moment| Some(metrics.time(moment)?.duration_since(UNIX_EPOCH).ok()?.as_secs() as f64);
    if let Some(taken) = time(Moment::Backup) {
        let help = "When the last backup that a client has saved from this node was taken, in seconds since 1970.";
        page.gauge("outboard_backup_time_seconds", help).value(taken);
    }
    archives(page, metrics);
    let help = "When the certificates of the node, its CA and its Redis listener expire, in seconds since 1970.";
    let mut family = page.gauge("outboard_certificate_expiry_time_seconds", help);
    for (name, moment) in [
        ("node", Moment::NodeCertificateExpiry),
        ("authority", Moment::AuthorityExpiry),
        ("redis", Moment::RedisCertificateExpiry),
    ] {
        if let Some(expiry) = time(moment) {
            family = family.with(&[("certificate", name)], expiry);
        }
    }
}

fn network(page: &mut Exposition, net: &Counters) {
    page.gauge("outboard_connections", "Open QUIC connections of nodes and clients.")
        .value(net.connections_open as f64);
    page.counter("outboard_accepted_connections_total", "Accepted QUIC connections.")
        .with(&[("from", "node")], net.peers_accepted as f64)
        .with(&[("from", "client")], net.clients_accepted as f64);
    page.counter("outboard_refused_connections_total", "Refused QUIC connections by reason.")
        .with(&[("reason", "protocol")], net.refused_protocol as f64)
        .with(&[("reason", "foreign_authority")], net.refused_foreign as f64)
        .with(&[("reason", "certificate")], net.refused_certificate as f64)
        .with(&[("reason", "role")], net.refused_role as f64)
        .with(&[("reason", "revoked")], net.refused_revoked as f64)
        .with(&[("reason", "busy")], net.refused_busy as f64)
        .with(&[("reason", "handshake")], net.handshakes_failed as f64)
        .with(&[("reason", "malformed")], net.malformed as f64)
        .with(&[("reason", "slow_client")], net.slow_clients as f64);
    page.counter("outboard_joins_total", "Requests to join the cluster, by result on this node.")
        .with(&[("result", "passed_on")], net.joins as f64)
        .with(&[("result", "refused")], net.joins_refused as f64);
    page.counter("outboard_reconnects_total", "Reconnections to other nodes.").value(net.reconnects as f64);
    page.counter("outboard_dropped_messages_total", "Messages to other nodes that were dropped, by kind.")
        .with(&[("kind", "control")], net.control_dropped as f64)
        .with(&[("kind", "log")], net.append_dropped as f64)
        .with(&[("kind", "request")], net.forward_dropped as f64);
    page.counter("outboard_network_bytes_total", "Bytes of messages, requests and responses over QUIC.")
        .with(&[("direction", "sent")], net.bytes_sent as f64)
        .with(&[("direction", "received")], net.bytes_received as f64);
}

fn process(page: &mut Exposition, report: &NodeReport, net: &Counters, memory: MemoryBudget) {
    page.gauge("outboard_memory_used_bytes", "Memory in use, by the parts of the budget that are measured.")
        .with(&[("part", "entries")], report.entries_bytes as f64)
        .with(&[("part", "quic_clients")], net.client_bytes as f64);
    page.gauge("outboard_memory_limit_bytes", "The node's memory budget, and its parts.")
        .with(&[("part", "all")], memory.total() as f64)
        .with(&[("part", "entries")], memory.entries() as f64)
        .with(&[("part", "quic_clients")], memory.quic_clients() as f64);
    let process = Process::read();
    if let Some(bytes) = process.memory_bytes {
        page.gauge("process_resident_memory_bytes", "Memory of the process.").value(bytes as f64);
    }
    if let Some(seconds) = process.cpu_seconds {
        page.counter("process_cpu_seconds_total", "CPU time of the process.").value(seconds);
    }
    if let Some(files) = process.files {
        page.gauge("process_open_fds", "Open files and connections of the process.").value(files as f64);
    }
    if let Some(files) = process.files_max {
        page.gauge("process_max_fds", "Limit on open files and connections.").value(files as f64);
    }
}
