//! The node n3 needs a snapshot. Small disks make a scale model: a node with 400 MiB keeps 25 MiB of
//! its log.

use crate::OUTBOARD;
use crate::disks::noise;
use crate::redis::acl::{boss, create_boss, log_in, ok};
use crate::redis::engine::run;
use crate::space::bytes_in;
use outboard_tests::{Cluster, Reply, SickDisks, Sickness, TEST_TIMEOUT, Tmpfs, utf8, wait_for, write_file};
use std::fs;
use std::ops::Range;
use std::os::unix::fs::{FileExt, symlink};
use std::path::PathBuf;
use std::time::{Duration, Instant};

const MIB: u64 = 1 << 20;
const DISK_MIB: u32 = 400;
const VALUES_PER_MIB: u64 = 4;

/// Three nodes on small disks, of which n1 leads. The nodes end before the disks are removed.
struct Model {
    cluster: Cluster,
    disks: Vec<Tmpfs>,
    /// Random text, from which the values are cut.
    text: Vec<u8>,
    /// Where the value of each key begins in the text.
    values: Vec<usize>,
}

impl Model {
    fn start(cluster: Cluster, third_mib: u32) -> Model {
        Model::create(cluster, third_mib).started()
    }

    fn create(mut cluster: Cluster, third_mib: u32) -> Model {
        let mut disks = Vec::new();
        for (n, mib) in (1..).zip([DISK_MIB, DISK_MIB, third_mib]) {
            let disk = Tmpfs::mount(&cluster.folder().join(format!("disk-{n}")), mib);
            cluster.move_dir(n, &disk.path().join("node"));
            disks.push(disk);
        }
        Model { cluster: cluster.with_redis(), disks, text: noise(1, MIB as usize), values: Vec::new() }
    }

    fn started(mut self) -> Model {
        self.cluster = self.cluster.started();
        self.cluster.make_leader(1);
        self
    }

    /// A cluster with this many MiB of data, which n3 has missed.
    fn without_third(cluster: Cluster, mib: u64) -> Model {
        let mut model = Model::start(cluster, DISK_MIB);
        model.write_without_third(0..mib);
        model
    }

    fn value(&self, key: usize) -> &[u8] {
        &self.text[self.values[key]..][..(MIB / VALUES_PER_MIB) as usize]
    }

    /// Gives new values to this range of the data, in MiB. No write may fail.
    fn write(&mut self, mib: Range<u64>) {
        let mut redis = self.cluster.redis_client(1);
        for key in (mib.start * VALUES_PER_MIB) as usize..(mib.end * VALUES_PER_MIB) as usize {
            self.values.resize(self.values.len().max(key + 1), 1_000 * key);
            self.values[key] += 1;
            assert_eq!(redis.call([b"SET", format!("k{key}").as_bytes(), self.value(key)]), Reply::ok());
        }
    }

    fn write_without_third(&mut self, mib: Range<u64>) {
        let applied = self.cluster.settled().commit();
        self.cluster.terminate(3);
        self.write(mib);
        self.wait_for_compaction([1, 2], applied + 5);
    }

    fn wait_for_compaction(&self, nodes: [usize; 2], index: u64) {
        wait_for("shorter logs", || {
            let status = self.cluster.try_status()?;
            let first = |n: usize| status.0["nodes"][n - 1]["status"]["log_first"].as_u64();
            nodes.into_iter().all(|n| first(n) > Some(index)).then_some(())
        });
    }

