//! What operators and their scripts rely on: dry runs, JSON on stderr, sorted keys, and messages to
//! systemd.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, free_addresses, temp_dir, wait_for, write_file};
use serde_json::Value;

#[test]
fn a_dry_run_prints_the_document_of_the_real_run_and_checks_the_role_and_the_cluster() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    cluster.settled();
    let commands: [&[&str]; 5] = [
        &["leader", "transfer", "n2"],
        &["member", "demote", "n3"],
        &["member", "remove", "n3"],
        &["engine", "upgrade", "kv-basic"],
        &["member", "add", "n4=127.0.0.1:1", "--out", "new"],
    ];
    let token = cluster.run(["token", "create", "--client", "reader"]).ok().text().to_owned();
    let seed = cluster.address(1).to_string();
    cluster.program().run(["-c", "reader", "join", &seed, &token]).ok();
    let before = cluster.status().commit();
    for command in commands {
        let dry = command.iter().chain(&["--dry-run", "-o", "json"]);
        let document = cluster.run(dry.clone()).ok().document();
        assert_eq!(document["dry_run"], true, "{document}");
        let refused = cluster.program().run(["-c", "reader"].iter().chain(dry)).assert_exit(6);
        assert_eq!(refused.error()["code"], "OB6003");
    }
    assert_eq!(cluster.status().commit(), before, "a dry run changes nothing");
    cluster.run(["engine", "upgrade", "kv-basic", "--trial", "0"]).ok();
    cluster.run(["member", "demote", "n3"]).ok();
    let status = cluster.settled().0;
    assert_eq!(status["nodes"][2]["status"]["role"], "learner");
    assert!(status["commit"].is_u64(), "scripts can calculate with it");
    cluster.run(["leader", "transfer", "n3", "--dry-run"]).assert_exit(4).assert_stderr(["n3 is not a voter"]);
    let other = cluster.folder().join("other.wasm").display().to_string();
    write_file(&other, outboard_test_engines::CHAOS_CACHE);
    cluster.kill(2);
    for (engine, reason) in [
        ("kv-basic", "already running"),
        (&other, "neither read nor convert"),
        ("redb", "n2 does not respond"),
        ("kv", "no majority"),
    ] {
        cluster.run(["engine", "upgrade", engine, "--dry-run"]).assert_exit(7).assert_stderr([reason]);
    }
}

#[test]
fn with_json_logs_every_line_on_stderr_is_json() {
    let home = temp_dir();
    let program = Program::new(OUTBOARD, home.path());
    let dir = home.path().join("n1").display().to_string();
    let address = free_addresses(1)[0].to_string();
    let start = ["start", "--data-dir", &dir, "--listen", &address, "--log-format", "json"];
    let node = program.spawn(start);
    wait_for("the node", || (program.run(["status"]).code == Some(0)).then_some(()));
    let second = program.run(start);
    node.interrupt();
    let stopped = node.finish().ok();
    for line in stopped.stderr.lines().chain(second.stderr.lines()) {
        assert!(serde_json::from_str::<Value>(line).is_ok(), "not JSON: {line}");
    }
    assert_eq!(second.error()["code"], "OB1005");
}

#[test]
fn scan_sorts_by_key_unless_it_is_asked_not_to() {
    let cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["bench", "put", "--distribution", "sequential", "--requests", "100", "--keys", "100"]).ok();
    let lines = |line: &[&str]| cluster.run(line).ok().text().lines().map(str::to_owned).collect::<Vec<_>>();
    let mut unsorted = lines(&["scan", "--unsorted"]);
    assert!(unsorted.len() == 100 && !unsorted.is_sorted());
    unsorted.sort();
    assert_eq!(lines(&["scan"]), unsorted);
}

#[test]
fn a_node_tells_systemd_that_it_serves_and_that_it_stops() {
    let mut cluster = Cluster::create(OUTBOARD, 1);
    let path = cluster.folder().join("notify");
    let systemd = std::os::unix::net::UnixDatagram::bind(&path).expect("the path is free");
    systemd.set_nonblocking(true).expect("a socket");
    let receive = |state: &str| {
        let mut message = [0; 512];
        wait_for(state, || systemd.recv(&mut message).ok().filter(|_| message.starts_with(state.as_bytes())));
    };
    cluster.set_environment(1, vec![("NOTIFY_SOCKET".to_owned(), path.display().to_string())]);
    cluster.start_node(1);
    receive("READY=1");
    cluster.terminate(1);
    receive("STOPPING=1");
}
