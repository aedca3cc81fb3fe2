//! Disables each check of the core in turn and records which tests fail. A mutation replaces a few
//! lines of the source code. The replacement happens in a copy of the two crates under `target/`,
//! so the product contains no switch that could be enabled by accident.
//!
//! The simulator breaks guarantees of disks, nodes and clients, for example that a node syncs a
//! write before it acknowledges it: see `outboard_sim::mutation::Mutation`, and run `cargo run
//! --release -p outboard-sim -- --mutations`. `mutation-tests.md` contains the results.
//! `tests/checks/mutations.rs` compares that table with the source code and runs the scripts on a
//! few mutations; the full run takes a quarter of an hour and is started by hand.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// A check of the core, and how to disable it.
pub struct Mutation {
    /// Name of the mutation.
    pub name: &'static str,
    /// What happens without the check.
    pub effect: &'static str,
    /// Source file, relative to `host/raft/src`.
    pub file: &'static str,
    /// The code to replace, which must occur exactly once.
    pub guard: &'static str,
    /// The code that replaces it.
    pub replacement: &'static str,
}

const fn mutation(
    name: &'static str,
    effect: &'static str,
    file: &'static str,
    guard: &'static str,
    replacement: &'static str,
) -> Mutation {
    Mutation { name, effect, file, guard, replacement }
}

