//! Disk space is bounded across restarts, and deleted data gives its space back.
#![allow(clippy::print_stdout, reason = "the tests print the memory that they measure")]

mod documents;

use crate::OUTBOARD;
use crate::disks::{fill, noise};
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Redis, Reply, Tmpfs, command, files_below, resident_kib, wait_for};
use std::io::Write;
use std::path::Path;

const MIB: u64 = 1 << 20;

/// Starts a single node on a disk of this size.
fn on_small_disk(megabytes: u32) -> (Cluster, Tmpfs) {
    start_on_small_disk(Cluster::create(OUTBOARD, 1), megabytes)
}

/// The same for a cluster of one node that has not started yet.
pub(crate) fn start_on_small_disk(cluster: Cluster, megabytes: u32) -> (Cluster, Tmpfs) {
    let mut cluster = cluster.with_redis().with_default_disk_reserve();
    let disk = Tmpfs::mount(&cluster.folder().join("disk"), megabytes);
    cluster.move_dir(1, &disk.path().join("n1"));
    cluster.start_all();
    cluster.leader();
    (cluster, disk)
}

/// Returns the size of all files in a directory.
pub(crate) fn bytes_in(folder: &Path) -> u64 {
    files_below(folder).iter().flat_map(|file| file.metadata()).map(|file| file.len()).sum()
}

fn restart(cluster: &mut Cluster, kills: bool) {
    if kills {
        cluster.kill(1);
    } else {
        assert_eq!(cluster.terminate(1), Some(0), "{}", cluster.log(1));
    }
    cluster.start_all();
    cluster.leader();
}

/// Sends a command for each of the keys that [`fill`] writes, many at a time.
fn for_keys(redis: &mut Redis, name: &str, keys: impl Iterator<Item = usize>, rest: &[&[u8]]) {
    for keys in keys.collect::<Vec<_>>().chunks(100) {
        for key in keys {
            let request = command([&[name.as_bytes(), format!("k{key}").as_bytes()][..], rest].concat());
            redis.send(&request).expect("the node is running");
        }
        for _ in keys {
            let reply = redis.reply().expect("the node is running");
            assert!(!reply.is_error(), "{reply:?}");
        }
    }
}

fn await_writes(cluster: &Cluster) {
    let mut redis = cluster.redis_client(1);
    wait_for("a successful write", || (redis.call([&b"SET"[..], b"new", &[1; 60_000]]) == Reply::ok()).then_some(()));
}

