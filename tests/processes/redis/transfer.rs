//! The program's commands for data with all types and databases: `export`, `import`, `get`, `scan`,
//! `watch` and backups; and upgrades that lead through `kv`.

use super::engine::{cluster, run};
use outboard_tests::{Cluster, Redis, Reply, free_addresses, runtime, wait_for};
use serde_json::{Value, json};

/// More elements than two pieces have.
const MANY: usize = 1_100;

fn call(client: &mut Redis, line: &str) {
    let reply = run(client, line);
    assert!(!reply.is_error(), "{}: {reply:?}", &line[..line.len().min(60)]);
}

/// Writes keys of every type. A Redis server gets the same from this.
pub(crate) fn fill(client: &mut Redis) {
    let many = |element: fn(usize) -> String| (0..MANY).map(element).collect::<Vec<_>>().join(" ");
    client.call([b"RPUSH".as_slice(), b"l\xff", b"\0\xfe", b"", b"a\nb"]);
    client.call([b"HSET".as_slice(), b"user", b"name", b"Ana", b"\xff", b"\x80"]);
    for line in [
        "SET plain v PXAT 4102444800123",
        "PEXPIREAT user 4102444800456",
        "PFADD visitors a b c",
        "SETBIT bits 20000000 1",
        "SETBIT bits 7 1",
        "SETBIT bits 30000000 0",
        "SETBIT bits:short 200000 1",
        "SADD numbers 3 1 2",
        "ZADD scores -inf low 0.1 tenth 1.7976931348623157e308 high",
        &format!("RPUSH big:list {}", many(|n| (n % 7).to_string())),
        &format!("SADD big:set {}", many(|n| format!("m{n}"))),
        &format!("HSET big:hash {}", many(|n| format!("f{n} {n}"))),
        &format!("ZADD big:zset {}", many(|n| format!("{} m{n}", n as f64 / 7.0))),
        "PEXPIREAT big:zset 4102444800789",
        "XGROUP CREATE empty idle $ MKSTREAM",
        "SELECT 15",
        "SET plain fifteen",
    ] {
        call(client, line);
    }
    let add = "for n = 1, 600 do redis.call('XADD', 'jobs', n .. '-1', 'n', n, 'to', '') end";
    assert_eq!(client.call(["EVAL", add, "0"]), Reply::Nil);
    for line in [
        "XGROUP CREATE jobs workers 0",
        "XGROUP CREATE jobs late $",
        "XGROUP CREATECONSUMER jobs workers idle",
        "XREADGROUP GROUP workers ana COUNT 550 STREAMS jobs >",
        "XCLAIM jobs workers ben 0 3-1",
        "XACK jobs workers 1-1",
        "XDEL jobs 2-1 600-1",
        "SELECT 0",
    ] {
        call(client, line);
    }
}

/// What clients see of the keys that [`fill`] writes, apart from times.
pub(crate) fn observe(client: &mut Redis) -> Vec<Reply> {
    let reads = "DBSIZE; GET plain; HGETALL user; PFCOUNT visitors; STRLEN bits; BITCOUNT bits; BITPOS bits 1 1; \
        GET bits:short; SMEMBERS numbers; ZRANGE scores 0 -1; ZCOUNT scores 0.1 0.1; LRANGE big:list 0 -1; \
        SORT big:set ALPHA; HLEN big:hash; HGET big:hash f1099; ZRANGE big:zset 0 -1; XLEN empty; XPENDING empty idle; \
        SELECT 15; GET plain; XRANGE jobs - +; XPENDING jobs workers; XPENDING jobs late; XADD jobs 600-1 a b; \
        SELECT 0";
    let mut replies: Vec<Reply> = reads.split("; ").map(|line| run(client, line)).collect();
    replies.push(client.call([b"LRANGE".as_slice(), b"l\xff", b"0", b"-1"]));
    replies
}

pub(crate) fn full_stream(client: &mut Redis) -> Reply {
    call(client, "SELECT 15");
    let reply = run(client, "XINFO STREAM jobs FULL COUNT 0");
    call(client, "SELECT 0");
    reply
}

fn import(cluster: &Cluster, lines: &[u8]) -> outboard_tests::CommandResult {
    cluster.run_with_input(["import", "-", "--format", "jsonl", "-o", "json"], lines)
}

