//! `start`: runs a node until SIGTERM or SIGINT. The node then transfers leadership, and the
//! process exits with 0.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::commands::backup::node::BackupArgs;
use crate::component::admission::{Compiled, check_first_engine};
use crate::component::file;
use crate::error::node::{halted, not_started};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::address::{self, with_port};
use crate::input::global::Global;
use crate::input::signals::Signals;
use crate::logging::LogFormat;
use crate::node::cluster_file::ClusterFile;
use crate::node::config::{Config, DEFAULT_ENGINE};
use crate::node::http::{HttpArgs, HttpListener};
use crate::node::memory;
use crate::node::new_node::{self, NewNode};
use crate::node::owner::KeepOwner;
use crate::node::redis::Listener;
use crate::node::redis_args::RedisArgs;
use crate::node::reload::Hangups;
use crate::node::supervisor::{self, Watchdog};
use crate::remote::enrol;
use crate::units;
use clap::{Args, ValueEnum};
use outboard_identity::Token;
use outboard_node::backup::keeper::Plan;
use outboard_node::{Durability, ELECTION_TIMEOUT, ELECTION_TIMEOUTS, Node, NodeSettings, StartError, formation};
use outboard_wire::limits::MemoryBudget;
use outboard_wire::limits::reads::SHORT_READ_THREADS_MAX;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Interval at which to check whether the node halted.
const WATCH: Duration = Duration::from_millis(100);
/// How long the first node of a new cluster lets Redis clients wait. Another cluster that has a
/// member at its address calls within a second, which stops the node. Other clients check its
/// certificate.
const CALL_WAIT: Duration = Duration::from_millis(1_250);
/// A second signal within this time after the first is ignored. A supervisor and a terminal may
/// both send one, or a user may press Ctrl-C twice.
const DUPLICATE_SIGNAL_WINDOW: Duration = Duration::from_secs(1);
/// Maximum time for a node to stop. After that the process exits anyway, and the node recovers from
/// its log as after a crash.
const STOP_TIMEOUT: Duration = Duration::from_secs(9);

