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
use outboard_store::{DiskStore, Options, Store, Table};
use outboard_wire::client::Response;
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::invocation::OwnedInvocation;
use outboard_wire::limits::reads::SHORT_READ_FUEL_MAX;
use outboard_wire::{Blob, FORMAT_LEVEL};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::channel;

/// The keys below this number are in the write buffer. The others are too long to be resident.
const BUFFERED: u64 = 40;
const KEYS: u64 = 42;

/// Returns a state in which each key is a number. A buffered key is its own value.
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
        let value = |key: u64| key.to_string().repeat(if key < BUFFERED { 1 } else { 50_000 });
        let keys = Vec::from_iter(keys.map(|key| ["SET".to_owned(), key.to_string(), value(key)]));
        let sets = keys.iter().map(|set| Command::Engine(set.each_ref().map(|word| Blob(word.as_bytes())).into()));
        let commands = (store.applied() == 0).then(|| Command::InitEngine(record(&engine))).into_iter().chain(sets);
        let entry = |(index, command)| {
            let command =
                TimestampedCommand { command, time_ms: 1, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] };
            Entry { index: Index(index), term: Term(1), payload: Payload::Command(command.to_payload(FORMAT_LEVEL)) }
        };
        let mut entries: VecDeque<Entry> = (store.applied() + 1..).zip(commands).map(entry).collect();
        while !entries.is_empty() {
            machine.apply(&mut entries, usize::MAX).expect("applies");
        }
        if keys.len() as u64 > BUFFERED {
            store.persist().expect("persists");
        }
        let began = std::time::Instant::now();
        while store.view().in_memory().is_none_or(|view| view.get(Table::engine(9, 9), b"").is_err()) {
            assert!(began.elapsed() < Duration::from_secs(60), "the records are not loaded");
            std::thread::sleep(Duration::from_millis(1));
        }
        published = Some(machine.publish());
    }
    // What a read thread leaves behind: a known command.
    let published = PublishedState::new(published.expect("the loop has run"));
    let running = RunningReads::default();
    for _ in 0..2 {
        let mut worker = inline_reads(published.clone(), &running).worker;
        worker.reader.avoids_disk = false;
        running.begin(1);
        worker.answer_all(vec![get(0, 1, ReplyHandle::Discard)], || 0).expect("reads");
    }
    published
}

fn inline_reads(published: PublishedState, running: &RunningReads) -> InlineReads {
    let (sandbox, sender) = (outboard_test_engines::sandbox(), ReplySender::alone());
    let long = Arc::new(LongReads::new(sender.clone()));
    InlineReads::new(QueryWorker::new(sandbox, published, sender, SHORT_READ_FUEL_MAX, long, running.clone()), 2)
}

/// A read of a key, which is also its time of arrival.
fn get(key: u64, time_ms: u64, reply: ReplyHandle) -> Query {
    let (command, time_ms) = (OwnedInvocation::from(vec!["GET".into(), key.to_string().into()]), Some(time_ms));
    Query { command, time_ms, reply, received_us: key, deadline_us: u64::MAX, is_incidental: false }
}

#[test]
fn the_loop_saves_no_call_to_a_file_and_pauses_after_a_slow_group() {
    let folder = outboard_test_support::temp_dir();
    let (published, running) = (state(folder.path()), RunningReads::default());
    let (saves, saved) = channel();
    published.get().usage.restore([], Box::new(move |_, call| saves.send(call).expect("the test waits")));
    let mut inline = inline_reads(published, &running);
    // Each reading of this clock is a second after the one before.
    static SECONDS: AtomicU64 = AtomicU64::new(0);
    inline.processor_time = || Duration::from_secs(SECONDS.fetch_add(1, Ordering::Relaxed));
    let mut is_answered = |time_ms, began_us: u64, took_us| {
        running.begin(1);
        let readings = Cell::new(0);
        let clock = || began_us + if readings.replace(readings.get() + 1) < 2 { 0 } else { took_us };
        let rest = inline.answer(vec![get(0, time_ms, ReplyHandle::Discard)], clock);
        running.finish(rest.len());
        rest.is_empty()
    };
    assert!(is_answered(2, 0, 1));
    assert!(!is_answered(3_600_000, 1, 1));
    assert!(is_answered(2, 1 + PAUSE_US, 1_000_000));
    assert!(!is_answered(2, 999_000_000, 1));
    assert!(is_answered(2, 1_001_000_000, 1));
    assert!(saved.try_iter().all(|call| call.time_ms == 1), "only the calls from before were saved");
}

#[test]
fn the_loop_answers_the_front_of_a_group_up_to_the_first_read_that_it_must_not_run() {
    let folder = outboard_test_support::temp_dir();
    let running = RunningReads::default();
    let (mut inline, mut random) = (inline_reads(state(folder.path()), &running), SplitMix64::new(1));
    let (now_us, mut paused_until_us, mut reasons) = (Cell::new(0), 0, [0; 7]);
    let (mut guesses_until_us, mut knows_table) = (0, false);
    for round in 0..600 {
        let keys: Vec<u64> = (0..=random.below(40)).map(|_| random.below(KEYS)).collect();
        let (others, read_us) = (usize::from(random.below(8) == 0), [1, 1, 70][random.below(3) as usize]);
        let (answers, answered) = channel();
        let query = |key: &u64| {
            let answers = answers.clone();
            let reply = ReplyHandle::Local(Box::new(move |response| answers.send(response).expect("the test waits")));
            get(*key, 1, reply)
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
    assert!(reasons.iter().all(|count| *count > 2), "each reason ends some groups: {reasons:?}");
}
