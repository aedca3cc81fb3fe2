//! Hashes.

use crate::elements::{SAME_SHAPE, whole_scan};
use crate::harness::{self, Compare, Dice, Step};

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
        let pattern = dice.pick(COMMANDS);
        let step = dice.step(pattern, &names);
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
