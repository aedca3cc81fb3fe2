//! The commands that an upgrade adds and removes. Removing one that is in use stops it.

use crate::error::{CliError, Code};
use crate::units;
use outboard_wire::command::EngineRecord;
use outboard_wire::report::NodeReport;
use std::collections::{BTreeMap, BTreeSet};

/// A command is in use if a node has run it within this time, in milliseconds: an hour.
const IN_USE_MS: u64 = 3_600_000;

/// How the commands of two engines differ.
pub(crate) struct CommandChanges {
    /// The warnings about commands of the new engine that Redis clients cannot reach.
    pub(crate) shadowed: Vec<String>,
    pub(crate) added: Vec<String>,
    /// Each with the time since its last call, in milliseconds, if it is in use.
    pub(crate) removed: BTreeMap<String, Option<u64>>,
}

impl CommandChanges {
    /// Compares the running engine with one that has these commands.
    pub(crate) fn of(reports: &[NodeReport], new: &[String]) -> Option<CommandChanges> {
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
            shadowed: shadowed(new),
            added: added.cloned().collect(),
            removed: removed.map(|name| (name.clone(), last_call(name))).collect(),
        })
    }

    /// Returns an error if a command in use would be removed and is not among `allowed`.
    pub(crate) fn check(&self, new: &EngineRecord, allowed: &[String]) -> Result<(), CliError> {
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

    pub(crate) fn in_use(&self) -> impl Iterator<Item = (&str, u64)> {
        self.removed.iter().filter_map(|(name, ago_ms)| Some((name.as_str(), (*ago_ms)?)))
    }
}

pub(crate) fn called((name, ago_ms): (&str, u64)) -> String {
    format!("{name} (called {} ago)", units::age(ago_ms))
}

/// A warning for each command, or first word of subcommands, that the Redis listener answers.
pub(crate) fn shadowed<'a>(commands: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let words: BTreeSet<&str> = commands.into_iter().filter_map(|name| name.split('|').next()).collect();
    let warning = |word| {
        format!(
            "Redis clients cannot call the engine's {word}, because the Redis listener answers {word} itself; rename \
             the command, or use it only with `outboard call` and other native clients"
        )
    };
    words.into_iter().filter(|word| outboard_redis::is_answered_by_listener(word)).map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::status::tests::engine;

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
        assert_eq!(crate::commands::show::upgrade::commands(&changes, false), text);
        let new = engine("ledger", "2.0.0", 1);
        let refused = changes.check(&new, &["JOURNAL".into()]).expect_err("another command is allowed");
        assert!(refused.help.expect("a help").ends_with("--allow-removed ORDER"));
        assert!(changes.check(&new, &["order".into()]).is_ok());
    }
}
