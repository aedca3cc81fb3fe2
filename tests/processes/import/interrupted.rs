//! Imports that are cut off, damaged and killed at random points leave every key old or new.

use super::save;
use crate::OUTBOARD;
use crate::disks::fill;
use crate::redis::engine::{cluster_of, run};
use crate::space::start_on_small_disk;
use crate::stack::redis_stack;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Redis, Reply, command, wait_for};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The keys that need several writes. A small string precedes each in an export.
const LARGE_KEYS: [&str; 8] = ["bits", "filter", "hash", "list", "log", "meter", "set", "zset"];
const ELEMENTS: usize = 2_001;
const ROUNDS: u64 = 28;

/// The lines of an export for each key.
type Content = BTreeMap<String, Vec<Value>>;

/// Commands that give all keys values which depend on a version.
fn commands(version: usize) -> Vec<u8> {
    let many = |element: &dyn Fn(usize) -> String| (0..ELEMENTS).map(element).collect::<Vec<_>>().join(" ");
    let mut lines = Vec::new();
    for key in LARGE_KEYS {
        lines.extend([format!("SET {key} {version}"), format!("DEL {key}:value")]);
        let start = |name: &str| format!("{name} {key}:value");
        match key {
            "bits" => lines.extend((0..4).map(|at| format!("{} {} v{version}", start("SETRANGE"), 700_000 * at))),
            "filter" => lines.extend([start("BF.RESERVE") + " 0.001 400000", format!("{} {version}", start("BF.ADD"))]),
            "hash" => lines.push(format!("{} {}", start("HSET"), many(&|n| format!("f{n} {version}")))),
            "list" => lines.push(format!("{} {}", start("RPUSH"), many(&|n| format!("job{version}-{n}")))),
            "log" => {
                lines.extend((1..=600).map(|n| format!("{} {n}-{version} n {n}", start("XADD"))));
                lines.push("XGROUP CREATE log:value workers 0".to_owned());
            }
            "meter" => {
                lines.push(start("TS.CREATE") + " ENCODING UNCOMPRESSED");
                let samples = |block| many(&|n| format!("meter:value {} {version}", block * ELEMENTS + n + 1));
                lines.extend((0..10).map(|block| format!("TS.MADD {}", samples(block))));
            }
            "set" => lines.push(format!("{} {}", start("SADD"), many(&|n| format!("m{version}-{n}")))),
            _ => lines.push(format!("{} {}", start("ZADD"), many(&|n| format!("{} m{n}", n + version)))),
        }
        lines.push(format!("{} {}", start("PEXPIREAT"), 4_102_444_800_000 + version));
    }
    lines.iter().flat_map(|line| command(line.split(' '))).collect()
}

fn export(cluster: &Cluster, format: &str) -> Vec<u8> {
    cluster.run(["export", "-", "--format", format]).ok().stdout
}

fn content(cluster: &Cluster) -> Content {
    let mut content = Content::new();
    for line in cluster.run(["export", "-"]).ok().documents() {
        content.entry(line["key"]["utf8"].as_str().expect("a key").to_owned()).or_default().push(line);
    }
    content
}

/// Gives all keys the values of a version, and returns the files that hold them.
fn files(cluster: &Cluster, client: &mut Redis, version: usize) -> [Vec<u8>; 3] {
    let commands = commands(version);
    client.send(&[&commands[..], &command(["ECHO", "end"])].concat()).expect("it is sent");
    std::iter::repeat_with(|| client.reply().expect("a reply"))
        .take_while(|reply| *reply != Reply::bulk("end"))
        .for_each(|reply| assert!(!reply.is_error(), "{reply:?}"));
    assert!(!client.call("XREADGROUP GROUP workers ana STREAMS log:value >".split(' ')).is_error());
    [export(cluster, "jsonl"), export(cluster, "rdb"), [commands, command(["QUIT"])].concat()]
}

