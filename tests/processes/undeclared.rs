//! A `Table::new` with the number of a declared table is refused, and a cluster whose engine cannot
//! open its tables is not healthy. `authoring` has the same for the commands that build a project.

use crate::OUTBOARD;
use crate::samples::{sample, sample_bytes};
use outboard_sdk::marks::TABLE_TAG;
use outboard_tests::{Cluster, write_file};

const ENGINES: [&str; 2] = ["undeclared_plain", "undeclared_extension"];

/// Gives `TOTALS` another number.
fn with_number(component: &[u8], number: u32) -> Vec<u8> {
    let mark = [&7_654_u32.to_le_bytes()[..], &TABLE_TAG].concat();
    let at = component.windows(mark.len()).position(|part| part == mark).expect("the table has a mark");
    [&component[..at], &number.to_le_bytes(), &component[at + 4..]].concat()
}

#[test]
fn a_table_with_the_number_of_a_declared_one_or_of_its_indexes_is_refused() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let file = cluster.folder().join("colliding.wasm").display().to_string();
    for component in &ENGINES.map(sample_bytes) {
        for (number, other) in [(0, "table PAGES"), (1, "table IDS"), (1_000, "indexes of the declared table PAGES")] {
            write_file(&file, with_number(component, number));
            for command in [&["push"][..], &["upgrade"], &["upgrade", "--dry-run"], &["inspect"]] {
                let refused = cluster.run([&["engine"], command, &[&file]].concat()).assert_exit(7);
                refused.assert_stderr([&format!("Table::new({number})"), "commands.rs:14", other]);
            }
        }
    }
    assert_eq!(cluster.run(["engine", "list"]).ok().text().lines().count(), 2, "nothing was pushed");
    cluster.run(["engine", "push", &sample("undeclared_converting")]).ok();
}

#[test]
fn a_cluster_whose_engine_cannot_open_its_tables_is_not_healthy() {
    for component in &ENGINES.map(sample_bytes) {
        let cluster = Cluster::create(OUTBOARD, 1);
        let file = cluster.engine_file("engine", component);
        let mut cluster = cluster.with_engine(&file).started();
        assert_eq!(cluster.run(["call", "VISIT", "a"]).ok().text(), "1");
        cluster.run(["status"]).ok();
        cluster.run(["call", "SMASH"]).ok();
        let status = cluster.run(["status"]).assert_stderr(["cannot open its tables", "PAGES"]);
        assert!(status.code != Some(0) && status.text().contains("degraded"), "{status}");

        cluster.terminate(1);
        cluster.start_node(1);
        cluster.run(["call", "VISIT", "a"]).assert_exit(7);
        assert_eq!(cluster.run(["status", "-o", "json"]).document()["health"], "degraded");
        let logs = cluster.run(["engine", "logs", "--no-follow"]).ok();
        assert_eq!(logs.text().matches("ERROR  open  LAYOUT").count(), 1, "{logs}");
    }
}
