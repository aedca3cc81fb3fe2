//! Transactions and watched keys.

use super::*;
use outboard_wire::entry_limits::{EntryLimits, LimitChange};
use outboard_wire::limits::{FEW_KEYS_MAX, LONG_TRANSACTION_COMMANDS_MAX, WATCHER_AGE_MS_MAX, WATCHER_KEYS_MAX};

impl TestMachine {
    pub(super) fn watch(&mut self, keys: &[&str], watcher: Option<u64>) -> u64 {
        let watched = self.apply(Command::Watch { watcher, owner: ana(), keys: blobs(keys) });
        let Response::Watching { watcher } = watched else { panic!("not watched: {watched:?}") };
        watcher
    }

    fn exec(&mut self, lines: &str, watcher: Option<u64>) -> Response {
        self.apply(transaction(lines, watcher))
    }
}

#[test]
fn commands_of_a_transaction_see_one_another_s_writes_and_reads_are_among_them() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let done = machine.exec("SET a 1;INCR a;GET a;SET b x;MGET a b none", None);
    assert_eq!(done, replies(&["+OK\r\n", ":2\r\n", "$1\r\n2\r\n", "+OK\r\n", "*3\r\n$1\r\n2\r\n$1\r\nx\r\n_\r\n"]));
    assert_eq!(machine.call(&["GETDEL", "a"]), reply("$1\r\n2\r\n"));
}

#[test]
fn a_rejected_command_rolls_back_its_transaction_and_is_named_in_the_error() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    assert_eq!(machine.call(&["SET", "w", "word"]), reply("+OK\r\n"));
    let refused = machine.exec("SET a 1;DEL w;SET w x;INCR w;SET b 1", None);
    let Response::Rejected(text) = refused else { panic!("{refused:?}") };
    assert!(text.starts_with("ERR value is not an integer") && text.contains("command 4 of the transaction"), "{text}");
    assert_eq!(machine.exec("EXISTS a;EXISTS b;GET w", None), replies(&[":0\r\n", ":0\r\n", "$4\r\nword\r\n"]));
}

#[test]
fn a_trap_in_the_third_command_leaves_nothing() {
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS);
    for harm in ["TRAP k", "SPIN k", "EAT k", "RECURSE k", "HUGE k 20000000", "BIGKEY 70000", "GARBAGE k cut"] {
        let failed = machine.exec(&format!("SET a 1;SET b 1;{harm};SET c 1"), None);
        assert!(matches!(&failed, Response::Failed(text) if text.contains("command 3 of")), "{harm}: {failed:?}");
    }
    assert_eq!(machine.exec("GET a;GET b;GET c;GET k", None), replies(&["_\r\n"; 4]));
    assert_eq!(machine.exec("SET a 1;GET a", None), replies(&["+OK\r\n", "$1\r\n1\r\n"]), "the engine still works");
}

#[test]
fn a_transaction_is_the_same_on_a_warm_instance_and_on_a_fresh_one() {
    let mut warm = TestMachine::with_engine(outboard_test_engines::CHAOS);
    let mut cold = TestMachine::with_engine(outboard_test_engines::CHAOS);
    for machine in [&mut warm, &mut cold] {
        assert_eq!(machine.call(&["SET", "a", "0"]), reply("+OK\r\n"));
    }
    cold.reopen();
    let lines = "SET a 1;HUGE h 3000000;WRITEMANY 1000 100;GET a;SET b 2";
    let done = warm.exec(lines, None);
    assert!(matches!(&done, Response::Replies(replies) if replies.len() == 5 && &replies[3][..] == b"$1\r\n1\r\n"));
    assert_eq!(cold.exec(lines, None), done);
    assert_eq!(warm.machine.applied_state().chain, cold.machine.applied_state().chain);
    assert_eq!(warm.exec("GET a;GET b", None), replies(&["$1\r\n1\r\n", "$1\r\n2\r\n"]));
}

