//! The replacement of one node of three while a client writes 5 MB/s. The disk needs three times
//! the size of the data. The sizes alternate, and every round of a size begins with the same files.
//!
//! With `--writes new` the client adds keys, and with `old` it overwrites random keys. Each node
//! then looks up the old records, so the latency of its disk can limit the rate.

use super::data::{DOCUMENTS_PER_MB, document};
use super::load::{Load, SETS, at_pace, beside, percentiles};
use super::{Settings, documents, serves, tables};
use crate::figures::median;
use crate::outboard::{Cluster, NODES};
use crate::process::{output, wait_for};
use crate::random::Random;
use crate::redis::protocol::Connection;
use crate::usage::{peak_mib, settle};
use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use std::path::Path;
use std::time::{Duration, Instant};

/// The client sends this many SETs at a time, every 20 ms.
const PIPELINE: u64 = 100;
const PIPELINE_INTERVAL: Duration = Duration::from_millis(20);
/// With less data, the other nodes still have their whole log, and send it instead of a snapshot.
const MEGABYTES_MIN: u64 = 500;
/// The measurement fails if the new node takes longer than this.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(600);

/// The keys that the client writes during the replacement.
#[derive(Copy, Clone, Debug)]
enum Writes {
    NewKeys,
    OldKeys,
}

struct Client {
    /// Prepared values, so that the client leaves the processors to the nodes. They are too many to
    /// repeat within a compressed block.
    values: Vec<String>,
}

impl Client {
    fn set(&self, key: u64) -> String {
        format!("SET {} {}", documents::key(key), self.values[key as usize % self.values.len()])
    }

    /// Returns the pipeline with this number, for a cluster that began with `keys`.
    fn pipeline(&self, number: u64, keys: u64, writes: Writes, random: &mut Random) -> Vec<String> {
        let first = keys + number * PIPELINE;
        let set = |new| match writes {
            Writes::NewKeys => self.set(new),
            Writes::OldKeys => self.set(random.number() % keys),
        };
        (first..first + PIPELINE).map(set).collect()
    }
}

/// `--megabytes` has ascending sizes.
pub(super) fn measure(settings: &Settings) -> Result<()> {
    let kinds = settings.flags.chosen("--writes", &[("new", Writes::NewKeys), ("old", Writes::OldKeys)])?;
    let mut random = Random::default();
    let client = Client { values: (0..50_021).map(|_| document(&mut random)).collect() };
    let mut cluster = settings.start(NODES, "redis", "2GiB")?;
    make_n1_lead(&cluster)?;
    cluster.stop_node(3, Signal::KILL)?;
    let folder = cluster.folder().to_owned();
    let saved = |keys: u64, n: usize| folder.join(format!("saved-{keys}-{n}"));
    let mut loaded = 0;
    let mut cases = Vec::new();
    for megabytes in settings.flags.text("--megabytes").split(',') {
        let keys = megabytes.parse::<u64>().context("--megabytes needs numbers")? * DOCUMENTS_PER_MB;
        ensure!(keys >= MEGABYTES_MIN * DOCUMENTS_PER_MB, "--megabytes needs sizes of at least {MEGABYTES_MIN}");
        ensure!(keys > loaded, "--megabytes needs ascending sizes");
        let load = Load { clients: 4, pipeline: 250, from_key: Some(loaded), line: &|key, _| client.set(key), ..SETS };
        load.run(cluster.port(1), keys - loaded)?;
        loaded = keys;
        settle(&cluster.servers()[..2])?;
        println!("{megabytes} MB in tables of {} MB", tables(&cluster).bytes() / 1_000_000);
        restart_two(&mut cluster, |n, dir| copy_node(dir, &saved(keys, n)))?;
        cases.extend(kinds.iter().map(|writes| (keys, *writes, Vec::new())));
    }
    for _ in 0..settings.flags.number("--rounds")? {
        for (keys, writes, seconds) in &mut cases {
            restart_two(&mut cluster, |n, dir| {
                std::fs::remove_dir_all(dir)?;
                copy_node(&saved(*keys, n), dir)
            })?;
            seconds.push(replace(&mut cluster, &client, *keys, *writes)?);
            cluster.stop_node(3, Signal::KILL)?;
        }
    }
    let mut first = None;
    for (keys, writes, seconds) in cases {
        let seconds = median(seconds);
        let ratio = seconds / *first.get_or_insert(seconds);
        let megabytes = keys / DOCUMENTS_PER_MB;
        println!("{megabytes} MB, {writes:?}: {seconds:.1} s of CPU time, {ratio:.1} times the first");
    }
    Ok(())
}

