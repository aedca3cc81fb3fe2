//! CONFIG: settings that Redis clients ask for, under the names that Redis uses. They are
//! read-only, because a node is configured by its own files and flags. The exceptions are those of
//! `tuning.rs` and `replicated.rs`, and those that hold for one node until it restarts:
//! `notify-keyspace-events`, `maxmemory` with its policy, `min-replicas-to-write`, `timeout` and the
//! settings of SLOWLOG and LATENCY.

use super::fields;
use super::replicated::{self, Values};
use super::tuning::{Tuning, size};
use crate::commands::context::call::Call;
use crate::commands::context::errors::SYNTAX;
use crate::commands::context::expected::Need;
use crate::commands::engine::catalog::Commands;
use crate::commands::spec::Question;
use crate::features::guards::{MemoryWish, NO_EVICTION, POLICIES};
use crate::features::subscriptions::event_mask::EventMask;
use crate::protocol::glob::{check_pattern, fits};
use crate::protocol::request::integer;
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::audit::{Action, Category, Outcome};
use outboard_wire::limits::redis::{KEEPALIVE, NAMES_MAX, SLOWLOG_ENTRIES_MAX};
use std::sync::atomic::Ordering;

/// The names of the settings, sorted.
const NAMES: &[&str] = &[
    "appendfsync",
    "appendonly",
    "bind",
    "cluster-enabled",
    "databases",
    "latency-monitor-threshold",
    "maxclients",
    "maxmemory",
    "maxmemory-policy",
    "min-replicas-to-write",
    "min-slaves-to-write",
    "notify-keyspace-events",
    "port",
    "proto-max-bulk-len",
    "save",
    "slowlog-log-slower-than",
    "slowlog-max-len",
    "tcp-keepalive",
    "timeout",
    "tls-auth-clients",
    "tls-auth-clients-user",
    "tls-port",
];

/// Returns the value of a tuning setting. `None` if the engine has it, and has not told it.
fn tuning_value(setting: Tuning, call: &Call<'_>, of_engine: Option<&Values>) -> Option<String> {
    if setting.is_of_engine(call.commands) {
        return Some(of_engine?.get(setting.name()).unwrap_or_else(|| setting.default().to_owned()));
    }
    Some(call.listener.shared.tuning.lock().get(&setting.0).map_or(setting.default(), String::as_str).to_owned())
}

/// Returns the names of the settings of modules. Those of the listener take precedence.
fn of_modules(commands: &Commands) -> impl Iterator<Item = &str> {
    let is_free = |name: &&str| !NAMES.contains(name) && Tuning::find(name.as_bytes()).is_none();
    commands.settings.iter().map(String::as_str).filter(is_free)
}

fn find_in_modules<'a>(commands: &'a Commands, name: &[u8]) -> Option<&'a str> {
    of_modules(commands).find(|known| known.as_bytes().eq_ignore_ascii_case(name))
}

fn value(name: &str, call: &Call<'_>) -> String {
    let local = call.info.local.tcp().unwrap_or(call.listener.shared.address);
    let tls = call.listener.options.tls.is_some();
    let number = |number: usize| number.to_string();
    let of = |text: &str| text.to_owned();
    match name {
        // The log is written before a write is acknowledged, and synced unless the node is
        // configured otherwise.
        "appendonly" => of("yes"),
        "appendfsync" => of(if call.listener.backend.summary().durability == "none" { "no" } else { "always" }),
        "bind" => local.ip().to_string(),
        "port" => number(if tls { 0 } else { local.port().into() }),
        "tls-port" => number(if tls { local.port().into() } else { 0 }),
        "cluster-enabled" => of(if call.listener.options.is_cluster { "yes" } else { "no" }),
        "databases" => number(call.commands.databases()),
        "latency-monitor-threshold" => call.listener.shared.latency.threshold_ms().to_string(),
        "maxclients" => number(call.listener.options.connections_max),
        "maxmemory" => call.listener.shared.guards.wish().bytes_max.to_string(),
        "min-replicas-to-write" | "min-slaves-to-write" => call.listener.shared.guards.replicas_min().to_string(),
        "timeout" => call.listener.shared.idle_timeout_s.load(Ordering::Relaxed).to_string(),
        "tls-auth-clients" => of(call.listener.options.auth_clients.name()),
        "tls-auth-clients-user" => of(if call.listener.options.takes_user_from_certificate { "CN" } else { "off" }),
        "maxmemory-policy" => of(call.listener.shared.guards.wish().policy),
        "proto-max-bulk-len" => number(call.commands.limits.value_bytes()),
        "slowlog-log-slower-than" => call.listener.shared.slow_log.threshold_us().to_string(),
        "slowlog-max-len" => number(call.listener.shared.slow_log.length_max()),
        "tcp-keepalive" => KEEPALIVE.as_secs().to_string(),
        // Without a mask, messages about keys are sent to everybody who subscribes to them.
        "notify-keyspace-events" => {
            call.listener.recipients.subscriptions.mask().map_or_else(|| of("AKE"), |mask| mask.to_string())
        }
        // There are no scheduled snapshots.
        _ => String::new(),
    }
}