#[test]
fn an_import_of_an_export_and_a_restored_backup_have_all_types_and_databases() {
    let cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    fill(&mut client);
    let before = (observe(&mut client), full_stream(&mut client));
    let exported = cluster.run(["export", "-"]).ok().assert_stderr(["15 records"]);
    let unmarked = |mut lines: Vec<Value>| {
        lines.iter_mut().for_each(|line| _ = line.as_object_mut().expect("an object").remove("export"));
        lines
    };
    let lines = unmarked(exported.documents());
    let with = |key: &str| lines.iter().filter(|line| line["key"]["utf8"] == key).cloned().collect::<Vec<Value>>();
    assert_eq!((with("big:list").len(), &with("user")[0]["expires_ms"]), (3, &json!(4_102_444_800_456_u64)));
    assert_eq!(unmarked(cluster.run(["export", "-", "--prefix", "pl"]).ok().documents()), with("plain"));
    let jobs = cluster.run(["export", "-", "--prefix", "j", "--database", "15"]).ok().documents();
    assert_eq!(unmarked(jobs), with("jobs"));
    assert!(cluster.run(["export", "-", "--prefix", "j", "--database", "0"]).ok().stdout.is_empty());

    // The first import replaces a key of another type, and the second one all keys.
    ["FLUSHALL", "SET big:list other"].iter().for_each(|line| call(&mut client, line));
    for _ in 0..2 {
        assert_eq!(import(&cluster, &exported.stdout).ok().document()["records"], 15);
        assert!(cluster.run(["export", "-"]).ok().stdout == exported.stdout);
    }
    assert!((observe(&mut client), full_stream(&mut client)) == before);

    ["SELECT 4", "SADD gone a", "FLUSHDB", "SWAPDB 0 9"].iter().for_each(|line| call(&mut client, line));
    let swapped = cluster.run(["export", "-"]).ok();
    assert_eq!((swapped.documents().len(), &swapped.documents()[0]["database"]), (lines.len(), &json!(9)));
    let [file, dir] = ["all.obk", "restored"].map(|name| cluster.folder().join(name).display().to_string());
    cluster.run(["backup", "save", &file]).ok();
    let (program, address) = (cluster.program(), free_addresses(1)[0].to_string());
    program.run(["backup", "restore", &file, "--data-dir", &dir, "--listen", &address]).ok();
    // The restored node need not compile the engine again.
    std::fs::rename(cluster.dir(1).join("compiled"), format!("{dir}/compiled")).expect("the node has a cache");
    let _node = program.spawn(["start", "--data-dir", &dir]);
    let restored = wait_for("the restored node", || {
        Some(program.run(["-c", &format!("{dir}/admin.toml"), "export", "-"])).filter(|result| result.code == Some(0))
    });
    assert!(restored.stdout == swapped.stdout);
}

