//! Applies entries to a state machine with tables in memory.

mod allowance;
mod audit;
mod bench;
mod consumers;
mod conversion_checks;
mod engine_changes;
mod full_disks;
mod overdraft;
mod overruns;
mod pipelines;
mod returns;
mod sessions;
mod snapshots;
mod subscribers;
mod time_step;
mod timers;
mod transactions;

use super::*;
use crate::control::Member;
use crate::halt::HaltKind;
use crate::inspect::record;
use outboard_raft::{NodeId, Term};
use outboard_store::MemoryStore;
use outboard_test_support::temp_dir;
use outboard_wire::command::{Digest, EngineReadiness, Owner, RequestId, Upgrade};
use outboard_wire::{Blob, FORMAT_LEVEL};
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender, channel};

/// A state machine with tables in memory, and the entries that it will apply.
struct TestMachine {
    machine: StateMachine,
    queue: VecDeque<Entry>,
    /// Where the responses go, by the indexes of their entries.
    waiting: BTreeMap<u64, Sender<Response>>,
    next: u64,
    folder: tempfile::TempDir,
    store: Arc<MemoryStore>,
}

impl TestMachine {
    fn new() -> TestMachine {
        let folder = temp_dir();
        let store = Arc::new(MemoryStore::new());
        let machine = open(&folder, store.clone());
        TestMachine { machine, queue: VecDeque::new(), waiting: BTreeMap::new(), next: 1, folder, store }
    }

    fn with_engine(component: &[u8]) -> TestMachine {
        let mut machine = TestMachine::new();
        let engine = machine.insert(component);
        assert_eq!(machine.apply(Command::InitEngine(engine)), Response::Done);
        machine
    }

    /// Adds a component to this node's library and returns its record.
    fn insert(&self, component: &[u8]) -> EngineRecord {
        record(&self.machine.component_store().insert(component).expect("an engine"))
    }

    /// Appends a command without applying it. The receiver gets the response later.
    fn push(&mut self, time_ms: u64, command: Command<'_>) -> Receiver<Response> {
        self.push_stamped(&stamped(time_ms, command))
    }

    fn push_stamped(&mut self, stamped: &TimestampedCommand<'_>) -> Receiver<Response> {
        let payload = Payload::Command(stamped.to_payload(FORMAT_LEVEL));
        let entry = Entry { index: Index(self.next), term: Term(1), payload };
        let (reply, answer) = channel();
        self.waiting.insert(self.next, reply);
        self.next += 1;
        self.queue.push_back(entry);
        answer
    }

    /// Appends an entry with these bytes, which need not be a valid command.
    fn push_bytes(&mut self, bytes: Vec<u8>) {
        let entry = Entry { index: Index(self.next), term: Term(1), payload: Payload::Command(bytes.into()) };
        self.next += 1;
        self.queue.push_back(entry);
    }

    /// Applies one batch without a limit on bytes.
    fn drain(&mut self) -> Applied {
        self.batch(usize::MAX)
    }

    fn batch(&mut self, bytes_max: usize) -> Applied {
        let mut applied = self.machine.apply(&mut self.queue, bytes_max).expect("memory");
        for (index, response) in (0..=applied.index.0).rev().zip(applied.responses.drain(..).rev()) {
            if let Some(reply) = self.waiting.remove(&index) {
                // Most tests ignore some responses.
                reply.send(response).ok();
            }
        }
        applied
    }

    fn apply(&mut self, command: Command<'_>) -> Response {
        self.apply_at(1_000, command)
    }

    fn apply_at(&mut self, time_ms: u64, command: Command<'_>) -> Response {
        let answer = self.push(time_ms, command);
        self.drain();
        answer.try_recv().expect("it was applied")
    }

    /// Opens the state machine again, as a restart of the node does.
    fn reopen(&mut self) {
        self.machine = open(&self.folder, self.store.clone());
    }

    /// Stages an engine, reports that all nodes are ready, and upgrades to it.
    fn upgrade(&mut self, from: &[u8], to: &[u8]) {
        let from = self.insert(from);
        let to = self.insert(to);
        assert_eq!(self.apply(Command::EngineStage(to.clone())), Response::Done);
        self.report_all_ready(&to);
        let switch = self.apply(Command::Upgrade(Upgrade { from: from.digest, to: to.digest }));
        assert!(matches!(switch, Response::Upgraded(_)), "{switch:?}");
    }

    fn call(&mut self, words: &[&str]) -> Response {
        self.apply(engine_command(words))
    }

