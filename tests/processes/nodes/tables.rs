//! Damaged and diverged tables. A snapshot replaces them if there is another voter, without a
//! restart of the process. Damaged tables are kept until then.

use super::{create_token, join, node_status, wait_for_node, wait_for_voters, with_one_key};
use outboard_store::{Batch, DiskStore, Store};
use outboard_tests::{Cluster, Tmpfs, files_below, temp_dir, utf8, wait_for};
use outboard_wire::status::{DivergenceStage, NodeStatus};
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

const OLD_VALUE: &str = "overwritten";
const NEW_VALUE: &str = "the newest";

/// Sets `k` twice, and restarts a node after each time, so that two of its files have a value.
fn overwrite(cluster: &mut Cluster, n: usize) {
    for value in [OLD_VALUE, NEW_VALUE] {
        cluster.run(["put", "k", value]).ok();
        cluster.settled();
        cluster.terminate(n);
        cluster.start_node(n);
    }
    cluster.settled();
}

/// Starts a cluster whose first node knows the two others only from its log and its tables.
fn grown() -> Cluster {
    let mut cluster = with_one_key(1);
    let token = create_token(&cluster, &["--uses", "2"]);
    join(&mut cluster, 1, &token);
    join(&mut cluster, 1, &token);
    wait_for_voters(&cluster, &[1, 2, 3]);
    cluster
}

/// The directory of `lsm-tree` in a data directory.
fn tree(dir: &Path) -> PathBuf {
    let mut databases = fs::read_dir(dir.join("tables")).expect("the directory exists");
    databases.next().expect("there is a database").expect("the directory can be read").path().join("tree")
}

/// Flips a bit of a value in one of the files below `folder`. Returns that file and its new
/// content.
fn flip_value(folder: &Path, value: &str) -> (PathBuf, Vec<u8>) {
    for path in files_below(folder) {
        // A running node may have deleted the file.
        let Ok(mut bytes) = fs::read(&path) else { continue };
        let Some(at) = bytes.windows(value.len()).position(|window| window == value.as_bytes()) else { continue };
        bytes[at] ^= 1;
        let file = fs::File::options().write(true).open(&path).expect("the file can be opened");
        file.write_all_at(&bytes[at..=at], at as u64).expect("the file can be written");
        return (path, bytes);
    }
    panic!("no file in {} has the value {value:?}", folder.display());
}

fn damage_tables(cluster: &Cluster, n: usize) -> (PathBuf, Vec<u8>) {
    flip_value(&tree(cluster.dir(n)).join("tables"), NEW_VALUE)
}

/// Waits until a node has the data again, and has deleted the damaged tables.
fn wait_for_repair(cluster: &Cluster, n: usize) {
    wait_for_node(cluster, n, "repaired", |status| !status.suspended && status.damage.is_none());
    wait_for("the deletion of the damaged tables", || (!cluster.dir(n).join("damaged").exists()).then_some(()));
    cluster.settled();
    assert_eq!(cluster.records_of(n)["k"], NEW_VALUE);
}

/// Changes a counter in the tables of a node so that no checksum shows it, and increments the
/// counter. Returns the status of the node when it has replaced its state.
fn diverge(cluster: &mut Cluster, n: usize) -> NodeStatus {
    cluster.run(["put", "counter", "7"]).ok();
    cluster.settled();
    cluster.terminate(n);
    let store = DiskStore::open(cluster.dir(n).join("tables"), Default::default()).expect("the tables are intact");
    let (table, key, old) = (store.view().records())
        .map(|record| record.expect("the tables are intact"))
        .find(|(table, key, value)| table.generation() > 0 && key == "counter" && !value.is_empty())
        .expect("the key exists");
    let mut batch = Batch::new(store.applied());
    batch.put(table, &key, [&old[..1], b"5"].concat()).expect("the key is valid");
    store.commit(batch).and_then(|()| store.persist()).expect("the tables can be written");
    drop(store);
    cluster.start_node(n);
    cluster.make_leader(n % 3 + 1);

    assert_eq!(cluster.run(["call", "INCR", "counter"]).ok().text(), "8");
    let status = wait_for_node(cluster, n, "restored", |status| {
        status.diverged.as_ref().is_some_and(|found| found.stage == DivergenceStage::Restored)
    });
    cluster.settled();
    assert_eq!(cluster.records_of(n)["counter"], "8");
    status
}

#[test]
fn damaged_tables_are_kept_until_a_snapshot_has_replaced_them() {
    let mut cluster = with_one_key(3);
    overwrite(&mut cluster, 3);
    cluster.terminate(3);
    cluster.kill_all();
    let (file, bytes) = damage_tables(&cluster, 3);
    let within = file.strip_prefix(cluster.dir(3).join("tables")).expect("the file belongs to the tables");
    let aside = cluster.dir(3).join("damaged/tables-1").join(within);
    for _ in 0..2 {
        cluster.start_node(3);
        let status = node_status(&cluster, 3);
        assert!(
            status.suspended && status.damage.as_ref().is_some_and(|what| what.contains(utf8(&file))),
            "{status:?}"
        );
        cluster.kill(3);
        assert!(fs::read(&aside).is_ok_and(|kept| kept == bytes), "no other node has confirmed that it has the data");
    }
    cluster.start_all();
    wait_for_repair(&cluster, 3);
    // The node votes again.
    cluster.kill(1);
    cluster.run(["put", "after", "1"]).ok();
}

