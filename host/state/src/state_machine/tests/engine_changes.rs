//! Changes between engines with different layouts, step by step and with failures.

use super::*;
use crate::conversion::census;
use crate::conversion::scratch::Scratch;
use outboard_wire::engine_change::EngineChange;

/// A machine with these keys, whose tables are being converted for the engine `chaos-2`.
fn converting(keys: u32) -> (TestMachine, Upgrade) {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    for key in 0..keys {
        assert_eq!(machine.call(&["SET", &format!("k{key:04}"), "v"]), reply("+OK\r\n"));
    }
    let upgrade = begin(&mut machine, outboard_embedded::KV, outboard_test_engines::CHAOS_2);
    (machine, upgrade)
}

/// Begins to convert the tables of one engine for another.
pub(super) fn begin(machine: &mut TestMachine, from: &[u8], to: &[u8]) -> Upgrade {
    let from = machine.insert(from);
    let to = machine.insert(to);
    assert_eq!(machine.apply(Command::EngineStage(to.clone())), Response::Done);
    machine.report_all_ready(&to);
    let upgrade = Upgrade { from: from.digest, to: to.digest };
    assert!(matches!(machine.apply(Command::Upgrade(upgrade.clone())), Response::EngineConverting(_)));
    upgrade
}

pub(super) fn current(machine: &TestMachine) -> EngineChange {
    machine.machine.state.control.changes.list().pop().expect("a change has begun")
}

fn step(machine: &mut TestMachine) {
    let change = current(machine).id;
    assert_eq!(machine.apply(Command::EngineConvertStep { change }), Response::Done);
}

/// Converts and checks all records, as a leader would.
pub(super) fn convert_all(machine: &mut TestMachine) {
    while !current(machine).is_copied() {
        step(machine);
    }
    let (change, view) = (current(machine), machine.store.view());
    let checked = census::check(machine.machine.component_store(), &Scratch::Memory, &change, &view, &mut |_| true);
    let (census, losses) = checked.expect("memory");
    machine.apply(Command::EngineChecked { change: change.id, census: census.into(), losses: losses.into() });
}

/// The entry of a leader whose check has found nothing.
fn nothing_lost(change: u64) -> Command<'static> {
    Command::EngineChecked { change, census: Box::default(), losses: Box::default() }
}

pub(super) fn switch(machine: &mut TestMachine, upgrade: &Upgrade) {
    convert_all(machine);
    assert!(matches!(machine.apply(Command::Upgrade(upgrade.clone())), Response::Upgraded(_)));
}

/// The records of the generation that is not active.
fn standby_records(machine: &TestMachine) -> Vec<(u32, Vec<u8>, Vec<u8>)> {
    let generation = current(machine).standby().generation;
    let records = machine.store.view().records().map(|record| record.expect("memory"));
    let standby = records.filter(|(table, ..)| table.generation() == generation);
    standby.map(|(table, key, value)| (table.number(), key.to_vec(), value.to_vec())).collect()
}

#[test]
fn writes_on_both_sides_of_the_copied_part_reach_the_converted_tables() {
    let (mut machine, upgrade) = converting(700);
    step(&mut machine);
    let copied = current(&machine).copy.expect("a conversion").records;
    assert!((1..700).contains(&copied), "the first step converts a part of the records: {copied}");
    // A key before and one after the last converted record, a new and a removed one of each.
    for command in [["SET", "k0000", "new"], ["SET", "k0699", "new"], ["SET", "a", "new"], ["SET", "z", "new"]] {
        assert_eq!(machine.call(&command), reply("+OK\r\n"));
    }
    assert_eq!(machine.call(&["DEL", "k0001", "k0698"]), reply(":2\r\n"));
    assert_eq!(machine.call(&["RENAME", "k0002", "zz"]), reply("+OK\r\n"));
    assert_eq!(machine.call(&["RENAME", "k0697", "aa"]), reply("+OK\r\n"));
    switch(&mut machine, &upgrade);
    for (key, value) in [("k0000", "new"), ("k0699", "new"), ("a", "new"), ("z", "new"), ("zz", "v"), ("aa", "v")] {
        let expected = format!("${}\r\n{value}\r\n", value.len());
        assert_eq!(machine.call(&["GET", key]), Response::Reply(expected.into()), "{key}");
    }
    for key in ["k0001", "k0698", "k0002", "k0697"] {
        assert_eq!(machine.call(&["GET", key]), reply("_\r\n"), "{key}");
    }
    assert_eq!(machine.call(&["DBSIZE"]), reply(":700\r\n"));
}