/// Returns the patterns of CONFIG GET.
fn patterns(arguments: &[Bytes]) -> Result<&[Bytes], String> {
    let patterns = &arguments[2..];
    if patterns.len() > NAMES_MAX {
        return Err("ERR too many parameter names; request fewer at once, or use *".into());
    }
    patterns.iter().try_for_each(|pattern| check_pattern(pattern)).map(|()| patterns)
}

/// Returns a name as the reply has it, if it matches. Redis repeats a name without wildcards as the
/// client wrote it.
fn shown<'a>(name: &'a str, patterns: &'a [Bytes]) -> Option<&'a [u8]> {
    let plain = patterns.iter().find(|pattern| pattern.eq_ignore_ascii_case(name.as_bytes()));
    let fitting = patterns.iter().any(|pattern| fits(pattern, name.as_bytes()));
    fitting.then(|| plain.map_or(name.as_bytes(), |pattern| &pattern[..]))
}

/// Asks the engine if CONFIG GET matches one of its settings. Tools for monitoring ask for all
/// settings, and must not have to wait for the cluster.
pub(crate) fn ask_get(call: &Call<'_>, arguments: &[Bytes]) -> Option<Question> {
    let patterns = patterns(arguments).ok()?;
    let is_wanted = |name: &str| shown(name, patterns).is_some();
    let asks = Tuning::names().any(|(name, setting)| setting.is_of_engine(call.commands) && is_wanted(name))
        || of_modules(call.commands).any(is_wanted);
    let need = if NAMES.iter().copied().any(is_wanted) { Need::Glance } else { Need::Read };
    asks.then(|| replicated::read(call.commands, need))
}

/// Answers CONFIG GET.
pub(crate) fn get(call: &mut Call<'_>, arguments: &[Bytes], of_engine: Option<Bytes>, writer: &mut Writer<'_>) {
    let patterns = match patterns(arguments) {
        Ok(patterns) => patterns,
        Err(error) => return writer.error(error),
    };
    let of_engine = of_engine.as_ref().and_then(Values::parse);
    let own = NAMES.iter().filter_map(|name| Some((shown(name, patterns)?, value(name, call))));
    let tuning = Tuning::names()
        .filter_map(|(name, setting)| Some((shown(name, patterns)?, tuning_value(setting, call, of_engine.as_ref())?)));
    let modules =
        of_modules(call.commands).filter_map(|name| Some((shown(name, patterns)?, of_engine.as_ref()?.get(name)?)));
    let found: Vec<(&[u8], String)> = own.chain(tuning).chain(modules).collect();
    writer.map(found.len());
    fields::texts(writer, &found);
}

/// Checks all pairs of CONFIG SET.
fn changes(call: &Call<'_>, arguments: &[Bytes]) -> Result<Vec<Change>, Vec<u8>> {
    let (pairs, []) = arguments[2..].as_chunks() else { return Err(SYNTAX.into()) };
    if pairs.len() > NAMES_MAX {
        return Err("ERR too many parameters; set fewer at once".into());
    }
    pairs.iter().filter_map(|[name, new]| change(name, new, call).transpose()).collect()
}

/// Passes its settings to the engine if all pairs of CONFIG SET are valid.
pub(crate) fn ask_set(call: &Call<'_>, arguments: &[Bytes]) -> Option<Question> {
    let changes = changes(call, arguments).ok()?;
    let mut settings = Vec::new();
    for change in &changes {
        if let Change::OfModule(name, value) = change {
            settings.push((name.as_str(), value.clone()));
        } else if let Change::Tuning(setting, value) = change
            && setting.is_of_engine(call.commands)
        {
            settings.push((setting.name(), value.clone().into()));
        }
    }
    replicated::write(call.commands, settings)
}

