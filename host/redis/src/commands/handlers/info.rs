//! INFO: data about the node under the names that Redis clients and `redis-cli --stat` expect, and
//! data about the cluster in a separate section.
//!
//! Every node accepts every command, so by default Redis clients see each node as a master without
//! replicas. The section `outboard` names the actual leader. A number that the node does not know
//! is left out.

use super::server::saved_until_s;
use crate::commands::context::call::Call;
use crate::commands::context::expected::ReplyKind;
use crate::features::guards::replicas;
use crate::features::subscriptions::Topic;
use crate::replies::admission::Concurrency;
use crate::replies::inbox::{Counts, KeyCount};
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::hooks::Hook;
use std::fmt::Write;

/// All sections, in order. The default includes all but `commandstats`.
const SECTIONS: &[&str] = &[
    "server",
    "clients",
    "memory",
    "persistence",
    "stats",
    "replication",
    "cpu",
    "modules",
    "commandstats",
    "errorstats",
    "cluster",
    "keyspace",
    "outboard",
];

/// Returns the sections that the arguments of INFO ask for.
fn sections(names: &[Bytes]) -> Vec<&'static str> {
    let has = |word: &str| names.iter().any(|name| name.eq_ignore_ascii_case(word.as_bytes()));
    let (all, default) = (has("all") || has("everything"), names.is_empty() || has("default"));
    let wanted = |section: &&&str| all || default && **section != "commandstats" || has(section);
    SECTIONS.iter().filter(wanted).copied().collect()
}

/// Answers INFO. Another task gets the numbers of keys and scripts from the engine.
pub(crate) fn start(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let sections = sections(&arguments[1..]);
    let wants_scripts = sections.contains(&"memory") && call.commands.offers(Hook::CountScripts);
    if sections.contains(&"keyspace") || wants_scripts {
        call.listener.jobs.key_counts.push(call.expect(ReplyKind::Info(sections), Concurrency::Alone, 0));
    } else {
        let text = text(&sections, call, &Counts::default());
        call.reply(|writer| writer.text(&text));
    }
}

/// Answers INFO in a transaction, where it cannot wait for the engine.
pub(crate) fn without_keys(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    writer.text(&text(&sections(&arguments[1..]), call, &Counts::default()));
}

/// Returns the text of the sections.
pub(crate) fn text(sections: &[&str], call: &Call<'_>, counts: &Counts) -> String {
    let (listener, commands) = (call.listener, call.commands);
    let mut text = String::with_capacity(2_048);
    for section in sections {
        if !text.is_empty() {
            text += "\r\n";
        }
        let title = section[..1].to_ascii_uppercase() + &section[1..];
        write!(text, "# {title}\r\n").expect("writing to a string does not fail");
        let mut line = |name: &str, value: &dyn std::fmt::Display| {
            write!(text, "{name}:{value}\r\n").expect("writing to a string does not fail");
        };
        match *section {
            "server" => server(call, &mut line),
            "clients" => {
                line("connected_clients", &listener.shared.clients.count());
                line("maxclients", &listener.options.connections_max);
                line("blocked_clients", &listener.shared.blocked.blocked_count());
                line("tracking_clients", &listener.recipients.subscriptions.subscribers(Topic::Flush, b""));
                line("pubsub_clients", &listener.shared.subscribers.get());
                line("watching_clients", &listener.shared.watches.clients.get());
                line("total_watched_keys", &listener.shared.watches.key_count());
                let (all, needed) = listener.shared.blocked.key_counts();
                line("total_blocking_keys", &all);
                line("total_blocking_keys_on_nokey", &needed);
            }
            "memory" => memory(call, counts.scripts, &mut line),
            "persistence" => {
                line("loading", &u8::from(commands.manifest().is_none() || listener.backend.is_loading()));
                line("async_loading", &0);
                line("rdb_changes_since_last_save", &0);
                line("rdb_bgsave_in_progress", &0);
                line("rdb_last_save_time", &saved_until_s(&listener.backend.summary()));
                line("rdb_last_bgsave_status", &"ok");
                line("aof_enabled", &1);
                line("aof_rewrite_in_progress", &0);
                line("aof_last_bgrewrite_status", &"ok");
                line("aof_last_write_status", &"ok");
            }
            "stats" => stats(call, &mut line),
            "replication" => replication(call, &mut line),
            "cpu" => {
                let (user, system) = processor_seconds();
                line("used_cpu_sys", &format_args!("{system:.6}"));
                line("used_cpu_user", &format_args!("{user:.6}"));
            }
            "modules" => {
                for module in commands.modules() {
                    let (name, number) = (&module.listed_name, module.listed_version);
                    line(
                        "module",
                        &format_args!("name={name},ver={number},api=1,filters=0,usedby=[],using=[],options=[]"),
                    );
                }
            }
            "commandstats" => {
                for (name, totals) in listener.shared.called_commands(commands.manifest()) {
                    let (calls, time_us) = (totals.calls, totals.time.as_micros());
                    let each = time_us as f64 / calls as f64;
                    line(
                        &format!("cmdstat_{name}"),
                        &format_args!("calls={calls},usec={time_us},usec_per_call={each:.2}"),
                    );
                }
            }
            "errorstats" => {
                for (code, count) in listener.shared.errors_by_code() {
                    line(&format!("errorstat_{code}"), &format_args!("count={count}"));
                }
            }
            "cluster" => line("cluster_enabled", &u8::from(listener.options.is_cluster)),
            "keyspace" => {
                for (database, KeyCount { keys, expires }) in &counts.databases {
                    // Without `avg_ttl`, older versions of redis_exporter report 0 keys. In Redis,
                    // 0 also means that there is no estimate.
                    let expires = expires.map(|expires| format!(",expires={expires},avg_ttl=0")).unwrap_or_default();
                    line(&format!("db{database}"), &format_args!("keys={keys}{expires}"));
                }
            }
            _ => outboard(call, &mut line),
        }
    }
    text
}

