//! Makes sure that the data directory holds a node of the right cluster. A new node gets there by
//! joining with a token, by waiting for its peers, or by creating or restoring a cluster.

use std::path::Path;
use std::time::Duration;

use super::args::StartArgs;
use crate::commands::backup::node::IfUnknown;
use crate::commands::backup::resume::{Mandate, Memory};
use crate::commands::discovery::{Arrival, Port, Waiting, must_wait};
use crate::component::admission::{Compiled, check_first_engine};
use crate::component::file::{self, Component};
use crate::error::node::not_started;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::signals::Signals;
use crate::node::cluster_file::ClusterFile;
use crate::node::config::DEFAULT_ENGINE;
use crate::node::footprint::Footprint;
use crate::node::new_node::{self, NewNode};
use crate::node::redis_serving::Serving;
use outboard_identity::Token;
use outboard_node::backup::keeper::Plan;
use outboard_node::formation;
use tokio::runtime::Runtime;

pub(super) struct Directory<'a> {
    pub(super) path: &'a Path,
    pub(super) args: &'a StartArgs,
    pub(super) archive: Option<&'a Plan>,
    pub(super) listener: Option<&'a Serving>,
    pub(super) runtime: &'a Runtime,
    pub(super) timeout: Duration,
}

pub(super) struct Prepared {
    /// The engine that the node proposes if its cluster has none yet.
    pub(super) engine: Component,
    pub(super) compiled: Compiled,
    /// The signals, if they are received already.
    pub(super) signals: Option<Signals>,
}

impl Directory<'_> {
    /// Returns `None` if a signal has ended the wait for the peers.
    pub(super) fn prepare(
        &self,
        engine: Component,
        token: Option<Token>,
        port: Option<&mut Port>,
    ) -> Result<Option<Prepared>, CliError> {
        let Directory { path, args, runtime, timeout, .. } = *self;
        let cluster_file = match args.cluster_file.as_deref().map(|file| ClusterFile::open(file, path)).transpose() {
            Err(error) if error.code == Code::ReadFile => do_without(error, path).map(|()| None)?,
            opened => opened?,
        };
        let port = port.filter(|_| token.is_none() && !args.discovery.peers().is_empty() && must_wait(path));
        let is_new = port.is_some() || !formation::holds_node(path);
        if args.backup.restores() && port.is_none() && (!is_new || args.join.is_some()) {
            let why = if is_new { "joins a cluster" } else { "has data" };
            hint!("--restore-from has no effect, because this node {why}");
        }
        if port.is_some() || is_new && args.join.is_some() {
            cluster_file.iter().try_for_each(ClusterFile::check_writable)?;
        }
        let mut prepared = Prepared { engine, compiled: Compiled::default(), signals: None };
        let node =
            NewNode { dir: path, listen: args.listen, advertise: args.advertise.clone(), name: args.name.clone() };
        if let Some(port) = port {
            let signals = prepared.signals.insert(runtime.block_on(async { Signals::new() })?);
            let cluster = cluster_file.as_ref().and_then(ClusterFile::cluster);
            let found = |engine: Option<&str>, mandate| {
                let engine = file::named(engine.or(args.engine.as_deref()).unwrap_or(DEFAULT_ENGINE))?;
                prepared.compiled = self.found(&node, &engine, cluster_file.as_ref(), mandate)?;
                prepared.engine = engine;
                Ok(())
            };
            let archive = args.backup.resume(self.archive).map(|resume| resume.location().clone());
            let waiting = Waiting::new(&args.discovery, &node, cluster, timeout).resuming(archive);
            if self.while_joining(|| waiting.run(runtime, port, signals, found))? == Arrival::Stopped {
                return Ok(None);
            }
        } else if is_new && args.join.is_some() {
            let token = if token.is_none() { args.token()? } else { token };
            self.while_joining(|| runtime.block_on(node.make(args.join.as_deref(), token, timeout)))?;
        } else if is_new {
            prepared.compiled = self.found(&node, &prepared.engine, cluster_file.as_ref(), Mandate::Alone)?;
        } else if let Some(token) = &token {
            new_node::check_same_cluster(path, token)?;
        } else if !formation::has_tables(path) {
            // The node has never run. The other nodes may have given the cluster another engine.
            match check_first_engine(&prepared.engine) {
                Ok(checked) => prepared.compiled = checked,
                Err(error) => tracing::warn!("{}", error.message),
            }
        }
        if let Some(file) = cluster_file {
            record_cluster(&file, path, is_new)?;
        }
        Ok(Some(prepared))
    }

    /// Creates a cluster, or restores one.
    fn found(
        &self,
        node: &NewNode<'_>,
        engine: &Component,
        file: Option<&ClusterFile>,
        mandate: Mandate,
    ) -> Result<Compiled, CliError> {
        let backup = &self.args.backup;

        // The archive can show that the cluster of the file is gone.
        if let Some(resume) = backup.resume(self.archive) {
            let compiled = check_first_engine(engine)?;
            file.map_or(Ok(()), ClusterFile::check_writable)?;
            return resume.found(node, mandate, self.memory(file)).map(|()| compiled);
        }

        file.map_or(Ok(()), ClusterFile::check_founding)?;
        // With peers, an operator has decided that all of them are empty for good.
        if self.args.cluster_file.is_none() && self.args.discovery.peers().is_empty() {
            Footprint::of(self.path).check_founding()?;
        }
        // With peers, nobody has looked at the machine before the order came.
        let doubt = if self.args.discovery.peers().is_empty() { IfUnknown::Start } else { IfUnknown::Fail };
        backup.check_founding(self.archive, doubt)?;
        let compiled = check_first_engine(engine)?;
        file.map_or(Ok(()), ClusterFile::check_writable)?;
        if backup.restores() {
            backup.restore(node)?;
        } else {
            self.runtime.block_on(node.make(None, None, self.timeout))?;
        }
        Ok(compiled)
    }

    /// What this machine knows of an earlier cluster.
    fn memory(&self, file: Option<&ClusterFile>) -> Memory {
        let (cluster, objection) = if let Some(file) = file {
            (file.cluster(), file.check_founding().err())
        } else {
            let footprint = Footprint::of(self.path);
            let objection = footprint.check_founding().err();
            (footprint.cluster().filter(|_| objection.is_some()), objection)
        };
        Memory { cluster: cluster.or(self.args.discovery.cluster_id()), objection }
    }

    fn while_joining<T>(&self, join: impl FnOnce() -> T) -> T {
        self.listener.iter().for_each(|listener| listener.set_joining(true));
        let joined = join();
        self.listener.iter().for_each(|listener| listener.set_joining(false));
        joined
    }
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
