//! Two versions of the program in one cluster, and data of a newer version. Except in the last test,
//! the newer version is this program with a higher format level, which only a debug build can have.
//! `fixtures` tests the data of older versions.

use crate::OUTBOARD;
use outboard_tests::{Cluster, CommandResult, Counter, Program, Writer, read_bytes, skip, utf8, wait_for, write_file};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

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
        return skip("a debug build, which can use another format level");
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

#[test]
fn the_level_rises_if_the_followers_are_killed_for_their_upgrade() {
    if !cfg!(debug_assertions) {
        return skip("a debug build, which can use another format level");
    }
    let mut cluster = Cluster::start(OUTBOARD, 3);
    restart(&mut cluster, 1, NEW);
    wait_for("n1 to lead", || (cluster.run(["leader", "transfer", "n1"]).code == Some(0)).then_some(()));
    for node in [2, 3] {
        cluster.kill(node);
        cluster.set_environment(node, vec![("TEST_FORMAT_LEVEL".to_owned(), NEW.to_string())]);
        cluster.start_node(node);
        cluster.settled();
    }
    wait_for("the new format level", || (format_level(&cluster) == Some(NEW.into())).then_some(()));
}

#[test]
fn an_engine_is_refused_until_the_cluster_has_the_format_level_of_its_contract() {
    if !cfg!(debug_assertions) {
        return skip("a debug build, which can use another format level");
    }
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures/releases/654df0a/kv-basic.wasm");
    let mut cluster = Cluster::create(OUTBOARD, 1).with_engine(released);
    cluster.set_environment(1, vec![("TEST_FORMAT_LEVEL".to_owned(), "4".to_owned())]);
    cluster.start_all();
    cluster.run(["put", "kept", "safely"]).ok();
    let upgrade = ["engine", "upgrade", "kv", "--trial", "0s", "--timeout", "100s"];
    let of_contract_4 = released.replace("654df0a", "7c94ccb");
    let push = ["engine", "push", &of_contract_4, "--timeout", "100s"];
    cluster.run(push).assert_stderr(["contract needs format level 5", "upgrade all members"]);
    cluster.run(["limits", "set", "fuel", "60s"]).assert_stderr(["needs format level 5"]);

    restart(&mut cluster, 1, 5);
    cluster.run(push).ok();
    cluster.run(upgrade).assert_stderr(["contract needs format level 9", "upgrade all members"]);

    restart(&mut cluster, 1, OLD);
    cluster.run(upgrade).ok();
    assert_eq!(cluster.run(["get", "kept"]).ok().text(), "safely");
}

#[track_caller]
fn assert_unknown_format(result: CommandResult, format: &str) {
    let result = result.assert_exit(7).assert_stderr(["OB7005", format, env!("CARGO_PKG_VERSION")]);
    assert!(!result.stderr.contains("damaged"), "{result}");
}

#[test]
fn files_of_a_newer_format_are_refused_with_both_versions_and_stay_unchanged() {
    let mut cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["put", "kept", "safely"]).ok();
    let backup = cluster.folder().join("newer.obk");
    cluster.run(["backup", "save", utf8(&backup)]).ok();
    cluster.terminate(1);
    let dir = cluster.dir(1).to_owned();
    let with_file = |path: &std::path::Path, change: &dyn Fn(&mut Vec<u8>), check: &dyn Fn()| {
        let original = read_bytes(path);
        let mut newer = original.clone();
        change(&mut newer);
        write_file(path, &newer);
        check();
        assert!(read_bytes(path) == newer, "{} is unchanged", path.display());
        write_file(path, original);
    };
    let node_refuses = || {
        assert_unknown_format(cluster.try_start(1), "format 9");
        assert_unknown_format(
            cluster.program().run(["recover".as_ref(), "plan".as_ref(), dir.as_os_str()]),
            "format 9",
        );
    };
    with_file(&dir.join("node.toml"), &|file| *file = b"format = 9\nunknown = true\n".to_vec(), &node_refuses);
    let raise_log_format = |file: &mut Vec<u8>| {
        file[8] = 9;
        file[12..16].fill(0);
        let checksum = crc32c(&file[..64]);
        file[12..16].copy_from_slice(&checksum.to_le_bytes());
    };
    with_file(&dir.join("log/00000001.wal"), &raise_log_format, &node_refuses);
    with_file(&backup, &|file| file[15] = 9, &|| {
        let verify = ["backup".as_ref(), "verify".as_ref(), backup.as_os_str()];
        assert_unknown_format(cluster.program().run(verify), "format 9");
    });
    cluster.start_node(1);
    assert_eq!(cluster.run(["get", "kept", "--timeout", "100s"]).ok().text(), "safely");
}