#[test]
fn the_converted_tables_do_not_depend_on_when_the_writes_came() {
    let commands = [&["SET", "k0000", "x"][..], &["DEL", "k0003"], &["SET", "new", "y"], &["APPEND", "k0009", "z"]];
    let mut results = Vec::new();
    for early in [true, false] {
        let (mut machine, _) = converting(20);
        if !early {
            convert_all(&mut machine);
        }
        commands.iter().for_each(|command| drop(machine.call(command)));
        convert_all(&mut machine);
        results.push(standby_records(&machine));
    }
    assert_eq!(results[0], results[1]);
}

#[test]
fn a_command_on_which_the_new_engine_fails_is_answered_by_the_old_one() {
    let (mut machine, upgrade) = converting(3);
    switch(&mut machine, &upgrade);
    assert_eq!(machine.call(&["SET", "written", "after the switch"]), reply("+OK\r\n"));
    assert_eq!(machine.call(&["SET", "trap", "v"]), reply("+OK\r\n"), "the client sees no error");
    let ended = current(&machine).ended.expect("the change has ended");
    assert!(!ended.keeps_new && ended.reason.starts_with("SET failed"), "{ended:?}");
    assert_eq!(machine.machine.applied_state().active.as_ref().expect("an engine").engine.name, "kv");
    assert_eq!(machine.call(&["GET", "written"]), reply("$16\r\nafter the switch\r\n"), "nothing is lost");
    assert_eq!(machine.call(&["GET", "trap"]), reply("$1\r\nv\r\n"));
    assert_eq!(machine.call(&["DBSIZE"]), reply(":5\r\n"));
    let last = super::audit::trail(&machine).pop().expect("the return is recorded").event;
    assert_eq!(
        (last.actor.kind.name(), &*last.action.name, &*last.action.details[0]),
        ("cluster", "engine rollback", "kv")
    );
}

#[test]
fn a_change_to_an_engine_that_cannot_open_the_converted_tables_is_cancelled() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    assert_eq!(machine.call(&["SET", "k", "v"]), reply("+OK\r\n"));
    let upgrade = begin(&mut machine, outboard_embedded::KV, &outboard_test_engines::misbehaving(b"sticks"));
    convert_all(&mut machine);
    let refused = machine.apply(Command::Upgrade(upgrade));
    assert!(matches!(&refused, Response::UpgradeRefused(why) if why.contains("ran out of fuel")), "{refused:?}");
    let ended = current(&machine).ended.expect("no more writes are converted");
    assert!(ended.reason.contains("cannot open the tables"), "{ended:?}");
    assert_eq!(machine.call(&["GET", "k"]), reply("$1\r\nv\r\n"));
}

#[test]
fn an_operator_can_return_to_the_old_engine_unless_a_value_prevents_it() {
    let (mut machine, upgrade) = converting(3);
    switch(&mut machine, &upgrade);
    assert_eq!(machine.call(&["SET", "modern", "modern times"]), reply("+OK\r\n"), "the client does not notice");
    let end = |keeps_new| move |change| Command::EngineChangeEnd { change, keeps_new, reason: "test".into() };
    let id = current(&machine).id;
    let Response::UpgradeRefused(reason) = machine.apply(end(false)(id)) else { panic!("a rollback would lose it") };
    assert!(reason.contains("kv/1 cannot hold a modern value"), "{reason}");
    assert_eq!(machine.apply(end(true)(id)), Response::Done);
    assert_eq!(machine.call(&["GET", "modern"]), reply("$12\r\nmodern times\r\n"));

    let (mut machine, upgrade) = converting(3);
    switch(&mut machine, &upgrade);
    assert_eq!(machine.call(&["SET", "plain", "v"]), reply("+OK\r\n"));
    let id = current(&machine).id;
    assert!(matches!(machine.apply(end(false)(id)), Response::Upgraded(_)));
    assert_eq!(machine.call(&["MGET", "plain", "k0001"]), reply("*2\r\n$1\r\nv\r\n$1\r\nv\r\n"));
}