    fn report_all_ready(&mut self, engine: &EngineRecord) {
        for node in 1..=3 {
            let readiness = EngineReadiness { node, digest: engine.digest, environment: 1, refusal: None };
            assert_eq!(self.apply(Command::EngineReadiness(readiness)), Response::Done);
        }
    }
}

fn open(folder: &tempfile::TempDir, store: Arc<MemoryStore>) -> StateMachine {
    let sandbox = outboard_test_engines::sandbox();
    let library = ComponentStore::open(folder.path().join("engines"), sandbox).expect("a directory");
    let member = |node: u64| Member { name: format!("n{node}"), address: format!("h{node}:1") };
    let initial_members = (1..=3).map(|node| (NodeId(node), member(node))).collect();
    StateMachine::open(store, library, initial_members, 7, FORMAT_LEVEL, || 0).expect("memory")
}

fn stamped(time_ms: u64, command: Command<'_>) -> TimestampedCommand<'_> {
    TimestampedCommand { command, time_ms, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] }
}

fn engine_command<'a>(words: &[&'a str]) -> Command<'a> {
    Command::Engine(blobs(words))
}

fn blobs<'a>(words: &[&'a str]) -> Vec<Blob<'a>> {
    words.iter().map(|word| Blob(word.as_bytes())).collect()
}

fn once<'a>(session: u64, sequence: u64, acked_below: u64, words: &[&'a str]) -> Command<'a> {
    let id = RequestId { session, sequence, acked_below };
    Command::SessionCommand { id, owner: ana(), arguments: blobs(words) }
}

/// A transaction of the commands in `lines`, which are separated by semicolons.
fn transaction<'a>(lines: &'a str, watcher: Option<u64>) -> Command<'a> {
    let words = |line: &'a str| blobs(&line.split_whitespace().collect::<Vec<_>>());
    Command::Transaction { commands: lines.split(';').map(words).collect(), watcher, id: None, owner: ana() }
}

fn ana() -> Owner {
    Owner::Client("ana".into())
}

fn replies(all: &[&'static str]) -> Response {
    Response::Replies(all.iter().map(|text| (*text).into()).collect())
}

fn reply(text: &'static str) -> Response {
    Response::Reply(text.into())
}

#[test]
fn two_machines_that_apply_the_same_log_in_different_batches_have_the_same_chain() {
    let mut one = TestMachine::with_engine(outboard_embedded::KV);
    let mut other = TestMachine::with_engine(outboard_embedded::KV);
    for round in 0..50 {
        let key = format!("k{}", round % 7);
        let words = ["APPEND", &key, "x"];
        other.push(1_000, engine_command(&words));
        assert_eq!(one.call(&words), Response::Reply(format!(":{}\r\n", round / 7 + 1).into()));
    }
    other.drain();
    assert_eq!(one.machine.applied_state().chain, other.machine.applied_state().chain);
    assert_eq!(one.machine.applied_state().position, other.machine.applied_state().position);
    one.call(&["SET", "k", "1"]);
    other.call(&["SET", "k", "2"]);
    assert_ne!(
        one.machine.applied_state().chain,
        other.machine.applied_state().chain,
        "different writes lead to different chains"
    );
}

#[test]
fn a_machine_that_is_opened_again_goes_on_where_it_was() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    assert_eq!(machine.call(&["SET", "k", "v"]), reply("+OK\r\n"));
    let before = machine.machine.applied_state().clone();
    machine.reopen();
    assert_eq!(
        (machine.machine.applied_state().chain, machine.machine.applied_state().position),
        (before.chain, before.position)
    );
    assert_eq!(machine.call(&["GETDEL", "k"]), reply("$1\r\nv\r\n"));
}

#[test]
fn entries_before_a_switch_run_on_the_old_engine_and_those_after_it_on_the_new_one() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV_BASIC);
    let from = machine.insert(outboard_embedded::KV_BASIC);
    let to = machine.insert(outboard_embedded::KV);
    assert_eq!(machine.apply(Command::EngineStage(to.clone())), Response::Done);
    machine.report_all_ready(&to);
    let before = machine.push(1_000, engine_command(&["INCR", "n"]));
    let switch = machine.push(1_000, Command::Upgrade(Upgrade { from: from.digest, to: to.digest }));
    let after = machine.push(1_000, engine_command(&["INCR", "n"]));
    machine.drain();
    assert!(matches!(before.try_recv(), Ok(Response::Rejected(_))), "kv-basic has no INCR");
    assert!(matches!(switch.try_recv(), Ok(Response::Upgraded(_))));
    assert_eq!(after.try_recv(), Ok(reply(":1\r\n")));
}

