//! Command line of the simulator: runs one seed, a range of seeds, or as many as fit into a given
//! time.
#![allow(clippy::print_stdout, reason = "a command-line program prints its results")]

use anyhow::{Context, Result, bail, ensure};
use clap::Parser;
use outboard_sim::campaign::Campaign;
use outboard_sim::engines::Engines;
use outboard_sim::mutation::Mutation;
use outboard_sim::plan::{Fault, MILLI, Plan};
use outboard_sim::report::Report;
use outboard_sim::{shrink, simulation};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

/// A third of the time of a simulation is spent on memory allocation.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulate whole clusters in one thread, from one seed.
#[derive(Parser)]
#[command(name = "outboard-sim")]
struct Arguments {
    /// Run this seed twice, and print the end of its trace if it fails.
    #[arg(long)]
    seed: Option<u64>,
    /// Run these seeds: FIRST..END.
    #[arg(long)]
    seeds: Option<String>,
    /// Run for this many minutes, starting with --seeds or with a seed from the clock.
    #[arg(long)]
    minutes: Option<f64>,
    /// Inject only sick disks on a minority, and check that the other nodes keep serving.
    #[arg(long)]
    sick_minority: bool,
    /// Make only planned changes while one node is slow, and check that no client notices them.
    #[arg(long, conflicts_with = "sick_minority")]
    maintenance: bool,
    /// Let connections pipeline expensive writes, and check that no other client waits for long.
    #[arg(long, conflicts_with_all = ["sick_minority", "maintenance"])]
    greedy: bool,
    /// Grow a cluster from one voter, return its nodes from old copies, and check that there is only one cluster.
    #[arg(long, conflicts_with_all = ["sick_minority", "maintenance", "greedy"])]
    old_copies: bool,
    /// Disable these faults (separated by commas).
    #[arg(long, value_delimiter = ',')]
    without: Vec<String>,
    /// Stop injecting faults after this many simulated milliseconds.
    #[arg(long)]
    faults_ms: Option<u64>,
    /// Limit the number of operations of all clients.
    #[arg(long)]
    operations: Option<u64>,
    /// Break one guarantee on purpose.
    #[arg(long)]
    mutation: Option<String>,
    /// Break each guarantee in turn, and print which check finds it and with which seed.
    #[arg(long)]
    mutations: bool,
    /// Search for the smallest plan that fails in the same way.
    #[arg(long)]
    shrink: bool,
    /// Print the trace of --seed even if it does not fail.
    #[arg(long)]
    tell: bool,
    /// Print at most this many lines from the end of the trace.
    #[arg(long, default_value_t = 120)]
    lines: usize,
    /// Number of parallel simulations; by default one for each core.
    #[arg(long)]
    threads: Option<usize>,
    /// Stop after this many failures.
    #[arg(long, default_value_t = 1)]
    failures: usize,
}

fn main() -> Result<ExitCode> {
    // The simulator catches panics and reports them with their seed, so the default message is not
    // needed.
    std::panic::set_hook(Box::new(|_| {}));
    let arguments = Arguments::parse();
    let engines = Engines::compile()?;
    if arguments.mutations {
        return Ok(print_mutation_table(&engines));
    }
    match arguments.seed {
        Some(seed) => run_seed(&arguments, &engines, seed),
        None => run_campaign(&arguments, &engines),
    }
}

impl Arguments {
    fn plan(&self, seed: u64) -> Result<Plan> {
        let named = |name: &String| Fault::named(name).with_context(|| format!("unknown fault {name}"));
        let without: BTreeSet<Fault> = self.without.iter().map(named).collect::<Result<_>>()?;
        let drawn = if self.sick_minority {
            Plan::with_sick_minority(seed)
        } else if self.maintenance {
            Plan::with_maintenance(seed)
        } else if self.greedy {
            Plan::with_greedy_clients(seed)
        } else if self.old_copies {
            Plan::with_old_copies(seed)
        } else {
            Plan::of(seed)
        };
        let mut plan = drawn.without(&without);
        plan.faults_us = self.faults_ms.map_or(plan.faults_us, |ms| ms * MILLI);
        plan.operations_max = self.operations.unwrap_or(u64::MAX);
        if let Some(name) = &self.mutation {
            let mutation = Mutation::ALL.into_iter().find(|mutation| mutation.name() == name);
            plan = plan.mutated(mutation.with_context(|| format!("unknown mutation {name}"))?);
        }
        Ok(plan)
    }
}

