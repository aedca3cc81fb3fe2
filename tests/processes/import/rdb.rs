//! Snapshots of Redis and Valkey. The installed servers write today's encodings. The tests build
//! the others byte by byte.

use super::redis_server::Source;
use super::{gzip, import, save};
use crate::OUTBOARD;
use crate::redis::engine::cluster;
use crate::redis::finding::text;
use crate::redis::transfer::{fill, full_stream, observe};
use outboard_tests::{Cluster, Redis, RedisServer, Reply};
use serde_json::json;

/// A time in the year 2100, in milliseconds.
const LATER_MS: u64 = 4_102_444_800_000;

pub(super) fn length(length: u64) -> Vec<u8> {
    if length < 64 { vec![length as u8] } else { [&[0x81][..], &length.to_be_bytes()].concat() }
}

pub(super) fn string(bytes: impl AsRef<[u8]>) -> Vec<u8> {
    [&length(bytes.as_ref().len() as u64), bytes.as_ref()].concat()
}

pub(super) fn key(code: u8, name: &str, value: &[&[u8]]) -> Vec<u8> {
    [vec![code], string(name), value.concat()].concat()
}

/// A file as a server with `rdbchecksum no` writes it.
pub(super) fn file(header: &str, items: &[Vec<u8>]) -> Vec<u8> {
    let checksum = if header < "REDIS0005" { &[][..] } else { &[0; 8] };
    [header.as_bytes(), b"\xfe\0", &items.concat(), b"\xff", checksum].concat()
}

/// Packs items that are encoded already.
fn ziplist(items: &[&[u8]]) -> Vec<u8> {
    let (mut body, mut previous) = (Vec::new(), 0);
    for item in items {
        let before =
            if previous < 254 { vec![previous as u8] } else { [&[254][..], &(previous as u32).to_le_bytes()].concat() };
        previous = before.len() + item.len();
        body.extend([&before, *item].concat());
    }
    let [size, last] = [body.len() + 11, body.len() + 10 - previous].map(|number| (number as u32).to_le_bytes());
    string([&size[..], &last, &(items.len() as u16).to_le_bytes(), &body, b"\xff"].concat())
}

/// Packs short strings.
fn listpack(items: &[&str]) -> Vec<u8> {
    let item = |text: &&str| [&[0x80 | text.len() as u8], text.as_bytes(), &[text.len() as u8 + 1]].concat();
    let body: Vec<u8> = items.iter().flat_map(item).collect();
    string([&(body.len() as u32 + 7).to_le_bytes()[..], &(items.len() as u16).to_le_bytes(), &body, b"\xff"].concat())
}

