//! What `status` says about archives in directories, and how they heal. `objects/seeded/health.rs` does
//! the same with random faults of an object store.

use super::{Archive, number, path_in, present};
use crate::OUTBOARD;
use crate::audit::expect;
use outboard_tests::{Cluster, CommandResult, Reply, Running, Tmpfs, utf8, wait_for, write_file};
use serde_json::json;
use std::fs;

/// The shortest lag, with which a writer checks its archive about once a second.
pub(crate) const QUICK: (&str, &str) = ("OUTBOARD_BACKUP_MAX_LAG", "5s");

/// Waits until `status` has this exit code, and shows all of these texts.
pub(crate) fn wait_for_status(cluster: &Cluster, code: i32, texts: &[&str]) -> CommandResult {
    wait_for(&format!("exit code {code} of status with {texts:?}"), || {
        let status = cluster.run(["status"]);
        (status.code == Some(code) && texts.iter().all(|text| status.text().contains(text))).then_some(status)
    })
}

fn follow(cluster: &Cluster, archive: &Archive, flags: &[&str]) -> Running {
    let line = ["-c", &archive.context, "backup", "follow", &archive.dir];
    let follower = cluster.program().with_variables(&[QUICK]).spawn(line.iter().chain(flags));
    archive.wait_for(cluster, cluster.status().commit());
    wait_for_status(cluster, 0, &[]);
    follower
}

fn assert_restores(cluster: &Cluster, archive: &Archive) {
    let (index, content) = present(cluster);
    archive.wait_for(cluster, index);
    assert_eq!(archive.content_at(cluster, &index.to_string()), content);
}

#[test]
#[ignore = "slow"]
fn slow_one_dead_follower_of_two_degrades_the_cluster_until_it_returns_or_is_forgotten() {
    let mut cluster = Cluster::start_with(OUTBOARD, 1, "kv-basic");
    let live = Archive::new(&cluster);
    let dead = Archive { dir: path_in(&cluster, "second"), ..live.clone() };
    let _follower = follow(&cluster, &live, &[]);
    let finding = format!("archive {}  can restore only until 2", dead.dir);
    for _ in 0..2 {
        drop(follow(&cluster, &dead, &[]));
        wait_for_status(&cluster, 10, &["degraded", &finding, "its writer client-1 has stopped"]);
    }
    let verified =
        wait_for("verify to fail", || Some(dead.run(&cluster, "verify", &[])).filter(|it| it.code != Some(0)));
    verified.assert_exit(10).assert_stderr([dead.dir.as_str(), "can restore only until", "--allow-stale"]);
    dead.run(&cluster, "verify", &["--allow-stale"]).ok();
    cluster.run(["backup", "base", &dead.dir]).assert_exit(10).assert_stderr(["has stopped"]);

    cluster.crash_and_restart_all();
    // The node lists the archive once it has applied its log again.
    wait_for_status(&cluster, 10, &[&finding]);
    cluster.run(["backup", "forget", &dead.dir, "--dry-run"]).ok();
    cluster.program().run(["-c", &live.context, "backup", "forget", &dead.dir]).assert_exit(6);
    wait_for_status(&cluster, 10, &[&finding]);
    cluster.run(["backup", "forget", &format!("{}/", dead.dir)]).ok();
    expect(&cluster, "client admin: backup forget *: ok");
    wait_for_status(&cluster, 0, &[]);
    cluster.run(["backup", "forget", &dead.dir]).assert_exit(2).assert_stderr(["backup list"]);
}

