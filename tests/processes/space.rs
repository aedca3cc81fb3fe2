//! Disk space is bounded across restarts, and deleted data gives its space back.

use crate::OUTBOARD;
use crate::disks::{fill, noise};
use outboard_tests::{Cluster, Redis, Reply, Tmpfs, command, wait_for};
use std::io::Write;
use std::path::Path;

const MIB: u64 = 1 << 20;

/// Starts a single node on a disk of this size.
fn on_small_disk(megabytes: u32) -> (Cluster, Tmpfs) {
    let mut cluster = Cluster::create(OUTBOARD, 1).with_redis().with_default_disk_reserve();
    let disk = Tmpfs::mount(&cluster.folder().join("disk"), megabytes);
    cluster.move_dir(1, &disk.path().join("n1"));
    cluster.start_all();
    cluster.leader();
    (cluster, disk)
}

/// Returns the size of all files in a directory.
pub(crate) fn bytes_in(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let size = |path: &Path| if path.is_dir() { bytes_in(path) } else { path.metadata().map_or(0, |file| file.len()) };
    entries.map(|entry| size(&entry.path())).sum()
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