/// Calls `work` with the directories of n1 and n2 while both are stopped. Afterwards n1 leads.
fn restart_two(cluster: &mut Cluster, work: impl Fn(usize, &Path) -> std::io::Result<()>) -> Result<()> {
    for n in [2, 1] {
        cluster.stop_node(n, Signal::TERM)?;
        work(n, &cluster.dir(n))?;
    }
    cluster.start_node(1)?;
    cluster.start_node(2)?;
    make_n1_lead(cluster)
}

/// This also works while n3 is down, and `status` therefore fails.
fn make_n1_lead(cluster: &Cluster) -> Result<()> {
    wait_for("n1 to lead", || {
        // A transfer fails while the node starts or lags, and the next attempt repeats it.
        output(cluster.admin().args(["leader", "transfer", "n1"])).ok();
        let port = cluster.port(1);
        Ok(serves(port) && Connection::open(port)?.text("INFO outboard")?.contains("node_role:leader"))
    })
}

/// Copies a data directory. The sorted files and the ballast never change, so links are enough.
fn copy_node(from: &Path, to: &Path) -> std::io::Result<()> {
    if from.is_dir() {
        std::fs::create_dir(to)?;
        from.read_dir()?.flatten().try_for_each(|entry| copy_node(&entry.path(), &to.join(entry.file_name())))?;
        std::fs::set_permissions(to, from.metadata()?.permissions())
    } else if from.ends_with("ballast") || from.parent().is_some_and(|dir| dir.ends_with("tree/tables")) {
        std::fs::hard_link(from, to)
    } else {
        std::fs::copy(from, to).map(drop)
    }
}

/// Replaces the dead n3. Returns the CPU time of all nodes until it has caught up, in seconds.
fn replace(cluster: &mut Cluster, client: &Client, keys: u64, writes: Writes) -> Result<f64> {
    std::fs::remove_dir_all(cluster.dir(3))?;
    output(cluster.admin().args(["--timeout", "2m", "member", "replace", "n3", "--out"]).arg(cluster.dir(3)))?;
    settle(&cluster.servers()[..2])?;
    let sent_before = snapshots_sent(cluster)?;
    let before_us = [cluster.node(1).processor_us(), cluster.node(2).processor_us(), 0.0];
    let cpu_seconds = |cluster: &Cluster| [1, 2, 3].map(|n| (cluster.node(n).processor_us() - before_us[n - 1]) / 1e6);
    let port = cluster.port(1);
    let mut random = Random::default();
    let began = Instant::now();
    let pipeline = |number| client.pipeline(number, keys, writes, &mut random);
    let (latencies, start) = beside(
        |is_done| at_pace(port, PIPELINE_INTERVAL, is_done, pipeline),
        || {
            cluster.start_node(3)?;
            // The new node first loads its engine, which takes equally long at every size.
            wait_for("the snapshot", || Ok(snapshots_sent(cluster)? > sent_before))?;
            let seconds: f64 = cpu_seconds(cluster).iter().sum();
            let start = format!("{:.1?} and {seconds:.1} s of CPU time", began.elapsed());
            while !cluster.log(3)?.contains("caught up with") && snapshots_sent(cluster)? <= sent_before + 1 {
                ensure!(began.elapsed() < CATCH_UP_TIMEOUT, "the new node has not caught up in {CATCH_UP_TIMEOUT:?}");
                std::thread::sleep(Duration::from_millis(100));
            }
            Ok(start)
        },
    )?;
    let took = began.elapsed();
    let seconds = cpu_seconds(cluster);
    let snapshots = snapshots_sent(cluster)? - sent_before;
    let rate = (latencies.len() as u64 * PIPELINE) as f64 / DOCUMENTS_PER_MB as f64 / took.as_secs_f64();
    let memory = [peak_mib(cluster.node(1))?, peak_mib(cluster.node(3))?];
    let megabytes = keys / DOCUMENTS_PER_MB;
    println!("{megabytes} MB, {writes:?}: {took:.1?}, CPU seconds {seconds:.1?}, peak MiB of n1 and n3 {memory:?}");
    println!("    {rate:.1} MB/s without a failed write, {}", percentiles(&latencies));
    println!("    before the snapshot: {start}");
    ensure!(snapshots == 1, "the new node has needed {snapshots} snapshots");
    cluster.check()?;
    let votes = || cluster.document(&["status"]).is_ok_and(|status| status["nodes"][2]["voter"] == true);
    wait_for("the vote of n3", || Ok(votes()))?;
    Ok(seconds.iter().sum())
}

fn snapshots_sent(cluster: &Cluster) -> Result<usize> {
    Ok((cluster.log(1)? + &cluster.log(2)?).matches("sending a snapshot").count())
}
