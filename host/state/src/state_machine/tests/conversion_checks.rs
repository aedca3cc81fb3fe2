//! The checks of conversions: of all records, and of the writes of each entry.

use super::engine_changes::{begin, convert_all, current, end, switch};
use super::*;
use crate::conversion::census::{self, Unchecked};
use crate::conversion::scratch::Scratch;
use outboard_embedded::{KV, REDB, REDIS};
use outboard_test_engines::{CHAOS_2, misbehaving};
use outboard_wire::conversion_check::{ConversionChecks, LossKind, Losses, TableName};

fn checks(machine: &TestMachine) -> ConversionChecks {
    machine.machine.state.control.changes.checks(current(machine).id).expect("the records were checked").clone()
}

fn kinds(losses: &Losses) -> Vec<(u32, LossKind, u64)> {
    losses.tables.iter().map(|(table, loss)| (table.0, loss.kind, loss.records)).collect()
}

/// A machine with 300 keys and these further ones, whose conversion is complete and checked.
fn checked(engine: &[u8], pairs: &[[&str; 2]]) -> (TestMachine, Upgrade) {
    let mut machine = TestMachine::with_engine(KV);
    (0..300).for_each(|key| drop(machine.call(&["SET", &format!("k{key}"), "v"])));
    pairs.iter().for_each(|[key, value]| drop(machine.call(&["SET", key, value])));
    let upgrade = begin(&mut machine, KV, engine);
    convert_all(&mut machine);
    (machine, upgrade)
}

#[test]
fn the_switch_waits_until_a_leader_has_checked_all_records() {
    let mut machine = TestMachine::with_engine(KV);
    let upgrade = begin(&mut machine, KV, CHAOS_2);
    while !current(&machine).is_copied() {
        machine.apply(Command::EngineConvertStep { change: current(&machine).id });
    }
    assert!(matches!(machine.apply(Command::Upgrade(upgrade.clone())), Response::EngineConverting(_)));
    switch(&mut machine, &upgrade);
}

#[test]
fn the_check_counts_exactly_the_records_that_would_be_lost() {
    let (machine, _) = checked(&misbehaving(b"swaps."), &[["a", "xy"], ["b", "yy"], ["c", "yx"]]);
    assert_eq!(kinds(&checks(&machine).switch), [(0, LossKind::Changed, 2)]);
    let census = checks(&machine).census.expect("a census");
    assert_eq!((census.old[&TableName(0)], census.new[&TableName(1 << 31)]), (303, 303));

    let (machine, _) = checked(CHAOS_2, &[["a", "modern"], ["k150", "modern too"]]);
    let losses = checks(&machine).switch;
    assert_eq!(kinds(&losses), [(0, LossKind::Missing, 2), (1, LossKind::Changed, 1), (3, LossKind::Missing, 2)]);
    assert!(losses.refusal().expect("a loss").contains("kv/1 cannot hold a modern value"));
}

#[test]
fn a_write_after_the_check_that_would_be_lost_cancels_the_change_at_the_switch() {
    let (mut machine, upgrade) = checked(&misbehaving(b"forget"), &[]);
    assert_eq!(machine.call(&["RENAME", "k7", "late"]), reply("+OK\r\n"));
    machine.reopen();
    let refused = machine.apply(Command::Upgrade(upgrade));
    assert!(matches!(&refused, Response::UpgradeRefused(why) if why.contains("\"late\" of table 0")), "{refused:?}");
    assert!(current(&machine).ended.is_some());
}

#[test]
fn giving_up_a_table_for_the_switch_gives_up_nothing_for_the_way_back() {
    let (mut machine, upgrade) = checked(&misbehaving(b"forget"), &[["late", "v"]]);
    let allow = |machine: &mut TestMachine, is_rollback| {
        let tables = [0, 1, 3, 1 << 31].map(TableName).to_vec();
        machine.apply(Command::EngineAllowLoss { change: current(machine).id, is_rollback, tables })
    };
    assert!(matches!(allow(&mut machine, true), Response::UpgradeRefused(_)), "the switch comes first");
    assert_eq!(allow(&mut machine, false), Response::Done);
    switch(&mut machine, &upgrade);
    machine.call(&["SET", "later", "v"]);
    assert!(matches!(end(&mut machine, false), Response::UpgradeRefused(why) if why.contains("\"later\"")));
    assert_eq!(allow(&mut machine, true), Response::Done);
    assert!(matches!(end(&mut machine, false), Response::Upgraded(_)));
}

