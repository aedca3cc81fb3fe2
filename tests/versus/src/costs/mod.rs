//! Measures what Outboard alone needs for much data, for restarts and for changes: CPU time,
//! memory, disk space and pauses. Each measurement prints its figures, and none has a goal.
//!
//! The second argument names one of [`MEASUREMENTS`]. `load.rs` has their clients.

mod collections;
mod curve;
mod data;
mod engines;
mod follow;
mod keys;
mod load;
mod replacement;
mod restart;
mod soak;
mod stalls;

use crate::documents;
use crate::files::Files;
use crate::flags::Flags;
use crate::outboard::{self, Cluster};
use crate::process::wait_for;
use crate::redis::protocol::replies;
use anyhow::{Result, bail};
use load::{Load, SETS};
use std::path::PathBuf;

type Measure = fn(&Settings) -> Result<()>;

/// The name of each measurement, its flags with their defaults, and its function.
const MEASUREMENTS: [(&str, &str, Measure); 12] = [
    ("curve", "--keys 1000000,5000000,20000000 --memory 4GiB --pipelines 1,16 --rounds 3 --seconds 10", curve::measure),
    ("scan", "--keys 1000000 --rounds 3", keys::scan),
    ("expiry", "--keys 1000000 --nodes 1", keys::expiry),
    ("collections", "--elements 10000000 --rounds 5 --requests 20000", collections::measure),
    ("data", "--megabytes 3000 --memory 512MiB,4GiB", data::cost),
    (
        "restart",
        "--keys 5000000 --memory 4GiB --engine redis --stops kill,term --rounds 5 --seconds 60",
        restart::measure,
    ),
    (
        "stalls",
        "--sizes 200000,2000000 --memory 4GiB --cases del,scan,randomkey,expiry,hscan,hgetall,flushall",
        stalls::measure,
    ),
    ("replacement", "--megabytes 1000,10000 --rounds 3 --writes new,old", replacement::measure),
    ("follow", "--megabytes 2000 --nodes 1 --rate 10000 --seconds 60 --redis redis-server", follow::measure),
    ("conversions", "--keys 1000000 --nodes 3 --rounds 3 --engine redis", engines::conversions),
    ("mirror", "--rounds 5 --requests 100000 --engine chaos-2", engines::mirror),
    ("soak", "--requests 100000000", soak::measure),
];

/// Runs the measurement that the arguments name.
pub(crate) fn measure(mut args: impl Iterator<Item = String>) -> Result<()> {
    let name = args.next().unwrap_or_default();
    let Some((_, defaults, measure)) = MEASUREMENTS.into_iter().find(|(known, ..)| *known == name) else {
        let all = MEASUREMENTS.map(|(name, defaults, _)| format!("  {name} {defaults}")).join("\n");
        bail!("usage: costs NAME [--outboard PATH] [FLAGS]; these are the names, with their default flags:\n{all}");
    };
    let flags = Flags::parse(args, &["--outboard <path>", defaults])?;
    measure(&Settings { program: outboard::program(&flags)?, flags })
}

/// The program to measure, and the flags of one measurement.
struct Settings {
    program: PathBuf,
    flags: Flags,
}

impl Settings {
    /// Starts a cluster, and waits until each node serves Redis clients.
    fn start(&self, nodes: usize, engine: &str, memory: &str) -> Result<Cluster> {
        // The small reserve leaves the disk to the data.
        let flags = ["--engine", engine, "--memory", memory, "--disk-reserve", "64MiB"];
        let cluster = Cluster::start_local(&self.program, nodes, &flags)?;
        for port in cluster.redis_ports() {
            wait_for("a node to serve", || Ok(serves(*port)))?;
        }
        Ok(cluster)
    }

    /// Starts a cluster with the engine `kv` that has this many keys of [`SETS`].
    fn filled(&self, nodes: usize, memory: &str, keys: u64) -> Result<Cluster> {
        let cluster = self.start(nodes, "kv", memory)?;
        Load { from_key: Some(0), ..SETS }.run(cluster.leaders_redis_port()?, keys)?;
        Ok(cluster)
    }
}

/// Returns whether a node answers a read, for which it needs an engine and a leader.
fn serves(port: u16) -> bool {
    replies(port, "GET absent\r\n", "$-1\r\n").unwrap_or(false)
}

/// Lists the files of the tables of n1.
fn tables(cluster: &Cluster) -> Files {
    Files::below(&cluster.dir(1).join("tables"))
}
