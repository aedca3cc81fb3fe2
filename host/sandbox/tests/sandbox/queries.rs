//! Commands that read: on views, with limits of time and fuel.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use crate::common::component_builder::{ANSWER, ComponentBuilder};
use crate::common::{admitted, at, call, limits, reply, sandbox, transaction, words};
use bytes::Bytes;
use outboard_sandbox::{Applier, Failure, Limits, NodeFault, Outcome, Querier, Sandbox};
use outboard_store::{DiskStore, MemoryStore, Options, Store, StoreError, Table, Transaction, View};

const TABLES: &str = r#"
    (import "outboard:engine/tables@0.1.0" "put" (func $put (param i32 i32 i32 i32 i32)))
    (import "outboard:engine/tables@0.1.0" "get" (func $get (param i32 i32 i32 i32)))
    (import "outboard:engine/tables@0.1.0" "delete" (func $delete (param i32 i32 i32) (result i32)))"#;
const OK: &str = "(call $ok (i32.const 64) (i32.const 5))";
/// Replies with the number in `$seen`.
const SEEN: &str = "(i32.store8 (i32.const 100) (i32.const 0x3a))
    (i32.store8 (i32.const 101) (i32.add (i32.const 0x30) (global.get $seen)))
    (i32.store16 (i32.const 102) (i32.const 0x0a0d)) (call $ok (i32.const 100) (i32.const 4))";
/// Looks up a key and stores in `$seen` whether it exists.
const LOOK: &str = "(call $get (i32.const 0) (i32.const 64) (i32.const 1) (i32.const 16))
    (global.set $seen (i32.load8_u (i32.const 16)))";

fn querier(sandbox: &Sandbox, builder: &ComponentBuilder) -> Querier {
    Querier::new(sandbox, admitted(sandbox, &builder.build()), 1)
}

fn with_query(query: &str) -> ComponentBuilder {
    assert_eq!(ANSWER, 16);
    let fields = "(global $seen (mut i32) (i32.const 0))".into();
    ComponentBuilder { query: query.into(), imports: TABLES.into(), fields, ..ComponentBuilder::default() }
}

/// Two views: one of empty tables, and one with the key that [`LOOK`] looks up.
fn views() -> (Arc<dyn View>, Arc<dyn View>) {
    let store = MemoryStore::new();
    let before = store.view();
    let mut txn = Transaction::new(before.clone());
    txn.put(Table::engine(1, 0), b"+", Bytes::new()).expect("a short key");
    txn.commit_command();
    store.commit(txn.into_batch(1)).expect("memory takes it");
    (before, store.view())
}

fn assert_sees_each_view(querier: &mut Querier) {
    let (before, after) = views();
    for _ in 0..2 {
        assert_eq!(querier.query(before.clone(), call("ASK")).expect("it runs"), reply(":0\r\n"));
        assert_eq!(querier.query(after.clone(), call("ASK")).expect("it runs"), reply(":1\r\n"));
    }
}

#[test]
fn a_query_sees_the_view_that_it_is_given() {
    let sandbox = sandbox();
    let mut querier = querier(&sandbox, &with_query(&format!("{LOOK} {SEEN}")));
    assert_sees_each_view(&mut querier);
}

#[test]
fn an_endless_query_ends_after_its_processor_time_and_the_next_one_runs() {
    let sandbox = outboard_test_engines::sandbox_with(Limits { query_timeout: Duration::from_millis(30), ..limits() });
    // Loops forever if the command has an argument.
    let spin = format!("(if (i32.gt_u (local.get 4) (i32.const 1)) (then (loop (br 0)))) {OK}");
    let mut querier = querier(&sandbox, &with_query(&spin));
    let view = views().0;
    for _ in 0..2 {
        let outcome = querier.query(view.clone(), call("ASK forever")).unwrap();
        assert_eq!(outcome, Outcome::Failed(Failure::TimedOut));
        let limit = Duration::from_millis(30);
        assert_eq!(querier.query_within(view.clone(), call("ASK forever"), limit).unwrap(), None);
        assert_eq!(querier.query(view.clone(), call("ASK")).unwrap(), reply("+OK\r\n"));
    }
}

#[test]
fn a_query_is_stopped_when_its_client_no_longer_waits() {
    let sandbox = sandbox();
    let mut querier = querier(&sandbox, &with_query("(loop (br 0)) unreachable"));
    let asked = Arc::new(AtomicUsize::new(0));
    let count = asked.clone();
    let wanted = move || count.fetch_add(1, Ordering::Relaxed) < 3;
    let outcome = querier.query_while(views().0, call("ASK"), wanted).unwrap();
    assert_eq!(outcome, Outcome::Failed(Failure::TimedOut));
    assert_eq!(asked.load(Ordering::Relaxed), 4);
}