#[test]
fn tables_that_are_no_longer_used_are_deleted() {
    let (mut machine, upgrade) = converting(3);
    switch(&mut machine, &upgrade);
    let change = current(&machine);
    let end = Command::EngineChangeEnd { change: change.id, keeps_new: true, reason: "test".into() };
    assert_eq!(machine.apply(end), Response::Done);
    while machine.machine.remove_garbage().expect("memory") {}
    let records = machine.store.view().records().map(|record| record.expect("memory").0.generation());
    let generations: std::collections::BTreeSet<u32> = records.collect();
    assert_eq!(generations, [0, change.to.generation].into());
    assert_eq!(machine.call(&["DBSIZE"]), reply(":3\r\n"));
}

#[test]
fn a_restarted_node_continues_a_conversion_where_it_was() {
    let (mut machine, upgrade) = converting(700);
    step(&mut machine);
    let before = current(&machine);
    machine.reopen();
    assert_eq!(current(&machine), before);
    assert_eq!(machine.call(&["SET", "k0000", "new"]), reply("+OK\r\n"));
    switch(&mut machine, &upgrade);
    assert_eq!(machine.call(&["GET", "k0000"]), reply("$3\r\nnew\r\n"));
    assert_eq!(machine.call(&["DBSIZE"]), reply(":700\r\n"));
}

#[test]
fn the_progress_of_a_conversion_rises_steadily_and_is_known_after_a_restart() {
    let (mut machine, _) = converting(700);
    step(&mut machine);
    machine.reopen();
    let mut percents = Vec::new();
    while !current(&machine).is_copied() {
        step(&mut machine);
        let change = current(&machine);
        let progress = change.progress(machine.machine.trial().records_total(change.id));
        percents.push(progress.percent().expect("an estimate"));
    }
    assert!(percents.is_sorted() && percents.iter().any(|percent| (40..60).contains(percent)), "{percents:?}");
    let (complete, before) = percents.split_last().expect("there are several steps");
    assert!(*complete == 100 && before.iter().all(|percent| *percent < 100), "{percents:?}");
}

#[test]
fn a_record_that_is_larger_than_a_step_does_not_end_a_conversion() {
    let (mut machine, upgrade) = converting(5);
    let large = "v".repeat(300_000);
    assert_eq!(machine.call(&["SET", "k0002", &large]), reply("+OK\r\n"));
    switch(&mut machine, &upgrade);
    assert_eq!(machine.call(&["DBSIZE"]), reply(":5\r\n"));
    assert_eq!(machine.call(&["GET", "k0004"]), reply("$1\r\nv\r\n"));
}