#[test]
fn a_leader_finds_damage_that_no_read_needs_and_replaces_its_tables_without_ending() {
    let mut cluster = with_one_key(3);
    overwrite(&mut cluster, 1);
    cluster.make_leader(1);
    let last = node_status(&cluster, 1).log_last;
    let (file, _) = damage_tables(&cluster, 1);
    wait_for_node(&cluster, 1, "restored from a snapshot", |status| status.log_first > last);
    wait_for_repair(&cluster, 1);
    assert!(!file.exists());
}

#[test]
fn the_only_voter_halts_at_damage_and_keeps_its_tables_where_they_are() {
    let mut cluster = with_one_key(1);
    overwrite(&mut cluster, 1);
    let (file, bytes) = damage_tables(&cluster, 1);
    assert_eq!(cluster.wait_for_end(1), Some(8));
    cluster.wait_for_log(1, "no other voter");
    cluster.try_start(1).assert_exit(8).assert_stderr(["a start rebuilds it", "outboard backup restore"]);
    assert!(fs::read(&file).is_ok_and(|kept| kept == bytes) && !cluster.dir(1).join("damaged").exists());
    // The advice of the error works.
    fs::remove_dir_all(cluster.dir(1).join("tables")).expect("the directory exists");
    cluster.start_node(1);
    assert_eq!(cluster.run(["get", "k"]).ok().text(), NEW_VALUE);
}

/// Neither `node.toml` nor the log of this node lists another one.
#[test]
fn the_first_node_of_a_grown_cluster_replaces_damaged_or_missing_tables() {
    let mut cluster = grown();
    let joined_at = cluster.status().commit();
    overwrite(&mut cluster, 1);
    // The repair of a damaged log drops the entries that the tables contain, like a compaction.
    cluster.terminate(1);
    flip_value(&cluster.dir(1).join("log"), OLD_VALUE);
    cluster.start_node(1);
    assert!(node_status(&cluster, 1).log_first > joined_at);

    let damages: [fn(&Path) -> std::io::Result<()>; 2] =
        [|dir| fs::remove_file(tree(dir).join("current")), |dir| fs::remove_dir_all(dir.join("tables"))];
    for damage in damages {
        cluster.terminate(1);
        damage(cluster.dir(1)).expect("the file exists");
        cluster.start_node(1);
        wait_for_repair(&cluster, 1);
    }
}

#[test]
fn the_first_node_of_a_grown_cluster_replaces_a_diverged_state_and_reports_it_until_its_next_start() {
    let mut cluster = grown();
    let status = diverge(&mut cluster, 1);
    let found = status.diverged.expect("the status has the difference");
    assert!(found.equal_at < found.differs_at && found.engine.starts_with("kv ") && !status.suspended, "{found:?}");
    cluster.terminate(1);
    cluster.start_node(1);
    cluster.settled();
    for n in cluster.all() {
        assert_eq!(node_status(&cluster, n).diverged, None, "n{n}");
    }
}

/// Repairs damaged tables and then diverged ones, after `relocate` has put them on another disk.
/// It returns their real path, and what keeps that disk alive.
fn repair_on_another_disk<T>(relocate: impl FnOnce(&Path) -> (PathBuf, T)) {
    let mut cluster = with_one_key(3);
    overwrite(&mut cluster, 2);
    cluster.terminate(2);
    damage_tables(&cluster, 2);
    let tables = cluster.dir(2).join("tables");
    let (disk, _mount) = relocate(&tables);
    fs::create_dir(disk.join("lost+found")).expect("the directory can be created");
    let assert_one_database = || {
        let entries = fs::read_dir(&disk).expect("the directory stays");
        let mut names = Vec::from_iter(entries.map(|entry| entry.expect("the directory can be read").file_name()));
        names.retain(|name| name != "lost+found");
        assert!(matches!(&names[..], [name] if disk.join(name).join("tree").exists()), "{names:?}");
    };
    cluster.start_node(2);
    wait_for_repair(&cluster, 2);
    cluster.terminate(2);
    assert_one_database();

    cluster.start_node(2);
    diverge(&mut cluster, 2);
    wait_for_repair(&cluster, 2);
    cluster.terminate(2);
    assert_one_database();
    assert_eq!(tables.canonicalize().ok(), disk.canonicalize().ok());
}

#[test]
fn tables_that_are_a_link_stay_one_through_repairs() {
    repair_on_another_disk(|tables| {
        let folder = temp_dir();
        let disk = folder.path().join("tables");
        fs::rename(tables, &disk).expect("the directory can be moved");
        std::os::unix::fs::symlink(&disk, tables).expect("the link can be created");
        (disk, folder)
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_tables_that_are_a_mount_point_stay_one_through_repairs() {
    repair_on_another_disk(|tables| {
        let before = tables.parent().and_then(Path::parent).expect("the node has a parent directory").join("before");
        fs::rename(tables, &before).expect("the directory can be moved");
        let mount = Tmpfs::mount(tables, 256);
        outboard_tests::copy_folder(&before, tables);
        (tables.to_owned(), mount)
    });
}
