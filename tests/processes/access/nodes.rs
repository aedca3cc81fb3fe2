//! Removed nodes: one that was removed while it was down, and one that was excluded by a manual
//! recovery.

use super::{DeniedRequest, TargetCluster, utf8};
use crate::OUTBOARD;
use outboard_identity::Credentials;
use outboard_tests::{Cluster, wait_for};

#[test]
fn removed_nodes_and_nodes_excluded_by_a_recovery_get_no_access() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    cluster.settled();
    cluster.kill(3);
    removed_node(&mut cluster);
    excluded_node(&mut cluster);
}

fn removed_node(cluster: &mut Cluster) {
    cluster.run(["member", "remove", "n3", "--timeout", "60s"]).ok();
    let identity = Credentials::load(&cluster.dir(3).join("identity")).expect("the node has an identity");
    let target = TargetCluster::of(cluster);
    let before = target.content();
    // The node has not learned of its removal yet; the other nodes report it.
    cluster.start_node(3);
    assert_eq!(cluster.wait_for_end(3), Some(6), "{}", cluster.log(3));
    for text in ["OB6004", "no longer a member", "outboard join HOST:PORT TOKEN"] {
        assert!(cluster.log(3).contains(text), "the log does not contain {text:?}: {}", cluster.log(3));
    }
    assert_eq!(target.content(), before);
    // From now on the node refuses to start, whatever its arguments are.
    let dir = utf8(cluster.dir(3)).to_owned();
    let seed = cluster.address(1).to_string();
    let token = cluster.run(["token", "create"]).ok().text().to_owned();
    target.settle();
    for line in [&["start", "--data-dir", &dir][..], &["join", &seed, &token, "--data-dir", &dir]] {
        let stderr = ["OB6004", "was removed", "outboard join HOST:PORT TOKEN"];
        let request = DeniedRequest { label: "a removed node", line, exit: 6, stderr: &stderr };
        target.assert_denied(cluster.context(), &request);
    }
    // The node has deleted its copy of the authority's key, so it can't sign certificates.
    assert!(!cluster.dir(3).join("ca").exists());
    let context = target.context(identity);
    for line in [&["status"][..], &["get", "protected"], &["member", "promote", "n3"], &["token", "create"]] {
        let stderr = ["OB6001", "removed from the cluster"];
        target.assert_denied(
            &context,
            &DeniedRequest { label: "a removed node that acts as a client", line, exit: 6, stderr: &stderr },
        );
    }
}

/// One of two voters fails, the other is recovered alone, and then the first returns.
fn excluded_node(cluster: &mut Cluster) {
    cluster.kill(2);
    cluster.kill(1);
    let dir = utf8(cluster.dir(1)).to_owned();
    cluster.run(["recover", "apply", &dir, "--yes"]).ok();
    cluster.start_node(1);
    let target = TargetCluster::of(cluster);
    let before = target.content();
    cluster.start_node(2);
    cluster.wait_for_log(2, "recovered without one of them");
    // The old node has no majority, so it serves no client and can't change the data of the others.
    let endpoint = cluster.address(2).to_string();
    let line = ["--endpoint", &endpoint, "--timeout", "2s", "put", "protected", "changed"];
    let request = DeniedRequest {
        label: "a client of a node that was excluded by a recovery",
        line: &line,
        exit: 5,
        stderr: &["OB5001", "changed nothing"],
    };
    target.assert_denied(cluster.context(), &request);
    let refused =
        wait_for("a rejected message", || Some(cluster.status().nodes()[0].refused()).filter(|refused| *refused > 0));
    assert!(refused > 0);
    assert_eq!(target.content(), before);
}