#[test]
fn an_engine_with_its_own_storage_and_kv_can_follow_each_other() {
    let kv = outboard_embedded::KV;
    let redb = outboard_embedded::REDB;
    let mut machine = TestMachine::with_engine(kv);
    for key in 0..400 {
        assert_eq!(machine.call(&["SET", &format!("k{key:04}"), "v"]), reply("+OK\r\n"));
    }
    assert_eq!(machine.call(&["SET", "expires", "v", "PXAT", "5000"]), reply("+OK\r\n"));
    let mut keys = 401;
    for (round, (from, to)) in [(kv, redb), (redb, kv), (kv, redb)].into_iter().enumerate() {
        let upgrade = begin(&mut machine, from, to);
        step(&mut machine);
        // Writes before and after the last converted record, and new and removed keys.
        assert_eq!(machine.call(&["MSET", "k0000", "new", "k0399", "new"]), reply("+OK\r\n"));
        assert_eq!(machine.call(&["SET", &format!("a{round}"), "new"]), reply("+OK\r\n"));
        assert_eq!(machine.call(&["RENAME", &format!("k000{}", round + 1), &format!("z{round}")]), reply("+OK\r\n"));
        switch(&mut machine, &upgrade);
        assert_eq!(machine.call(&["SET", &format!("b{round}"), "after the switch"]), reply("+OK\r\n"));
        assert_eq!(machine.call(&["DEL", &format!("k001{round}")]), reply(":1\r\n"));
        keys += 1;
        assert_eq!(machine.call(&["DBSIZE"]), Response::Reply(format!(":{keys}\r\n").into()));
        assert_eq!(
            machine.call(&["MGET", "k0000", "k0399", "z0"]),
            reply("*3\r\n$3\r\nnew\r\n$3\r\nnew\r\n$1\r\nv\r\n")
        );
    }
    // The old engine has all writes since the switch.
    let id = current(&machine).id;
    let end = Command::EngineChangeEnd { change: id, keeps_new: false, reason: "test".into() };
    assert!(matches!(machine.apply(end), Response::Upgraded(_)));
    assert_eq!(machine.call(&["GET", "b2"]), reply("$16\r\nafter the switch\r\n"));
    assert_eq!(machine.call(&["DBSIZE"]), Response::Reply(format!(":{keys}\r\n").into()));
    assert_eq!(machine.apply_at(5_001, engine_command(&["GET", "expires"])), reply("_\r\n"), "its expiry is kept");
}

pub(super) fn end(machine: &mut TestMachine, keeps_new: bool) -> Response {
    let change = current(machine).id;
    machine.apply(Command::EngineChangeEnd { change, keeps_new, reason: "test".into() })
}

#[test]
fn mirrored_tables_equal_those_of_a_conversion_that_begins_after_all_writes() {
    let (mut machine, upgrade) = converting(700);
    step(&mut machine);
    let in_one_transaction = "SET k0001 x;DEL k0001;DEL k0002;SET k0002 y;SET a 1;DEL a;SET z 1;APPEND z 2";
    assert!(matches!(machine.apply(transaction(in_one_transaction, None)), Response::Replies(_)));
    assert_eq!(machine.call(&["SET", "k0003", "v", "PXAT", "2000"]), reply("+OK\r\n"));
    assert_eq!(machine.call(&["SET", "k0698", "v", "PXAT", "2000"]), reply("+OK\r\n"));
    assert_eq!(machine.apply_at(2_001, engine_command(&["HOUSEKEEPING"])), reply("_\r\n"), "both have expired");
    convert_all(&mut machine);
    let mirrored = standby_records(&machine);

    // The change is cancelled and begins again.
    assert_eq!(end(&mut machine, false), Response::Done);
    assert!(matches!(machine.apply(Command::Upgrade(upgrade.clone())), Response::EngineConverting(_)));
    convert_all(&mut machine);
    assert_eq!(standby_records(&machine), mirrored);
    switch(&mut machine, &upgrade);
    assert_eq!(machine.call(&["DBSIZE"]), reply(":698\r\n"));
}

#[test]
fn all_keys_can_be_deleted_during_a_conversion() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    // FLUSHALL refuses to remove more keys than these.
    for first in (0..15_000).step_by(500) {
        let keys: Vec<String> = (first..first + 500).map(|key| format!("k{key}")).collect();
        let words: Vec<&str> = ["MSET"].into_iter().chain(keys.iter().flat_map(|key| [key.as_str(), "v"])).collect();
        assert_eq!(machine.call(&words), reply("+OK\r\n"));
    }
    let upgrade = begin(&mut machine, outboard_embedded::KV, outboard_test_engines::CHAOS_2);
    (0..60).for_each(|_| step(&mut machine));
    assert!(!current(&machine).is_copied());
    assert_eq!(machine.call(&["FLUSHALL"]), reply("+OK\r\n"));
    convert_all(&mut machine);
    let left = standby_records(&machine);
    assert!(left.iter().all(|(.., value)| *value == [0; 8]), "only a count of zero is left: {left:?}");
    switch(&mut machine, &upgrade);
    assert_eq!(machine.call(&["DBSIZE"]), reply(":0\r\n"));
}

