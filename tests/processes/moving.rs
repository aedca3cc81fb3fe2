//! Nodes move to other addresses while the cluster serves requests.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Writer, free_addresses, wait_for};

/// Returns the address of a node according to the cluster.
fn registered(cluster: &Cluster, n: usize) -> String {
    cluster.status().0["nodes"][n - 1]["address"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn two_of_three_nodes_move_to_new_ports_while_a_client_writes() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let writer = Writer::start(&cluster);
    writer.wait_for_more(100);
    for n in [2, 3] {
        assert_eq!(cluster.terminate(n), Some(0));
        cluster.set_listen(n, Some(free_addresses(1)[0]));
        cluster.start_node(n);
        let new = cluster.address(n).to_string();
        wait_for("the new address in the status", || (registered(&cluster, n) == new).then_some(()));
        cluster.caught_up();
        writer.wait_for_more(100);
    }
    let written = writer.finish_without_errors();
    // This command saves the new addresses in the context.
    cluster.run(["member", "list"]).ok();
    // The two that have moved reach each other, and so does a client that only knows them.
    cluster.kill(1);
    cluster.run(["put", "k", "without n1", "--timeout", "60s"]).ok();
    // A node remembers its address, so the flag is needed only once.
    assert_eq!(cluster.terminate(2), Some(0));
    cluster.set_listen(2, None);
    cluster.start_all();
    cluster.settled();
    cluster.assert_has_keys(&written);
}

#[test]
fn a_node_that_moves_after_a_crash_finds_a_leader_that_has_moved_too() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    cluster.kill(3);
    assert_eq!(cluster.terminate(2), Some(0));
    for n in [2, 3] {
        cluster.set_listen(n, Some(free_addresses(1)[0]));
        cluster.start_node(n);
        let new = cluster.address(n).to_string();
        wait_for("the new address in the status", || (registered(&cluster, n) == new).then_some(()));
        if n == 2 {
            cluster.make_leader(2);
        }
    }
    cluster.settled();
}

#[test]
fn a_node_that_returns_before_its_move_was_confirmed_registers_its_old_address_again() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let old = registered(&cluster, 3);
    let elsewhere = free_addresses(1)[0];
    cluster.kill_all();
    let dir = cluster.dir(3).display().to_string();
    let moved = cluster.program().spawn(["start", "--data-dir", &dir, "--listen", &elsewhere.to_string()]);
    wait_for("the move to begin", || cluster.dir(3).join("moving").exists().then_some(()));
    drop(moved);
    cluster.start_node(1);
    cluster.start_node(2);
    // As if the request had arrived, and only the response was lost.
    cluster.run(["member", "address", "n3", &elsewhere.to_string()]).ok();
    cluster.start_node(3);
    wait_for("the old address", || (registered(&cluster, 3) == old).then_some(()));
}

#[test]
fn nodes_that_all_have_new_addresses_find_each_other_from_one_of_them() {
    let mut cluster = Cluster::start(OUTBOARD, 5);
    cluster.run(["put", "k", "v"]).ok();
    let new = free_addresses(5);
    // As with containers, nodes may also come back with each other's addresses.
    for (seed, places) in [(4, [0, 1, 2, 3, 4]), (1, [1, 0, 3, 4, 2])] {
        cluster.kill_all();
        let dirs = cluster.all().into_iter().map(|n| cluster.dir(n).display().to_string());
        cluster.run(["recover".into(), "plan".into()].into_iter().chain(dirs)).assert_stderr(["--join"]);
        let seed = new[seed].to_string();
        for (n, place) in (1..).zip(places) {
            cluster.set_listen(n, Some(new[place]));
            cluster.set_environment(n, vec![("OUTBOARD_JOIN".into(), seed.clone())]);
        }
        cluster.start_all();
        wait_for("all new addresses", || {
            let listed =
                Some(cluster.run(["member", "list", "-e", &seed, "-o", "json"])).filter(|it| it.code == Some(0))?;
            (0..5).all(|n| listed.document()["members"][n]["address"] == new[places[n]].to_string()).then_some(())
        });
        cluster.settled();
    }
    // The nodes remember the addresses, and so does the context.
    cluster.all().into_iter().for_each(|n| cluster.set_environment(n, Vec::new()));
    cluster.crash_and_restart_all();
    cluster.settled();
    assert_eq!(cluster.run(["get", "k"]).ok().text(), "v");
}

#[test]
fn a_member_does_not_follow_the_address_of_another_cluster() {
    let (mut cluster, other) = (Cluster::start(OUTBOARD, 2), Cluster::start(OUTBOARD, 1));
    cluster.kill_all();
    cluster.set_environment(2, vec![("OUTBOARD_JOIN".into(), other.address(1).to_string())]);
    cluster.start_node(2);
    cluster.wait_for_log(2, "found no member of this cluster at the address to join");
    cluster.start_all();
    assert_eq!([&cluster, &other].map(|cluster| cluster.settled().nodes().len()), [2, 1]);
}
