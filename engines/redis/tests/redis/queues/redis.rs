//! Compares random commands with Redis 8.8, and those that Valkey 9 has also with Valkey.

use outboard_test_support::RedisServer;

use crate::harness::{self, Compare, Dice, Step, Value, ask, engine};
use crate::stream::steady;

const NAMES: &[(&str, &str)] = &[
    ("key", "a|a|a|a|a|a|a|a|a|a|b|b|b|text|none"),
    ("group", "g|g|g|g|h|h|other"),
    ("consumer", "c<1..3>"),
    ("ids", "IDS,1,<id>|ids,2,<id>,<id>|IDS,5,<id>,<id>,<id>,<id>,<id>"),
    ("references", "KEEPREF|DELREF|ACKED|acked"),
    // Only released entries and those that TIME has changed are idle for a day.
    ("idle", "0|0|86400000|86400000|9223372036854775807"),
];

const GROUPS: &[&str] = &[
    "XADD <key> <new> f <0..9>",
    "XADD a <new> f <0..9>",
    "XADD,<key>,<trim>,<references>,<new>,f,v|XADD,<key>,<references>,<new>,f,v|XTRIM,<key>,<references>,<trim>",
    "XDELEX <key> [<references>] <ids>",
    "XACKDEL <key> <group> [<references>] <ids>",
    "XACKDEL,<key>,<group>|XDELEX,<key> <ids>|<references> <ids>|<references>|IDS,<0..2> [<references>]",
    "XNACK <key> <group> SILENT|FAIL|fatal <ids> [RETRYCOUNT,<-1..5>] [FORCE]",
    "XNACK <key> <group> SILENT|FAIL|FATAL [FORCE|IDS|RETRYCOUNT] <ids> [<ids>]",
    "XREADGROUP GROUP <group> <consumer> COUNT <1..6> [NOACK] STREAMS <key> >|>|>|0",
    "XREADGROUP GROUP <group> <consumer> CLAIM <idle> [COUNT,<0..4>] [NOACK] [BLOCK,1] STREAMS <key> >",
    "XREADGROUP CLAIM <idle>|-1 COUNT <1..9> GROUP <group> <consumer> STREAMS a|b a|b >|>|0|+ >|>|0",
    "XCLAIM <key> <group> <consumer> <idle> <id>... [TIME,<0..3>] [RETRYCOUNT,<0..5>] [FORCE] [JUSTID]",
    "XAUTOCLAIM <key> <group> <consumer> <idle> -|<id> COUNT <1..4> [JUSTID]",
    "XACK,<key>,<group>,<id>|XDEL,<key>,<id>|XGROUP,DELCONSUMER,<key>,<group>,<consumer>|XGROUP,SETID,<key>,h,<id>",
    "XPENDING,<key>,<group>|XPENDING,<key>,<group>,-,+,99|XPENDING,<key>,<group>,IDLE,<idle>,-,+,99",
    "XINFO STREAM,<key>,FULL,COUNT,0|CONSUMERS,<key>,<group>",
    "XREAD [COUNT,<0..2>] [CLAIM,1] STREAMS <key> +",
    "COPY,a,b,REPLACE|XGROUP,DESTROY,<key>,h|XGROUP,CREATE,<key>,h,$|XGROUP,CREATE,<key>,h,0",
];

/// Removes the fields of XINFO that the engine shows only after their first use, if they still have
/// their first values. The counters from which the lag follows are those of Redis 7.2.
fn without_unused(value: &Value) -> Value {
    const UNUSED: &str = "idmp-duration=100 idmp-maxsize=100 pids-tracked=0 iids-tracked=0 iids-added=0 \
        iids-duplicates=0 nacked-count=0";
    let Value::Many(sign, all) = value else { return value.clone() };
    let is_unused = |pair: &[Value]| {
        let field = [pair[0].bytes(), b"=", pair[pair.len() - 1].bytes()].concat();
        UNUSED.split(' ').any(|unused| unused.as_bytes() == field)
            || matches!(pair[0].bytes(), b"lag" | b"entries-read")
    };
    Value::Many(*sign, all.chunks(2).filter(|pair| !is_unused(pair)).flatten().map(without_unused).collect())
}

/// Replaces the idle time in each row of four values with what the clock does not change about it.
fn without_idle_times(value: &Value) -> Value {
    let Value::Many(sign, all) = value else { return value.clone() };
    let mut all: Vec<Value> = all.iter().map(without_idle_times).collect();
    if let [Value::Bulk(_), _, idle @ Value::Line(':', _), Value::Line(':', _)] = &mut all[..] {
        let idle_ms = idle.number().expect("it is a number");
        *idle = Value::Line(':', format!("{} {}", idle_ms < 0.0, idle_ms > 1e12));
    }
    Value::Many(*sign, all)
}

fn comparable(step: Step) -> Step {
    let compare = match &step.words[0][..] {
        b"XINFO" => Compare::Custom(|ours, theirs| steady(&without_unused(ours)) == steady(&without_unused(theirs))),
        _ => Compare::Custom(|ours, theirs| without_idle_times(ours) == without_idle_times(theirs)),
    };
    step.compare(compare)
}

