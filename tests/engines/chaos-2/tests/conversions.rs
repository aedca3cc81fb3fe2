//! The tables of `kv` can be converted, and the cluster can return to them.

use outboard_sdk::Random;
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

/// Runs random commands. Those that the engine lacks fail and change nothing.
fn run_some(engine: &mut TestEngine, random: &mut Random) {
    for _ in 0..random.next_u64() % 100 {
        let (key, number) = (random.next_u64() % 6, 1 + random.next_u64() % 2000);
        engine.run(&match random.next_u64() % 32 {
            0 => "FLUSHALL".to_owned(),
            1..4 => "HOUSEKEEPING".to_owned(),
            4..8 => format!("INCR {key}"),
            8..16 => format!("DEL {key}"),
            16..24 => format!("PSETEX {key} {number} {number}"),
            _ => format!("SET {key} {number}"),
        });
        engine.advance_ms(random.next_u64() % 200);
    }
}

#[test]
fn both_directions_pass_the_checks_after_any_use() {
    let records = |engine: &TestEngine| {
        let keys = engine.tables().records().filter(|(table, ..)| [0, outboard_sdk::indexed(0)].contains(table));
        keys.map(|(_, key, value)| (key.to_vec(), value.to_vec())).collect::<Vec<_>>()
    };
    for seed in 0..40 {
        for (old, new) in [(&kv::ENGINE, &chaos_2::ENGINE), (&chaos_2::ENGINE, &kv::ENGINE)] {
            let (mut engine, random) = (TestEngine::new(old), &mut Random::new(seed));
            for step in 0..4 {
                run_some(&mut engine, random);
                let before = records(&engine);
                if step % 2 == 0 {
                    engine.upgrade(new)
                } else {
                    engine.rollback()
                }
                assert_eq!(records(&engine), before, "seed {seed}");
            }
        }
    }
}