    /// Lets n3 run in short slices until it has this many MiB of a snapshot, and leaves it paused.
    fn pause_third_at(&self, mib: u64) {
        let (staging, began) = (self.cluster.dir(3).join("tables/2.new"), Instant::now());
        loop {
            self.cluster.freeze(3);
            if staging.exists() && bytes_in(&staging) >= mib * MIB {
                return;
            }
            assert!(began.elapsed() < TEST_TIMEOUT, "n3 does not receive a snapshot");
            self.cluster.thaw(3);
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Fills the disk of n3 with a file of another program.
    fn occupy(&self, mib: u64) -> PathBuf {
        let path = self.disks[2].path().join("other");
        write_file(&path, vec![1; (mib * MIB) as usize]);
        path
    }

    fn wait_for_warning(&self, text: &str) {
        wait_for(text, || {
            let status = self.cluster.run(["status"]);
            (status.code == Some(10) && status.stderr.contains(text)).then_some(())
        });
    }

    /// Asserts that n3 gets all data, with this many snapshots.
    fn assert_caught_up(&self, snapshots: usize) {
        self.cluster.settled();
        let sent = [1, 2].map(|n| self.cluster.log(n).matches("sending a snapshot").count());
        assert_eq!(sent[0] + sent[1], snapshots);
        self.assert_has_all_data();
    }

    /// Asserts that the last snapshot of n3 has come as `Files` or as `Records`.
    fn assert_form(&self, form: &str) {
        let log = self.cluster.log(3);
        let line = log.lines().rfind(|line| line.contains("receiving a snapshot")).expect("there was a snapshot");
        assert!(line.contains(&format!("form={form}")), "{line}");
    }

    fn assert_has_all_data(&self) {
        self.cluster.make_leader(3);
        let mut redis = self.cluster.redis_client(3);
        for key in 0..self.values.len() {
            assert!(redis.call(["GET", &format!("k{key}")]) == Reply::bulk(self.value(key)), "k{key} is wrong");
        }
    }
}

fn three() -> Cluster {
    Cluster::create(OUTBOARD, 3)
}

/// A model with 64 MiB of data that n3 has missed, in which the disk of node `n` can fall sick.
fn with_frail_disk(n: usize) -> (Model, SickDisks) {
    let mut cluster = three();
    let disks = SickDisks::create(cluster.folder());
    cluster.set_environment(n, disks.environment(n));
    (Model::without_third(cluster, 64), disks)
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_sender_with_a_slow_disk_leaves_the_snapshot_to_the_next_leader() {
    let (mut model, disks) = with_frail_disk(1);
    disks.sicken(1, Sickness::Slow(1_000), "r", "/tables/1/");
    model.cluster.start_node(3);
    model.cluster.wait_for_log(3, "receiving a snapshot");
    model.cluster.make_leader(2);
    model.cluster.wait_for_log(3, "caught up with the other nodes");
    disks.cure(1);
    model.cluster.settled();
    assert!(model.cluster.log(2).contains("the snapshot was sent"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_one_snapshot_outlasts_more_writes_than_a_log_keeps_a_crash_of_its_receiver_and_a_new_leader() {
    assert_outlasts_writes_a_crash_and_a_new_leader(three(), "Files");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_node_below_format_level_8_gets_records_which_outlast_the_same() {
    let mut cluster = three();
    cluster.set_environment(3, vec![("TEST_FORMAT_LEVEL".into(), "7".into())]);
    assert_outlasts_writes_a_crash_and_a_new_leader(cluster, "Records");
}

fn assert_outlasts_writes_a_crash_and_a_new_leader(cluster: Cluster, form: &str) {
    let mut model = Model::without_third(cluster, 100);
    model.cluster.start_node(3);
    model.pause_third_at(10);
    model.cluster.kill(3);
    model.write(0..20);
    model.cluster.start_node(3);
    model.pause_third_at(40);
    model.write(80..100);
    model.cluster.make_leader(2);
    model.cluster.thaw(3);
    model.assert_caught_up(1);
    assert!(model.cluster.log(3).contains("continues=true"));
    model.assert_form(form);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_sender_reports_its_damaged_files_and_the_receiver_gets_intact_ones() {
    let mut model = Model::without_third(three(), 64);
    for file in fs::read_dir(model.cluster.dir(1).join("tables/1/tree/tables")).expect("a directory").flatten() {
        let Ok(file) = fs::OpenOptions::new().write(true).open(file.path()) else { continue };
        if file.metadata().expect("the file is open").len() > MIB {
            file.write_all_at(b"damage", MIB / 2).expect("the file changes");
        }
    }
    model.cluster.start_node(3);
    model.cluster.wait_for_log(1, "the tables are damaged");
    model.cluster.wait_for_log(1, "peers restored the lost data");
    model.cluster.settled();
    model.assert_has_all_data();
    assert!(!model.cluster.log(3).contains("damaged"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_logs_are_compacted_while_the_receiver_of_a_snapshot_hangs() {
    let (mut model, disks) = with_frail_disk(3);
    let commit = model.cluster.status().commit();
    model.cluster.start_node(3);
    model.pause_third_at(1);
    disks.sicken(3, Sickness::Hung, "ws", "/tables/2.new/");
    model.cluster.thaw(3);
    model.write(0..40);
    model.wait_for_compaction([1, 2], commit + 20);
    model.wait_for_warning("MiB, no progress for");
    disks.cure(3);
    model.assert_caught_up(2);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_user_loses_its_rights_on_a_node_that_receives_a_snapshot() {
    let mut cluster = three();
    let disks = SickDisks::create(cluster.folder());
    cluster.set_environment(3, disks.environment(3));
    let mut model = Model::start(cluster, DISK_MIB);
    create_boss(&model.cluster);
    let mut boss = boss(&model.cluster, 1);
    ["gone", "narrower"].iter().for_each(|name| ok(&mut boss, &format!("ACL SETUSER {name} on >p ~* &* +@all")));
    model.write_without_third(0..64);
    model.cluster.start_node(3);
    model.pause_third_at(1);
    disks.sicken(3, Sickness::Hung, "ws", "/tables/2.new/");
    model.cluster.thaw(3);

    let lines = ["GET k", "SET k v", "PUBLISH news x", "DEL k0", "WATCH k"];
    let clients = ["gone", "narrower"].map(|name| {
        lines.map(|line| {
            let mut client = log_in(&model.cluster, 3, name, "p").expect("it is right");
            assert_eq!(run(&mut client, "GET k"), Reply::Nil);
            (line, client)
        })
    });
    assert_eq!(run(&mut boss, "ACL DELUSER gone"), Reply::Integer(1));
    ok(&mut boss, "ACL SETUSER narrower resetkeys ~own:* resetchannels");
    for (line, mut client) in clients.into_iter().flatten() {
        let reply = client.try_call(line.split(' '));
        assert!(reply.as_ref().map_or(true, |reply| reply.is_error_of("NOPERM")), "{line}: {reply:?}");
    }
    assert!(!model.cluster.log(3).contains("caught up with the other nodes"));
    disks.cure(3);
    model.cluster.settled();
    assert_eq!(["k", "k0"].map(|key| boss.call(["EXISTS", key])), [0, 1].map(Reply::Integer));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_another_node_sends_the_snapshot_if_its_sender_dies() {
    let mut model = Model::without_third(three(), 64);
    model.cluster.start_node(3);
    model.pause_third_at(1);
    model.cluster.kill(1);
    model.cluster.thaw(3);
    model.cluster.wait_for_log(3, "degraded: catching up: ");
    model.cluster.wait_for_log(3, "caught up with the other nodes");
    model.cluster.start_node(1);
    model.assert_caught_up(2);
}

/// For all that n2 knows, n1 has returned from an old copy, and only the tables of n2 have the first values.
#[test]
#[ignore = "needs outside programs"]
fn outside_a_node_saves_the_tables_that_too_few_voters_have_had_before_a_snapshot_replaces_them() {
    let mut model = Model::without_third(three(), 48);
    let applied = model.cluster.run(["status", "-o", "json"]).document()["nodes"][0]["status"]["commit"].as_u64();
    model.cluster.terminate(2);
    model.cluster.start_node(3);
    model.cluster.wait_for_log(3, "caught up with the other nodes");
    model.cluster.run(["put", "later", "1", "--timeout", "60s"]).ok();
    model.write(0..48);
    model.wait_for_compaction([1, 3], applied.expect("n1 has answered") + 10);

    // Otherwise n3 might still have a hash which shows that it has had the state of n2.
    model.cluster.terminate(3);
    model.cluster.start_node(3);

    let folder = model.cluster.dir(2).join("replaced");
    fs::create_dir_all(&folder).expect("writable");
    write_file(folder.join("unfinished-tables"), "left by a crash");
    let other = model.disks[1].path().join("other");
    let free = u64::from(DISK_MIB) * MIB - bytes_in(model.disks[1].path());
    write_file(&other, vec![1; (free - 30 * MIB) as usize]);
    model.cluster.start_node(2);
    model.cluster.wait_for_log(2, "MiB more must be free; this node stays behind");
    model.cluster.terminate(2);
    assert!(!model.cluster.log(2).contains("receiving a snapshot"));
    assert_eq!(folder.read_dir().expect("the folder exists").count(), 0);

    fs::remove_file(&other).expect("the file exists");
    model.cluster.start_node(2);
    model.cluster.settled();
    let mut files = folder.read_dir().expect("the folder exists").map(|file| file.expect("readable").path());
    let file = files.find(|path| path.extension().is_some_and(|it| it == "backup")).expect("the tables are saved");
    model.cluster.wait_for_log(2, utf8(&file));
    let backup = model.cluster.run(["backup", "verify", utf8(&file), "-o", "json"]).ok().document();
    assert!(backup["records"].as_u64() >= Some(24 * VALUES_PER_MIB), "{backup}");
    model.assert_has_all_data();
}

/// Starts n3 with its disk of 300 MiB filled to 70 %, where the snapshot fits only in place of its tables.
fn assert_replaced_in_place(mut model: Model) {
    let other = model.occupy(210_u64.saturating_sub(bytes_in(model.disks[2].path()) / MIB));
    model.cluster.start_node(3);
    let mut redis = model.cluster.redis_client(1);
    wait_for("the end of the catch-up", || {
        assert!(!redis.call(["APPEND", "growing", "x"]).is_error());
        model.cluster.log(3).contains("peers restored the lost data").then_some(())
    });
    // A node that has been full does not lead until it has a quarter more than its reserve.
    fs::remove_file(other).expect("the file exists");
    model.assert_caught_up(1);
    assert!(model.cluster.log(3).contains("the snapshot needs their room"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_node_whose_disk_is_70_percent_full_catches_up_while_the_others_serve() {
    let mut model = Model::start(three().with_default_disk_reserve(), 300);
    model.write(0..110);
    model.write_without_third(0..40);
    assert_replaced_in_place(model);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_damaged_tables_are_repaired_on_a_disk_that_is_70_percent_full() {
    let mut model = Model::start(three().with_default_disk_reserve(), 300);
    model.write(0..110);
    model.cluster.settled();
    model.cluster.terminate(3);
    for file in fs::read_dir(model.cluster.dir(3).join("tables/1/tree/tables")).expect("a directory").flatten() {
        let file = fs::OpenOptions::new().write(true).open(file.path()).expect("a file");
        file.metadata().and_then(|found| file.set_len(found.len().saturating_sub(1))).expect("the file shrinks");
    }
    assert_replaced_in_place(model);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_log_and_the_tables_adapt_to_disks_of_their_own() {
    let mut model = Model::create(three().with_default_disk_reserve(), DISK_MIB);
    model.disks.insert(2, Tmpfs::mount(&model.cluster.folder().join("disk-tables"), 300));
    model.disks.push(Tmpfs::mount(&model.cluster.folder().join("disk-log"), 60));
    for (disk, name) in [(2, "tables"), (4, "log")] {
        let target = model.disks[disk].path().join(name);
        fs::create_dir(&target).and_then(|()| symlink(target, model.cluster.dir(3).join(name))).expect("a new link");
    }
    let mut model = model.started();
    model.write(0..110);
    model.write_without_third(0..40);
    assert_replaced_in_place(model);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_node_without_room_says_how_much_it_needs_and_catches_up_when_it_has_that() {
    let mut model = Model::without_third(three(), 64);
    let occupied = u64::from(DISK_MIB) - 50 - bytes_in(model.cluster.dir(3)) / MIB;
    let other = model.occupy(occupied);
    model.cluster.start_node(3);
    model.wait_for_warning("more free space");
    assert_eq!(model.cluster.redis_client(1).call(["SET", "new", "1"]), Reply::ok());
    let missing = wait_for("the size", || model.cluster.status().0["nodes"][2]["catch_up"]["missing_bytes"].as_u64());
    let file = fs::OpenOptions::new().write(true).open(other).expect("the file exists");
    file.set_len(occupied * MIB - missing - 2 * MIB).expect("the file shrinks");
    model.cluster.wait_for_log(3, "installed a snapshot");
    file.set_len(0).expect("the file shrinks");
    model.assert_caught_up(1);
    model.assert_form("Records");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_snapshot_is_given_up_before_it_fills_the_disk() {
    let mut model = Model::without_third(three(), 100);
    model.cluster.start_node(3);
    model.pause_third_at(1);
    let other = model.occupy(u64::from(DISK_MIB) - 40 - bytes_in(model.cluster.dir(3)) / MIB);
    model.cluster.thaw(3);
    model.wait_for_warning("more free space");
    wait_for("the space of the snapshot", || (!model.cluster.dir(3).join("tables/2.new").exists()).then_some(()));
    fs::remove_file(other).expect("the file exists");
    model.assert_caught_up(2);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_node_with_the_format_level_of_the_last_release_gets_chunks() {
    let mut cluster = three();
    cluster.set_environment(3, vec![("TEST_FORMAT_LEVEL".into(), "5".into())]);
    let mut model = Model::without_third(cluster, 40);
    model.cluster.start_node(3);
    model.assert_caught_up(1);
}

#[test]
#[ignore = "needs the program of a release in RELEASED_PROGRAM"]
fn snapshots_go_to_and_come_from_a_release_manually() {
    let released = std::env::var("RELEASED_PROGRAM").expect("RELEASED_PROGRAM is set");
    for old in [&[3][..], &[1, 2], &[2]] {
        let cluster = three();
        let engine = cluster.engine_file("released", &crate::releases::built_kv_basic("7c4f287"));
        let mut cluster = cluster.with_engine(&engine);
        old.iter().for_each(|n| cluster.set_program(*n, &released));
        let mut model = Model::without_third(cluster, 40);
        model.cluster.start_node(3);
        if old == [2] {
            // With n2, the cluster stays at the format level of the release. That release has to
            // open the tables that have arrived as files.
            model.cluster.settled();
            model.assert_form("Files");
            model.cluster.terminate(3);
            model.cluster.set_program(3, &released);
            model.cluster.start_node(3);
        }
        model.assert_caught_up(1);
    }
}