#[test]
fn two_operators_cannot_change_to_different_engines_at_once() {
    let (mut machine, upgrade) = converting(3);
    let begun = current(&machine).id;
    let other = machine.insert(outboard_embedded::REDB);
    assert_eq!(machine.apply(Command::EngineStage(other.clone())), Response::Done);
    machine.report_all_ready(&other);
    let refused = machine.apply(Command::Upgrade(Upgrade { to: other.digest, ..upgrade.clone() }));
    assert!(matches!(&refused, Response::UpgradeRefused(why) if why.contains("a change to chaos-2")), "{refused:?}");
    // The same request continues the change.
    let again = machine.apply(Command::Upgrade(upgrade));
    assert!(matches!(&again, Response::EngineConverting(progress) if progress.change == begun), "{again:?}");
}

#[test]
fn a_cluster_can_change_its_engine_five_times_and_return_five_times() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    for round in 0..5 {
        let upgrade = begin(&mut machine, outboard_embedded::KV, outboard_test_engines::CHAOS_2);
        switch(&mut machine, &upgrade);
        assert_eq!(machine.call(&["SET", &format!("k{round}"), "v"]), reply("+OK\r\n"));
        assert!(matches!(end(&mut machine, false), Response::Upgraded(_)));
        assert_eq!(machine.call(&["DBSIZE"]), Response::Reply(format!(":{}\r\n", round + 1).into()));
    }
    assert_eq!(machine.machine.state.control.changes.list().len(), 5);
}

#[test]
fn nodes_that_divide_a_conversion_into_different_batches_have_the_same_state() {
    let mut chains = Vec::new();
    for at_once in [true, false] {
        let (mut machine, upgrade) = converting(300);
        let change = current(&machine).id;
        for number in 0..30 {
            machine.push(1_000, Command::EngineConvertStep { change });
            machine.push(1_000, engine_command(&["SET", &format!("k{:04}", number * 10), "new"]));
            machine.push(1_000, engine_command(&["DEL", &format!("k{:04}", number * 10 + 5)]));
        }
        machine.push(1_000, nothing_lost(change));
        machine.push(1_000, Command::Upgrade(upgrade));
        machine.push(1_000, engine_command(&["SET", "trap", "v"]));
        while !machine.queue.is_empty() {
            machine.batch(if at_once { usize::MAX } else { 1 });
        }
        assert!(current(&machine).ended.is_some(), "the new engine has failed");
        chains.push(machine.chain());
    }
    assert_eq!(chains[0], chains[1]);
}

#[test]
fn a_transaction_whose_third_command_fails_on_the_new_engine_runs_on_the_old_one() {
    let (mut machine, upgrade) = converting(3);
    let watcher = machine.watch(&["k0000"], None);
    switch(&mut machine, &upgrade);
    let done = machine.apply(transaction("SET a 1;SET b 2;SET trap 3;GET trap", Some(watcher)));
    assert_eq!(done, replies(&["+OK\r\n", "+OK\r\n", "+OK\r\n", "$1\r\n3\r\n"]));
    assert_eq!(machine.call(&["DBSIZE"]), reply(":6\r\n"));
}

#[test]
fn a_retry_gets_the_first_reply_after_the_switch_and_after_the_way_back() {
    let (mut machine, upgrade) = converting(3);
    let session = machine.session();
    assert_eq!(machine.apply(once(session, 0, 0, &["APPEND", "n", "x"])), reply(":1\r\n"));
    switch(&mut machine, &upgrade);
    assert_eq!(machine.apply(once(session, 0, 0, &["APPEND", "n", "x"])), reply(":1\r\n"));
    assert_eq!(machine.apply(once(session, 1, 0, &["DEL", "n"])), reply(":1\r\n"));
    assert!(matches!(end(&mut machine, false), Response::Upgraded(_)));
    assert_eq!(machine.apply(once(session, 1, 0, &["DEL", "n"])), reply(":1\r\n"), "it was deleted only once");
}

