//! `import` reads the files of other programs, and those of Outboard.

use crate::OUTBOARD;
use outboard_tests::Cluster;

#[test]
fn invalid_lines_are_reported_and_the_others_are_imported() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let result = cluster
        .run_with_input(["import", "-", "-o", "json"], b"a\t1\nno separator\nb\t2\n")
        .assert_exit(1)
        .assert_stderr(["line 2"]);
    assert_eq!((result.document()["records"].as_u64(), result.document()["refused"].as_u64()), (Some(2), Some(1)));
    assert_eq!(cluster.run(["scan", "--values"]).ok().text().lines().count(), 2);
}

#[test]
fn the_json_lines_that_scan_prints_can_be_imported() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let lines =
        b"{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":{\"base64\":\"/wA=\"},\"value\":{\"utf8\":\"\\u017dlu\\u0165\"}}\n";
    cluster.run_with_input(["import", "-", "--format", "jsonl"], lines).ok();
    let records = cluster.run(["scan", "--values", "-o", "jsonl"]).ok();
    assert_eq!(records.documents().len(), 2);
    cluster.run(["del", "a"]).ok();
    cluster.run_with_input(["import", "-", "--format", "jsonl"], &records.stdout).ok();
    let mut again = cluster.run(["scan", "--values", "-o", "jsonl"]).ok().documents();
    let mut before = records.documents();
    again.sort_by_key(ToString::to_string);
    before.sort_by_key(ToString::to_string);
    assert_eq!(again, before);
}
