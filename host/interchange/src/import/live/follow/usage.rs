//! Collects the commands that the source's clients use and the cluster lacks.
//!
//! The source's statistics have all commands since it has started or was told to forget them. Its
//! stream has only writes, but nobody can reset it. An option that the cluster lacks shows only
//! when the cluster refuses a write.

use std::collections::{BTreeMap, HashSet};

use super::indexes;
use super::report::MissingCommand;
use crate::import::live::info::Info;

/// What only replicas, Sentinels and this import send, and what a source sends only to replicas.
const NOT_OF_CLIENTS: [&str; 10] = [
    "FAILOVER",
    "FT._LIST",
    "HPEXPIRETIME",
    "PSYNC",
    "REPLCONF",
    "REPLICAOF",
    "SLAVEOF",
    "SYNC",
    "TRIMSLOTS",
    "XIDMPRECORD",
];
/// The first words of the commands with which people and their tools manage a server.
const ADMINISTRATION: [&str; 16] = [
    "ACL",
    "BGREWRITEAOF",
    "BGSAVE",
    "CLUSTER",
    "COMMANDLOG",
    "CONFIG",
    "DEBUG",
    "HOTKEYS",
    "LATENCY",
    "MEMORY",
    "MODULE",
    "PFDEBUG",
    "PFSELFTEST",
    "SAVE",
    "SHUTDOWN",
    "SLOWLOG",
];
/// How the errors begin that depend on the words of a command and not on the data, in lowercase.
const SYNTAX_ERRORS: [&str; 8] = [
    "err syntax error",
    "err unknown argument",
    "err unknown command",
    "err unknown option",
    "err unknown subcommand",
    "err unrecognized",
    "err unsupported",
    "err wrong number of",
];
/// Maximum number of missing commands that are kept.
const MISSING_MAX: usize = 1_000;

/// All names are in uppercase, and that of a subcommand is like `XINFO|STREAM`.
pub(super) struct Usage {
    /// The commands of the cluster.
    known: HashSet<String>,
    /// The first words of its subcommands.
    containers: HashSet<String>,
    missing: BTreeMap<String, Calls>,
    has_statistics: bool,
}

#[derive(Default)]
struct Calls {
    /// The number in the latest statistics that have the command.
    counted: u64,
    /// The number in the stream.
    streamed: u64,
    /// Whether the number in the statistics has changed.
    has_changed: bool,
    /// Whether the cluster has the command, but has refused its syntax.
    lacks_only_options: bool,
}

impl Usage {
    pub(super) fn new(commands: &[String]) -> Usage {
        let known: HashSet<String> = commands.iter().map(|name| name.to_ascii_uppercase()).collect();
        let containers = known.iter().filter_map(|name| Some(name.split_once('|')?.0.to_owned())).collect();
        Usage { known, containers, missing: BTreeMap::new(), has_statistics: false }
    }

    /// Takes the section `commandstats`.
    pub(super) fn on_statistics(&mut self, statistics: &Info) {
        let is_repeated = std::mem::replace(&mut self.has_statistics, true);
        for (name, count) in statistics.successful_calls().filter(|(_, count)| *count > 0) {
            if let Some(calls) = self.calls_of_missing(name.to_ascii_uppercase()) {
                calls.has_changed |= is_repeated && calls.counted != count;
                calls.counted = count;
            }
        }
    }

    /// Takes the first words of a command in the stream.
    pub(super) fn on_command(&mut self, words: &[Vec<u8>]) {
        let mut words = words.iter().map(|word| String::from_utf8_lossy(word).to_ascii_uppercase());
        let mut name = words.next().unwrap_or_default();
        if self.containers.contains(&name) {
            name.extend(words.next().map(|second| format!("|{second}")));
        }
        if let Some(calls) = self.calls_of_missing(name) {
            calls.streamed += 1;
        }
    }

    /// Takes the name of a write that the cluster has refused for its syntax.
    pub(super) fn on_unknown_syntax(&mut self, name: &str) {
        if self.has_room_for(name) && !NOT_OF_CLIENTS.contains(&name) {
            let new = Calls { lacks_only_options: true, ..Calls::default() };
            let calls = self.missing.entry(name.to_owned()).or_insert(new);
            // A command that the cluster lacks altogether was counted in the stream.
            calls.streamed += u64::from(calls.lacks_only_options);
        }
    }

