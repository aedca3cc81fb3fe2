//! A client's connections end on several nodes, and it still sees one server.
//!
//! - `versus.rs`: generated commands about connections, compared with one Redis server.
//! - `faults.rs`: dead, hung and unreachable nodes.
//! - `certificates.rs`: client certificates, and their renewal.
//! - `trust.rs`: which certificates admit a client, compared with a Redis server.

mod certificates;
mod faults;
mod trust;
mod versus;

use super::engine::run;
use outboard_tests::{Redis, Reply};
use std::collections::BTreeMap;

fn id_of(client: &mut Redis) -> i64 {
    let Reply::Integer(id) = run(client, "CLIENT ID") else { panic!("an ID is a number") };
    id
}

/// Returns the fields of each line in a reply to CLIENT LIST.
fn listed(reply: &Reply) -> Vec<BTreeMap<String, String>> {
    let Reply::Bulk(text) = reply else { panic!("{reply:?} is no list") };
    let field = |word: &str| word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    let text = String::from_utf8_lossy(text);
    text.trim_start_matches("txt:").lines().map(|line| line.split(' ').filter_map(field).collect()).collect()
}
