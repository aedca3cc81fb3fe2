//! Tests of lists.

use outboard_sdk::Wait;
use outboard_sdk::testing::{TestEngine, continue_script};

use crate::harness::{Dice, Step, assert_nothing_is_left, compare, compare_lines, engine};

const NAMES: &[(&str, &str)] = &[
    ("key", "a|a|a|a|b|b|b|c|text"),
    ("element", "e<0..5>|e<0..5>|<0..300>|\"\"|m<100x>|m<255x>|l<256x>|l<2000x>"),
    ("index", "<-4..4>|<-4..4>|<-400..400>|9223372036854775807|-9223372036854775808"),
    ("count", "<0..3>|<0..3>|<-1..150>"),
    ("end", "LEFT|right"),
    ("timeout", "0|0.01|1|1|1|-1|1e30"),
];

const PATTERNS: &[&str] = &[
    "LPUSH|RPUSH <key> <element>...",
    "LPUSH|RPUSH|LPUSHX|RPUSHX <key> <element>...",
    "LPOP|RPOP <key> [<count>]",
    "BLPOP|BRPOP <key>... <timeout>",
    "LMPOP|BLMPOP,<timeout> 1,<key>|2,<key>,<key> <end> [COUNT,<count>]",
    "LMOVE <key> <key> <end> <end>",
    "BLMOVE <key> <key> <end> <end> <timeout>",
    "RPOPLPUSH,<key>,<key>|BRPOPLPUSH,<key>,<key>,<timeout>",
    "LLEN,<key>|LINDEX,<key>,<index>",
    "LRANGE <key> <index> <index>",
    "LSET <key> <-4..4>|<-400..400> <element>",
    "LINSERT <key> BEFORE|after <element> <element>",
    "LREM <key> <-3..3>|<-100..100> <element>",
    "LTRIM <key> <0..3>,<-4..-1>|<0..3>,<-4..-1>|<0..60>,<-60..-1>|<index>,<index>",
    "LPOS <key> <element> [RANK,<index>] [COUNT,<count>] [MAXLEN,<count>]",
];

fn long_push(dice: &mut Dice) -> Step {
    let count = dice.pick(&[30, 200, 1_200]);
    (0..count).fold(dice.step("LPUSH|RPUSH a|b", NAMES), |step, _| step.args(dice.step("<element>", NAMES).words))
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_commands_equal_redis() {
    compare(12, |dice| {
        let (mut steps, is_large) = (vec![Step::line("SET text x")], dice.one_in(2));
        for _ in 0..400 {
            let pattern = dice.pick(PATTERNS);
            let step = if is_large && dice.one_in(60) { long_push(dice) } else { dice.step(pattern, NAMES) };
            steps.push(dice.spoil(step, 12));
        }
        steps.extend(["a", "b", "c"].map(|key| Step::new(["LRANGE", key, "0", "-1"])));
        steps
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_move_within_a_list_of_one_element_keeps_the_key() {
    compare_lines("RPUSH a x \n LMOVE a a LEFT RIGHT \n RPOPLPUSH a a \n LRANGE a 0 -1");
}

fn wakes(engine: &TestEngine) -> Vec<(&[u8], u32)> {
    engine.tables().effects().wakes.iter().map(|(_, key, count)| (&key[..], *count)).collect()
}

#[test]
fn blocking_commands_wait_and_changes_wake() {
    let mut engine = engine();
    for (line, keys) in [("BRPOP a b 1.5", 2), ("BLMPOP 1.5 2 a b LEFT", 2), ("BLMOVE a b LEFT LEFT 1.5", 1)] {
        assert_eq!(engine.run(line), "(nil)");
        assert_eq!(engine.tables().effects().wait(), Some(&Wait::on(&["a", "b"][..keys], 1_500).class("list")));
    }
    engine.run("RPUSH a 1 2 3");
    assert_eq!(wakes(&engine), [(&b"a"[..], 3)]);
    engine.run("BRPOPLPUSH a b 0");
    assert_eq!((wakes(&engine), engine.tables().effects().wait()), (vec![(&b"b"[..], 1), (b"a", 2)], None));
    engine.run("LPOP a 5");
    assert_eq!(wakes(&engine), [(&b"a"[..], 0)]);
    assert!(engine.run(&format!("BLPOP {} 0", "k ".repeat(100_001))).contains("at most 100000 keys"));
}

#[test]
fn a_client_that_has_waited_skips_keys_of_other_types() {
    let mut engine = engine();
    engine.run("SET a text");
    engine.context_mut().has_waited = true;
    continue_script(&mut engine, "BLPOP a b 0 => (nil) \n BLMOVE a b LEFT LEFT 0 => (nil)");
    assert!(engine.tables().effects().wait().is_some());
    engine.run("RPUSH b x");
    assert!(engine.run("BLMOVE b a LEFT LEFT 0").contains("WRONGTYPE"));
    assert_eq!(engine.run("BLPOP a b 0"), "1) \"b\"\n2) \"x\"");
}

fn long_list(len: u32) -> TestEngine {
    let mut engine = engine();
    let words = ["RPUSH".to_owned(), "a".to_owned()].into_iter().chain((0..len).map(|at| format!("job-{at:08}")));
    engine.call(&words.collect::<Vec<_>>()).expect("the command succeeds");
    engine
}

#[test]
fn most_pushes_and_pops_of_a_long_queue_write_one_small_record() {
    let mut engine = long_list(50_000);
    let mut small = 0;
    for line in ["LPUSH a job-00000000", "RPOP a"].repeat(500) {
        let written = written(&mut engine, line);
        assert!(written.len() <= 8, "{line} writes {} records", written.len());
        small += usize::from(matches!(written[..], [..1_600]));
    }
    assert!(small > 950, "{small} of 1,000");
}

/// Runs a write, and returns the sizes of the records that it has changed.
pub(crate) fn written(engine: &mut TestEngine, line: &str) -> Vec<usize> {
    let mut tables = engine.tables().clone();
    tables.begin();
    // With this seed, the command does not sweep.
    let moment = outboard_sdk::Moment { index: 0, time_ms: engine.now_ms(), seed: 1 };
    let words = outboard_sdk::testing::words(line);
    redis_engine::ENGINE.apply_in(&mut tables, moment, *engine.context_mut(), words).expect("the command succeeds");
    engine.run(line);
    tables.changes().iter().map(|change| change.after.as_ref().map_or(0, Vec::len)).collect()
}

#[test]
fn trimming_most_of_a_long_list_is_quick() {
    let mut engine = long_list(50_000);
    assert!(written(&mut engine, "LTRIM a 100 199").len() < 10);
    continue_script(&mut engine, "LLEN a => (integer) 100 \n LINDEX a 0 => \"job-00000100\"");
    assert_nothing_is_left(&mut engine);
}
