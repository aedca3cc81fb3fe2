//! MEMORY USAGE follows the bytes that a key holds.

use outboard_sdk::testing::TestEngine;

use crate::harness::{self, Dice, Value};

/// For each type, the command that adds the element `#` with the number `@`, and how often it is
/// stored.
const TYPES: [(&str, f64); 7] = [
    ("RPUSH a #", 1.0),
    ("SADD a #", 1.0),
    ("ZADD a @ #", 2.0),
    ("HSET a @ #", 1.0),
    ("HSETEX a EX 1000 FIELDS 1 @ #", 1.0),
    ("XADD a * field #", 1.0),
    ("APPEND a #", 1.0),
];

fn usage(engine: &mut TestEngine, options: &str) -> f64 {
    let line = format!("MEMORY USAGE a {options}");
    Value::parse(&engine.call(&Vec::from_iter(line.split_whitespace())).expect("it succeeds"))
        .number()
        .expect("the key exists")
}

/// Returns an engine whose key has elements of these sizes, and the sum of them.
fn filled(command: &str, sizes: impl Iterator<Item = u64>) -> (TestEngine, f64) {
    let (mut engine, mut sum) = (harness::engine(), 0);
    for (number, size) in sizes.enumerate() {
        let element = format!("{number:08}{}", "x".repeat(size as usize - 8));
        let line = command.replace('@', &number.to_string());
        engine
            .call(&Vec::from_iter(line.split(' ').map(|word| if word == "#" { element.as_str() } else { word })))
            .expect("it succeeds");
        sum += size;
    }
    (engine, sum as f64)
}

#[test]
fn the_answer_follows_the_number_and_the_size_of_the_elements() {
    let mut dice = Dice::new(1);
    for (command, copies) in TYPES {
        for (count, typical) in [(1, 100), (3, 600_000), (100, 10_000), (400, 3_000), (1_200, 200), (1_200, 20)] {
            let (mut engine, sum) = filled(command, (0..count).map(|_| typical / 2 + dice.below(typical)));
            for options in ["", "SAMPLES 0", "SAMPLES 50"] {
                let (found, overhead) = (usage(&mut engine, options), 200.0 + 100.0 * count as f64);
                let expected = 0.8 * sum..1.25 * copies * sum + overhead;
                assert!(expected.contains(&found), "{command}, {count} x {typical}, {options}: {found} for {sum}");
            }
        }
    }
}

#[test]
fn samples_0_finds_one_large_element_among_many() {
    for (command, _) in TYPES {
        let (mut engine, sum) = filled(command, (0..1_500).map(|number| if number == 1_234 { 900_000 } else { 300 }));
        assert!(usage(&mut engine, "SAMPLES 0") >= sum, "{command}");
    }
}

#[test]
fn the_work_depends_on_the_samples_and_not_on_the_key() {
    for (command, _) in TYPES {
        let [small, large] = [800, 3_200].map(|count| {
            let (mut engine, _) = filled(command, (0..count).map(|_| 2_000));
            ["", "SAMPLES 0"].map(|options| {
                usage(&mut engine, options);
                engine.least_fuel()
            })
        });
        assert!(large[0] < 2 * small[0] && large[1] > 2 * small[1], "{command}: {small:?} and {large:?}");
    }
}

#[test]
fn elements_of_several_records_count_in_full() {
    for command in ["'RPUSH', 'a'", "'HSET', 'a', i"] {
        let mut engine = harness::engine();
        let script = format!("for i = 1, 5 do redis.call({command}, ('x'):rep(2500000)) end");
        engine.call(&["EVAL", &script, "0"]).expect("it succeeds");
        assert!((12_500_000.0..12_501_000.0).contains(&usage(&mut engine, "")), "{command}");
    }
}

#[test]
fn a_sparse_bitmap_counts_only_what_is_stored() {
    let mut engine = harness::engine();
    engine.run("SETBIT a 4000000000 1");
    assert!(usage(&mut engine, "") < 5_000.0);
}
