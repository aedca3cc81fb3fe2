//! The layouts of engines that extend `kv`. `tests/processes/extensions.rs` runs them in a cluster.

#![allow(unreachable_pub, reason = "an engine is a crate of its own")]

mod counts;
mod counts_2;

use outboard_sdk::testing::{continue_script, run_script};
use outboard_sdk::{Key, Result, Store, Table, command};

/// VISIT page -- counts tens.
#[command(write)]
fn visit(store: &mut Store, page: Key) -> Result<i64> {
    const TOTALS: Table<i64> = Table::new(0);
    let total = TOTALS.get(store, &page)?.unwrap_or(0) + 10;
    TOTALS.put(store, &page, &total);
    Ok(total)
}

/// COUNT key -- calls a command of `kv`.
#[command(write)]
fn count(store: &mut Store, key: Key) -> Result<i64> {
    kv_commands::incr_by(store, key, 1)
}

mod tens {
    outboard_sdk::engine! { name: "tens", version: "0.1.0", extends: kv::ENGINE, commands: [crate::extending::visit] }
}

mod reader {
    outboard_sdk::engine! {
        name: "counts", version: "0.3.0", extends: kv::ENGINE, layout: "counts/3", reads: ["counts/1"],
        commands: [crate::extending::visit],
    }
}

mod typed {
    use outboard_sdk::{Result, Row, Rows, Store, command};

    outboard_sdk::engine! {
        name: "typed", version: "0.1.0", extends: kv::ENGINE, tables: { PAGES: Rows<Page> = 0 }, commands: [own],
    }

    #[derive(Row)]
    struct Page {
        #[key]
        name: String,
        #[index]
        owner: String,
    }

    /// OWN page owner -- the number of the owner's pages.
    #[command(write)]
    fn own(store: &mut Store, name: String, owner: String) -> Result<u64> {
        PAGES.put(store, &Page { name, owner: owner.clone() })?;
        Ok(PAGES.by_owner(store, &owner).count() as u64)
    }
}

mod pasted {
    use outboard_sdk::{Command, commands, concat_commands};
    const ALL: &[Command] = concat_commands![kv_commands::COMMANDS, commands![crate::extending::visit]];
    outboard_sdk::engine! { name: "pasted", version: "0.1.0", layout: "kv/1", commands: ALL }
}

mod alone {
    outboard_sdk::engine! { name: "alone", version: "0.1.0", layout: "alone/1", commands: [crate::extending::count] }
}

#[test]
fn the_tables_of_an_extension_wait_unseen_until_it_returns() {
    let mut engine = run_script(&kv::ENGINE, "SET a 1 => OK");
    engine.upgrade(&counts::ENGINE);
    continue_script(&mut engine, "VISIT a => (integer) 1 \n GET a => \"1\" \n DEL a => (integer) 1");
    engine.rollback();
    continue_script(&mut engine, "KEYS * => 1) \"all\" \n FLUSHALL => OK");
    engine.upgrade(&tens::ENGINE);
    continue_script(&mut engine, "VISIT a => (integer) 10");
    engine.upgrade(&counts::ENGINE);
    continue_script(&mut engine, "VISIT a => (integer) 2");
    engine.upgrade(&reader::ENGINE);
    continue_script(&mut engine, "VISIT a => (integer) 12");
}

#[test]
fn rows_and_their_indexes_are_tables_of_the_extension() {
    let mut engine = run_script(&kv::ENGINE, "SET a 1 => OK");
    engine.upgrade(&typed::ENGINE);
    continue_script(&mut engine, "OWN a ana => (integer) 1 \n OWN b ana => (integer) 2 \n KEYS * => 1) \"a\"");
    assert!(engine.tables().records().all(|(table, ..)| !(5..500_000_000).contains(&table)));
}

#[test]
fn a_second_layout_converts_only_the_own_tables() {
    let mut engine = run_script(&tens::ENGINE, "VISIT a => (integer) 10");
    // Directly after `tens`, an extension with the same command would count as its new name.
    engine.upgrade(&kv_commands::ENGINE);
    engine.upgrade(&counts::ENGINE);
    engine.run("VISIT a");
    engine.upgrade(&counts_2::ENGINE);
    continue_script(&mut engine, "VISIT a => (integer) 2 \n VISIT b => (integer) 1 \n VISIT b => (integer) 2");
    continue_script(&mut engine, "SET k v => OK \n DEL k => (integer) 1");
    engine.rollback();
    continue_script(&mut engine, "VISIT a => (integer) 3 \n VISIT b => (integer) 3 \n GET all => \"6\"");
    engine.upgrade(&tens::ENGINE);
    continue_script(&mut engine, "VISIT a => (integer) 20");
}

#[test]
#[should_panic(expected = "can neither use nor convert tables of the layout kv/1+counts/2")]
fn another_layout_of_the_same_extension_is_refused() {
    run_script(&counts_2::ENGINE, "VISIT a => (integer) 1").upgrade(&reader::ENGINE);
}

#[test]
#[should_panic(expected = "give it tables of its own with `extends: kv_commands::ENGINE`")]
fn a_command_that_shares_table_0_with_kv_is_named_as_the_cause() {
    run_script(&pasted::ENGINE, "VISIT a => (integer) 10 \n GET a => \"10\"");
}

#[test]
fn only_an_extension_can_call_the_commands() {
    run_script(&alone::ENGINE, "COUNT a => (error) ERR alone calls a command of kv, but its engine! lacks `extends`");
}
