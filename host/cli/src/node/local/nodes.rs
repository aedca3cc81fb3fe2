//! Starts and stops the nodes of a demo.
//!
//! Starting and stopping a node blocks, so it runs on a separate thread. Dropping [`Nodes`] kills
//! the nodes before it deletes their directory.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::workspace::{DemoWorkspace, Folder, http_listeners, redis_listeners};
use crate::component::file::Component;
use crate::error::node::{halted, no_such_node, not_started};
use crate::error::{CliError, Code};
use crate::node::http::HttpListener;
use crate::node::redis::Listener;
use crate::remote::session::poll;
use crate::units;
use outboard_client::{Client, Context};
use outboard_node::{Durability, Node, NodeSettings};
use outboard_wire::limits::MemoryBudget;
use outboard_wire::status::ClusterStatus;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// Free disk space that a demo keeps, in bytes. This is little, because the data is temporary.
const DISK_RESERVE: u64 = 64 << 20;
/// Maximum time to wait until a restarted node has caught up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum time to wait for a port that is in use.
const FREE_TIMEOUT: Duration = Duration::from_secs(1);
const FREE_EVERY: Duration = Duration::from_millis(20);

/// All nodes of a demo. The order of the fields matters: the nodes must be dropped before their
/// directory.
pub(crate) struct Nodes {
    pub(crate) slots: Vec<Slot>,
    settings: Settings,
    pub(crate) context: Context,
    folder: Folder,
}

/// A running or stopped node.
pub(crate) struct Slot {
    dir: PathBuf,
    pub(crate) name: String,
    pub(crate) address: SocketAddr,
    /// Address of the Redis listener.
    pub(crate) redis: SocketAddr,
    /// Address of the status page.
    pub(crate) http: SocketAddr,
    /// `None` if the node was killed.
    pub(crate) node: Option<Node>,
}

#[derive(Clone)]
struct Settings {
    engine: Arc<[u8]>,
    durability: Durability,
}

impl Nodes {
    /// Starts all nodes concurrently.
    pub(crate) async fn start_all(
        workspace: DemoWorkspace,
        engine: &Component,
        durability: Durability,
    ) -> Result<Nodes, CliError> {
        let settings = Settings { engine: Arc::from(engine.bytes.as_ref()), durability };
        let redis_listeners = redis_listeners(workspace.node_dirs.len())?;
        let listeners = redis_listeners.into_iter().zip(http_listeners(workspace.node_dirs.len())?);
        let starting: Vec<_> =
            workspace.node_dirs.iter().map(|dir| spawn_start(dir.clone(), settings.clone())).collect();
        let mut slots = Vec::new();
        let mut failure = None;
        // Wait for all nodes even after an error, because the directory must not be deleted while a
        // node is starting.
        for ((dir, started), (listener, status_page)) in workspace.node_dirs.into_iter().zip(starting).zip(listeners) {
            match started.await.expect("starting a node doesn't panic") {
                Ok(node) => {
                    let name = node.name().to_owned();
                    let address = node.address();
                    let redis = listener.address();
                    let http = status_page.address();
                    listener.serve(&node);
                    status_page.serve(&node);
                    slots.push(Slot { dir, name, address, redis, http, node: Some(node) });
                }
                Err(error) => failure = Some(error),
            }
        }
        let nodes = Nodes { slots, settings, context: workspace.context, folder: workspace.folder };
        failure.map_or(Ok(nodes), Err)
    }

    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Stops all nodes: gracefully if the data is kept, and immediately otherwise.
    pub(crate) async fn stop_all(mut self, gently: bool) -> Result<(), CliError> {
        let running = self.slots.iter_mut().filter_map(|slot| slot.node.take());
        let stopping: Vec<_> = running
            .map(|node| {
                spawn_blocking(move || {
                    if gently {
                        return node.stop();
                    }
                    node.kill();
                    Ok(())
                })
            })
            .collect();
        let mut result = Ok(());
        for stopped in stopping {
            result = result.and(stopped.await.expect("stopping a node doesn't panic").map_err(halted));
        }
        result
    }

    /// Returns the position of a node in `slots`. `leader` refers to the current leader.
    pub(crate) fn find(&self, text: &str, status: Option<&ClusterStatus>) -> Result<usize, CliError> {
        let name = match text {
            "leader" => {
                let leader = status.and_then(ClusterStatus::leader).map(|leader| leader.name.clone());
                leader.ok_or_else(|| CliError::new(Code::Unavailable, "there is no leader").help(":status"))?
            }
            text => text.to_owned(),
        };
        let found = self.slots.iter().position(|slot| slot.name == name);
        found.ok_or_else(|| no_such_node(text, self.slots.iter().map(|slot| slot.name.as_str()).chain(["leader"])))
    }

