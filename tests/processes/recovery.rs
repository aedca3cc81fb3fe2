//! Recovery after the permanent loss of a majority: the plan, the new cluster, and the exclusion of
//! the old nodes.

use crate::OUTBOARD;
use outboard_tests::{Cluster, utf8};

fn dir(cluster: &Cluster, n: usize) -> String {
    utf8(cluster.dir(n)).to_owned()
}

#[test]
fn one_of_three_nodes_is_recovered_and_stops_the_old_majority_when_it_returns() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    for number in 0..20 {
        cluster.run(["put", &format!("k{number}"), "kept"]).ok();
    }
    cluster.settled();
    // `recover` refuses to change the directory of a running node.
    cluster.run(["recover", "plan", &dir(&cluster, 1)]).assert_exit(1).assert_stderr(["OB1005"]);
    cluster.kill_all();
    cluster
        .run(["recover", "plan", &dir(&cluster, 1), &dir(&cluster, 2)])
        .assert_exit(4)
        .assert_stderr(["OB4020", "2 of 3 voters"]);

    // Two machines seem to be lost for good.
    let plan = cluster.run(["recover", "plan", &dir(&cluster, 1)]).ok();
    for text in ["3 voters, 1 left", "missing: n2, n3", "lost:", "incarnation 1"] {
        assert!(plan.text().contains(text), "{plan}");
    }
    cluster
        .run(["recover", "apply", &dir(&cluster, 1)])
        .assert_exit(2)
        .assert_stderr(["OB2007", "nothing was changed"]);
    cluster.run(["recover", "apply", &dir(&cluster, 1), "--yes"]).ok();
    cluster.run(["recover", "plan", &dir(&cluster, 1)]).assert_exit(4);

    cluster.start_node(1);
    assert_eq!(cluster.run(["get", "k7", "--timeout", "60s"]).ok().text(), "kept");
    cluster.run(["put", "after", "kept", "--timeout", "60s"]).ok();
    crate::audit::expect(&cluster, "local uid:*: recover without n2 without n3: ok");
    let before = cluster.status();

    cluster.start_all();
    for n in [2, 3] {
        assert_eq!(cluster.wait_for_end(n), Some(6));
        cluster.wait_for_log(n, "n1 says that the cluster was recovered without this node");
        assert!(cluster.dir(n).join("ca").exists() && cluster.dir(n).join("tables").exists(), "nothing is deleted");
    }
    cluster.run(["put", "later", "kept", "--timeout", "60s"]).ok();
    assert_eq!(cluster.status().0["term"], before.0["term"], "the old nodes cause no election");
    // They remember it while the new cluster is down.
    cluster.kill(1);
    cluster.try_start(2).assert_exit(6).assert_stderr(["OB6006", "fenced"]);
    cluster.run(["recover", "apply", &dir(&cluster, 2), "--yes"]).assert_exit(6).assert_stderr(["OB6006"]);
}
