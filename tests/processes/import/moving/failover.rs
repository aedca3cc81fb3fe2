//! FAILOVER, WAIT and SHUTDOWN at the source, and a source that is demoted.

use super::servers::{Pair, Sentinel};
use super::{follow, programs, rights, start, switch, wait_for_text};
use crate::import::redis_server::Source;
use crate::redis::engine::{cluster, fields, run};
use outboard_tests::{Redis, RedisServer, Reply, Running, wait_for};

/// Waits for two reports of the lag, between which the import has told the source all that it will.
fn wait_for_reports(import: &mut Running) {
    wait_for_text(import, "import_lag", import.stdout_text().matches("import_lag").count() + 2);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_failover_and_wait_choose_the_replica_although_the_import_is_ahead_of_it() {
    let cluster = cluster(1);
    for program in programs() {
        let Pair { mut primary, mut replica } = Pair::start(&program);
        let mut import = follow(&cluster, &primary.url(), &[]);
        replica.run("CLIENT PAUSE 1000000 WRITE");
        primary.run("INCR a");
        wait_for("the write", || (cluster.run(["get", "a"]).ok().text() == "2").then_some(()));
        assert_eq!(run(&mut primary.client, "WAIT 1 500"), Reply::Integer(0), "{program}");
        primary.run("FAILOVER");
        wait_for_reports(&mut import);
        assert_eq!(fields(&mut primary.client, "replication")["master_failover_state"], "waiting-for-sync");
        replica.run("CLIENT UNPAUSE");
        let successor = format!("no longer the primary, because {} has taken over", replica.address);
        import.finish().assert_exit(1).assert_stderr([successor.as_str()]);
        wait_for("a write", || (run(&mut replica.client, "INCR a") == Reply::Integer(3)).then_some(()));
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_failover_and_shutdown_do_not_wait_for_an_import_that_is_the_only_replica() {
    let cluster = cluster(1);
    for program in programs() {
        // This source has sent no byte yet, so its offset is that of every new replica.
        let mut server = Source::start(&program, &["--repl-ping-replica-period", "1000", "--shutdown-timeout", "1000"]);
        let mut import = follow(&cluster, &rights::create_user(&mut server, &rights::documented()), &[]);
        server.run("FAILOVER; INCR a");
        wait_for_text(&mut import, "the import has aborted it", 1);
        assert!(!import.stderr_text().contains("+failover"), "{program}");
        let replication = fields(&mut server.client, "replication");
        assert_eq!(replication["master_replid2"], "0".repeat(40), "{program} has never been a replica");
        assert!(server.client.try_call(["SHUTDOWN", "NOSAVE"]).is_err());
        wait_for("the end", || Redis::connect(server.address).err());
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_user_who_may_not_abort_a_failover_is_warned_before_during_and_after_it() {
    let (cluster, mut server) = (cluster(1), Source::any(&["--min-replicas-to-write", "1"]));
    let url = rights::create_user(&mut server, &rights::documented().replace(" +failover", ""));
    start(&cluster, &url, &["--dry-run"]).finish().ok().assert_stderr(["lacks the ACL rule +failover"]);

    let mut import = follow(&cluster, &url, &[]);
    server.run("FAILOVER");
    wait_for_text(&mut import, "until you send it FAILOVER ABORT", 1);
    import.signal("INT");
    let advice = format!("send FAILOVER ABORT to {}", server.address);
    let interrupted = import.finish().assert_exit(1).assert_stderr(["lacks the ACL rule +failover", &advice]);
    assert!(!interrupted.stderr.contains("remains the one to use"), "{interrupted}");
    server.run("FAILOVER ABORT");

    let mut import = follow(&cluster, &url, &[]);
    server.run("FAILOVER");
    wait_for_text(&mut import, "until you send it FAILOVER ABORT", 1);
    server.run("FAILOVER ABORT; INCR a");
    switch(import).ok().assert_stderr(["counts the import for min-replicas-to-write"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_source_that_was_demoted_during_a_break_does_not_replace_the_copy() {
    let (cluster, mut server, mut other) = (cluster(1), Source::any(&[]), Source::any(&[]));
    server.run("SET a 1");
    other.run("SET a other");
    let import = follow(&cluster, &server.url(), &[]);
    import.signal("STOP");
    server.run("CLIENT KILL TYPE replica; CLIENT KILL TYPE normal");
    server.run(&format!("REPLICAOF 127.0.0.1 {}", other.address.port()));
    wait_for("the other data", || (run(&mut server.client, "GET a") == Reply::bulk("other")).then_some(()));
    import.signal("CONT");
    import.finish().assert_exit(1).assert_stderr(["no longer the primary", &other.address.to_string()]);
    assert_eq!(cluster.run(["get", "a"]).ok().text(), "1");
    assert_eq!(fields(&mut server.client, "stats")["sync_full"], "1");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_sentinel_promotes_the_replica_and_the_import_says_so() {
    let (cluster, program) = (cluster(1), RedisServer::valkey_program());
    let pair = Pair::start(&program);
    let mut import = follow(&cluster, &pair.primary.url(), &[]);
    // Until it takes the import for dead, this Sentinel does not tell the source of the failover.
    let mut sentinel = Sentinel::start(&program, &pair, 1, 1_000_000);
    sentinel.wait_for_event("+slave slave 127.0.0.1:0 ");
    wait_for_text(&mut import, "Sentinels watch", 1);
    let mut client = Redis::connect(sentinel.address).expect("it listens");
    wait_for("a failover", || (run(&mut client, "SENTINEL FAILOVER shop") == Reply::ok()).then_some(()));
    import.finish().assert_exit(1).assert_stderr([format!("{} has taken over", pair.replica.address).as_str()]);
    assert_eq!(sentinel.master(), pair.replica.address.to_string());
    // A Sentinel closes the connections of the replica that it promotes.
    assert_eq!(run(&mut Redis::connect(pair.replica.address).expect("it listens"), "INCR a"), Reply::Integer(2));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_replica_that_replaces_a_crashed_source_is_named() {
    let (cluster, Pair { primary, mut replica }) = (cluster(1), Pair::start(&RedisServer::newer_program()));
    let mut import = follow(&cluster, &primary.url(), &[]);
    drop(primary);
    wait_for_text(&mut import, "again, because of a break", 1);
    replica.run("REPLICAOF NO ONE");
    let successor = format!("no longer the primary, because {} has taken over", replica.address);
    import.finish().assert_exit(1).assert_stderr([successor.as_str(), "do not move your clients"]);
}
