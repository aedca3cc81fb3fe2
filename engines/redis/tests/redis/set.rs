//! Sets.

use crate::elements::{SAME_SHAPE, whole_scan};
use crate::harness::{self, Compare, Dice, Step, Value};

const COMMANDS: &[&str] = &[
    "SADD <key> <member>...",
    "SADD <key> <member>...",
    "SREM|SMISMEMBER <key> <member>...",
    "SISMEMBER <key> <member>",
    "SMOVE <key> <key> <member>",
    "SCARD|SMEMBERS <key>",
    "SINTER|SUNION|SDIFF <key>...",
    "SINTERSTORE|SUNIONSTORE|SDIFFSTORE c|d <key>...",
    "SINTERCARD 1,<key>|2,<key>,<key>|3,<key>,<key>,<key> [LIMIT,<-1..4>]",
    "SSCAN <key> 0 [MATCH,*1|COUNT,0] COUNT 9999",
    "SRANDMEMBER <key> [<-9..9>|900]",
    "SPOP <key> [<-1..3>|<0..200>]",
];

/// Returns the command that removes in Redis what SPOP has chosen in the engine.
fn remove_popped(step: &Step, reply: &Value) -> Vec<Vec<u8>> {
    let popped = if let Value::Bulk(_) = reply { std::slice::from_ref(reply) } else { reply.elements() };
    if popped.is_empty() {
        return step.words.clone();
    }
    Step::new(["SREM"]).arg(&step.words[1]).args(popped.iter().map(Value::bytes)).words
}

fn is_same_pop(ours: &Value, theirs: &Value) -> bool {
    let popped = if let Value::Bulk(_) = ours { 1 } else { ours.elements().len() };
    if popped == 0 { ours == theirs } else { theirs.number() == Some(popped as f64) }
}

fn sequence(dice: &mut Dice, is_large: bool) -> Vec<Step> {
    let small = dice.pick(&["<-4..4>|9223372036854775807|-9223372036854775808", "<-4..4>|<-4..4>|m<0..3>|\"\"|01"]);
    let large = "<0..600>|<0..600>|<0..600>|m<0..200>|m<300x>|m<5000x>";
    let names = [("key", "a|a|a|a|b|b|b|b|c|d|string"), ("member", if is_large { large } else { small })];
    let mut steps = vec![Step::line("SET string 1")];
    for key in ["a", "b"].into_iter().filter(|_| is_large) {
        let (prefix, len) = dice.pick(&[("", 510), ("", 600), ("m", 126), ("m", 600)]);
        steps.push(Step::new(["SADD", key]).args((0..len).map(|number| format!("{prefix}{}", number % 590))));
    }
    steps.extend((0..120).map(|_| {
        let step = dice.step_of(COMMANDS, &names);
        if step.words[0] == b"SSCAN" {
            return step.compare(whole_scan::<1>());
        }
        let step = dice.spoil(step, 8);
        let is_ordered = !is_large && step.words.get(1).is_some_and(|key| key == b"a" || key == b"b");
        match &step.words[0][..] {
            b"SRANDMEMBER" => step.compare(SAME_SHAPE),
            b"SPOP" => step.for_redis(remove_popped).compare(Compare::Custom(is_same_pop)).ignore_events(),
            b"SMEMBERS" if is_ordered => step,
            b"SMEMBERS" | b"SINTER" | b"SUNION" | b"SDIFF" => step.compare(Compare::Unordered),
            _ => step,
        }
    }));
    steps
}

#[test]
#[ignore = "needs outside programs"]
fn outside_small_sets_are_answered_as_by_redis() {
    harness::compare(20, |dice| {
        let mut steps = sequence(dice, false);
        // A stored result may have another order.
        steps.retain(|step| {
            !step.words[0].ends_with(b"STORE") || step.words.get(1).is_none_or(|key| key[..] > b"b"[..])
        });
        steps
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_large_sets_are_answered_as_by_redis() {
    harness::compare(8, |dice| sequence(dice, true));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_spop_reports_the_events_of_redis() {
    let lines = ["SADD k a b c d", "SPOP k", "SPOP k 0", "SPOP k 2", "SPOP k", "SADD k a b", "SPOP k 5", "SPOP k"];
    harness::compare_steps(&lines.map(|line| Step::line(line).compare(SAME_SHAPE)));
}