    /// Returns the names of the nodes that are not running.
    pub(crate) fn stopped(&self) -> Vec<String> {
        self.slots.iter().filter(|slot| slot.node.is_none()).map(|slot| slot.name.clone()).collect()
    }

    /// Starts a node that was killed, and waits until it has caught up.
    pub(crate) async fn start_again(&mut self, client: &Client, text: &str) -> Result<Started, CliError> {
        let workspace = self.find(text, None)?;
        let slot = &mut self.slots[workspace];
        if slot.node.as_ref().is_some_and(|node| !node.has_ended()) {
            return Err(CliError::new(Code::Usage, format!("{} is already running", slot.name)).help(":status"));
        }
        let began = Instant::now();
        // The killed node released its ports when its threads ended. If another demo has taken
        // those of the listeners since, they move to spare ones, and the demo says so.
        let listener = match until_free(async || Listener::on_loopback(slot.redis)).await {
            Ok(listener) => listener,
            Err(error) => redis_listeners(1)?.pop().ok_or(error)?,
        };
        let status_page = match until_free(async || HttpListener::on_loopback(slot.http)).await {
            Ok(status_page) => status_page,
            Err(error) => http_listeners(1)?.pop().ok_or(error)?,
        };
        (slot.redis, slot.http) = (listener.address(), status_page.address());
        let start =
            async || spawn_start(slot.dir.clone(), self.settings.clone()).await.expect("starting a node doesn't panic");
        let node = until_free(start).await?;
        listener.serve(&node);
        status_page.serve(&node);
        slot.node = Some(node);
        let name = slot.name.clone();
        let applied = caught_up(client, &name).await;
        Ok(Started { name, applied, took: began.elapsed() })
    }
}

/// Repeats an attempt for a short time while a port is in use, because another demo that searches
/// for free ports binds each of them for a moment.
async fn until_free<T>(attempt: impl AsyncFn() -> Result<T, CliError>) -> Result<T, CliError> {
    poll((FREE_TIMEOUT, FREE_EVERY), attempt, |it| !matches!(it, Err(CliError { code: Code::AddressInUse, .. }))).await
}

fn spawn_start(dir: PathBuf, settings: Settings) -> tokio::task::JoinHandle<Result<Node, CliError>> {
    let Settings { engine, durability } = settings;
    // All nodes of the demo share this process.
    let memory = MemoryBudget::new(MemoryBudget::MIN);
    let settings = NodeSettings {
        data_dir: dir,
        engine,
        durability,
        election_timeout: outboard_node::ELECTION_TIMEOUT,
        read_lease: false,
        listen: None,
        advertise: None,
        memory,
        log: Default::default(),
        disk_reserve: Some(DISK_RESERVE),
        seed: None,
        read_threads: None,
        audit_log: None,
        compiles_apart: true,
        format_level: outboard_wire::FORMAT_LEVEL,
    };
    spawn_blocking(move || Node::start(settings).map_err(not_started))
}

/// Waits until the node has applied all entries that were committed when the waiting began. Returns
/// its applied index, or `None` after a timeout.
async fn caught_up(client: &Client, name: &str) -> Option<u64> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let mut target = None;
    while Instant::now() < deadline {
        if let Ok(status) = client.status_within(deadline - Instant::now()).await {
            let newest =
                status.members.iter().filter_map(|member| member.status.as_ref()).map(|node| node.commit).max();
            let target = *target.get_or_insert(newest.unwrap_or(0));
            let member = status.members.iter().find(|member| member.name == name);
            let applied = member.and_then(|member| member.status.as_ref()).map(|node| node.applied);
            if applied.is_some_and(|applied| applied >= target) && status.leader().is_some() {
                return applied;
            }
        }
        sleep(Duration::from_millis(20)).await;
    }
    None
}

/// The result of starting a node again.
pub(crate) struct Started {
    name: String,
    applied: Option<u64>,
    took: Duration,
}

impl Started {
    pub(crate) fn text(&self) -> String {
        match self.applied {
            Some(applied) => {
                format!("{} started; caught up at index {applied} after {}", self.name, units::short(self.took))
            }
            None => format!("{} started; it has not caught up yet", self.name),
        }
    }

    pub(crate) fn document(&self) -> Value {
        let ms = self.took.as_millis() as u64;
        json!({ "started": self.name, "applied": self.applied, "elapsed_ms": ms })
    }
}
