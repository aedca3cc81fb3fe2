//! The flags of `start`, and their values from the configuration file.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::commands::backup::node::BackupArgs;
use crate::commands::discovery::DiscoveryArgs;
use crate::error::CliError;
use crate::input::address;
use crate::logging::LogFormat;
use crate::node::config::Config;
use crate::node::http::HttpArgs;
use crate::node::memory;
use crate::node::redis_args::RedisArgs;
use crate::remote::enrol;
use crate::units;
use clap::{Args, ValueEnum};
use outboard_identity::Token;
use outboard_node::{Durability, ELECTION_TIMEOUTS};
use outboard_wire::limits::MemoryBudget;
use outboard_wire::limits::reads::SHORT_READ_THREADS_MAX;

/// Flags of `start`.
#[derive(Args, Debug)]
pub(crate) struct StartArgs {
    /// Data directory of the node; a new or empty one starts a one-node cluster, or joins one with
    /// --join
    #[arg(long, env = "OUTBOARD_DATA_DIR", value_name = "DIR")]
    pub(super) data_dir: Option<PathBuf>,
    /// File outside of the data directory in which the node records its cluster; once it exists, an
    /// empty data directory no longer starts a new cluster [default: a record in ~/.local/state/outboard]
    #[arg(long, env = "OUTBOARD_CLUSTER_FILE", value_name = "FILE")]
    pub(super) cluster_file: Option<PathBuf>,
    /// Engine of a new cluster: a file, redis, redis-stack, kv, kv-basic or redb [default: redis]
    #[arg(long, env = "OUTBOARD_ENGINE", value_name = "FILE|NAME")]
    pub(super) engine: Option<String>,
    /// Address to listen on [default: the address that is stored in the data directory]; if it is a
    /// new one, the node tells the cluster
    #[arg(long, env = "OUTBOARD_LISTEN", value_name = "IP:PORT", value_parser = address::listener)]
    pub(crate) listen: Option<SocketAddr>,
    /// Address at which others reach the node [default: the address that it listens on]
    #[arg(long, env = "OUTBOARD_ADVERTISE", value_name = "HOST:PORT", value_parser = address::node)]
    pub(crate) advertise: Option<String>,
    /// Name of the new node or client
    #[arg(long, env = "OUTBOARD_NAME", value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Join the cluster at this address instead of creating one; a node that is a member already looks
    /// there for peers that have moved
    #[arg(long, env = "OUTBOARD_JOIN", value_name = "HOST:PORT", value_parser = address::node)]
    pub(crate) join: Option<String>,
    /// File with the join token
    #[arg(long, env = "OUTBOARD_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    #[command(flatten)]
    pub(super) discovery: DiscoveryArgs,
    /// When to acknowledge a write: once a majority has it on disk (sync), or only in memory, where
    /// a power failure can lose it (none) [default: sync]
    #[arg(long, env = "OUTBOARD_DURABILITY", value_enum)]
    pub(super) durability: Option<DurabilityArg>,
    /// How long the leader may be silent before another node takes over, from 300ms to 1m; raise it
    /// on all nodes if the network is slow or the machines pause [default: 600ms]
    #[arg(long, env = "OUTBOARD_ELECTION_TIMEOUT", value_name = "TIME", value_parser = election_timeout)]
    pub(super) election_timeout: Option<Duration>,
    /// Let the leader serve linearizable reads without asking the other nodes; set it on all nodes,
    /// and only if their clocks never stop, or a read can be stale
    #[arg(long, env = "OUTBOARD_READ_LEASE")]
    pub(super) read_lease: bool,
    /// Memory that the node may use, at least 512MiB [default: a quarter of the memory of the
    /// machine or container]
    #[arg(long, env = "OUTBOARD_MEMORY", value_name = "SIZE", value_parser = memory::parse)]
    pub(super) memory: Option<MemoryBudget>,
    /// Disk space to keep free; with less, the node stops storing new data [default: 5% of
    /// the disk, 1GiB to 4GiB]
    #[arg(long, env = "OUTBOARD_DISK_RESERVE", value_name = "SIZE", value_parser = units::parse_size)]
    pub(super) disk_reserve: Option<u64>,
    /// Number of threads that run short reads [default: half of the cores, 1 to 8, and at most one
    /// for each 512MiB of --memory]
    #[arg(long, env = "OUTBOARD_READ_THREADS", value_name = "N", value_parser = read_threads)]
    pub(super) read_threads: Option<usize>,
    /// Format of log lines on stderr [default: text]
    #[arg(long, env = "OUTBOARD_LOG_FORMAT", value_enum)]
    log_format: Option<LogFormat>,
    /// Append the cluster's audit trail as JSON lines to this file, or - for stdout [default: audit.jsonl in the
    /// data directory]
    #[arg(long, env = "OUTBOARD_AUDIT_LOG", value_name = "FILE")]
    pub(super) audit_log: Option<PathBuf>,
    #[command(flatten)]
    pub(super) backup: BackupArgs,
    #[command(flatten)]
    pub(super) http: HttpArgs,
    #[command(flatten)]
    pub(super) redis: RedisArgs,
    /// Configuration file [default: outboard.toml here, in the user's config directory or in
    /// /etc/outboard]
    #[arg(long, env = "OUTBOARD_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
}