/// All mutations.
pub const ALL: [Mutation; 44] = [
    mutation(
        "own-term-commit",
        "a leader commits entries of older terms by counting replicas",
        "leader.rs",
        "if reached > shared.commit && shared.log.term_at(reached) == Some(shared.term) {",
        "if reached > shared.commit {",
    ),
    mutation(
        "own-log-durable",
        "a leader counts its own entries before they are durable",
        "leader.rs",
        "let durable = shared.log.durable();",
        "let durable = shared.log.last().index;",
    ),
    mutation(
        "vote-durable",
        "a node sends its vote before the vote is durable",
        "role.rs",
        "self.shared.send_after_persist(from, Message::VoteReply { granted: true });",
        "self.shared.send(from, Message::VoteReply { granted: true });",
    ),
    mutation(
        "own-vote-durable",
        "a candidate wins before its own vote is durable",
        "role.rs",
        "(Tally::Won, CampaignPhase::Real { .. }) => shared.is_own_vote_durable().then_some(RoleChange::Lead),",
        "(Tally::Won, CampaignPhase::Real { .. }) => Some(RoleChange::Lead),",
    ),
    mutation(
        "one-vote",
        "a node votes for two candidates in one term",
        "role.rs",
        "let free = self.shared.vote.is_none() && self.leader().is_none();",
        "self.shared.vote = None;\n        let free = self.leader().is_none();",
    ),
    mutation(
        "vote-log-check",
        "a node votes for a candidate whose log lacks entries",
        "role.rs",
        "if !may || !self.shared.is_up_to_date(last) {",
        "if !may {",
    ),
    mutation(
        "pre-vote-log-check",
        "a node grants a pre-vote to a candidate whose log lacks entries",
        "role.rs",
        "let granted = term >= self.shared.term && !self.has_live_leader() && self.shared.is_up_to_date(last);",
        "let granted = term >= self.shared.term && !self.has_live_leader();",
    ),
    mutation(
        "pre-vote-live-leader",
        "a node grants a pre-vote although it has a live leader",
        "role.rs",
        "let granted = term >= self.shared.term && !self.has_live_leader() && self.shared.is_up_to_date(last);",
        "let granted = term >= self.shared.term && self.shared.is_up_to_date(last);",
    ),
    mutation(
        "pre-vote-round",
        "a candidate counts responses to an earlier pre-vote",
        "role.rs",
        "if next_term == shared.term.next() => {",
        "if next_term.0 > 0 => {",
    ),
    mutation(
        "vote-live-leader",
        "a node processes a vote request although it has a live leader",
        "role.rs",
        "Message::Vote { transfer, .. } => *transfer || !self.has_live_leader(),",
        "Message::Vote { .. } => true,",
    ),
    mutation(
        "responses-of-this-term",
        "a node processes responses of an older term",
        "raft.rs",
        "if term == self.shared.term {\n                    self.step_role(from, message);",
        "if term.0 > 0 {\n                    self.step_role(from, message);",
    ),
    mutation(
        "timeout-now",
        "any TimeoutNow message starts an election, regardless of its sender and receiver",
        "follower.rs",
        "let asked = self.leader == Some(from) && shared.is_promotable();",
        "let asked = from.0 > 0 && shared.term.0 > 0;",
    ),
    mutation(
        "check-quorum",
        "a leader without a quorum does not step down",
        "leader.rs",
        "(!membership::has_quorum(shared.membership(), is_live)).then_some(RoleChange::Follow { leader: None })",
        "(!membership::has_quorum(shared.membership(), is_live) && shared.term.0 == 0)\
         .then_some(RoleChange::Follow { leader: None })",
    ),
    mutation(
        "accept-durable",
        "a follower acknowledges entries before they are durable",
        "shared.rs",
        "self.send_after_persist(to, message);\n    }\n\n    /// Answers a heartbeat.",
        "self.send(to, message);\n    }\n\n    /// Answers a heartbeat.",
    ),
    mutation(
        "accept-this-append",
        "an acknowledgement covers the whole log, not only the entries of the Append",
        "follower.rs",
        "shared.accept(from, last);",
        "shared.accept(from, last.max(shared.log.last().index));",
    ),
    mutation(
        "log-matching",
        "a follower accepts entries although the logs differ before them",
        "follower.rs",
        "if !shared.log.contains(prev) {",
        "if prev.index > shared.log.last().index {",
    ),
    mutation(
        "truncate-on-conflict",
        "a delayed, shorter Append truncates newer entries",
        "follower.rs",
        "let Some(new) = entries.iter().position(|entry| !shared.log.contains(entry.position())) else {\n        \
         return;\n    };",
        "if entries.is_empty() {\n        return;\n    }\n    let new = 0;",
    ),
    mutation(
        "append-commit-clamp",
        "the commit index of an Append applies to entries that the Append does not cover",
        "follower.rs",
        "shared.commit_to(commit.min(last).max(shared.commit));",
        "shared.commit_to(commit.min(shared.log.last().index).max(shared.commit));",
    ),
    mutation(
        "heartbeat-commit-clamp",
        "the commit index of a heartbeat exceeds the match index of the receiver",
        "leader.rs",
        "let commit = shared.commit.min(peer.matched);",
        "let commit = shared.commit;",
    ),
    mutation(
        "stale-reject",
        "a delayed rejection lowers the match index of a peer",
        "replicate.rs",
        "if !current || prev <= self.matched {",
        "self.matched = if prev <= self.matched { Index(0) } else { self.matched };\n        if !current {",
    ),
    mutation(
        "truncation-lowers-durable",
        "overwritten entries still count as durable",
        "log.rs",
        "self.durable = self.durable.min(kept);\n        for batch in &mut self.batches {\n            \
         batch.last = batch.last.min(kept);\n        }",
        "self.durable = self.durable.min(kept);",
    ),
    mutation(
        "writes-in-order",
        "a completed write counts before earlier writes are complete",
        "log.rs",
        "while let Some(batch) = self.batches.pop_front_if(|batch| batch.done) {",
        "while let Some(batch) = self.batches.iter().position(|batch| batch.done)\
         .and_then(|at| self.batches.remove(at)) {",
    ),
    mutation(
        "apply-durable",
        "a node applies entries before they are durable on its own disk",
        "shared.rs",
        "self.commit.min(self.log.durable())",
        "self.commit",
    ),
    mutation(
        "read-back-current",
        "a leader sends entries from its disk although they were overwritten",
        "replicate.rs",
        "let current = first.index == peer.next && entries.iter().all(|entry| shared.log.contains(entry.position()));",
        "let current = first.index == peer.next;",
    ),
    mutation(
        "no-op-before-change",
        "a new leader changes the membership before its first commit",
        "membership_change.rs",
        "let is_settled = self.has_committed_in_term(shared) && shared.memberships.index() <= shared.commit;",
        "let is_settled = shared.memberships.index() <= shared.commit;",
    ),
    mutation(
        "one-change-at-a-time",
        "a second membership change starts before the first one is committed",
        "membership_change.rs",
        "let is_settled = self.has_committed_in_term(shared) && shared.memberships.index() <= shared.commit;",
        "let is_settled = self.has_committed_in_term(shared);",
    ),
    mutation(
        "joint-membership",
        "several voters change at once without a joint membership",
        "membership.rs",
        "if target.voters.symmetric_difference(&self.voters).count() > 1 {",
        "if target.voters.symmetric_difference(&self.voters).count() > 99 {",
    ),
    mutation(
        "both-majorities",
        "the new majority of a joint membership decides alone",
        "membership.rs",
        "incoming.min(reached_by_half(&membership.outgoing, &value))",
        "incoming",
    ),
    mutation(
        "joint-membership-committed",
        "a joint membership ends before it is committed",
        "membership_change.rs",
        "let settled = self.has_committed_in_term(shared) && shared.memberships.index() <= shared.commit;",
        "let settled = true;",
    ),
    mutation(
        "membership-rollback",
        "a membership stays in effect after its entry is truncated",
        "membership.rs",
        "self.known.retain(|(index, _)| *index < from);",
        "self.known.retain(|(index, _)| from.0 > 0 || *index < from);",
    ),
    mutation(
        "caught-up",
        "a learner becomes a voter before it has caught up",
        "replicate.rs",
        "self.catch_up.rounds >= CATCH_UP_ROUNDS && !self.is_suspended()",
        "!self.is_suspended()",
    ),
    mutation(
        "live-quorum",
        "a membership change that is not forced leaves no quorum of live nodes",
        "membership_change.rs",
        "if same || membership::has_quorum(target, live) {",
        "if same || membership::has_quorum(target, live) || timeout > 0 {",
    ),
    mutation(
        "removal-committed",
        "a removed leader stops before its removal is committed",
        "membership_change.rs",
        "if at > shared.commit || shared.membership().is_voter(shared.id) {",
        "if shared.membership().is_voter(shared.id) {",
    ),
    mutation(
        "read-after-own-commit",
        "a new leader serves reads before its first commit",
        "leader.rs",
        "if !self.reads.wants_round() || !self.has_committed_in_term(shared) {",
        "if !self.reads.wants_round() {",
    ),
    mutation(
        "read-round",
        "a leader serves a read without confirming that it is still the leader",
        "reads.rs",
        "let round = self.rounds.pop_front_if(|round| round.number <= confirmed)?;",
        "let round = self.rounds.pop_front_if(|round| round.number > 0 || round.number <= confirmed)?;",
    ),
    mutation(
        "read-this-round",
        "responses to an earlier round of heartbeats confirm a later read",
        "leader.rs",
        "if peer.on_heartbeat_reply(read_round.min(shared.read_round), shared.config.heartbeat_ticks) {",
        "if peer.on_heartbeat_reply(read_round.max(shared.read_round), shared.config.heartbeat_ticks) {",
    ),
    mutation(
        "no-proposals-while-transferring",
        "a leader accepts proposals during a leadership transfer",
        "leader.rs",
        "if self.transfer.is_some() {\n            return Err(RaftError::Transferring);\n        }\n        let bytes",
        "let bytes",
    ),
    mutation(
        "snapshot-of-this-term",
        "a node installs a snapshot from a leader of an older term",
        "raft.rs",
        "if term < self.shared.term || meta.position.term > term || from == self.shared.id {",
        "if meta.position.term > term || from == self.shared.id {",
    ),
    mutation(
        "no-append-while-installing",
        "a node accepts entries while it installs a snapshot",
        "follower.rs",
        "if shared.installing.is_some() || !is_well_formed(shared.term, prev, &entries) {",
        "if !is_well_formed(shared.term, prev, &entries) {",
    ),
    mutation(
        "suspended-counts",
        "acknowledgements of a node that has lost its disk count",
        "leader.rs",
        "self.peers.get(&id).filter(|peer| !peer.is_suspended())",
        "self.peers.get(&id)",
    ),
    mutation(
        "suspended-votes",
        "a node that has lost its disk votes",
        "shared.rs",
        "last_durable.is_some_and(|lost| last.up_to_date_with(lost)) && last.up_to_date_with(self.log.last())",
        "last_durable.is_none_or(|lost| last.up_to_date_with(lost)) && last.up_to_date_with(self.log.last())",
    ),
    mutation(
        "readmission-fence",
        "a node that has lost its votes is readmitted before an entry commits without it",
        "suspension.rs",
        "let fenced = !self.fence || commit >= self.upto;",
        "let fenced = !self.fence || commit <= self.upto || commit > self.upto;",
    ),
    mutation(
        "unreadable-log-leader",
        "a leader does not step down although it can't read entries that others lack",
        "raft.rs",
        "if log_unreadable && self.role() != RoleKind::Follower {",
        "if log_unreadable && self.shared.term.0 == 0 {",
    ),
    mutation(
        "unreadable-log-candidate",
        "a node starts an election although it can't read entries that others lack",
        "shared.rs",
        "self.removed.is_none() && !self.log_unreadable;",
        "self.removed.is_none();",
    ),
];

