//! Restoring a backup, and what a failed attempt leaves behind.

#[path = "../../../state/src/backup/tests/samples.rs"]
mod samples;

use super::*;
use crate::data_dir::create::{NodeSpec, is_vacant};
use crate::data_dir::folder::holds_node;
use outboard_state::backup::write;
use outboard_store::{DiskStore, Store, Table, View};
use outboard_test_support::temp_dir;
use samples::*;
use std::path::Path;
use std::sync::Arc;

fn restore(dir: &Path, bytes: &[u8]) -> Result<BackupSummary, RestoreError> {
    let backup = BackupReader::open(bytes)?;
    let restore = Restore::begin(dir, &NodeSpec { name: "n1".to_owned(), address: "127.0.0.1:4410".to_owned() })?;
    let summary = restore.fill(backup)?;
    restore.finish()?;
    Ok(summary)
}

#[test]
fn a_restored_node_has_the_records_and_its_log_begins_after_them() {
    let folder = temp_dir();
    let dir = folder.path().join("n1");
    restore(&dir, &parts(&info("c-1"), 3_000).concat()).expect("restored");
    assert!(holds_node(&dir) && !dir.join("restoring").exists());
    let tables = DiskStore::open(dir.join("tables"), Default::default()).expect("tables");
    let view: Arc<dyn View> = tables.view();
    assert!(view.applied() > 1 << 36, "the log begins above the indexes of the old history");
    let read = view.records_between((Table::engine(1, 0), b""), Table::LAST).map(|record| record.expect("readable"));
    assert!(read.eq(store(3_000).view().records().map(|record| record.expect("memory"))));
    assert!(matches!(restore(&dir, &parts(&info("c-1"), 1).concat()), Err(RestoreError::Form(_))), "it is in use");
}

#[test]
fn a_damaged_backup_leaves_nothing_behind() {
    let folder = temp_dir();
    let new = folder.path().join("new");
    let empty = folder.path().join("empty");
    std::fs::create_dir(&empty).expect("writable");
    let bytes = parts(&info("c-1"), 5_000).concat();
    let partial = parts(&BackupInfo { is_complete: false, ..info("c-1") }, 5).concat();
    for unusable in [&bytes[..bytes.len() - 50], &bytes[..700_000], &partial] {
        restore(&new, unusable).expect_err("unusable");
        restore(&empty, unusable).expect_err("unusable");
        assert!(!new.exists() && std::fs::read_dir(&empty).expect("still there").next().is_none());
    }
    restore(&empty, &bytes).expect("the directory can still be used");
}

#[test]
fn a_killed_restore_leaves_no_usable_node_and_can_be_repeated() {
    let folder = temp_dir();
    let dir = folder.path().join("n1");
    let node = NodeSpec { name: "n1".to_owned(), address: "127.0.0.1:4410".to_owned() };
    let bytes = parts(&info("c-1"), 3_000).concat();
    let killed = Restore::begin(&dir, &node).expect("begun");
    killed.fill(BackupReader::open(&bytes[..]).expect("a backup")).expect("filled");
    assert!(Restore::begin(&dir, &node).is_err(), "another process cannot disturb a restore");
    std::mem::forget(killed);
    // A new file is not locked, like that of a killed process.
    let marker = dir.join("restoring");
    std::fs::remove_file(&marker).and_then(|()| std::fs::write(&marker, "")).expect("writable");
    assert!(!holds_node(&dir) && !is_vacant(&dir).expect("readable"), "no node starts here");
    restore(&dir, &bytes).expect("restored");
    assert!(holds_node(&dir));
}
