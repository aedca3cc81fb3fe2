//! Rows and timers: `outboard table`, `outboard timer`, and their way through `export` and `import`.
//! `tests/scripts/rows` and `tests/scripts/timers` have the tests that are transcripts.

mod layouts;
mod reading;
mod timers;
mod transfer;

use crate::OUTBOARD;
use crate::table_changes::Shop;
use outboard_tests::{Cluster, CommandResult, utf8, write_file};
use serde_json::Value;

/// Starts a cluster whose first engine is this component.
fn start(component: &[u8], nodes: usize) -> Cluster {
    let cluster = Cluster::create(OUTBOARD, nodes);
    let file = cluster.folder().join("engine.wasm");
    write_file(&file, component);
    outboard_test_engines::compiled_file(component);
    (1..=nodes).for_each(|n| outboard_test_engines::add_compiled(cluster.dir(n), component));
    cluster.with_engine(utf8(&file)).with_redis().started()
}

/// Starts a node with a version of the shop.
fn shop(kind: &'static str, version: &str) -> Shop {
    Shop { cluster: start(&outboard_test_engines::shop(&format!("{kind}::{version}")), 1), kind }
}

/// Runs a command whose arguments have no spaces.
fn run(cluster: &Cluster, line: &str) -> CommandResult {
    cluster.run(line.split(' '))
}

fn import(cluster: &Cluster, lines: &str) -> CommandResult {
    cluster.run_with_input(["import", "-"], lines.as_bytes())
}

fn export(cluster: &Cluster) -> String {
    run(cluster, "export -").ok().text().to_owned()
}

fn import_with(cluster: &Cluster, flags: &str, lines: &str) -> CommandResult {
    cluster.run_with_input(["import", "-"].into_iter().chain(flags.split(' ')), lines.as_bytes())
}

/// One field of each row that `table scan` prints with these arguments.
fn column(cluster: &Cluster, arguments: &str, field: &str) -> Value {
    let rows = run(cluster, &format!("table scan {arguments} -o jsonl")).ok().documents();
    rows.iter().map(|line| line["row"][field].clone()).collect()
}
