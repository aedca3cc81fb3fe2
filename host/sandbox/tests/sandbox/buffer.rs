//! The interface `buffer`: queued calls act like direct ones, and a misused buffer fails only its
//! command.

use crate::common::{self, admitted, at, reply};
use outboard_raft::SplitMix64;
use outboard_sandbox::{Applier, Call, Failure, Outcome, Report, TransactionOutcome, queue_key};
use outboard_store::{MemoryStore, Store, Transaction};
use outboard_wire::invocation::Invocation;
use std::collections::BTreeMap;

/// The calls that wait in the queue come first.
const FUNCTIONS: [&str; 15] = [
    "put",
    "put",
    "remove",
    "notify",
    "wake",
    "get",
    "raw-get",
    "head",
    "raw-head",
    "raw-put",
    "raw-notify",
    "delete",
    "count",
    "scan",
    "clear",
];
const QUEUED_FUNCTIONS: u64 = 5;

/// A command CALLS, and what it must return and report.
#[derive(Default)]
struct Program<'a> {
    words: Vec<Vec<u8>>,
    results: Vec<Option<Vec<u8>>>,
    reports: Vec<Report<'a>>,
}

/// A length near one at which a copy or a call takes another way.
fn length(random: &mut SplitMix64) -> u64 {
    match random.below(6) {
        0 | 1 => 4_080 + random.below(20),
        2 => random.below(9_000),
        _ => random.below(36),
    }
}

/// The head of a value, as CALLS returns it.
fn head(value: &[u8]) -> Vec<u8> {
    [&(value.len() as u32).to_le_bytes(), &value[..value.len().min(24)]].concat()
}

