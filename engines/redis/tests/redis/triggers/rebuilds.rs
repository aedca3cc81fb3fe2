//! When a trigger starts again, and what becomes of its derived tables.

use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use outboard_sdk::triggers::{self, Change, Watch};
use outboard_sdk::{Result, Store, Table, Value, View, command};
use redis_commands as redis;

use super::engines::all;

/// A module without tables, whose trigger of the short form lists its calls in a key.
macro_rules! short {
    ($module:ident, $version:literal, $($pattern:literal),*) => {
        mod $module {
            use super::{list_call, redis};
            outboard_sdk::module! {
                name: "short", version: $version, extends: redis::ENGINE, on_change: { $($pattern => list_call),* },
            }
        }
    };
}

fn list_call(store: &mut Store, &Change { watch, key, .. }: &Change) -> Result<()> {
    redis::ENGINE.call(store, ("APPEND", "calls", [watch, b"(", key, b") "].concat()))
}

short!(one_pattern, "1.0.0", "u*");
short!(two_patterns, "1.0.0", "u*", "*1");
short!(reordered, "1.0.0", "*1", "u*");
short!(next_version, "1.1.0", "u*", "*1");

#[test]
fn all_patterns_of_a_function_start_again_together() {
    let mut engine = run_script(&one_pattern::ENGINE, ".sleep 0 \n MSET a1 x u1 x => OK \n DEL calls => (integer) 1");
    let again = r#""*1() u*() *1(a1) *1(u1) u*(u1) ""#;
    for (next, calls) in [(&two_patterns::ENGINE, again), (&reordered::ENGINE, "(nil)"), (&next_version::ENGINE, again)]
    {
        engine.upgrade(next);
        continue_script(&mut engine, &format!(".sleep 0 \n GETDEL calls => {calls}"));
    }
}

/// A module that lists the keys of named watches, and those that another of its triggers writes.
macro_rules! listing {
    ($module:ident, $revision:literal) => {
        mod $module {
            use super::*;
            outboard_sdk::module! {
                name: "listing", version: "1.0.0", extends: redis::ENGINE, commands: [follow, listed, touched],
                on_change: {
                    list: { keys: watches, derives: { KEYS: Table<()> } },
                    list_copy: { keys: "copy:*", derives: { COPIES: Table<()> }, revision: $revision },
                    "new:*" => copy,
                },
            }

            fn list(store: &mut Store, change: &Change) -> Result<()> {
                note(store, &KEYS.of(change), change.key)
            }

            fn list_copy(store: &mut Store, change: &Change) -> Result<()> {
                // This write must not call the trigger again.
                redis::ENGINE.call::<()>(store, ("EXPIRE", change.key, 1_000))?;
                note(store, &COPIES.of(change), change.key)
            }

            /// TOUCHED key -- writes a key, and then asks for a derived table.
            #[command(write)]
            fn touched(store: &mut Store, key: Value) -> Result<()> {
                redis::incr_by(store, &*key, 1)?;
                COPIES.current(store).map(drop)
            }

            /// LISTED [watch] -- the number of keys.
            #[command(read)]
            fn listed(store: &View, watch: Option<String>) -> Result<u64> {
                let table = watch.map_or_else(|| COPIES.current(store), |watch| KEYS.current_of(store, watch))?;
                Ok(store.prefixed(table.number(), b"").count() as u64)
            }
        }
    };
}

fn note(store: &mut Store, table: &Table<()>, key: &[u8]) -> Result<()> {
    table.delete(store, key);
    if redis::ENGINE.read(store, ("EXISTS", key))? {
        table.put(store, key, &());
    }
    Ok(())
}

fn copy(store: &mut Store, change: &Change) -> Result<()> {
    redis::ENGINE.call(store, ("COPY", change.key, [b"copy:", change.key].concat()))
}

/// FOLLOW watch [prefix] -- adds a watch, or removes it.
#[command(write)]
fn follow(store: &mut Store, watch: Value, prefix: Option<Value>) -> Result<()> {
    triggers::remove(store, &*watch);
    prefix.map_or(Ok(()), |prefix| triggers::add(store, Watch::new(&*watch, [&*prefix])))
}

listing!(first, 1);
listing!(second, 2);

fn derived_records(engine: &TestEngine) -> usize {
    engine.tables().records().filter(|(table, ..)| (1_060_000_001..1_070_000_000).contains(table)).count()
}

#[test]
fn each_named_watch_has_tables_of_its_own() {
    let engine = run_script(
        &first::ENGINE,
        "
        .repeat 120 SET k{n}: x
        .repeat 120 FOLLOW w{n} k{n}:
        .repeat 120 LISTED w{n} => (integer) 1
        .repeat 120 FOLLOW w{n}
        LISTED w1               => (error) ERR there is no watch 'w1'
        FOLLOW all k11          => OK
        SWAPDB 0 1              => OK
        LISTED all              => (integer) 0
        SWAPDB 0 1              => OK
        LISTED all              => (integer) 11
    ",
    );
    assert_eq!(derived_records(&engine), 11);
}

#[test]
fn a_revision_rebuilds_only_its_trigger_which_sees_the_writes_of_its_own_module() {
    let mut engine = run_script(&first::ENGINE, ".sleep 0 \n FOLLOW w new => OK \n SET new:1 x => OK");
    assert_eq!(engine.run("LISTED"), "(integer) 1");
    for is_rolled_back in [true, false] {
        engine.upgrade(&second::ENGINE);
        continue_script(&mut engine, "SET copy:2 x => OK \n LISTED w => (integer) 1");
        if is_rolled_back {
            engine.rollback();
        }
        assert!(engine.run("LISTED").starts_with("(error) TRYAGAIN COPIES of listing is catching up"));
        continue_script(&mut engine, ".sleep 0 \n LISTED => (integer) 2");
        assert_eq!(derived_records(&engine), 3, "the tables of the other revision are gone");
    }
}

#[test]
fn a_command_gets_no_table_that_lacks_its_own_writes() {
    let mut engine = run_script(&first::ENGINE, ".sleep 0 \n TOUCHED other => OK");
    assert!(engine.run("TOUCHED copy:1").contains("COPIES of listing lacks the writes of the running command"));
}

#[test]
fn a_cycle_of_triggers_ends_and_its_retries_write_no_key() {
    mod rebound {
        use super::*;
        outboard_sdk::engine! { name: "rebound", version: "1.0.0", extends: all::ENGINE, on_change: { "q:*" => back } }

        fn back(store: &mut Store, change: &Change) -> Result<()> {
            if change.event.is_about_key() { redis::incr_by(store, "p:1", 1).map(drop) } else { Ok(()) }
        }
    }
    let mut engine = run_script(&rebound::ENGINE, ".sleep 0 \n SET p:1 0 => OK \n .sleep 0");
    let rounds = engine.run("GET p:1");
    continue_script(&mut engine, &format!(".sleep 3600000 \n GET p:1 => {rounds}"));
    assert_eq!(rounds, "\"7\"");
}
