//! An import of rows while the leader changes.

use super::{column, run};
use crate::engine_changes::cluster_with;
use outboard_test_engines::STOCK_KV;
use serde_json::json;

fn item(id: u64, owner: &str, code: Option<&str>) -> String {
    format!("{}\n", json!({ "table": "ITEMS", "row": { "id": id, "owner": owner, "code": code, "state": "Open" } }))
}

#[test]
fn an_import_of_rows_survives_the_loss_of_the_leader() {
    let mut cluster = cluster_with(3, STOCK_KV).started();
    let mut importing = cluster.spawn(["import", "-"]);
    (1..=500).for_each(|id| importing.type_line(item(id, "ana", Some(&id.to_string())).trim_end()));
    outboard_tests::wait_for("the first rows", || (run(&cluster, "table get items 1").code == Some(0)).then_some(()));
    cluster.kill(cluster.leader());
    (251..=750).for_each(|id| importing.type_line(item(id, "ben", Some(&id.to_string())).trim_end()));
    assert!(importing.finish().ok().text().starts_with("1,000 records imported, 0 refused"));
    assert_eq!(column(&cluster, "items --by owner ana", "id"), json!((1..=250).collect::<Vec<_>>()));
    assert_eq!(column(&cluster, "items --by owner ben", "id"), json!((251..=750).collect::<Vec<_>>()));
}
