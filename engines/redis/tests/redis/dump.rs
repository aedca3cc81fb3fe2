//! DUMP and RESTORE. `tests/processes/import/round_trip.rs` sends random values through real nodes.

use outboard_sdk::testing::{TestEngine, continue_script};
use outboard_test_support::RedisServer;
use redis_rdb::{Dialect, Version, payload};

use crate::harness::{self, Runner, Step, Unlimited, Value};

const BAD_DATA: &str = "ERR Bad data format";

/// A stream of Redis 8.8. It has the entries 1-1 and 3-1, and has lost 2-1. All three are pending
/// in the group `g`, and XNACK has released 3-1. XADD IDMP knows one producer.
const STREAM_OF_8_8: &[u8] =
    b"\x1b\x01\x10\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x0188\0\0\0\x16\0\x02\x01\x01\x01\x01\x01\x81a\x02\
      \0\x01\x02\x01\0\x01\0\x01\x81b\x02\x04\x01\x03\x01\x01\x01\0\x01\x81c\x02\x04\x01\0\x01\x02\x01\
      \0\x01\x01\x01\x81d\x02\x81e\x02\x06\x01\xff\x02\x03\x01\x01\x01\x02\x01\x03\x01\x01g\x03\x01\
      \x03\x03\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01\xb7\xb4I\xba\xa2\x01\0\0\x01\0\0\0\0\0\0\0\x02\0\0\
      \0\0\0\0\0\x01\xb7\xb4I\xba\xa2\x01\0\0\x01\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\0\
      \x01\x01\x03ana\xb7\xb4I\xba\xa2\x01\0\0\xb7\xb4I\xba\xa2\x01\0\0\x02\0\0\0\0\0\0\0\x01\0\0\0\0\
      \0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x01\x01\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x01\x40d\x40d\
      \x01\x01p\0\x01\0";

fn sealed(body: &[u8], version: Version) -> Vec<u8> {
    let mut payload = body.to_vec();
    payload::seal(&mut payload, version);
    payload
}

fn call(engine: &mut impl Runner, words: &[&[u8]]) -> Result<Value, String> {
    engine.apply(&words.iter().map(|word| word.to_vec()).collect::<Vec<_>>()).map(|reply| Value::parse(&reply))
}

fn restore(engine: &mut impl Runner, body: &[u8]) -> Result<Value, String> {
    call(engine, &[b"RESTORE", b"k", b"0", &sealed(body, Version::REDIS_8_8), b"REPLACE"])
}

fn dump(engine: &mut impl Runner, key: &str) -> Vec<u8> {
    call(engine, &[b"DUMP", key.as_bytes()]).expect("DUMP works for every key").bytes().to_vec()
}

/// Replaces the first occurrence of some bytes.
fn changed(bytes: &[u8], from: &[u8], to: &[u8]) -> Vec<u8> {
    let at = bytes.windows(from.len()).position(|window| window == from).expect("the bytes occur");
    [&bytes[..at], to, &bytes[at + from.len()..]].concat()
}

fn id(ms: u128) -> [u8; 16] {
    (ms << 64 | 1).to_be_bytes()
}

#[test]
fn large_values_of_every_type_come_back_unchanged() {
    let mut engine = Unlimited::at(1_000);
    let mut run = |line: &str| call(&mut engine, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>()).expect(line);
    for n in 1..=1_100 {
        run(&format!("RPUSH list {}", n % 7));
        run(&format!("SADD set m{n}"));
        run(&format!("HSET hash f{n} {n}"));
        run(&format!("HSETEX fields PX {} FIELDS 1 f{n} {n}", 1_000 + n));
        run(&format!("ZADD zset {} m{n}", f64::from(n) / 7.0));
        run(&format!("XADD stream {n}-{} f{} {n}", n % 3, n % 2));
    }
    run(&format!("RPUSH list {}", "x".repeat(2 << 20)));
    for line in ["SETBIT bits 30000000 1", "SETBIT bits 40000000 0", "XGROUP CREATE stream g 0", "HSET fields stays 1"]
    {
        run(line);
    }
    (0..70).for_each(|n| drop(run(&format!("XREADGROUP GROUP g c{} COUNT 10 STREAMS stream >", n % 3))));
    for read in [
        "LRANGE list 0 -1",
        "SMEMBERS set",
        "HGETALL hash",
        "HPEXPIRETIME fields FIELDS 3 f1 f1100 stays",
        "ZRANGE zset 0 -1 WITHSCORES",
        "XRANGE stream - +",
        "XPENDING stream g - + 1000",
        "GET bits",
    ] {
        let mut words: Vec<&[u8]> = read.split(' ').map(str::as_bytes).collect();
        let payload = dump(&mut engine, read.split(' ').nth(1).expect("a key"));
        call(&mut engine, &[b"RESTORE", b"copy", b"0", &payload, b"REPLACE"]).expect(read);
        let original = call(&mut engine, &words).expect("the command works");
        words[1] = b"copy";
        assert!(call(&mut engine, &words) == Ok(original) && dump(&mut engine, "copy") == payload, "{read}");
    }
    harness::assert_nothing_is_left(&mut engine);
}

