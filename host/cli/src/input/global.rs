//! The flags that every command accepts.

use crate::input::address;
use crate::output::Format;
use crate::units;
use clap::{Args, ValueEnum};
use std::time::Duration;

/// The flags that every command accepts.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// Cluster to connect to: the name or the file of a context
    #[arg(short, long, global = true, env = "OUTBOARD_CONTEXT", value_name = "NAME|FILE")]
    pub(crate) context: Option<String>,
    /// Nodes to contact instead of those in the context, separated by commas
    #[arg(short, long, global = true, env = "OUTBOARD_ENDPOINT", value_name = "HOST:PORT", value_delimiter = ',')]
    #[arg(value_parser = address::node_or_empty)]
    endpoint: Vec<String>,
    /// Output format
    #[arg(short, long, global = true, env = "OUTBOARD_OUTPUT", value_enum, default_value_t = Format::Text)]
    pub(crate) output: Format,
    /// Consistency of reads
    #[arg(long, global = true, env = "OUTBOARD_CONSISTENCY")]
    #[arg(value_enum, default_value_t = ReadConsistency::Linearizable)]
    pub(crate) consistency: ReadConsistency,
    /// Database of the engine, for commands that read or write keys [default: 0; all for export
    /// and watch]
    #[arg(long, global = true, env = "OUTBOARD_DATABASE", value_name = "NUMBER")]
    pub(crate) database: Option<u8>,
    /// Maximum time to wait, including retries (500ms, 3s, 1m); unless you set it, nodes get 2m to
    /// compile an engine
    #[arg(long, global = true, env = "OUTBOARD_TIMEOUT", value_parser = units::parse_duration, default_value = "10s")]
    pub(crate) timeout: Duration,
    /// Whether the user has set the timeout.
    #[arg(skip)]
    pub(crate) has_chosen_timeout: bool,
    /// Log more to stderr; repeat the flag for more detail
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub(crate) verbose: u8,
    /// Print only errors to stderr
    #[arg(short, long, global = true)]
    pub(crate) quiet: bool,
}

impl Global {
    /// The same flags for a command that decides by its reads what to write.
    pub(crate) fn without_stale_reads(&self) -> Global {
        Global { consistency: ReadConsistency::Linearizable, ..self.clone() }
    }

    /// Returns the addresses of `--endpoint`.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.endpoint.iter().filter(|endpoint| !endpoint.is_empty()).cloned().collect()
    }
}

/// The consistency of reads.
#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
pub(crate) enum ReadConsistency {
    /// Includes every write that was acknowledged before the read began
    Linearizable,
    /// Local data of the node that is asked; may be stale
    Stale,
    /// Linearizable, but served by the node that is asked
    Follower,
}
