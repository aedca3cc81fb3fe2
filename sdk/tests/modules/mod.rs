//! Engines that consist of a base and a list of modules.

pub(crate) mod engines;
mod model;
mod settings;

use engines::*;
use outboard_sdk::guest::ExportedEngine;
use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

mod with_own {
    use outboard_sdk::{Counter, Result, Store, command};

    outboard_sdk::engine! {
        name: "app", version: "0.1.0", extends: super::base::ENGINE, modules: [super::b::MODULE, super::a::MODULE],
        tables: { IDS: Counter = 0 }, commands: [next],
    }

    /// NEXT -- an id, which `a` counts.
    #[command(write)]
    fn next(store: &mut Store) -> Result<u64> {
        super::a::ENGINE.call::<u64>(store, ("A.ADD", "ids"))?;
        Ok(IDS.next(store))
    }
}

#[test]
fn the_layout_has_a_part_for_each_module_in_one_order() {
    assert_eq!(l000::ENGINE.layout.to_string(), "base/1");
    assert_eq!(a2::ENGINE.layout.to_string(), "base/1+a/2");
    assert_eq!(all::ENGINE.layout.to_string(), "base/1+a/1+b/1+c/1+reader/1");
    assert_eq!(reordered::ENGINE.layout, all::ENGINE.layout);
    assert_eq!(with_own::ENGINE.layout.to_string(), "base/1+a/1+b/1+app/1");
    assert_eq!(many::ENGINE.layout.to_string().split('+').count(), 23);
    assert_eq!((b2::MODULE.name(), b2::MODULE.version()), ("b", "1.2.3"));
}

#[test]
fn each_module_has_its_own_tables_and_timers() {
    let script = "
        SET k 5   => OK
        A.ADD k   => (integer) 1
        A.ADD k   => (integer) 2
        B.ADD k   => (integer) 1
        C.COUNT k => (integer) 0
        GET k     => (integer) 5
        A.LATER k => OK
        B.LATER k => OK
    ";
    let mut engine = run_script(&all::ENGINE, script);
    engine.sleep_ms(1_000);
    continue_script(&mut engine, "A.COUNT k => (integer) 3\nB.COUNT k => (integer) 2\nC.COUNT k => (integer) 0");
    run_script(&with_own::ENGINE, "A.ADD ids => (integer) 1\nNEXT => (integer) 1\nA.COUNT ids => (integer) 2");
}

#[test]
fn housekeeping_runs_in_one_module_or_in_all() {
    assert_eq!(<all::ENGINE>::HOUSEKEEPERS, 0b01110);
    let script = "
        HOUSEKEEPING-PART 3     => (integer) 9000000000003
        HOUSEKEEPING-PART-DUE 1 => (integer) 9000000000002
        A.COUNT runs            => (integer) 0
        HOUSEKEEPING            => (integer) 9000000000001
        A.COUNT runs            => (integer) 1
        B.COUNT runs            => (integer) 1
        C.COUNT runs            => (integer) 2
    ";
    run_script(&all::ENGINE, script);
}

#[test]
fn a_module_calls_another_one_by_name_or_learns_that_it_is_absent() {
    let script = r#"
        ANY A.ADD k   => (integer) 1
        PEEK k        => (integer) 1
        ANY SPARE     => "reader"
        HAS b.add     => (true)
    "#;
    run_script(&all::ENGINE, script);
    run_script(&reader::ENGINE, "PEEK k => (nil)\nHAS A.ADD => (false)");
    assert!(run_script(&l000::ENGINE, r#"SPARE => "base""#).run("ANY A.ADD k").contains("unknown command 'A.ADD'"));
}

impl model::Subject for TestEngine {
    fn call(&mut self, command: &str, key: &str) -> u64 {
        let reply = self.run(&format!("{command} {key}"));
        reply.trim_start_matches("(integer) ").parse().unwrap_or_else(|_| panic!("{command}: {reply}"))
    }

    fn upgrade(&mut self, list: &str, _: bool) -> Result<(), String> {
        macro_rules! address {
            ($engine:path,) => {
                &$engine
            };
        }
        let upgraded = catch_unwind(AssertUnwindSafe(|| TestEngine::upgrade(self, with_list!(list, address,))));
        upgraded.map_err(|panic| *panic.downcast().expect("a message"))
    }

    fn rollback(&mut self) {
        TestEngine::rollback(self);
    }
}

#[test]
fn every_module_keeps_its_data_through_random_changes_of_the_list() {
    let run = |seed| model::run(&mut run_script(&l000::ENGINE, "SET 0 7 => OK"), seed, 30);
    let seen: BTreeSet<&str> = (0..25).flat_map(run).collect();
    assert_eq!(seen.len(), 7, "{seen:?}");
}