#[test]
#[ignore = "slow"]
fn slow_a_lost_segment_is_copied_again_and_an_emptied_archive_gets_a_new_base() {
    let cluster = Cluster::start_with(OUTBOARD, 1, "kv-basic");
    let archive = Archive::new(&cluster);
    let follower = follow(&cluster, &archive, &[]);
    for number in 0..3 {
        cluster.run(["put", &number.to_string(), "v"]).ok();
        archive.wait_for(&cluster, present(&cluster).0);
    }
    let newest_segment = || archive.files(".log").pop().expect("a segment");
    fs::remove_file(newest_segment()).expect("deleted");
    wait_for_status(&cluster, 0, &["has recovered from a loss", "are missing"]);
    write_file(newest_segment(), "something else");
    wait_for_status(&cluster, 0, &["has recovered from a loss", ".log is damaged"]);
    assert_restores(&cluster, &archive);
    assert!(archive.files(".base").len() == 1 && follower.stdout_text().contains("repaired"));

    fs::rename(&archive.dir, path_in(&cluster, "gone")).expect("moved");
    wait_for_status(&cluster, 0, &["has recovered from a loss", "missing"]);
    assert_restores(&cluster, &archive);
    drop(follower);
    fs::remove_dir_all(&archive.dir).expect("deleted");
    let _follower = follow(&cluster, &archive, &[]);
    wait_for_status(&cluster, 0, &["it was empty when its writer started"]);
}

/// On this disk, a node keeps 16 MiB of log in any case, and about 50 MiB more for an archive.
#[test]
#[ignore = "needs outside programs"]
fn outside_the_log_stays_for_an_absent_follower_up_to_a_share_of_the_disk_and_a_gap_is_reported() {
    let mut cluster = Cluster::create(OUTBOARD, 1).with_engine("kv-basic").with_redis();
    let disk = Tmpfs::mount(&cluster.folder().join("disk"), 256);
    cluster.move_dir(1, &disk.path().join("n1"));
    let mut cluster = cluster.with_arguments(["--disk-reserve", "16MiB"]).started();
    let archive = Archive::new(&cluster);
    let write = |cluster: &Cluster, mebibytes: usize| {
        let mut client = cluster.redis_client(1);
        for _ in 0..4 * mebibytes {
            assert_eq!(client.call(["SET", "key", &"x".repeat(256 << 10)]), Reply::ok());
        }
    };
    drop(follow(&cluster, &archive, &[]));
    write(&cluster, 40);
    cluster.crash_and_restart_all();
    // A node compacts nothing in its first five seconds.
    wait_for("the node to compact", || {
        (cluster.status().0["nodes"][0]["status"]["uptime_ms"].as_u64()? > 7_000).then_some(())
    });
    let follower = follow(&cluster, &archive, &[]);
    assert_eq!(archive.wait_for(&cluster, present(&cluster).0)["flaws"], json!([]));

    drop(follower);
    write(&cluster, 100);
    wait_for_status(&cluster, 10, &["the log is no longer kept for it"]);
    let _follower = follow(&cluster, &archive, &[]);
    wait_for_status(&cluster, 0, &["has a gap"]);
    assert_restores(&cluster, &archive);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_retention_frees_a_full_disk() {
    let cluster = Cluster::start_with(OUTBOARD, 1, "kv-basic");
    let disk = Tmpfs::mount(&cluster.folder().join("disk"), 8);
    let archive = Archive { dir: utf8(&disk.path().join("archive")).to_owned(), ..Archive::new(&cluster) };
    let mut follower = follow(&cluster, &archive, &["--keep", "8s", "--base-every", "1h"]);
    let oldest = archive.files(".base").remove(0);
    let taken = cluster.run(["backup", "base", "-o", "json"]).ok().document();
    assert!(archive.files(".base").len() == 2 && number(&taken["archives"][0]["base"]) > 0);
    fs::write(disk.path().join("filler"), vec![0; 8 << 20]).expect_err("the disk is full");
    let status = wait_for_status(&cluster, 10, &["No space left"]);
    let newest = archive.files(".log").pop();
    wait_for("more entries", || (!oldest.exists() && archive.files(".log").pop() > newest).then_some(()));
    assert!(follower.is_running(), "{status}");
}
