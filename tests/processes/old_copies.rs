//! A node returns from a snapshot of its machine, or without its disk, and never leads a second cluster.
//! `peers.rs` and the simulator have generated histories.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply, copy_folder, free_addresses, temp_dir, utf8, wait_for};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A cluster that has grown from one node, and a copy of that node from before. The real cluster has
/// granted the lock since.
fn grown(flags: &[&[&str]]) -> (Cluster, PathBuf) {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 1);
    cluster.run(["put", "early", "kept"]).ok();
    let copy = cluster.folder().join("copy");
    cluster.kill(1);
    copy_folder(cluster.dir(1), &copy);
    cluster.start_node(1);

    for flags in flags {
        let n = cluster.add_vacant_node();
        let member = format!("n{n}={}", cluster.address(n));
        cluster.run(["member", "add", &member, "--out", utf8(cluster.dir(n))].iter().chain(*flags)).ok();
        cluster.start_node(n);
    }
    cluster.caught_up();
    cluster.run(["member", "list"]).ok();
    assert_eq!(cluster.redis_client(1).call(["SET", "lock", "first", "NX"]), Reply::ok());
    cluster.settled();
    (cluster, copy)
}

fn roll_back(cluster: &mut Cluster, copy: &Path) {
    cluster.kill(1);
    fs::remove_dir_all(cluster.dir(1)).expect("the directory exists");
    copy_folder(copy, cluster.dir(1));
}

/// Starts the first node and runs `meanwhile`, while a client tries to take the lock through that node.
fn start_under_competition(cluster: &mut Cluster, meanwhile: impl FnOnce(&mut Cluster)) {
    /// Ends the client also if the test fails.
    struct End<'a>(&'a AtomicBool);
    impl Drop for End<'_> {
        fn drop(&mut self) {
            self.0.store(true, Relaxed);
        }
    }

    let (address, is_over) = (cluster.redis(1), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _end = End(&is_over);
        scope.spawn(|| {
            while !is_over.load(Relaxed) {
                let reply = Redis::connect(address).and_then(|mut it| it.try_call(["SET", "lock", "second", "NX"]));
                assert_ne!(reply.ok(), Some(Reply::ok()), "the lock was granted twice");
                std::thread::sleep(std::time::Duration::from_millis(5));
            }
        });
        cluster.start_node(1);
        meanwhile(cluster);
    });
}

fn backups_in(dir: &Path) -> Vec<PathBuf> {
    let paths = dir.read_dir().expect("readable").map(|file| file.expect("readable").path());
    paths.filter(|path| path.extension().is_some_and(|it| it == "backup")).collect()
}

#[test]
fn a_copy_from_before_the_others_joined_grants_no_lock_and_rejoins() {
    for others in [2, 1] {
        let (mut cluster, copy) = grown(&vec![&[][..]; others]);
        roll_back(&mut cluster, &copy);
        start_under_competition(&mut cluster, |cluster| {
            cluster.wait_for_log(1, "its data directory is an old copy");
            cluster.wait_for_log(1, "peers restored the lost data");
            cluster.settled();
        });

        cluster.make_leader(1);
        let records = cluster.records_of(1);
        assert_eq!([&records["early"], &records["lock"]], ["kept", "first"]);
        assert_eq!(backups_in(cluster.dir(1)).len(), 1);
    }
}

#[test]
fn a_copy_that_has_led_while_the_others_were_down_saves_its_writes_and_rejoins() {
    let (mut cluster, copy) = grown(&[&[], &[]]);
    cluster.kill(2);
    cluster.kill(3);
    roll_back(&mut cluster, &copy);
    cluster.start_node(1);
    let mut redis = cluster.redis_client(1);
    (0..100).for_each(|_| assert_eq!(redis.call(["SET", "alone", "written"]), Reply::ok()));

    cluster.start_all();
    cluster.wait_for_log(1, "peers restored the lost data");
    cluster.settled();
    assert!(cluster.records_of(1).keys().eq(["early", "lock"]));

    let [backup] = &backups_in(cluster.dir(1))[..] else { panic!("the node has saved its data") };
    let (dir, address) = (cluster.folder().join("restored"), free_addresses(1)[0].to_string());
    let program = cluster.program();
    program.run(["backup", "restore", utf8(backup), "--data-dir", utf8(&dir), "--listen", &address]).ok();
    let _node = program.spawn(["start", "--data-dir", utf8(&dir), "--http", "off"]);
    assert_eq!(program.run(["-c", utf8(&dir.join("admin.toml")), "get", "alone"]).ok().text(), "written");
}