type Line<'a> = dyn FnMut(&str, &dyn std::fmt::Display) + 'a;

fn server(call: &Call<'_>, line: &mut Line<'_>) {
    let listener = call.listener;
    let summary = listener.backend.summary();
    let uptime_s = summary.uptime_ms / 1_000;
    line("redis_version", &call.redis_version());
    line("redis_mode", &listener.options.mode());
    line("outboard_version", &summary.version);
    line("os", &std::env::consts::OS);
    line("arch_bits", &usize::BITS);
    line("process_id", &std::process::id());
    line("run_id", &listener.shared.run_id);
    line("tcp_port", &listener.shared.address.port());
    line("server_time_usec", &summary.time_us);
    line("uptime_in_seconds", &uptime_s);
    line("uptime_in_days", &(uptime_s / 86_400));
}

fn memory(call: &Call<'_>, scripts: Option<u64>, line: &mut Line<'_>) {
    let listener = call.listener;
    let resident = resident_bytes();
    line("used_memory", &resident);
    line("used_memory_human", &human(resident));
    line("used_memory_rss", &resident);
    line("used_memory_rss_human", &human(resident));
    for (name, bytes) in [
        ("used_memory_peak", system_bytes("/proc/self/status", "VmHWM:").map(|peak| peak.max(resident))),
        ("total_system_memory", system_bytes("/proc/meminfo", "MemTotal:")),
    ] {
        let Some(bytes) = bytes else { continue };
        line(name, &bytes);
        line(&format!("{name}_human"), &human(bytes));
    }
    // The ratio of `used_memory_rss` to `used_memory`.
    line("mem_fragmentation_ratio", &"1.00");
    line("used_memory_clients", &listener.held_bytes());
    if let Some(scripts) = scripts {
        line("number_of_cached_scripts", &scripts);
    }
    line("stored_bytes", &listener.backend.stored_bytes());
    let bytes_max = listener.shared.guards.stored_bytes_max();
    line("maxmemory", &bytes_max);
    line("maxmemory_human", &human(bytes_max));
    line("maxmemory_policy", &"noeviction");
}

fn stats(call: &Call<'_>, line: &mut Line<'_>) {
    let listener = call.listener;
    let shared = &listener.shared;
    line("total_connections_received", &shared.sum(|counters| counters.connections.get()));
    line("total_commands_processed", &shared.sum(|counters| counters.commands.get()));
    line("instantaneous_ops_per_sec", &shared.sum(|counters| counters.command_rate.per_second()));
    line("total_net_input_bytes", &shared.sum(|counters| counters.input_bytes.get()));
    line("total_net_output_bytes", &shared.sum(|counters| counters.output_bytes.get()));
    let kib = |bytes: u64| format!("{:.2}", bytes as f64 / 1_024.0);
    line("instantaneous_input_kbps", &kib(shared.sum(|counters| counters.input_rate.per_second())));
    line("instantaneous_output_kbps", &kib(shared.sum(|counters| counters.output_rate.per_second())));
    // There are no Redis replicas.
    line("instantaneous_input_repl_kbps", &kib(0));
    line("instantaneous_output_repl_kbps", &kib(0));
    line("rejected_connections", &shared.sum(|counters| counters.rejected.get()));
    line("total_error_replies", &shared.sum(|counters| counters.errors.get()));
    line("evicted_keys", &0);
    if let Some(totals) = listener.backend.key_stats() {
        let stats = totals.since(*shared.key_stats_at_reset.lock());
        line("expired_keys", &stats.expired);
        line("keyspace_hits", &stats.hits);
        line("keyspace_misses", &stats.misses);
    }
    line("pubsub_channels", &listener.recipients.subscriptions.count(Topic::Channel));
    line("pubsub_patterns", &listener.recipients.subscriptions.count(Topic::Pattern));
    line("pubsubshard_channels", &listener.recipients.subscriptions.count(Topic::Shard));
    // There is no MIGRATE.
    line("migrate_cached_sockets", &0);
    line("tracking_total_items", &listener.recipients.tracking.entries());
    line("tracking_total_prefixes", &listener.recipients.subscriptions.count(Topic::Prefix));
    line("client_query_buffer_limit_disconnections", &shared.sum(|counters| counters.cut_off_for_requests.get()));
    line("client_output_buffer_limit_disconnections", &shared.sum(|counters| counters.cut_off_for_replies.get()));
    line("cut_off_connections", &shared.sum(|counters| counters.cut_off.get()));
}

