//! Values, elements and fields that do not fit into one record.

use outboard_sdk::Layout;
use outboard_sdk::testing::run_script;
use redis_engine::ENGINE;

use crate::elements::{SAME_SHAPE, whole_scan};
use crate::harness::{self, Compare, Dice, Runner, Step, Unlimited, Value, assert_nothing_is_left, compare};

const MIB: usize = 1 << 20;
/// The longest value of a record in a table.
const RECORD: usize = MIB + 256;

/// Returns bytes with runs of zeros. Those of the same length differ only in their last byte.
fn long(length: usize, last: u8) -> Vec<u8> {
    let pattern = [&b"long\0\xff"[..], &[0; 9_000], &[b'x'; 9_001]].concat();
    let mut bytes = pattern.repeat(length.div_ceil(pattern.len()));
    bytes.truncate(length - 1);
    bytes.push(last);
    bytes
}

/// Compares random commands in which the word `LONG` stands for one of three long values.
fn compare_long(seeds: u64, patterns: &[&str], last_lines: &[&str]) {
    compare(seeds, long_sequence(patterns, last_lines));
}

fn long_sequence(patterns: &[&str], last_lines: &[&str]) -> impl Fn(&mut Dice) -> Vec<Step> {
    move |dice| {
        let length = dice.pick(&[MIB + 1, RECORD - 1, RECORD, RECORD + 1, RECORD + 57, 2 * MIB, 2 * MIB + 57]);
        let values = [long(length, 0), long(length, b'z'), long(dice.pick(&[MIB - 9, RECORD + 100]), 0)];
        let names = [("key", "a|a|b"), ("word", "LONG|LONG|w<0..2>")];
        let step = |dice: &mut Dice, pattern: &str| {
            let mut step = dice.step(pattern, &names);
            step.words.iter_mut().filter(|word| *word == b"LONG").for_each(|word| *word = dice.pick(&values));
            match &step.words[0][..] {
                b"SMEMBERS" | b"SUNION" | b"SINTER" | b"HKEYS" | b"HVALS" => step.compare(Compare::Unordered),
                b"HGETALL" => step.compare(Compare::UnorderedPairs),
                b"HRANDFIELD" | b"SRANDMEMBER" | b"ZRANDMEMBER" => step.compare(SAME_SHAPE),
                _ => step,
            }
        };
        let any_key = ["COPY <key> <key> REPLACE", "RENAME <key> <key>"];
        let mut chosen: Vec<&str> = (0..24).map(|_| dice.pick(&[patterns, &any_key].concat())).collect();
        chosen.insert(0, patterns[0]);
        chosen.into_iter().chain(last_lines.iter().copied()).map(|pattern| step(dice, pattern)).collect()
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_long_strings_equal_redis() {
    let patterns = [
        "SET <key> LONG [GET] [KEEPTTL|PXAT,99999999999999]",
        "GETSET|SETNX|APPEND <key> <word>",
        "MSET|MSETNX a <word> b <word>",
        "SETRANGE <key> 0|4095|1048570|3000000 <word>",
        "GET|GETDEL|GETEX|STRLEN|INCR|PEXPIRETIME <key>",
        "GETRANGE <key> 4000,30000|-5,-1|1048000,1049000",
        "INCRBYFLOAT,<key>,1|SETBIT,<key>,8388608,0|PFCOUNT,<key>",
    ];
    compare_long(6, &patterns, &["MGET a b"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_conditions_on_long_strings_equal_redis_and_valkey() {
    let common = ["MSETEX 2 a LONG b <word> [XX] [KEEPTTL]", "SET <key> LONG IFEQ LONG [GET]"];
    let of_redis = ["SET <key> <word> IFNE LONG", "DELEX <key> IFEQ|IFNE LONG", "DIGEST|INCREX <key>"];
    harness::compare_with_newer(4, long_sequence(&[&common[..], &of_redis].concat(), &["MGET a b"]));
    harness::compare_with_valkey(2, long_sequence(&[&common[..], &["DELIFEQ <key> LONG"]].concat(), &["MGET a b"]));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_long_elements_of_lists_equal_redis() {
    let patterns = [
        "LPUSH|RPUSH <key> LONG <word>",
        "LPUSHX|RPUSH <key> <word>",
        "LPOP|RPOP <key> [2]",
        "LMOVE <key> <key> LEFT|RIGHT LEFT|RIGHT",
        "LSET,<key>,0|LREM,<key>,<-1..1>|LPOS,<key>|LINSERT,<key>,AFTER,<word> <word>",
        "LINDEX,<key>,<-1..1>|LTRIM,<key>,1,-1|SORT,<key>,BY,none,STORE,b",
    ];
    compare_long(6, &patterns, &["LRANGE a 0 -1", "LRANGE b 0 -1"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_long_fields_and_values_of_hashes_equal_redis() {
    let patterns = [
        "HSET <key> <field> LONG",
        "HSET|HSETNX <key> <field> <word>",
        "HSET <key> <field> <word> <field> <word>",
        "HGET|HDEL|HEXISTS|HSTRLEN|HMGET <key> <field>",
        "HINCRBY <key> <field> 1",
        "HKEYS,<key>|HVALS,<key>|HRANDFIELD,<key>,-2,WITHVALUES",
    ];
    let patterns = patterns.map(|pattern| pattern.replace("<field>", "f|f|f|g|g<3000x>|g<3000x>|LONG"));
    compare_long(6, &patterns.each_ref().map(String::as_str), &["HGETALL a", "HGETALL b"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_long_members_of_sets_equal_redis() {
    let patterns = [
        "SADD <key> LONG <word>",
        "SREM|SISMEMBER <key> <word>",
        "SMOVE <key> <key> <word>",
        "SUNION|SINTER|SUNIONSTORE,b|SDIFFSTORE,b a b",
        "SRANDMEMBER <key> [-2]",
    ];
    compare_long(2, &patterns, &["SMEMBERS a", "SMEMBERS b"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_long_members_of_sorted_sets_equal_redis() {
    let patterns = [
        "ZADD <key> <1..2> LONG <1..2> <word>",
        "ZREM|ZSCORE|ZRANK <key> <word>",
        "ZINCRBY <key> 1 <word>",
        "ZPOPMIN,<key>|ZPOPMAX,<key>,2|ZREMRANGEBYRANK,<key>,0,0|ZRANDMEMBER,<key>",
        "ZUNIONSTORE,b,2,a,b|ZRANGESTORE,b,a,0,1",
    ];
    compare_long(2, &patterns, &["ZRANGE a 0 -1 WITHSCORES", "ZRANGE b 0 -1"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_long_entries_of_streams_equal_redis() {
    let patterns = [
        "XADD <key> [MAXLEN,2] 1-* f LONG [<word>,<word>]",
        "XADD <key> 1-* <word> <word>",
        "XGROUP CREATE <key> g 0",
        "XREADGROUP GROUP g c COUNT 2 STREAMS <key> >|0",
        "XCLAIM,<key>,g,d,0|XDEL,<key> 1-<0..3>",
    ];
    compare_long(4, &patterns, &["XRANGE a - +", "XREVRANGE b + -"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_field_and_a_value_that_each_fit_into_a_record_are_stored_together() {
    let [field, value] = b"fv".map(|last| long(MIB - 1, last));
    harness::compare_steps(&[
        Step::line("HSET h").args([&field, &value]),
        Step::line("HSCAN h 0").compare(whole_scan::<2>()),
        Step::line("XADD x 1").args([&field, &value]),
        Step::line("XRANGE x - +"),
    ]);
}

fn call(engine: &mut Unlimited, line: &str, values: &[&[u8]]) -> Result<Value, String> {
    engine.apply(&Step::line(line).args(values).words).map(|reply| Value::parse(&reply))
}

#[test]
fn a_value_can_have_20_mib_also_from_a_payload() {
    let value = long(20 * MIB, 1);
    // A sorted set stores a member twice, which is more than the tables of a test take at once.
    for (write, read) in [
        ("SET k", "GET k"),
        ("HSETNX k f", "HGET k f"),
        ("RPUSH k", "LINDEX k 0"),
        ("SADD k", "SMEMBERS k"),
        ("XADD k 1 f", "XRANGE k - +"),
    ] {
        let mut engine = run_script(&ENGINE, ".limits full");
        let mut run = |step: Step| engine.call(&step.words).map(|reply| Value::parse(&reply)).expect(write);
        run(Step::line(write).args([&value]));
        let stored = run(Step::line(read));
        let payload = run(Step::line("DUMP k"));
        assert!(payload.bytes().len() > 10 * MIB, "{write}");
        run(Step::line("RESTORE k 0").args([payload.bytes(), b"REPLACE"]));
        assert!(run(Step::line(read)) == stored, "{write}");
    }
}

#[test]
fn scans_and_exports_return_each_long_element_once() {
    let (mut engine, values) = (Unlimited::default(), [1, 2, 3].map(|last| long(RECORD + 100, last)));
    for value in &values {
        call(&mut engine, "HSET H", &[&value[RECORD..], value]).expect("a field");
        call(&mut engine, "SADD S", &[value]).expect("a member");
        call(&mut engine, "ZADD Z 1", &[value]).expect("a member");
    }
    let long_ones = |words: &[Value]| -> Vec<Vec<u8>> {
        words.iter().map(|word| word.bytes().to_vec()).filter(|word| word.len() > MIB).collect()
    };
    for key in ["H", "S", "Z"] {
        let (mut cursor, mut scanned) = (b"0".to_vec(), Vec::new());
        while scanned.is_empty() || cursor != b"0" {
            let reply = call(&mut engine, &format!("{key}SCAN {key}"), &[&cursor]).expect("a step");
            cursor = reply.elements()[0].bytes().to_vec();
            scanned.extend(long_ones(reply.elements()[1].elements()));
        }
        let (mut cursor, mut exported) = (Vec::new(), Vec::new());
        while exported.is_empty() || !cursor.is_empty() {
            let reply = call(&mut engine, &format!("HOUSEKEEPING-EXPORT KEY {key}"), &[&cursor]).expect("a page");
            cursor = reply.elements()[0].bytes().to_vec();
            exported.extend(long_ones(reply.elements()[1].elements()[0].elements()[7].elements()));
        }
        for mut found in [scanned, exported] {
            found.sort();
            assert!(found == values, "{key}");
        }
    }
}

#[test]
fn garbage_of_long_values_is_freed_in_bounded_steps_and_does_not_pile_up() {
    let (mut engine, value) = (Unlimited::default(), long(4 * MIB, 1));
    let stored = |engine: &Unlimited| engine.tables().records().map(|(_, _, value)| value.len()).sum::<usize>();
    for _ in 0..6 {
        call(&mut engine, "SET s", &[&value]).expect("a string");
        call(&mut engine, "HSET h f", &[&value]).expect("a field");
        call(&mut engine, "DEL h", &[]).expect("it succeeds");
    }
    assert!(stored(&engine) <= 3 * value.len(), "{} bytes", stored(&engine));
    call(&mut engine, "RPUSH l", &[&value[..]; 6]).expect("elements");
    call(&mut engine, "DEL l", &[]).expect("it succeeds");
    let before = stored(&engine);
    call(&mut engine, "HOUSEKEEPING", &[]).expect("it succeeds");
    assert!((MIB..=13 * MIB).contains(&(before - stored(&engine))));
    assert_nothing_is_left(&mut engine);
}

#[test]
#[ignore = "slow"]
fn what_exceeds_the_limits_is_refused_before_anything_is_written() {
    let (mut engine, value) = (Unlimited::default(), long(256 * MIB + 1, 1));
    let strings = ["SET k", "SETEX k 9", "SETNX k", "GETSET k", "MSET a 1 k", "CAS k a"];
    for line in strings.into_iter().chain([
        "HSET k a 1 f",
        "HSETNX k f",
        "SADD k a",
        "ZADD k 1 a 2",
        "RPUSH k a",
        "GEOADD k 1 1",
    ]) {
        assert!(call(&mut engine, line, &[&value]).expect_err(line).ends_with("at most 256 MiB"), "{line}");
    }
    let mut refusal = |words: &[&[u8]]| call(&mut engine, "XADD k *", words).expect_err("it is too large");
    assert!(refusal(&[&value[..129 * MIB]; 2]).ends_with("at most 256 MiB"));
    assert!(refusal(&vec![&b"w"[..]; 65_538]).ends_with("at most 32768 fields"));
    assert!(engine.tables().is_empty());
}

#[test]
fn the_layout_is_reported_only_for_what_exceeds_a_record() {
    // The longest word that each command stores in the layout redis/1. A page keeps 64 bytes of a
    // key, and a long field and the fields of an entry have a header.
    for (line, longest) in [
        ("RPUSH k", RECORD),
        ("HSET k f", RECORD),
        (&format!("HSET k {}", "f".repeat(3_000)), RECORD - 1),
        ("SADD k", RECORD + 56),
        ("ZADD k 1", RECORD),
        ("XADD k * f", RECORD - 6),
    ] {
        let mut engine = Unlimited::default();
        call(&mut engine, "SET string", &[&long(3 * MIB, 1)]).expect("a string has parts of its own");
        call(&mut engine, line, &[&long(longest, 1)]).expect(line);
        assert_eq!(engine.tables().reported_layouts(), [], "{line:.12}");
        call(&mut engine, line, &[&long(longest + 1, 1)]).expect(line);
        assert_eq!(engine.tables().reported_layouts(), [Layout { name: "redis", number: 2 }], "{line:.12}");
    }
}