#[test]
fn a_query_that_writes_fails_the_whole_transaction() {
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS);
    let failed = machine.exec("SET a 1;WRITEQ a 2", None);
    assert!(matches!(&failed, Response::Failed(text) if text.contains("may only read")), "{failed:?}");
    assert_eq!(machine.exec("GET a", None), replies(&["_\r\n"]));
}

#[test]
fn what_a_transaction_writes_and_answers_together_is_bounded() {
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS);
    let many: Vec<String> = (0..70).map(|n| format!("BIGVALUE k{n} 1000000")).collect();
    let failed = machine.exec(&many.join(";"), None);
    assert!(matches!(&failed, Response::Failed(text) if text.contains("over the limit")), "{failed:?}");
    assert_eq!(machine.exec("GET k0", None), replies(&["_\r\n"]));
    let failed = machine.exec("HUGE a 5000000;HUGE b 5000000", None);
    assert!(matches!(&failed, Response::Failed(text) if text.contains("command 2 of")), "{failed:?}");
    let too_many = vec!["GET a"; LONG_TRANSACTION_COMMANDS_MAX + 1].join(";");
    assert!(matches!(machine.exec(&too_many, None), Response::Invalid(_)));
}

#[test]
fn a_transaction_s_retry_is_answered_with_the_first_replies() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let Response::SessionOpened { session } = machine.apply(Command::SessionOpen { owner: ana() }) else {
        panic!("no session")
    };
    let id = RequestId { session, sequence: 0, acked_below: 0 };
    let watcher = machine.watch(&["n"], None);
    let commands = || vec![blobs(&["INCR", "n"]), blobs(&["INCR", "n"])];
    for _ in 0..2 {
        let again = Command::Transaction { commands: commands(), watcher: Some(watcher), id: Some(id), owner: ana() };
        assert_eq!(machine.apply(again), replies(&[":1\r\n", ":2\r\n"]), "though its watcher is used up");
        machine.reopen();
    }
    let id = RequestId { sequence: 1, ..id };
    for _ in 0..2 {
        let broken = Command::Transaction { commands: commands(), watcher: Some(watcher), id: Some(id), owner: ana() };
        assert_eq!(machine.apply(broken), Response::WatchFailed);
    }
    assert_eq!(machine.call(&["INCR", "n"]), reply(":3\r\n"));
}

#[test]
fn a_watched_key_that_is_written_stops_the_transaction_and_any_other_does_not() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    for (write, stops) in [
        ("SET a 1", true),
        ("SET z 1", false),
        ("MSET z 1 a 2", true),
        ("MSET z a y a", false),
        ("DEL none", false),
        ("DEL none a", true),
        ("SETNX z 1", false),
        ("EXPIRE b 100", true),
        ("APPEND b x", true),
    ] {
        machine.call(&["SET", "b", "1"]);
        let watcher = machine.watch(&["a", "b"], None);
        machine.call(&write.split(' ').collect::<Vec<_>>());
        let done = machine.exec("GET none", Some(watcher));
        assert_eq!(done == Response::WatchFailed, stops, "{write}: {done:?}");
    }
}

#[test]
fn an_empty_transaction_succeeds_only_if_its_watcher_is_intact() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let only_watcher = |watcher| Command::Transaction { commands: Vec::new(), watcher, id: None, owner: ana() };
    let intact = machine.watch(&["a"], None);
    let broken = machine.watch(&["b"], None);
    machine.call(&["SET", "b", "1"]);
    assert_eq!(machine.apply(only_watcher(Some(intact))), replies(&[]));
    assert_eq!(machine.apply(only_watcher(Some(intact))), Response::WatchFailed, "used up");
    assert_eq!(machine.apply(only_watcher(Some(broken))), Response::WatchFailed);
    assert!(matches!(machine.apply(only_watcher(None)), Response::Invalid(_)));
}