#[test]
fn a_killed_leader_neither_loses_nor_doubles_elements_of_an_imported_list() {
    const LINES: usize = 150;
    let mut cluster = cluster(3);
    let line = |part: usize| {
        let elements: Vec<String> = (100 * part..100 * part + 100).map(|n| n.to_string()).collect();
        json!({ "$type": "list", "key": "q", "part": part, "more": part + 1 < LINES, "elements": elements }).to_string()
    };
    let leader = cluster.leader();
    let mut import = cluster.spawn(["import", "-", "--format", "jsonl"]);
    (0..LINES / 10).for_each(|part| import.type_line(&line(part)));
    import.type_line(r#"{"key":"marker","value":"1"}"#);
    (LINES / 10..LINES - 1).for_each(|part| import.type_line(&line(part)));
    wait_for("a part of the list", || (cluster.run(["call", "EXISTS", "marker"]).text() == "1").then_some(()));
    cluster.kill(leader);
    import.type_line(&line(LINES - 1));
    import.finish().ok();
    let lines = cluster.run(["export", "-", "--prefix", "q"]).ok().documents();
    let elements = lines.iter().flat_map(|line| line["elements"].as_array().expect("a list"));
    assert!(elements.map(|element| element["utf8"].clone()).eq((0..100 * LINES).map(|n| json!(n.to_string()))));
}

#[test]
fn get_scan_and_watch_show_collections_and_an_import_reports_incomplete_ones() {
    let cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    let watch = cluster.spawn(["watch", "--from", "1", "--values", "--database", "3"]);
    let long = format!("RPUSH long {}", (0..MANY).map(|n| n.to_string()).collect::<Vec<_>>().join(" "));
    ["SET other 0", "SELECT 3", "HSET h name Ana", &long, "SET s v"].iter().for_each(|line| call(&mut client, line));
    let in_3 = |arguments: &[&str]| cluster.run(arguments.iter().chain(&["--database", "3"])).ok();
    assert_eq!(in_3(&["get", "h"]).text(), "1) name => Ana");
    assert_eq!(in_3(&["get", "long"]).assert_stderr(["list, 1,100 elements"]).text().lines().count(), 100);
    let got = in_3(&["get", "long", "-o", "json"]).document();
    assert_eq!((&got["length"], &got["more"], &got["value"][99]["utf8"]), (&json!(MANY), &json!(true), &json!("99")));
    let listed = "h\t(hash, 1 element) name Ana\nlong\t(list, 1,100 elements) 0 1 2 3 4 5 6 7 8 9 …\ns\tv";
    assert_eq!(in_3(&["scan", "--values"]).text(), listed);
    wait_for("the changes", || watch.stdout_text().contains("s  (database 3)  v").then_some(()));
    call(&mut client, "SWAPDB 3 4");
    wait_for("the swap", || watch.stdout_text().contains("SWAPDB  (any key)  (database 3)").then_some(()));
    assert!(watch.stdout_text().contains("(hash, 1 element) name Ana") && !watch.stdout_text().contains("other"));

    // The lines of a scan name no database, so they can be imported into any.
    let scanned = cluster.run(["scan", "--values", "-o", "jsonl", "--database", "4"]).ok();
    cluster.run_with_input(["import", "-", "--format", "jsonl", "--database", "3"], &scanned.stdout).ok();
    assert_eq!(in_3(&["scan", "--values", "-o", "jsonl"]).stdout, scanned.stdout);

    let lines: Vec<&str> = scanned.text().lines().collect();
    import(&cluster, lines[..3].join("\n").as_bytes()).assert_exit(1).assert_stderr(["line 3: long is incomplete"]);
    import(&cluster, [lines[1], lines[3]].join("\n").as_bytes()).assert_exit(1).assert_stderr(["its part 1"]);
    assert_eq!(cluster.run(["call", "LLEN", "long"]).ok().text(), "0", "no part of it stays");
    let expired = lines[1..4].iter().map(|line| line.replacen('{', "{\"expires_ms\":1,", 1) + "\n");
    import(&cluster, expired.collect::<String>().as_bytes()).ok();
    cluster.run(["get", "long"]).assert_exit(3);
}

#[test]
fn a_cluster_with_only_strings_changes_to_redb_through_kv_and_exports_the_same_lines() {
    let cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    let upgrade = |more: &[&str]| {
        let line = ["engine", "upgrade", "redb", "--trial", "0s", "--timeout", "120s", "--allow-removed", "RPUSH"];
        cluster.run(line.iter().chain(&["-o", "json"]).chain(more))
    };
    let running = || cluster.status().nodes()[0].engine();
    ["SET a 1 PXAT 4102444800123", "SET b 2", "RPUSH q job"].iter().for_each(|line| call(&mut client, line));
    let with_list = cluster.run(["export", "-"]).ok().stdout;
    upgrade(&[]).assert_exit(7).assert_stderr(["has the type list", "only if all keys are strings"]);
    assert!(running().starts_with("redis") && cluster.run(["export", "-"]).ok().stdout == with_list);
    assert!(export_as_release_654df0a(&cluster).is_err());

    call(&mut client, "DEL q");
    let strings = cluster.run(["export", "-"]).ok().stdout;
    let records = export_as_release_654df0a(&cluster).expect("all keys are strings");
    for document in [upgrade(&["--dry-run"]).ok().document(), upgrade(&[]).ok().document()] {
        assert_eq!(["from", "via", "to"].map(|side| document[side]["name"].clone()), ["redis", "kv", "redb"]);
    }
    assert_eq!(cluster.run(["export", "-"]).ok().stdout, strings);
    cluster.run(["engine", "rollback"]).ok();
    assert!(running().starts_with("kv"));
    assert_eq!(export_as_release_654df0a(&cluster), Ok(records));

    let hint = ["outboard engine upgrade redis"];
    cluster.run(["call", "lpush", "q", "job"]).assert_exit(7).assert_stderr(hint);
    cluster.run(["export", "-", "--database", "1"]).assert_exit(7).assert_stderr(hint);
    assert_eq!(import(&cluster, &with_list).assert_exit(1).assert_stderr(hint).document()["records"], 2);
    import(&cluster, br#"{"$type":"string","database":1,"key":"a","content":"x"}"#).assert_exit(1).assert_stderr(hint);
    assert_eq!(cluster.run(["export", "-"]).ok().stdout, strings);
}

/// Requests the records of `kv/1`, and returns the content hash that ends them.
fn export_as_release_654df0a(cluster: &Cluster) -> Result<Vec<u8>, outboard_client::ClientError> {
    runtime().block_on(async {
        let client = outboard_client::Client::connect_with(&cluster.client_context(), cluster.client_options()).await?;
        let mut stream = client.backup(Some(outboard_client::KeyPrefix { table: 0, prefix: Vec::new() })).await?;
        let mut bytes = Vec::new();
        while let Some(part) = stream.next().await? {
            bytes.extend(part);
        }
        let reader = outboard_node::backup::BackupReader::open(&bytes[..]).expect("a backup");
        assert!(reader.info().layouts.iter().all(|layout| layout.to_string() == "kv/1"));
        Ok(bytes.split_off(bytes.len() - 64))
    })
}
