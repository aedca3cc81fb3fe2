//! The catalog of one thread, which is rebuilt when the engine changes.

use crate::backend::DynBackend;
use crate::commands::engine::catalog::Commands;
use crate::commands::table::builtins::catalog;
use crate::state::shared::SharedState;
use outboard_wire::entry_limits::RequestLimits;
use outboard_wire::level::Feature;
use outboard_wire::manifest::Manifest;
use outboard_wire::subscribers::Publish;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

/// The catalog for the active engine.
pub(crate) struct ActiveCommands {
    catalog: RefCell<Rc<Commands>>,
    /// The version of the manifest for which the catalog was last checked.
    manifest_version: Cell<Option<u64>>,
    shared: Arc<SharedState>,
    thread: usize,
}

impl ActiveCommands {
    pub(crate) fn new(shared: Arc<SharedState>, thread: usize, backend: &dyn DynBackend) -> ActiveCommands {
        let catalog = RefCell::new(build(backend.is_starting(), backend.manifest(), backend, &shared, thread));
        ActiveCommands { catalog, manifest_version: Cell::new(None), shared, thread }
    }

    /// Returns the catalog for the engine that is active now.
    pub(crate) fn current(&self, backend: &dyn DynBackend) -> Rc<Commands> {
        let version = backend.manifest_version();
        let mut catalog = self.catalog.borrow_mut();
        if version.is_none() || self.manifest_version.replace(version) != version {
            // In this order, a node that has started has the engine with which it did.
            let (is_starting, manifest) = (backend.is_starting(), backend.manifest());
            if catalog.is_starting != is_starting || !catalog.stats.is_for(manifest.as_ref()) {
                *catalog = build(is_starting, manifest, backend, &self.shared, self.thread);
            }
        }
        catalog.clone()
    }

    /// Returns the catalog that was last used, without asking the node for its engine.
    pub(crate) fn known(&self) -> Rc<Commands> {
        self.catalog.borrow().clone()
    }
}

/// Builds a catalog with the cluster's limits, and lets the other threads see its counts.
fn build(
    is_starting: bool,
    manifest: Option<Arc<Manifest>>,
    backend: &dyn DynBackend,
    shared: &SharedState,
    thread: usize,
) -> Rc<Commands> {
    let long_arguments = manifest.as_ref().is_some_and(|manifest| manifest.long_arguments);
    let has_publish = manifest.iter().flat_map(|it| &it.commands).any(|command| command.name == "PUBLISH");
    let names = shared.credentials.names_with(manifest.as_deref());
    let mut commands = catalog(manifest, shared.options.upgrade_hint);
    commands.names = names;
    let summary = backend.summary();
    commands.limits = RequestLimits { entry: summary.limits, long_arguments, format_level: summary.format_level };
    commands.is_starting = is_starting;
    commands.format_level = summary.format_level;
    commands.reports_script_reads = summary.reports_script_reads && commands.is_redis();
    let counts_others = Feature::ClusterCounts.is_in(summary.format_level) && !has_publish;
    commands.except_own = counts_others.then(|| Publish::except_word(summary.node));
    *shared.threads[thread].command_stats.lock() = commands.stats.clone();
    Rc::new(commands)
}