/// Flags of `start`.
#[derive(Args, Debug)]
pub(crate) struct StartArgs {
    /// Data directory of the node; a new or empty one starts a one-node cluster, or joins one with
    /// --join
    #[arg(long, env = "OUTBOARD_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// File outside of the data directory in which the node records its cluster; once it exists, an
    /// empty data directory no longer starts a new cluster
    #[arg(long, env = "OUTBOARD_CLUSTER_FILE", value_name = "FILE")]
    cluster_file: Option<PathBuf>,
    /// Engine of a new cluster: a file, redis, redis-stack, kv, kv-basic or redb [default: redis]
    #[arg(long, env = "OUTBOARD_ENGINE", value_name = "FILE|NAME")]
    engine: Option<String>,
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
    /// When to acknowledge a write: once a majority has it on disk (sync), or only in memory, where
    /// a power failure can lose it (none) [default: sync]
    #[arg(long, env = "OUTBOARD_DURABILITY", value_enum)]
    durability: Option<DurabilityArg>,
    /// How long the leader may be silent before another node takes over, from 300ms to 1m; raise it
    /// on all nodes if the network is slow or the machines pause [default: 600ms]
    #[arg(long, env = "OUTBOARD_ELECTION_TIMEOUT", value_name = "TIME", value_parser = election_timeout)]
    election_timeout: Option<Duration>,
    /// Let the leader serve linearizable reads without asking the other nodes; set it on all nodes,
    /// and only if their clocks never stop, or a read can be stale
    #[arg(long, env = "OUTBOARD_READ_LEASE")]
    read_lease: bool,
    /// Memory that the node may use, at least 512MiB [default: a quarter of the memory of the
    /// machine or container]
    #[arg(long, env = "OUTBOARD_MEMORY", value_name = "SIZE", value_parser = memory::parse)]
    memory: Option<MemoryBudget>,
    /// Disk space to keep free; with less, the node stops storing new data [default: 5% of
    /// the disk, 1GiB to 4GiB]
    #[arg(long, env = "OUTBOARD_DISK_RESERVE", value_name = "SIZE", value_parser = units::parse_size)]
    disk_reserve: Option<u64>,
    /// Number of threads that run short reads [default: half of the cores, 1 to 8, and at most one
    /// for each 512MiB of --memory]
    #[arg(long, env = "OUTBOARD_READ_THREADS", value_name = "N", value_parser = read_threads)]
    read_threads: Option<usize>,
    /// Format of log lines on stderr [default: text]
    #[arg(long, env = "OUTBOARD_LOG_FORMAT", value_enum)]
    log_format: Option<LogFormat>,
    /// Append the cluster's audit trail as JSON lines to this file, or - for stdout [default: audit.jsonl in the
    /// data directory]
    #[arg(long, env = "OUTBOARD_AUDIT_LOG", value_name = "FILE")]
    audit_log: Option<PathBuf>,
    #[command(flatten)]
    backup: BackupArgs,
    #[command(flatten)]
    http: HttpArgs,
    #[command(flatten)]
    redis: RedisArgs,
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

/// Fails if the node could not write to the file. Opening a pipe would wait for its reader.
fn check_audit_log(path: &Path) -> Result<(), CliError> {
    if path == "-" || path.metadata().is_ok_and(|file| !file.is_file() && !file.is_dir()) {
        return Ok(());
    }
    std::fs::File::options().create(true).append(true).open(path).map(drop).map_err(|error| {
        CliError::new(Code::Usage, format!("cannot write the audit log {}: {error}", path.display()))
            .help("give --audit-log a file in a directory that exists, and that this user can write to")
    })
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

/// Creates the async runtime that waits for signals and for the cluster.
pub(crate) fn runtime() -> Result<tokio::runtime::Runtime, CliError> {
    let built = tokio::runtime::Builder::new_current_thread().enable_all().build();
    built.map_err(|error| CliError::new(Code::Other, format!("cannot start the async runtime: {error}")))
}

/// Runs a node. Creates its data directory first if there is none.
pub(crate) fn run(args: StartArgs, token: Option<Token>, global: &Global) -> Result<(), CliError> {
    let data_dir = args.data_dir.clone().ok_or_else(|| {
        CliError::new(Code::Usage, "--data-dir is missing; an empty directory starts a one-node cluster")
            .help("use --data-dir DIR")
    })?;
    let durability = Durability::from(args.durability.unwrap_or(DurabilityArg::Sync));
    let memory = args.memory.unwrap_or_else(memory::default_budget);
    let archive = args.backup.plan(&data_dir, memory)?;
    allow_files();
    let runtime = runtime()?;
    let hangups = Hangups::new(&runtime)?;
    let listener = Listener::prepare(&args.redis, memory)?;
    let http = HttpListener::prepare(&args.http, memory)?;
    let is_member = args.join.is_some() || (formation::holds_node(&data_dir) && formation::has_tables(&data_dir));
    let find_engine = if is_member { file::named_for_member } else { file::named };
    let engine = find_engine(args.engine.as_deref().unwrap_or(DEFAULT_ENGINE))?;
    let credential_files = listener.as_ref().map(Listener::credential_files).unwrap_or_default();
    let redis_addresses = listener.as_ref().map(Listener::addresses).unwrap_or_default();
    let listener = listener.map(Listener::open);
    let _owner = KeepOwner::of(&data_dir);
    let cluster_file = match args.cluster_file.as_deref().map(|path| ClusterFile::open(path, &data_dir)).transpose() {
        Err(error) if error.code == Code::ReadFile => do_without(error, &data_dir).map(|()| None)?,
        opened => opened?,
    };
    let is_new = !formation::holds_node(&data_dir);
    let restores = args.backup.restores() && is_new && args.join.is_none();
    if args.backup.restores() && !restores {
        hint!(
            "--restore-from has no effect, because this node {}",
            if is_new { "joins a cluster" } else { "has data" }
        );
    }
    let mut compiled = Compiled::default();
    match (is_new, &token) {
        (false, Some(token)) => new_node::check_same_cluster(&data_dir, token)?,
        // The node has never run. The other nodes may have given the cluster another engine.
        (false, None) if !formation::has_tables(&data_dir) => match check_first_engine(&engine) {
            Ok(checked) => compiled = checked,
            Err(error) => tracing::warn!("{}", error.message),
        },
        (false, None) => {}
        (true, _) => {
            if args.join.is_none() {
                cluster_file.iter().try_for_each(ClusterFile::check_founding)?;
                args.backup.check_founding(archive.as_ref())?;
                compiled = check_first_engine(&engine)?;
            }
            cluster_file.iter().try_for_each(ClusterFile::check_writable)?;
            let token = if token.is_none() && args.join.is_some() { args.token()? } else { token };
            let advertise = args.advertise.clone();
            let new = NewNode { dir: &data_dir, listen: args.listen, advertise, name: args.name };
            listener.iter().for_each(|listener| listener.set_joining(args.join.is_some()));
            if restores {
                args.backup.restore(&new)?;
            } else {
                runtime.block_on(new.make(args.join.as_deref(), token, global.timeout))?;
            }
            listener.iter().for_each(|listener| listener.set_joining(false));
        }
    }
    if let Some(file) = cluster_file {
        record_cluster(&file, &data_dir, is_new)?;
    }
    args.audit_log.as_deref().map(check_audit_log).transpose()?;
    let may_be_second = listener.is_some() && formation::is_new_founder(&data_dir);
    let advertise = args.advertise.as_deref().map(with_port);
    let moved = formation::new_address(&data_dir, args.listen, advertise.as_deref());
    let settings = NodeSettings {
        data_dir: data_dir.clone(),
        engine: Arc::from(engine.bytes.as_ref()),
        durability,
        election_timeout: args.election_timeout.unwrap_or(ELECTION_TIMEOUT),
        read_lease: args.read_lease,
        listen: args.listen,
        advertise,
        seed: args.join,
        memory,
        log: Default::default(),
        disk_reserve: args.disk_reserve,
        read_threads: args.read_threads,
        audit_log: args.audit_log,
        compiles_apart: true,
        format_level: format_level(),
    };
    runtime.block_on(async {
        // Register the handlers before the node starts, so that a signal during a long start is not
        // lost.
        let mut signals = Signals::new()?;
        let node = tokio::select! {
            biased;
            started = start_node(settings, archive, global.timeout) => started?,
            () = signals.next() => return Ok(()),
        };
        drop(compiled);
        listener.iter().for_each(|listener| listener.attach(&node));
        let version = env!("CARGO_PKG_VERSION");
        let name = node.name();
        let cluster = node.cluster();
        let address = node.address();
        hint!("outboard {version}  node {name} of {cluster} listens on {address}");
        if let Some((before, after)) = moved {
            hint!("the address of this node changes from {before} to {after}; the cluster is told");
            new_node::update_contexts(&data_dir, &before, &after);
        }
        hangups.serve(credential_files, node.gateway());
        if may_be_second {
            tokio::time::sleep(CALL_WAIT).await;
        }
        if let Some(listener) = listener.filter(|_| !node.has_ended()) {
            redis_addresses.iter().for_each(|(clients, address)| hint!("{clients}: {address}"));
            listener.serve(&node);
        }
        if let Some(http) = http {
            hint!("status page: http://{}/", http.address());
            http.serve(&node);
        }
        let gateway = node.gateway();
        let mut watchdog = Watchdog::start(&format!("node {name} of {cluster} listens on {address}"));
        while !node.has_ended() {
            watchdog.report(&gateway);
            if tokio::time::timeout(WATCH, signals.next()).await.is_ok() {
                break;
            }
        }
        drop(gateway);
        supervisor::stopping();
        stop(node, &mut signals).await
    })
}

/// Compares the node in the data directory with the cluster file, unless it was just created, and
/// records it there.
fn record_cluster(file: &ClusterFile, data_dir: &Path, is_new: bool) -> Result<(), CliError> {
    let node = formation::resident(data_dir).map_err(not_started)?;
    if !is_new {
        file.check_resident(&node)?;
    }
    file.record(&node).or_else(|error| do_without(error, data_dir))
}

/// Lets a node with data start although its cluster file cannot be used. It is needed more urgently.
fn do_without(error: CliError, data_dir: &Path) -> Result<(), CliError> {
    if !formation::holds_node(data_dir) || !formation::has_tables(data_dir) {
        return Err(error);
    }
    tracing::error!("{}; the loss of the data directory could lead to a second cluster", error.message);
    Ok(())
}

/// Starts the node. Waits for its own name, which a platform may publish after it has started the
/// process.
async fn start_node(settings: NodeSettings, archive: Option<Plan>, timeout: Duration) -> Result<Node, CliError> {
    let deadline = Instant::now() + timeout;
    let mut is_told = false;
    loop {
        match Node::start_with_archive(settings.clone(), archive.clone()) {
            Err(StartError::Unresolved(why)) if Instant::now() < deadline => {
                if !std::mem::replace(&mut is_told, true) {
                    hint!("{why}; trying again");
                }
                tokio::time::sleep(enrol::RESOLVE_PAUSE).await;
            }
            started => return started.map_err(not_started),
        }
    }
}

/// Raises the limit on open files as far as possible. A long log has thousands, all of them open.
fn allow_files() {
    /// The highest limit that every version of macOS accepts.
    const FILES: u64 = 10_240;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let is_raised = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).is_ok();
    if !is_raised && current.is_some_and(|files| files < FILES) {
        let current = Some(maximum.map_or(FILES, |maximum| maximum.min(FILES)));
        setrlimit(Resource::Nofile, Rlimit { current, maximum })
            .unwrap_or_else(|error| tracing::warn!(%error, "cannot raise the limit on open files"));
    }
}

async fn stop(node: Node, signals: &mut Signals) -> Result<(), CliError> {
    let began = Instant::now();
    let stopping = tokio::task::spawn_blocking(move || node.stop());
    tokio::select! {
        stopped = stopping => stopped.expect("stopping a node doesn't panic").map_err(halted),
        () = tokio::time::sleep(STOP_TIMEOUT) => exit_immediately("the node did not stop within 9 s"),
        () = signals.next_after(began + DUPLICATE_SIGNAL_WINDOW) => {
            exit_immediately("stopped immediately after a second signal")
        }
    }
}

/// Exits without waiting for the threads of the node. No acknowledged write is lost.
fn exit_immediately(why: &str) -> ! {
    crate::hint::say(&format!("{why}; the node recovers from its log at the next start"));
    std::process::exit(Code::Other.exit().into())
}

/// Returns the storage format level that this program supports. A debug build can read another
/// level from the environment, because upgrade tests need two versions.
fn format_level() -> u8 {
    let tested = if cfg!(debug_assertions) { std::env::var("TEST_FORMAT_LEVEL").ok() } else { None };
    tested.and_then(|level| level.parse().ok()).unwrap_or(outboard_wire::FORMAT_LEVEL)
}
