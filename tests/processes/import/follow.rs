//! `import --follow`: moving a Redis that is in use.

use super::redis_server::{Source, Writer};
use crate::redis::engine::cluster;
use crate::redis::engine::run as call;
use crate::redis::installation;
use crate::redis::transfer::{fill, observe};
use outboard_tests::{Cluster, CommandResult, Program, Redis, RedisServer, Reply, Running, wait_for};
use serde_json::Value;
use std::time::Duration;

/// Starts a move, and waits until it has caught up.
pub(super) fn follow(cluster: &Cluster, url: &str, flags: &[&str]) -> Running {
    let mut import = cluster.spawn(["import", "--follow", "-o", "json", "--from", url].iter().chain(flags));
    wait_for_text(&mut import, "import_following", 1);
    import
}

/// Waits until a program has printed a text this often.
#[track_caller]
pub(super) fn wait_for_text(program: &mut Running, text: &str, count: usize) {
    wait_for(text, || {
        let (is_running, printed) = (program.is_running(), program.stdout_text() + &program.stderr_text());
        let is_there = printed.matches(text).count() >= count;
        assert!(is_there || is_running, "it has ended without {text:?}:\n{printed}");
        is_there.then_some(())
    });
}

/// Waits until `bullmq_move.mjs` has completed this many further jobs.
pub(super) fn wait_for_jobs(queue: &mut Running, more: u64) {
    let mut completed = || {
        assert!(queue.is_running(), "{}", queue.stderr_text());
        queue.stdout_text().lines().rev().find_map(|line| line.strip_prefix("progress ")?.parse::<u64>().ok())
    };
    let goal = completed().unwrap_or(0) + more;
    wait_for("further jobs", || completed().filter(|count| *count >= goal));
}

/// Switches, and returns the summary.
#[track_caller]
pub(super) fn switch(import: Running) -> (Value, CommandResult) {
    import.signal("USR1");
    let result = import.finish().ok();
    let summary = result.documents().pop().expect("there is a summary");
    assert_eq!(summary["$type"], "import_switched");
    (summary, result)
}

