//! Backups and exports.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Writer, free_addresses, read_bytes, utf8, wait_for, write_file};
use serde_json::Value;
use std::collections::BTreeMap;

#[test]
fn a_backup_under_load_is_one_consistent_state_and_becomes_a_cluster_that_others_join() {
    let cluster = Cluster::start(OUTBOARD, 3);
    let writer = Writer::start(&cluster);
    writer.wait_for_more(2_000);
    cluster.run(["put", "before", "the backup"]).ok();
    let file = cluster.folder().join("nightly.obk");
    let saved = cluster.run(["backup", "save", utf8(&file), "-o", "json"]).ok().document();
    writer.wait_for_more(1);
    let acknowledged = writer.finish();
    let verified = cluster.run(["backup", "verify", utf8(&file), "-o", "json"]).ok().document();
    assert_eq!((&saved["content"], &saved["index"]), (&verified["content"], &verified["index"]));

    let addresses = free_addresses(2).into_iter().map(|address| address.to_string()).collect::<Vec<_>>();
    let dirs = ["r1", "r2"].map(|name| cluster.folder().join(name));
    let program = cluster.program();
    program
        .run(["backup", "restore", utf8(&file), "--data-dir", utf8(&dirs[0]), "--listen", &addresses[0]])
        .ok()
        .assert_stderr(["outboard start --data-dir"]);
    let context = utf8(&dirs[0].join("admin.toml")).to_owned();
    let on_restored = |line: &[&str]| program.run(["-c", &context].iter().chain(line));
    let _first = program.spawn(["start", "--data-dir", utf8(&dirs[0])]);
    let token = wait_for("the restored node", || {
        let created = on_restored(&["token", "create", "--timeout", "5s"]);
        (created.code == Some(0)).then(|| created.text().to_owned())
    });
    let join = ["join", &addresses[0], &token, "--data-dir", utf8(&dirs[1]), "--listen", &addresses[1]];
    let _second = program.spawn(join);
    wait_for("a second voter with the same state", || {
        let status = on_restored(&["status", "-o", "json"]);
        let status = (status.code == Some(0)).then(|| status.document())?;
        let nodes = status["nodes"].as_array()?;
        (nodes.len() == 2 && nodes.iter().all(|node| node["voter"] == true)).then_some(())
    });

    let again = cluster.folder().join("again.obk");
    let from_second = ["--endpoint", &addresses[1], "backup", "save", utf8(&again), "-o", "json"];
    assert_eq!(on_restored(&from_second).ok().document()["content"], saved["content"]);
    assert_eq!(on_restored(&["get", "before"]).ok().text(), "the backup");
    // Each task of the writer writes its keys one after the other, so a state has all keys of a
    // task up to some number.
    let lines = on_restored(&["export", "-", "--prefix", "written/"]).ok().documents();
    let mut tasks: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for line in &lines {
        let key = line["key"]["utf8"].as_str().expect("the keys are text");
        assert!(acknowledged.get(key).is_none_or(|value| line["value"]["utf8"] == **value), "{line}");
        let (task, number) = key.rsplit_once('/').expect("the key has a number");
        tasks.entry(task.to_owned()).or_default().push(number.parse().expect("a number"));
    }
    for (task, mut numbers) in tasks {
        numbers.sort_unstable();
        assert!(numbers.iter().copied().eq(0..numbers.len() as u64), "{task} has gaps");
    }
    assert!(lines.len() >= 2_000 && lines.len() < acknowledged.len() + 32);
}

#[test]
fn an_unusable_backup_is_refused_and_leaves_nothing_behind() {
    let cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["put", "k", "v"]).ok();
    let folder = cluster.folder();
    let file = folder.join("whole.obk");
    let dir = folder.join("restored");
    cluster.run(["backup", "save", utf8(&file)]).ok();
    let bytes = read_bytes(&file);
    // A later backup has a longer audit trail, and the same records.
    let content = || cluster.run(["backup", "verify", utf8(&file), "-o", "json"]).ok().document()["content"].clone();
    let saved = content();
    write_file(&file, cluster.run(["backup", "save", "-"]).ok().stdout);
    assert_eq!(content(), saved);
    let mut flipped = bytes.clone();
    flipped[bytes.len() / 2] ^= 1;
    let cut = bytes[..bytes.len() - 1].to_vec();
    for (unusable, reason) in [(flipped, "damaged"), (cut, "cut off"), (b"a text".to_vec(), "not a backup")] {
        write_file(&file, unusable);
        cluster.run(["backup", "verify", utf8(&file)]).assert_exit(8).assert_stderr(["OB8003", reason]);
        let restore = ["backup", "restore", utf8(&file), "--data-dir", utf8(&dir)];
        cluster.run(restore).assert_exit(8).assert_stderr(["OB8003", reason]);
        assert!(!dir.exists());
    }
}

