//! Engines reach nodes that are down, have lost their files, or have full disks.

use super::{as_admin, wait_for_node, with_one_key};
use crate::OUTBOARD;
use crate::fixtures::fixture;
use outboard_tests::{Cluster, TEST_TIMEOUT, utf8, wait_for};
use outboard_wire::bulk::Readiness;

#[test]
fn a_push_does_not_wait_for_a_node_that_is_down() {
    let mut cluster = with_one_key(3);
    cluster.engine_file("kv-basic", outboard_embedded::KV_BASIC);
    cluster.make_leader(1);
    cluster.kill(3);
    let pushed = as_admin(&cluster, async |client| {
        let push = client.push(outboard_embedded::KV_BASIC.into(), 2 * TEST_TIMEOUT, |_| {});
        tokio::time::timeout(TEST_TIMEOUT, push).await.expect("the push ends before its timeout")
    });
    let nodes = pushed.expect("the component is an engine").nodes;
    assert!(nodes.contains(&(3, Readiness::Waiting)), "{nodes:?}");
}

#[test]
fn a_node_that_lacks_the_running_engine_fetches_it_and_goes_on() {
    let mut cluster = with_one_key(3);
    cluster.settled();
    cluster.kill(3);
    std::fs::remove_dir_all(cluster.dir(3).join("engines")).expect("the directory exists");
    // The node starts with another engine, so it does not have the active one.
    let mut cluster = cluster.with_engine("kv-basic");
    cluster.start_node(3);
    cluster.wait_for_log(3, "the engine component is missing");
    cluster.settled();
    let endpoint = cluster.address(3).to_string();
    wait_for("a command that only the active engine has", || {
        let length = cluster.run(["call", "STRLEN", "k", "--consistency", "stale", "--endpoint", &endpoint]);
        (length.text() == "1").then_some(())
    });
}

/// Restarts a node with a reserve that no disk has free, or with the usual one.
fn restart_with_disk(cluster: &mut Cluster, n: usize, is_full: bool) {
    let reserve = is_full.then(|| ("OUTBOARD_DISK_RESERVE".to_owned(), "4096TiB".to_owned()));
    cluster.kill(n);
    cluster.set_environment(n, Vec::from_iter(reserve));
    cluster.start_node(n);
}

#[test]
fn a_majority_with_full_disks_stops_writes_that_add_data_but_takes_engines() {
    // With such a reserve, a newer engine would have an overdraft of gigabytes.
    let engine = fixture("releases/bc655f1f/kv-basic.wasm");
    let mut cluster = Cluster::create(OUTBOARD, 3).with_engine(utf8(&engine)).started();
    cluster.run(["put", "k", "v"]).ok();
    restart_with_disk(&mut cluster, 2, true);
    restart_with_disk(&mut cluster, 3, true);
    for n in [1, 3] {
        wait_for_node(&cluster, n, "aware of the full disks", |status| status.full_disks == [2, 3]);
    }
    let mut keys = (0..).map(|number| format!("new{number}"));
    let mut add = |cluster: &Cluster| cluster.run(["put", &keys.next().expect("the keys never end"), "1"]);
    let refused = wait_for("a refusal", || Some(add(&cluster)).filter(|put| put.code != Some(0)));
    refused.assert_stderr(["the disk of n2, n3 is almost full"]);
    let n3 = cluster.address(3).to_string();
    assert_eq!(cluster.run(["get", "k", "--endpoint", &n3]).ok().text(), "v");
    assert_eq!(cluster.run(["call", "DEL", "k", "--endpoint", &n3]).ok().text(), "1");

    cluster.engine_file("kv-basic", outboard_embedded::KV_BASIC);
    let component = outboard_embedded::KV_BASIC.into();
    let pushed = as_admin(&cluster, async |client| client.push(component, TEST_TIMEOUT, |_| {}).await);
    let nodes = pushed.expect("the component is an engine").nodes;
    assert!(nodes.iter().all(|(_, readiness)| *readiness == Readiness::Ready), "{nodes:?}");
    wait_for_node(&cluster, 1, "the leader, as the only node with room", |status| status.role == "leader");

    restart_with_disk(&mut cluster, 2, false);
    wait_for("a successful write", || (add(&cluster).code == Some(0)).then_some(()));
    restart_with_disk(&mut cluster, 3, false);
    cluster.settled();
}
