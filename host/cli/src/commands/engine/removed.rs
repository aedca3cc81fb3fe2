//! The commands that an upgrade adds and removes. Removing one that is in use stops it.

use crate::error::{CliError, Code};
use crate::units;
use outboard_client::Client;
use outboard_wire::command::EngineRecord;
use outboard_wire::report::{NodeReport, ReportRequest};
use outboard_wire::status::MemberStatus;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A command is in use if a node has run it within this time, in milliseconds: an hour.
const IN_USE_MS: u64 = 3_600_000;
/// How long to wait for a node to load a staged engine, which it may have to compile.
const LOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for a leader after a restart, and for a follower to catch up.
const RESTART_TIMEOUT: Duration = Duration::from_secs(5);
/// A line of text names this many commands of each kind.
const NAMED_MAX: usize = 12;

/// How the commands of two engines differ.
pub(super) struct CommandChanges {
    /// All commands of the new engine.
    new: Vec<String>,
    added: Vec<String>,
    /// Each with the time since its last call, in milliseconds, if it is in use.
    removed: BTreeMap<String, Option<u64>>,
}

impl CommandChanges {
    /// Compares the running engine with one that the cluster has. Returns `None` if the nodes
    /// cannot tell, because they run an earlier release or refuse the engine.
    pub(super) async fn of_staged(client: &Client, new: &EngineRecord) -> Result<Option<CommandChanges>, CliError> {
        let deadline = Instant::now() + LOAD_TIMEOUT;
        loop {
            let reports = client.reports(ReportRequest { with_keys: true, engine: Some(new.digest) }).await?;
            if let Some(commands) = reports.iter().find_map(|report| report.commands.as_ref()) {
                return Ok(CommandChanges::of(&reports, commands));
            }
            let engines = client.engines().await?;
            let mut readiness = engines.iter().filter(|info| info.engine == *new).flat_map(|info| &info.nodes);
            let is_ready = readiness.any(|(_, readiness)| *readiness == outboard_wire::bulk::Readiness::Ready);
            if reports.is_empty() || !is_ready || Instant::now() >= deadline {
                return Ok(None);
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Compares the running engine with one that has these commands.
    pub(super) fn of(reports: &[NodeReport], new: &[String]) -> Option<CommandChanges> {
        let old = &reports.iter().max_by_key(|report| report.applied)?.calls;
        let last_call = |name: &String| {
            let calls = reports.iter().flat_map(|report| &report.calls).filter(|(called, _)| called == name);
            calls.filter_map(|(_, ago_ms)| *ago_ms).min().filter(|ago_ms| *ago_ms < IN_USE_MS)
        };
        // Nodes of earlier releases list the commands of hooks.
        let is_for_clients = |name: &&String| !outboard_wire::adapter::is_reserved(name.as_bytes());
        // An engine can have a command as a whole that the other has as subcommands.
        let covers = |known: &String, name: &String| known == name || name.split('|').next() == Some(known);
        let removed = old.iter().map(|(name, _)| name).filter(is_for_clients);
        // Nodes run PUBLISH themselves if the engine does not.
        let removed = removed.filter(|name| *name != "PUBLISH" && !new.iter().any(|known| covers(known, name)));
        let added = new.iter().filter(is_for_clients).filter(|name| !old.iter().any(|(known, _)| covers(known, name)));
        Some(CommandChanges {
            new: new.to_vec(),
            added: added.cloned().collect(),
            removed: removed.map(|name| (name.clone(), last_call(name))).collect(),
        })
    }

    /// Returns an error if a command in use would be removed and is not among `allowed`.
    pub(super) fn check(&self, new: &EngineRecord, allowed: &[String]) -> Result<(), CliError> {
        let is_allowed = |name: &str| {
            let names = [name, name.split('|').next().unwrap_or(name)];
            allowed.iter().any(|allowed| names.iter().any(|name| allowed.eq_ignore_ascii_case(name)))
        };
        if self.in_use().all(|(name, _)| is_allowed(name)) {
            return Ok(());
        }
        let used = self.in_use().filter(|(name, _)| !is_allowed(name)).map(called).collect::<Vec<_>>().join(", ");
        let mut names: Vec<&str> = self.in_use().map(|(name, _)| name.split('|').next().unwrap_or(name)).collect();
        names.dedup();
        let message = format!("{} lacks commands that clients use: {used}", new.title());
        let help = format!("add them to the engine, or let their calls fail with --allow-removed {}", names.join(","));
        Err(CliError::new(Code::UpgradeRefused, message).help(help))
    }

    /// Prints and returns the warnings about the commands of the new engine.
    pub(super) fn warn(&self) -> Vec<String> {
        super::shadowed::warn(&self.new)
    }

    fn in_use(&self) -> impl Iterator<Item = (&str, u64)> {
        self.removed.iter().filter_map(|(name, ago_ms)| Some((name.as_str(), (*ago_ms)?)))
    }

    /// Describes the changes on one line. With `is_whole`, it names all commands.
    pub(super) fn text(&self, is_whole: bool) -> String {
        let list = |names: Vec<&str>| match names.len().saturating_sub(NAMED_MAX) {
            more @ 2.. if !is_whole => format!("{} and {more} more", names[..NAMED_MAX].join(" ")),
            _ => names.join(" "),
        };
        let mut parts = Vec::new();
        if !self.added.is_empty() {
            parts.push(format!("+ {}", list(self.added.iter().map(String::as_str).collect())));
        }
        parts.extend(self.in_use().map(|call| format!("- {}", called(call))));
        let unused: Vec<&str> = self.removed.iter().filter(|(_, ago)| ago.is_none()).map(|(name, _)| &**name).collect();
        if !unused.is_empty() {
            parts.push(format!("- {} (not called in the last hour)", list(unused)));
        }
        if parts.is_empty() { "the same".to_owned() } else { parts.join("   ") }
    }

    pub(super) fn document(&self) -> Value {
        let in_use: Vec<Value> = self.in_use().map(|(name, ms)| json!({ "name": name, "called_ms_ago": ms })).collect();
        json!({ "added": self.added, "removed": self.removed.keys().collect::<Vec<_>>(), "removed_in_use": in_use })
    }
}

/// Waits until the leader and the node that answers have applied the log. After a restart, they may
/// run an earlier engine until then, whose commands would be compared.
pub(super) async fn await_replay(client: &Client) -> Result<(), CliError> {
    let (began, mut target) = (Instant::now(), u64::MAX);
    loop {
        let status = client.status().await?;
        let leader = status.leader().and_then(|member| member.status.as_ref());
        // A new leader may have a shorter log.
        target = leader.map_or(target, |leader| leader.log_last.min(target));
        let has_applied = |member: &MemberStatus| member.status.as_ref().is_some_and(|node| node.applied >= target);
        let is_leader_ready = status.leader().is_some_and(has_applied);
        let is_ready = status.members.iter().any(|member| member.node == status.queried_node && has_applied(member));
        let patience = if leader.is_some() && !is_leader_ready { LOAD_TIMEOUT } else { RESTART_TIMEOUT };
        if is_leader_ready && is_ready || began.elapsed() >= patience {
            return Ok(());
        }
        sleep(Duration::from_millis(20)).await;
    }
}

fn called((name, ago_ms): (&str, u64)) -> String {
    format!("{name} (called {} ago)", units::age(ago_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::engine::target::tests::engine;

    fn report(calls: &[(&str, Option<u64>)]) -> NodeReport {
        let calls = calls.iter().map(|(name, ago_ms)| ((*name).to_owned(), *ago_ms)).collect();
        NodeReport { calls, ..NodeReport::default() }
    }

    #[test]
    fn only_a_command_that_some_node_has_run_within_the_hour_stops_an_upgrade() {
        let names = ["GET", "JOURNAL", "ORDER|LIST", outboard_wire::hooks::Hook::Run.command()];
        let node = |calls: [Option<u64>; 4]| report(&names.into_iter().zip(calls).collect::<Vec<_>>());
        let reports = [node([Some(1), Some(IN_USE_MS), None, Some(1)]), node([None, None, Some(5_000), None])];
        let changes = CommandChanges::of(&reports, &["GET".into(), "STATEMENT".into()]).expect("reports");
        let text = "+ STATEMENT   - ORDER|LIST (called 5s ago)   - JOURNAL (not called in the last hour)";
        assert_eq!(changes.text(false), text);
        let new = engine("ledger", "2.0.0", 1);
        let refused = changes.check(&new, &["JOURNAL".into()]).expect_err("another command is allowed");
        assert!(refused.help.expect("a help").ends_with("--allow-removed ORDER"));
        assert!(changes.check(&new, &["order".into()]).is_ok());
    }
}
