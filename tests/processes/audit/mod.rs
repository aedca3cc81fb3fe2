//! The audit trail.
//!
//! - `commands.rs`: generated users and commands, compared with a model; text that tries to forge.
//! - `operators.rs`: what the command line does to a cluster.
//! - `files.rs`: the JSON lines of the nodes.
//!
//! `tests/scripts/audit` has refusals and releases, and `tests/sim/tests/sim/stepped/audit.rs` tests
//! the trail under random faults.

mod commands;
mod files;
mod operators;

use outboard_tests::{Cluster, wait_for};
use serde_json::Value;

/// All records, once the format level of a new cluster has risen.
pub(crate) fn records(cluster: &Cluster) -> Vec<Value> {
    let listed = || Some(cluster.run(["audit", "-o", "jsonl"])).filter(|result| result.code == Some(0));
    wait_for("the audit trail", listed).documents()
}

/// A record as `user ana: FLUSHDB @3 in EVAL: ok`.
pub(crate) fn summary(record: &Value) -> String {
    let who = Vec::from_iter(["kind", "name"].iter().filter_map(|field| record["who"][field].as_str()));
    let words = [&record["action"]].into_iter().chain(record["details"].as_array().expect("a list"));
    let mut what = Vec::from_iter(words.filter_map(Value::as_str).map(str::to_owned));
    what.extend(record["database"].as_u64().map(|number| format!("@{number}")));
    what.extend(record["within"].as_str().map(|name| format!("in {name}")));
    format!("{}: {}: {}", who.join(" "), what.join(" "), record["result"].as_str().expect("a result"))
}

/// Waits for a record whose summary matches a pattern with `*`.
#[track_caller]
pub(crate) fn expect(cluster: &Cluster, pattern: &str) -> Value {
    let matches = |text: &str| {
        let after = pattern.split('*').try_fold(text, |rest, part| Some(rest.split_once(part)?.1));
        after == Some("")
    };
    wait_for(pattern, || records(cluster).into_iter().find(|record| matches(&summary(record))))
}