fn replication(call: &Call<'_>, line: &mut Line<'_>) {
    let listener = call.listener;
    let applied = listener.backend.summary().applied;
    if let Some(master) = call.followed_master() {
        line("role", &"slave");
        line("master_host", &master.host);
        line("master_port", &master.port);
        line("master_link_status", &"up");
        line("master_sync_in_progress", &0);
        line("slave_repl_offset", &applied);
        line("slave_read_only", &0);
    } else {
        line("role", &"master");
    }
    line("connected_slaves", &0);
    if listener.shared.guards.replicas_min() > 0 {
        line("min_slaves_good_slaves", &replicas(&*listener.backend));
    }
    line("master_repl_offset", &applied);
}

fn outboard(call: &Call<'_>, line: &mut Line<'_>) {
    let listener = call.listener;
    let summary = listener.backend.summary();
    line("cluster", &summary.cluster);
    line("node", &summary.name);
    line("node_role", &summary.role);
    line("leader", &summary.leader.as_ref().map_or("none", |leader| &leader.address));
    line("term", &summary.term);
    line("applied", &summary.applied);
    line("voters", &summary.voters);
    line("durability", &summary.durability);
    line("engine", &summary.engine.map_or_else(|| "none".to_owned(), |engine| engine.title()));
    line("engine_commands", &(call.commands.of_engine().count() + call.commands.containers().count()));
    let counts: Vec<String> = listener.shared.clients.counts().iter().map(usize::to_string).collect();
    line("redis_threads", &counts.len());
    line("redis_thread_clients", &counts.join(" "));
}

/// Returns the resident memory of the process, or 0 if the system has no `/proc`.
pub(crate) fn resident_bytes() -> u64 {
    let pages = || std::fs::read_to_string("/proc/self/statm").ok()?.split(' ').nth(1)?.parse::<u64>().ok();
    pages().unwrap_or(0) * rustix::param::page_size() as u64
}

/// Reads a line such as `MemTotal: 1024 kB` from a file in `/proc`, if the system has it.
pub(crate) fn system_bytes(path: &str, label: &str) -> Option<u64> {
    let text = std::fs::read_to_string(path).ok()?;
    Some(text.split_once(label)?.1.split_whitespace().next()?.parse::<u64>().ok()? * 1_024)
}

/// Returns the CPU time of the whole process in user and system mode, in seconds.
fn processor_seconds() -> (f64, f64) {
    let ticks = || {
        let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
        // The process name in parentheses may contain spaces.
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
        Some((fields.next()?.parse::<f64>().ok()?, fields.next()?.parse::<f64>().ok()?))
    };
    let (user, system) = ticks().unwrap_or_default();
    let per_second = rustix::param::clock_ticks_per_second() as f64;
    (user / per_second, system / per_second)
}

fn human(bytes: u64) -> String {
    match bytes {
        0..1_024 => format!("{bytes}B"),
        1_024..1_048_576 => format!("{:.2}K", bytes as f64 / 1_024.0),
        1_048_576..1_073_741_824 => format!("{:.2}M", bytes as f64 / 1_048_576.0),
        _ => format!("{:.2}G", bytes as f64 / 1_073_741_824.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::words;

    #[test]
    fn sections_are_chosen_by_name_or_all() {
        assert_eq!(sections(&[]).len(), SECTIONS.len() - 1);
        assert_eq!(sections(&words("everything")), SECTIONS);
        assert_eq!(sections(&words("cpu Server nonsense")), ["server", "cpu"]);
        assert!(sections(&words("keyspace")).contains(&"keyspace") && !sections(&words("cpu")).contains(&"keyspace"));
    }

    #[test]
    fn memory_is_shown_for_people_as_redis_does() {
        assert_eq!([0, 1_023, 1_682_472, 25_276_502_016].map(human), ["0B", "1023B", "1.60M", "23.54G"]);
    }
}