/// The tests that failed without the check.
#[derive(Debug, Default)]
pub struct Caught {
    /// Names of the scripts that had a different result or violated an invariant.
    pub scripts: BTreeSet<String>,
    /// Names of other tests of the core.
    pub tests: BTreeSet<String>,
    /// Models that violated a property, with its name.
    pub models: BTreeSet<String>,
}

impl Caught {
    /// Returns whether no test failed.
    pub fn is_empty(&self) -> bool {
        self.scripts.is_empty() && self.tests.is_empty() && self.models.is_empty()
    }
}

/// A copy of the crates in which checks are disabled.
pub struct Copy {
    folder: PathBuf,
}

impl Copy {
    /// Copies both crates into the target directory.
    pub fn new() -> io::Result<Copy> {
        let root = root();
        let folder = root.join("target/mutations");
        if folder.join("host").exists() {
            fs::remove_dir_all(folder.join("host"))?;
            fs::remove_dir_all(folder.join("tests"))?;
        }
        for krate in ["host/raft", "tests/model"] {
            copy(&root.join(krate), &folder.join(krate))?;
        }
        for file in ["Cargo.lock", "clippy.toml", "rust-toolchain.toml"] {
            fs::copy(root.join(file), folder.join(file))?;
        }
        let manifest = fs::read_to_string(root.join("Cargo.toml"))?;
        let rest = manifest.split_once("[workspace.package]").map_or("", |(_, rest)| rest);
        let members =
            "[workspace]\nresolver = \"3\"\nmembers = [\"host/raft\", \"tests/model\"]\n\n[workspace.package]";
        // The searches take too long without optimization. Assertions stay enabled.
        let profile = "\n[profile.test]\nopt-level = 1\n";
        fs::write(folder.join("Cargo.toml"), format!("{members}{rest}{profile}"))?;
        Ok(Copy { folder })
    }

