//! The files for a collector.

use super::records;
use crate::OUTBOARD;
use outboard_test_support::temp_dir;
use outboard_tests::{Cluster, utf8, wait_for};
use serde_json::Value;
use std::fs;
use std::path::Path;

/// Waits until a file has exactly the records of the cluster, and returns its text.
pub(super) fn complete(cluster: &Cluster, file: &Path) -> String {
    wait_for("all records in the file", || {
        let text = fs::read_to_string(file).ok()?;
        text.lines().map(|line| line.parse().ok()).eq(records(cluster).into_iter().map(Some)).then_some(text)
    })
}

#[test]
fn every_node_writes_the_whole_trail_also_after_an_absence() {
    let mut cluster = Cluster::start_with(OUTBOARD, 3, "kv");
    assert!(records(&cluster).is_empty());
    cluster.run(["call", "FLUSHALL"]).ok();
    wait_for("the position", || cluster.dir(3).join("audit-position").exists().then_some(()));
    cluster.kill(3);
    // These are more than a page.
    cluster.run(["shell", "--exec", &["FLUSHDB"; 1_100].join(";")]).ok();
    cluster.start_node(3);
    for node in cluster.all() {
        assert_eq!(complete(&cluster, &cluster.dir(node).join("audit.jsonl")).lines().count(), 1_101);
    }
}

#[test]
fn a_chosen_file_can_be_rotated_and_gets_what_it_has_missed() {
    let folder = temp_dir();
    let (logs, file) = (folder.path().join("logs"), folder.path().join("logs/audit"));
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("kv").with_arguments(["--audit-log", utf8(&file)]);
    cluster
        .try_start_with(1, ["--audit-log", utf8(&file)])
        .assert_exit(2)
        .assert_stderr(["cannot write the audit log", "--audit-log"]);
    fs::create_dir(&logs).expect("a new directory");
    let cluster = cluster.started();
    assert!(records(&cluster).is_empty());
    cluster.run(["call", "FLUSHALL"]).ok();
    complete(&cluster, &file);
    fs::remove_dir_all(&logs).expect("it exists");
    cluster.run(["call", "FLUSHDB"]).ok();
    cluster.wait_for_log(1, "cannot write the audit log");
    fs::create_dir(&logs).expect("a new directory");
    assert_eq!(wait_for("the line", || fs::read_to_string(&file).ok()?.parse::<Value>().ok()), records(&cluster)[1]);
}