#[test]
fn random_commands_on_the_shipped_engines_never_look_like_a_loss() {
    let mut random = SplitMix64::new(1);
    let mut time_ms = 1_000;
    let mut write = |machine: &mut TestMachine, count| {
        for _ in 0..count {
            time_ms += random.number() % 20;
            let [key, other] = [(); 2].map(|()| format!("k{}", random.number() % 6));
            let expiry = (time_ms + random.number() % 200).next_multiple_of(100).to_string();
            let commands: [&[&str]; 10] = [
                &["SET", &key, "1"],
                &["SET", &key, "2", "PXAT", &expiry],
                &["PEXPIREAT", &key, &expiry],
                &["PERSIST", &key],
                &["INCR", &key],
                &["RENAME", &key, &other],
                &["COPY", &key, &other, "REPLACE"],
                &["DEL", &key, &other],
                &["HOUSEKEEPING"],
                if random.number().is_multiple_of(8) { &["FLUSHALL"] } else { &["GETDEL", &other] },
            ];
            machine.apply_at(time_ms, engine_command(commands[random.number() as usize % commands.len()]));
        }
    };
    let mut machine = TestMachine::with_engine(KV);
    for (from, to) in [(KV, REDIS), (REDIS, KV), (KV, REDB), (REDB, REDIS), (REDIS, KV)] {
        write(&mut machine, 100);
        let upgrade = begin(&mut machine, from, to);
        convert_all(&mut machine);
        write(&mut machine, 500);
        assert_eq!(checks(&machine).switch, Losses::default());
        switch(&mut machine, &upgrade);
        write(&mut machine, 500);
        assert_eq!(checks(&machine).rollback, Losses::default());
        assert_eq!(current(&machine).no_way_back.is_some(), from == REDB, "{:?}", current(&machine).no_way_back);
    }
}

#[test]
fn without_a_conversion_back_each_record_must_produce_something() {
    let mut machine = TestMachine::with_engine(REDB);
    for key in ["early", "late"] {
        machine.call(&["SET", key, "v", "EX", "100"]);
    }
    let upgrade = begin(&mut machine, REDB, &misbehaving(b"sieves"));
    convert_all(&mut machine);
    assert!(!checks(&machine).census.expect("a census").is_round_trip);
    machine.call(&["MSET", "later", "v", "other", "v"]);
    assert_eq!(kinds(&checks(&machine).switch), [(0, LossKind::NotConverted, 2)]);
    assert!(matches!(machine.apply(Command::Upgrade(upgrade)), Response::UpgradeRefused(_)));
}

#[test]
#[ignore = "slow"]
fn a_conversion_back_that_loops_ends_the_change_at_the_first_record() {
    let (mut machine, _) = checked(&misbehaving(b"whirls"), &[]);
    assert_eq!(machine.call(&["SET", "late", "v"]), reply("+OK\r\n"));
    assert!(current(&machine).ended.expect("no further write is delayed").reason.contains("has used up all fuel"));

    begin(&mut machine, KV, &misbehaving(b"whirls"));
    while !current(&machine).is_copied() {
        machine.apply(Command::EngineConvertStep { change: current(&machine).id });
    }
    let (change, view) = (current(&machine), machine.store.view());
    let checked = census::check(machine.machine.component_store(), &Scratch::Memory, &change, &view, &mut |_| true);
    assert!(matches!(&checked, Err(Unchecked::Failed(why)) if why.contains("\"late\"")), "{checked:?}");
}

#[test]
fn an_error_on_the_way_back_is_blamed_on_its_record_and_counted_once() {
    let (mut machine, _) = checked(CHAOS_2, &[]);
    for value in ["modern", "modern again"] {
        machine.call(&["MSET", "a", value, "b", "v"]);
    }
    assert_eq!(kinds(&checks(&machine).switch), [(0, LossKind::Missing, 1)]);
}