impl<'a> Program<'a> {
    fn draw(random: &mut SplitMix64, keys: &'a [Vec<u8>], table: &mut BTreeMap<&'a [u8], Vec<u8>>) -> Program<'a> {
        let mut program = Program { words: vec![b"CALLS".to_vec()], ..Program::default() };
        let functions = if random.below(4) == 0 { QUEUED_FUNCTIONS } else { FUNCTIONS.len() as u64 };
        // Only some programs have the last key, with which they do not fit into the buffer.
        let keys = &keys[..keys.len() - usize::from(random.below(4) > 0)];
        let calls_max = if random.below(2) == 0 { 3 } else { 50 };
        for _ in 0..=random.below(calls_max) {
            let function = FUNCTIONS[random.below(functions) as usize];
            let (key, length) = (&keys[random.below(keys.len() as u64) as usize][..], length(random));
            match function {
                "put" | "raw-put" => _ = table.insert(key, (length..2 * length).map(|byte| byte as u8).collect()),
                "remove" if table.remove(key).is_some() => {}
                "clear" if random.below(4) == 0 => table.clear(),
                "notify" => program.reports.push(Report::Event { database: 0, event: b"queued", key }),
                "raw-notify" => program.reports.push(Report::Event { database: 0, event: b"direct", key }),
                "wake" => program.reports.push(Report::Wake { key: queue_key(0, key), count: length as u32 }),
                "get" | "raw-get" => program.results.push(table.get(key).cloned()),
                "head" | "raw-head" => program.results.push(table.get(key).map(|value| head(value))),
                "delete" => program.results.push(table.remove(key).map(|_| Vec::new())),
                "count" => program.results.push(Some(vec![table.len() as u8])),
                "scan" => program.results.push(table.range(key..).next().map(|(_, value)| value.clone())),
                _ => continue,
            }
            program.words.extend([function.into(), key.into(), length.to_string().into()]);
        }
        // A word without a call, because the command needs one.
        program.words.push(Vec::new());
        program
    }

    fn reply(&self) -> Vec<u8> {
        let encoded = |result: &Option<Vec<u8>>| match result {
            Some(bytes) => [format!("${}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat(),
            None => b"_\r\n".to_vec(),
        };
        format!("*{}\r\n", self.results.len()).bytes().chain(self.results.iter().flat_map(encoded)).collect()
    }
}

#[test]
fn random_calls_act_as_on_a_plain_map_across_rejections_batches_and_instances() {
    let sandbox = outboard_test_engines::sandbox();
    let chaos = admitted(&sandbox, outboard_test_engines::CHAOS);
    for seed in 0..20 {
        let mut random = SplitMix64::new(seed);
        let lengths = [0, 4, 14, 30, 4_094].map(|least| least + random.below(5));
        let keys = lengths.map(|length| (0..length).map(|_| random.number() as u8).collect());
        let (store, mut table) = (MemoryStore::new(), BTreeMap::new());
        let (mut applier, mut txn) = (Applier::new(&sandbox, chaos.clone(), 1), Transaction::new(store.view()));
        for index in 1..50 {
            let before = table.clone();
            let mut programs =
                Vec::from_iter((0..=random.below(3)).map(|_| Program::draw(&mut random, &keys, &mut table)));
            let rejected = random.below(8) as usize;
            if let Some(program) = programs.get_mut(rejected) {
                // The last word becomes the name of an unknown function.
                program.words.extend([Vec::new(), Vec::new()]);
                table = before;
            }
            let words = Vec::from_iter(programs.iter().map(|it| Vec::from_iter(it.words.iter().map(Vec::as_slice))));
            let calls = Vec::from_iter(words.iter().map(|it| Call { at: at(index), command: Invocation::plain(it) }));
            match applier.transaction(&mut txn, &calls).expect("no fault") {
                TransactionOutcome::Done(all) if rejected >= programs.len() && all.len() == programs.len() => {
                    for (done, program) in all.iter().zip(programs) {
                        assert!(done.reply == program.reply(), "the reply of seed {seed} at {index}");
                        assert!(done.effects.reports().eq(program.reports), "the reports of seed {seed} at {index}");
                    }
                }
                outcome @ (TransactionOutcome::Done(_)
                | TransactionOutcome::Rejected(..)
                | TransactionOutcome::Failed(..)) => {
                    let expected = TransactionOutcome::Rejected(rejected, "ERR syntax error".into());
                    assert_eq!(outcome, expected, "seed {seed} at {index}");
                }
            }
            txn.commit_command();
            if random.below(3) == 0 {
                store.commit(txn.into_batch(index)).expect("memory takes it");
                txn = Transaction::new(store.view());
            }
            if random.below(10) == 0 {
                applier = Applier::new(&sandbox, chaos.clone(), 1);
            }
        }
    }
}

#[test]
fn commands_and_replies_of_every_length_near_that_of_the_area_arrive_whole() {
    let sandbox = common::sandbox();
    let mut applier = Applier::new(&sandbox, admitted(&sandbox, outboard_test_engines::CHAOS), 1);
    let mut txn = common::transaction();
    for length in (0..40).chain(4_060..4_110) {
        let value: String = ('a'..='z').cycle().skip(length).take(length).collect();
        assert_eq!(applier.apply(&mut txn, at(1), &[b"SET", b"k", value.as_bytes()]).ok(), Some(reply("+OK\r\n")));
        txn.commit_command();
        let expected = reply(&format!("${length}\r\n{value}\r\n"));
        assert_eq!(applier.apply(&mut txn, at(1), &[b"GET", b"k"]).ok(), Some(expected));
    }
}

#[test]
fn a_misused_buffer_fails_the_command_and_leaves_no_write() {
    let sandbox = common::sandbox();
    let chaos = admitted(&sandbox, outboard_test_engines::CHAOS);
    let call = |numbers: [u32; 4], strings: &[u8]| [numbers.map(u32::to_le_bytes).as_flattened(), strings].concat();
    // The queue has a valid write, and then `rest`. Its length is wrong by `excess`.
    let run = |line: &str, rest: &[u8], excess: u32| {
        let calls = [&call([0, 0, 1, 1], b"k+"), rest].concat();
        let queue = [&(calls.len() as u32 + excess).to_le_bytes(), &calls[..]].concat();
        let (mut words, mut txn) = (common::words(line), common::transaction());
        words.insert(3, &queue);
        let outcome = Applier::new(&sandbox, chaos.clone(), 1).apply(&mut txn, at(1), &words).expect("no fault");
        (outcome, common::writes(&txn).len())
    };
    assert_eq!(run("LEND 16384 0 get", b"", 0), (reply("+OK\r\n"), 1));
    assert_eq!(run("LEND 16384 0 long-reply", b"", 0), (reply(":1\r\n"), 1));
    let failed = (Outcome::Failed(Failure::Trapped), 0);
    for line in [
        "0 0 get",
        "16385 0 get",
        "16384 4000000000 get",
        "16384 4000000000 head",
        "16384 0 head long-value",
        "16384 0 get long-value",
        "16384 0 long-reply long-reply",
    ] {
        assert_eq!(run(&format!("LEND {line}"), b"", 0), failed, "{line}");
    }
    let unbuffered = format!("LEND 16384 0 {}", "get ".repeat(600));
    assert_eq!(run(&format!("{unbuffered}get"), b"", 0), (reply("+OK\r\n"), 1));
    assert_eq!(run(&format!("{unbuffered}long-reply"), b"", 0), failed);
    for excess in [1, 15, 16 << 10, u32::MAX - 18] {
        assert_eq!(run("LEND 16384 0 get", b"", excess), failed, "{excess}");
    }
    for wrong in [
        call([5, 0, 0, 0], b""),
        call([0, 0, u32::MAX, 1], b"kv"),
        call([0, 0, 1, 2], b"kv"),
        call([0, 3 << 30, 1, 1], b"kv"),
        call([1, 0, 1, 1], b"kv"),
        call([2, 300, 1, 1], b"ke"),
        call([2, 0, 1, 1], b"k\xff"),
        call([2, 0, 1, 65], &[b'e'; 66]),
        call([3, 0, 1, 3], b"k123"),
        call([4, 0, 3, 0], b"123"),
    ] {
        assert_eq!(run("LEND 16384 0 get", &wrong, 0), failed, "{wrong:?}");
    }
}
