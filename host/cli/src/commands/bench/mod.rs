//! `bench`: sends requests like real clients do and measures throughput and latency.
//!
//! The benchmark often shares the machine with the nodes. Therefore it runs on one thread and does
//! little work per request: values are slices of random data that is generated once, and replies
//! are not parsed. Each connection has a session, so that a repeated put is applied only once.

mod keys;
mod load;
mod report;

use std::time::Duration;

use crate::commands::status;
use crate::error::CliError;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;
use crate::units;
use clap::{Args, ValueEnum};
use keys::Keys;
use load::{Load, Plan};
use report::{Report, Setting};

/// Flags of `bench`.
#[derive(Args, Clone, Debug)]
pub(crate) struct BenchArgs {
    /// Type of the requests
    #[arg(value_enum)]
    operation: Operation,
    /// Number of concurrent clients
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    clients: u32,
    /// Number of connections that the clients share
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=1_024))]
    connections: u32,
    /// Number of requests that each client has in flight
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_024))]
    pipeline: u32,
    /// Number of different keys
    #[arg(long, value_name = "N", default_value_t = 100_000)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    keys: u64,
    /// How keys are chosen
    #[arg(long, value_enum, default_value_t = Distribution::Uniform)]
    distribution: Distribution,
    /// Size of the values
    #[arg(long, value_name = "SIZE", default_value = "256", value_parser = parse_value_size)]
    value_size: u64,
    /// Duration of the benchmark [default: 10s unless --requests is given]
    #[arg(long, value_name = "TIME", value_parser = units::parse_duration)]
    duration: Option<Duration>,
    /// Total number of requests
    #[arg(long, value_name = "N")]
    requests: Option<u64>,
    /// Requests per second; the latency of a delayed request counts from the time at which it was
    /// due
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    rate: Option<u64>,
    /// Fraction of gets in a mixed benchmark, from 0 to 1
    #[arg(long, value_name = "0..1", default_value_t = 0.9, value_parser = parse_ratio)]
    read_ratio: f64,
    /// Warm-up time before the measurement [default: 1s, none with --requests]
    #[arg(long, value_name = "TIME", value_parser = units::parse_duration)]
    warmup: Option<Duration>,
    /// Send puts without a session; a put may be applied twice if its response is lost
    #[arg(long)]
    no_session: bool,
}

/// The type of the requests.
#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
pub(crate) enum Operation {
    /// Set keys
    Put,
    /// Get keys
    Get,
    /// Get and set keys
    Mixed,
}

impl Operation {
    fn name(self) -> &'static str {
        match self {
            Operation::Put => "put",
            Operation::Get => "get",
            Operation::Mixed => "mixed",
        }
    }
}

/// The distribution of keys.
#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
pub(crate) enum Distribution {
    /// All keys are equally likely
    Uniform,
    /// A few keys are much more frequent than the others (Zipf's law, exponent 0.99)
    Zipf,
    /// All keys in order, starting over after the last one
    Sequential,
}

impl Distribution {
    fn name(self) -> &'static str {
        match self {
            Distribution::Uniform => "uniform",
            Distribution::Zipf => "zipf",
            Distribution::Sequential => "sequential",
        }
    }
}

pub(crate) async fn run(global: &Global, args: BenchArgs, out: &mut Output) -> Result<(), CliError> {
    let context = session::context(global)?;
    let mut clients = Vec::new();
    for _ in 0..args.connections.min(args.clients) {
        let client = session::reach(global, &context).await?;
        clients.push(client.select(global.database.unwrap_or(0)));
    }
    let status = clients[0].status().await?;
    let setting = Setting {
        nodes: status.members.len(),
        engine: status::engine(&status).map(|engine| engine.title()).unwrap_or_default(),
        durability: durability(&status),
        consistency: global.consistency,
        args: args.clone(),
    };
    let plan = Plan {
        operation: args.operation,
        workers: args.clients as usize * args.pipeline as usize,
        read_ratio: args.read_ratio,
        value_bytes: args.value_size as usize,
        duration: args.duration.or(args.requests.is_none().then_some(Duration::from_secs(10))),
        requests: args.requests,
        rate: args.rate,
        without_session: args.no_session,
        warmup: args.warmup.unwrap_or(if args.requests.is_some() { Duration::ZERO } else { Duration::from_secs(1) }),
    };
    let keys = Keys::new(args.keys, args.distribution);
    let tally = Load::new(clients.clone(), keys, plan).run(global.quiet).await;
    for client in clients {
        client.close().await;
    }
    let report = Report { setting, tally };
    if out.format().is_json() {
        out.document(&report.document())?;
    } else {
        report.text().iter().try_for_each(|line| out.line(line))?;
    }
    out.flush()?;
    report.exit_status()
}

/// Returns the durability that the nodes report. It should be the same for all nodes.
fn durability(status: &outboard_wire::status::ClusterStatus) -> String {
    let mut words: Vec<&str> = status
        .members
        .iter()
        .filter_map(|member| member.status.as_ref())
        .map(|node| node.durability.as_str())
        .collect();
    words.sort_unstable();
    words.dedup();
    words.join(" and ")
}

fn parse_ratio(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(ratio) if (0.0..=1.0).contains(&ratio) => Ok(ratio),
        Ok(_) | Err(_) => Err("expected a number from 0 to 1".to_owned()),
    }
}

fn parse_value_size(text: &str) -> Result<u64, String> {
    let most = outboard_wire::limits::VALUE_BYTES_MAX as u64;
    let bytes = units::parse_size(text)?;
    if bytes <= most { Ok(bytes) } else { Err(format!("the limit for values is {}", units::size(most))) }
}
