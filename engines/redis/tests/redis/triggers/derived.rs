//! What the functions in `derives` and `on_write` get, and what becomes of their output.

use outboard_sdk::testing::{continue_script, run_script};
use outboard_sdk::triggers::{self, KeyView, Output, Watch};
use outboard_sdk::{ReadAccess, Result, Row, Rows, Store, Sums, Value, View, command};
use redis_commands as redis;

use super::{audit, cities};

#[test]
fn the_tables_of_the_manual_follow_the_keys() {
    run_script(
        &cities::ENGINE,
        r#"
        .sleep 0
        HSET user:1 city Oslo   => (integer) 1
        COPY user:1 admin:1     => (integer) 1
        SET user:2 text         => OK
        RENAME user:1 user:3    => OK
        RESIDENTS Oslo          => 1) (integer) 2
                                |  2) 1) "admin:1"
                                |     2) "user:3"
        HSET admin:1 city Rome  => (integer) 0
        HPEXPIRE user:3 5 FIELDS 1 city => 1) (integer) 1
        .sleep 1000
        RESIDENTS Oslo          => 1) (integer) 0
                                |  2) (empty array)
    "#,
    );
}

#[test]
fn a_function_in_on_write_gets_each_change_and_no_key_that_exists() {
    let mut engine = run_script(&redis::ENGINE, "MSET order:1 a order:2 b => OK");
    engine.upgrade(&audit::ENGINE);
    continue_script(
        &mut engine,
        "
        SET order:3 c PX 5  => OK
        .sleep 2000
        XLEN trail          => (integer) 2
        SWAPDB 0 1          => OK
        SWAPDB 0 1          => OK
        .sleep 2000
        XLEN trail          => (integer) 2
        FLUSHALL            => OK
        DBSIZE              => (integer) 0
    ",
    );
}

mod members {
    use super::*;

    outboard_sdk::module! {
        name: "members", version: "1.0.0", extends: redis::ENGINE, commands: [count, follow, summed],
        derives: {
            list: { keys: "team:*", tables: { MEMBERS: Rows<Member> } },
            sum: { keys: watches, tables: { SUMS: Sums<String> } },
            "probe:*" => probe,
        },
    }

    #[derive(Row)]
    struct Member {
        #[key]
        name: String,
        team: Vec<u8>,
    }

    fn list(key: &KeyView, out: &mut Output) -> Result<()> {
        for name in key.read::<Vec<String>>(("SMEMBERS",))? {
            MEMBERS.put(out, &Member { name, team: key.name().to_vec() });
        }
        Ok(())
    }

    /// Adds up the field that the settings name.
    fn sum(key: &KeyView, out: &mut Output) -> Result<()> {
        SUMS.add(out, "all", key.read::<Option<i64>>(("HGET", key.settings()))?.unwrap_or(0));
        Ok(())
    }

    /// Runs the command that the key has as its value.
    fn probe(key: &KeyView, _: &mut Output) -> Result<()> {
        assert_eq!((key.view().now_ms(), key.view().moment().seed, key.watch()), (0, 0, None));
        let line: String = key.read(("GET",))?;
        if line == "CALLER" {
            key.view().caller();
        }
        key.view().call::<()>(line.split(' ').collect::<Vec<_>>()).ok();
        Ok(())
    }

    /// COUNT -- the number of members.
    #[command(read)]
    fn count(store: &View) -> Result<u64> {
        Ok(MEMBERS.current(store)?.range(store, ..).count() as u64)
    }

    /// FOLLOW watch field -- adds up a field of all hashes.
    #[command(write)]
    fn follow(store: &mut Store, watch: Value, field: Value) -> Result<()> {
        triggers::add(store, Watch::new(&*watch, ["h"]).with_settings(&field[..]).without_existing())
    }

    /// SUMMED watch -- its field and its sum.
    #[command(read)]
    fn summed(store: &View, watch: Value) -> Result<String> {
        let field = triggers::settings(store, &*watch).unwrap_or_default();
        Ok(format!("{}={}", field.escape_ascii(), SUMS.current_of(store, &*watch)?.get(store, "all")))
    }
}

