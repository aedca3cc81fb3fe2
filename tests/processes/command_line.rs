//! Exit codes, suggestions and typed JSON documents of the command line.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Program};
use serde_json::json;

#[test]
fn a_mistyped_argument_gets_a_suggestion_and_exit_code_2() {
    let home = tempfile::tempdir().expect("a temporary directory can be created");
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
    let home = tempfile::tempdir().expect("a temporary directory can be created");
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
fn every_document_has_a_type_and_every_error_an_exit_code() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let typed = |arguments: &[&str]| {
        let result = cluster.run(["-o", "json"].iter().chain(arguments)).ok();
        result.document()["$type"].as_str().expect("the document has a type").to_owned()
    };
    assert_eq!(typed(&["put", "user/42", "x"]), "written");
    assert_eq!(typed(&["get", "user/42"]), "value");
    assert_eq!(typed(&["call", "INCR", "n"]), "reply");
    assert_eq!(typed(&["del", "n"]), "removed");
    assert_eq!(typed(&["status"]), "cluster_status");
    assert_eq!(typed(&["engine", "list"]), "engines");
    assert_eq!(typed(&["engine", "inspect", "running"]), "engine");
    assert_eq!(typed(&["engine", "inspect", "kv-basic"]), "engine");
    assert_eq!(typed(&["engine", "push", "kv-basic"]), "pushed");
    assert_eq!(typed(&["bench", "put", "--clients", "2", "--requests", "20"]), "bench");
    assert_eq!(typed(&["explain", "OB4001"]), "error_code");
    assert!(cluster.run(["explain", "-o", "json"]).ok().documents().len() > 30);
    assert_eq!(
        cluster.run(["scan", "user/", "--values", "-o", "json"]).ok().documents()[0]["key"],
        json!({ "utf8": "user/42" })
    );
    cluster.run(["get", "missing"]).assert_exit(3).assert_stderr(["OB3001", "missing"]);
    assert_eq!(cluster.run(["get", "missing", "-o", "json"]).assert_exit(3).error()["code"], "OB3001");
    let differs = cluster.run(["put", "user/42", "x", "--if-value", "y"]).assert_exit(4);
    assert_eq!(
        differs.stderr,
        concat!(
            "error[OB4001]: user/42 was not written: its value differs from the expected one\n",
            "  help: outboard get user/42\n",
        )
    );
    cluster.run(["put", "user/42", "z", "--if-absent"]).assert_exit(4).assert_stderr(["OB4002"]);
    cluster.run(["call", "NOSUCH", "a"]).assert_exit(7).assert_stderr(["OB7001", "unknown command"]);
    cluster.run(["engine", "upgrade", "abcd1234"]).assert_exit(3).assert_stderr(["OB3002"]);
    cluster.run(["engine", "inspect", "kv-bsaic"]).assert_exit(2).assert_stderr(["kv-basic"]);
    let folder = cluster.dir(1).parent().and_then(|out| out.to_str()).expect("the path is valid UTF-8");
    cluster
        .run(["cluster", "init", "--nodes", "n1=127.0.0.1:1", "--out", folder])
        .assert_exit(4)
        .assert_stderr(["OB4003", folder]);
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
fn keys_and_values_can_be_any_bytes_in_every_format() {
    let cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["put", "--hex", "00ff", "0a0d"]).ok();
    let value = cluster.run(["get", "--base64", "AP8=", "-o", "json"]).ok().document();
    assert_eq!((&value["key"], &value["value"]), (&json!({ "base64": "AP8=" }), &json!({ "utf8": "\n\r" })));
    assert_eq!(cluster.run(["get", "--hex", "00ff", "-o", "raw"]).ok().stdout, b"\n\r");
    cluster.run_with_input(["put", "piped", "-"], b"\0 bytes\n").ok();
    assert_eq!(cluster.run(["get", "piped", "-o", "raw"]).ok().stdout, b"\0 bytes\n");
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