#[test]
fn a_new_engine_with_a_cache_never_answers_from_before_a_write() {
    let mut machine = TestMachine::with_engine(outboard_test_engines::CHAOS_2);
    let from = machine.insert(outboard_test_engines::CHAOS_2);
    let to = machine.insert(outboard_test_engines::CHAOS_CACHE);
    assert_eq!(machine.apply(Command::EngineStage(to.clone())), Response::Done);
    machine.report_all_ready(&to);
    machine.machine.trial().set_tries_writes(true);
    let upgrade = Upgrade { from: from.digest, to: to.digest };
    for round in 0..3 {
        let value = |text: &str| Response::Reply(format!("${}\r\n{text}{round}\r\n", text.len() + 1).into());
        let set = |machine: &mut TestMachine, key: &str, text: &str| {
            assert_eq!(machine.call(&["SET", key, &format!("{text}{round}")]), reply("+OK\r\n"));
        };
        set(&mut machine, "a", "old");
        // During the trial, the new engine runs each command, and its writes are discarded.
        assert!(matches!(machine.apply(Command::EngineConvert(upgrade.clone())), Response::EngineConverting(_)));
        set(&mut machine, "a", "tried");
        set(&mut machine, "b", "tried");
        assert_eq!(machine.call(&["DEL", "b"]), reply(":1\r\n"));
        let change = current(&machine).id;
        let trial = machine.machine.trial().report(change, true).expect("the commands were tried");
        assert_eq!((trial.commands, trial.failed, trial.different), (3, 0, 0), "{trial:?}");
        assert!(matches!(machine.apply(Command::Upgrade(upgrade.clone())), Response::Upgraded(_)));
        assert_eq!(machine.call(&["GET", "a"]), value("tried"));
        assert_eq!(machine.call(&["GET", "b"]), reply("_\r\n"));
        set(&mut machine, "a", "new");
        // A transaction that fails leaves nothing in the cache.
        let failed = machine.apply(transaction("SET a lost;GET", None));
        assert!(matches!(failed, Response::Rejected(_)), "{failed:?}");
        assert_eq!(machine.call(&["GET", "a"]), value("new"));
        assert!(matches!(end(&mut machine, false), Response::Upgraded(_)));
        assert_eq!(machine.call(&["GET", "a"]), value("new"));
        assert_eq!(machine.call(&["DBSIZE"]), reply(":1\r\n"));
    }
}

/// If the old engine ran the commands again instead of getting converted records, its keys would
/// expire earlier than those that the clients have seen.
#[test]
fn keys_keep_the_expiry_that_a_new_engine_has_rounded_when_the_cluster_returns() {
    let (mut machine, upgrade) = converting(3);
    switch(&mut machine, &upgrade);
    assert_eq!(machine.call(&["PSETEX", "k", "1500", "v"]), reply("+OK\r\n"));
    assert!(matches!(end(&mut machine, false), Response::Upgraded(_)));
    assert_eq!(machine.call(&["PTTL", "k"]), reply(":2000\r\n"), "the new engine rounds to seconds");
    assert_eq!(machine.apply_at(3_000, engine_command(&["GET", "k"])), reply("$1\r\nv\r\n"));
    assert_eq!(machine.apply_at(3_001, engine_command(&["GET", "k"])), reply("_\r\n"));
}

#[test]
fn keys_that_expire_throughout_a_conversion_do_not_return() {
    const KEYS: u64 = 300;
    let expires_ms = |key: u64| 2_000 + key * 10;
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    for key in 0..KEYS {
        let command = ["SET", &format!("k{key:04}"), "v", "PXAT", &expires_ms(key).to_string()];
        assert_eq!(machine.call(&command), reply("+OK\r\n"));
    }
    assert_eq!(machine.call(&["SET", "stays", "v"]), reply("+OK\r\n"));
    let upgrade = begin(&mut machine, outboard_embedded::KV, outboard_embedded::REDB);
    let mut now_ms = 2_000;
    while !current(&machine).is_copied() {
        now_ms += 200;
        let change = current(&machine).id;
        assert_eq!(machine.apply_at(now_ms, Command::EngineConvertStep { change }), Response::Done);
        assert!(matches!(machine.apply_at(now_ms, engine_command(&["HOUSEKEEPING"])), Response::Reply(_)));
    }
    assert!((2_000..expires_ms(KEYS)).contains(&now_ms), "some keys expire later");
    switch(&mut machine, &upgrade);
    let check = |machine: &mut TestMachine| {
        // Each call removes some of the expired keys, and returns the same when none are left.
        let mut tidy = || machine.apply_at(now_ms, engine_command(&["HOUSEKEEPING"]));
        while tidy() != tidy() {}
        let left = (0..KEYS).filter(|key| expires_ms(*key) >= now_ms).count() + 1;
        assert_eq!(
            machine.apply_at(now_ms, engine_command(&["DBSIZE"])),
            Response::Reply(format!(":{left}\r\n").into())
        );
        for key in 0..KEYS {
            let value = machine.apply_at(now_ms, engine_command(&["GET", &format!("k{key:04}")]));
            assert_eq!(value == reply("_\r\n"), expires_ms(key) < now_ms, "{key}: {value:?}");
        }
    };
    check(&mut machine);
    assert!(matches!(end(&mut machine, false), Response::Upgraded(_)));
    check(&mut machine);
}