/// Runs one seed twice. The second run must equal the first and records the trace.
fn run_seed(arguments: &Arguments, engines: &Engines, seed: u64) -> Result<ExitCode> {
    let plan = arguments.plan(seed)?;
    let report = simulation::run(&plan, engines, false);
    let again = simulation::run(&plan, engines, true);
    ensure!(report.trace_hash == again.trace_hash, "two runs of seed {seed} differ; they must be equal");
    println!("{plan:?}");
    println!("{}", again.figures);
    println!("trace {:016x}", again.trace_hash);
    if again.failure.is_none() {
        if arguments.tell {
            print_end(&again, arguments.lines);
        }
        println!("no check failed");
        return Ok(ExitCode::SUCCESS);
    }
    print_failure(&plan, &again, arguments.lines);
    if arguments.shrink {
        let (plan, _) = shrink::shrink(&plan, engines);
        println!("\nsmallest plan that fails in the same way:");
        print_failure(&plan, &simulation::run(&plan, engines, true), arguments.lines);
    }
    Ok(ExitCode::FAILURE)
}

fn print_end(report: &Report, lines: usize) {
    let unprinted = report.lines.len().saturating_sub(lines);
    report.lines[unprinted..].iter().for_each(|line| println!("{line}"));
}

fn print_failure(plan: &Plan, report: &Report, lines: usize) {
    let Some(failure) = &report.failure else { return };
    print_end(report, lines);
    let seconds = failure.at_us as f64 / 1e6;
    println!("FAILED after {seconds:.6} simulated seconds: {}: {}", failure.violation.check, failure.violation.what);
    println!("to repeat it: {}", plan.line());
}

fn run_campaign(arguments: &Arguments, engines: &Engines) -> Result<ExitCode> {
    let limit = arguments.minutes.map(|minutes| Duration::from_secs_f64(minutes * 60.0));
    let seeds = match (&arguments.seeds, limit) {
        (Some(range), _) => parse_range(range)?,
        (None, Some(_)) => {
            let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH)?;
            let first = u64::try_from(now.as_micros())? << 8;
            first..u64::MAX
        }
        (None, None) => bail!("specify --seed N, --seeds FIRST..END or --minutes M"),
    };
    arguments.plan(seeds.start)?;
    let threads = arguments.threads.or_else(|| std::thread::available_parallelism().ok().map(usize::from)).unwrap_or(1);
    let campaign = Campaign { seeds, limit, threads, failures_max: arguments.failures };
    let plan = |seed| arguments.plan(seed).expect("the arguments are valid");
    let outcome = campaign.run(engines, plan, |figures| {
        println!("… {} schedules, {:.1} simulated hours", figures.schedules, figures.simulated_us as f64 / 3.6e9);
    });
    for (plan, failure) in &outcome.failures {
        println!("\nseed {} FAILED: {}: {}", plan.seed, failure.violation.check, failure.violation.what);
        println!("to repeat it: {}", plan.line());
    }
    if let Some((plan, _)) = outcome.failures.first() {
        let (plan, _) = shrink::shrink(plan, engines);
        println!("\nsmallest plan that fails like the first one:");
        print_failure(&plan, &simulation::run(&plan, engines, true), arguments.lines);
    }
    let seconds = outcome.took.as_secs_f64();
    let rate = outcome.figures.schedules as f64 / seconds;
    println!("\n{}\n{seconds:.1} s of real time, {rate:.1} schedules/s on {threads} threads", outcome.figures);
    Ok(if outcome.failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Number of seeds within which a check must find each mutation.
const MUTATION_SEEDS: u64 = 300;

fn print_mutation_table(engines: &Engines) -> ExitCode {
    let mut all_found = true;
    for mutation in Mutation::ALL {
        let campaign = Campaign { seeds: 0..MUTATION_SEEDS, limit: None, threads: 1, failures_max: 1 };
        let outcome = campaign.run(engines, |seed| Plan::with_mutation(seed, mutation), |_| {});
        match outcome.failures.first() {
            Some((plan, failure)) => {
                println!("{:18} {:24} seed {}", mutation.name(), failure.violation.check, plan.seed);
            }
            None => {
                println!("{:18} NOT DETECTED", mutation.name());
                all_found = false;
            }
        }
    }
    if all_found { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn parse_range(text: &str) -> Result<std::ops::Range<u64>> {
    let (first, end) = text.split_once("..").context("a range has the form FIRST..END")?;
    let first: u64 = first.parse()?;
    let end: u64 = end.parse()?;
    ensure!(first < end, "the range {text} is empty");
    Ok(first..end)
}
