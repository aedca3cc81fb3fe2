//! Hashes.

use crate::elements::{SAME_SHAPE, whole_scan};
use crate::harness::{self, Compare, Dice, Step, Value};

const COMMANDS: &[&str] = &[
    "HSET <key> <field>,<value>...",
    "HSET <key> <field>,<value>...",
    "HMSET <key> <field>,<value>...",
    "HSETNX <key> <field> <value>",
    "HINCRBY <key> <field> <-5..5>|9223372036854775807|-9223372036854775808",
    "HINCRBYFLOAT <key> <field> <-5..5>|0.1|-2.5e3|<huge>|inf|nan",
    "HDEL|HMGET <key> <field>...",
    "HGET|HEXISTS|HSTRLEN <key> <field>",
    "HLEN|HGETALL|HKEYS|HVALS <key>",
    "HSCAN <key> 0 [MATCH,f1*|MATCH,*|COUNT,0|TYPE,hash] COUNT 9999",
    "HRANDFIELD <key> [<-9..9>|300|-9223372036854775808] [WITHVALUES]",
];

fn sequence(dice: &mut Dice, is_large: bool) -> Vec<Step> {
    let names = [
        ("huge", if is_large { "1e4932" } else { "1e20" }),
        ("key", "a|a|a|b|b|b|c|string"),
        ("field", if is_large { "f<0..140>|f<0..5>|f<0..5>|f<300x>|f<3000x>|g<3000x>" } else { "f<0..5>|\"\"|1" }),
        ("value", if is_large { "<-3..3>|<-3..3>|1.5|v<5000x>" } else { "<-3..3>|1.5|inf|text|\"\"|\"\\x201\"" }),
    ];
    let mut steps = vec![Step::line("SET string 1")];
    if is_large {
        let fields = (0..120 + dice.below(20)).flat_map(|number| [format!("f{number}"), number.to_string()]);
        steps.push(Step::line("HSET a").args(fields));
    }
    steps.extend((0..150).map(|_| {
        let step = dice.step_of(COMMANDS, &names);
        let compare = match &step.words[0][..] {
            b"HRANDFIELD" => SAME_SHAPE,
            b"HGETALL" if is_large => Compare::UnorderedPairs,
            b"HKEYS" | b"HVALS" if is_large => Compare::Unordered,
            // Other cursors and counts lead to other fields than in Redis.
            b"HSCAN" if is_large => return step.compare(whole_scan::<2>()),
            _ => Compare::Exact,
        };
        dice.spoil(step, 8).compare(compare)
    }));
    steps
}

#[test]
#[ignore = "needs outside programs"]
fn outside_small_hashes_are_answered_as_by_redis() {
    harness::compare(20, |dice| sequence(dice, false));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_large_hashes_are_answered_as_by_redis() {
    harness::compare(8, |dice| sequence(dice, true));
}

#[test]
fn a_scan_without_values_returns_each_field_that_has_not_expired() {
    let mut engine = harness::engine();
    for (key, count) in [("small", 6), ("large", 400)] {
        for number in 0..count {
            engine.run(&format!("HSETEX {key} PX {} FIELDS 1 f{number} value", [10, 9_000][number % 2]));
        }
        engine.advance_ms(11);
        let (mut cursor, mut found) = (b"0".to_vec(), Vec::new());
        while found.is_empty() || cursor != b"0" {
            let step = Value::parse(&engine.call(&[b"HSCAN", key.as_bytes(), &cursor, b"NOVALUES"]).expect("a step"));
            cursor = step.elements()[0].bytes().to_vec();
            found.extend(step.elements()[1].elements().iter().map(|field| field.bytes().to_vec()));
        }
        let mut expected: Vec<Vec<u8>> = (1..count).step_by(2).map(|number| format!("f{number}").into()).collect();
        found.sort();
        expected.sort();
        assert_eq!(found, expected);
    }
    engine.run("SADD set a");
    assert_eq!(engine.run("SSCAN set 0 NOVALUES"), "(error) ERR NOVALUES option can only be used in HSCAN");
}
