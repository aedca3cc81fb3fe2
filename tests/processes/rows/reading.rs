//! `outboard table scan` while the rows change.

use super::import;
use crate::engine_changes::cluster_with;
use outboard_test_engines::STOCK;
use serde_json::json;

#[test]
fn a_scan_shows_one_moment_however_slowly_it_is_read() {
    use std::io::{BufRead, BufReader};
    const ROWS: usize = 30_000;
    let cluster = cluster_with(1, STOCK).started();
    let line = |id| format!("{}\n", json!({ "table": "items", "row": { "id": id, "owner": "ana", "state": "Open" } }));
    import(&cluster, &(0..ROWS).map(line).collect::<String>()).ok();
    let mut scan = cluster.program().command();
    scan.arg("-c").arg(cluster.context()).args(["table", "scan", "items", "--by", "owner", "-o", "jsonl"]);
    let mut scan = scan.stdout(std::process::Stdio::piped()).spawn().expect("the program starts");
    let mut lines = BufReader::new(scan.stdout.take().expect("it is piped")).lines().map_while(Result::ok);
    assert!(lines.next().is_some());
    import(&cluster, &[line(ROWS - 1).replace("ana", "ben"), line(ROWS)].concat()).ok();
    assert_eq!(lines.fold((1, true), |(count, all), line| (count + 1, all && line.contains("ana"))), (ROWS, true));
    assert!(scan.wait().expect("it ends").success());
}