/// Runs a command, and returns all strings and numbers of its reply.
fn words(client: &mut Redis, line: &str) -> String {
    let reply = client.call(line.split(' '));
    assert!(!reply.is_error(), "{line}: {reply:?}");
    text(&reply)
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_snapshot_of_a_real_server_has_all_types_databases_and_expiries() {
    let cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    for program in RedisServer::programs() {
        let mut server = Source::start(&program, &["--maxmemory-policy", "allkeys-lfu"]);
        fill(&mut server.client);
        let numbers = (0..64).flat_map(|bits| [i64::MAX >> bits, i64::MIN >> bits]).map(|number| number.to_string());
        let numbers = numbers.collect::<Vec<_>>().join(" ");
        let texts = [63, 64, 4_096, 16_378, 100_000].map(|length| "abc".repeat(length)[..length].to_owned()).join(" ");
        server.run(&format!("RPUSH items {numbers} {texts}; SADD wide {numbers}; SADD few a 1; SET -300 70000"));
        let snapshot = server.snapshot();
        let path = save(&cluster, "snapshot", &snapshot);
        assert_eq!(client.call(["FLUSHALL"]), Reply::ok());
        assert_eq!(cluster.run(["import", &path, "-o", "json"]).ok().document()["records"], 19);
        let exported = cluster.run(["export", "-"]).ok().stdout;
        for line in ["LRANGE items 0 -1", "SORT wide ALPHA", "SORT few ALPHA", "GET -300", "PEXPIRETIME big:zset"] {
            assert!(words(&mut client, line) == words(&mut server.client, line), "{program}: {line}");
        }
        assert!(observe(&mut client) == observe(&mut server.client), "{program}");
        let deliveries = |client: &mut Redis| {
            let Reply::Array(info) = full_stream(client) else { panic!("XINFO returns an array") };
            let Some(Reply::Array(groups)) = info.last() else { panic!("the groups are last") };
            let Reply::Array(workers) = &groups[1] else { panic!("a group is an array") };
            workers[..12].to_vec()
        };
        assert!(deliveries(&mut client) == deliveries(&mut server.client), "{program}");
        assert_eq!(client.call(["FLUSHALL"]), Reply::ok());
        import(&cluster, gzip(&snapshot)).ok();
        assert!(cluster.run(["export", "-"]).ok().stdout == exported);
    }
}

#[test]
fn the_encodings_of_earlier_and_later_servers_are_read() {
    let cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    let long = [&[0x41, 0x2c][..], &[b'x'; 300]].concat();
    let numbers: [&[u8]; 6] =
        [b"\xfd", b"\xfe\xff", b"\xc0\0\x80", b"\xf0\xff\xff\x7f", b"\xd0\0\0\0\x80", b"\xe0\0\0\0\0\0\0\0\x40"];
    let redis_2 = [
        key(1, "linked", &[b"\x02\x01a\xc1\x39\x30"]),
        key(3, "scores", &[b"\x03\x01a\x031.5\x01b\xfe\x01c\xff"]),
        key(9, "zipmap", &[&string(b"\x02\x01a\x01\x021??\x01b\x00\x00\xff")]),
        key(10, "ziplist", &[&ziplist(&[&[&long[..]][..], &numbers].concat())]),
        key(12, "ranks", &[&ziplist(&[b"\x01a", b"\xf3", b"\x01b", b"\x032.5"])]),
        key(13, "fields", &[&ziplist(&[b"\x01a", b"\x01b"])]),
        [&[253][..], &2_000_000_000u32.to_le_bytes(), &key(0, "seconds", &[b"\xc3\x06\x0c\x01ab\xe0\x01\x01"])]
            .concat(),
        [&[252][..], &1_000u64.to_le_bytes(), &key(0, "gone", &[b"\x01v"])].concat(),
    ];
    assert_eq!(import(&cluster, file("REDIS0003", &redis_2)).ok().document()["expired"], 1);
    let id = |sequence: u128| (5 << 64 | sequence).to_be_bytes();
    let node = "2 1 1 n 0 2 0 0 a 4 3 0 1 b 4 0 0 2 1 m c 6".split(' ').collect::<Vec<_>>();
    let (time, entries) =
        (LATER_MS.to_le_bytes(), [&[1][..], &string(id(1)), &listpack(&node), b"\x02\x05\x09"].concat());
    let redis_5 = [
        key(14, "quick", &[b"\x02", &ziplist(&[b"\x01a"]), &ziplist(&[b"\x01b"])]),
        key(
            15,
            "stream",
            &[&entries, b"\x01\x01g\x05\x03\x01", &id(3), &time, b"\x07\x01\x03ana", &time, b"\x01", &id(3)],
        ),
    ];
    // `redis-cli --rdb -` leaves a mark at the end.
    import(&cluster, [file("REDIS0009", &redis_5), vec![b'a'; 40]].concat()).ok();
    let redis_74 = [
        b"\xf4\x01\x01\x00\xf8\x05".to_vec(),
        key(18, "plain", &[b"\x02\x01\x01a\x02", &listpack(&["b"])]),
        key(
            24,
            "table",
            &[&1_000u64.to_le_bytes(), b"\x03\x00\x01a\x011\x01\x01b\x012", &length(LATER_MS), b"\x01c\x013"],
        ),
        key(25, "packed", &[&time, &listpack(&["a", "1", "0", "b", "2", "1000", "c", "3", &LATER_MS.to_string()])]),
    ];
    import(&cluster, file("REDIS0012", &redis_74)).ok();
    let valkey = key(22, "valkey", &[b"\x02\x01a\x011", &[0xff; 8], b"\x01c\x013", &time]);
    import(&cluster, file("VALKEY080", &[valkey])).ok();
    for (line, expected) in [
        ("LRANGE linked 0 -1", "a 12345"),
        ("ZRANGE scores 0 -1 WITHSCORES", "c -inf a 1.5 b inf"),
        ("HGETALL zipmap", "a 1 b "),
        ("LRANGE ziplist 1 -1", "12 -1 -32768 8388607 -2147483648 4611686018427387904"),
        ("LINDEX ziplist 0", &"x".repeat(300)),
        ("ZRANGE ranks 0 -1 WITHSCORES", "a 2 b 2.5"),
        ("HGETALL fields", "a b"),
        ("GET seconds", "abababababab"),
        ("EXPIRETIME seconds", "2000000000"),
        ("EXISTS gone", "0"),
        ("LRANGE quick 0 -1", "a b"),
        ("XRANGE stream - +", "5-1 n a 5-3 m c"),
        ("XPENDING stream g", "1 5-3 5-3 ana 1"),
        ("XADD stream 5-* n d", "5-10"),
        ("LRANGE plain 0 -1", "a b"),
        ("HGETALL table", "a 1 c 3"),
        ("HGETALL packed", "a 1 c 3"),
        ("HGETALL valkey", "a 1 c 3"),
        ("HPEXPIRETIME table FIELDS 2 a c", "-1 4102444800999"),
        ("HPEXPIRETIME packed FIELDS 2 a c", "-1 4102444800000"),
        ("HPEXPIRETIME valkey FIELDS 2 a c", "-1 4102444800000"),
    ] {
        assert_eq!(words(&mut client, line), expected, "{line}");
    }
}

#[test]
fn modules_functions_other_databases_and_what_is_too_large_are_named() {
    let cluster = Cluster::start(OUTBOARD, 1);
    // The letters `BAAAAAAAz`, and one field of each type.
    let module = [&length(1 << 58 | 51 << 10)[..], b"\x01\x05\x02\x05\x03abcd\x04abcdefgh\x05\x01s\x00"].concat();
    let large = string(vec![b'x'; (1 << 20) + 1]);
    let items = [
        [&[245][..], &string("#!lua name=shop\nreturn")].concat(),
        [&[247][..], &module].concat(),
        key(7, "document", &[&module]),
        key(0, &"k".repeat(70_000), &[b"\x01v"]),
        key(0, "long", &[&large]),
        key(1, "queue", &[b"\x02\x01a", &large]),
        key(0, "a", &[b"\x011"]),
        [&b"\xfe\x03"[..], &key(0, "b", &[b"\x012"])].concat(),
    ];
    let content = [&file("REDIS0011", &items)[..], b"something else"].concat();
    let always = ["the module BAAAAAAAz", "document, which has the type BAAAAAAAz", "a key is longer", "append-only"];
    let result = import(&cluster, &content).assert_exit(1).assert_stderr(always).assert_stderr(["library shop"]);
    let document = result.assert_stderr(["long: its value of 1048577 bytes", "1 key in database 3"]).document();
    assert_eq!(document["skipped_types"], json!({ "BAAAAAAAz": 1, "list": 1 }));
    assert_eq!(cluster.run(["scan", "--values"]).ok().text(), "a\t1");
    // A dry run assumes an engine with all types.
    let checked = cluster.run_with_input(["import", "-", "--dry-run", "-o", "json"], &content).assert_exit(1);
    assert_eq!(checked.document()["libraries"], 1);
    assert_eq!(checked.assert_stderr(always).document()["records"], 4);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_nothing_of_a_cut_or_damaged_snapshot_is_written() {
    let mut server = Source::any(&[]);
    let cluster = Cluster::start(OUTBOARD, 1);
    server.run(&format!(
        "MSET a 1 b 2 c {}; RPUSH l a 1; SADD s 1; ZADD z 1 a; HSET h a 1; XADD x 1-1 a 1",
        "ab".repeat(50)
    ));
    server.run("XGROUP CREATE x g 0; XREADGROUP GROUP g ana STREAMS x >");
    let snapshot = server.snapshot();
    for place in (10..snapshot.len()).step_by(5).chain([snapshot.len() - 1]) {
        import(&cluster, &snapshot[..place]).assert_exit(1).assert_stderr(["nothing was imported", "cut short"]);
        let mut damaged = snapshot.clone();
        damaged[place] ^= 1 << (place % 8);
        import(&cluster, damaged).assert_exit(1).assert_stderr(["nothing was imported"]);
    }
    cluster.run(["import", &save(&cluster, "dump.RDB", b"")]).assert_exit(1).assert_stderr(["like an RDB file"]);
    let newer = file("REDIS0099", &[key(0, "a", &[b"\x011"]), key(99, "b", &[])]);
    import(&cluster, newer).assert_exit(1).assert_stderr(["version 99", "--from"]);
    assert_eq!(cluster.run(["scan"]).ok().text(), "");
}