#[test]
fn a_copy_of_a_node_that_was_replaced_at_its_address_learns_that_from_a_caller() {
    let (mut cluster, copy) = grown(&[&[], &[]]);
    cluster.make_leader(2);
    cluster.kill(1);
    fs::remove_dir_all(cluster.dir(1)).expect("the directory exists");
    cluster.run(["member", "replace", "n1", "--out", utf8(cluster.dir(1))]).ok();
    cluster.start_node(1);
    cluster.caught_up();

    roll_back(&mut cluster, &copy);
    start_under_competition(&mut cluster, |cluster| assert_eq!(cluster.wait_for_end(1), Some(6)));
    assert!(cluster.log(1).contains("no longer a member"));
}

#[test]
fn a_copy_of_the_only_voter_does_not_lead_while_its_standby_knows_better() {
    let (mut cluster, copy) = grown(&[&["--standby"]]);
    roll_back(&mut cluster, &copy);
    start_under_competition(&mut cluster, |cluster| {
        cluster.wait_for_log(1, "its data directory is an old copy");
        wait_for("the promotion", || cluster.run(["standby", "promote", "--yes"]).code.filter(|code| *code == 0));
        cluster.wait_for_log(1, "serving nobody");
        cluster.run(["standby", "rejoin"]).ok();
        cluster.settled();
    });
    assert_eq!(cluster.records_of(1)["lock"], "first");
}

/// Only n2 has the lock, and all nodes are down. n1 has its old copy, and n3 has seen it with more.
fn with_a_copy_and_a_lagging_voter() -> Cluster {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let copy = cluster.folder().join("copy");
    cluster.kill(1);
    copy_folder(cluster.dir(1), &copy);
    cluster.start_node(1);
    cluster.make_leader(2);
    cluster.run(["put", "seen", "by all"]).ok();
    let seen = cluster.settled().commit();
    wait_for("n3 to record how far n1 is", || {
        let text = fs::read_to_string(cluster.dir(3).join("sightings")).ok()?;
        let index: u64 = text.lines().find_map(|line| line.strip_prefix("0 1 "))?.split(' ').next()?.parse().ok()?;
        (index >= seen).then_some(())
    });

    cluster.kill(3);
    cluster.run(["put", "lock", "first"]).ok();
    cluster.kill(2);
    roll_back(&mut cluster, &copy);
    cluster
}

#[test]
fn a_copy_and_a_lagging_voter_wait_for_the_node_with_the_last_write() {
    let mut cluster = with_a_copy_and_a_lagging_voter();
    cluster.start_node(3);
    start_under_competition(&mut cluster, |cluster| {
        cluster.wait_for_log(1, "n3 has seen this node with writes that it lacks now");
        assert_ne!(cluster.run(["put", "lock", "second", "--timeout", "9s"]).code, Some(0));
        cluster.run(["status"]).assert_exit(10).assert_stderr(["the data of n1 is an old copy", "start all voters"]);
        cluster.start_node(2);
        cluster.settled();
    });
    assert_eq!(cluster.records_of(1)["lock"], "first");
}

#[test]
fn an_operator_can_give_up_the_writes_that_a_copy_and_a_lagging_voter_lack() {
    let mut cluster = with_a_copy_and_a_lagging_voter();
    cluster.program().run(["recover", "apply", utf8(cluster.dir(1)), utf8(cluster.dir(3)), "--yes"]).ok();
    cluster.start_node(1);
    cluster.start_node(3);
    cluster.run(["put", "again", "written"]).ok();
    cluster.settled();
    assert!(cluster.records_of(1).keys().eq(["again", "seen"]));
}

