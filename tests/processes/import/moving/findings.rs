//! Databases that stay behind, and commands that the cluster lacks.

use super::{follow, programs, start, summary, switch, wait_for_text};
use crate::OUTBOARD;
use crate::import::redis_server::{Source, Writer};
use crate::redis::engine::{cluster, run};
use outboard_tests::{Program, RedisServer};
use serde_json::{Value, json};

fn names(document: &Value) -> Vec<&str> {
    let commands = document["missing_commands"].as_array().expect("it is an array");
    commands.iter().filter_map(|command| command["name"].as_str()).collect()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_databases_that_an_address_leaves_out_are_named() {
    let (cluster, mut server) = (cluster(1), Source::any(&[]));
    server.run("SET a 1; SELECT 1; MSET b 1 c 1; SELECT 2; SET d 1");
    let (url, named) = (format!("{}/2", server.url()), ["1 key in database 0, 2 keys in database 1"]);
    let others = json!({ "0": 1, "1": 2 });
    for (rule, flags) in
        [("+info", &[][..]), ("+info", &["--dry-run"]), ("-info", &[]), ("+info", &["--follow", "--dry-run"])]
    {
        server.run(&format!("ACL SETUSER default {rule}"));
        let result = cluster.run(["import", "--from", &url, "-o", "jsonl", "--quiet"].iter().chain(flags));
        assert_eq!(summary(&result.ok().assert_stderr(named))["other_databases"], others);
    }
    let whole = cluster.run(["import", "--from", &server.url(), "-o", "json"]).ok();
    assert!(whole.document()["other_databases"] == json!({}) && !whole.stderr.contains("database"), "{whole}");

    let mut import = follow(&cluster, &url, &[]);
    wait_for_text(&mut import, named[0], 1);
    server.run("SELECT 9; SET e 1");
    let switched = switch(import).ok().assert_stderr(["1 key in database 9; their writers are paused too"]);
    assert_eq!(summary(&switched)["other_databases"], json!({ "0": 1, "1": 2, "9": 1 }));
    assert!(!switched.stderr.contains("shut it down"), "{switched}");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_switch_lists_the_commands_that_have_worked_at_the_source_and_that_the_cluster_lacks() {
    let cluster = cluster(1);
    for program in programs() {
        let mut server = Source::start(&program, &[]);
        server.run("HSET h a 1; XGROUP CREATE s g 0 MKSTREAM; CLIENT ID; MEMORY USAGE h; MEMORY STATS; LATENCY DOCTOR");
        assert!(run(&mut server.client, "DEBUG SLEEP 0").is_error());
        let switched = start(&cluster, &server.url(), &["--switch"]).finish().ok();
        assert!(switched.text().ends_with("move your clients now"), "{switched}");
        switched.assert_stderr(["lacks administration commands", "have used: LATENCY DOCTOR (1 call)\n"]);

        // The first move has left nothing in the statistics.
        server.run("CLIENT UNPAUSE; COMMAND GETKEYSANDFLAGS GET a; LOLWUT; LOLWUT");
        let switched = start(&cluster, &server.url(), &["--switch"]).finish().ok();
        assert!(switched.text().ends_with("only if they can do without COMMAND GETKEYSANDFLAGS, LOLWUT"), "{switched}");
        switched.assert_stderr(["have used: COMMAND GETKEYSANDFLAGS (1 call), LOLWUT (2 calls)\n"]);
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_missing_commands_that_are_in_use_are_listed_without_a_cluster_and_stop_an_automatic_switch() {
    let (mut server, home) = (Source::start(&RedisServer::newer_program(), &[]), tempfile::tempdir().unwrap());
    server.run("HSET h a 1; XINFO HELP; LATENCY DOCTOR");
    let (url, reader) = (server.url(), Writer::start(&server, "ARGET list 0"));
    let dry_run = ["import", "--from", &url, "--follow", "--dry-run", "-o", "jsonl"];
    let rehearsed = Program::new(OUTBOARD, home.path()).run(dry_run).ok().assert_stderr(["have used: ARGET ("]);
    assert_eq!(names(&summary(&rehearsed)), ["ARGET", "LATENCY DOCTOR"]);
    let plain = Program::new(OUTBOARD, home.path()).run(dry_run.into_iter().filter(|word| *word != "--follow"));
    assert_eq!(names(&summary(&plain.ok().assert_stderr(["have used: ARGET ("]))), ["ARGET", "LATENCY DOCTOR"]);

    let cluster = cluster(1);
    let refused = start(&cluster, &url, &["--switch"]).finish().assert_exit(1);
    refused.assert_stderr(["are using commands that the cluster lacks: ARGET\n", "--allow-missing-commands"]);
    server.run("INCR a");
    start(&cluster, &url, &["--switch", "--allow-missing-commands"]).finish().ok();
    server.run("CLIENT UNPAUSE");
    drop(reader);

    // Only the stream shows this command.
    let import = follow(&cluster, &url, &[]);
    server.run("MULTI; ARSET list 0 a; DEL list; CONFIG RESETSTAT; EXEC");
    let summary = summary(&switch(import).ok());
    assert_eq!(names(&summary), ["ARGET", "ARSET", "LATENCY DOCTOR"]);
    assert_eq!(
        summary["missing_commands"][1],
        json!({ "name": "ARSET", "calls": 1, "in_use": true, "administration": false })
    );
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_write_whose_syntax_the_cluster_refuses_is_a_missing_command_in_use() {
    let (cluster, mut server) = (cluster(1), Source::start(&RedisServer::newer_program(), &[]));
    server.run("ZADD z 5 a");
    let writer = Writer::start(&server, "ZUNIONSTORE u 1 z AGGREGATE COUNT");
    let mut import = start(&cluster, &server.url(), &["--switch"]);
    wait_for_text(&mut import, "are using commands that the cluster lacks: an option of ZUNIONSTORE\n", 1);
    import.finish().assert_exit(1).assert_stderr(["--allow-missing-commands"]);
    drop(writer);

    let import = follow(&cluster, &server.url(), &[]);
    server.run("MULTI; INCR a; ZINTERSTORE i 1 z AGGREGATE COUNT; EXEC; ZINTERSTORE j 1 z AGGREGATE COUNT");
    let summary = summary(&switch(import).ok().assert_stderr(["an option of ZINTERSTORE (2 calls)"]));
    assert_eq!(names(&summary), ["ZINTERSTORE"]);
    assert_eq!(
        summary["missing_commands"][0],
        json!({ "name": "ZINTERSTORE", "calls": 2, "in_use": true, "administration": false, "only_options": true })
    );
}