/// In a short stream, all entries are in the first node of Redis. In a long one, the results of `~`
/// and of MAXLEN with ACKED would depend on its nodes.
fn groups(dice: &mut Dice, filled: u64) -> Vec<Step> {
    let start = ["SET text x", "XGROUP CREATE a g 0 MKSTREAM", "XGROUP CREATE a h 0"];
    let mut steps = start.map(Step::line).to_vec();
    steps.extend((1..=filled).map(|ms| Step::line(&format!("XADD a {ms} f v"))));
    if filled > 0 {
        steps.push(dice.step("XREADGROUP GROUP g c1 COUNT <200..700> STREAMS a >", &[]));
        steps.push(dice.step("XREADGROUP GROUP h c1 COUNT <200..700> [NOACK] STREAMS a >", &[]));
    }
    for at in 0..400 {
        let ms = filled + at / 16 + 1;
        let (id, trim) = match filled {
            0 => {
                let trim = "MAXLEN,<3..20>|MAXLEN,~,<0..20>|MINID,<id>|MINID,~,<id>,LIMIT,<0..20>";
                (format!("<{}..{ms}>|<0..{ms}>|{ms}-1", ms.saturating_sub(4)), trim.to_owned())
            }
            _ => (format!("<{}..{}>|<0..{ms}>", at / 2, at / 2 + 20), format!("MINID,<0..{at}>")),
        };
        let new = format!("{ms}-*");
        let names = [NAMES, &[("id", &id), ("new", &new), ("trim", &trim)]].concat();
        let pattern = dice.pick(GROUPS);
        let step = dice.step(pattern, &names);
        // Another number could be a short idle time. XREAD has the error of Redis 7.2 for a missing id.
        let is_delicate = pattern.contains("<idle>") || pattern.starts_with("XREAD ") || pattern.starts_with("COPY");
        steps.push(comparable(if is_delicate || pattern.contains("<trim>") && filled > 0 {
            step
        } else {
            dice.spoil(step, 12)
        }));
    }
    steps.push(comparable(Step::line("XINFO STREAM a FULL COUNT 0")));
    steps
}

