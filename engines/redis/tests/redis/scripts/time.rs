//! TIME in scripts: no two readings of writes are equal, and none goes back.

use outboard_sdk::testing::TestEngine;

use crate::harness::{self, Dice, Value};

/// Returns as many readings as its argument says, in microseconds.
const READ: &str =
    "local all = {} for i = 1, ARGV[1] do local t = redis.call('TIME') all[i] = t[1] * 1e6 + t[2] end return all";

fn readings(engine: &mut TestEngine, command: &str, script: &str, count: u64) -> Vec<u64> {
    let reply = Value::parse(&engine.call(&[command, script, "0", &count.to_string()]).expect("it succeeds"));
    reply.elements().iter().map(|reading| reading.number().expect("it is a number") as u64).collect()
}

#[test]
fn a_sliding_window_passes_exactly_its_limit_within_one_millisecond() {
    const LIMITER: &str = "local t = redis.call('TIME')
        redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, t[1] - 60)
        if redis.call('ZCARD', KEYS[1]) >= 100 then return 0 end
        redis.call('ZADD', KEYS[1], t[1], t[1] .. t[2])
        return 1";
    let mut engine = harness::engine();
    let passed = (0..2_000).filter(|_| engine.call(&["EVAL", LIMITER, "1", "hits"]).unwrap() == b":1\r\n");
    assert_eq!(passed.count(), 100);
}

#[test]
fn readings_rise_and_stay_in_the_millisecond_of_the_log() {
    let (mut engine, mut dice) = (harness::engine(), Dice::new(1));
    let function = format!("#!lua name=a\nredis.register_function('read', function(_, ARGV) {READ} end)");
    engine.call(&["FUNCTION", "LOAD", &function]).unwrap();
    let no_writes = format!("#!lua flags=no-writes\n{READ}");

    let (mut last_of_write, mut last) = (0, 0);
    for _ in 0..1_000 {
        match dice.below(8) {
            0 => engine.advance_ms(dice.pick(&[1, 1, 999])),
            1 => assert_eq!(engine.run(dice.pick(&["SCRIPT FLUSH", "FLUSHALL"])), "OK"),
            _ => {}
        }
        let (command, script) =
            dice.pick(&[("EVAL", READ), ("EVAL", &no_writes), ("FCALL", "read"), ("EVAL_RO", READ)]);
        for reading in readings(&mut engine, command, script, 1 + dice.below(3)) {
            assert!(reading >= last && reading / 1000 == engine.now_ms(), "{command}: {reading} after {last}");
            if command != "EVAL_RO" {
                assert!(reading > last_of_write, "{command}: {reading} again");
                last_of_write = reading;
            }
            last = reading;
        }
    }
}

#[test]
fn more_readings_than_a_millisecond_has_still_differ_and_the_log_catches_up() {
    let mut engine = harness::engine();
    let mut all = readings(&mut engine, "EVAL", READ, 2_500);
    engine.advance_ms(1);
    all.extend(readings(&mut engine, "EVAL", READ, 1));
    assert!(all.is_sorted_by(|earlier, later| earlier + 1 == *later));
    engine.advance_ms(2);
    assert_eq!(readings(&mut engine, "EVAL", READ, 1)[0] / 1000, engine.now_ms());
}

#[test]
fn the_clock_has_a_fixed_format() {
    let mut engine = harness::engine();
    let micros = readings(&mut engine, "EVAL", READ, 1)[0];
    let stored = engine.tables().records().find(|it| (it.0, it.1) == (66, b"clock")).map(|it| it.2.to_vec());
    assert_eq!(stored, Some([engine.now_ms(), micros].map(u64::to_le_bytes).concat()));
}
