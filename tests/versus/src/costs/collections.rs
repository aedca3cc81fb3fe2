//! The cost of commands on large collections, with the engine `redis`.

use super::load::{Load, SETS};
use super::{Settings, tables};
use crate::figures::median;
use crate::outboard::Cluster;
use crate::random::Random;
use crate::redis::protocol::Connection;
use crate::redis::threads::Clocks;
use crate::usage::{peak_mib, settle};
use anyhow::{Result, ensure};
use std::time::Instant;

/// Makes a command from a number below the size of the collection.
type Line = fn(u64, &mut Random) -> String;

/// Elements that one command adds while a collection is filled.
const FILL: u64 = 200;

/// The scores are multiples of this number at first, so that changed ones can fall in between.
const SCORE_STEP: u64 = 10;

const FILLING: [Line; 3] = [
    |batch, _| fill("RPUSH list", batch, |n| format!("element:{n:012}")),
    |batch, _| fill("HSET hash", batch, |n| format!("field:{n:012} {n:016x}")),
    |batch, _| fill("ZADD sorted", batch, |n| format!("{} member:{n:012}", n * SCORE_STEP)),
];

fn fill(start: &str, batch: u64, element: fn(u64) -> String) -> String {
    (batch * FILL..(batch + 1) * FILL).fold(start.to_owned(), |line, n| line + " " + &element(n))
}

/// Each pop follows its push, so the sizes stay the same.
const OPERATIONS: [(&str, Line); 9] = [
    ("RPUSH", |n, _| format!("RPUSH list element:{n:012}")),
    ("LPOP", |_, _| "LPOP list".into()),
    ("LINDEX", |n, _| format!("LINDEX list {n}")),
    ("LSET", |n, random| format!("LSET list {n} {:020}", random.number())),
    ("HGET", |n, _| format!("HGET hash field:{n:012}")),
    ("HSET", |n, random| format!("HSET hash field:{n:012} {:016x}", random.number())),
    ("ZSCORE", |n, _| format!("ZSCORE sorted member:{n:012}")),
    ("ZRANK", |n, _| format!("ZRANK sorted member:{n:012}")),
    ("ZADD", |n, random| format!("ZADD sorted {} member:{n:012}", random.number() % ((n + 1) * SCORE_STEP * 2))),
];

fn filled(settings: &Settings, elements: u64) -> Result<Cluster> {
    let cluster = settings.start(1, "redis", "512MiB")?;
    for line in &FILLING {
        let load = Load { clients: 2, pipeline: 4, from_key: Some(0), line, ..SETS };
        load.run(cluster.port(1), elements.div_ceil(FILL))?;
    }
    Ok(cluster)
}

/// Two nodes are measured in turn. A cost includes the flushes and merges that follow.
pub(super) fn measure(settings: &Settings) -> Result<()> {
    let many = settings.flags.number("--elements")?;
    let few = many.min(100_000);
    let rounds = settings.flags.number("--rounds")?;
    let requests = settings.flags.number("--requests")?;
    let began = Instant::now();
    let nodes = [(filled(settings, few)?, few), (filled(settings, many)?, many)];
    println!("filled in {:.0?}", began.elapsed());
    let mut costs = OPERATIONS.map(|_| [Vec::new(), Vec::new()]);
    for _ in 0..rounds {
        for ((_, line), costs) in OPERATIONS.iter().zip(&mut costs) {
            for ((cluster, keys), costs) in nodes.iter().zip(costs) {
                tables(cluster).prefetch()?;
                settle(cluster.servers())?;
                let before = Clocks::read(cluster.node(1));
                Load { clients: 50, pipeline: 1, keys: *keys, line, ..SETS }.run(cluster.port(1), requests)?;
                settle(cluster.servers())?;
                costs.push(Clocks::read_since(cluster.node(1), &before).total_us() / requests as f64);
            }
        }
    }
    for ((name, _), costs) in OPERATIONS.into_iter().zip(costs) {
        let of_means = costs[1].iter().sum::<f64>() / costs[0].iter().sum::<f64>();
        let [small, large] = costs.map(median);
        let ratio = large / small;
        println!(
            "{name:<6} {small:.1} µs with {few}, {large:.1} µs with {many}: {ratio:.2} times (means {of_means:.2})"
        );
    }
    let large = &nodes[1].0;
    println!("at most {} MiB resident", peak_mib(large.node(1))?);
    let mut connection = Connection::open(large.port(1))?;
    let began = Instant::now();
    ensure!(connection.integer("DEL list hash sorted")? == 3, "a collection is missing");
    println!("DEL of all three replies after {:.1?}", began.elapsed());
    Ok(())
}
