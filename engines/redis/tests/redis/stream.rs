//! Tests of streams.

use outboard_sdk::Wait;
use outboard_sdk::testing::{TestEngine, continue_script, words};

use crate::harness::{Compare, Dice, Step, Value, assert_nothing_is_left, compare, compare_steps, engine};
use crate::list::written;

const NAMES: &[(&str, &str)] = &[
    ("key", "a|a|a|a|a|a|a|a|b|b|b|text"),
    ("group", "g|g|g|g|h|g<300x>"),
    ("consumer", "c<1..3>|c<1..3>|c<300x>"),
    ("pair", "f<0..2> <0..99>|<0..99>|\"\"|v<200x>|v<700x>"),
    ("id", "<near>|<near>|<near>|<near>|<near>|<near>|0|0-1|18446744073709551615-18446744073709551615"),
    ("bound", "<id>|<id>|(<id>"),
    ("range", "-|<bound> +|<bound>"),
    ("count", "<-1..4>|<0..200>"),
    ("idle", "0|0|-1|100000000"),
    ("trim", "MAXLEN,<length>|MAXLEN,=,<length>|MINID,<near>|MAXLEN,<length>,LIMIT,<0..1>|MAXLEN,~,100000"),
];

const PATTERNS: &[&str] = &[
    "XADD <key> [NOMKSTREAM] <new> <pair>...",
    "XADD <key> <new> <pair>",
    "XADD <key> <new>|<new>|<near>|0-0 <pair>",
    "XADD,<key>,<trim>,<new>,<pair>|XTRIM,<key>,<trim>|XLEN,<key>",
    "XDEL <key> <id>...",
    "XRANGE <key> <range> [COUNT,<count>]",
    "XREVRANGE <key> +|<bound> -|<bound> [COUNT,<count>]",
    "XSETID <key> <near>|<now> [ENTRIESADDED,<-1..900>] [MAXDELETEDID,<id>]",
    "XREAD [COUNT,<count>] [BLOCK,<-1..9>] STREAMS <key>,<id>|<key>,<key>,$,<id>|<key>,<key>,<id>,<id>|<key>,>",
    "XGROUP CREATE <key> <group> $|0|<id> [MKSTREAM] [ENTRIESREAD,<-2..20>]",
    "XGROUP SETID,<key>,<group>,<id>|SETID,<key>,<group>,$,ENTRIESREAD,<-1..20>|DESTROY,<key>,h|DESTROY,b,g",
    "XGROUP CREATECONSUMER|DELCONSUMER <key> <group> <consumer>",
    "XREADGROUP GROUP <group> <consumer> [COUNT,<count>] [BLOCK,1] STREAMS <key> >",
    "XREADGROUP GROUP <group> <consumer> [COUNT,<count>] [NOACK] STREAMS <key>,<id>|<key>,<key>,>,0|<key>,>|<key>,$",
    "XACK <key> <group> <id>...",
    "XPENDING <key> <group>",
    "XPENDING <key> <group> [IDLE,<idle>] <range> <count> [<consumer>]",
    "XCLAIM <key> <group> <consumer> <idle> <id>... [IDLE,5|TIME,-1] [RETRYCOUNT,<-1..5>] [FORCE] [JUSTID] \
     [LASTID,<near>]",
    "XAUTOCLAIM <key> <group> <consumer> <idle> -|<bound> [COUNT,<count>] [JUSTID]",
    "XINFO STREAM,<key>|STREAM,<key>,FULL|STREAM,<key>,FULL,COUNT,<count>",
    "XINFO GROUPS,<key>|GROUPS,<key>|CONSUMERS,<key>,<group>",
];

/// Replaces what depends on the clock or on Redis's memory with 0.
pub(crate) fn steady(value: &Value) -> Value {
    const UNSTEADY: [&[u8]; 4] = [b"radix-tree-keys", b"radix-tree-nodes", b"idle", b"inactive"];
    let zero = Value::Line(':', "0".to_owned());
    match value {
        Value::Line(':', _) if value.number() > Some(1e12) => zero,
        Value::Line(..) | Value::Bulk(_) => value.clone(),
        Value::Many(sign, all) => {
            let is_unsteady = |at: usize| at > 0 && UNSTEADY.contains(&all[at - 1].bytes()) && all[at].bytes() != b"-1";
            Value::Many(
                *sign,
                (0..all.len()).map(|at| if is_unsteady(at) { zero.clone() } else { steady(&all[at]) }).collect(),
            )
        }
    }
}

/// The rows of XPENDING without their idle times.
fn pending_rows(value: &Value) -> Vec<Vec<&Value>> {
    let row = |row| Value::elements(row).iter().enumerate().filter(|(at, _)| *at != 2).map(|(_, cell)| cell).collect();
    value.elements().iter().map(row).collect()
}