#[test]
fn a_query_with_much_memory_gives_way_to_such_a_write_and_begins_again() {
    let limits = Limits { memory_bytes_max: 64 << 20, query_timeout: Duration::from_secs(60), ..limits() };
    let sandbox = outboard_test_engines::sandbox_with(limits);
    let grow = "(drop (memory.grow (i32.const 800)))";
    let builder =
        ComponentBuilder { apply: format!("{grow} {OK}"), ..with_query(&format!("{grow} (loop (br 0)) unreachable")) };
    let component = admitted(&sandbox, &builder.build());
    let (checks, has_written) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
    let (count, flag) = (checks.clone(), has_written.clone());
    let wanted = move || {
        count.fetch_add(1, Ordering::Relaxed);
        !flag.load(Ordering::Relaxed)
    };
    let (mut querier, mut applier) =
        (Querier::new(&sandbox, component.clone(), 1), Applier::new(&sandbox, component, 1));
    std::thread::scope(|threads| {
        let query = threads.spawn(|| querier.query_while(views().0, call("ASK"), wanted));
        let await_checks = || {
            let enough = checks.load(Ordering::Relaxed) + 2;
            while checks.load(Ordering::Relaxed) < enough {
                assert!(!query.is_finished(), "the query has ended");
                std::thread::yield_now();
            }
        };
        await_checks();
        assert_eq!(applier.apply(&mut transaction(), at(1), &words("DO")).unwrap(), reply("+OK\r\n"));
        await_checks();
        has_written.store(true, Ordering::Relaxed);
    });
}

#[test]
fn try_query_returns_no_outcome_if_the_query_needs_more_fuel() {
    let sandbox = sandbox();
    let spin = format!("(if (i32.gt_u (local.get 4) (i32.const 1)) (then (loop (br 0)))) {OK}");
    let mut querier = querier(&sandbox, &with_query(&spin));
    let view = views().0;
    for _ in 0..2 {
        assert_eq!(querier.try_query(view.clone(), call("ASK forever"), 100_000).unwrap(), None);
        assert_eq!(querier.try_query(view.clone(), call("ASK"), 100_000).unwrap(), Some(reply("+OK\r\n")));
    }
}

/// Without this limit, a short read could have to fill a whole cache first.
#[test]
fn the_fuel_limit_of_try_query_includes_filling_caches() {
    let sandbox = sandbox();
    let fill = "(loop (global.set $seen (i32.add (global.get $seen) (i32.const 1)))
        (br_if 0 (i32.lt_u (global.get $seen) (i32.const 100000))))";
    let mut builder = ComponentBuilder { open: fill.into(), ..with_query(OK) };
    builder.manifest.caches = true;
    let mut querier = querier(&sandbox, &builder);
    assert_eq!(querier.try_query(views().0, call("ASK"), 100_000).unwrap(), None);
    assert_eq!(querier.query(views().0, call("ASK")).unwrap(), reply("+OK\r\n"));
}

#[test]
fn a_query_may_use_more_fuel_than_a_command() {
    let sandbox = outboard_test_engines::sandbox_with(Limits { apply_fuel: 1_000_000, ..limits() });
    let loops = format!(
        "(loop (br_if 0 (i32.lt_u (local.tee $n (i32.add (local.get $n) (i32.const 1))) (i32.const 2000000)))) {OK}"
    );
    let mut builder = with_query(&loops);
    builder.apply = loops;
    assert_eq!(querier(&sandbox, &builder).query(views().0, call("ASK")).unwrap(), reply("+OK\r\n"));
    let mut applier = outboard_sandbox::Applier::new(&sandbox, admitted(&sandbox, &builder.build()), 1);
    let outcome = applier.apply(&mut Transaction::new(views().0), at(1), &words("DO")).unwrap();
    assert_eq!(outcome, Outcome::Failed(Failure::OutOfFuel));
}

#[test]
fn a_query_that_writes_fails() {
    for write in [
        "(call $put (i32.const 0) (i32.const 64) (i32.const 1) (i32.const 64) (i32.const 1))",
        "(drop (call $delete (i32.const 0) (i32.const 64) (i32.const 1)))",
    ] {
        let sandbox = sandbox();
        let mut querier = querier(&sandbox, &with_query(&format!("{write} {OK}")));
        let (_, after) = views();
        let outcome = querier.query(after.clone(), call("ASK")).unwrap();
        assert_eq!(outcome, Outcome::Failed(Failure::ReadOnly));
        assert!(after.get(Table::engine(1, 0), b"+").unwrap().is_some());
    }
}