#[test]
fn an_upgrade_that_is_not_valid_at_its_place_is_a_no_op_with_its_reason() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV_BASIC);
    let from = machine.insert(outboard_embedded::KV_BASIC);
    let to = machine.insert(outboard_embedded::KV);
    assert_eq!(machine.apply(Command::EngineStage(to.clone())), Response::Done);
    let refused = machine.apply(Command::Upgrade(Upgrade { from: from.digest, to: to.digest }));
    assert!(
        matches!(refused, Response::UpgradeRefused(reason) if reason.contains("n1 does not have the engine ready"))
    );
    assert_eq!(machine.machine.applied_state().active.as_ref().map(|active| active.engine.digest), Some(from.digest));
}

#[test]
fn the_engine_reports_of_a_removed_node_are_deleted() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let kv = machine.insert(outboard_embedded::KV);
    machine.report_all_ready(&kv);
    let reports = |machine: &TestMachine| {
        let has_reported = |node: &u64| machine.machine.control().readiness_of(&kv.digest, NodeId(*node)).is_some();
        (1..=3).filter(has_reported).collect::<Vec<u64>>()
    };
    assert_eq!(reports(&machine), [1, 2, 3]);
    let payload = Payload::Membership(Box::new(Membership::of_voters([1, 2].map(NodeId))));
    let entry = Entry { index: Index(machine.next), term: Term(1), payload };
    machine.next += 1;
    machine.queue.push_back(entry);
    machine.drain();
    assert_eq!(reports(&machine), [1, 2]);
    let late = EngineReadiness { node: 3, digest: kv.digest, environment: 1, refusal: None };
    assert_eq!(machine.apply(Command::EngineReadiness(late)), Response::Done);
    machine.reopen();
    assert_eq!(reports(&machine), [1, 2]);
}

#[test]
fn a_missing_component_stalls_and_nothing_is_skipped() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV_BASIC);
    let elsewhere = TestMachine::new();
    let from = machine.insert(outboard_embedded::KV_BASIC);
    let to = elsewhere.insert(outboard_embedded::KV);
    assert_eq!(machine.apply(Command::EngineStage(to.clone())), Response::Done);
    machine.report_all_ready(&to);
    let before = machine.push(1_000, engine_command(&["SET", "k", "v"]));
    let switch = machine.push(1_000, Command::Upgrade(Upgrade { from: from.digest, to: to.digest }));
    let after = machine.push(1_000, engine_command(&["APPEND", "k", "w"]));
    let stalled = machine.drain();
    assert_eq!(stalled.missing_engine.map(|engine| engine.digest), Some(to.digest));
    assert_eq!(before.try_recv(), Ok(reply("+OK\r\n")), "what came before is applied");
    assert!(switch.try_recv().is_err() && after.try_recv().is_err(), "the rest waits");
    machine.insert(outboard_embedded::KV);
    assert!(machine.drain().missing_engine.is_none());
    assert!(matches!(switch.try_recv(), Ok(Response::Upgraded(_))));
    assert_eq!(after.try_recv(), Ok(reply(":2\r\n")));
}

#[test]
fn a_state_machine_without_its_engine_component_reports_that_and_resumes_when_it_arrives() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    assert_eq!(machine.call(&["SET", "k", "v"]), reply("+OK\r\n"));
    std::fs::remove_dir_all(machine.folder.path().join("engines")).expect("it was there");
    machine.reopen();
    assert!(machine.machine.missing().is_some() && machine.machine.publish().component.is_none());
    assert!(machine.machine.resume().is_none(), "nothing has come");
    machine.insert(outboard_embedded::KV);
    let resumed = machine.machine.resume().expect("it has come");
    assert!(resumed.control.is_some() && machine.machine.publish().component.is_some());
    assert!(machine.machine.resume().is_none(), "told once");
}

#[test]
fn time_never_goes_back_whatever_a_leader_stamps() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let set = machine.push(5_000, engine_command(&["SET", "k", "v", "PX", "100"]));
    let later = machine.push(10, engine_command(&["SETNX", "k", "w"]));
    machine.drain();
    assert_eq!(set.try_recv(), Ok(reply("+OK\r\n")));
    assert_eq!(later.try_recv(), Ok(reply(":0\r\n")), "the clock of the second leader is behind");
    assert_eq!(machine.machine.applied_state().time_ms, 5_000);
}