/// Answers CONFIG SET, for all pairs or none.
pub(crate) fn set(call: &mut Call<'_>, arguments: &[Bytes], of_engine: Option<Bytes>, writer: &mut Writer<'_>) {
    if let Some(error) = of_engine.filter(|reply| reply.starts_with(b"-")) {
        return writer.raw(&error);
    }
    let changes = changes(call, arguments);
    audit(call, arguments, if changes.is_ok() { Outcome::Done } else { Outcome::Failed });
    match changes {
        Ok(changes) => {
            let mut bytes_max = None;
            let mut policy = None;
            for change in changes {
                match change {
                    Change::Tuning(setting, value) => drop(call.listener.shared.tuning.lock().insert(setting.0, value)),
                    // The engine has stored it.
                    Change::OfModule(..) => {}
                    Change::Mask(mask) => call.listener.recipients.subscriptions.set_mask(mask),
                    Change::SlowThreshold(time_us) => call.listener.shared.slow_log.set_threshold_us(time_us),
                    Change::SpikeThreshold(time_ms) => call.listener.shared.latency.set_threshold_ms(time_ms),
                    Change::SlowLength(length) => call.listener.shared.slow_log.set_length_max(length),
                    Change::StoredBytes(bytes) => bytes_max = Some(bytes),
                    Change::Policy(name) => policy = Some(name),
                    Change::IdleTimeout(time_s) => call.listener.shared.idle_timeout_s.store(time_s, Ordering::Relaxed),
                    Change::Replicas(count) => {
                        call.listener.shared.guards.set_replicas_min(count);
                        log_change(call, "min-replicas-to-write", count.into());
                    }
                }
            }
            change_maxmemory(call, bytes_max, policy);
            writer.ok();
        }
        Err(error) => writer.error(error),
    }
}

fn change_maxmemory(call: &Call<'_>, bytes_max: Option<u64>, policy: Option<&'static str>) {
    let guards = &call.listener.shared.guards;
    let Some(MemoryWish { bytes_max, policy }) = guards.change_wish(bytes_max, policy, &*call.listener.backend) else {
        return;
    };
    if policy == NO_EVICTION {
        return log_change(call, "maxmemory", bytes_max);
    }
    let bound = match guards.stored_bytes_max() {
        0 => "refuses no write because of maxmemory".to_owned(),
        bytes => format!("refuses writes only above {bytes} bytes"),
    };
    let what = format_args!(
        "has set maxmemory-policy {policy} with maxmemory {bytes_max}, but Outboard evicts no keys; this node {bound}. \
         Give the keys of a cache an expiry"
    );
    call.listener.accounts.log_event(LogTopic::Eviction, call.info.peer, what);
}

/// Records the names of the settings that exist. An entry has recorded those that the engine has taken.
fn audit(call: &mut Call<'_>, arguments: &[Bytes], outcome: Outcome) {
    let is_listed = |name: &&Bytes| match Tuning::find(name) {
        Some(setting) => outcome != Outcome::Done || !setting.is_of_engine(call.commands),
        None if find_in_modules(call.commands, name).is_some() => outcome != Outcome::Done,
        None => NAMES.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(name)),
    };
    let names =
        arguments[2..].iter().step_by(2).take(NAMES_MAX).filter(is_listed).map(|name| name.to_ascii_lowercase());
    let action = Some(Action::new(Category::Settings, "CONFIG SET").with(names));
    call.audit(action.filter(|it| outcome != Outcome::Done || !it.details.is_empty()), outcome);
}

fn log_change(call: &Call<'_>, name: &str, value: u64) {
    call.listener.accounts.log_event(
        LogTopic::Guards,
        call.info.peer,
        format_args!("has set {name} to {value} on this node"),
    );
}

pub(crate) fn reset_stat(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    call.listener.shared.reset_counters();
    if let Some(stats) = call.listener.backend.key_stats() {
        *call.listener.shared.key_stats_at_reset.lock() = stats;
    }
    writer.ok();
}

pub(crate) fn rewrite(_: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.error("ERR The server is running without a config file");
}