/// Takes all free space of a disk.
fn take_the_rest(disk: &Tmpfs) {
    let mut file = std::fs::File::create(disk.path().join("other-file")).expect("the file can be created");
    while file.write_all(&[1; 64 << 10]).is_ok() {}
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_log_keeps_its_bound_although_no_run_of_the_node_writes_that_much() {
    // On this disk, a node keeps 8 MiB of log in segments of 2 MiB, and up to four spare segments.
    let (mut cluster, _disk) = on_small_disk(128);
    for run in 0..8 {
        for_keys(&mut cluster.redis_client(1), "SET", std::iter::repeat_n(0, 50), &[&noise(run, 100_000)]);
        restart(&mut cluster, run % 2 == 1);
    }
    wait_for("the log to shrink", || (bytes_in(&cluster.dir(1).join("log")) <= 22 * MIB).then_some(()));
    assert_eq!(cluster.redis_client(1).call(["GET", "k0"]), Reply::bulk(noise(7, 100_000)));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_full_disk_accepts_writes_after_everything_was_deleted_and_the_node_has_restarted() {
    for (kills, is_crowded) in [(false, false), (true, false), (false, true), (true, true)] {
        let (mut cluster, disk) = on_small_disk(260);
        let written = fill(&mut cluster.redis_client(1), 60_000);
        if is_crowded {
            take_the_rest(&disk);
        }
        for_keys(&mut cluster.redis_client(1), "DEL", 0..written, &[]);
        restart(&mut cluster, kills);
        await_writes(&cluster);
        wait_for("the tables to shrink", || (bytes_in(&cluster.dir(1).join("tables")) <= 2 * MIB).then_some(()));
    }
}

/// What is left does not fit the ballast, so the tables must shrink a few files at a time.
#[test]
#[ignore = "needs outside programs"]
fn outside_tables_shrink_without_a_restart_although_another_file_has_taken_all_free_space() {
    let (cluster, disk) = on_small_disk(260);
    let mut redis = cluster.redis_client(1);
    let written = fill(&mut redis, 60_000);
    take_the_rest(&disk);
    for_keys(&mut redis, "DEL", (0..written).filter(|key| key % 3 != 0), &[]);
    let left = written as u64 * 60_000 * 2 / 5;
    wait_for("the tables to shrink", || (bytes_in(&cluster.dir(1).join("tables")) <= left).then_some(()));
    wait_for("the ballast file", || cluster.dir(1).join("ballast").exists().then_some(()));
    for key in (0..written).step_by(3) {
        assert!(redis.call(["GET", &format!("k{key}")]) == Reply::bulk(noise(key as u64, 60_000)), "k{key} is lost");
    }
}

#[test]
fn an_idle_node_frees_the_space_of_expired_keys_and_of_the_tables_of_an_earlier_engine() {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let tables = cluster.dir(1).join("tables");
    for_keys(&mut cluster.redis_client(1), "SET", 0..400, &[&noise(0, 20_000)]);
    // A clean stop writes everything to the files.
    restart(&mut cluster, false);
    let full = bytes_in(&tables);
    assert!(full >= 400 * 20_000);
    for_keys(&mut cluster.redis_client(1), "PEXPIRE", 200..400, &[b"100"]);
    wait_for("the space of the expired keys", || (bytes_in(&tables) <= full * 3 / 5).then_some(()));

    let file = cluster.engine_file("chaos-2", outboard_test_engines::CHAOS_2);
    cluster.run(["engine", "upgrade", &file, "--trial", "0s", "--allow-removed", "PEXPIRE"]).ok();
    restart(&mut cluster, false);
    assert!(bytes_in(&tables) >= full * 9 / 10, "the tables of both engines are on disk");
    cluster.run(["engine", "finalize"]).ok();
    wait_for("the space of the old tables", || (bytes_in(&tables) <= full * 3 / 5).then_some(()));
    assert_eq!(cluster.run(["call", "DBSIZE"]).ok().text(), "200");
}

fn document(key: u64) -> String {
    let mut random = Random::of(key, "document");
    documents::value(|bound| random.below(bound))
}

fn set_documents(redis: &mut Redis, keys: std::ops::Range<u64>) {
    for keys in keys.collect::<Vec<_>>().chunks(200) {
        let pairs = keys.iter().flat_map(|key| [documents::key(*key), document(*key)]);
        assert_eq!(redis.call(["MSET".to_owned()].into_iter().chain(pairs)), Reply::ok());
    }
}

#[test]
fn json_takes_half_its_size_and_flushdb_frees_that_even_if_the_node_is_killed() {
    const KEYS: u64 = 20_000;
    let mut cluster = Cluster::create(OUTBOARD, 1).with_engine("redis").with_redis().started();
    let tables = cluster.dir(1).join("tables");
    let in_other_database = |cluster: &Cluster, words: &[&str]| {
        let mut redis = cluster.redis_client(1);
        assert_eq!(redis.call(["SELECT", "1"]), Reply::ok());
        redis.call(words)
    };
    assert_eq!(in_other_database(&cluster, &["SET", "other", "kept"]), Reply::ok());
    for kills in [false, true] {
        set_documents(&mut cluster.redis_client(1), 0..KEYS);
        restart(&mut cluster, false);
        let half = KEYS * documents::VALUE_BYTES as u64 / 2;
        wait_for("compressed tables", || (half / 2..half).contains(&bytes_in(&tables)).then_some(()));
        assert_eq!(cluster.redis_client(1).call(["FLUSHDB"]), Reply::ok());
        set_documents(&mut cluster.redis_client(1), 0..1);
        if kills {
            restart(&mut cluster, true);
        }
        wait_for("the space of the database", || (bytes_in(&tables) <= half / 20).then_some(()));
        restart(&mut cluster, true);
        assert_eq!(cluster.redis_client(1).call(["DBSIZE"]), Reply::Integer(1));
        assert_eq!(cluster.redis_client(1).call(["GET", &documents::key(0)]), Reply::bulk(document(0)));
        assert_eq!(in_other_database(&cluster, &["GET", "other"]), Reply::bulk("kept"));
    }
}

/// Writes values of 16 MiB of zeros, reads them, and checks the peak of the node's memory.
/// They are digits, because the engine does not store a run of zero bytes.
fn write_zeros(cluster: &Cluster, keys: std::ops::Range<u64>, budget: u64) {
    let (mut redis, zeros) = (cluster.redis_client(1), vec![b'0'; 16 << 20]);
    for key in keys.clone() {
        assert_eq!(redis.call([b"SET", documents::key(key).as_bytes(), &zeros]), Reply::ok());
    }
    for key in keys.step_by(8) {
        assert!(redis.call(["GET", &documents::key(key)]) == Reply::bulk(zeros.clone()));
    }
    assert!(!redis.call(["SCAN", "0", "COUNT", "4"]).is_error());
    let peak = resident_kib(cluster.pid(1), "VmHWM") << 10;
    println!("{} MiB of memory at the peak", peak / MIB);
    assert!(peak < budget, "the node has used {} MiB", peak / MIB);
}

/// After compression, all these values would fit into one file.
#[test]
fn the_memory_budget_holds_with_large_values_of_zeros() {
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("redis").with_redis();
    let cluster = cluster.with_arguments(["--memory", "512MiB"]).started();
    cluster.leader();
    write_zeros(&cluster, 0..40, 512 * MIB);
    assert!(bytes_in(&cluster.dir(1).join("tables")) < 64 * MIB);
}

/// The second node never runs the new program, so the format level stays.
#[test]
#[ignore = "needs RELEASED_PROGRAM, the path of the last release"]
fn the_last_release_reads_and_merges_compressed_tables_manually() {
    let released = std::env::var("RELEASED_PROGRAM").expect("RELEASED_PROGRAM is the path of a released program");
    let cluster = Cluster::create(&released, 2).with_engine("redis").with_redis();
    let mut cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
    cluster.leader();
    for (round, program) in (0..).zip([OUTBOARD, &released, OUTBOARD]) {
        cluster.kill(1);
        cluster.set_program(1, program);
        cluster.start_node(1);
        cluster.make_leader(1);
        let mut redis = cluster.redis_client(1);
        set_documents(&mut redis, round * 60_000..(round + 1) * 60_000);
        let first = (round + 1) << 32;
        write_zeros(&cluster, first..first + if round == 0 { 50 } else { 10 }, 1_024 * MIB);
        for key in (0..(round + 1) * 60_000).step_by(97) {
            assert_eq!(redis.call(["GET", &documents::key(key)]), Reply::bulk(document(key)));
        }
        cluster.settled();
        assert!(!cluster.log(1).contains("damaged"), "{}", cluster.log(1));
        println!("{program}: {} MiB of tables", bytes_in(&cluster.dir(1).join("tables")) / MIB);
    }
}