#[test]
fn a_flush_stops_transactions_that_depend_on_keys_that_were_there_and_no_others() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    for flush in ["FLUSHALL", "FLUSHDB", "SET z 1;FLUSHALL;SET y 1"] {
        for there in ["a", "b"] {
            assert_eq!(machine.call(&["SET", there, "1"]), reply("+OK\r\n"));
        }
        let gone = machine.watch(&["never", "b"], None);
        let never_there = machine.watch(&["never"], None);
        assert!(matches!(machine.exec(flush, None), Response::Replies(_)));
        assert_eq!(machine.exec("GET a", Some(gone)), Response::WatchFailed, "{flush}");
        assert_eq!(machine.exec("GET a", Some(never_there)), replies(&["_\r\n"]), "{flush}");
    }
    assert_eq!(machine.call(&["FLUSHALL"]), reply("+OK\r\n"));
    let never_there = machine.watch(&["never"], None);
    assert_eq!(machine.call(&["FLUSHALL"]), reply("+OK\r\n"), "there is nothing left to flush");
    assert_eq!(machine.exec("GET a", Some(never_there)), replies(&["_\r\n"]));
}

#[test]
fn a_rolled_back_flush_does_not_invalidate_a_watcher() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    assert_eq!(machine.call(&["SET", "a", "word"]), reply("+OK\r\n"));
    let watcher = machine.watch(&["a"], None);
    assert!(matches!(machine.exec("FLUSHALL;SET b word;INCR b", None), Response::Rejected(_)));
    assert_eq!(machine.exec("GET a", Some(watcher)), replies(&["$4\r\nword\r\n"]));
}

#[test]
fn a_write_without_known_keys_aborts_every_transaction_with_a_watcher() {
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS);
    let watcher = machine.watch(&["a"], None);
    let other = machine.watch(&["b"], None);
    assert_eq!(machine.call(&["WRITEMANY", "1", "1"]), reply(":1\r\n"));
    assert_eq!(machine.exec("GET a", Some(watcher)), Response::WatchFailed);
    assert_eq!(machine.exec("GET a", Some(other)), Response::WatchFailed);
}

#[test]
fn a_transaction_s_writes_count_for_other_watchers_when_it_succeeds_and_only_then() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let mine = machine.watch(&["a"], None);
    let other = machine.watch(&["a"], None);
    assert!(matches!(machine.exec("SET a x;INCR a", None), Response::Rejected(_)));
    assert_eq!(machine.exec("SET a 1", Some(mine)), replies(&["+OK\r\n"]));
    assert_eq!(machine.exec("SET a 2", Some(other)), Response::WatchFailed);
    assert_eq!(machine.exec("GET a", Some(mine)), Response::WatchFailed, "used up");
}

#[test]
fn a_watcher_survives_a_restart_and_an_upgrade_until_it_expires_or_is_removed() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV_BASIC);
    let intact = machine.watch(&["a"], None);
    let broken = machine.watch(&["b"], None);
    assert_eq!(machine.watch(&["c"], Some(intact)), intact);
    machine.reopen();
    assert_eq!(machine.call(&["SET", "b", "1"]), reply("+OK\r\n"));
    machine.upgrade(outboard_embedded::KV_BASIC, outboard_embedded::KV);
    machine.reopen();
    assert_eq!(machine.exec("SET a 1", Some(broken)), Response::WatchFailed);
    assert_eq!(machine.exec("SET a 1", Some(intact)), replies(&["+OK\r\n"]));
    let left = machine.watch(&["a"], None);
    let late = machine.watch(&["a"], None);
    assert_eq!(machine.apply(Command::Unwatch { watcher: left, owner: ana() }), Response::Done);
    assert_eq!(machine.exec("GET a", Some(left)), Response::WatchFailed);
    let time_ms = 1_000 + WATCHER_AGE_MS_MAX + 1;
    assert_eq!(machine.apply_at(time_ms, transaction("GET a", Some(late))), Response::WatchFailed);
}

