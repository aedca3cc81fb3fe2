//! Rows and timers: `outboard table`, `outboard timer`, and their way through `export` and `import`.
//! `tests/scripts/rows` and `tests/scripts/timers` have the tests that are transcripts.

mod layouts;
mod reading;
mod timers;
mod transfer;

use outboard_tests::{Cluster, CommandResult};
use serde_json::Value;

/// Runs a command whose arguments have no spaces.
fn run(cluster: &Cluster, line: &str) -> CommandResult {
    cluster.run(line.split(' '))
}

fn import(cluster: &Cluster, lines: &str) -> CommandResult {
    cluster.run_with_input(["import", "-"], lines.as_bytes())
}

fn export(cluster: &Cluster) -> String {
    crate::import::unmarked(run(cluster, "export -").ok().text())
}

fn import_with(cluster: &Cluster, flags: &str, lines: &str) -> CommandResult {
    cluster.run_with_input(["import", "-"].into_iter().chain(flags.split(' ')), lines.as_bytes())
}

/// One field of each row that `table scan` prints with these arguments.
fn column(cluster: &Cluster, arguments: &str, field: &str) -> Value {
    let rows = run(cluster, &format!("table scan {arguments} -o jsonl")).ok().documents();
    rows.iter().map(|line| line["row"][field].clone()).collect()
}
