//! Damaged tables: a snapshot replaces them if there is another voter, and they are kept until then.

use super::reply;
use crate::harness::TestCluster;
use outboard_node::{HaltKind, LogOptions, StartError};
use outboard_tests::{temp_dir, write_file};
use outboard_wire::access::{NodeRole, TokenPurpose};
use outboard_wire::client::Response;
use outboard_wire::status::DivergenceStage;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Checks of the files without long pauses.
fn scrubbing() -> LogOptions {
    LogOptions { scrub_pause: Duration::from_millis(20), ..LogOptions::default() }
}

/// Sets `k` twice, and restarts this node after each time, so that two of its files have a value.
async fn overwrite(cluster: &mut TestCluster, number: u64) {
    for value in ["overwritten", "the newest"] {
        assert_eq!(cluster.ask(number, &["SET", "k", value]).await, reply("+OK\r\n"));
        cluster.assert_equal_states().await;
        cluster.stop(number);
        cluster.restart(number).await;
    }
}

/// The directory of `lsm-tree` in a data directory.
fn tree(dir: &Path) -> PathBuf {
    let mut databases = fs::read_dir(dir.join("tables")).expect("there are tables");
    databases.next().expect("there is a database").expect("readable").path().join("tree")
}

/// Flips a bit of the newest value of `k`. Returns the file and its damaged content.
fn flip_newest_value(dir: &Path) -> (PathBuf, Vec<u8>) {
    let files = fs::read_dir(tree(dir).join("tables")).expect("there are files");
    let damaged = files.map(|file| file.expect("readable").path()).find_map(|path| {
        let mut bytes = fs::read(&path).ok()?;
        let position = bytes.windows(10).position(|window| window == b"the newest")?;
        bytes[position] ^= 1;
        Some((path, bytes))
    });
    let (path, bytes) = damaged.expect("a file has the value");
    write_file(&path, &bytes);
    (path, bytes)
}

/// Waits until this node has the data again, and has deleted the damaged tables.
async fn until_repaired(cluster: &mut TestCluster, number: u64) {
    cluster.until(number, "repaired", |status| !status.suspended && status.damage.is_none()).await;
    cluster.until_gone(&cluster.dir(number).join("damaged")).await;
    cluster.assert_equal_states().await;
    assert_eq!(cluster.ask_stale(number, &["GET", "k"]).await, reply("$10\r\nthe newest\r\n"));
}

#[tokio::test]
#[ignore = "slow"]
async fn damaged_tables_are_kept_until_a_snapshot_has_replaced_them() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    overwrite(&mut cluster, 3).await;
    [3, 2, 1].into_iter().for_each(|number| cluster.stop(number));
    let dir = cluster.dir(3).to_owned();
    let (file, bytes) = flip_newest_value(&dir);
    let aside = dir.join("damaged/tables-1").join(file.strip_prefix(dir.join("tables")).expect("a file of the tables"));
    for _start in 0..2 {
        cluster.restart(3).await;
        let status = cluster.status(3).await;
        let is_named = status.damage.as_ref().is_some_and(|what| what.contains(file.to_str().expect("text")));
        assert!(status.suspended && is_named, "{status:?}");
        cluster.kill(3);
        assert!(fs::read(&aside).is_ok_and(|kept| kept == bytes), "no other node has confirmed that it has the data");
    }
    for number in 1..=3 {
        cluster.restart(number).await;
    }
    until_repaired(&mut cluster, 3).await;
    // The node votes again.
    cluster.kill(1);
    assert_eq!(cluster.ask(3, &["GET", "nothing"]).await, reply("_\r\n"));
    assert_eq!(cluster.ask(3, &["SET", "after", "1"]).await, reply("+OK\r\n"));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_leader_finds_damage_that_no_read_needs_and_replaces_its_tables_without_ending() {
    let mut cluster = TestCluster::start_with_log(3, outboard_embedded::KV, scrubbing()).await;
    overwrite(&mut cluster, 1).await;
    assert!(matches!(cluster.transfer(2, 1).await, Response::Transferred { to: 1, .. }));
    let last = cluster.status(1).await.log_last;
    let (file, _) = flip_newest_value(cluster.dir(1));
    cluster.until(1, "restored from a snapshot", |status| status.log_first > last).await;
    until_repaired(&mut cluster, 1).await;
    assert!(!file.exists() && !cluster.node(1).has_ended());
}

/// Neither `node.toml` nor the log of this node lists another one.
#[tokio::test]
#[ignore = "slow"]
async fn the_first_node_of_a_grown_cluster_replaces_damaged_or_missing_tables() {
    let mut cluster = TestCluster::start(1, outboard_embedded::KV).await;
    let token = cluster.token(TokenPurpose::Node(NodeRole::Voter), 2).await;
    for number in 2..=3 {
        assert_eq!(cluster.join(1, &token).await.expect("let in"), number);
    }
    cluster.until_voters(&[1, 2, 3]).await;
    overwrite(&mut cluster, 1).await;
    let damages: [fn(&Path); 2] = [
        |dir| fs::remove_file(tree(dir).join("current")).expect("it was there"),
        |dir| fs::remove_dir_all(dir.join("tables")).expect("it was there"),
    ];
    for damage in damages {
        cluster.stop(1);
        cluster.compact_log(1);
        damage(cluster.dir(1));
        cluster.restart(1).await;
        until_repaired(&mut cluster, 1).await;
    }
}

