//! The flags of `bench`.

use crate::units;
use clap::{Args, ValueEnum};
use std::time::Duration;

/// Flags of `bench`.
#[derive(Args, Clone, Debug)]
pub(crate) struct BenchArgs {
    /// Type of the requests
    #[arg(value_enum)]
    pub(super) operation: Operation,
    /// Number of concurrent clients
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(super) clients: u32,
    /// Number of connections that the clients share
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=1_024))]
    pub(super) connections: u32,
    /// Number of requests that each client has in flight
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_024))]
    pub(super) pipeline: u32,
    /// Number of different keys
    #[arg(long, value_name = "N", default_value_t = 100_000)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    pub(super) keys: u64,
    /// How keys are chosen
    #[arg(long, value_enum, default_value_t = Distribution::Uniform)]
    pub(super) distribution: Distribution,
    /// Size of the values
    #[arg(long, value_name = "SIZE", default_value = "256", value_parser = parse_value_size)]
    pub(super) value_size: u64,
    /// Duration of the benchmark [default: 10s unless --requests is given]
    #[arg(long, value_name = "TIME", value_parser = units::parse_duration)]
    pub(super) duration: Option<Duration>,
    /// Total number of requests
    #[arg(long, value_name = "N")]
    pub(super) requests: Option<u64>,
    /// Requests per second; the latency of a delayed request counts from the time at which it was
    /// due
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub(super) rate: Option<u64>,
    /// Fraction of gets in a mixed benchmark, from 0 to 1
    #[arg(long, value_name = "0..1", default_value_t = 0.9, value_parser = parse_ratio)]
    pub(super) read_ratio: f64,
    /// Warm-up time before the measurement [default: 1s, none with --requests]
    #[arg(long, value_name = "TIME", value_parser = units::parse_duration)]
    pub(super) warmup: Option<Duration>,
    /// Send puts without a session; a put may be applied twice if its response is lost
    #[arg(long)]
    pub(super) no_session: bool,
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
