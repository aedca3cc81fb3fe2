//! HyperLogLogs.

use outboard_sdk::testing::continue_script;

use crate::harness::{self, Compare, Dice, Step, Value};

/// Redis caches the count in the header, and the engine does not.
fn is_same_but_for_the_cache(ours: &Value, theirs: &Value) -> bool {
    let (Value::Bulk(ours), Value::Bulk(theirs)) = (ours, theirs) else { return ours == theirs };
    ours.get(..8) == theirs.get(..8) && ours.get(16..) == theirs.get(16..)
}

fn step(dice: &mut Dice, is_counted: bool) -> Step {
    let names = [("key", "a|a|a|a|b|b|b|c|c|d|d|string|set")];
    match dice.below(6) {
        0 | 1 => {
            let count = dice.pick(&[0, 1, 3, 40, 400, 900]);
            let step = dice.step("PFADD <key> [\"\"]", &names);
            step.args((0..count).map(|_| format!("{:1$}", dice.below(9_999), dice.below(20) as usize)))
        }
        2 => dice.step("PFMERGE <key> [<key>] [<key>]", &names),
        3 if is_counted => dice.step("PFCOUNT <key>", &names),
        3 | 4 => dice.step("PFCOUNT <key> <key>...", &names),
        _ if is_counted => dice.step("GET <key>", &names).compare(Compare::Custom(is_same_but_for_the_cache)),
        _ => dice.step("GET <key>", &names),
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_hyperloglogs_have_the_counts_and_the_bytes_of_redis() {
    harness::compare(16, |dice| {
        let is_counted = dice.one_in(2);
        let mut steps = ["SET string 1", "SADD set 1", "PFADD", "PFCOUNT", "PFMERGE"].map(Step::line).to_vec();
        steps.extend((0..80).map(|_| step(dice, is_counted)));
        steps
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_high_ranks_and_damaged_values_are_answered_as_by_redis() {
    let header = |encoding: u8| [&b"HYLL"[..], &[encoding], &[0; 10], &[0x80]].concat();
    let mut steps = Vec::new();
    for (encoding, body) in [
        (0, [[0x33, 0x4a, 0x51], [0x14, 0x45, 0x51]].concat().repeat(2048)),
        (0, vec![0; 12_287]),
        (1, vec![0xff, 0x7f, 0xfb]),
        (1, vec![0x7f, 0xfe]),
        (1, vec![0x7f, 0xff, 0x00]),
        (1, vec![]),
        (2, vec![0x7f, 0xff]),
    ] {
        steps.push(Step::new(["SET", "a"]).arg([header(encoding), body].concat()));
        steps.extend(["PFMERGE b a", "GET b", "PFCOUNT a", "DEL b"].map(Step::line));
    }
    harness::compare_steps(&steps);
}

#[test]
fn a_hyperloglog_keeps_its_expiry() {
    continue_script(
        &mut harness::engine(),
        "PFADD a x      => (integer) 1
        PEXPIRE a 50    => (integer) 1
        PFADD a y       => (integer) 1
        PFMERGE a b     => OK
        PTTL a          => (integer) 50
        .wait 51
        PFCOUNT a       => (integer) 0",
    );
}
