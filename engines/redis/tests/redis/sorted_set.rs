//! Sorted sets.

use outboard_sdk::Wait;

use crate::elements::{SAME_SHAPE, whole_scan};
use crate::harness::{self, Dice, Step};

/// All scores of the key `lex` are 0.
const COMMANDS: &[&str] = &[
    "ZADD <key> <score>,<member>...",
    "ZADD <key> <score>,<member>...",
    "ZADD <key> [NX|XX|GT|LT|CH] [XX|GT|CH|INCR] <score> <member> [<score>,<member>]",
    "ZINCRBY <key> <score> <member>",
    "ZREM|ZMSCORE <key> <member>...",
    "ZCARD,<key>|ZSCORE,<key>,<member>",
    "ZRANK|ZREVRANK <key> <member> [WITHSCORE]",
    "ZRANGE|ZREVRANGE <key> <rank> <rank> [REV|LIMIT,1,-1|LIMIT,0,1] [WITHSCORES]",
    "ZRANGE <key> 0 -1 WITHSCORES",
    "ZRANGE <key> <bound> <bound> BYSCORE [REV] [<limit>] [WITHSCORES]",
    "ZRANGEBYSCORE|ZREVRANGEBYSCORE <key> <bound> <bound> [WITHSCORES] [<limit>]",
    "ZRANGESTORE <key> <key> <rank>,<rank>|<bound>,<bound>,BYSCORE [REV] [<limit>|WITHSCORES]",
    "ZCOUNT|ZCOUNT|ZREMRANGEBYSCORE <key> <bound> <bound>",
    "ZREMRANGEBYRANK <key> <rank> <rank>",
    "ZPOPMIN|ZPOPMAX <key> [<-1..3>]",
    "BZPOPMIN|BZPOPMAX <key>... 0|0.5|-1",
    "ZMPOP|BZMPOP,1 1,<key>|2,<key>,<key> MIN|MAX [COUNT,<0..3>]",
    "ZUNION|ZINTER 2 <input> <input> [WEIGHTS,<weight>,<weight>] [AGGREGATE,<aggregate>] [WITHSCORES]",
    "ZUNIONSTORE|ZINTERSTORE <key> 3 <input> <input> <input> [WEIGHTS,1,<weight>,2] [AGGREGATE,<aggregate>]",
    "ZDIFF|ZDIFFSTORE,<key>|ZINTERCARD 1,<input>|2,<input>,<input> [WITHSCORES|LIMIT,<-1..3>]",
    "ZRANDMEMBER <key> [<-9..9>|900] [WITHSCORES]",
    "ZSCAN <key> 0 [MATCH,*1|COUNT,0] COUNT 9999",
    "SADD set <member>...",
];

const LEX_COMMANDS: &[&str] = &[
    "ZADD lex 0,<member>...",
    "ZRANGEBYLEX|ZREVRANGEBYLEX lex <lex> <lex> [<limit>]",
    "ZRANGE|ZRANGESTORE,c lex <lex> <lex> BYLEX [REV] [<limit>|WITHSCORES]",
    "ZLEXCOUNT|ZLEXCOUNT|ZREMRANGEBYLEX lex <lex> <lex>",
];

fn sequence(dice: &mut Dice, is_large: bool) -> Vec<Step> {
    let either = |small, large| if is_large { large } else { small };
    let names = [
        ("key", "a|a|a|a|a|b|b|b|b|c|string"),
        ("input", "<key>|<key>|set"),
        ("member", either("m<0..9>|m<0..40>|\"\"|7", "m<0..400>|m<0..400>|m<0..9>|m<300x>|m<301x>|m<3000x>")),
        ("score", either("<-3..3>|<-3..3>|0.1|-0|1e17|inf|-inf", "<1..60>|<1..60>|2.5|inf")),
        // Redis keeps the sign of 0 in large sets only, so their scores are positive.
        ("weight", either("<-2..2>|0.5|inf", "<1..3>")),
        ("aggregate", "SUM|MIN|MAX"),
        ("rank", either("<-5..5>|<-5..5>|9223372036854775807|-9223372036854775808", "<-320..320>")),
        ("bound", "<score>|(<score>|-inf|+inf|1e999|(|\"\\x201\""),
        ("lex", "-|+|\"[m3\"|\"[m25\"|\"[\"|(<member>"),
        ("limit", "LIMIT,<-1..4>,<-1..4>"),
    ];
    let mut steps = vec![Step::line("SET string 1")];
    for (key, scores) in [("a", 60), ("b", 5), ("lex", 0)].into_iter().filter(|_| is_large) {
        let len = dice.pick(&[23, 127, 300]);
        let pair = |number| [(dice.below(scores.max(1)) + scores.min(1)).to_string(), format!("m{number}")];
        steps.push(Step::new(["ZADD", key]).args((0..len).flat_map(pair)));
    }
    steps.extend((0..200).map(|_| {
        let is_lex = dice.one_in(6);
        let step = dice.step_of(if is_lex { LEX_COMMANDS } else { COMMANDS }, &names);
        match &step.words[0][..] {
            b"ZRANDMEMBER" => dice.spoil(step, 8).compare(SAME_SHAPE),
            b"ZSCAN" if is_large => step.compare(whole_scan::<2>()),
            // Redis shows the scores of a small set in several ways here.
            b"ZSCAN" => dice.spoil(step, 8).compare(SAME_SHAPE),
            _ if is_large || (is_lex && step.words[0] == b"ZADD") => step,
            _ => dice.spoil(step, 8),
        }
    }));
    steps
}