pub(super) fn number(reply: &Reply) -> u64 {
    if let Reply::Bulk(digits) = reply { String::from_utf8_lossy(digits).parse().expect("it is a number") } else { 0 }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_moves_to_three_nodes_while_the_leader_is_killed_and_every_job_completes_once() {
    let (node, server, mut cluster) = (installation::node(), Source::any(&[]), cluster(3));
    let script = node.folder.join("bullmq_move.mjs").display().to_string();
    let mut queue = Program::new(&node.program, cluster.folder()).spawn([script, server.address.port().to_string()]);
    wait_for_jobs(&mut queue, 10);
    let import = follow(&cluster, &server.url(), &[]);
    wait_for_jobs(&mut queue, 50);
    let leader = cluster.leader();
    cluster.kill(leader);
    wait_for_jobs(&mut queue, 50);
    let (summary, result) = switch(import);
    assert_eq!(summary["copied_again"], 0, "{result}");
    queue.type_line(&cluster.redis(leader % 3 + 1).port().to_string());
    assert!(queue.finish().ok().text().contains("verified"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_increments_pops_and_transactions_arrive_once_and_whole_through_broken_connections() {
    let mut server = Source::any(&["--enable-debug-command", "yes", "--repl-backlog-size", "64mb"]);
    let cluster = cluster(1);
    server.run("SET gone 1; EVAL for\tn=1,30000\tdo\tredis.call('RPUSH','todo',n)\tend 0");
    let writer = Writer::start(
        &server,
        "MULTI; INCR a; LMOVE todo done LEFT RIGHT; SELECT 3; INCR c; SELECT 0; INCR b; EXEC; RPUSH todo x; INCR alone",
    );
    let (mut import, mut client) = (follow(&cluster, &server.url(), &[]), cluster.redis_client(1));
    let mut wait_for_writes = || {
        let goal = number(&call(&mut Redis::connect(server.address).expect("it listens"), "GET a")) + 50;
        wait_for("further writes", || {
            let Reply::Array(counts) = call(&mut client, "MGET a b") else { panic!("MGET returns an array") };
            assert_eq!(counts[0], counts[1], "a transaction is whole");
            (number(&counts[0]) >= goal).then_some(())
        });
    };
    let mut admin = Redis::connect(server.address).expect("it listens");
    for _ in 0..2 {
        wait_for_writes();
        assert_eq!(call(&mut admin, "CLIENT KILL TYPE replica"), Reply::Integer(1));
    }
    wait_for_writes();
    // A server with another history has no missed changes to give.
    for line in ["MULTI", "DEBUG CHANGE-REPL-ID", "CLIENT KILL TYPE replica", "DEL gone", "EXEC"] {
        assert!(!call(&mut admin, line).is_error(), "{line}");
    }
    wait_for_text(&mut import, "import_following", 2);
    wait_for_writes();
    let (summary, result) = switch(import);
    assert_eq!((&summary["copied_again"], &summary["keys"]), (&0.into(), &6.into()), "{result}");
    assert_eq!(result.documents().iter().filter(|step| step["$type"] == "import_copied").count(), 2);
    result.assert_stderr(["continues where it has stopped", "the copy begins again", "CLIENT UNPAUSE"]);

    let paused_at = call(&mut admin, "GET alone");
    for line in ["MGET a b alone gone", "LRANGE todo 0 -1", "LRANGE done 0 -1", "SELECT 3", "GET c", "SELECT 0"] {
        assert!(call(&mut client, line) == call(&mut admin, line), "{line}");
    }
    assert_eq!(call(&mut admin, "GET alone"), paused_at, "the pause outlasts the command");
    server.run("CLIENT UNPAUSE");
    writer.wait_for_more();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_keys_that_expire_too_early_or_get_unknown_commands_or_differ_are_copied_again() {
    let (mut server, cluster) = (Source::start(&RedisServer::newer_program(), &[]), cluster(1));
    let mut client = cluster.redis_client(1);
    fill(&mut server.client);
    server.run("PFCOUNT visitors");
    let (summary, _) = switch(follow(&cluster, &server.url(), &[]));
    assert_eq!((&summary["keys"], &summary["copied_again"]), (&15.into(), &0.into()), "all types compare as equal");

    server.run("CLIENT UNPAUSE; FLUSHALL");
    cluster.run(["import", "--from", &server.url(), "--follow"]).assert_exit(4).assert_stderr(["--replace"]);
    let import = follow(&cluster, &server.url(), &["--replace"]);
    fill(&mut server.client);
    server.load_library();
    server.run("HEXPIRE big:hash 1000 FIELDS 1 f7; HSETEX user EX 1000 FIELDS 1 token t");
    // The first expiry has passed when the cluster learns of it.
    import.signal("STOP");
    server.run("EVAL redis.call('SET','late',7,'PX',5)redis.call('INCR','late')redis.call('PERSIST','late') 0");
    std::thread::sleep(Duration::from_millis(10));
    import.signal("CONT");
    server.run("SELECT 15; XNACK jobs workers FAIL IDS 1 5-1; XADD jobs ACKED MAXLEN 590 601-1 a b; SELECT 0");
    server.run("PFDEBUG TODENSE visitors; INCR end");
    wait_for("the copy of the key", || {
        (call(&mut client, "MGET late end") == call(&mut server.client, "MGET late end")).then_some(())
    });
    for line in ["SET extra 1", "LSET big:list 700 other", "PERSIST user", "SREM numbers 2"] {
        assert!(!call(&mut client, line).is_error());
    }
    let (summary, result) = switch(import);
    assert!(summary["copied_again"].as_u64() >= Some(6), "{result}");
    result.assert_stderr(["the keys of PFDEBUG are copied again"]);
    server.run("CLIENT UNPAUSE");
    assert!(observe(&mut client) == observe(&mut server.client));
    assert_eq!(call(&mut client, "FCALL one 0"), Reply::Integer(1));
    let field = "HPEXPIRETIME big:hash FIELDS 1 f7";
    assert_eq!(call(&mut client, field), call(&mut server.client, field));
    assert_eq!(call(&mut client, "PEXPIRETIME user"), Reply::Integer(4_102_444_800_456));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_move_that_cannot_succeed_says_why_and_leaves_the_writers_running() {
    let (mut server, cluster) = (Source::any(&[]), cluster(1));
    let (url, mut client) = (server.url(), cluster.redis_client(1));
    server.run("SET a 1; SELECT 3; SET other 1; SELECT 0");
    let attempt = || cluster.run(["import", "--from", &url, "--follow", "--switch"]).assert_exit(1);
    for (rule, why) in
        [("-psync", "forbids replication"), ("-replconf", "forbids replication"), ("-client", "cannot pause")]
    {
        server.run(&format!("ACL SETUSER default {rule}"));
        attempt().assert_stderr([why, "without --follow"]);
        server.run("ACL SETUSER default +@all");
    }
    let plan = cluster.run(["import", "--from", &url, "--follow", "--dry-run", "-o", "jsonl"]).ok().documents();
    assert_eq!(plan.last().map(|summary| &summary["records"]), Some(&2.into()));
    assert_eq!(call(&mut client, "DBSIZE"), Reply::Integer(0));

    // One database of a cluster is followed, and the others keep their keys.
    call(&mut client, "SET mine 1");
    let import = follow(&cluster, &format!("{url}/3"), &["--database", "5"]);
    server.run("FLUSHALL; SET b 1; SET c 1; MOVE b 3");
    wait_for("the key", || (cluster.run(["scan", "--database", "5"]).ok().text() == "b").then_some(()));
    import.interrupt();
    import.finish().assert_exit(1).assert_stderr(["interrupted"]);
    assert_eq!(call(&mut client, "KEYS *"), Reply::Array(vec![Reply::bulk("mine")]));

    let import = follow(&cluster, &url, &["--replace"]);
    server.run(&format!("RPUSH queue {}", "x".repeat(36 << 20)));
    let writer = Writer::start(&server, "RPUSH queue a; RPOP queue");
    import.signal("USR1");
    import.finish().assert_exit(1).assert_stderr(["cannot be made equal on both sides: queue in database 0"]);
    writer.wait_for_more();
}
