//! Measures the rate of single commands on keys that no index covers, with valkey-benchmark.

use super::{Bench, queries, table, words};
use crate::process::{Server, output};
use crate::redis::CLIENTS;
use crate::redis::data::Data;
use crate::redis::peer::{Peer, Servers};
use crate::redis::protocol::Connection;
use anyhow::{Context, Result};
use std::process::Command;

const DOCUMENTS: u64 = 10_000;
/// Number of documents in a JSON.MSET that writes them at first.
const BATCH: u64 = 100;

/// Compares JSON.SET and JSON.GET with Kvrocks, whose writes wait for a replica that syncs.
pub(super) fn json(bench: &Bench) -> Result<String> {
    let sides = bench.start_beside_kvrocks("json")?;
    let document = document();
    for (_, servers) in &sides {
        let mut connection = Connection::open(servers.port)?;
        for first in (0..DOCUMENTS).step_by(BATCH as usize) {
            let sets: String = (first..first + BATCH).map(|key| format!(" doc:{key:012} $ {document}")).collect();
            connection.call(&[words(&format!("JSON.MSET{sets}"))])?;
        }
    }
    let mut rows = bench.rows(figures("JSON.SET"), |side| {
        let (peer, servers) = &sides[side];
        measure(bench, servers, 1, &format!("JSON.SET doc:__rand_int__ $ {document}"), peer.wait())
    })?;
    let get = |side: usize| measure(bench, &sides[side].1, 1, "JSON.GET doc:__rand_int__ $", None);
    rows.extend(bench.rows(figures("JSON.GET"), get)?);
    sides[0].1.check(Peer::Outboard)?;
    Ok(table(["Documents of 1 KB", Peer::Outboard.title(), Peer::Kvrocks.title()], rows))
}

/// Compares SET beside an index of other keys with SET on the engine `redis`.
pub(super) fn set(bench: &Bench) -> Result<String> {
    let sides = [bench.start("modules", &bench.engine)?, bench.start("plain", "redis")?];
    Connection::open(sides[0].port)?.call(&[words(queries::CREATE)])?;
    sides.iter().try_for_each(|servers| servers.fill(Peer::Outboard, Data::FewKeys))?;
    let mut rows = Vec::new();
    for (name, pipeline) in [("SET", 1), ("SET in pipelines of 16", 16)] {
        let set = |side: usize| measure(bench, &sides[side], pipeline, "SET key:__rand_int__ VXK", None);
        rows.extend(bench.rows(figures(name), set)?);
    }
    sides.iter().try_for_each(|servers| servers.check(Peer::Outboard))?;
    Ok(table(["Keys without an index", "`redis-stack`", "`redis`"], rows))
}

/// The names of what [`measure`] returns.
fn figures(command: &str) -> [String; 2] {
    [format!("{command}, per second"), format!("{command}, µs of processor time")]
}

/// Returns the commands per second, and the processor time of all servers for one in microseconds.
fn measure(bench: &Bench, servers: &Servers, pipeline: u32, command: &str, wait: Option<&str>) -> Result<[f64; 2]> {
    let processor_us = || servers.processes().iter().map(Server::processor_us).sum::<f64>();
    let (sequence, commands) = match wait {
        Some(wait) => (format!("-- {command} ; {wait}"), 2.0),
        None => (format!("-P {pipeline} {command}"), 1.0),
    };
    let (port, seconds) = (servers.port, bench.seconds);
    let arguments = words(&format!("-p {port} -c {CLIENTS} -r {DOCUMENTS} --csv --duration {seconds} {sequence}"));
    let before_us = processor_us();
    let printed = output(Command::new(bench.valkey_benchmark.as_ref().context("Valkey is missing")?).args(arguments))?;
    let per_second = rate(&String::from_utf8_lossy(&printed))? / commands;
    Ok([per_second, (processor_us() - before_us) / (per_second * seconds as f64)])
}

/// Reads the last line of valkey-benchmark. Its columns are the test, which may have quotes and
/// commas, the requests per second, and six latencies.
fn rate(printed: &str) -> Result<f64> {
    let row = printed.lines().rfind(|line| line.starts_with('"'));
    let rate = row.and_then(|row| row.rsplit("\",\"").nth(6)?.parse().ok());
    rate.with_context(|| format!("the benchmark printed no result: {printed}"))
}

/// An order of 1 KB with strings, numbers and nested values, and without spaces.
fn document() -> String {
    let item = |number: u32| {
        let (article, price) = (7_919 * number, 3 * number);
        format!(
            r#"{{"article":"A-{article:06}","name":"kettle-{number}","count":{number},"price":{price}.25,"gift":false}}"#
        )
    };
    let items: Vec<String> = (1..=12).map(item).collect();
    format!(r#"{{"number":1234567,"address":{{"city":"Lisbon","code":"1100-148"}},"items":[{}]}}"#, items.join(","))
}