    pub(super) fn missing(&self) -> Vec<MissingCommand> {
        let describe = |(name, calls): (&String, &Calls)| MissingCommand {
            name: name.replace('|', " "),
            calls: calls.counted.max(calls.streamed),
            is_in_use: calls.has_changed || calls.streamed > 0,
            is_administration: ADMINISTRATION.contains(&first_word(name)) || name.ends_with("|HELP"),
            lacks_only_options: calls.lacks_only_options,
        };
        self.missing.iter().map(describe).collect()
    }

    fn calls_of_missing(&mut self, name: String) -> Option<&mut Calls> {
        let name = indexes::public_name(&name).to_owned();
        let first = first_word(&name);
        // Redis 6 counts only first words, and an engine may take all subcommands as one command.
        let is_known = self.known.contains(&name)
            || if self.containers.contains(first) { first == name } else { self.known.contains(first) };
        let counts = !is_known && self.has_room_for(&name) && !NOT_OF_CLIENTS.contains(&first);
        counts.then(|| self.missing.entry(name).or_default())
    }

    fn has_room_for(&self, name: &str) -> bool {
        self.missing.len() < MISSING_MAX || self.missing.contains_key(name)
    }
}

/// The commands in the sections `commandstats` of some servers that are not among `commands`.
pub(in crate::import::live) fn missing_in(statistics: &[Info], commands: &[String]) -> Vec<MissingCommand> {
    let mut usage = Usage::new(commands);
    for (name, count) in statistics.iter().flat_map(Info::successful_calls).filter(|(_, count)| *count > 0) {
        if let Some(calls) = usage.calls_of_missing(name.to_ascii_uppercase()) {
            calls.counted = calls.counted.saturating_add(count);
        }
    }
    usage.missing()
}

/// Whether an error says that the cluster does not understand a command. Redis has one code for
/// most errors, so only the text tells them apart.
pub(super) fn is_unknown_syntax(error: &str) -> bool {
    let error = error.to_ascii_lowercase();
    SYNTAX_ERRORS.iter().any(|beginning| error.starts_with(beginning))
}

fn first_word(name: &str) -> &str {
    name.split_once('|').map_or(name, |(first, _)| first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_missing_if_it_has_worked_at_the_source_and_in_use_if_it_is_called_again() {
        let mut usage = Usage::new(&["get", "client|id", "XGROUP|CREATE", "OBJECT"].map(String::from));
        let statistics = |counts: &[(&str, u64, u64)]| {
            let line = |(name, calls, failed): &(&str, u64, u64)| {
                format!("cmdstat_{name}:calls={calls},usec=1,rejected_calls=7,failed_calls={failed}\r\n")
            };
            Info::from(counts.iter().map(line).collect::<String>())
        };
        let ours = [("get", 1, 0), ("client", 1, 0), ("client|id", 1, 0), ("object|freq", 1, 0), ("psync", 1, 0)];
        let others = [("client|capa", 2, 0), ("bgsave", 1, 0), ("VSIM", 5, 1), ("debug", 0, 0), ("migrate", 3, 3)];
        usage.on_statistics(&statistics(&[ours, others].concat()));
        usage.on_statistics(&statistics(&[("client|capa", 2, 0), ("VSIM", 6, 1), ("arget", 1, 0)]));
        for line in ["xgroup create s", "XGROUP OTHER s", "vadd k", "vadd k", "REPLCONF GETACK *"] {
            usage.on_command(&line.split(' ').map(Vec::from).collect::<Vec<_>>());
        }
        let missing = usage.missing();
        assert_eq!(
            missing
                .iter()
                .map(|it| (it.name.as_str(), it.calls, it.is_in_use, it.is_administration))
                .collect::<Vec<_>>(),
            [
                ("ARGET", 1, true, false),
                ("BGSAVE", 1, false, true),
                ("CLIENT CAPA", 2, false, false),
                ("VADD", 2, true, false),
                ("VSIM", 5, true, false),
                ("XGROUP OTHER", 1, true, false),
            ]
        );
    }

    #[test]
    fn an_error_that_depends_on_the_data_is_no_unknown_syntax() {
        assert!(["ERR syntax error", "ERR Unrecognized XCLAIM option 'X'"].into_iter().all(is_unknown_syntax));
        assert!(!["ERR no such key", "ERR index out of range", "WRONGTYPE x"].into_iter().any(is_unknown_syntax));
    }
}
