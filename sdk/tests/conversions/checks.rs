//! Correct conversions pass the checks, and each ordinary mistake is found with its record.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Converted, Engine, Record, Result, Store, Table, command, indexed};

use super::engine;

const TYPED: Table<String> = Table::new(1);
const BOTH: &[u32] = &[1, indexed(2)];

fn copy(record: Record, converted: &mut Converted) -> Result<()> {
    converted.put(record.table, record.key, record.value);
    Ok(())
}

fn only_table_0(record: Record, converted: &mut Converted) -> Result<()> {
    if record.table == 0 { copy(record, converted) } else { Ok(()) }
}

fn reverse(mut record: Record, converted: &mut Converted) -> Result<()> {
    record.value.reverse();
    copy(record, converted)
}

fn shorten(mut record: Record, converted: &mut Converted) -> Result<()> {
    record.value.truncate(1);
    copy(record, converted)
}

fn copy_and_index(record: Record, converted: &mut Converted) -> Result<()> {
    converted.put(5, record.value.clone(), record.key.clone());
    copy(record, converted)
}

fn refuse(_: Record, _: &mut Converted) -> Result<()> {
    Err("ERR no room".into())
}

engine!(old, "t/1");

/// The old engine with a record in each of three tables.
fn filled() -> TestEngine {
    let mut engine = TestEngine::new(&old::ENGINE);
    write(&mut engine, "PUT 0 a xy; PUT 1 b uv; PUT 2147483650 c st");
    engine
}

fn write(engine: &mut TestEngine, lines: &str) {
    lines.split("; ").for_each(|line| assert_eq!(engine.run(line), "OK"));
}

fn upgraded(new: &'static Engine) -> TestEngine {
    let mut engine = filled();
    engine.upgrade(new);
    engine
}

