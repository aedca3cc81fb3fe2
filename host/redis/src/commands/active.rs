//! The command table of one thread, which is rebuilt when the engine changes.

use super::table::Commands;
use crate::state::ListenerState;
use outboard_wire::command::{HOOKS_LEVEL, SENDER_LEVEL};
use outboard_wire::entry_limits::RequestLimits;
use outboard_wire::manifest::Manifest;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

/// The command table for the active engine.
pub(crate) struct ActiveCommands {
    table: RefCell<Rc<Commands>>,
    /// The version of the manifest for which the table was last checked.
    manifest_version: Cell<Option<u64>>,
}

impl ActiveCommands {
    pub(crate) fn new(listener: &ListenerState) -> ActiveCommands {
        let table = RefCell::new(build(listener.backend.manifest(), listener));
        ActiveCommands { table, manifest_version: Cell::new(None) }
    }

    /// Returns the table for the engine that is active now.
    pub(crate) fn current(&self, listener: &ListenerState) -> Rc<Commands> {
        let version = listener.backend.manifest_version();
        let mut table = self.table.borrow_mut();
        if version.is_none() || self.manifest_version.replace(version) != version {
            let manifest = listener.backend.manifest();
            if !table.stats.is_for(manifest.as_ref()) {
                *table = build(manifest, listener);
            }
        }
        table.clone()
    }

    /// Returns the table that was last used, without asking the node for its engine.
    pub(crate) fn known(&self) -> Rc<Commands> {
        self.table.borrow().clone()
    }
}

/// Builds a table with the cluster's limits, and lets the other threads see its counts.
fn build(manifest: Option<Arc<Manifest>>, listener: &ListenerState) -> Rc<Commands> {
    let long_arguments = manifest.as_ref().is_some_and(|manifest| manifest.long_arguments);
    let mut commands = Commands::new(manifest, listener.options.upgrade_hint);
    let summary = listener.backend.summary();
    commands.limits = RequestLimits { entry: summary.limits, long_arguments };
    commands.has_callers = summary.format_level >= SENDER_LEVEL;
    commands.has_limited_callers = summary.format_level >= HOOKS_LEVEL;
    *listener.shared.threads[listener.thread].command_stats.lock() = commands.stats.clone();
    Rc::new(commands)
}
