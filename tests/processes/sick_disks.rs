//! A minority with slow, hung, failing or full disks does not stop the others, and `status` names it.
//! The simulator checks how soon (`tests/sim/src/sickness.rs`).
#![cfg(target_os = "linux")]

use crate::OUTBOARD;
use crate::disks::noise;
use crate::monitoring::get;
use outboard_tests::{
    Cluster, Redis, Reply, SickDisks, Sickness, Tmpfs, command, free_addresses, read, resident_kib, wait_for,
    write_file,
};
use std::net::SocketAddr;
use std::path::Path;

/// Parts of the paths of the real files, which leave out those of the probes.
pub(crate) const TABLE_FILES: &str = "/tables/1/";
pub(crate) const LOG_FILES: &str = ".wal";

/// Starts nodes that n1 leads. Returns their disks and the addresses of their status pages too.
pub(crate) fn start(count: usize) -> (Cluster, SickDisks, Vec<SocketAddr>) {
    let mut cluster = Cluster::create(OUTBOARD, count).with_redis().with_arguments(["--memory", "512MiB"]);
    let (disks, pages) = (SickDisks::create(cluster.folder()), free_addresses(count));
    for (n, page) in (1..).zip(&pages) {
        cluster.set_environment(n, [disks.environment(n), vec![("OUTBOARD_HTTP".into(), page.to_string())]].concat());
    }
    let cluster = cluster.started();
    cluster.make_leader(1);
    (cluster, disks, pages)
}

/// Returns the text of this fault of a node, if `status` has it.
fn fault(cluster: &Cluster, n: usize, cause: &str) -> Option<String> {
    let status = cluster.try_status()?;
    let fault = status.0["nodes"][n - 1]["faults"].as_array()?.iter().find(|fault| fault["cause"] == cause)?;
    assert_ne!(status.health(), "healthy");
    Some(fault["text"].as_str()?.to_owned())
}

pub(crate) fn await_fault(cluster: &Cluster, n: usize, cause: &str, text: &str) {
    wait_for(&format!("{cause} on n{n}: {text}"), || fault(cluster, n, cause).filter(|found| found.contains(text)));
}

fn successor(cluster: &Cluster) -> Option<usize> {
    cluster.try_leader().filter(|leader| *leader != 1)
}

fn set(redis: &mut Redis, key: u64, bytes: usize) -> Reply {
    redis.call([&b"SET"[..], format!("k{key}").as_bytes(), &noise(key, bytes)])
}

#[test]
fn a_leader_whose_reads_of_the_tables_hang_hands_over_and_sends_its_clients_on() {
    let (mut cluster, disks, pages) = start(3);
    let mut redis = cluster.redis_client(1);
    (0..100).for_each(|key| assert_eq!(set(&mut redis, key, 70_000), Reply::ok()));
    // Afterwards the values are in files, and in no cache. They are too long to be loaded.
    cluster.terminate(1);
    cluster.start_all();
    cluster.make_leader(1);
    let [mut reader, mut writer, mut subscriber, mut idle] = [1; 4].map(|n| cluster.redis_client(n));
    subscriber.call(["SUBSCRIBE", "news"]);

    disks.sicken(1, Sickness::Hung, "r", TABLE_FILES);
    reader.send(&command(["MGET", "k20", "k30", "k40"])).expect("connected");
    writer.send(&command(["APPEND", "k70", "!"])).expect("connected");
    let leader = wait_for("another leader", || successor(&cluster));
    assert!([reader, writer, subscriber].iter_mut().all(|client| client.rest().is_empty()), "they are disconnected");

    // The node forwards even what it would otherwise answer from its own tables.
    assert_eq!(set(&mut idle, 100, 1 << 20), Reply::ok());
    for name in ["GET", "GETDEL"] {
        assert!(idle.call([name, "k100"]) == Reply::bulk(noise(100, 1 << 20)), "{name}");
    }
    assert_eq!(idle.call(["READONLY"]), Reply::ok());
    assert_eq!(idle.call(["GETRANGE", "k70", "70000", "-1"]), Reply::bulk("!"));
    let master = Reply::Array(["127.0.0.1".into(), cluster.redis(leader).port().to_string()].map(Reply::bulk).into());
    assert_eq!(idle.call(["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"]), master);
    assert!(cluster.run(["--consistency", "stale", "get", "k30", "-o", "raw"]).ok().stdout == noise(30, 70_000));

    cluster.run(["status"]).assert_exit(10).assert_stderr(["n1  its disk has not answered for", "the tables"]);
    cluster.run(["leader", "transfer", "n1"]).assert_stderr(["n1 cannot lead"]);
    let page = |n: usize, path| get(pages[n - 1], path).expect("the listener answers");
    assert_eq!([page(1, "/readyz").0, page(1, "/livez").0, page(leader, "/readyz").0], [503, 200, 200]);
    assert!(page(leader, "/metrics").1.contains("outboard_member_fault{member=\"n1\",cause=\"disk_hung\"} 1\n"));
    assert!(page(leader, "/status").1.contains("n1: its disk has not answered"));

    disks.cure(1);
    cluster.settled();
    cluster.make_leader(1);
}

