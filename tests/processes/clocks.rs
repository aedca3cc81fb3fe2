//! Wrong wall clocks across restarts and leader changes do not change when keys expire, and an
//! admin can step back a log time that wrong clocks have put ahead.

use crate::OUTBOARD;
use outboard_tests::{Cluster, WrongClocks, wait_for};
use std::time::{SystemTime, UNIX_EPOCH};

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
#[ignore = "needs outside programs"]
fn outside_a_leader_with_a_clock_that_is_wrong_by_a_month_does_not_change_when_keys_expire() {
    let clocks = WrongClocks::find();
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

/// Restarts all nodes with this clock environment.
fn restart_with_clocks(cluster: &mut Cluster, environment: &[(String, String)]) {
    cluster.kill_all();
    cluster.all().into_iter().for_each(|n| cluster.set_environment(n, environment.to_vec()));
    cluster.start_all();
    cluster.run(["put", "written", "meanwhile"]).ok();
}

/// Sets a key that expires in an hour by this machine's clock, and returns whether it exists.
fn keeps_a_key_with_a_fixed_expiry(cluster: &Cluster) -> bool {
    let in_an_hour = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is set").as_secs() + 3_600;
    cluster.run(["call", "SET", "fixed", "1", "EXAT", &in_an_hour.to_string()]).ok();
    (3_000_000..=3_602_000).contains(&ttl_ms(cluster, "fixed"))
}

#[test]
#[ignore = "needs outside programs"]
fn outside_after_a_start_with_clocks_a_day_ahead_status_warns_and_an_admin_steps_the_time_back() {
    let clocks = WrongClocks::find();
    for nodes in [1, 3] {
        let mut cluster = Cluster::start(OUTBOARD, nodes);
        restart_with_clocks(&mut cluster, &clocks.environment("+1d"));
        restart_with_clocks(&mut cluster, &[]);
        assert!(!keeps_a_key_with_a_fixed_expiry(&cluster));
        let warned =
            wait_for("a warning", || Some(cluster.run(["status"])).filter(|status| status.text().contains("ahead")));
        warned.assert_exit(10).assert_stderr(["outboard time step-back"]);
        assert!(cluster.run(["time", "step-back", "--dry-run"]).ok().text().starts_with("would step"));
        assert!(cluster.run(["time", "show"]).ok().text().contains("ahead of the voters' clocks"));

        let not_leading = cluster.address(cluster.leader() % nodes + 1).to_string();
        let stepped = cluster.run(["time", "step-back", "--endpoint", &not_leading, "-o", "json"]).ok().document();
        assert!(stepped["stepped_ms"].as_u64().is_some_and(|ms| ms > 86_000_000), "{stepped}");
        assert!(keeps_a_key_with_a_fixed_expiry(&cluster));
        assert!(cluster.run(["time", "step-back"]).ok().text().starts_with("nothing to do"));
        restart_with_clocks(&mut cluster, &[]);
        assert!(keeps_a_key_with_a_fixed_expiry(&cluster));
        cluster.settled();
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_single_voter_replaces_the_certificate_that_it_signed_while_its_clock_was_a_year_ahead() {
    let clocks = WrongClocks::find();
    let mut cluster = Cluster::start(OUTBOARD, 1);
    cluster.kill(1);
    cluster.set_environment(1, clocks.environment("+365d"));
    cluster.start_node(1);
    cluster.wait_for_log(1, "renewed this node's certificate");
    cluster.kill(1);
    cluster.set_environment(1, Vec::new());
    cluster.start_node(1);
    wait_for("a valid certificate", || (cluster.run(["time", "step-back"]).code == Some(0)).then_some(()));
    assert!(keeps_a_key_with_a_fixed_expiry(&cluster));
}
