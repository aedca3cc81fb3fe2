//! Wrong wall clocks across restarts and leader changes do not change when keys expire.

use crate::OUTBOARD;
use outboard_tests::{Cluster, WrongClocks, wait_for};

/// Restarts a node with this clock environment (empty for a correct clock), and makes it the
/// leader.
fn lead_with_clock(cluster: &mut Cluster, node: usize, environment: Vec<(String, String)>) {
    cluster.terminate(node);
    cluster.set_environment(node, environment);
    cluster.start_node(node);
    cluster.settled();
    cluster.make_leader(node);
}

/// Returns the remaining time to live of a key, in milliseconds.
fn ttl_ms(cluster: &Cluster, key: &str) -> i64 {
    let result = cluster.run(["call", "PTTL", key]).ok();
    result.text().trim_start_matches("(integer) ").parse().expect("the TTL is a number")
}

#[test]
fn a_leader_with_a_clock_that_is_wrong_by_a_month_does_not_change_when_keys_expire() {
    let Some(clocks) = WrongClocks::find() else { return };
    for offset in ["+30d", "-30d"] {
        let mut cluster = Cluster::start(OUTBOARD, 3);
        cluster.run(["call", "SET", "hour", "1", "EX", "3600"]).ok();
        lead_with_clock(&mut cluster, 3, clocks.environment(offset));
        cluster.run(["put", "written", "meanwhile"]).ok();
        assert!((3_400_000..=3_600_000).contains(&ttl_ms(&cluster, "hour")), "{offset}: {}", ttl_ms(&cluster, "hour"));
        let status = cluster.status();
        let warnings = status.0["warnings"].as_array().expect("the status lists the warnings");
        assert!(
            warnings.len() == 1 && warnings[0].as_str().is_some_and(|text| text.contains("the clock of n3")),
            "{status:?}"
        );
        cluster.wait_for_log(3, "check its time synchronization");

        lead_with_clock(&mut cluster, 3, Vec::new());
        assert!((3_300_000..=3_600_000).contains(&ttl_ms(&cluster, "hour")), "{offset}: {}", ttl_ms(&cluster, "hour"));
        cluster.run(["call", "SET", "second", "1", "PX", "1000"]).ok();
        wait_for("a key with a TTL of one second to expire", || (ttl_ms(&cluster, "second") == -2).then_some(()));
        assert_eq!(cluster.status().0["warnings"].as_array().map(Vec::len), Some(0));
    }
}