/// The tables and the sightings of n2 are from before the write, as they are if it is killed right after that.
#[test]
fn a_write_that_an_unnoticed_copy_lacks_is_saved_before_it_is_replaced() {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    cluster.run(["put", "early", "kept"]).ok();
    cluster.settled();
    cluster.kill_all();
    let [copy, tables] = ["copy", "tables"].map(|name| cluster.folder().join(name));
    copy_folder(cluster.dir(1), &copy);
    copy_folder(&cluster.dir(2).join("tables"), &tables);

    // With the same term on both sides, the nodes might notice the fork, and n2 would keep its log.
    for value in ["in an earlier term", "in another one", "only on n2"] {
        cluster.kill_all();
        (1..=2).for_each(|n| cluster.start_node(n));
        cluster.run(["put", "job", value, "--timeout", "60s"]).ok();
    }
    cluster.kill(2);
    roll_back(&mut cluster, &copy);
    fs::remove_dir_all(cluster.dir(2).join("tables")).expect("the directory exists");
    copy_folder(&tables, &cluster.dir(2).join("tables"));
    fs::write(cluster.dir(2).join("sightings"), "0 0\n").expect("writable");

    [1, 3].into_iter().for_each(|n| cluster.start_node(n));
    cluster.run(["put", "stray", "written", "--timeout", "60s"]).ok();
    let mut client = cluster.redis_client(1);
    (0..100).for_each(|_| assert_eq!(client.call(["SET", "stray", "again"]), Reply::ok()));
    cluster.start_node(2);

    let has_write = |path: &PathBuf| fs::read_to_string(path).is_ok_and(|text| text.contains("only on n2"));
    let file = wait_for("the saved write", || {
        let paths = cluster.dir(2).join("replaced").read_dir().ok()?.map(|file| file.expect("readable").path());
        paths.filter(|path| path.extension().is_some()).find(has_write)
    });
    cluster.wait_for_log(2, utf8(&file));
}

#[test]
fn the_first_node_without_its_disk_creates_no_cluster_unless_it_has_always_been_alone() {
    let folder = temp_dir();
    let program = outboard_tests::Program::new(OUTBOARD, folder.path());
    let (dir, disk) = (folder.path().join("data"), folder.path().join("disk"));
    let addresses: Vec<String> = free_addresses(2).iter().map(ToString::to_string).collect();
    let start = || program.spawn(["start", "--data-dir", utf8(&dir), "--listen", &addresses[0], "--http", "off"]);
    let context = dir.join("admin.toml");
    let run = |line: &[&str]| program.run(["-c", utf8(&context)].iter().chain(line));
    let serve = || {
        let node = start();
        wait_for("the node to start", || node.stderr_text().contains("listens on").then_some(()));
        run(&["put", "k", "v"]).ok();
        node
    };

    // A developer begins again.
    drop(serve());
    fs::remove_dir_all(&dir).expect("the directory exists");
    let node = serve();

    let second = format!("n2={}", addresses[1]);
    run(&["member", "add", &second, "--learner", "--out", utf8(&folder.path().join("n2"))]).ok();
    let records = folder.path().join(".local/state/outboard/nodes");
    let record = wait_for("the record", || {
        let paths = records.read_dir().ok()?.map(|file| file.expect("readable").path());
        paths.into_iter().find(|path| path.extension().is_some_and(|it| it == "toml"))
    });
    drop(node);

    fs::rename(&dir, &disk).and_then(|()| fs::create_dir(&dir)).expect("writable");
    start().finish().assert_exit(6).assert_stderr(["OB6006", "mount the volume again", utf8(&record)]);
    fs::rename(&disk, &dir).expect("the refused node has left the directory empty");
    drop(serve());

    fs::remove_dir_all(&dir).and_then(|()| fs::remove_file(record)).expect("both exist");
    serve();
}
