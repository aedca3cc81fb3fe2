//! A snapshot can contain the largest records that the limits allow.

use super::*;
use crate::snapshot::{StagedFrames, check, read_out};
use bytes::Bytes;
use outboard_wire::access::{AccessCommand, Enrolment, NodeRole, Role, TokenPurpose, TokenSpec};
use outboard_wire::command::{Conversion, Layout};
use outboard_wire::limits::{
    ADDRESS_BYTES_MAX, ENGINE_REFUSAL_BYTES_MAX, KEY_BYTES_MAX, NAME_BYTES_MAX, SESSION_OUTSTANDING_MAX,
    SESSION_REPLY_BYTES_MAX, VALUE_BYTES_MAX, WATCHER_KEYS_MAX,
};

/// The enrolment of a joiner with its own key.
fn enrol(token: u64, number: u32, name: &str, address: &str) -> Command<'static> {
    let mut key = [0xff; 32];
    key[..4].copy_from_slice(&number.to_le_bytes());
    Command::Access(AccessCommand::Enrol(Enrolment { token, key, name: name.into(), address: address.into() }))
}

fn token(machine: &mut TestMachine, id: u64, purpose: TokenPurpose, uses: u32) {
    let spec = TokenSpec { id, verifier: [0xff; 32], purpose, ttl_ms: 1_000, uses };
    assert_eq!(machine.apply(Command::Access(AccessCommand::TokenCreate(spec))), Response::Done);
}