#[test]
fn an_import_that_is_cut_off_or_killed_at_a_random_point_leaves_every_key_old_or_new() {
    let cluster = cluster_of(redis_stack(), 1);
    let client = &mut cluster.redis_client(1);
    let new_files = files(&cluster, client, 2);
    let [old_file, ..] = files(&cluster, client, 1);
    let (old_path, old) = (save(&cluster, "old", &old_file), content(&cluster));
    // A format can lose details, such as the layout of a series.
    let mut new_contents = BTreeMap::new();

    for seed in 0..ROUNDS {
        let random = &mut Random::new(seed);
        let format = [0, 0, 1, 2, 0, 0, 2][seed as usize % 7];
        let file = &new_files[format];
        let at = 1 + random.below(file.len() as u64 - 1) as usize;
        let line_ends: Vec<usize> = (1..file.len()).filter(|end| file[end - 1] == b'\n').collect();
        let line_end = *random.pick(&line_ends);

        // Only JSON is imported although it is damaged, and commands can be cut off without a trace.
        let damaged = match (format, random.below(4)) {
            (0, 0) => Some(file[..line_end].to_vec()),
            (0, 1) => Some([&file[..line_end], b"#", &file[line_end..]].concat()),
            (0 | 1, 2) => Some(file[..at.min(file.len() - 2)].to_vec()),
            (2, 0 | 1) => {
                let starts: Vec<usize> = line_ends.iter().copied().filter(|end| file[*end] == b'*').collect();
                Some(file[..*random.pick(&starts)].to_vec())
            }
            _ => None,
        };
        if let Some(damaged) = damaged {
            let result = cluster.run(["import", &save(&cluster, "new", &damaged)]);
            assert!(result.code != Some(0) || format == 2, "seed {seed}: {result}");
        } else {
            let import = cluster.spawn(["import", &save(&cluster, "new", file), "--pipeline", "1"]);
            let marker = *random.pick(&LARGE_KEYS);
            wait_for("a part of the import", || (client.call(["GET", marker]) == Reply::bulk("2")).then_some(()));
            drop(import);
        }
        let found = content(&cluster);
        assert_eq!(client.call(["DBSIZE"]), Reply::Integer(old.len() as i64), "seed {seed}");

        let new: &Content = new_contents.entry(format).or_insert_with(|| {
            cluster.run(["import", &save(&cluster, "whole", file)]).ok();
            content(&cluster)
        });
        for (key, old_lines) in &old {
            assert!(new[key] != *old_lines, "{key} is the same in both versions");
            assert!([old_lines, &new[key]].map(Some).contains(&found.get(key)), "seed {seed}: {key} is neither");
        }
        cluster.run(["import", &old_path]).ok();
    }
    assert!(content(&cluster) == old);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_disk_that_fills_up_during_an_import_leaves_the_old_value() {
    let (cluster, _disk) = start_on_small_disk(Cluster::create(OUTBOARD, 1).with_engine("redis"), 260);
    let client = &mut cluster.redis_client(1);
    run(client, "RPUSH jobs old");
    let line = |part: usize| {
        let elements = ["x".repeat(100_000)];
        json!({ "$type": "list", "key": "jobs", "part": part, "more": part < 100, "elements": elements }).to_string()
    };

    let mut import = cluster.spawn(["import", "-", "--pipeline", "1"]);
    import.type_line(&line(0));
    import.type_line(r#"{"key":"marker","value":"1"}"#);
    wait_for("the first part", || (run(client, "EXISTS marker") == Reply::Integer(1)).then_some(()));
    fill(client, 60_000);
    (1..=100).for_each(|part| import.type_line(&line(part)));

    import.finish().assert_exit(1).assert_stderr(["jobs: DISKFULL"]);
    assert_eq!(run(client, "LRANGE jobs 0 -1"), Reply::Array(vec![Reply::bulk("old")]));
}
