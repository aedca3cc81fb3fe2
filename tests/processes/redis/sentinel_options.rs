//! Real libraries that give their Sentinels no password, and ask them for a replica. The programs
//! are in `tests/clients/`, and the README.md there describes them.

use super::finding::without;
use super::installation::{self, Client};
use super::users::{start_with_users, user_line};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, Running, free_addresses, wait_for};

#[test]
#[ignore = "needs outside programs"]
fn outside_ioredis_finds_the_master_and_a_replica_with_only_a_password() {
    test_replicas(&installation::node(), "replica.mjs");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_py_finds_the_master_and_a_replica_with_only_a_password() {
    test_replicas(&installation::python(), "replica.py");
}

/// Kills the replica that the program uses. Then restarts it, and kills the master.
fn test_replicas(client: &Client, script: &str) {
    let mut cluster = Cluster::create(OUTBOARD, 3);
    let users = user_line(&cluster, "default", "a test password", "writer");
    let sentinels = free_addresses(3);
    for (n, port) in (1..).zip(&sentinels) {
        cluster.set_environment(n, vec![("OUTBOARD_REDIS_SENTINEL".into(), port.to_string())]);
    }
    let flags = ["--redis-sentinel-public", "--redis-sentinel-replicas"];
    let mut cluster = start_with_users(cluster.with_arguments(flags), &users);
    let arguments = [client.folder.join(script).into_os_string(), "sentinel".into()];
    let arguments = arguments.into_iter().chain(sentinels.iter().map(|address| address.to_string().into()));
    let mut program = Program::new(&client.program, cluster.folder()).spawn(arguments);

    let [_, replica] = wait_for_nodes(&mut program, &cluster, |[master, replica]| master != replica);
    cluster.kill(replica);
    let [master, _] = wait_for_nodes(&mut program, &cluster, |used| used[0] != used[1] && !used.contains(&replica));
    cluster.start_node(replica);
    cluster.kill(master);
    let others = without(&cluster, master);
    wait_for_nodes(&mut program, &cluster, |used| used.iter().all(|n| others.contains(n)));
}

/// Waits until the program has written through one node and read through another that `fit`.
fn wait_for_nodes(program: &mut Running, cluster: &Cluster, fit: impl Fn([usize; 2]) -> bool) -> [usize; 2] {
    let node = |port: &str| cluster.all().into_iter().find(|n| port.parse() == Ok(cluster.redis(*n).port()));
    wait_for("a write and a read", || {
        assert!(program.is_running(), "{}", program.stderr_text());
        let printed = program.stdout_text();
        let (master, replica) = printed.lines().next_back()?.split_once(' ')?;
        Some([node(master)?, node(replica)?]).filter(|used| fit(*used))
    })
}
