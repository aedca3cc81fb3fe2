//! The settings that decide how long a hash keeps the order of its fields.

use outboard_sdk::testing::{TestEngine, continue_script};

use crate::harness::{self, Dice, Step, Value};

const ENTRIES: &str = "hash-max-listpack-entries";
const VALUE: &str = "hash-max-listpack-value";

fn engine_with(settings: &str) -> TestEngine {
    let mut engine = harness::engine();
    if !settings.is_empty() {
        assert_eq!(engine.run(&format!("HOUSEKEEPING-CONFIG {settings}")), "OK");
    }
    engine
}

fn names(count: usize) -> Vec<Vec<u8>> {
    (0..count).rev().map(|number| format!("f{number}").into()).collect()
}

fn fill(engine: &mut TestEngine, count: usize, value_bytes: usize) {
    for name in names(count) {
        engine.call(&[&b"HSET"[..], b"h", &name, &vec![b'v'; value_bytes]]).expect("it fits");
    }
}

fn fields(engine: &mut TestEngine, key: &str) -> Vec<Vec<u8>> {
    let reply = Value::parse(&engine.call(&["HKEYS", key]).expect("it is a hash"));
    reply.elements().iter().map(|field| field.bytes().to_vec()).collect()
}

#[test]
fn a_hash_keeps_its_order_within_the_default_or_the_settings_and_one_piece() {
    let unbounded = format!("{ENTRIES} 1000000000 {VALUE} 1000000000");
    for (settings, count, value_bytes, is_ordered) in [
        ("", 128, 20, true),
        ("", 512, 64, true),
        ("", 513, 1, false),
        ("", 200, 65, false),
        ("", 8, 600, false),
        // Up to 128 fields and 4 KiB, they have no effect.
        (&format!("{ENTRIES} 0 {VALUE} -1"), 128, 20, true),
        (&format!("{ENTRIES} -1"), 129, 1, false),
        (&format!("{ENTRIES} 200"), 200, 64, true),
        (&format!("{ENTRIES} 200"), 201, 1, false),
        (&format!("{ENTRIES} 200"), 200, 65, false),
        (&format!("{VALUE} 9000"), 8, 9_000, true),
        (&format!("{VALUE} 9000"), 8, 9_001, false),
        (&format!("{VALUE} 9000"), 512, 200, true),
        (&unbounded, 513, 1, false),
        (&unbounded, 8, 16_000, true),
        (&unbounded, 8, 16_384, false),
        (&unbounded, 8, 200_000, false),
    ] {
        let (mut engine, case) = (engine_with(settings), format!("{count} x {value_bytes} with `{settings}`"));
        fill(&mut engine, count, value_bytes);
        let (mut found, mut expected) = (fields(&mut engine, "h"), names(count));
        assert_eq!(found == expected, is_ordered, "{case}");
        assert_eq!(engine.run("OBJECT ENCODING h") == "\"listpack\"", is_ordered, "{case}");
        found.sort();
        expected.sort();
        assert_eq!(found, expected, "{case}");
        assert_eq!(engine.tables().reported_layouts(), [], "{case}");
        harness::assert_nothing_is_left(&mut engine);
    }
}

#[test]
fn copies_keep_the_order_and_lower_settings_count_from_the_next_write() {
    let mut engine = engine_with(&format!("{VALUE} 400"));
    fill(&mut engine, 300, 400);
    let payload = Value::parse(&engine.call(&["DUMP", "h"]).expect("it exists"));
    engine.call(&[b"RESTORE", &b"restored"[..], b"0", payload.bytes()]).expect("it is valid");
    engine.run(&format!("HOUSEKEEPING-CONFIG {ENTRIES} 2"));
    continue_script(&mut engine, "COPY h copied DB 0 => (integer) 1\nHEXPIRE h 9 FIELDS 1 f7 => 1) (integer) 1");
    for key in ["h", "restored", "copied"] {
        assert!(fields(&mut engine, key) == names(300), "{key}");
    }
    continue_script(
        &mut engine,
        r#"
        HSET h new 1            => (integer) 1
        OBJECT ENCODING h       => "hashtable"
        HLEN h                  => (integer) 301
        HSTRLEN h f299          => (integer) 400
        HTTL h FIELDS 1 f7      => 1) (integer) 9
        "#,
    );
    harness::assert_nothing_is_left(&mut engine);
}

#[test]
fn settings_are_stored_all_or_none_and_outlast_flushes() {
    let mut engine = engine_with(&format!("{VALUE} 7"));
    for line in [format!("{VALUE} 8 other 1"), format!("{VALUE} 8 {ENTRIES} x"), format!("{VALUE} 8 {ENTRIES}")] {
        assert!(engine.run(&format!("HOUSEKEEPING-CONFIG {line}")).starts_with("(error) ERR"), "{line}");
    }
    continue_script(
        &mut engine,
        r#"
        SET k v                 => OK
        FLUSHALL                => OK
        SCRIPT FLUSH            => OK
        FUNCTION FLUSH          => OK
        HOUSEKEEPING-CONFIG_RO  =>
            | 1) 1) "hash-max-listpack-value"
            |    2) (integer) 7
        "#,
    );
}

#[test]
#[ignore = "needs outside programs"]
fn outside_hashes_and_sets_have_the_order_of_redis_up_to_its_default_bounds() {
    let elements = |count| (0..count).map(|number: u64| format!("{:x<64}", number * 7_919 % 1_000));
    let fields = elements(512).flat_map(|field| [field.clone(), field]);
    harness::compare_steps(&[
        Step::line("HSET h").args(fields),
        Step::line("HGETALL h"),
        Step::line("SADD s").args(elements(127)),
        Step::line("SADD s last"),
        Step::line("SMEMBERS s"),
    ]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_hashes_within_raised_settings_have_the_order_of_redis() {
    const COMMANDS: &[&str] = &[
        "HSET a <field>,<value>...",
        "HSETNX a <field> <value>",
        "HINCRBY a <field> <-5..5>",
        "HDEL|HMGET a <field>...",
        "HGETALL|HKEYS|HVALS a",
        "HSCAN a 0 [COUNT,1]",
    ];
    const NAMES: &[(&str, &str)] = &[("field", "f<0..300>|f<0..5>|f<3000x>"), ("value", "<-3..3>|<-3..3>|v<1500x>")];
    harness::compare(6, |dice: &mut Dice| {
        let settings = Step::line(&format!("HOUSEKEEPING-CONFIG {ENTRIES} 400 {VALUE} 5000"))
            .for_redis(|step, _| [&["CONFIG".into(), "SET".into()], &step.words[1..]].concat());
        let first = Step::line("HSET a").args((0..2 * 150).map(|_| format!("f{}", dice.below(300))));
        let others = (0..150).map(|_| dice.step_of(COMMANDS, NAMES));
        [settings, first].into_iter().chain(others).collect()
    });
}