    /// Applies a mutation and runs the tests. Returns an error if the copy does not compile.
    pub fn run(&self, mutation: &Mutation) -> Result<Caught, String> {
        let path = self.folder.join("host/raft/src").join(mutation.file);
        let text = fs::read_to_string(&path).map_err(|error| error.to_string())?;
        fs::write(&path, without_check(mutation, &text)?).map_err(|error| error.to_string())?;
        let caught = self.test();
        fs::write(&path, text).map_err(|error| error.to_string())?;
        caught
    }

    /// Runs the tests in the copy and returns the failures.
    pub fn test(&self) -> Result<Caught, String> {
        let mut caught = Caught::default();
        let core = self.cargo(&["test", "--offline", "-q", "-p", "outboard-raft", "--no-fail-fast"])?;
        for line in core.lines() {
            if let Some(test) = line.strip_prefix("---- ").and_then(|line| line.strip_suffix(" stdout ----")) {
                caught.tests.insert(test.to_owned());
            }
            caught.scripts.extend(script_in(line));
        }
        caught.tests.remove("scripts::every_script_produces_the_expected_events");
        let models =
            self.cargo(&["test", "--offline", "-q", "-p", "outboard-model", "--test", "checks", "worlds::"])?;
        let violated = models.lines().filter_map(|line| line.strip_prefix("property violated in "));
        caught.models.extend(violated.map(str::to_owned));
        Ok(caught)
    }