/// The effect of one pair of CONFIG SET.
enum Change {
    Tuning(Tuning, String),
    /// A name and a value, which only the engine can check.
    OfModule(String, Bytes),
    Mask(EventMask),
    /// In microseconds.
    SlowThreshold(i64),
    SlowLength(usize),
    /// In milliseconds.
    SpikeThreshold(u64),
    StoredBytes(u64),
    Policy(&'static str),
    /// In seconds.
    IdleTimeout(u64),
    Replicas(u32),
}

/// Checks one pair of CONFIG SET.
fn change(name: &[u8], new: &Bytes, call: &Call<'_>) -> Result<Option<Change>, Vec<u8>> {
    let name = &name[..name.len().min(128)];
    let failed =
        |why: &str| [b"ERR CONFIG SET failed (possibly related to argument '", name, b"') - ", why.as_bytes()].concat();
    if let Some(setting) = Tuning::find(name) {
        return setting.parse(new).map(|new| Some(Change::Tuning(setting, new))).map_err(failed);
    }
    if let Some(name) = find_in_modules(call.commands, name) {
        return Ok(Some(Change::OfModule(name.to_owned(), new.clone())));
    }
    match NAMES.iter().copied().find(|known| known.as_bytes().eq_ignore_ascii_case(name)) {
        Some("notify-keyspace-events") => match (EventMask::parse(new), call.commands.is_redis()) {
            (Some(mask), true) if mask.is_in_vain() => Err(failed("the events 'new' and 'keymiss' are never sent")),
            (None, true) => Err(failed("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")),
            (mask, _) => Ok(mask.map(Change::Mask)),
        },
        Some("slowlog-log-slower-than") => match integer(new) {
            Some(time_us) => Ok(Some(Change::SlowThreshold(time_us))),
            None => Err(failed("argument couldn't be parsed into an integer")),
        },
        Some("slowlog-max-len") => match integer(new).and_then(|length| usize::try_from(length).ok()) {
            Some(length @ ..=SLOWLOG_ENTRIES_MAX) => Ok(Some(Change::SlowLength(length))),
            Some(_) | None => Err(failed(&format!("argument must be between 0 and {SLOWLOG_ENTRIES_MAX} inclusive"))),
        },
        Some("latency-monitor-threshold") => match integer(new).map(u64::try_from) {
            Some(Ok(time_ms)) => Ok(Some(Change::SpikeThreshold(time_ms))),
            Some(Err(_)) => Err(failed(&format!("argument must be between 0 and {} inclusive", i64::MAX))),
            None => Err(failed("argument couldn't be parsed into an integer")),
        },
        Some("maxmemory") => match size(new) {
            Some(bytes) => Ok(Some(Change::StoredBytes(bytes))),
            None => Err(failed("argument must be a memory value")),
        },
        Some("maxmemory-policy") => match POLICIES.into_iter().find(|it| it.as_bytes().eq_ignore_ascii_case(new)) {
            Some(policy) => Ok(Some(Change::Policy(policy))),
            None => Err(failed(&format!("argument(s) must be one of the following: {}", POLICIES.join(", ")))),
        },
        Some("timeout") => match integer(new) {
            Some(time_s @ 0..=0x7fff_ffff) => Ok(Some(Change::IdleTimeout(time_s.cast_unsigned()))),
            Some(_) => Err(failed("argument must be between 0 and 2147483647 inclusive")),
            None => Err(failed("argument couldn't be parsed into an integer")),
        },
        Some("min-replicas-to-write" | "min-slaves-to-write") => match integer(new) {
            Some(count @ 0..=0x7fff_ffff) => Ok(Some(Change::Replicas(count as u32))),
            Some(_) => Err(failed("argument must be between 0 and 2147483647 inclusive")),
            None => Err(failed("argument couldn't be parsed into an integer")),
        },
        // Programs may ask for what is the case anyway.
        Some(known @ ("appendonly" | "save")) if value(known, call).as_bytes() == &new[..] => Ok(None),
        Some(known @ ("maxclients" | "tls-auth-clients" | "tls-auth-clients-user")) => {
            Err(failed(&format!("can't set immutable config; start the node with --redis-{known}")))
        }
        Some(_) => Err(failed("can't set immutable config")),
        None => Err([b"ERR Unknown option or number of arguments for CONFIG SET - '", name, b"'"].concat()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_are_in_order() {
        assert!(NAMES.is_sorted());
    }
}