#[test]
fn machines_that_cut_their_batches_differently_agree_on_transactions_and_watchers() {
    let mut one = TestMachine::with_engine(outboard_embedded::KV);
    let mut other = TestMachine::with_engine(outboard_embedded::KV);
    for round in 0..30 {
        let watcher = one.next;
        let key = format!("k{}", round % 3);
        let value = round.to_string();
        let exec = format!("SET {key} {value};INCR {key};INCR total");
        let steps = |machine: &mut TestMachine| {
            machine.push(1_000, Command::Watch { watcher: None, owner: ana(), keys: vec![Blob(key.as_bytes())] });
            if round % 2 == 0 {
                machine.push(1_000, engine_command(&["APPEND", "k1", "1"]));
            }
            machine.push(1_000, transaction(&exec, Some(watcher)));
        };
        steps(&mut one);
        steps(&mut other);
        one.drain();
        if round % 7 == 0 {
            one.reopen();
        }
    }
    other.drain();
    assert_eq!(one.call(&["GETDEL", "total"]), other.call(&["GETDEL", "total"]));
    assert_eq!(one.machine.applied_state().chain, other.machine.applied_state().chain);
}

#[test]
fn a_watcher_has_the_most_keys_in_any_database_and_after_a_snapshot() {
    let mut machine = TestMachine::with_engine(outboard_embedded::REDIS);
    machine.apply(Command::Limits(LimitChange::Fit(EntryLimits::fitting(0))));
    let names: Vec<String> = (0..WATCHER_KEYS_MAX).map(|number| format!("key:{number}")).collect();
    let keys: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut watch = |database, watcher, keys: &[&str]| {
        machine
            .apply_at(2 * WATCHER_AGE_MS_MAX, Command::WatchIn { database, watcher, owner: ana(), keys: blobs(keys) })
    };
    let Response::Watching { watcher: elsewhere } = watch(3, None, &keys) else { panic!("not watched") };
    assert!(matches!(watch(3, Some(elsewhere), &["another"]), Response::Rejected(_)));
    let Response::Watching { watcher: broken } = watch(0, None, &keys) else { panic!("not watched") };

    let mut other = TestMachine::new();
    other.insert(outboard_embedded::REDIS);
    let meta = machine.machine.applied_state().snapshot_meta();
    other.machine.install(&meta, machine.store.view().records()).expect("a whole snapshot");
    other.next = machine.next;
    for machine in [&mut machine, &mut other] {
        assert_eq!(machine.call(&["SET", "key:77777", "1"]), reply("+OK\r\n"));
        assert_eq!(machine.exec("SET a 1", Some(broken)), Response::WatchFailed);
        assert_eq!(machine.exec("SET a 1", Some(elsewhere)), replies(&["+OK\r\n"]));
    }
}

#[test]
fn entries_before_format_level_8_watch_and_wait_at_few_keys() {
    let mut machine = TestMachine::new();
    let engine = machine.insert(outboard_embedded::REDIS);
    let names: Vec<String> = (0..=FEW_KEYS_MAX).map(|number| number.to_string()).collect();
    let keys: Vec<&str> = names.iter().map(String::as_str).collect();
    let context = outboard_wire::context::Context { may_wait: true, ..Default::default() };
    let words = ["BLPOP"].iter().chain(&keys).chain(&["0"]).map(|word| Bytes::copy_from_slice(word.as_bytes()));
    let pop = outboard_wire::invocation::OwnedInvocation::new(context, words.collect()).encode();
    let mut apply = |level, command| {
        let stamped =
            TimestampedCommand { command, time_ms: 1_000, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] };
        machine.push_bytes(stamped.to_payload(level).to_vec());
        machine.machine.apply(&mut machine.queue, usize::MAX).expect("memory").responses.remove(0)
    };
    let watch = || Command::Watch { watcher: None, owner: ana(), keys: blobs(&keys) };
    let wait = || Command::Engine(pop.iter().map(|word| Blob(word)).collect());
    let level = Feature::ManyKeys.level();
    assert_eq!(apply(level - 1, Command::InitEngine(engine)), Response::Done);
    assert_eq!(apply(level - 1, Command::Limits(LimitChange::Fit(EntryLimits::fitting(0)))), Response::Done);
    assert!(matches!(apply(level - 1, watch()), Response::Rejected(_)));
    assert!(matches!(apply(level - 1, wait()), Response::Failed(text) if text.contains("more than 1024 keys")));
    assert!(matches!(apply(level, watch()), Response::Watching { .. }));
    assert!(matches!(apply(level, wait()), Response::Blocked(_)));
}
