//! The demo, and the command line as a client over QUIC.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, occupy_default_port, temp_dir, title};
use serde_json::json;

#[test]
fn a_demo_script_survives_a_leader_failure_and_replaces_the_engine() {
    occupy_default_port();
    let home = temp_dir();
    let program = Program::new(OUTBOARD, home.path());
    let script = "put hello world; get hello; :kill leader; get hello; :upgrade kv; incr visits; :status";
    let result = program.run(["demo", "--engine", "kv-basic", "--exec", script]).ok();
    assert_eq!(result.text().lines().filter(|line| line.starts_with("world")).count(), 2, "{result}");
    assert!(result.text().contains(&format!("{} -> {} at index ", title("kv-basic"), title("kv"))), "{result}");
    assert!(result.text().contains("state equal"), "{result}");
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
fn keys_and_values_can_be_any_bytes_in_every_format() {
    let cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["put", "--hex", "00ff", "0a0d"]).ok();
    let value = cluster.run(["get", "--base64", "AP8=", "-o", "json"]).ok().document();
    assert_eq!((&value["key"], &value["value"]), (&json!({ "base64": "AP8=" }), &json!({ "utf8": "\n\r" })));
    assert_eq!(cluster.run(["get", "--hex", "00ff", "-o", "raw"]).ok().stdout, b"\n\r");
    cluster.run_with_input(["put", "piped", "-"], b"\0 bytes\n").ok();
    assert_eq!(cluster.run(["get", "piped", "-o", "raw"]).ok().stdout, b"\0 bytes\n");
}
