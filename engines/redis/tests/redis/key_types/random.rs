//! Runs the same random commands on notes and folders in one engine, and on strings and hashes in
//! another.

use std::collections::BTreeMap;

use outboard_sdk::testing::TestEngine;

use super::notes;
use crate::harness::{self, Dice, Value, ask, assert_nothing_is_left};

/// A command of the module and its twin, or a command for both engines. `K` is a key, `W` a word,
/// `D` a database and `T` a time.
const LINES: &str = "NOTE.SET K W|SET K W KEEPTTL GET;NOTE.SET K W|SET K W KEEPTTL GET;NOTE.APPEND K W|APPEND K W;\
    NOTE.GET K|GET K;FILE K W W W W|HSET K W W W W;FILE K W W|HSET K W W;UNFILE K W W|HDEL K W W;LIST K -|HGETALL K;\
    DEL K K;UNLINK K;EXISTS K K;TYPE K;RENAME K K;RENAMENX K K;COPY K K;COPY K K DB D REPLACE;MOVE K D;PEXPIRE K T;\
    PEXPIRE K T;PERSIST K;PTTL K;KEYS *;SCAN 0 COUNT 99 TYPE folder|SCAN 0 COUNT 99 TYPE hash;SWAPDB D D;RPUSH K W;\
    SADD k0 W;SUNIONSTORE K k0;HOUSEKEEPING-PATTERNS k1 FLUSHDB";

/// Replaces the letters of a line. The same seed yields the same words for both twins.
fn words(line: &str, seed: u64) -> Vec<String> {
    let mut dice = Dice::new(seed);
    let word = |word: &str| match word {
        "K" => format!("k{}", dice.below(5)),
        "W" => format!("w{}", dice.below(4)),
        "D" => dice.below(2).to_string(),
        "T" => dice.below(60).to_string(),
        word => word.to_owned(),
    };
    line.split(' ').map(word).collect()
}

/// Returns the reply and the events of a command, in a form that twins share.
fn outcome(engine: &mut TestEngine, words: &[String]) -> String {
    let reply = ask(engine, words);
    let text = |value: &Value| String::from_utf8_lossy(value.bytes()).into_owned();
    let shown = match (words[0].as_str(), &reply) {
        (_, Value::Line('-', error)) => error.clone(),
        ("TYPE", Value::Line(_, name)) => name.replace("Note-RL_1", "string").replace("folder", "hash"),
        // Only with GET does SET refuse another type.
        ("SET" | "NOTE.SET", _) => String::new(),
        ("LIST", _) => format!("{:?}", reply.elements().iter().flat_map(Value::elements).map(text).collect::<Vec<_>>()),
        ("HGETALL", _) => {
            let mut pairs: Vec<Vec<String>> =
                reply.elements().chunks(2).map(|it| it.iter().map(text).collect()).collect();
            pairs.sort();
            format!("{:?}", pairs.concat())
        }
        _ => format!("{reply:?}"),
    };
    let effects = engine.tables().effects();
    format!("{shown} {:?} {:?}", effects.events, effects.changed_databases)
}

/// Checks the counts on which the checks of upgrades rely against the records of the keys.
fn assert_keys_are_counted(engine: &TestEngine) {
    let (mut found, mut counted) = (BTreeMap::new(), BTreeMap::new());
    for (table, key, value) in engine.tables().records() {
        let database = (table & !(1 << 31)) / 4;
        let is_note = |bytes: &[u8]| bytes.windows(4).any(|word| word == b"Note");
        if table >> 31 == 1 && value[0] / 2 == 7 {
            *found.entry((database, is_note(value))).or_insert(0) += 1;
        } else if table % 4 == 3 && key.first() == Some(&254) {
            counted.insert((database, is_note(key)), value[0]);
        }
    }
    assert_eq!(found, counted);
}

#[test]
fn the_keys_of_a_module_behave_like_strings_and_hashes() {
    let lines: Vec<&str> = LINES.split(';').collect();
    for seed in 0..30 {
        let (mut dice, mut engines) = (Dice::new(seed), [TestEngine::new(&notes::ENGINE), harness::engine()]);
        for step in 0..400 {
            let line = if dice.one_in(150) { dice.pick(&["FLUSHDB", "FLUSHALL"]) } else { dice.pick(&lines) };
            let (line, twin) = line.split_once('|').unwrap_or((line, line));
            let (arguments, database, pause_ms) = (dice.below(u64::MAX), dice.below(2) as u32, dice.below(4));
            let sweeps = dice.one_in(30);
            let mut twins = [line, twin].into_iter();
            let [own, expected] = engines.each_mut().map(|engine| {
                engine.context_mut().database = database;
                engine.advance_ms(pause_ms);
                if sweeps {
                    engine.call(&["HOUSEKEEPING"]).expect("it works");
                }
                outcome(engine, &words(twins.next().expect("each engine has one"), arguments))
            });
            assert_eq!(own, expected, "seed {seed}, step {step}: {:?}", words(line, arguments));
            assert_keys_are_counted(&engines[0]);
        }
        assert_nothing_is_left(&mut engines[0]);
    }
}