#[test]
fn an_export_is_sorted_and_an_import_of_it_restores_every_byte_and_expiry() {
    let cluster = Cluster::start(OUTBOARD, 1);
    for (key, value) in [("00ff", "0a0d"), ("61", "610a62"), ("6109", ""), ("c5be", "ff")] {
        cluster.run(["put", "--hex", key, value]).ok();
    }
    cluster.run(["call", "SET", "", "empty key"]).ok();
    cluster.run(["call", "SET", "soon", "v", "PXAT", "4102444800123"]).ok();
    let exported = cluster.run(["export", "-"]).ok();
    let lines = exported.documents();
    let keys: Vec<&Value> = lines.iter().map(|line| &line["key"]).collect();
    assert_eq!(keys[0]["utf8"], "");
    assert_eq!(keys[1]["base64"], "AP8=");
    assert_eq!(keys[2..].iter().map(|key| &key["utf8"]).collect::<Vec<_>>(), ["a", "a\t", "soon", "ž"]);
    assert_eq!(lines[4]["expires_ms"], 4_102_444_800_123_u64);
    let part = cluster.run(["export", "-", "--prefix", "a"]).ok();
    let record = |line: &Value| [line["key"].clone(), line["value"].clone()];
    assert!(part.documents().iter().map(record).eq(lines[2..4].iter().map(record)));

    let file = cluster.folder().join("all.jsonl");
    cluster.run(["export", utf8(&file)]).ok();
    assert_eq!(read_bytes(&file), exported.stdout);
    cluster.run(["call", "FLUSHALL"]).ok();
    cluster.run(["import", utf8(&file)]).ok();
    assert_eq!(cluster.run(["export", "-"]).ok().stdout, exported.stdout);

    // An engine with storage of its own lists the same records, in several pages.
    cluster.run(["bench", "put", "--distribution", "sequential", "--requests", "1200", "--keys", "1200"]).ok();
    let exports = || {
        ["", "00", "61", "6b", "62", "ff"]
            .map(|prefix| cluster.run(["export", "-", "--hex", "--prefix", prefix]).ok().stdout)
    };
    let from_kv = exports();
    cluster.run(["engine", "upgrade", "redb", "--trial", "0s", "--timeout", "60s"]).ok();
    assert!(exports() == from_kv);
}

#[test]
fn a_backup_in_gzip_is_read_and_one_in_another_format_gets_the_command_that_unpacks_it() {
    use std::io::Write;
    let cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["put", "k", "v"]).ok();
    let (file, dir) = (cluster.folder().join("nightly.obk"), cluster.folder().join("restored"));
    let saved = cluster.run(["backup", "save", utf8(&file), "-o", "json"]).ok().document();
    let gzip = |bytes: &[u8]| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).and_then(|()| encoder.finish()).expect("memory")
    };
    let packed = gzip(&read_bytes(&file));
    let verify = |bytes: &[u8]| cluster.run_with_input(["backup", "verify", "-"], bytes);
    let restore = |bytes: &[u8]| {
        cluster.run_with_input(["backup", "restore", "-", "--data-dir", utf8(&dir), "-o", "json"], bytes)
    };
    // Without its last byte, the file has the whole backup, but not the whole checksum of gzip.
    for length in [5, packed.len() / 2, packed.len() - 1] {
        verify(&packed[..length]).assert_exit(8).assert_stderr(["gzip file is cut short or damaged"]);
        restore(&packed[..length]).assert_exit(8);
        assert!(!dir.exists());
    }
    verify(&gzip(&packed)).assert_exit(8).assert_stderr(["gunzip -c FILE | outboard backup verify -"]);
    verify(b"\x28\xb5\x2f\xfd and more").assert_exit(8).assert_stderr(["compressed with zstd", "zstd -dc"]);
    verify(&packed).ok();
    assert_eq!(restore(&packed).ok().document()["content"], saved["content"]);
}
