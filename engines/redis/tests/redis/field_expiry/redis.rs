//! Compares random commands with Redis 8.

use crate::elements::{SAME_SHAPE, whole_scan};
use crate::harness::{self, Compare, Dice, Step};

/// Only absolute times give the same replies on both sides, so relative ones are past or invalid.
const COMMANDS: &[&str] = &[
    "HSET <key> <field>,<value>...",
    "HSETEX <key> [FNX|FXX|fxx] [<lifetime>|<lifetime>|KEEPTTL] <pairs>",
    "HSETEX <key> PXAT <ms> <pairs>",
    "HSETEX <key> [<option>] <pairs> [<option>] [<option>]",
    "HGETEX <key> [<lifetime>|PERSIST] <fields>",
    "HGETEX <key> [<option>] <fields> [<option>] [<option>]",
    "HPEXPIREAT <key> <ms> [<condition>] <fields>",
    "HPEXPIREAT <key> <ms>|<past>|<edge>|70368744177663|70368744177664 [<condition>] <fields>",
    "HEXPIREAT <key> <seconds>|<past>|70368744177|70368744178 [<condition>] <fields> [<condition>|<fields>]",
    "HEXPIRE|hpexpire <key> 0|-1|<edge>|1.5 [<condition>] [<condition>] [<fields>|<fields>|FIELDS,1]",
    "HPERSIST|HGETDEL <key> <fields>",
    "HEXPIRETIME|HPEXPIRETIME <key> <fields>",
    "HPEXPIRETIME <key> FIELDS 6 f0 f1 f2 f3 f4 f5",
    "HTTL|HPTTL <key> FIELDS 1 missing",
    "HSETNX <key> <field> <value>",
    "HINCRBY|HINCRBYFLOAT <key> <field> <-5..5>",
    "HDEL|HMGET <key> <field>...",
    "HLEN|HGETALL|HKEYS|HVALS|TYPE|PEXPIRETIME <key>",
    "HSCAN <key> 0 COUNT 9999",
    "HSCAN <key> 0 novalues [MATCH,f1*|NOVALUES] COUNT 9999",
    "HRANDFIELD <key> <-9..9> [WITHVALUES]",
    "<whole>",
];

fn sequence(dice: &mut Dice, is_large: bool) -> Vec<Step> {
    let names = [
        ("key", "a|a|a|a|b|b|b|c|string"),
        ("field", if is_large { "f<0..140>|f<0..5>|f<0..5>|f<300x>|f<3000x>" } else { "f<0..5>|f<0..5>|\"\"|FIELDS" }),
        ("value", if is_large { "<-3..3>|<-3..3>|v<5000x>" } else { "<-3..3>|text|\"\"" }),
        ("fields", "FIELDS,1,<field>|fields,2,<field>,<field>|FIELDS,4,<field>,<field>,<field>,<field>"),
        ("pairs", "FIELDS,1,<field>,<value>|fields,3,<field>,<value>,<field>,<value>,<field>,<value>"),
        ("seconds", "999999999<0..3>"),
        ("ms", "999999999<1000..1005>|999999999<1000..2999>"),
        ("past", "1|0"),
        ("edge", "9223372036854775807|-9223372036854775808"),
        ("condition", "NX|XX|GT|LT|gt|lt"),
        ("lifetime", "PXAT,<ms>|pxat,<ms>|EXAT,<seconds>|EXAT,<past>|PXAT,<past>|EX,0|PX,0"),
        ("option", "<lifetime>|EX,<edge>|PX,-1|PXAT|PERSIST|KEEPTTL|FNX|FXX|Other|FIELDS|<fields>"),
        (
            "whole",
            "COPY,a,b,REPLACE|COPY,b,c|COPY,a,a,DB,1|RENAME,b,c|RENAME,c,b|MOVE,b,1|SWAPDB,0,1|DEL,b|SET,c,1|\
             PEXPIREAT,a,<ms>|PERSIST,a",
        ),
    ];
    let mut steps = vec![Step::line("SET string 1")];
    if is_large {
        let fields: Vec<String> = (0..120 + dice.below(20)).map(|number| format!("f{number}")).collect();
        steps.push(Step::line("HSET a").args(fields.iter().flat_map(|field| [&field[..], "1"])));
        steps.push(Step::line("HPEXPIREAT a 9999999991003 FIELDS 110").args(&fields[3..113]));
    }
    steps.extend((0..250).map(|_| {
        let pattern = dice.pick(COMMANDS);
        let step = dice.step(pattern, &names);
        // An error of the engine quotes only the beginning of a long argument.
        let has_long_word = step.words.iter().any(|word| word.len() > 128);
        // Redis orders the fields of a small hash by their expiries.
        let compare = match &step.words[0][..] {
            b"HRANDFIELD" => return step.compare(SAME_SHAPE),
            b"HSCAN" if pattern.contains("novalues") => return step.compare(whole_scan::<1>()),
            b"HSCAN" => return step.compare(whole_scan::<2>()),
            b"HGETALL" => Compare::UnorderedPairs,
            b"HKEYS" | b"HVALS" => Compare::Unordered,
            _ if has_long_word && pattern.contains("<option>") => return Step::line("HLEN a"),
            _ if has_long_word || pattern == "<whole>" => return step,
            _ => Compare::Exact,
        };
        let spoiled = dice.spoil(step.clone(), 8);
        if may_have_relative_time(&spoiled) { step } else { spoiled }.compare(compare)
    }));
    steps
}

/// Whether a small number has taken the place of a relative time of 0.
fn may_have_relative_time(step: &Step) -> bool {
    let is = |word: &[u8], names: [&str; 2]| names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()));
    let is_positive = |word: &Vec<u8>| matches!(word[..], [b'1'..=b'9']);
    (is(&step.words[0], ["HEXPIRE", "HPEXPIRE"]) && step.words.get(2).is_some_and(is_positive))
        || step.words.windows(2).any(|pair| is(&pair[0], ["EX", "PX"]) && is_positive(&pair[1]))
}

#[test]
#[ignore = "needs outside programs"]
fn outside_small_hashes_are_answered_as_by_redis() {
    harness::compare_with_newer(20, |dice| sequence(dice, false));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_large_hashes_are_answered_as_by_redis() {
    harness::compare_with_newer(8, |dice| sequence(dice, true));
}
