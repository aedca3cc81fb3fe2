//! The tables of `kv` can be converted, and the cluster can return to them.

use outboard_sdk::testing::TestEngine;

fn filled() -> TestEngine {
    let mut engine = TestEngine::new(&kv::ENGINE);
    for line in ["SET a 1", "SET b 2 EX 60", "SET c 3", "DEL c"] {
        engine.run(line);
    }
    engine
}

#[test]
fn all_data_survives_a_conversion_and_the_way_back() {
    let mut engine = filled();
    engine.upgrade(&chaos_2::ENGINE);
    assert_eq!((engine.run("GET b"), engine.run("DBSIZE")), ("\"2\"".into(), "(integer) 2".into()));
    engine.run("SET d 4");
    engine.run("DEL a");
    engine.rollback();
    assert_eq!(engine.run("MGET a b d"), "1) (nil)\n2) \"2\"\n3) \"4\"");
    assert_eq!((engine.run("DBSIZE"), engine.run("TTL b")), ("(integer) 2".into(), "(integer) 60".into()));
    engine.advance_ms(61_000);
    assert_eq!(engine.run("GET b"), "(nil)");
}

#[test]
#[should_panic(expected = "kv/1 cannot hold a modern value")]
fn a_value_that_the_old_layout_cannot_hold_prevents_a_rollback() {
    let mut engine = filled();
    engine.upgrade(&chaos_2::ENGINE);
    assert_eq!(engine.run("SET e modern"), "OK");
    engine.rollback();
}

#[test]
#[should_panic(expected = "kv replaces itself")]
fn an_engine_cannot_be_tested_against_itself() {
    filled().upgrade(&kv::ENGINE);
}
