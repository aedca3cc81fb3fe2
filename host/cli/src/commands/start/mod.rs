//! `start`: runs a node until SIGTERM or SIGINT. The node then transfers leadership, and the
//! process exits with 0.

mod args;
mod directory;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::commands::discovery::messages::Standing;
use crate::commands::discovery::{Port, introduce_peers, recovery};
use crate::component::file;
use crate::error::node::{halted, not_started};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::address::with_port;
use crate::input::global::Global;
use crate::input::signals::Signals;
use crate::node::config::DEFAULT_ENGINE;
use crate::node::footprint::Footprint;
use crate::node::http::HttpListener;
use crate::node::memory;
use crate::node::new_node;
use crate::node::owner::KeepOwner;
use crate::node::redis::Listener;
use crate::node::reload::Hangups;
use crate::node::supervisor::{self, Watchdog};
use crate::remote::enrol;
pub(crate) use args::{DurabilityArg, StartArgs};
use directory::{Directory, Prepared};
use outboard_identity::Token;
use outboard_node::backup::keeper::Plan;
use outboard_node::{Durability, ELECTION_TIMEOUT, Node, NodeSettings, StartError, formation};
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
    let listener = Listener::prepare(&args.redis, &data_dir, memory)?;
    let http = HttpListener::prepare(&args.http, memory)?;
    let joins = args.join.is_some() || !args.discovery.peers().is_empty();
    let is_member = joins || (formation::holds_node(&data_dir) && formation::has_tables(&data_dir));
    let find_engine = if is_member { file::named_for_member } else { file::named };
    let engine = find_engine(args.engine.as_deref().unwrap_or(DEFAULT_ENGINE))?;
    let credential_files = listener.as_ref().map(Listener::credential_files).unwrap_or_default();
    let redis_addresses = listener.as_ref().map(Listener::addresses).unwrap_or_default();
    let listener = listener.map(Listener::open);
    let _owner = KeepOwner::of(&data_dir);
    let mut port = Port::open(&args.discovery, &data_dir, args.name.as_deref(), args.listen)?;
    let directory = Directory {
        path: &data_dir,
        args: &args,
        archive: archive.as_ref(),
        listener: listener.as_ref(),
        runtime: &runtime,
        timeout: global.timeout,
    };
    let Some(Prepared { engine, compiled, signals }) = directory.prepare(engine, token, port.as_mut())? else {
        return Ok(());
    };
    recovery::run_if_due(&data_dir)?;
    port.iter().try_for_each(Port::announce_member)?;
    let resident = formation::resident(&data_dir).map_err(not_started)?;
    let mut footprint = args.cluster_file.is_none().then(|| Footprint::of(&data_dir));
    if let Some(footprint) = &mut footprint {
        // A node with peers asks them before it creates a cluster.
        footprint.is_relied_on = args.discovery.peers().is_empty();
        footprint.record(&resident, false);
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
        let mut signals = signals.map_or_else(Signals::new, Ok)?;
        let node = tokio::select! {
            biased;
            started = start_node(settings, archive, global.timeout) => started?,
            () = signals.next() => return Ok(()),
        };
        drop(compiled);
        listener.iter().for_each(|listener| listener.attach(&node));
        port.iter().for_each(|port| port.attach(node.gateway()));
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
        let mut introductions = Box::pin(introduce_peers(&args.discovery, &node));
        while !node.has_ended() {
            watchdog.report(&gateway);
            if let Some(footprint) = footprint.as_mut().filter(|footprint| !footprint.has_had_peers())
                && gateway.report().is_some_and(|(report, ..)| report.members.len() > 1)
            {
                footprint.record(&resident, true);
            }
            tokio::select! {
                () = &mut introductions => {}
                () = signals.next() => break,
                () = recovery::await_order(port.as_mut(), &data_dir) => break,
                () = tokio::time::sleep(WATCH) => {}
            }
        }
        drop((gateway, introductions));
        supervisor::stopping();
        port.iter().for_each(|port| port.set_standing(Standing::Busy));
        stop(node, &mut signals).await
    })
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
