use super::*;
use crate::published::PublishedState;
use crate::reply_sender::ReplySender;
use crate::workers::query::LongReads;
use outboard_raft::{Entry, Index, NodeId, Payload, SplitMix64, Term};
use outboard_replica::jobs::RunningReads;
use outboard_replica::reply::ReplyHandle;
use outboard_state::component_store::ComponentStore;
use outboard_state::control::Member;
use outboard_state::inspect::record;
use outboard_state::state_machine::StateMachine;
use outboard_store::{DiskStore, Options, Store};
use outboard_wire::client::Response;
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::limits::reads::SHORT_READ_FUEL_MAX;
use outboard_wire::{Blob, FORMAT_LEVEL};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::mpsc::channel;

/// The keys below this number are in the write buffer, and the others only in a file.
const BUFFERED: u64 = 40;
const KEYS: u64 = 42;

/// Returns a state in which each key is a number, and is its own value.
fn state(folder: &std::path::Path) -> PublishedState {
    let components = ComponentStore::in_memory(outboard_test_engines::sandbox());
    let engine = outboard_test_engines::admit(components.sandbox(), outboard_embedded::KV_BASIC).expect("an engine");
    components.insert_admitted(&engine);
    let mut published = None;
    for keys in [0..KEYS, 0..BUFFERED] {
        drop(published.take());
        let store = Arc::new(DiskStore::open(folder, Options::default()).expect("opens"));
        let members = [(NodeId(1), Member { name: "n1".into(), address: "h1:1".into() })].into();
        let mut machine =
            StateMachine::open(store.clone(), components.clone(), members, 7, FORMAT_LEVEL, || 0).expect("opens");
        let keys: Vec<String> = keys.map(|key| key.to_string()).collect();
        let sets = keys.iter().map(|key| Command::Engine(["SET", key, key].map(|word| Blob(word.as_bytes())).into()));
        let commands = (store.applied() == 0).then(|| Command::InitEngine(record(&engine))).into_iter().chain(sets);
        let entry = |(index, command)| {
            let command = TimestampedCommand { command, time_ms: 1, behind_ms: 0, order: None };
            Entry { index: Index(index), term: Term(1), payload: Payload::Command(command.to_payload(FORMAT_LEVEL)) }
        };
        let mut entries: VecDeque<Entry> = (store.applied() + 1..).zip(commands).map(entry).collect();
        while !entries.is_empty() {
            machine.apply(&mut entries, usize::MAX).expect("applies");
        }
        store.persist().expect("persists");
        published = Some(machine.publish());
    }
    PublishedState::new(published.expect("the loop has run"))
}

#[test]
fn the_loop_answers_the_front_of_a_group_up_to_the_first_read_that_it_must_not_run() {
    let folder = outboard_test_support::temp_dir();
    let (published, running, sender) = (state(folder.path()), RunningReads::default(), ReplySender::alone());
    let (sandbox, long) = (outboard_test_engines::sandbox(), Arc::new(LongReads::new(sender.clone())));
    let worker = QueryWorker::new(sandbox, published, sender, SHORT_READ_FUEL_MAX, long, running.clone());
    let (mut inline, mut random) = (InlineReads::new(worker, 2), SplitMix64::new(1));
    let (now_us, mut paused_until_us, mut reasons) = (Cell::new(0), 0, [0; 7]);
    let (mut guesses_until_us, mut knows_table) = (0, false);
    for round in 0..600 {
        let keys: Vec<u64> = (0..=random.below(40)).map(|_| random.below(KEYS)).collect();
        let (others, read_us) = (usize::from(random.below(8) == 0), [1, 1, 70][random.below(3) as usize]);
        let (answers, answered) = channel();
        let query = |key: &u64| {
            let answers = answers.clone();
            let reply = ReplyHandle::Local(Box::new(move |response| answers.send(response).expect("the test waits")));
            let arguments = vec!["GET".into(), key.to_string().into()];
            Query { arguments, time_ms: None, reply, received_us: *key, deadline_us: u64::MAX, is_incidental: false }
        };
        let began_us = now_us.get() + random.below(PAUSE_US);
        now_us.set(began_us);
        running.begin(keys.len() + others);
        let rest = inline.answer(keys.iter().map(query).collect(), || now_us.replace(now_us.get() + read_us));

        let first_on_disk = keys.iter().position(|key| *key >= BUFFERED);
        let guesses = began_us < guesses_until_us;
        let limits = [
            (keys.len() > GROUP_READS_MAX / 2).then_some(0),
            (others > 0).then_some(0),
            (began_us < paused_until_us).then_some(0),
            first_on_disk.filter(|_| guesses && knows_table).map(|_| 0),
            Some(keys.len()),
            Some((TURN_US.div_ceil(read_us) - 1) as usize),
            first_on_disk,
        ];
        let limits = limits.into_iter().enumerate().filter_map(|(reason, count)| Some((count?, reason)));
        let (count, reason) = limits.min().expect("a group ends");
        reasons[reason] += 1;
        if reason > 3 {
            knows_table = reason != 6;
            paused_until_us = if reason == 6 { began_us + PAUSE_US } else { 0 };
            guesses_until_us = if guesses { guesses_until_us } else { began_us + GUESS_US };
        }
        let reply = |key: &u64| Response::Reply(format!("${}\r\n{key}\r\n", key.to_string().len()).into());
        assert_eq!(Vec::from_iter(answered.try_iter()), Vec::from_iter(keys[..count].iter().map(reply)), "{round}");
        assert_eq!(Vec::from_iter(rest.iter().map(|query| query.received_us)), keys[count..], "{round}");
        assert!(running.are_only(rest.len() + others), "{round}");
        running.finish(rest.len() + others);
    }
    assert!(reasons.iter().all(|count| *count > 5), "each reason ends some groups: {reasons:?}");
}
