//! Thousands of connections and their memory use.

use super::on_threads;
use outboard_tests::{Cluster, Redis, RedisTools, Reply, resident_kib, skip};
use std::process::Command;

const BUSY: usize = 500;
const IDLE: usize = 10_000;

#[test]
#[cfg(target_os = "linux")]
fn five_hundred_clients_connect_before_the_node_accepts_one_of_them() {
    let cluster = on_threads(1);
    cluster.redis_client(1);
    cluster.freeze(1);
    // An attempt that the backlog has no room for cannot succeed while the node is stopped.
    let clients = Vec::from_iter((0..BUSY).map(|_| Redis::connect(cluster.redis(1)).expect("the backlog has room")));
    cluster.thaw(1);
    assert!(clients.into_iter().all(|mut client| client.call(["ECHO", "x"]) == Reply::bulk("x")));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_hundreds_of_idle_connections_do_not_affect_other_clients() {
    let tools = RedisTools::find();
    let cluster = on_threads(1);
    cluster.redis_client(1);
    let mut idle = IdleConnections::open(&cluster, 400);
    let load = ["-t", "set,get", "-n", "2000", "-c", "100", "-q", "-P", "4"];
    let result = tools.benchmark(cluster.redis(1), load).ok();
    assert!(!result.to_string().contains("rror"), "{result}");
    idle.check();
}

#[test]
#[ignore = "a measurement: cargo test --release -p outboard --test processes -- --ignored --nocapture ten_thousand"]
fn ten_thousand_idle_and_five_hundred_busy_connections_work_at_the_same_time_manually() {
    let tools = RedisTools::find();
    if !may_open_files(2 * IDLE) {
        return skip(&format!(
            "permission to open {} files (ulimit -Hn) and prlimit (apt-get install util-linux)",
            2 * IDLE
        ));
    }
    let cluster = on_threads(3);
    for n in cluster.all() {
        cluster.redis_client(n);
    }
    let leader = cluster.leader();
    let report = |what: &str| {
        let each = cluster.all().into_iter().map(|n| {
            let name = format!("n{n}");
            let role = if n == leader { " (leader)" } else { "" };
            format!("{name}{role} {:.1} MiB", resident_kib(cluster.pid(n), "VmRSS") as f64 / 1024.0)
        });
        println!("{what:<44} resident: {}", each.collect::<Vec<_>>().join(", "));
    };
    // Puts load on the node first, so that the memory of a busy node is not attributed to the
    // connections.
    let load = ["-t", "set,get", "-n", "200000", "-r", "100000", "-d", "256", "-q"];
    let busy = |clients: usize| {
        let clients = clients.to_string();
        let result = tools.benchmark(cluster.redis(leader), load.into_iter().chain(["-c", &clients])).ok();
        assert!(!result.to_string().contains("rror"), "{result}");
        result.text().lines().flat_map(|line| line.rsplit('\r').next()).collect::<Vec<_>>().join("; ")
    };
    println!("50 busy connections: {}", busy(50));
    report("no connections");
    let before = resident_kib(cluster.pid(leader), "VmRSS");
    let mut idle = IdleConnections::open(&cluster, IDLE);
    report(&format!("{IDLE} idle connections to n{leader}"));
    let each = resident_kib(cluster.pid(leader), "VmRSS").saturating_sub(before) as f64 / IDLE as f64;
    println!("memory of each idle connection: {each:.2} KiB");
    idle.check();
    println!("{BUSY} busy connections at the same time: {}", busy(BUSY));
    report(&format!("{IDLE} idle, after {BUSY} busy connections"));
    idle.check();
    cluster.settled();
    drop(idle);
    println!("{BUSY} busy connections alone: {}", busy(BUSY));
    report("no connections again");
}

/// Raises the limit of open files for this process, as far as the system allows.
fn may_open_files(count: usize) -> bool {
    let pid = std::process::id().to_string();
    let limit = format!("--nofile={count}:");
    Command::new("prlimit").args(["--pid", &pid, &limit]).status().is_ok_and(|status| status.success())
}

/// Idle connections to the leader that have only sent HELLO.
struct IdleConnections(Vec<Redis>);

impl IdleConnections {
    fn open(cluster: &Cluster, count: usize) -> IdleConnections {
        let at = cluster.redis(cluster.leader());
        let connect = || {
            let mut redis = Redis::connect(at).expect("the node accepts the connection (check ulimit -n)");
            assert_eq!(redis.call(["PING"]), Reply::Simple("PONG".to_owned()), "the node accepts the connection");
            redis
        };
        IdleConnections(std::iter::repeat_with(connect).take(count).collect())
    }

    /// Checks that every connection still gets a response.
    fn check(&mut self) {
        for redis in &mut self.0 {
            assert_eq!(redis.call(["GET", "none"]), Reply::Nil);
        }
    }
}
