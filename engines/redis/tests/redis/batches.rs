//! Commands with many members or ids, which change a tree in batches and look keys up leaf by leaf.

use crate::harness::{Compare, Dice, Step, compare};
use crate::stream::comparable;

/// Extends a command with many words of a pattern.
fn many(dice: &mut Dice, start: &str, pattern: &str) -> Step {
    let names = [("member", "m<0..900>|m<0..900>|m<0..900>|<0..99>|m<300x>|m<301x>|m<3000x>")];
    let count = dice.pick(&[15, 16, 100, 700]);
    (0..count).fold(dice.step(start, &[]), |step, _| step.args(dice.step(pattern, &names).words))
}

#[test]
#[ignore = "needs outside programs"]
fn outside_many_members_of_sets_and_sorted_sets_equal_redis() {
    compare(4, |dice| {
        let mut steps = Vec::new();
        for _ in 0..12 {
            steps.push(many(dice, "SADD|SADD|SREM s|t", "<member>"));
            steps.push(many(dice, "ZADD z [NX|XX|GT|LT] [CH]", "<1..50> <member>"));
            steps.push(many(dice, "ZREM z", "<member>"));
            let pop = dice.step("SPOP s <20..200>", &[]).ignore_events();
            let pop =
                pop.compare(Compare::Custom(|ours, theirs| theirs.number() == Some(ours.elements().len() as f64)));
            steps.push(pop.for_redis(|_, ours| {
                Step::line("SREM s absent").args(ours.elements().iter().map(|member| member.bytes())).words
            }));
            steps.extend(["SMEMBERS s", "SMEMBERS t"].map(|line| Step::line(line).compare(Compare::Unordered)));
            steps.push(dice.step("ZINTER|ZDIFF 2,s,t|3,s,t,z|2,z,s WITHSCORES", &[]));
            steps.push(Step::line("ZRANGE z 0 -1 WITHSCORES"));
        }
        steps
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_many_ids_of_a_stream_equal_redis() {
    compare(4, |dice| {
        let mut steps: Vec<Step> = (1..=900).map(|ms| dice.step(&format!("XADD a {ms} f v|v<300x>"), &[])).collect();
        steps.extend(["XGROUP CREATE a g 0", "XREADGROUP GROUP g c STREAMS a >"].map(Step::line));
        for _ in 0..6 {
            let mut step = many(dice, "XACK,a,g|XDEL,a|XCLAIM,a,g,d,0", "<0..1000>");
            let ids = step.words.iter().position(|word| word[0].is_ascii_digit()).expect("it has ids");
            if dice.one_in(2) {
                step.words[ids..].sort_by_key(|id| (id.len(), id.clone()));
            }
            steps.extend([step, dice.step("XREADGROUP GROUP g c|d STREAMS a 0", &[])]);
        }
        steps.push(comparable(Step::line("XINFO STREAM a FULL COUNT 0")));
        steps
    });
}
