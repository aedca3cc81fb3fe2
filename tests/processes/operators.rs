//! What operators and their scripts rely on: JSON on stderr, sorted keys, and messages to systemd.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, free_addresses, temp_dir, wait_for};
use serde_json::Value;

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