#[test]
fn two_keys_cannot_derive_the_same_row() {
    run_script(
        &members::ENGINE,
        "
        .sleep 0
        SADD team:a ana bo      => (integer) 2
        SADD team:b bo          => (error) EXISTS another key has a row with this key in MEMBERS of members
        SMOVE team:a team:b bo  => (integer) 1
        RENAME team:a team:b    => OK
        COUNT                   => (integer) 1
    ",
    );
}

#[test]
fn a_key_can_contribute_more_than_a_record_holds() {
    let mut engine = run_script(&members::ENGINE, ".sleep 0 \n .limits full");
    let names = (0..1_200).map(|number| format!("{number:01000}"));
    engine.call(&Vec::from_iter(["SADD".to_owned(), "team:a".to_owned()].into_iter().chain(names))).expect("a reply");
    continue_script(&mut engine, "COUNT => (integer) 1200");
    engine.run("SPOP team:a 1000");
    continue_script(&mut engine, "COUNT => (integer) 200 \n DEL team:a => (integer) 1 \n COUNT => (integer) 0");
    let derived = engine.tables().records().filter(|(table, ..)| (1_060_000_001..1_070_000_000).contains(table));
    assert_eq!(derived.count(), 0);
}

#[test]
fn each_named_watch_has_its_settings_and_a_sum_never_wraps() {
    run_script(
        &members::ENGINE,
        r#"
        HSET h1 x 1 y 10                => (integer) 2
        FOLLOW one x                    => OK
        FOLLOW two y                    => OK
        HSET h2 x 2 y 20                => (integer) 2
        SUMMED one                      => "x=3"
        SUMMED two                      => "y=30"
        FOLLOW one y                    => OK
        SUMMED one                      => "y=30"
        HSET h3 y 9223372036854775807   => (error) ERR a sum in SUMS of members would exceed 64 bits
    "#,
    );
}

#[test]
fn a_function_sees_nothing_but_its_key_even_if_it_ignores_errors() {
    let mut engine = run_script(&members::ENGINE, ".sleep 0 \n SET other 1 => OK \n SET probe:1 \"TTL probe:1\" => OK");
    for (line, what) in [
        ("GET other", "the key 'other'"),
        ("EXISTS probe:1 missing", "the key 'missing'"),
        ("SORT_RO team:a", "the key 'team:a'"),
        ("CALLER", "the caller"),
        ("DBSIZE", "other keys"),
        ("KEYS *", "other keys"),
        ("RANDOMKEY", "other keys"),
    ] {
        let error = engine.call(&["SET", "probe:1", line]).expect_err(line);
        assert!(error.starts_with(&format!("ERR the trigger probe of members reads {what}, so")), "{line}: {error}");
    }
}

mod on_kv {
    use super::*;

    outboard_sdk::engine! {
        name: "lengths", version: "1.0.0", extends: kv::ENGINE, commands: [length],
        derives: { measure: { keys: "k*", tables: { LENGTHS: Sums<u8> } } },
    }

    fn measure(key: &KeyView, out: &mut Output) -> Result<()> {
        let value: String = key.read(("GET",))?;
        let value = match value.strip_prefix('@') {
            Some(other) => kv::ENGINE.read(key, ("GET", other))?,
            None => value,
        };
        LENGTHS.add(out, 0, value.len() as i64);
        Ok(())
    }

    /// LENGTH -- the length of all values.
    #[command(read)]
    fn length(store: &View) -> Result<i64> {
        Ok(LENGTHS.current(store)?.get(store, 0))
    }
}

#[test]
fn a_base_without_a_key_table_has_the_same_rules() {
    let mut engine = run_script(&kv::ENGINE, ".repeat 300 MSET k{n} ab other{n} 1");
    engine.upgrade(&on_kv::ENGINE);
    continue_script(
        &mut engine,
        "SET k0 abc PX 500 => OK \n .sleep 0 \n LENGTH => (integer) 603 \n .sleep 2000 \n LENGTH => (integer) 600",
    );
    assert!(engine.run("SET k1 @other1").contains("reads the key 'other1'"));
}
