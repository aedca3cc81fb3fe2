//! Two versions of the program in one cluster. The newer one is the same program with a higher
//! format level, which can only be set in a debug build.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, free_addresses, wait_for};
use std::path::Path;
use std::process::Command;

/// The format level of this version, and that of the newer one.
const OLD: u8 = outboard_wire::FORMAT_LEVEL;
const NEW: u8 = OLD + 1;

/// Restarts a node with a version that supports this format level.
fn restart(cluster: &mut Cluster, node: usize, level: u8) {
    cluster.terminate(node);
    cluster.set_environment(node, vec![("TEST_FORMAT_LEVEL".to_owned(), level.to_string())]);
    cluster.start_node(node);
}

fn format_level(cluster: &Cluster) -> Option<u64> {
    cluster.settled().0["format_level"].as_u64()
}

#[test]
fn nodes_are_upgraded_one_by_one_and_can_be_downgraded_until_all_support_the_new_format() {
    if !cfg!(debug_assertions) {
        return println!("skipped: only a debug build can use another format level");
    }
    let mut cluster = Cluster::start(OUTBOARD, 3);
    cluster.run(["put", "first", "old"]).ok();
    assert_eq!(format_level(&cluster), Some(OLD.into()));
    let status = cluster.status();
    assert_eq!(status.0["nodes"][0]["status"]["version"], env!("CARGO_PKG_VERSION"));

    // This node skips a level.
    restart(&mut cluster, 1, NEW + 1);
    restart(&mut cluster, 2, NEW);
    cluster.run(["put", "second", "mixed"]).ok();
    assert_eq!(format_level(&cluster), Some(OLD.into()), "n3 does not support the new format");
    // A downgrade is possible, because nothing was written that the old version can't read.
    restart(&mut cluster, 2, OLD);
    assert_eq!(cluster.run(["get", "second"]).ok().text(), "mixed");

    restart(&mut cluster, 2, NEW);
    restart(&mut cluster, 3, NEW);
    wait_for("the new format level", || (format_level(&cluster) == Some(NEW.into())).then_some(()));
    cluster.run(["put", "third", "new"]).ok();

    // From now on, the old version refuses to start, explains why, and changes nothing.
    cluster.terminate(3);
    cluster.set_environment(3, Vec::new());
    cluster.try_start(3).assert_exit(7).assert_stderr(["format", &NEW.to_string(), "start the node with the version"]);
    cluster.set_environment(3, vec![("TEST_FORMAT_LEVEL".to_owned(), NEW.to_string())]);
    cluster.start_node(3);
    assert_eq!(format_level(&cluster), Some(NEW.into()));
    for (key, value) in [("first", "old"), ("second", "mixed"), ("third", "new")] {
        assert_eq!(cluster.run(["get", key]).ok().text(), value);
    }
}

/// The fixture is the data directory of a node that has written every kind of stored data: values
/// with and without expiry, sessions, a watcher, tokens, two engines, and a log that is ahead of
/// the tables. Every later version must be able to open it.
#[test]
fn a_data_directory_of_the_first_format_can_be_used() {
    let folder = tempfile::Builder::new().prefix("outboard-test-").tempdir().expect("a directory can be created");
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures/format-1.tar.gz");
    let mut tar = Command::new("tar");
    let unpacked = tar.args(["-xzf", archive, "-C"]).arg(folder.path()).status().expect("tar is installed");
    assert!(unpacked.success(), "the fixture can be unpacked");
    let dir = folder.path().join("format-1");
    let context = dir.join("admin.toml");
    let authority = dir.join("ca");
    let program = Program::new(OUTBOARD, folder.path());
    let path = |path: &Path| path.to_str().expect("the path is valid UTF-8").to_owned();
    // The certificates in the fixture have expired.
    for renewed in [&context, &dir] {
        program.run(["cluster", "renew", &path(renewed), "--ca", &path(&authority)]).ok();
    }
    let address = free_addresses(1)[0].to_string();
    let text = std::fs::read_to_string(&context).expect("the context can be read");
    std::fs::write(&context, text.replace("127.0.0.1:5511", &address)).expect("the context can be written");

    let node = program.spawn(["start", "--data-dir", &path(&dir), "--listen", &address, "--disk-reserve", "0"]);
    let run = |arguments: &[&str]| program.run(["-c", &path(&context)].into_iter().chain(arguments.iter().copied()));
    wait_for("the node", || (run(&["status"]).code == Some(0)).then_some(()));
    for (key, value) in [("greeting", "hello"), ("late", "tail"), ("visits", "4")] {
        assert_eq!(run(&["get", key]).ok().text(), value, "{}", node.stderr_text());
    }
    run(&["get", "gone"]).assert_exit(3);
    let ttl_ms = run(&["call", "PTTL", "forever"]).ok().text().trim_start_matches("(integer) ").parse::<i64>();
    assert!(ttl_ms.is_ok_and(|ttl_ms| ttl_ms > 0), "the key expires in the year 2100");
    assert!(run(&["call", "INCR", "visits"]).ok().text().ends_with('5'));
    assert!(run(&["token", "list"]).ok().text().contains("t-65d826fqc4m2g"));
    let engines = run(&["engine", "list"]).ok().text().to_owned();
    assert!(engines.contains("kv-basic 0.1.0") && engines.contains("1/1 ready"), "{engines}");
}
