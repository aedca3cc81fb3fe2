//! Upgrades from `kv-basic` to `kv` and rolls back, with the same tables.

use outboard_sdk::testing::{TestEngine, continue_script, run_script};

#[test]
fn kv_goes_on_where_kv_basic_stopped() {
    let mut engine = run_script(
        &kv_basic::ENGINE,
        "SET a 1 => OK\nSET b 2 => OK\nSET b 3 => OK\nSET c 4 => OK\nDEL c => (integer) 1",
    );
    engine.upgrade(&kv::ENGINE);
    continue_script(
        &mut engine,
        r#"
        GET a            => "1"
        DBSIZE           => (integer) 2
        INCR b           => (integer) 4
        SCAN 0 MATCH a   =>
            | 1) "0"
            | 2) 1) "a"
        EXPIRE a 10      => (integer) 1
        .wait 10001
        GET a            => (nil)
        DEL b            => (integer) 1
        SET new v        => OK
        "#,
    );
}

#[test]
fn kv_can_be_replaced_by_kv_basic_and_back() {
    let mut engine = run_script(
        &kv::ENGINE,
        "SET old 1 EX 10 => OK\nSET fresh 1 EX 10 => OK\nSET gone 1 EX 10 => OK\nSET plain 1 => OK",
    );
    engine.upgrade(&kv_basic::ENGINE);
    // `kv-basic` does not support expiry: what it writes does not expire.
    continue_script(&mut engine, "GET old => \"1\"\nSET fresh 2 => OK\nDEL gone => (integer) 1\nSET added 1 => OK");
    engine.upgrade(&kv::ENGINE);
    continue_script(
        &mut engine,
        "DBSIZE => (integer) 4\n.wait 10001\nGET old => (nil)\nGET fresh => \"2\"\nTTL fresh => (integer) -1",
    );
    engine.run("HOUSEKEEPING");
    continue_script(
        &mut engine,
        r#"
        KEYS *           =>
            | 1) "added"
            | 2) "fresh"
            | 3) "plain"
        DBSIZE           => (integer) 3
        "#,
    );
    assert_eq!(engine.tables().len(2), 0, "expiries without a record are removed as well");
}

#[test]
fn expired_keys_do_not_come_back_with_kv_basic() {
    let mut engine = run_script(&kv::ENGINE, "SET a 1 PX 100 => OK\nSET b 2 => OK");
    engine.upgrade(&kv_basic::ENGINE);
    continue_script(
        &mut engine,
        r#"
        GET a       => "1"
        .wait 101
        GET a       => (nil)
        EXISTS a b  => (integer) 1
        KEYS *      => 1) "b"
        DEL a b     => (integer) 1
        "#,
    );
    engine.upgrade(&kv::ENGINE);
    continue_script(&mut engine, "DBSIZE => (integer) 0");
}

#[test]
fn kv_and_kv_basic_write_the_same_records() {
    let story = "SET a 1 => OK\nSET b 2 => OK\nSET a 3 => OK\nDEL b => (integer) 1\nSET c 4 => OK";
    let records = |engine: &TestEngine| {
        engine.tables().records().map(|(t, k, v)| (t, k.to_vec(), v.to_vec())).collect::<Vec<_>>()
    };
    assert_eq!(records(&run_script(&kv_basic::ENGINE, story)), records(&run_script(&kv::ENGINE, story)));
}