#[test]
fn a_watched_key_that_is_written_before_or_after_a_switch_breaks_the_transaction() {
    let (mut machine, upgrade) = converting(3);
    let [before, after, back, never] = ["k0000", "k0001", "k0002", "other"].map(|key| machine.watch(&[key], None));
    assert_eq!(machine.call(&["SET", "k0000", "new"]), reply("+OK\r\n"));
    switch(&mut machine, &upgrade);
    assert_eq!(machine.call(&["SET", "k0001", "new"]), reply("+OK\r\n"));
    assert!(matches!(end(&mut machine, false), Response::Upgraded(_)));
    assert_eq!(machine.call(&["SET", "k0002", "new"]), reply("+OK\r\n"));
    for watcher in [before, after, back] {
        assert_eq!(machine.apply(transaction("SET other 1", Some(watcher))), Response::WatchFailed);
    }
    assert_eq!(machine.apply(transaction("SET other 1", Some(never))), replies(&["+OK\r\n"]));
}

/// A follower that was down receives all steps at once.
#[test]
fn five_hundred_steps_of_a_conversion_are_applied_in_small_batches() {
    const RECORDS: u32 = 500 * 128;
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    // Commands would take too long. The new engine needs only this table of `kv`.
    let mut batch = outboard_store::Batch::new(machine.store.applied());
    for key in 0..RECORDS {
        batch.put(Table::engine(1, 0), format!("k{key:06}").as_bytes(), &b"\0v"[..]).expect("a short key");
    }
    machine.store.commit(batch).expect("memory");
    let upgrade = begin(&mut machine, outboard_embedded::KV, outboard_test_engines::CHAOS_2);
    let change = current(&machine).id;
    for _ in 0..RECORDS / 128 + 10 {
        machine.push(1_000, Command::EngineConvertStep { change });
    }
    let mut records = machine.store.records_estimate();
    while !machine.queue.is_empty() {
        machine.batch(4 << 20);
        let written =
            machine.store.records_estimate() - std::mem::replace(&mut records, machine.store.records_estimate());
        assert!(written <= 2_000, "one batch has written {written} records");
    }
    machine.apply(nothing_lost(change));
    assert!(matches!(machine.apply(Command::Upgrade(upgrade)), Response::Upgraded(_)));
    assert_eq!(machine.call(&["DBSIZE"]), Response::Reply(format!(":{RECORDS}\r\n").into()));
}

#[test]
fn removing_an_engine_makes_room_for_another_one() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    let active = machine.insert(outboard_embedded::KV);
    let digest = |number| outboard_wire::command::Digest([number; 32]);
    let stage = |number| Command::EngineStage(EngineRecord { digest: digest(number), ..active.clone() });
    (1..=255).for_each(|number| assert_eq!(machine.apply(stage(number)), Response::Done));
    assert!(matches!(machine.apply(stage(0)), Response::Invalid(why) if why.contains("engine remove")));
    assert!(matches!(machine.apply(Command::EngineRemove(active.digest)), Response::Invalid(_)));
    assert_eq!(machine.apply(Command::EngineRemove(digest(7))), Response::Done);
    assert_eq!(machine.apply(stage(0)), Response::Done);
}
