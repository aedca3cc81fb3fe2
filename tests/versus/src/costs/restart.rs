//! How long one node with many keys takes no writes after a crash, and after a planned stop. It is
//! stopped amid pipelined SETs of random keys. The moment is random too, because the log that the
//! node has to replay grows and shrinks with its checkpoints.

use super::Settings;
use super::load::{Load, SETS, beside};
use crate::files::Files;
use crate::outboard::Cluster;
use crate::random::Random;
use crate::redis::protocol::await_set;
use crate::usage::peak_mib;
use anyhow::{Result, bail};
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// The names in `--stops`, and their signals.
const STOPS: [(&str, Signal); 2] = [("kill", Signal::KILL), ("term", Signal::TERM)];
/// The clients give up if a node still answers this long after its signal.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// In each round, the clients write for between half of `--seconds` and all of them.
pub(super) fn measure(settings: &Settings) -> Result<()> {
    let flags = &settings.flags;
    let (keys, rounds) = (flags.number("--keys")?, flags.number("--rounds")?);
    let longest_load = Duration::from_secs(flags.number("--seconds")?);
    let stops = flags.chosen("--stops", &STOPS.map(|stop| (stop.0, stop)))?;
    let mut cluster = settings.start(1, flags.text("--engine"), flags.text("--memory"))?;
    Load { from_key: Some(0), ..SETS }.run(cluster.port(1), keys)?;
    let mut random = Random::unseeded();
    for (name, signal) in stops {
        let mut longest = [Duration::ZERO; 3];
        for _ in 0..rounds {
            let length = longest_load.mul_f64((1.0 + random.fraction()) / 2.0);
            let (stop, peak) = stop_under_load(&mut cluster, keys, length, signal)?;
            let log_mib = Files::below(&cluster.dir(1).join("log")).bytes() >> 20;
            let start = start_and_write(&mut cluster)?;
            let times = [stop, start, stop + start];
            println!("{name} after {length:.1?}: {}; log of {log_mib} MiB, peak of {peak} MiB", describe(times));
            longest = std::array::from_fn(|index| longest[index].max(times[index]));
        }
        println!("{name}, longest of {rounds}: {}", describe(longest));
    }
    Ok(())
}

fn describe([stop, start, sum]: [Duration; 3]) -> String {
    format!("{stop:.2?} to stop, {start:.2?} from the start to a write, {sum:.2?} in all")
}

/// Sends the signal after `length`. Returns the time until the node has ended, and its peak memory
/// before the signal in MiB.
fn stop_under_load(cluster: &mut Cluster, keys: u64, length: Duration, signal: Signal) -> Result<(Duration, u64)> {
    let port = cluster.port(1);
    let write = |_: &_| {
        let result = Load { clients: 50, pipeline: 16, keys, ..SETS }.run_for(port, length + STOP_TIMEOUT);
        Ok((result.err(), Instant::now()))
    };
    let ((error, ended), (signalled, time, peak)) = beside(write, || {
        std::thread::sleep(length);
        let peak = peak_mib(cluster.node(1))?;
        let signalled = Instant::now();
        cluster.stop_node(1, signal)?;
        Ok((signalled, signalled.elapsed(), peak))
    })?;
    match error {
        Some(_) if ended >= signalled => Ok((time, peak)),
        Some(error) => Err(error.context("a write has failed before the node was stopped")),
        None => bail!("the node has kept answering after the signal"),
    }
}

/// Starts the only node again, and returns the time until its first write succeeds.
pub(super) fn start_and_write(cluster: &mut Cluster) -> Result<Duration> {
    let began = Instant::now();
    cluster.start_node(1)?;
    await_set(cluster.port(1))?;
    Ok(began.elapsed())
}