#[test]
#[ignore = "slow"]
fn the_largest_record_of_every_kind_goes_into_a_snapshot_and_out_of_it() {
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS);
    let longest = Owner::Client("o".repeat(NAME_BYTES_MAX));
    let open = |machine: &mut TestMachine| {
        let opened = machine.apply(Command::SessionOpen { owner: longest.clone() });
        let Response::SessionOpened { session } = opened else { panic!("not opened: {opened:?}") };
        session
    };
    let once = |session, sequence, words: &[&'static str]| {
        let id = RequestId { session, sequence, acked_below: 0 };
        Command::SessionCommand { id, owner: longest.clone(), arguments: blobs(words) }
    };
    // Sessions: one with the maximum number of replies, one with the maximum size of replies.
    let many = open(&mut machine);
    let long = open(&mut machine);
    for sequence in 0..SESSION_OUTSTANDING_MAX {
        machine.push(1_000, once(many, sequence, &["REJECT", "k", "no"]));
        machine.push(1_000, once(long, sequence, &["HUGE", "k", "10000"]));
    }
    // This takes several batches, because their size is limited.
    while !machine.queue.is_empty() {
        machine.drain();
    }
    // The largest key and value of an engine.
    assert_eq!(machine.call(&["BIGKEY", &KEY_BYTES_MAX.to_string()]), reply("+OK\r\n"));
    assert_eq!(machine.call(&["BIGVALUE", "k", &VALUE_BYTES_MAX.to_string()]), reply("+OK\r\n"));
    // A watcher with the maximum number of keys. One has the maximum length.
    let mut keys: Vec<String> = (1..WATCHER_KEYS_MAX).map(|number| number.to_string()).collect();
    keys.push("k".repeat(KEY_BYTES_MAX));
    let keys = keys.iter().map(|key| Blob(key.as_bytes())).collect();
    let watched = machine.apply(Command::Watch { watcher: None, owner: longest.clone(), keys });
    assert!(matches!(watched, Response::Watching { .. }), "{watched:?}");
    // The longest names and addresses of clients and nodes.
    token(&mut machine, 1, TokenPurpose::Client(Role::Reader), 1_000);
    for number in 0..1_000 {
        let name = format!("{number:c>width$}", width = NAME_BYTES_MAX);
        let enrolled = machine.apply(enrol(1, number, &name, ""));
        assert!(matches!(enrolled, Response::Enrolled(_)), "{enrolled:?}");
    }
    token(&mut machine, 2, TokenPurpose::Node(NodeRole::Learner), 1);
    let address = format!("{}:4410", "a".repeat(ADDRESS_BYTES_MAX - 5));
    let enrolled = machine.apply(enrol(2, 0, &"n".repeat(NAME_BYTES_MAX), &address));
    assert!(matches!(enrolled, Response::Enrolled(_)), "{enrolled:?}");
    // An engine with the largest manifest that is accepted, and a refusal that is longer than the
    // limit.
    let layout = Layout::new(&"l".repeat(64), u32::MAX);
    let engine = EngineRecord {
        digest: Digest([0xff; 32]),
        name: "e".repeat(64),
        version: "1.2.3".repeat(12),
        layout: layout.clone(),
        reads: vec![layout.clone(); 64],
        converts: vec![Conversion { source: layout.clone(), target: layout.clone() }; 64],
        publishes: Some(layout),
        bytes: u64::MAX,
    };
    assert_eq!(machine.apply(Command::EngineStage(engine.clone())), Response::Done);
    let refusal = Some("ä".repeat(4 << 20));
    let readiness = EngineReadiness { node: u64::MAX, digest: engine.digest, environment: u32::MAX, refusal };
    assert_eq!(machine.apply(Command::EngineReadiness(readiness)), Response::Done);

    let sizes = |table| {
        let records = machine.store.view().records().map(|record| record.expect("memory"));
        let of_table = records.filter(move |(found, _, _)| *found == outboard_store::Table::control(table));
        of_table.map(|(_, _, value)| value.len()).collect::<Vec<_>>()
    };
    assert!((ENGINE_REFUSAL_BYTES_MAX..5_000).contains(&sizes(2)[0]), "{:?}", sizes(2));
    assert!(sizes(3)[1] > SESSION_REPLY_BYTES_MAX * 9 / 10, "{:?}", sizes(3));
    assert!(sizes(15).iter().sum::<usize>() > 8 * WATCHER_KEYS_MAX, "{:?}", sizes(15));
    assert!(sizes(6)[0] > 1_000 * NAME_BYTES_MAX, "{:?}", sizes(6));

    let mut frames: Vec<Bytes> = Vec::new();
    let take = |frame| {
        frames.push(frame);
        true
    };
    read_out(machine.store.view().records(), take).expect("no record is too large");
    assert_eq!(check(&frames), Ok(()));
    let mut other = TestMachine::new();
    other.insert(outboard_test_engines::CHAOS);
    let meta = machine.machine.applied_state().snapshot_meta();
    other.machine.install(&meta, StagedFrames::records(frames.into_iter().map(Ok))).expect("a whole snapshot");
    other.next = machine.next;
    for machine in [&mut machine, &mut other] {
        let kept = machine.apply(once(many, 0, &["REJECT", "k", "no"]));
        assert_eq!(kept, Response::Rejected("no".into()));
    }
    assert_eq!(machine.machine.applied_state().chain, other.machine.applied_state().chain);
}

#[test]
fn a_snapshot_continues_after_any_of_its_records_but_cannot_go_back() {
    let mut machine = TestMachine::new();
    machine.apply(Command::FormatLevel(outboard_wire::FORMAT_LEVEL));
    let mut batch = outboard_store::Batch::new(machine.store.applied());
    for (generation, table, key) in [(1, 0, ""), (1, 0, "a"), (1, 0, "a\0"), (1, 7, ""), (9, 0, "garbage")] {
        batch.put(outboard_store::Table::engine(generation, table), key.as_bytes(), "v").expect("short");
    }
    machine.store.commit(batch).expect("memory");
    let mut source = machine.machine.publish().snapshot_source(NodeId(1)).expect("memory");
    let all: Vec<_> = source.records().flatten().collect();
    assert_eq!(all[0].1, "copied-from");
    assert_eq!(all.iter().filter(|(table, ..)| table.generation() > 0).count(), 4);
    for (number, (table, key, _)) in all.iter().enumerate() {
        source = source.after(Some((*table, key.clone()))).expect("it goes forward");
        assert_eq!(source.records().flatten().collect::<Vec<_>>(), all[number + 1..]);
    }
    assert!(source.after(None).is_none());
}
