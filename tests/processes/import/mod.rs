//! `import`. This file imports a real data set, the Unicode character table.
//!
//! - `text.rs`: JSON, CSV and TSV as programs and people save them, gzip, and what is refused.
//! - `rdb.rs`: snapshots of Redis and Valkey.
//! - `append_only.rs`: their append-only files.
//! - `interrupted.rs`: imports that are cut off or killed.
//! - `round_trip.rs`: the way back to Redis, by file and by DUMP.
//! - `live.rs`: running servers, clusters and TLS.
//! - `follow.rs`: moving a server that is in use.
//! - `content`: a move ends with the content of its source.
//! - `moving`: moving a server with replicas, Sentinels and users.
//! - `modules.rs`: keys of modules' types.
//! - `indexes.rs`: the definitions of search indexes.
//! - `losses.rs`: what needs `--allow-loss` or `--target`.
//! - `memory.rs`: the bound on memory.

mod append_only;
mod content;
mod follow;
mod indexes;
mod interrupted;
mod live;
mod long_values;
mod losses;
mod memory;
mod modules;
mod moving;
mod rdb;
pub(crate) mod redis_server;
pub(crate) mod round_trip;
mod text;

use crate::OUTBOARD;
use flate2::{Compression, write::GzEncoder};
use outboard_tests::{Cluster, CommandResult, read, require, wait_for, write_file};
use std::collections::BTreeMap;
use std::io::Write;

/// Installed by Debian's package unicode-data.
const TABLE: &str = "/usr/share/unicode/UnicodeData.txt";

#[test]
#[ignore = "needs outside programs"]
fn outside_the_unicode_table_is_imported_completely_although_the_leader_is_killed() {
    let table = table();
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let mut import = cluster.spawn(["import", TABLE, "--separator", ";", "--pipeline", "64", "-o", "json"]);
    let middle = table.len() as u64 / 5;
    let leader = wait_for("a part of the import", || {
        let status = cluster.try_status().filter(|status| status.commit() > middle)?;
        status.leader().map(|name| name[1..].parse().expect("the name of a node is n and a number"))
    });
    cluster.kill(leader);
    assert!(import.is_running(), "the import is still running when the leader is killed");
    let imported = import.finish().ok().document();
    assert_eq!(imported["records"].as_u64(), Some(table.len() as u64));
    cluster.start_node(leader);
    cluster.settled();
    for n in cluster.all() {
        assert!(cluster.records_of(n) == table, "n{n} has other records than the file");
    }
}

/// Reads the file as keys and values.
fn table() -> BTreeMap<String, String> {
    require(std::path::Path::new(TABLE).exists(), &format!("{TABLE} (apt-get install unicode-data)"));
    let text = read(TABLE);
    let record = |line: &str| line.split_once(';').map(|(key, value)| (key.to_owned(), value.to_owned()));
    text.lines().filter_map(record).collect()
}

/// Writes a file into the folder of a cluster, and returns its path.
fn save(cluster: &Cluster, name: &str, content: &[u8]) -> String {
    let path = cluster.folder().join(name);
    write_file(&path, content);
    path.display().to_string()
}

/// Imports from standard input, and prints the summary as JSON.
fn import(cluster: &Cluster, content: impl AsRef<[u8]>) -> CommandResult {
    cluster.run_with_input(["import", "-", "-o", "json"], content.as_ref())
}

/// The lines of an export without the marks of the first and the last one.
pub(crate) fn unmarked(export: &str) -> String {
    export.replace(r#","export":"first""#, "").replace(r#","export":"last""#, "")
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(content).and_then(|()| encoder.finish()).expect("memory can be written")
}
