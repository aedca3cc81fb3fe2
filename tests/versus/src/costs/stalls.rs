//! The pause that one cheap command suffers right after a bulk load, with the engine `redis`. Each
//! case gets a new node, because the first command may do work that later ones are spared.
//!
//! A command can also leave its work for later: DEL only queues the fields of a large hash as
//! garbage. Single SETs therefore follow each case, and the longest of them is printed too.

use super::Settings;
use super::load::{Load, SETS};
use crate::figures::ms;
use crate::outboard::Cluster;
use crate::redis::protocol::Connection;
use crate::redis::threads::Clocks;
use anyhow::{Result, ensure};
use std::time::{Duration, Instant};

/// Number of fields that one command adds.
const FILL_FIELDS: u64 = 100;
/// Number of fields of the hash that is deleted. They are too many for a single record.
const OTHER_FIELDS: u64 = 5_000;
/// Number of fields that the deletions leave.
const REMAINING_FIELDS: u64 = 1_000;
/// Every size is a multiple of this number, so that the loads consist of whole pipelines.
const SIZE_STEP: u64 = 1_000;
/// How long the SETs follow a case.
const AFTERMATH: Duration = Duration::from_secs(1);

/// A bulk load.
#[derive(Copy, Clone)]
enum Bulk {
    /// New fields of one hash, after those of the hash `other`.
    NewFields,
    NewKeys,
    /// Fields of a hash that are deleted one by one.
    DeletedFields,
}

/// A bulk load, and the commands that follow it.
type Case = (Bulk, &'static [&'static str]);

/// The names in `--cases`.
const CASES: [(&str, Case); 7] = [
    ("del", (Bulk::NewFields, &["DEL other"])),
    ("scan", (Bulk::NewKeys, &["SCAN 0"])),
    ("randomkey", (Bulk::NewKeys, &["RANDOMKEY"])),
    ("expiry", (Bulk::NewKeys, &["SET key value EX 3600"])),
    ("hscan", (Bulk::DeletedFields, &["HSCAN hash 0"])),
    ("hgetall", (Bulk::DeletedFields, &["HGETALL hash"])),
    ("flushall", (Bulk::NewKeys, &["FLUSHALL", "SET key value"])),
];

/// `--sizes` has the numbers of keys or fields in a bulk load.
pub(super) fn measure(settings: &Settings) -> Result<()> {
    let sizes = settings.flags.numbers("--sizes")?;
    ensure!(sizes.iter().all(|size| size.is_multiple_of(SIZE_STEP)), "--sizes needs multiples of {SIZE_STEP}");
    let cases = settings.flags.chosen("--cases", &CASES)?;
    for size in sizes {
        let mut longest = [0.0; 3];
        for &(bulk, commands) in &cases {
            let cluster = settings.start(1, "redis", settings.flags.text("--memory"))?;
            let mut connection = Connection::open(cluster.port(1))?;
            bulk.run(cluster.port(1), size)?;
            for command in commands {
                let times = time(&cluster, &mut connection, command)?;
                println!("{size} {}, {command}: {}", bulk.title(), describe(times));
                longest = longer(longest, times);
            }
            let times = aftermath(&cluster, &mut connection)?;
            println!("  longest SET in the next {AFTERMATH:?}: {}", describe(times));
            longest = longer(longest, times);
        }
        println!("{size}, longest: {}", describe(longest));
    }
    Ok(())
}

/// Returns the elapsed time of a command, and the CPU time of the thread `apply` and of the query
/// threads until its reply, in milliseconds.
fn time(cluster: &Cluster, connection: &mut Connection, command: &str) -> Result<[f64; 3]> {
    let before = Clocks::read(cluster.node(1));
    let began = Instant::now();
    connection.text(command)?;
    let elapsed = began.elapsed();
    let clocks = Clocks::read_since(cluster.node(1), &before);
    Ok([ms(elapsed), clocks.us_of("apply") / 1e3, clocks.us_of("query") / 1e3])
}

/// Repeats a SET, and returns the highest value of each of its times.
fn aftermath(cluster: &Cluster, connection: &mut Connection) -> Result<[f64; 3]> {
    let (began, mut longest) = (Instant::now(), [0.0; 3]);
    while began.elapsed() < AFTERMATH {
        longest = longer(longest, time(cluster, connection, "SET key value")?);
    }
    Ok(longest)
}

fn longer(one: [f64; 3], other: [f64; 3]) -> [f64; 3] {
    std::array::from_fn(|index| one[index].max(other[index]))
}

fn describe([elapsed, apply, query]: [f64; 3]) -> String {
    format!("{elapsed:.1} ms elapsed, CPU time of {apply:.1} ms to apply and {query:.1} ms to query")
}

impl Bulk {
    fn title(self) -> &'static str {
        match self {
            Bulk::NewFields => "new fields",
            Bulk::NewKeys => "new keys",
            Bulk::DeletedFields => "deleted fields",
        }
    }

    fn run(self, port: u16, size: u64) -> Result<()> {
        let in_order = Load { from_key: Some(0), pipeline: 50, ..SETS };
        match self {
            Bulk::NewFields => {
                add_fields(port, "other", OTHER_FIELDS)?;
                add_fields(port, "hash", size)
            }
            Bulk::NewKeys => in_order.run(port, size).map(drop),
            Bulk::DeletedFields => {
                add_fields(port, "hash", size + REMAINING_FIELDS)?;
                Load { line: &|n, _| format!("HDEL hash field:{n:012}"), ..in_order }.run(port, size).map(drop)
            }
        }
    }
}

fn add_fields(port: u16, key: &str, count: u64) -> Result<()> {
    let line = |batch: u64, _: &mut _| {
        let fields = (batch * FILL_FIELDS..(batch + 1) * FILL_FIELDS).map(|n| format!(" field:{n:012} {n:016x}"));
        format!("HSET {key}{}", fields.collect::<String>())
    };
    let load = Load { clients: 2, pipeline: SIZE_STEP / FILL_FIELDS, from_key: Some(0), line: &line, ..SETS };
    load.run(port, count / FILL_FIELDS).map(drop)
}