pub(crate) fn comparable(step: Step) -> Step {
    match &step.words[0][..] {
        b"XINFO" => step.compare(Compare::Custom(|ours, theirs| steady(ours) == steady(theirs))),
        b"XPENDING" if step.words.len() > 3 => {
            step.compare(Compare::Custom(|ours, theirs| pending_rows(ours) == pending_rows(theirs)))
        }
        _ => step,
    }
}

fn sequence(dice: &mut Dice) -> Vec<Step> {
    let mut steps = vec![Step::line("SET text x"), Step::line("XGROUP CREATE a g 0 MKSTREAM")];
    let filled = dice.pick(&[0, 0, 400]);
    steps.extend((1..=filled).map(|ms| dice.step(&format!("XADD a {ms} <pair>"), NAMES)));
    for at in 0..500 {
        let ms = filled + at / 8;
        let (near, now) = (format!("<{}..{ms}>|{ms}-<0..2>", (ms - 12).max(0)), format!("{ms}-9"));
        let near = if filled > 0 && dice.one_in(2) { format!("<0..{}>", at / 2) } else { near };
        let (new, length) = (format!("{ms}-*"), format!("<{}..{}>", (filled - at).max(0), filled + 30));
        let names = [NAMES, &[("near", &near), ("now", &now), ("new", &new), ("length", &length)]].concat();
        let pattern = dice.pick(PATTERNS);
        let step = dice.step(pattern, &names);
        // A changed idle time could be so short that the result depends on the clock.
        let has_idle_time = ["XCLAIM", "XAUTOCLAIM", "XPENDING"].iter().any(|name| pattern.starts_with(name));
        steps.push(comparable(if has_idle_time { step } else { dice.spoil(step, 12) }));
    }
    steps.push(comparable(Step::line("XINFO STREAM a FULL COUNT 0")));
    steps
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_commands_equal_redis() {
    compare(12, sequence);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_wrong_claims_and_the_last_ids_equal_redis() {
    let lines = "XADD a 5-18446744073709551615 f v; XADD a 5-* f v; XADD a 1-2-* f v; XADD a 007-+1 f v
        XGROUP CREATE a g 0; XCLAIM a g c x 1; XCLAIM a g c 0 1 IDLE; XCLAIM a g c 0 1 IDLE x; XCLAIM a g c 0 1 TIME x
        XCLAIM a g c 0 1 RETRYCOUNT x; XCLAIM a g c 0 1 LASTID x; XCLAIM a g c 0 force 1; XAUTOCLAIM a g c x 0
        XAUTOCLAIM a g c 0 x; XAUTOCLAIM a g c 0 0 COUNT; XAUTOCLAIM a g c 0 0 COUNT 8000000000000000000
        XPENDING a g -; XPENDING a g IDLE x - +; XPENDING a g IDLE 1 - +; XPENDING a g - + x; XPENDING a g x + 1
        XPENDING a g - + 1 c d; XPENDING a g IDLE 1 - + 1 c d; XREAD NOACK STREAMS a 0; XREAD GROUP g c STREAMS a 0
        XREADGROUP COUNT 1 NOACK STREAMS a >; XREAD BLOCK 9223372036854775807 STREAMS a 0
        XRANGE a (- +; XRANGE a - (0-0
        XADD a 18446744073709551615-18446744073709551615 f v; XADD a * f v; XREAD STREAMS a 7-1; XGROUP HELP x";
    compare_steps(&lines.split([';', '\n']).map(Step::line).collect::<Vec<_>>());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_approximate_trimming_of_small_entries_equals_redis() {
    compare(4, |dice| {
        let step = |ms: u32| {
            let pattern = match dice.below(60) {
                0 => "XTRIM a MAXLEN ~|~|= <0..500>|<300..500>".to_owned(),
                1 => format!("XTRIM a MINID ~ <0..{ms}> [LIMIT,<0..250>]"),
                _ => format!("XADD a [MAXLEN,~,450] {ms} f v"),
            };
            dice.step(&pattern, &[])
        };
        (1..1_200).map(step).chain([Step::line("XRANGE a - +")]).collect()
    });
}

#[test]
fn ids_and_idle_times_follow_the_clock() {
    continue_script(
        &mut engine(),
        r#"
        XADD a * f v                          => "1700000000000-0"
        XADD a * f v                          => "1700000000000-1"
        XGROUP CREATE a g 0                   => OK
        XCLAIM a g c 0 1700000000000 FORCE JUSTID IDLE 100 => 1) "1700000000000-0"
        .wait 400
        XADD a * f v                          => "1700000000400-0"
        XPENDING a g IDLE 501 - + 1           => (empty array)
        XPENDING a g IDLE 500 - + 1           => 1) 1) "1700000000000-0"
                                              |  2) "c"
                                              |  3) (integer) 500
                                              |  4) (integer) 1
        XCLAIM a g d 501 1700000000000 JUSTID => (empty array)
        XCLAIM a g d 500 1700000000000 JUSTID => 1) "1700000000000-0"
        XCLAIM a g c 1 1700000000000 JUSTID   => (empty array)
        "#,
    );
}

