//! Counts the instructions and the fuel that a request costs in the thread that runs the engine.
//! `host/docs/internals/performance.md` has the method and the results.
//!
//! The program starts itself under callgrind once for each load, and leaves the profiles in a
//! directory.
#![allow(clippy::print_stdout, reason = "a program that prints")]

mod bullmq;
mod loads;
mod machine;

use anyhow::{Context, Result, bail, ensure};
use loads::{LOADS, Load};
use machine::{Machine, Step};
use outboard_sandbox::{Limits, Sandbox};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The allocator of a node.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "usage: instructions --engine FILE [--bullmq PACKAGE_DIR] [--out DIR] [LOAD...]";
/// Names the load of a process that runs under callgrind.
const COUNTED_LOAD: &str = "OUTBOARD_COUNTED_LOAD";

struct Options {
    engine: Vec<u8>,
    bullmq: PathBuf,
    /// For the profiles and the compiled engine.
    out: PathBuf,
    loads: Vec<&'static Load>,
}

fn main() -> Result<()> {
    let options = options()?;
    let sandbox = Sandbox::new(Limits::default(), Some(options.out.join("compiled")))?;
    if let Ok(name) = std::env::var(COUNTED_LOAD) {
        return run(loads::named(&name)?, &sandbox, &options);
    }
    // Compiling would take many minutes under callgrind.
    sandbox.admit(&options.engine)?;
    println!("{:<10}{:>14}{:>12}", "load", "instructions", "fuel");
    for load in &options.loads {
        let [instructions, fuel] = count(load, &options)?.map(|total| total / load.requests());
        println!("{:<10}{instructions:>14}{fuel:>12}", load.name);
    }
    Ok(())
}

fn options() -> Result<Options> {
    let mut options = Options {
        engine: Vec::new(),
        bullmq: "tests/clients/node/node_modules/bullmq".into(),
        out: "target/instructions".into(),
        loads: Vec::new(),
    };
    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        let mut path = || args.next().map(PathBuf::from).context(USAGE);
        match arg.as_str() {
            "--engine" => options.engine = std::fs::read(path()?).context("cannot read the engine")?,
            "--bullmq" => options.bullmq = path()?,
            "--out" => options.out = path()?,
            flag if flag.starts_with('-') => bail!(USAGE),
            name => options.loads.push(loads::named(name)?),
        }
    }
    ensure!(!options.engine.is_empty(), USAGE);
    if outboard_component::is_core_module(&options.engine) {
        options.engine = outboard_component::componentize(&options.engine)?;
    }
    if options.loads.is_empty() {
        options.loads.extend(&LOADS);
    }
    Ok(options)
}

/// Returns the instructions and the fuel of a whole load.
fn count(load: &Load, options: &Options) -> Result<[u64; 2]> {
    let profile = options.out.join(format!("{}.callgrind", load.name));
    let output = Command::new("valgrind")
        .args(["--quiet", "--tool=callgrind", "--instr-atstart=no", "--toggle-collect=instructions::counted"])
        .arg(format!("--callgrind-out-file={}", profile.display()))
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .env(COUNTED_LOAD, load.name)
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start valgrind; install it first")?;
    ensure!(output.status.success(), "the load {} has failed", load.name);
    let profile = std::fs::read_to_string(profile)?;
    let total = profile.lines().find_map(|line| line.strip_prefix("totals: ")).filter(|total| *total != "0");
    Ok([total.context("callgrind has counted nothing")?.parse()?, String::from_utf8(output.stdout)?.trim().parse()?])
}

/// Runs a load in this process, and prints its fuel.
fn run(load: &Load, sandbox: &Sandbox, options: &Options) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let mut machine = Machine::open(folder.path(), sandbox, &options.engine)?;
    let mut steps = load.steps(&mut machine, &options.bullmq)?;
    let uncounted = steps.len() - load.batches;
    let (preparation, steps) = steps.split_at_mut(uncounted);
    machine.run(preparation)?;
    start_instrumentation()?;
    println!("{}", counted(&mut machine, steps)?);
    Ok(())
}

/// Until this call, callgrind runs the program ten times as fast.
fn start_instrumentation() -> Result<()> {
    let process = format!("--pid={}", std::process::id());
    let arguments = [&process, "--max-invoke-ms=0", "instrumentation", "on"];
    let mut vgdb = Command::new("vgdb").args(arguments).stderr(Stdio::null()).spawn()?;
    // Valgrind takes commands only while the program runs.
    while vgdb.try_wait()?.is_none() {}
    Ok(())
}

/// Callgrind counts the instructions within this function.
#[inline(never)]
fn counted(machine: &mut Machine, steps: &mut [Step]) -> Result<u64> {
    std::hint::black_box(machine.run(steps))
}