/// Lets the log of n3 hang, and waits until n3 sends its clients on.
fn withdraw_third(disks: &SickDisks, pages: &[SocketAddr], cluster: &Cluster) {
    let mut subscriber = cluster.redis_client(3);
    subscriber.call(["SUBSCRIBE", "news"]);
    disks.sicken(3, Sickness::Hung, "w", "/log/");
    assert!(subscriber.rest().is_empty());
    wait_for("n3 to be unready", || get(pages[2], "/readyz").filter(|(code, _)| *code == 503));
}

#[test]
fn native_clients_that_know_only_a_withdrawn_node_find_the_others() {
    let (cluster, disks, pages) = start(3);
    let only_third = |context: &Path| {
        let endpoints = format!("endpoints = [\"{}\"]", cluster.address(3));
        let text = read(context);
        let mut table: toml::Table = text.parse().expect("valid TOML");
        table.extend(endpoints.parse::<toml::Table>().expect("valid TOML"));
        let file = cluster.folder().join("third.toml");
        std::fs::copy(context, &file).and_then(|_| std::fs::write(&file, table.to_string())).expect("writable");
        file.display().to_string()
    };
    let run = |context, words: &[&str]| cluster.program().run([&["-c", &only_third(context)], words].concat()).ok();
    let watcher = cluster.program().spawn(["-c", &only_third(cluster.context()), "watch", "k", "--values"]);
    wait_for("the watcher", || {
        cluster.run(["put", "k", "early"]).ok();
        watcher.stdout_text().contains("early").then_some(())
    });
    withdraw_third(&disks, &pages, &cluster);
    cluster.run(["put", "k", "late"]).ok();
    wait_for("the change", || watcher.stdout_text().contains("late").then_some(()));

    let file = |name: &str| cluster.folder().join(name).display().to_string();
    run(cluster.context(), &["backup", "save", &file("backup")]);
    assert!(run(cluster.context(), &["export", "-", "--consistency", "stale"]).text().contains("late"));

    // n3 does not know this client.
    let (token, context) = (cluster.run(["token", "create", "--client", "reader", "-q"]).ok(), file("new.toml"));
    cluster.program().run(["-c", &context, "join", &cluster.address(1).to_string(), token.text()]).ok();
    assert_eq!(run(Path::new(&context), &["get", "k"]).text(), "late");
}

#[test]
fn a_node_that_withdraws_loses_no_reply_and_its_guards_follow_the_cluster() {
    let (cluster, disks, pages) = start(3);
    // The node closes all connections if any client looks for the master.
    cluster.redis_client(3).call(["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"]);
    let count = |mut redis: Redis| {
        let mut increment = || redis.send(&command(["INCR", "n"])).ok().and_then(|()| redis.reply().ok());
        std::iter::from_fn(&mut increment).filter(|reply| !reply.is_error()).count()
    };
    let clients = [3; 4].map(|n| cluster.redis_client(n)).map(|redis| std::thread::spawn(move || count(redis)));
    withdraw_third(&disks, &pages, &cluster);
    let replies: usize = clients.into_iter().map(|client| client.join().expect("no panic")).sum();
    assert_eq!(cluster.redis_client(1).call(["GET", "n"]), Reply::bulk(replies.to_string()));

    let is_refused = |reply: Reply, code| format!("{reply:?}").contains(code).then_some(());
    for mut redis in [1, 3].map(|n| cluster.redis_client(n)) {
        assert_eq!(redis.call(["CONFIG", "SET", "min-replicas-to-write", "2"]), Reply::ok());
        wait_for("too few replicas", || is_refused(set(&mut redis, 0, 1), "NOREPLICAS"));
        assert_eq!(redis.call(["CONFIG", "SET", "min-replicas-to-write", "1"]), Reply::ok());
    }
    let mut redis = cluster.redis_client(3);
    (0..24).for_each(|key| assert_eq!(set(&mut redis, key, 1 << 20), Reply::ok()));
    for n in 1..=3 {
        assert_eq!(cluster.redis_client(n).call(["CONFIG", "SET", "maxmemory", "16mb"]), Reply::ok());
    }
    wait_for("too much data", || is_refused(set(&mut redis, 0, 1), "OOM"));
}

#[test]
fn a_leader_whose_flushes_hang_hands_over_and_can_be_stopped() {
    let (mut cluster, disks, _) = start(3);
    disks.sicken(1, Sickness::Hung, "s", TABLE_FILES);
    let (mut redis, mut keys) = (cluster.redis_client(2), 0..80);
    wait_for("another leader", || {
        keys.next().map(|key| set(&mut redis, key, 1 << 20));
        successor(&cluster)
    });
    await_fault(&cluster, 1, "disk_hung", "writing the tables");
    cluster.run(["put", "k", "v"]).ok();
    assert_eq!(cluster.terminate(1), Some(1));
    disks.cure(1);
    cluster.start_all();
    cluster.settled();
}

