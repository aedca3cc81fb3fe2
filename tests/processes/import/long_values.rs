//! Values of more than 1 MiB, in every format and within the bound on memory.

use super::memory::import;
use super::redis_server::{NO_SNAPSHOT, Source};
use super::save;
use crate::OUTBOARD;
use crate::redis::engine::cluster;
use outboard_tests::{Cluster, Redis, Reply};
use serde_json::json;

const MIB: usize = 1 << 20;

/// Writes a long value of each type. Their zeros are valid text that needs the longest escapes.
fn fill(client: &mut Redis) {
    let zeros = [vec![0; 17 * MIB - 1], vec![1]].concat();
    let (binary, member) = (b"\xff\0ab".repeat(4 * MIB), vec![b'"'; 2 * MIB]);
    let text = b"job ".repeat(4 * MIB);
    let commands: [&[&[u8]]; 6] = [
        &[b"SET", b"string", &binary],
        &[b"RPUSH", b"list", b"first", &zeros[MIB..], b"last"],
        &[b"HSET", b"hash", &member, &zeros],
        &[b"SADD", b"set", &text],
        &[b"ZADD", b"zset", b"1", &member, b"3", &text, b"2", b"short"],
        &[b"XADD", b"stream", b"1-1", b"payload", &binary],
    ];
    commands.into_iter().for_each(|command| assert!(!client.call(command).is_error()));
}

fn observe(client: &mut Redis) -> Vec<Reply> {
    let reads = "GET string; LRANGE list 0 -1; HGETALL hash; SMEMBERS set; ZRANGE zset 0 -1; XRANGE stream - +";
    reads.split("; ").map(|line| client.call(line.split(' '))).collect()
}

#[test]
fn long_values_of_every_type_are_exported_and_imported() {
    let cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    fill(&mut client);
    let (before, file) = (observe(&mut client), cluster.folder().join("long.jsonl").display().to_string());
    assert!(!before.iter().any(Reply::is_error));
    cluster.run(["export", &file]).ok();
    client.call(["FLUSHALL"]);
    assert_eq!(import(&cluster, &[&file]).ok().document()["records"], 6);
    assert!(observe(&mut client) == before);
}

#[test]
fn the_longest_field_with_the_longest_value_is_imported() {
    let (cluster, word) = (cluster(1), json!({ "base64": "////".repeat(17 * MIB / 3) }));
    let line = format!(r#"{{"$type":"hash","key":"h","elements":[{{"field":{word},"value":{word}}}]}}"#);
    import(&cluster, &[&save(&cluster, "a.jsonl", line.as_bytes())]).ok();
    assert_eq!(cluster.redis_client(1).call(["HLEN", "h"]), Reply::Integer(1));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_long_values_are_imported_from_a_server_and_from_its_snapshot() {
    let mut server = Source::any(&NO_SNAPSHOT);
    let cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    fill(&mut server.client);
    let (expected, url) = (observe(&mut server.client), server.url());
    for source in [&["--from", &url][..], &[&save(&cluster, "dump.rdb", &server.snapshot())]] {
        client.call(["FLUSHALL"]);
        assert_eq!(import(&cluster, source).ok().document()["records"], 6);
        assert!(observe(&mut client) == expected, "{source:?}");
    }
}

/// A file in each format of text, with a long value between two short ones.
fn texts(value: &str) -> [(&'static str, String); 3] {
    let records = [("a", "1"), ("long", value), ("z", "2")];
    let text = |line: &dyn Fn(&str, &str) -> String| records.map(|(key, value)| line(key, value) + "\n").concat();
    [
        ("a.tsv", text(&|key, value| format!("{key}\t{value}"))),
        ("a.csv", format!("key,value\n{}", text(&|key, value| format!("{key},\"{}\"", value.replace('"', "\"\""))))),
        ("a.jsonl", text(&|key, value| json!({ "key": key, "value": value }).to_string())),
    ]
}

#[test]
fn a_long_string_is_read_from_every_format_of_text_and_from_a_file() {
    let (cluster, value) = (cluster(1), "a \"b\" c,".repeat(17 * MIB / 8));
    let mut client = cluster.redis_client(1);
    for (name, text) in texts(&value) {
        assert_eq!(import(&cluster, &[&save(&cluster, name, text.as_bytes())]).ok().document()["records"], 3);
        assert!(
            cluster.run(["get", "long", "-o", "raw", "--timeout", "120s"]).ok().stdout == value.as_bytes(),
            "{name}"
        );
        client.call(["FLUSHALL"]);
    }
    cluster.run(["put", "file", &format!("@{}", save(&cluster, "value", value.as_bytes()))]).ok();
    assert_eq!(client.call(["STRLEN", "file"]), Reply::Integer(value.len() as i64));
}

#[test]
fn an_engine_that_takes_one_mebibyte_gets_the_other_records() {
    let cluster = Cluster::start(OUTBOARD, 1);
    for (name, text) in texts(&"x".repeat(9 * MIB)) {
        let imported = import(&cluster, &[&save(&cluster, name, text.as_bytes())]).assert_exit(1);
        imported.assert_stderr(["long: a value is longer than 1048576 bytes"]);
        assert_eq!(cluster.run(["scan", "--values"]).ok().text(), "a\t1\nz\t2");
        cluster.run(["call", "DEL", "a", "z"]).ok();
    }
}