#[tokio::test]
async fn the_only_voter_halts_at_damage_and_keeps_its_tables_where_they_are() {
    let mut cluster = TestCluster::start_with_log(1, outboard_embedded::KV, scrubbing()).await;
    overwrite(&mut cluster, 1).await;
    let (file, bytes) = flip_newest_value(cluster.dir(1));
    let halt = cluster.until_ended(1).await;
    assert!(halt.kind == HaltKind::DamagedTables && halt.reason.contains("no other voter"), "{halt}");
    let refused = cluster.try_restart(1).expect_err("the tables are damaged");
    assert!(matches!(&refused, StartError::DamagedTables(text) if text.contains("a start rebuilds it")), "{refused}");
    assert!(fs::read(&file).is_ok_and(|kept| kept == bytes) && !cluster.dir(1).join("damaged").exists());
    // The advice of the error works.
    cluster.lose_tables(1);
    cluster.restart(1).await;
    assert_eq!(cluster.ask(1, &["GET", "k"]).await, reply("$10\r\nthe newest\r\n"));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_record_with_a_valid_checksum_and_a_wrong_value_is_repaired_although_no_command_reads_it() {
    let comparing = LogOptions { compare_pause: Duration::from_millis(200), ..LogOptions::default() };
    let mut cluster = TestCluster::start_with_log(3, outboard_embedded::KV, comparing).await;
    overwrite(&mut cluster, 2).await;
    cluster.stop(2);
    cluster.corrupt(2, "k", "wrong");
    cluster.restart(2).await;
    let is_restored = |stage| stage == Some(DivergenceStage::Restored);
    cluster.until(2, "restored", |status| is_restored(status.diverged.as_ref().map(|found| found.stage))).await;
    assert_eq!(cluster.ask_stale(2, &["GET", "k"]).await, reply("$10\r\nthe newest\r\n"));
    for number in [1, 3] {
        assert_eq!(cluster.status(number).await.diverged, None);
    }
}

/// Repairs damaged tables and then diverged ones of a node whose tables `relocate` has put in `disk`.
async fn repair_on_another_disk<T>(relocate: impl FnOnce(&Path) -> (PathBuf, T)) {
    let comparing = LogOptions { compare_pause: Duration::from_millis(200), ..LogOptions::default() };
    let mut cluster = TestCluster::start_with_log(3, outboard_embedded::KV, comparing).await;
    overwrite(&mut cluster, 2).await;
    cluster.stop(2);
    flip_newest_value(cluster.dir(2));
    let (disk, _mount) = relocate(&cluster.dir(2).join("tables"));
    fs::create_dir(disk.join("lost+found")).expect("writable");
    let assert_one_database = || {
        let mut names =
            Vec::from_iter(fs::read_dir(&disk).expect("it stays").map(|it| it.expect("listed").file_name()));
        names.retain(|name| name != "lost+found");
        assert!(matches!(&names[..], [name] if disk.join(name).join("tree").exists()), "{names:?}");
    };
    cluster.restart(2).await;
    until_repaired(&mut cluster, 2).await;
    cluster.stop(2);
    assert_one_database();

    cluster.corrupt(2, "k", "wrong");
    cluster.restart(2).await;
    let is_restored = |stage| stage == Some(DivergenceStage::Restored);
    cluster.until(2, "restored", |status| is_restored(status.diverged.as_ref().map(|found| found.stage))).await;
    until_repaired(&mut cluster, 2).await;
    cluster.stop(2);
    assert_one_database();
    assert_eq!(cluster.dir(2).join("tables").canonicalize().ok(), disk.canonicalize().ok());
}

#[tokio::test]
#[ignore = "slow"]
async fn tables_that_are_a_link_stay_one_through_repairs() {
    repair_on_another_disk(|tables| {
        let folder = temp_dir();
        let disk = folder.path().join("tables");
        fs::rename(tables, &disk).and_then(|()| std::os::unix::fs::symlink(&disk, tables)).expect("linked");
        (disk, folder)
    })
    .await;
}

#[tokio::test]
#[ignore = "needs outside programs"]
async fn outside_tables_that_are_a_mount_point_stay_one_through_repairs() {
    repair_on_another_disk(|tables| {
        let before = tables.parent().and_then(Path::parent).expect("a directory above").join("before");
        fs::rename(tables, &before).expect("moved");
        let mount = outboard_tests::Tmpfs::mount(tables, 64);
        let copied = std::process::Command::new("cp").arg("-a").arg(before.join(".")).arg(tables).status();
        assert!(copied.is_ok_and(|status| status.success()));
        (tables.to_owned(), mount)
    })
    .await;
}