#[test]
fn a_query_that_breaks_fails_and_the_next_one_runs() {
    let sandbox = sandbox();
    let mut querier =
        querier(&sandbox, &with_query(&format!("(if (i32.gt_u (local.get 4) (i32.const 1)) (then unreachable)) {OK}")));
    for _ in 0..3 {
        let outcome = querier.query(views().0, call("ASK badly")).unwrap();
        assert_eq!(outcome, Outcome::Failed(Failure::Trapped));
        assert_eq!(querier.query(views().0, call("ASK")).unwrap(), reply("+OK\r\n"));
    }
}

#[test]
fn a_query_that_only_breaks_on_a_used_instance_runs_on_a_fresh_one() {
    let sandbox = sandbox();
    let once = format!("(if (global.get $seen) (then unreachable)) (global.set $seen (i32.const 1)) {OK}");
    let mut querier = querier(&sandbox, &with_query(&once));
    for _ in 0..3 {
        assert_eq!(querier.query(views().0, call("ASK")).unwrap(), reply("+OK\r\n"));
    }
}

#[test]
fn a_cache_that_was_filled_from_one_view_is_never_shown_on_another() {
    let sandbox = sandbox();
    let mut builder = ComponentBuilder { open: LOOK.into(), ..with_query(SEEN) };
    builder.manifest.caches = true;
    let mut querier = querier(&sandbox, &builder);
    assert_sees_each_view(&mut querier);
}

#[test]
fn watching_a_query_hardly_changes_its_fuel_and_ends_with_it() {
    // Each turn spins, asks for memory and calls the host. Together they need several portions.
    let turns = "(i32.store (i32.const 200) (i32.const 0)) (loop $turn
        (loop (i32.store (i32.const 200) (i32.add (i32.load (i32.const 200)) (i32.const 1)))
            (br_if 0 (i32.rem_u (i32.load (i32.const 200)) (i32.const 10000))))
        (drop (memory.grow (i32.const 0)))";
    let again = "(br_if $turn (i32.lt_u (i32.load (i32.const 200)) (i32.const 6000000))))";
    let sandbox = sandbox();
    let mut querier = querier(&sandbox, &with_query(&format!("{turns} {LOOK} {again} {OK}")));
    let (view, is_wanted) = (views().0, Arc::new(AtomicBool::new(true)));
    let flag = is_wanted.clone();
    let watched = querier.query_while(view.clone(), call("ASK"), move || flag.load(Ordering::Relaxed));
    assert_eq!(watched.unwrap(), reply("+OK\r\n"));
    let fuel = querier.fuel_spent();
    is_wanted.store(false, Ordering::Relaxed);
    assert_eq!(querier.try_query(view, call("ASK"), 2 * fuel).unwrap(), Some(reply("+OK\r\n")));
    assert!(fuel > 50_000_000 && fuel.abs_diff(querier.fuel_spent()) < 1_000, "{fuel}, {}", querier.fuel_spent());
}

#[test]
fn an_endless_dry_run_ends_with_its_fuel_or_when_it_is_cancelled() {
    let sandbox = outboard_test_engines::sandbox_with(Limits { apply_fuel: 100_000_000, ..limits() });
    let endless = ComponentBuilder { apply: format!("(loop (br 0)) {OK}"), ..ComponentBuilder::default() };
    let mut applier = Applier::new(&sandbox, admitted(&sandbox, &endless.build()), 1);
    for (is_cancelled, failure) in [(true, Failure::TimedOut), (false, Failure::OutOfFuel)] {
        applier.cancel_on(Arc::new(AtomicBool::new(is_cancelled)));
        let outcome = applier.apply(&mut Transaction::new(views().0), at(1), &words("DO")).unwrap();
        assert_eq!((outcome, applier.fuel_spent() < 100_000_000), (Outcome::Failed(failure), is_cancelled));
    }
}

#[test]
fn a_query_that_must_not_wait_for_a_disk_ends_before_it_writes_a_log_line() {
    let (sandbox, folder) = (sandbox(), tempfile::tempdir().expect("a directory"));
    let mut querier = Querier::new(&sandbox, admitted(&sandbox, outboard_test_engines::CHAOS), 1);
    let store = DiskStore::open(folder.path(), Options::default()).expect("opens");
    let in_memory = store.view().in_memory().expect("a store on disk has such a view");
    let mut log = |view, lines| querier.query(view, call(&format!("LOGSPAMQ {lines} 10")));
    assert_eq!(log(in_memory.clone(), 0).expect("it runs"), reply("+OK\r\n"));
    let refused = log(in_memory, 1);
    assert!(matches!(refused, Err(NodeFault::Store(StoreError::NotInMemory))), "{refused:?}");
    assert_eq!(log(store.view(), 1).expect("it runs"), reply("+OK\r\n"));
}