#[test]
fn a_slow_leader_hands_over_only_when_others_are_faster() {
    let (cluster, disks, _) = start(3);
    let (term, mut redis) = (cluster.status().term(), cluster.redis_client(2));
    (1..=3).for_each(|n| disks.sicken(n, Sickness::Slow(700), "s", "/log/"));
    (1..=3).for_each(|n| await_fault(&cluster, n, "disk_slow", "writing the log"));
    (0..3).for_each(|key| assert_eq!(set(&mut redis, key, 1), Reply::ok()));
    assert_eq!(cluster.status().term(), term);

    (1..=3).for_each(|n| disks.cure(n));
    disks.sicken(1, Sickness::Slow(700), "s", LOG_FILES);
    wait_for("another leader", || {
        (0..4).for_each(|key| assert_eq!(set(&mut redis, key, 1), Reply::ok()));
        successor(&cluster)
    });
    disks.cure(1);
    cluster.settled();
}

#[test]
fn an_idle_cluster_names_the_faults_of_a_follower_and_of_a_learner() {
    let (mut cluster, disks, _) = start(4);
    cluster.run(["member", "demote", "n4"]).ok();
    for (calls, doing) in [("r", "reading"), ("w", "writing")] {
        disks.sicken(3, Sickness::Hung, calls, "/log/");
        disks.sicken(4, Sickness::Hung, calls, "/tables/");
        await_fault(&cluster, 3, "disk_hung", &format!("{doing} the log"));
        await_fault(&cluster, 4, "disk_hung", &format!("{doing} the tables"));
        cluster.run(["put", "k", calls]).ok();
        (3..=4).for_each(|n| disks.cure(n));
    }
    disks.sicken(4, Sickness::Failing, "r", "/log/");
    await_fault(&cluster, 4, "disk_failing", "Input/output error");
    disks.sicken(3, Sickness::Failing, "s", LOG_FILES);
    cluster.run(["put", "k", "v"]).ok();
    assert_eq!(cluster.wait_for_end(3), Some(1));
    await_fault(&cluster, 3, "disk_failing", "it has stopped");
    (3..=4).for_each(|n| disks.cure(n));
    cluster.start_all();
    cluster.settled();
}

#[test]
#[ignore = "slow"]
fn all_nodes_keep_their_memory_budget_while_a_follower_hangs() {
    let (cluster, disks, _) = start(3);
    let (mut redis, value) = (cluster.redis_client(1), noise(1, 1 << 20));
    for files in [TABLE_FILES, LOG_FILES] {
        disks.sicken(3, Sickness::Hung, "s", files);
        for key in 0..600 {
            assert_eq!(redis.call([b"SET", format!("k{}", key % 50).as_bytes(), &value]), Reply::ok());
        }
        await_fault(&cluster, 3, "disk_hung", "writing the");
        disks.cure(3);
        cluster.settled();
        let peaks = [1, 2, 3].map(|n| resident_kib(cluster.pid(n), "VmHWM") >> 10);
        assert!(peaks.iter().all(|mib| *mib < 512), "{peaks:?} MiB while {files} hung");
    }
}

#[test]
fn the_only_voter_serves_what_its_disk_allows() {
    let (cluster, disks, _) = start(1);
    let mut redis = cluster.redis_client(1);
    disks.sicken(1, Sickness::Hung, "s", "/tables/");
    await_fault(&cluster, 1, "disk_hung", "writing the tables");
    assert_eq!(set(&mut redis, 0, 1), Reply::ok());
    cluster.run(["get", "k0"]).ok();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_leader_whose_disk_fills_hands_over_keeps_free_space_and_catches_up_when_it_has_room() {
    let mut cluster = Cluster::create(OUTBOARD, 3).with_redis().with_arguments(["--disk-reserve", "128MiB"]);
    let disk = Tmpfs::mount(&cluster.folder().join("disk"), 400);
    let other_file = disk.path().join("other-file");
    write_file(&other_file, vec![1; 220 << 20]);
    cluster.move_dir(1, &disk.path().join("n1"));
    let cluster = cluster.started();
    cluster.make_leader(1);
    let mut redis = cluster.redis_client(1);
    (0..120).for_each(|key| assert_eq!(set(&mut redis, key, 1_000_000), Reply::ok(), "k{key}"));
    await_fault(&cluster, 1, "disk_full", "paused");
    let status = cluster.status();
    assert!(status.leader() != Some("n1") && status.0["refuses_writes_that_add_data"] == false, "{}", status.0);
    assert!(status.0["nodes"][0]["status"]["disk_free_bytes"].as_u64() > Some(32 << 20), "{}", status.0);
    await_fault(&cluster, 1, "behind", "behind the others");
    std::fs::remove_file(other_file).expect("the file exists");
    cluster.settled();
}