fn records(engine: &TestEngine) -> String {
    let show = |(table, key, value): (u32, &[u8], &[u8])| {
        format!("{}:{}={}", table & 0xff, key.escape_ascii(), value.escape_ascii())
    };
    engine.tables().records().map(show).collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_panics<T>(expected: &str, run: impl FnOnce() -> T) {
    let panic = catch_unwind(AssertUnwindSafe(run)).err().expect("a check fails");
    let message = panic.downcast_ref::<String>().expect("the panic has a message");
    assert!(message.contains(expected), "{message}");
}

#[test]
fn tables_without_a_rule_are_copied_in_both_directions() {
    engine!(new, "t/2", "t/1" => { forward: { TYPED => reverse }, back: { 1 => reverse } });
    let mut engine = upgraded(&new::ENGINE);
    assert_eq!(records(&engine), "0:a=xy 1:b=vu 2:c=st");
    write(&mut engine, "PUT 1 d 12; DEL 0 a; PUT 9 new kept");
    engine.rollback();
    assert_eq!(records(&engine), "1:b=uv 1:d=21 9:new=kept 2:c=st");
}

#[test]
fn a_function_for_all_other_tables_sees_only_those() {
    engine!(new, "t/2", "t/1" => { forward: { 0 => copied, indexed(2) => dropped, _ => reverse } });
    assert_eq!(records(&upgraded(&new::ENGINE)), "0:a=xy 1:b=vu");
}

#[test]
fn an_ignored_table_must_be_declared() {
    engine!(forward, "t/2", "t/1" => (only_table_0, copy));
    engine!(back, "t/2", "t/1" => (copy, only_table_0));
    engine!(one_way, "t/2", "t/1" => (only_table_0));
    for new in [&forward::ENGINE, &back::ENGINE, &one_way::ENGINE] {
        assert_panics("the record \"b\" of table 1 is lost", || upgraded(new));
    }
    engine!(one_of_two, "t/2", "t/1" => { forward: { TYPED => dropped, _ => only_table_0 }, back: {} });
    assert_panics("the record \"c\" of table indexed(2) is lost", || upgraded(&one_of_two::ENGINE));
    engine!(both, "t/2", "t/1" => { forward: { BOTH => dropped, _ => only_table_0 }, back: {} });
    assert_eq!(records(&upgraded(&both::ENGINE)), "0:a=xy");
}

#[test]
fn a_rebuilt_table_must_come_back_if_there_is_a_way_back() {
    engine!(one_way, "t/2", "t/1" => { forward: { [TYPED, indexed(2)] => rebuilt } });
    assert_eq!(records(&upgraded(&one_way::ENGINE)), "0:a=xy");
    engine!(forgets, "t/2", "t/1" => { forward: { 1 => rebuilt }, back: {} });
    assert_panics("the record \"b\" of table 1 is lost", || upgraded(&forgets::ENGINE));
    engine!(rebuilds, "t/2", "t/1" => { forward: { 5 => rebuilt }, back: { 0 => copy_and_index } });
    let mut engine = filled();
    write(&mut engine, "PUT 5 xy a");
    engine.upgrade(&rebuilds::ENGINE);
    write(&mut engine, "PUT 0 a z");
    engine.rollback();
    assert_eq!(records(&engine), "0:a=z 1:b=uv 5:z=a 2:c=st");
}

#[test]
fn a_rebuilt_counter_that_is_0_need_not_come_back() {
    engine!(new, "t/2", "t/1" => { forward: { 7 => rebuilt }, back: { 7 => rebuilt } });
    let zero = r#"PUT 7 count "\x00\x00\x00\x00\x00\x00\x00\x00""#;
    let mut engine = filled();
    write(&mut engine, zero);
    engine.upgrade(&new::ENGINE);
    write(&mut engine, zero);
    engine.rollback();
    assert_eq!(engine.tables().len(7), 1);
}

#[test]
fn only_an_altered_table_may_come_back_with_other_values() {
    engine!(silent, "t/2", "t/1" => { forward: { 0 => shorten }, back: {} });
    assert_panics("the record \"a\" of table 0 is \"x\" instead of \"xy\"", || upgraded(&silent::ENGINE));
    engine!(loses, "t/2", "t/1" => { forward: { 1 => altered(only_table_0) }, back: {} });
    assert_panics("the record \"b\" of table 1 is lost", || upgraded(&loses::ENGINE));
    engine!(declares, "t/2", "t/1" => { forward: { 0 => altered(shorten), 1 => dropped(only_table_0) }, back: {} });
    let mut engine = upgraded(&declares::ENGINE);
    write(&mut engine, "PUT 0 d 1");
    engine.rollback();
    assert_eq!(records(&engine), "0:a=xy 0:d=1 1:b=uv 2:c=st");
}

#[test]
fn a_new_index_needs_a_rule_for_the_way_back() {
    engine!(silent, "t/2", "t/1" => { forward: { 0 => copy_and_index }, back: {} });
    assert_panics("the record \"xy\" of table 5 is additional", || upgraded(&silent::ENGINE));
    engine!(declares, "t/2", "t/1" => { forward: { 0 => copy_and_index }, back: { 5 => rebuilt } });
    let mut engine = upgraded(&declares::ENGINE);
    assert_eq!(records(&engine), "0:a=xy 1:b=uv 5:xy=a 2:c=st");
    engine.rollback();
    assert_eq!(records(&engine), records(&filled()));
}

#[test]
fn an_error_on_the_way_back_names_its_record() {
    engine!(new, "t/2", "t/1" => { forward: {}, back: { [1, 7] => refuse } });
    assert_panics("\"b\" of table 1 cannot be converted from t/2 to t/1: ERR no room", || upgraded(&new::ENGINE));
    let mut engine = TestEngine::new(&old::ENGINE);
    engine.upgrade(&new::ENGINE);
    write(&mut engine, "PUT 7 d 1");
    assert_panics("a rollback is not possible: the record \"d\" of table 7", || engine.rollback());
}

#[test]
fn a_rollback_gives_up_later_records_only_if_that_is_declared() {
    engine!(silent, "t/2", "t/1" => { forward: {}, back: { 7 => only_table_0 } });
    let mut engine = upgraded(&silent::ENGINE);
    write(&mut engine, "PUT 7 d 1");
    assert_panics("the record \"d\" of table 7 is lost", || engine.rollback());
    engine!(declares, "t/2", "t/1" => { forward: {}, back: { 7 => dropped, 8 => shorten } });
    let mut engine = upgraded(&declares::ENGINE);
    write(&mut engine, "PUT 7 d 1; PUT 8 e 12");
    engine.rollback();
    assert_eq!(records(&engine), "0:a=xy 1:b=uv 8:e=1 2:c=st");
}

#[test]
fn a_rollback_finds_swapped_fields_in_later_records() {
    engine!(new, "t/2", "t/1" => { forward: {}, back: { 7 => reverse } });
    let mut engine = upgraded(&new::ENGINE);
    write(&mut engine, "PUT 7 d 12");
    assert_panics("the record \"d\" of table 7 is \"12\" instead of \"21\"", || engine.rollback());
}

#[test]
fn the_helper_tables_of_kv_need_no_declaration() {
    engine!(kv, "kv/1");
    engine!(new, "t/2", "kv/1" => (only_table_0, copy));
    let upgrade = |lines| {
        let mut engine = TestEngine::new(&kv::ENGINE);
        write(&mut engine, lines);
        engine.upgrade(&new::ENGINE);
    };
    upgrade(r#"PUT 1 "" "\x00\x00\x00\x00\x00\x00\x00\x00"; PUT 2 stale ""; PUT 4 "" swept"#);
    assert_panics("of table 1 is lost", || upgrade(r#"PUT 1 "" "\x01\x00\x00\x00\x00\x00\x00\x00""#));
    assert_panics("of table 3 is lost", || upgrade("PUT 3 order 1"));
}

static CALLS: AtomicU64 = AtomicU64::new(0);

/// REPLY -- returns a number from the engine's memory.
#[command(write)]
fn reply(_store: &mut Store) -> Result<u64> {
    Ok(CALLS.fetch_add(1, Ordering::Relaxed))
}

/// ORDER -- stores the order of a `HashSet`.
#[command(write)]
#[allow(clippy::disallowed_types, reason = "this is the mistake")]
fn order(store: &mut Store) -> Result<()> {
    store.put(3, b"order", &(0..=255).collect::<std::collections::HashSet<u8>>().into_iter().collect::<Vec<_>>());
    Ok(())
}

#[test]
fn a_write_must_not_depend_on_memory_unless_the_engine_has_caches() {
    mod new {
        use super::{order, reply};
        outboard_sdk::engine! { name: "new", version: "0.1.0", layout: "t/1", commands: [reply, order] }
    }
    mod caches {
        use super::reply;
        outboard_sdk::engine! { name: "caches", version: "0.1.0", layout: "t/1", caches: true, commands: [reply] }
    }
    assert_eq!(upgraded(&caches::ENGINE).run("REPLY"), "(integer) 0");
    assert_panics("replied first (integer) 1 and then (integer) 2", || upgraded(&new::ENGINE).run("REPLY"));
    assert_panics("wrote the record \"order\" of table 3 differently", || upgraded(&new::ENGINE).run("ORDER"));
}

#[test]
fn an_altered_table_does_not_hide_swapped_fields() {
    engine!(swaps, "t/2", "t/1" => { forward: { 0 => altered(copy) }, back: { 0 => reverse } });
    assert_panics("after a second conversion from t/1 to t/2 and back", || upgraded(&swaps::ENGINE));
    let mut engine = TestEngine::new(&old::ENGINE);
    engine.upgrade(&swaps::ENGINE);
    write(&mut engine, "PUT 0 a xy");
    assert_panics("a rollback is not possible", || engine.rollback());
}
