//! The way from a source with Sentinels, and the switches that are refused.

use super::servers::{Pair, Sentinel};
use super::{follow, programs, rights, start, summary, switch, wait_for_text};
use crate::OUTBOARD;
use crate::import::follow::wait_for_jobs;
use crate::import::redis_server::Source;
use crate::redis::engine::{cluster, fields, run};
use crate::redis::installation;
use outboard_tests::{Program, Redis, RedisServer, Reply, require_program, wait_for};
use serde_json::json;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

/// No stall of a busy machine makes a Sentinel with this timeout promote a replica.
const PATIENT_MS: u32 = 100_000;
const NO_REPLICA: &str = "-failover-abort-no-good-slave";

#[test]
#[ignore = "needs outside programs"]
fn outside_a_switch_is_refused_until_sentinel_can_promote_no_replica_and_can_then_be_called_off() {
    let (cluster, mut moves) = (cluster(1), Vec::new());
    // The versions wait at the same time, each with its own database in the cluster.
    for (database, program) in programs().iter().enumerate() {
        let mut pair = Pair::start(program);
        let sentinel = Sentinel::start(program, &pair, 1, PATIENT_MS);
        let (url, database) = (format!("{}/0", pair.primary.url()), database.to_string());
        let flags = ["--database", &database, "--switch", "-o", "jsonl"];
        let replica = format!("can promote the replica {}", pair.replica.address);
        let refused = wait_for("the Sentinel to subscribe", || {
            let subscribed = fields(&mut pair.primary.client, "stats")["pubsub_channels"] == "1";
            subscribed.then(|| start(&cluster, &url, &flags).finish())
        });
        let refused =
            refused.assert_exit(1).assert_stderr([&replica, "CONFIG SET replica-priority 0", "SENTINEL REMOVE"]);
        assert!(refused.stdout.is_empty(), "it is refused before the copy: {refused}");
        pair.primary.run("INCR a");
        pair.replica.run("CONFIG SET replica-priority 0");
        moves.push((start(&cluster, &url, &flags), database, pair, sentinel));
    }
    let mut switched = Vec::new();
    for (import, database, pair, sentinel) in moves {
        let result = import.finish().ok().assert_stderr(["shut down the Sentinels first"]);
        let summary = summary(&result);
        assert_eq!((&summary["sentinels"], &summary["replicas"]), (&json!(true), &json!([pair.replica.address])));
        assert_eq!(cluster.run(["get", "a", "--database", &database]).ok().text(), "2");
        sentinel.set_down_after(1_000);
        switched.push((pair, sentinel));
    }
    for (mut pair, mut sentinel) in switched {
        sentinel.wait_for_event(NO_REPLICA);
        assert!(run(&mut pair.replica.client, "INCR a").is_error_of("READONLY"));
        assert_eq!(sentinel.master(), pair.primary.address.to_string());

        pair.primary.run("CLIENT UNPAUSE; INCR a");
        wait_for("the Sentinel to find the primary", || (!sentinel.misses_primary()).then_some(()));
        assert_eq!(sentinel.master(), pair.primary.address.to_string());
        wait_for("the write", || (run(&mut pair.replica.client, "GET a") == Reply::bulk("3")).then_some(()));
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_sentinel_that_comes_late_and_loses_its_connections_is_found_without_the_right_to_look_for_it() {
    let (cluster, program) = (cluster(1), RedisServer::valkey_program());
    let mut pair = Pair::start(&program);
    let url = rights::create_user(&mut pair.primary, &rights::documented().replace(" +pubsub|numsub", ""));
    let mut import = follow(&cluster, &url, &[]);
    wait_for_text(&mut import, "if any tool can promote them", 1);
    let sentinel = Sentinel::start(&program, &pair, 1, PATIENT_MS);
    wait_for_text(&mut import, "Sentinels watch", 1);
    sentinel.signal("STOP");
    pair.primary.run("CLIENT KILL TYPE pubsub; CLIENT KILL USER default TYPE normal");
    import.signal("USR1");
    wait_for_text(&mut import, "making sure that no Sentinel", 1);
    sentinel.signal("CONT");
    // The replica lacks the user.
    let refused = import.finish().assert_exit(1).assert_stderr(["priority is unknown", "SENTINEL REMOVE shop"]);
    assert!(!refused.text().contains("import_paused"), "{refused}");

    let import = follow(&cluster, &url, &[]);
    sentinel.run("SENTINEL REMOVE shop");
    let switched = switch(import).ok().assert_stderr(["shut down the replicas"]);
    assert_eq!(summary(&switched)["replicas"], json!([pair.replica.address]));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_dry_run_and_a_terminal_learn_of_a_refusal_and_a_replica_that_has_left_still_counts() {
    require_program("script", "bsdutils");
    let (cluster, program) = (cluster(1), RedisServer::newer_program());
    let mut pair = Pair::start(&program);
    let (sentinel, url) = (Sentinel::start(&program, &pair, 1, PATIENT_MS), pair.primary.url());
    let rehearsed = start(&cluster, &url, &["--dry-run", "-o", "jsonl"]).finish().ok();
    assert_eq!(summary(&rehearsed.assert_stderr(["the switch is unsafe", "replica-priority 0"]))["sentinels"], true);

    let line = format!("{OUTBOARD} -c {} import --from {url} --follow", cluster.context().display());
    let mut terminal = Program::new("script", cluster.folder()).spawn(["-qefc", &line, "/dev/null"]);
    let mut press_enter_until = |text: &str, more: usize| {
        let count = terminal.stdout_text().matches(text).count() + more;
        wait_for(text, || {
            // What is typed before the import waits for it does not count.
            terminal.type_line("");
            (terminal.stdout_text().matches(text).count() >= count).then_some(())
        });
    };
    press_enter_until("can promote the replica", 1);
    pair.replica.run("CONFIG SET masterauth wrong");
    pair.primary.run("CLIENT KILL TYPE replica");
    // The first refusal may be from before the replica has left.
    press_enter_until("can promote the replica", 2);
    pair.primary.run("INCR a");
    sentinel.run("SENTINEL REMOVE shop");
    press_enter_until("move your clients now", 1);
    let result = terminal.finish().ok();
    assert!(result.text().contains("has left; if it was promoted") && result.text().matches("copied ").count() == 1);
    assert_eq!(cluster.run(["get", "a"]).ok().text(), "2");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_replica_that_was_down_before_the_import_counts_until_the_sentinel_has_forgotten_it() {
    let (cluster, program) = (cluster(1), RedisServer::newer_program());
    let mut pair = Pair::start(&program);
    let port = pair.primary.address.port().to_string();
    let other = Source::start(&program, &["--replicaof", "127.0.0.1", &port, "--replica-priority", "0"]);
    let wait_for_replicas = |primary: &mut Source, count: &str| {
        wait_for("the replicas", || {
            (fields(&mut primary.client, "replication")["connected_slaves"] == count).then_some(())
        });
    };
    wait_for_replicas(&mut pair.primary, "2");
    let (mut sentinel, down) = (Sentinel::start(&program, &pair, 1, PATIENT_MS), other.address);
    sentinel.wait_for_event(&format!("+slave slave {down}"));
    pair.replica.run("CONFIG SET replica-priority 0");
    drop(other);
    wait_for_replicas(&mut pair.primary, "1");
    // Something else has its address now, and must not get the password.
    let stranger = TcpListener::bind(down).expect("the port is free");
    let url = rights::create_user(&mut pair.primary, &rights::documented());
    rights::create_user(&mut pair.replica, &rights::documented());

    let (cause, steps) = (format!("the replica {down}, which is down"), format!("start {down}, let it connect"));
    let refused = start(&cluster, &url, &["--switch"]).finish().assert_exit(1);
    let refused = refused.assert_stderr([cause.as_str(), &steps, "keep it down, and send SENTINEL RESET shop"]);
    assert!(!refused.text().contains("paused"), "{refused}");
    stranger.set_nonblocking(true).expect("it is a socket");
    while let Ok((mut caller, _)) = stranger.accept() {
        let mut chunk = [0; 4_096];
        let count = caller.read(&mut chunk).unwrap_or(0);
        assert!(!String::from_utf8_lossy(&chunk[..count]).contains("AUTH"));
    }

    sentinel.run("SENTINEL RESET shop");
    let switched = start(&cluster, &url, &["--switch"]).finish().ok();
    assert!(!switched.stderr.contains("are not known"), "{switched}");

    // The Sentinel would accept the import's login, but never gets it.
    pair.primary.run("CLIENT UNPAUSE; SELECT 1; SET b 1");
    sentinel.run("ACL SETUSER import on nopass +@all");
    sentinel.run("ACL SETUSER default resetpass >other");
    let switched = start(&cluster, &format!("{url}/0"), &["--switch"]).finish().ok();
    let switched = switched.assert_stderr(["replicas that are down are not known", "NOAUTH", "SENTINEL RESET shop"]);
    assert!(!switched.stderr.contains("shut down"), "{switched}");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_switch_goes_ahead_once_the_sentinel_has_forgotten_the_only_replica() {
    let (cluster, program) = (cluster(1), RedisServer::valkey_program());
    let pair = Pair::start(&program);
    let sentinel = Sentinel::start(&program, &pair, 1, PATIENT_MS);
    let Pair { primary, replica } = pair;
    let mut import = follow(&cluster, &primary.url(), &[]);
    drop(replica);
    wait_for_text(&mut import, "has left", 1);
    switch(import).assert_exit(1).assert_stderr(["which is down", "keep it down"]);
    sentinel.run("SENTINEL RESET shop");
    start(&cluster, &primary.url(), &["--switch"]).finish().ok();
}

/// Forwards connections to a server, and subscribes as a Sentinel does just before a pause.
fn subscribe_at_pause(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let (address, subscribers) = (listener.local_addr().expect("it is bound"), Arc::new(Mutex::new(Vec::new())));
    let forward = move |mut client: TcpStream| -> io::Result<()> {
        let mut upstream = TcpStream::connect(server)?;
        let (mut from, mut to, mut chunk) = (upstream.try_clone()?, client.try_clone()?, [0; 4_096]);
        thread::spawn(move || io::copy(&mut from, &mut to));
        while let count @ 1.. = client.read(&mut chunk)? {
            // The import first tries a pause of 0 ms.
            let text = String::from_utf8_lossy(&chunk[..count]);
            if text.contains("\nPAUSE\r") && !text.contains("\n0\r") {
                let mut subscriber = Redis::connect(server)?;
                run(&mut subscriber, "SUBSCRIBE __sentinel__:hello");
                subscribers.lock().expect("no thread panics").push(subscriber);
            }
            upstream.write_all(&chunk[..count])?;
        }
        upstream.shutdown(Shutdown::Both)
    };
    thread::spawn(move || {
        for (client, forward) in listener.incoming().flatten().zip(std::iter::repeat(forward)) {
            thread::spawn(move || forward(client));
        }
    });
    address
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_sentinel_that_arrives_with_the_pause_ends_it() {
    let (cluster, mut server) = (cluster(1), Source::any(&[]));
    let url = format!("redis://{}", subscribe_at_pause(server.address));
    let refused = start(&cluster, &url, &["--switch"]).finish().assert_exit(1);
    let refused = refused.assert_stderr(["a replica that is not connected now", "do not move your clients"]);
    assert!(refused.text().contains("paused") && !refused.text().contains("equal"), "{refused}");
    server.run("INCR a");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_moves_from_three_sentinels_to_three_nodes_and_every_job_completes_once() {
    let (node, cluster, program) = (installation::node(), cluster(3), RedisServer::newer_program());
    let mut pair = Pair::start(&program);
    let sentinels = [(); 3].map(|()| Sentinel::start(&program, &pair, 2, PATIENT_MS));
    let ports = |addresses: [SocketAddr; 3]| addresses.map(|address| address.port().to_string()).join(",");
    let script = node.folder.join("bullmq_move.mjs").display().to_string();
    let arguments = [script, ports(sentinels.each_ref().map(|sentinel| sentinel.address)), "shop".to_owned()];
    let mut queue = Program::new(&node.program, cluster.folder()).spawn(arguments);
    wait_for_jobs(&mut queue, 10);
    let import = follow(&cluster, &pair.primary.url(), &[]);
    wait_for_jobs(&mut queue, 50);
    pair.replica.run("CONFIG SET replica-priority 0");
    let switched = switch(import).ok();
    assert_eq!(summary(&switched)["missing_commands"], json!([]), "{switched}");

    // The clients move only after the Sentinels have tried to replace the paused primary.
    for sentinel in &sentinels {
        sentinel.run("SENTINEL SET shop failover-timeout 1000 down-after-milliseconds 1000");
    }
    wait_for("a failover to fail", || sentinels.iter().any(|sentinel| sentinel.has_logged(NO_REPLICA)).then_some(()));
    assert_eq!(fields(&mut pair.replica.client, "replication")["role"], "slave");
    queue.type_line(&ports([1, 2, 3].map(|n| cluster.redis(n))));
    let Pair { primary, replica } = pair;
    drop((sentinels, replica, primary));
    assert!(queue.finish().ok().text().contains("verified"));
}
