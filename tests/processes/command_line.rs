//! Exit codes, suggestions and typed JSON documents of the command line.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, temp_dir};

#[test]
fn a_mistyped_argument_gets_a_suggestion_and_exit_code_2() {
    let home = temp_dir();
    let program = Program::new(OUTBOARD, home.path());
    program.run(["imprt", "x"]).assert_exit(2).assert_stderr(["import"]);
    program.run(["get", "k", "--timout", "1s"]).assert_exit(2).assert_stderr(["--timeout"]);
    program.run(["engine", "upgrad", "kv"]).assert_exit(2).assert_stderr(["upgrade"]);
    program.run(["start", "--data-dir", "x", "--engine", "kv-basci"]).assert_exit(2).assert_stderr(["kv-basic"]);
    program.run(["explain", "OB40O1"]).assert_exit(2).assert_stderr(["OB4001"]);
    program.run(["get", "k", "--timeout", "soon"]).assert_exit(2);
    let refused = program.run(["-o", "json", "gett", "k"]).assert_exit(2);
    assert_eq!(refused.error()["code"], "OB2001");
}

#[test]
fn a_missing_context_is_reported_with_help() {
    let home = temp_dir();
    let program = Program::new(OUTBOARD, home.path());
    program.run(["get", "k"]).assert_exit(2).assert_stderr(["OB2003", "cluster init"]);
    program.run(["-c", "prod", "get", "k"]).assert_exit(2).assert_stderr(["OB2003", "prod"]);
}

#[test]
fn without_a_majority_commands_fail_and_change_nothing() {
    let mut cluster = Cluster::create(OUTBOARD, 3);
    cluster.run(["get", "k", "--timeout", "1s"]).assert_exit(5).assert_stderr(["OB500"]);
    cluster.run(["status", "--timeout", "1s"]).assert_exit(5);
    cluster.start_node(1);
    cluster.wait_for_log(1, "listens on");
    cluster.run(["put", "k", "v", "--timeout", "2s"]).assert_exit(5).assert_stderr(["OB5001", "changed nothing"]);
    let document = cluster.run(["put", "k", "v", "--timeout", "2s", "-o", "json"]).assert_exit(5).error();
    assert_eq!(document["code"], "OB5001");
    assert_eq!(cluster.status().health(), "no_leader");
}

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

#[test]
fn environment_variables_replace_flags() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let mut command = cluster.program().command();
    command.args(["status"]).env("OUTBOARD_CONTEXT", cluster.context()).env("OUTBOARD_OUTPUT", "json");
    let output = command.output().expect("the program can be started");
    let document: serde_json::Value = serde_json::from_slice(&output.stdout).expect("the output is a JSON document");
    assert_eq!(document["$type"], "cluster_status");
}
