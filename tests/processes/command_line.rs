//! The limits of keys and values on the command line. `tests/scripts/cli` has its other tests.

use crate::OUTBOARD;
use outboard_tests::Cluster;

#[test]
fn keys_and_values_over_the_limits_are_rejected_before_they_reach_the_log() {
    let cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["put", "k", "v"]).ok();
    let before = cluster.status().commit();
    let long_key = vec![b'k'; (64 << 10) + 1];
    let long_value = vec![b'v'; (1 << 20) + 1];
    for arguments in [&["put", "-", "v"][..], &["get", "-"], &["del", "-"]] {
        cluster
            .run_with_input(arguments.iter().copied(), &long_key)
            .assert_exit(2)
            .assert_stderr(["OB2006", "a key is longer than 65527 bytes"]);
    }
    cluster
        .run_with_input(["put", "k", "-"], &long_value)
        .assert_exit(2)
        .assert_stderr(["OB2006", "a value is longer than 1048576 bytes"]);
    // The node checks the claim that the command is idempotent. The call uses no session, because a
    // session would also add an entry to the log.
    let call = ["call", "--idempotent", "set"];
    cluster
        .run_with_input(call.into_iter().chain(["-", "v"]), &long_key)
        .assert_exit(7)
        .assert_stderr(["OB7001", "a key is longer than 65527 bytes"]);
    cluster
        .run_with_input(call.into_iter().chain(["k", "-"]), &long_value)
        .assert_exit(7)
        .assert_stderr(["OB7001", "a value is longer than 1048576 bytes"]);
    // Only the node knows how long a value its engine takes, so that `put` has opened and closed a session.
    assert_eq!(cluster.status().commit(), before + 2);
    cluster.run_with_input(["put", "-", "v"], &long_key[..60_000]).ok();
    cluster.run_with_input(["put", "k", "-"], &long_value[..1_000_000]).ok();
    assert_eq!(cluster.run(["get", "k", "-o", "raw"]).ok().stdout.len(), 1_000_000);
}