/// The checksum of the log's headers.
fn crc32c(bytes: &[u8]) -> u32 {
    let step = |crc: u32, _| (crc >> 1) ^ (0x82f6_3b78 * (crc & 1));
    !bytes.iter().fold(!0, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), step))
}

/// Replaces the program of a real release under load, with that release's command line as the
/// client. On the way, one node goes back to the release.
///
/// `RELEASED_PROGRAM=/path/to/outboard cargo test --test processes versions:: -- --ignored
/// --nocapture`
#[test]
#[ignore = "needs the program of an earlier release"]
fn a_rolling_upgrade_from_a_released_program_fails_no_request_manually() {
    let released = std::env::var("RELEASED_PROGRAM").expect("RELEASED_PROGRAM is the path of a released program");
    let mut cluster = Cluster::start(&released, 3);
    let level = format_level(&cluster);
    let writer = Writer::start(&cluster);
    let counter = Counter::start(&cluster, "counted");
    let is_stopped = Arc::new(AtomicBool::new(false));
    let rounds = Arc::new(AtomicUsize::new(0));
    let client = {
        let program = Program::new(&released, cluster.folder());
        let context = utf8(cluster.context()).to_owned();
        let (is_stopped, rounds) = (is_stopped.clone(), rounds.clone());
        std::thread::spawn(move || {
            let run = |line: &[&str]| program.run([&["-c", &context, "--timeout", "60s"], line].concat()).ok();
            let mut written = BTreeMap::new();
            while !is_stopped.load(Ordering::Relaxed) {
                let round = (rounds.load(Ordering::Relaxed) + 1).to_string();
                let key = format!("command-line/{round}");
                run(&["put", &key, &round]);
                assert_eq!(run(&["get", &key]).text(), round);
                assert_eq!(run(&["call", "INCR", "rounds"]).text().trim_start_matches("(integer) "), round);
                written.insert(key, round);
                rounds.fetch_add(1, Ordering::Relaxed);
            }
            written
        })
    };
    let serve_for_a_while = |cluster: &Cluster| {
        wait_for("a healthy cluster", || (cluster.run(["status"]).code == Some(0)).then_some(()));
        let before = rounds.load(Ordering::Relaxed);
        wait_for("the client", || (rounds.load(Ordering::Relaxed) >= before + 5 || client.is_finished()).then_some(()));
        writer.wait_for_more(500);
        for line in [["member", "list"], ["engine", "list"], ["token", "list"], ["client", "list"]] {
            cluster.run(line).ok();
        }
    };
    let replace = |cluster: &mut Cluster, n: usize, program: &str| {
        assert_eq!(cluster.terminate(n), Some(0));
        cluster.set_program(n, program);
        cluster.start_node(n);
        serve_for_a_while(cluster);
    };
    serve_for_a_while(&cluster);
    replace(&mut cluster, 1, OUTBOARD);
    replace(&mut cluster, 2, OUTBOARD);
    // Each version leads the other one, and the mixed cluster refuses an engine of a later contract.
    for leader in ["n1", "n3", "n2"] {
        cluster.run(["leader", "transfer", leader, "--timeout", "60s"]).ok();
        serve_for_a_while(&cluster);
    }
    let engine = cluster.folder().join("kv.wasm");
    let engine = utf8(&engine);
    Program::new(OUTBOARD, cluster.folder()).run(["engine", "extract", "kv", engine]).ok();
    let upgrade = ["engine", "upgrade", engine, "--trial", "0s", "--timeout", "110s"];
    // The release with format level 5 already has the contract of this `kv`.
    if level < Some(5) {
        assert_ne!(cluster.run(upgrade).code, Some(0));
    }
    replace(&mut cluster, 2, &released);
    assert_eq!(cluster.status().0["format_level"].as_u64(), level);
    replace(&mut cluster, 2, OUTBOARD);
    replace(&mut cluster, 3, OUTBOARD);
    wait_for("the new format level", || (cluster.status().0["format_level"] == OLD).then_some(()));
    cluster.run(upgrade).ok();
    serve_for_a_while(&cluster);

    is_stopped.store(true, Ordering::Relaxed);
    let mut written = client.join().expect("no command of the released program has failed");
    written.extend(writer.finish_without_errors());
    let mut counted = counter.finish();
    assert!(counted.errors.is_empty(), "{:?}", counted.errors);
    counted.numbers.sort_unstable();
    assert!(counted.numbers.iter().copied().eq(1..=counted.numbers.len() as i64), "each increment is applied once");
    cluster.settled();
    cluster.assert_has_keys(&written);
    assert!(cluster.all().into_iter().all(|n| !cluster.log(n).contains("diverged")));
    println!("{} writes and {} increments, none failed or lost", written.len(), counted.numbers.len());
    cluster.terminate(1);
    cluster.try_start(1).assert_exit(7);
}