#[test]
fn entries_that_xnack_has_released_stay_pending() {
    let mut engine = harness::engine();
    restore(&mut engine, STREAM_OF_8_8).expect("the payload is valid");
    let pending = call(&mut engine, &[b"XPENDING", b"k", b"g", b"-", b"+", b"9"]).expect("the group exists");
    let owners: Vec<&[u8]> = pending.elements().iter().map(|entry| entry.elements()[1].bytes()).collect();
    assert_eq!(owners, [&b"ana"[..], b"ana", b""]);
    continue_script(&mut engine, "XLEN k => (integer) 2");
    assert_eq!(engine.run("XCLAIM k g ben 1000 3-1 JUSTID"), r#"1) "3-1""#);
}

#[test]
fn fields_that_have_expired_are_neither_dumped_nor_restored() {
    let mut engine = harness::engine();
    for line in ["HSETEX h PX 100 FIELDS 1 soon 1", "HSETEX h PX 200 FIELDS 1 later 2"] {
        engine.run(line);
    }
    let both = dump(&mut engine, "h");
    engine.advance_ms(150);
    assert_eq!(call(&mut engine, &[b"RESTORE", b"k", b"0", &both]), Ok(Value::parse(b"+OK\r\n")));
    continue_script(&mut engine, "HLEN k => (integer) 1");
    assert_eq!(dump(&mut engine, "k"), dump(&mut engine, "h"));
    engine.advance_ms(100);
    call(&mut engine, &[b"RESTORE", b"k", b"0", &both, b"REPLACE"]).expect("the payload is valid");
    continue_script(&mut engine, "EXISTS k => (integer) 0\nDUMP h => (nil)");
    harness::assert_nothing_is_left(&mut engine);
}

#[test]
fn a_group_from_before_redis_7_knows_what_it_has_read_at_the_ends_of_its_stream() {
    let mut engine = harness::engine();
    let counters = STREAM_OF_8_8.windows(4).position(|bytes| bytes == b"\xff\x02\x03\x01").expect("they are there");
    let groups = b"\x04\x01a\0\0\0\0\x01b\x01\x01\0\0\x01c\x02\x01\0\0\x01d\x03\x01\0\0";
    restore(&mut engine, &[&[15][..], &STREAM_OF_8_8[1..counters + 4], groups].concat()).expect("the payload is valid");
    let groups = call(&mut engine, &[b"XINFO", b"GROUPS", b"k"]).expect("it is a stream");
    let read: Vec<&[u8]> = groups.elements().iter().map(|group| group.elements()[9].bytes()).collect();
    assert_eq!(read, [&b"0"[..], b"1", b"", b"2"]);
}

#[test]
fn an_invalid_value_is_refused_and_the_old_one_stays() {
    let mut engine = harness::engine();
    engine.run("SET k old");
    let score = |score: f64| [&b"\x01a"[..], &score.to_le_bytes()].concat();
    let stream = |from: &[u8], to: &[u8]| changed(STREAM_OF_8_8, from, to);
    let (empty_stream, group) = (b"\x15\0\0\0\0\0\0\0\0\0".as_slice(), b"\x01g\0\0\0\0".as_slice());
    let consumer = [&b"\x01c"[..], &[0; 17]].concat();
    let huge = b"\x81\x7f\xff\xff\xff\xff\xff\xff\xff".as_slice();
    for (fault, body) in [
        ("no type", Vec::new()),
        ("bytes after the value", b"\0\x01ab".to_vec()),
        ("an empty list", b"\x01\0".to_vec()),
        ("an empty listpack", b"\x12\x01\x02\x07\x07\0\0\0\0\0\xff".to_vec()),
        ("an empty set", b"\x02\0".to_vec()),
        ("an empty hash", b"\x04\0".to_vec()),
        ("an empty sorted set", b"\x05\0".to_vec()),
        ("a member twice", b"\x02\x03\x011\x01b\xc0\x01".to_vec()),
        ("a field twice", b"\x04\x02\x01a\x011\x01a\x012".to_vec()),
        ("a scored member twice", [&b"\x05\x02"[..], &score(1.0), &score(2.0)].concat()),
        ("NaN", [&b"\x05\x01"[..], &score(f64::NAN)].concat()),
        ("a huge count", [b"\x01", huge, b"\x01a"].concat()),
        ("a huge element", [b"\x01\x01", huge].concat()),
        ("a reference before the start", b"\0\xc3\x02\x03\x20\x05".to_vec()),
        ("ids that do not ascend", stream(b"\x02\x01\0\x01\x01\x01\x81d", b"\0\x01\0\x01\x01\x01\x81d")),
        ("a wrong length", stream(b"\xff\x02\x03\x01", b"\xff\x03\x03\x01")),
        ("an entry after the last id", stream(b"\xff\x02\x03\x01", b"\xff\x02\x02\x01")),
        ("pending ids that do not ascend", stream(&id(2), &id(1))),
        ("an entry with two owners", stream(&[id(1), id(2)].concat(), &[id(1), id(1)].concat())),
        ("an entry without an owner", stream(&[&[2][..], &id(1), &id(2)].concat(), &[&[1][..], &id(1)].concat())),
        ("a group twice", [empty_stream, b"\x02", group, b"\0", group, b"\0"].concat()),
        ("a consumer twice", [empty_stream, b"\x01", group, b"\x02", &consumer, &consumer].concat()),
    ] {
        assert_eq!(restore(&mut engine, &body), Err(BAD_DATA.to_owned()), "{fault}");
    }
    for length in 0..STREAM_OF_8_8.len() {
        assert_eq!(restore(&mut engine, &STREAM_OF_8_8[..length]), Err(BAD_DATA.to_owned()), "{length} bytes");
    }
    continue_script(&mut engine, r#"GET k => "old""#);
    restore(&mut engine, &[empty_stream, b"\x01", group, b"\x01", &consumer].concat()).expect("this one is valid");
}

#[test]
#[ignore = "slow"]
fn a_short_payload_cannot_stand_for_a_huge_value() {
    // One byte, and 4,000 references that each repeat it 264 times.
    let lengths = [2 + 3 * 4_000, 1 + 264 * 4_000].map(|length: u64| [&[0x81][..], &length.to_be_bytes()].concat());
    let element = [&[0xc3][..], &lengths.concat(), b"\0x", &b"\xe0\xff\0".repeat(4_000)].concat();
    let list = |count: u16| [&[1][..], &(0x4000 | count).to_be_bytes(), &element.repeat(count.into())].concat();
    let mut engine = Unlimited::at(0);
    restore(&mut engine, &list(2)).expect("two such elements are fine");
    assert!(restore(&mut engine, &list(520)).is_err_and(|error| error.ends_with("use outboard import")));
    let string = restore(&mut engine, b"\0\xc3\x02\x81\0\0\0\x01\0\0\0\0\0x");
    assert!(string.is_err_and(|error| error.contains("maximum allowed size")));
}

#[test]
fn a_restored_key_expires_and_wakes_those_who_wait() {
    let mut engine = harness::engine();
    let list = sealed(b"\x01\x01\x01a", Version::REDIS_7_2);
    let run = |engine: &mut TestEngine, ttl: &str| call(engine, &[b"RESTORE-ASKING", b"k", ttl.as_bytes(), &list]);
    assert!(run(&mut engine, &i64::MAX.to_string()).is_err_and(|error| error.contains("invalid expire time")));
    run(&mut engine, "500").expect("the payload is valid");
    assert_eq!(engine.tables().effects().wakes.len(), 1);
    continue_script(&mut engine, "PTTL k => (integer) 500");
    engine.advance_ms(501);
    run(&mut engine, "0").expect("the key has expired");
    continue_script(&mut engine, "PTTL k => (integer) -1");
    harness::assert_nothing_is_left(&mut engine);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_options_errors_and_events_are_those_of_redis() {
    let valid = [&b"\0\x01v"[..], b"\x01\x02\x01a\xc0\x07", b"\x04\x01\x01f\x01v", b"\x63", b"\x02\0"];
    let mut payloads = valid.map(|body| sealed(body, Version::REDIS_7_2)).to_vec();
    payloads.push(changed(&payloads[0], b"v", b"w"));
    payloads.push(sealed(valid[0], Version { dialect: Dialect::Redis, number: 50 }));
    payloads.push(b"short".to_vec());
    let names = [("option", "REPLACE|replace|ABSTTL|IDLETIME,<-1..9>|FREQ,<-1..1>|FREQ,<255..256>|FREQ|other")];
    harness::compare(20, |dice| {
        let mut steps = Vec::new();
        for _ in 0..60 {
            let time = "0|0|0|-1|x|4102444800000,ABSTTL|1,ABSTTL";
            let mut step = dice.step(&format!("RESTORE k<1..3> {time} [REPLACE] [<option>] [<option>]"), &names);
            step.words.insert(3, dice.pick(&payloads));
            steps.push(step);
            steps.push(dice.step("TYPE|GET|HGETALL|LLEN|PEXPIRETIME|DEL k<1..3>", &[]));
        }
        steps.extend(["SET s text", "DUMP s", "DUMP none"].map(Step::line));
        steps
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_accepts_entries_of_streams_at_every_limit_of_a_listpack() {
    // Later servers store the last two differently.
    let lengths = [0, 63, 64, 125, 126, 4_095, 4_096, 16_377, 16_379, 2_097_145, 2_097_147, 16_378, 2_097_146];
    let settings = ["--sanitize-dump-payload", "yes"];
    exchange_stream(&RedisServer::of_version("7.2", &settings), &lengths);
    exchange_stream(&RedisServer::start(&RedisServer::newer_program(), &settings), &lengths[..lengths.len() - 2]);
}

/// Sends a stream with values of these lengths, many fields and far apart ids to a server and back.
fn exchange_stream(server: &RedisServer, lengths: &[usize]) {
    let mut engine = Unlimited::at(0);
    let mut entries: Vec<Vec<Vec<u8>>> =
        lengths.iter().map(|length| vec![b"f".to_vec(), vec![b'x'; *length]]).collect();
    entries.push((0..65_536).map(|number| format!("{number}").into()).collect());
    let steps = (0..64).flat_map(|bits| [(bits + 1, u64::MAX >> bits), (1 << bits, 0)]).filter(|(ms, _)| *ms > 0);
    let ids: std::collections::BTreeSet<(u64, u64)> = steps.collect();
    for (at, (ms, sequence)) in ids.into_iter().enumerate() {
        let start = ["XADD", "k", &format!("{ms}-{sequence}")].map(Vec::from);
        engine.apply(&[&start[..], entries.get(at).unwrap_or(&entries[0])].concat()).expect("the ids ascend");
    }
    let payload = dump(&mut engine, "k");
    let mut redis = server.connect();
    assert_eq!(redis.ask(&[&b"RESTORE"[..], b"k", b"0", &payload]), Value::parse(b"+OK\r\n"));
    for read in [["XRANGE", "k", "-", "+"], ["XREVRANGE", "k", "+", "-"]] {
        assert!(call(&mut engine, &read.map(str::as_bytes)) == Ok(redis.ask(&read)));
    }
    let theirs = redis.ask(&["DUMP", "k"]);
    call(&mut engine, &[b"RESTORE", b"back", b"0", theirs.bytes(), b"REPLACE"]).expect("the payload is valid");
    assert!(dump(&mut engine, "back") == payload);
}