fn election_timeout(text: &str) -> Result<Duration, String> {
    let timeout = Some(units::parse_duration(text)?).filter(|timeout| ELECTION_TIMEOUTS.contains(timeout));
    let [min, max] = [ELECTION_TIMEOUTS.start(), ELECTION_TIMEOUTS.end()].map(|time| humantime::format_duration(*time));
    timeout.ok_or_else(|| format!("expected a time from {min} to {max}"))
}

fn read_threads(text: &str) -> Result<usize, String> {
    units::parse_threads(text, SHORT_READ_THREADS_MAX)
}

impl StartArgs {
    /// Takes settings from the configuration file if no flag or environment variable sets them.
    pub(crate) fn resolve(self) -> Result<StartArgs, CliError> {
        let file = Config::find(self.config.as_deref())?;
        let redis = self.redis.resolve(&file)?;
        let http = HttpArgs {
            http: file.or(self.http.http, "http", str::parse)?,
            http_public: file.is_on("http-public")? || self.http.http_public,
        };
        Ok(StartArgs {
            data_dir: self.data_dir.or_else(|| file.path_of("data-dir")),
            cluster_file: self.cluster_file.or_else(|| file.path_of("cluster-file")),
            engine: self.engine.or_else(|| file.text("engine").map(str::to_owned)),
            listen: file.or(self.listen, "listen", address::listener)?,
            advertise: file.or(self.advertise, "advertise", address::node)?,
            name: self.name.or_else(|| file.text("name").map(str::to_owned)),
            join: file.or(self.join, "join", address::node)?,
            token_file: self.token_file.or_else(|| file.path_of("token-file")),
            discovery: self.discovery.resolve(&file)?,
            durability: self.durability.map_or_else(|| file.choice("durability"), |choice| Ok(Some(choice)))?,
            election_timeout: file.or(self.election_timeout, "election-timeout", election_timeout)?,
            read_lease: file.is_on("read-lease")? || self.read_lease,
            memory: file.or(self.memory, "memory", memory::parse)?,
            disk_reserve: file.or(self.disk_reserve, "disk-reserve", units::parse_size)?,
            read_threads: file.or(self.read_threads, "read-threads", read_threads)?,
            log_format: self.log_format.map_or_else(|| file.choice("log-format"), |choice| Ok(Some(choice)))?,
            audit_log: self.audit_log.or_else(|| file.path_of("audit-log")),
            backup: self.backup.resolve(&file)?,
            http,
            redis,
            config: file.path,
        })
    }

    /// Returns the first given flag that applies only to nodes.
    pub(crate) fn node_only(&self) -> Option<&'static str> {
        let set = [
            (self.data_dir.is_some(), "--data-dir"),
            (self.cluster_file.is_some(), "--cluster-file"),
            (self.engine.is_some(), "--engine"),
            (self.listen.is_some(), "--listen"),
            (self.advertise.is_some(), "--advertise"),
            (!self.discovery.peers().is_empty(), "--peers"),
            (self.durability.is_some(), "--durability"),
            (self.election_timeout.is_some(), "--election-timeout"),
            (self.read_lease, "--read-lease"),
            (self.memory.is_some(), "--memory"),
            (self.disk_reserve.is_some(), "--disk-reserve"),
            (self.read_threads.is_some(), "--read-threads"),
            (self.audit_log.is_some(), "--audit-log"),
            (self.backup.has_archive(), "--archive"),
            (self.backup.restores(), "--restore-from"),
            (self.http.http.is_some(), "--http"),
            (!self.redis.redis.is_empty(), "--redis"),
        ];
        set.into_iter().find_map(|(is_set, flag)| is_set.then_some(flag))
    }

    /// Sets the address to join, and the data directory if none was given.
    pub(crate) fn joining(self, seed: String, data_dir: PathBuf) -> StartArgs {
        StartArgs { join: Some(seed), data_dir: self.data_dir.or(Some(data_dir)), ..self }
    }

    /// Reads the join token from the environment or from `--token-file`.
    pub(crate) fn token(&self) -> Result<Option<Token>, CliError> {
        match (std::env::var("OUTBOARD_TOKEN"), &self.token_file) {
            (Ok(text), _) => enrol::token(&text).map(Some),
            (Err(_), Some(path)) => enrol::token_file(path).map(Some),
            (Err(_), None) => Ok(None),
        }
    }

    pub(crate) fn log_format(&self) -> LogFormat {
        self.log_format.unwrap_or_default()
    }
}

/// The values of `--durability`; see [`Durability`].
#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
pub(crate) enum DurabilityArg {
    /// After a majority of the voters has synced the write to disk
    Sync,
    /// After a majority of the voters has the write in memory
    None,
}

impl From<DurabilityArg> for Durability {
    fn from(argument: DurabilityArg) -> Durability {
        match argument {
            DurabilityArg::Sync => Durability::Sync,
            DurabilityArg::None => Durability::None,
        }
    }
}
