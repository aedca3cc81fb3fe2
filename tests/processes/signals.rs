//! How nodes stop after a signal, and what happens while SIGSTOP pauses the leader.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Writer, wait_for};

#[test]
fn a_client_with_several_addresses_loses_no_request_while_each_node_is_restarted() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let writer = Writer::start(&cluster);
    writer.wait_for_more(100);
    // The leader comes first and last, so that it also stops after all others have restarted.
    let first = cluster.leader();
    let others = cluster.all().into_iter().filter(|n| *n != first).collect::<Vec<_>>();
    for n in [first].into_iter().chain(others) {
        assert_eq!(cluster.terminate(n), Some(0), "{}", cluster.log(n));
        writer.wait_for_more(100);
        cluster.start_node(n);
        cluster.caught_up();
    }
    let leader = cluster.leader();
    assert_eq!(cluster.terminate(leader), Some(0), "{}", cluster.log(leader));
    writer.wait_for_more(100);
    let written = writer.finish_without_errors();
    cluster.start_node(leader);
    cluster.settled();
    cluster.assert_has_keys(&written);
}

#[test]
fn a_leader_that_was_paused_while_another_one_led_serves_no_stale_read() {
    let cluster = Cluster::create(OUTBOARD, 3).with_default_election_timeout().started();
    for round in 0..2 {
        let value = format!("written during pause {round}");
        cluster.run(["put", "k", "before"]).ok();
        let paused = cluster.leader();
        cluster.freeze(paused);
        // The outcome of the first attempt may be unknown, because it was sent to the paused node.
        wait_for("a write without the paused node", || {
            (cluster.run(["put", "k", &value, "--timeout", "60s"]).code == Some(0)).then_some(())
        });
        cluster.thaw(paused);
        // The node resumes and still considers itself the leader.
        let endpoint = cluster.address(paused).to_string();
        assert_eq!(cluster.run(["get", "k", "--endpoint", &endpoint]).ok().text(), value);
    }
    cluster.settled();
}

#[test]
fn a_backup_and_an_export_that_begin_while_the_leader_fails_wait_for_the_next_one() {
    let cluster = Cluster::create(OUTBOARD, 3).with_default_election_timeout().started();
    cluster.run(["put", "k", "v"]).ok();
    let leader = cluster.leader();
    let [first, second] = [leader % 3 + 1, (leader + 1) % 3 + 1].map(|n| cluster.address(n).to_string());
    let file = cluster.folder().join("backup.obk").display().to_string();
    cluster.freeze(leader);
    let backup = cluster.spawn(["backup", "save", &file, "--endpoint", &first, "--timeout", "60s"]);
    assert_eq!(cluster.run(["export", "-", "--endpoint", &second, "--timeout", "60s"]).ok().documents().len(), 1);
    backup.finish().ok();
    cluster.run(["backup", "verify", &file]).ok();
}