fn wait_of(engine: &mut TestEngine, line: &str) -> Wait {
    assert_eq!(engine.run(line), "(nil)");
    engine.tables().effects().wait().expect("the command waits").clone()
}

#[test]
fn xread_waits_for_entries_after_the_last_one_at_its_first_attempt() {
    let mut engine = engine();
    engine.run("XADD a 5 f v");
    let wait = wait_of(&mut engine, "XREAD BLOCK 70 STREAMS a b $ $");
    assert_eq!(
        wait,
        Wait::on(["a", "b"], 70).class("stream").retry(words("XREAD COUNT 0 BLOCK 70 STREAMS a b 5-0 0-0"))
    );
    engine.run("SET b text");
    engine.run("XADD a 6 f v");
    engine.context_mut().has_waited = true;
    assert!(String::from_utf8(engine.call(&wait.retry).unwrap()).unwrap().contains("6-0"));
}

#[test]
fn consumers_wait_by_group_and_learn_when_it_is_gone() {
    let mut engine = engine();
    engine.run("XGROUP CREATE a g $ MKSTREAM");
    engine.run("XGROUP CREATE a h $");
    let [one, same, other] = ["g c", "g d", "h c"]
        .map(|names| wait_of(&mut engine, &format!("XREADGROUP GROUP {names} BLOCK 0 STREAMS a >")));
    assert!(one == same && one.class != other.class);
    for line in ["XADD a 1 f v", "XGROUP SETID a g 0", "XSETID a 2", "XGROUP DESTROY a g", "SET a text"] {
        engine.run(line);
        assert_eq!(engine.tables().effects().wakes, [(0, b"a".to_vec(), u32::MAX)], "{line}");
    }
    engine.context_mut().has_waited = true;
    assert!(engine.run("XREADGROUP GROUP h c BLOCK 0 STREAMS a >").contains("WRONGTYPE"));
}

#[test]
fn oversized_names_of_consumers_are_refused() {
    let (mut engine, long) = (engine(), "x".repeat(1 << 20));
    assert!(engine.call(&["XADD", "a", "*", "f", &long]).is_ok());
    assert!(engine.call(&["XGROUP", "CREATE", "a", &long, "0"]).is_ok());
    assert!(engine.call(&["XGROUP", "CREATECONSUMER", "a", &long, &long]).unwrap_err().contains("at most 64 KiB"));
}

#[test]
fn a_large_stream_with_many_groups_changes_few_records_and_frees_them_all() {
    let mut engine = engine();
    for ms in 1..=10_000 {
        engine.call(&["XADD", "a", &ms.to_string(), "field", "value"]).unwrap();
    }
    for group in 0..300 {
        engine.run(&format!("XGROUP CREATE a g{group} 0"));
        engine.run(&format!("XREADGROUP GROUP g0 c{} COUNT 30 STREAMS a >", group % 200));
    }
    assert!(written(&mut engine, "XACK a g0 4000").len() <= 6);
    assert!(written(&mut engine, "XREADGROUP GROUP g0 c0 COUNT 1 STREAMS a >").len() <= 8);
    let mut small = 0;
    for _ in 0..100 {
        small += usize::from(matches!(written(&mut engine, "XADD a MAXLEN 10000 * field value")[..], [..1_600]));
    }
    assert!(small >= 80, "{small} of 100");
    continue_script(&mut engine, "XGROUP DELCONSUMER a g0 c1 => (integer) 60 \n XTRIM a MAXLEN 0 => (integer) 10000");
    (0..300).for_each(|group| assert_eq!(engine.run(&format!("XGROUP DESTROY a g{group}")), "(integer) 1"));
    while engine.run("HOUSEKEEPING") != "(nil)" {}
    assert_eq!(engine.tables().records().count(), 2, "only the key and the database's counters are left");
}

#[test]
fn trimming_most_of_a_long_stream_is_quick() {
    let mut engine = engine();
    (1..=3_000).for_each(|ms| drop(engine.call(&["XADD", "a", &ms.to_string(), "field", "value"])));
    assert!(written(&mut engine, "XTRIM a MINID 3000").len() < 5);
    continue_script(
        &mut engine,
        "XLEN a => (integer) 1 \n XADD a 3000-* f v => \"3000-1\" \n XDEL a 3000 => (integer) 1",
    );
    assert_nothing_is_left(&mut engine);
}