    fn cargo(&self, arguments: &[&str]) -> Result<String, String> {
        let cargo = std::env::var_os("CARGO").unwrap_or_else(|| OsString::from("cargo"));
        let mut command = Command::new(cargo);
        command.args(arguments).current_dir(&self.folder).env("CARGO_TARGET_DIR", self.folder.join("target"));
        // Without this, a mutation could print thousands of backtraces.
        command.env("RUST_BACKTRACE", "0").env("PROPTEST_FAILURE_PERSISTENCE", "off");
        let Output { stdout, stderr, .. } = command.output().map_err(|error| error.to_string())?;
        let text = format!("{}\n{}", String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
        if text.contains("could not compile") || !text.contains("test result:") {
            return Err(format!("the tests in the copy did not run:\n{text}"));
        }
        Ok(text)
    }
}

/// Runs only the scripts on a mutation, and returns the names of those that fail. This takes seconds,
/// because it calls rustc twice, in `folder`, and builds no libraries.
pub fn failed_scripts(mutation: &Mutation, folder: &Path) -> Result<BTreeSet<String>, String> {
    let core = root().join("host/raft");
    let text = source(mutation.file).map_err(|error| error.to_string())?;
    let mutated = without_check(mutation, &text)?;
    let copied = copy(&core.join("src"), &folder.join("src"));
    copied
        .and_then(|()| fs::write(folder.join("src").join(mutation.file), mutated))
        .map_err(|error| error.to_string())?;

    let compile = |arguments: &str, source: PathBuf| {
        let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
        rustc.args(["--edition=2024", "--cap-lints=allow"]).args(arguments.split(' ')).arg(source);
        let output = rustc.current_dir(folder).env("CARGO_MANIFEST_DIR", &core).output();
        let output = output.map_err(|error| format!("rustc did not run: {error}"))?;
        if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
    };
    compile("--crate-type=rlib --crate-name=outboard_raft", folder.join("src/lib.rs"))?;
    compile("--test --extern=outboard_raft=liboutboard_raft.rlib -o scripts", core.join("tests/cluster/main.rs"))?;

    let mut scripts = Command::new(folder.join("scripts"));
    // With that variable, the events of the mutation would replace the expected ones.
    scripts.arg("every_script").env("RUST_BACKTRACE", "0").env_remove("UPDATE_SCRIPTS");
    let output = scripts.output().map_err(|error| error.to_string())?;
    Ok(String::from_utf8_lossy(&output.stdout).lines().filter_map(script_in).collect())
}

/// Returns the script that a line of a failed test names.
fn script_in(line: &str) -> Option<String> {
    Some(line.split_once("tests/scripts/")?.1.split_once(".txt")?.0.to_owned())
}

/// Returns the source code without the check, or an error if the quoted code does not occur exactly
/// once.
pub fn without_check(mutation: &Mutation, text: &str) -> Result<String, String> {
    let count = text.matches(mutation.guard).count();
    if count != 1 {
        return Err(format!("{}: the quoted code occurs {count} times in {}", mutation.name, mutation.file));
    }
    Ok(text.replacen(mutation.guard, mutation.replacement, 1))
}

/// Returns the source code of a file of the core.
pub fn source(file: &str) -> io::Result<String> {
    fs::read_to_string(root().join("host/raft/src").join(file))
}

fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    here.canonicalize().unwrap_or(here)
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let (from, name) = entry.map(|entry| (entry.path(), entry.file_name()))?;
        if from.is_dir() {
            copy(&from, &to.join(name))?;
        } else {
            fs::copy(&from, to.join(name))?;
        }
    }
    Ok(())
}