#[test]
#[ignore = "needs outside programs"]
fn outside_claims_releases_and_deletions_equal_redis() {
    harness::compare_with_newer(24, |dice| groups(dice, 0));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_claims_releases_and_deletions_in_long_streams_equal_redis() {
    harness::compare_with_newer(6, |dice| groups(dice, 700));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_approximate_trimming_of_pending_entries_equals_redis() {
    harness::compare_with_newer(6, |dice| {
        let step = |ms: u32| {
            let pattern = match dice.below(40) {
                0 => "XTRIM a MAXLEN ~|~|= <0..500>|<300..500> DELREF|KEEPREF".to_owned(),
                1 => format!("XTRIM a DELREF MINID ~ <0..{ms}> [LIMIT,<0..250>]"),
                2 => "XREADGROUP GROUP g c<1..2> STREAMS a >".to_owned(),
                3 => "XPENDING a g".to_owned(),
                4 => "XREADGROUP GROUP g c1 CLAIM 0 COUNT 3 STREAMS a >".to_owned(),
                _ => format!("XADD a [MAXLEN,~,450,DELREF] {ms} f v"),
            };
            comparable(dice.step(&pattern, &[]))
        };
        [Step::line("XGROUP CREATE a g 0 MKSTREAM")].into_iter().chain((1..1_200).map(step)).collect()
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_repeated_messages_equal_redis() {
    const PATTERNS: &[&str] = &[
        "XADD <key> [NOMKSTREAM] <sender> [MAXLEN,<2..30>] * <pair>...",
        "XADD <key> <sender> * <pair>",
        "XADD <key> <sender> * <pair> <pair>",
        "XADD <key> <sender>|IDMP,\"\",x|IDMP,p,\"\"|IDMPAUTO,\"\"|IDMP,p [<sender>] *|1|1-* <pair>",
        "XIDMPRECORD <key> <producer>|<producer>|\"\" <name>|<name>|\"\" 9999999999999-<0..40>",
        "XINFO STREAM <key> [FULL]",
        "XLEN,<key>|XDEL,<key>,9999999999999-<0..40>|COPY,a,b,REPLACE|<settings>",
    ];
    let names = [
        ("key", "a|a|a|a|b|text"),
        ("producer", "p<1..2>|p<1..2>|p<1..40>|p<300x>"),
        ("name", "<1..9>|<1..9>|n<300x>"),
        ("sender", "IDMP,<producer>,<name>|idmp,<producer>,<name>|IDMPAUTO,<producer>"),
        ("pair", "f<0..1>,<0..1>|f<0..1>,<0..1>|f,0<0..1>|f0,\"\""),
        ("settings", "XCFGSET,<key>|XCFGSET,none,x|XCFGSET,<key>,<setting>|XCFGSET,<key>,<setting>,<setting>"),
        (
            "setting",
            "IDMP-MAXSIZE,<0..5>|IDMP-MAXSIZE,<10000..10001>|idmp-duration,<0..1>|IDMP-DURATION,<86400..86401>",
        ),
    ];
    harness::compare_with_newer(12, |dice| {
        // After an id in the far future, both sides choose the same ids, and no message expires.
        let start = ["SET text x", "XADD a 9999999999999 f v", "XADD b 9999999999999 f v"].map(Step::line);
        let step = |_| {
            let step = dice.step_of(PATTERNS, &names);
            let spoiled = dice.spoil(step.clone(), 12);
            comparable(if spoiled.words.get(1) == step.words.get(1) && !step.is("COPY") { spoiled } else { step })
        };
        start.into_iter().chain((0..400).map(step)).collect()
    });
}

fn last_entries(dice: &mut Dice, removal: &str) -> Vec<Step> {
    const PATTERNS: &[&str] = &[
        "XADD <key> <now>-* f <0..9>",
        "<removal>|XTRIM,<key>,MAXLEN,<0..1>|DEL,b|XGROUP,CREATE,<key>,g,0",
        "XREAD [COUNT,<-1..3>] [BLOCK,1] STREAMS <key>,+|<key>,<key>,+,+|<key>,<key>,0,+|<key>,<key>,+,$",
        "XREADGROUP GROUP g c STREAMS <key> +|$|>",
        "EVAL \"return\\x20redis.call('XREAD'\\x2c'BLOCK'\\x2c0\\x2c'STREAMS'\\x2cKEYS[1]\\x2c'+')\" 1 a|b",
    ];
    let step = |at: u64| {
        let (now, pattern) = ((1 + at / 6).to_string(), dice.pick(PATTERNS));
        let pattern = pattern.replace("<removal>", removal).replace("<now>", &now);
        dice.step(&pattern, &[("key", "a|a|a|b|b|text")])
    };
    [Step::line("SET text x")].into_iter().chain((0..200).map(step)).collect()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_last_entry_is_that_of_redis_and_valkey() {
    harness::compare_with_newer(4, |dice| last_entries(dice, "XDEL,<key>,<now>"));
    // Valkey finds nothing after XDEL has removed the last entry.
    harness::compare_with_valkey(4, |dice| last_entries(dice, "XDEL,<key>,0-1"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_producers_and_released_entries_travel_to_redis_and_back() {
    let server = RedisServer::start(&RedisServer::newer_program(), &["--sanitize-dump-payload", "yes"]);
    let (mut redis, mut engine, mut dice) = (server.connect(), engine(), Dice::new(0));
    let long = format!("XADD a IDMPAUTO p * f {0} {0} v", "x".repeat(3_000));
    let mut steps =
        ["XADD a 9999999999999 f v", "XCFGSET a IDMP-MAXSIZE 300", "XGROUP CREATE a g 0"].map(Step::line).to_vec();
    let messages =
        (0..900).map(|_| dice.step("XADD a IDMP,p<1..3>,<1..999>|IDMPAUTO,p<1..3> * f <1..99> g<0..99> v", &[]));
    let messages: Vec<Step> = messages.chain([Step::line(&long)]).collect();
    steps.extend(messages.clone());
    steps.extend(["XREADGROUP GROUP g c STREAMS a >", "XTRIM a MAXLEN 800"].map(Step::line));
    steps.extend((0..900).map(|_| dice.step("XNACK a g SILENT|FATAL IDS 1 9999999999999-<1..900>", &[])));
    for step in &steps {
        assert_eq!(ask(&mut engine, &step.words), resp3(&mut redis, &step.words), "{step}");
    }
    let (ours, theirs) = (ask(&mut engine, &["DUMP", "a"]), redis.ask(&["DUMP", "a"]));
    assert!(!redis.ask(&[&b"RESTORE"[..], b"a", b"0", ours.bytes(), b"REPLACE"]).is_error());
    assert!(!ask(&mut engine, &[&b"RESTORE"[..], b"a", b"0", theirs.bytes(), b"REPLACE"]).is_error());
    let info = Step::line("XINFO STREAM a FULL COUNT 0");
    let [ours, theirs] = [ask(&mut engine, &info.words), resp3(&mut redis, &info.words)];
    assert!(steady(&ours) == steady(&theirs));
    // The engine's clock is behind, so only the released entries are idle on both sides.
    for step in messages.iter().rev().chain([&Step::line("XREADGROUP GROUP g d CLAIM 1000000000000 STREAMS a >")]) {
        let [ours, theirs] = [ask(&mut engine, &step.words), resp3(&mut redis, &step.words)];
        assert!(without_idle_times(&ours) == without_idle_times(&theirs), "{step}");
    }
}

fn resp3(redis: &mut outboard_test_support::Connection, words: &[Vec<u8>]) -> Value {
    redis.ask(&["HELLO", "3"]);
    redis.ask(words)
}
