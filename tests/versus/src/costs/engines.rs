//! What a change of the engine costs: the check of its conversion, and the old engine's standby.

use super::Settings;
use super::load::{Load, SETS};
use crate::figures::{in_turns, median};
use crate::outboard::{self, Cluster};
use crate::process::output;
use crate::usage::{peak_memory_bytes, settle};
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::path::Path;
use std::process::Command;

#[derive(Debug)]
struct Change {
    conversion_seconds: f64,
    check_seconds: f64,
    pause_us: u64,
}

/// What the checks add to a conversion. Each round changes from `kv` to `--engine` and back.
pub(super) fn conversions(settings: &Settings) -> Result<()> {
    let other = settings.flags.text("--engine");
    let cluster =
        settings.filled(settings.flags.number("--nodes")? as usize, "512MiB", settings.flags.number("--keys")?)?;
    let mut changes = [Vec::new(), Vec::new()];
    for _ in 0..settings.flags.number("--rounds")? {
        for (engine, changes) in [other, "kv"].into_iter().zip(&mut changes) {
            settle(cluster.servers())?;
            let change = convert(&cluster, engine)?;
            println!("{change:?}");
            changes.push(change);
            finalize(&cluster)?;
        }
    }
    for (name, changes) in [format!("kv -> {other}"), format!("{other} -> kv")].iter().zip(changes) {
        let conversion = median(changes.iter().map(|change| change.conversion_seconds).collect());
        let check = median(changes.iter().map(|change| change.check_seconds).collect());
        let pause = changes.iter().map(|change| change.pause_us).max().expect("there is a round");
        let ratio = check / conversion;
        println!("{name}: converted in {conversion:.1} s, checked in {check:.1} s, {ratio:.2} times; pause {pause} µs");
    }
    println!("at most {} MiB resident", peak_memory_bytes(cluster.servers())? as u64 >> 20);
    Ok(())
}

/// Upgrades a cluster. The command reports the times of its steps only on stderr.
fn convert(cluster: &Cluster, engine: &str) -> Result<Change> {
    let result = upgrade(cluster, engine).output()?;
    let steps = String::from_utf8_lossy(&result.stderr);
    ensure!(result.status.success(), "the upgrade to {engine} has failed: {steps}");
    let seconds = |step: &str| {
        let line = steps.lines().find(|line| line.trim_start().starts_with(step));
        let words: Vec<&str> = line.with_context(|| format!("no step is {step:?}: {steps}"))?.split(' ').collect();
        match words[..] {
            [.., number, "s"] => Ok(number.parse::<f64>()?),
            [.., number, "ms"] => Ok(number.parse::<f64>()? / 1e3),
            [.., number, "µs"] => Ok(number.parse::<f64>()? / 1e6),
            _ => bail!("the step {step:?} has no time: {steps}"),
        }
    };
    let pause_us = serde_json::from_slice::<Value>(&result.stdout)?["pause_us"].as_u64().unwrap_or(0);
    Ok(Change { conversion_seconds: seconds("converted")?, check_seconds: seconds("checked")?, pause_us })
}

/// The cost of applying a SET while another engine stands by. Two nodes change from `kv` to
/// `--engine` and back, and only one of them finalizes the changes.
pub(super) fn mirror(settings: &Settings) -> Result<()> {
    let rounds = settings.flags.number("--rounds")? as usize;
    let requests = settings.flags.number("--requests")?;
    let name = settings.flags.text("--engine");
    let other = if name == "chaos-2" { build_chaos_2()? } else { name.to_owned() };
    let nodes = [settings.filled(1, "1GiB", SETS.keys)?, settings.filled(1, "1GiB", SETS.keys)?];
    for (name, engine) in [(name, other.as_str()), ("kv", "kv")] {
        for cluster in &nodes {
            output(&mut upgrade(cluster, engine))?;
        }
        finalize(&nodes[0])?;
        for (pipeline, requests) in [(1, requests * 3 / 10), (16, requests)] {
            let load = Load { clients: 50, pipeline, ..SETS };
            let cost = |side: usize| Ok([load.cost(&nodes[side], requests)?.us_of("apply") / requests as f64]);
            let [[without], [with]] = in_turns(name, rounds, cost)?;
            let ratio = with / without;
            println!("{name}, pipelines of {pipeline}: {without:.1} µs, with a mirror {with:.1} µs, {ratio:.2} times");
        }
    }
    Ok(())
}

/// Builds the test engine that has the commands of `kv` in another layout, and returns its path.
fn build_chaos_2() -> Result<String> {
    let messages = outboard::build_package("outboard-test-engines")?;
    let mut files =
        messages.iter().filter_map(|message| Some(format!("{}/chaos_2.wasm", message["out_dir"].as_str()?)));
    files.find(|file| Path::new(file).exists()).context("cargo has not built chaos-2; give its file with --engine")
}

fn upgrade(cluster: &Cluster, engine: &str) -> Command {
    let mut command = cluster.admin();
    command.args(["-o", "json", "--timeout", "2m", "engine", "upgrade", engine, "--trial", "0s", "--yes"]);
    command
}

fn finalize(cluster: &Cluster) -> Result<()> {
    output(cluster.admin().args(["--timeout", "2m", "engine", "finalize"])).map(drop)
}