#[test]
#[ignore = "needs outside programs"]
fn outside_small_sorted_sets_are_answered_as_by_redis() {
    harness::compare(30, |dice| sequence(dice, false));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_large_sorted_sets_are_answered_as_by_redis() {
    harness::compare(10, |dice| sequence(dice, true));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_small_sets_have_the_order_of_redis_in_scans_samples_and_lex_ranges_with_rising_scores() {
    harness::compare_lines(
        "ZADD k 1 a 2.5 b 3 c 4 d
         ZSCAN k 0 COUNT 1
         ZRANDMEMBER k 9 WITHSCORES
         ZRANGE k [b (d BYLEX
         ZREVRANGEBYLEX k [c -
         ZLEXCOUNT k (a +",
    );
}

#[test]
fn a_short_move_costs_less_and_is_still_reported() {
    let mut engine = harness::engine();
    for number in 0..10_000 {
        engine.run(&format!("ZADD z {number} member:{number:012}"));
    }
    let fuel = ["31.5", "9990.5"].map(|score| {
        assert_eq!(engine.run(&format!("ZADD z CH {score} member:000000000030")), "(integer) 1");
        assert_eq!(engine.tables().effects().events, [(0, "zadd".to_owned(), b"z".to_vec())]);
        assert_eq!(engine.tables().effects().wakes, [(0, "z".into(), 10_000)]);
        engine.least_fuel()
    });
    assert!(3 * fuel[0] < 2 * fuel[1], "{fuel:?}");
}

#[test]
fn changed_scores_give_the_ranks_of_a_sorted_vector() {
    for (members, padding) in [(10, 0), (200, 0), (8_000, 0), (600, 200), (600, 3_000)] {
        let mut dice = Dice::new(members);
        let mut engine = harness::engine();
        let name = |number: u64| format!("{}{number:06}", "m".repeat(padding));
        let mut scores = Vec::from_iter((0..members).map(|_| dice.below(members) as i64));
        for (number, score) in (0..).zip(&scores) {
            engine.run(&format!("ZADD z {score} {}", name(number)));
        }
        for _ in 0..1_500 {
            let number = dice.below(members);
            let reach = dice.pick(&[2, 50, 2 * members]);
            let increment = dice.below(2 * reach) as i64 - reach as i64;
            scores[number as usize] += increment;
            let score = scores[number as usize];
            assert_eq!(engine.run(&format!("ZINCRBY z {increment} {}", name(number))), format!("(double) {score}"));
            let number = dice.below(members);
            let own = (scores[number as usize], number);
            let rank = scores.iter().copied().zip(0..).filter(|other| *other < own).count();
            assert_eq!(engine.run(&format!("ZRANK z {}", name(number))), format!("(integer) {rank}"));
        }
    }
}

#[test]
fn a_pop_that_finds_nothing_waits_for_sorted_sets() {
    let mut engine = harness::engine();
    engine.context_mut().may_wait = true;
    for line in ["BZPOPMIN a b 1.5", "BZPOPMAX a b 1.5", "BZMPOP 1.5 2 a b MIN COUNT 2"] {
        assert_eq!(engine.run(line), "(nil)");
        assert_eq!(engine.tables().effects().wait(), Some(&Wait::on(["a", "b"], 1500).class("zset")));
    }
    engine.run("SET a string");
    assert!(engine.run("BZPOPMIN a b 0").starts_with("(error) WRONGTYPE"));
    engine.context_mut().has_waited = true;
    assert_eq!(engine.run("BZPOPMIN a b 0"), "(nil)");
    engine.run("ZADD b 1 job");
    assert!(engine.run("BZPOPMIN a b 0").contains("job"));
    assert_eq!(engine.tables().effects().wait(), None);
}

#[test]
fn every_change_tells_waiters_how_many_members_there_are() {
    let mut engine = harness::engine();
    for (line, key, members) in [
        ("ZADD a 1 x 2 y 3 z", "a", 3),
        ("ZINCRBY a 1 w", "a", 4),
        ("GEOADD g 1 1 x", "g", 1),
        ("ZUNIONSTORE b 2 a g", "b", 4),
        ("ZRANGESTORE b a 0 1", "b", 2),
        ("ZREM a x", "a", 3),
        ("ZREMRANGEBYRANK a 0 0", "a", 2),
        ("ZPOPMAX a", "a", 1),
        ("BZPOPMIN a 0", "a", 0),
    ] {
        engine.run(line);
        assert_eq!(engine.tables().effects().wakes, [(0, key.into(), members)], "{line}");
    }
}