#[test]
fn a_malformed_entry_causes_no_panic_and_does_not_block_later_entries() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    machine.push_bytes(vec![FORMAT_LEVEL, 99, 9]);
    machine.drain();
    assert_eq!(machine.call(&["SET", "k", "v"]), reply("+OK\r\n"));
}

#[test]
fn an_entry_of_a_newer_format_is_never_skipped_and_what_is_before_it_is_kept() {
    for newer in [vec![FORMAT_LEVEL + 1, 0, 0], vec![FORMAT_LEVEL, 13, FORMAT_LEVEL + 1, 0, 0]] {
        let mut machine = TestMachine::with_engine(outboard_embedded::KV);
        let before = machine.push(1_000, engine_command(&["SET", "k", "v"]));
        machine.push_bytes(newer);
        let after = machine.push(1_000, engine_command(&["SET", "k", "lost"]));
        machine.drain();
        assert_eq!(before.try_recv(), Ok(reply("+OK\r\n")));
        for _ in 0..2 {
            let Err(halt) = machine.machine.apply(&mut machine.queue, usize::MAX) else { panic!("it was skipped") };
            assert_eq!(halt.kind, HaltKind::NewerFormat);
            let needed = format!("format level {}", FORMAT_LEVEL + 1);
            assert!(halt.reason.contains(&needed), "{}", halt.reason);
        }
        assert!(after.try_recv().is_err(), "nothing behind it is applied");
    }
}

#[test]
fn only_switches_are_decoded_ahead() {
    let payload = |time_ms, command| {
        TimestampedCommand { command, time_ms, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] }
            .to_payload(FORMAT_LEVEL)
    };
    for time_ms in [0, 127, 128, 1 << 41] {
        assert!(!TimestampedCommand::is_engine_change(&payload(time_ms, engine_command(&["SET", "k", "v"]))));
        let upgrade = Upgrade { from: Digest([1; 32]), to: Digest([2; 32]) };
        assert!(TimestampedCommand::is_engine_change(&payload(time_ms, Command::Upgrade(upgrade))));
        for other in [once(1, 0, 0, &["SET"]), transaction("SET k v", None), Command::SessionOpen { owner: ana() }] {
            assert!(!TimestampedCommand::is_engine_change(&payload(time_ms, other)));
        }
    }
}

#[test]
fn a_batch_ends_by_what_its_entries_write_and_answer() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let big = "1048570";
    let keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
    for key in keys {
        machine.push(1_000, engine_command(&["SETRANGE", key, big, "x"]));
    }
    machine.batch(4 << 20);
    assert_eq!(machine.queue.len(), 4, "each writes 1 MiB");
    machine.drain();
    for key in keys {
        machine.push(1_000, transaction(&format!("GETRANGE {key} 0 -1"), None));
    }
    machine.batch(4 << 20);
    assert_eq!(machine.queue.len(), 4, "each answers with 1 MiB");
}

#[test]
fn an_entry_that_takes_long_ends_its_batch() {
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS);
    machine.push(1_000, engine_command(&["SET", "a", "1"]));
    machine.push(1_000, engine_command(&["SPIN", "k"]));
    let after = machine.push(1_000, engine_command(&["SET", "a", "2"]));
    machine.drain();
    assert!(after.try_recv().is_err() && machine.queue.len() == 1);
    machine.drain();
    assert_eq!(after.try_recv(), Ok(reply("+OK\r\n")));
}

/// A case that the simulator found with seed 10327.
#[test]
fn an_engine_switch_waits_for_its_component_even_if_the_running_one_has_just_arrived() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let kv = machine.insert(outboard_embedded::KV);
    let chaos = machine.insert(outboard_test_engines::CHAOS);
    assert_eq!(machine.apply(Command::EngineStage(chaos.clone())), Response::Done);
    machine.report_all_ready(&chaos);
    // This is the state after a snapshot: the tables are complete, but the components are missing.
    machine.folder = temp_dir();
    machine.reopen();
    machine.insert(outboard_embedded::KV);
    machine.push(1_000, engine_command(&["SET", "a", "1"]));
    let switched = machine.push(1_000, Command::Upgrade(Upgrade { from: kv.digest, to: chaos.digest }));
    let applied = machine.drain();
    assert_eq!(applied.missing_engine, Some(chaos));
    assert!(applied.control.is_some(), "the control state is published because the running engine is available");
    assert!(switched.try_recv().is_err(), "it waits");
    machine.insert(outboard_test_engines::CHAOS);
    assert_eq!(machine.drain().missing_engine, None);
    assert!(matches!(switched.try_recv(), Ok(Response::Upgraded(_))));
}
