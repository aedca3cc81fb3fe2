//! Backups that a node writes into its data directory before it gives up its tables.

use super::{add_access, describe};
use crate::clock::Clock;
use crate::data_dir::disk_space::NodeDisk;
use crate::data_dir::{replaced_writes, sightings};
use crate::files;
use crate::task_context::TaskContext;
use outboard_identity::ClusterId;
use outboard_replica::event::Event;
use outboard_state::backup::{self, Administration};
use outboard_state::component_store::ComponentStore;
use outboard_state::control::Control;
use outboard_state::state_machine::Published;
use outboard_store::StoreError;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The kind of error for tables that can never be saved.
const DAMAGED: io::ErrorKind = io::ErrorKind::InvalidData;

/// All that a backup is made of.
pub(crate) struct Source<'a> {
    pub(crate) cluster: ClusterId,
    pub(crate) published: &'a Published,
    pub(crate) control: &'a Control,
    pub(crate) components: &'a ComponentStore,
}

impl Source<'_> {
    /// Writes a durable backup by way of the file `fresh`, or leaves no file. `check` gets the size before each
    /// piece is added. Returns false for tables without an engine, which have no data.
    pub(crate) fn save(&self, fresh: &Path, path: &Path, check: impl Fn(u64) -> io::Result<()>) -> io::Result<bool> {
        let Source { cluster, published, control, components } = *self;
        let Some(mut info) = describe(cluster, &published.state) else { return Ok(false) };
        add_access(&mut info, control);

        let write = || {
            let component = components.file(&info.engine.digest);
            let component = component.ok_or_else(|| io::Error::other("the node does not have the engine"))?;
            let administration = Administration::of(&published.state, published.view.clone());
            let is_damaged = Arc::new(AtomicBool::new(false));
            let failed = |reason: String| {
                io::Error::new(if is_damaged.load(Relaxed) { DAMAGED } else { io::ErrorKind::Other }, reason)
            };
            let flag = is_damaged.clone();
            let note = move |error: &StoreError| flag.store(matches!(error, StoreError::Corrupt { .. }), Relaxed);
            let records = published.engine_records().inspect_err(&note).map_err(|error| failed(error.to_string()))?;
            let records = Box::new(records.map(move |record| record.inspect_err(&note)));

            let (mut file, mut bytes, mut written) = (File::create(fresh)?, 0, Ok(()));
            let take = |piece: bytes::Bytes| {
                bytes += piece.len() as u64;
                written = check(bytes).and_then(|()| file.write_all(&piece));
                written.is_ok()
            };
            backup::write(&info, Some(administration), component, records, take).map_err(failed)?;
            written?;

            file.sync_all()?;
            fs::rename(fresh, path)?;
            files::sync_dir(path.parent().expect("the file is in a folder"))
        };
        write().inspect_err(|_| files::remove_leftover(fresh)).map(|()| true)
    }
}

/// Saves the tables of a running node among its replaced writes, and tells the core how that has ended. They
/// have about `bytes`, and the disk keeps its `reserve`.
pub(crate) fn save_tables(context: &TaskContext, bytes: u64, reserve: u64) {
    let _guard = context.loop_sender.halt_on_panic("the saving of the tables");
    let (published, control) = (context.published.get(), context.control.borrow().clone());
    let (index, components) = (published.state.position.index, &context.component_store);
    let source = Source { cluster: context.cluster, published: &published, control: &control, components };

    let is_stopping = || context.control.has_changed().is_err();
    let saved = replaced_writes::keep_tables(&context.dir, index, |fresh, path| {
        // The reserve may be that of another disk, if the log or the tables have their own.
        let space = NodeDisk::new(&context.dir, None).measure(0)?;
        let room = space.free.saturating_sub(reserve.min(space.total / 4));
        let check = |size: u64| match size.checked_sub(room) {
            _ if is_stopping() => Err(io::ErrorKind::Interrupted.into()),
            Some(excess) => Err(io::Error::other(format!("at least {} MiB more must be free", (excess >> 20) + 1))),
            None => Ok(()),
        };
        check(bytes).and_then(|()| source.save(fresh, path, check))
    });
    if is_stopping() {
        return;
    }

    let is_done = saved.as_ref().err().is_none_or(|error| error.kind() == DAMAGED);
    context.loop_sender.event(Event::TablesSaved(is_done.then_some(index)));
    let text = saved.unwrap_or_else(|error| {
        let mut text = format!("cannot save the tables before they are replaced: {error}");
        if !is_done {
            let file = context.dir.join(sightings::FILE);
            text += &format!(
                "; this node stays behind; if no node has returned from an old copy, stop it and delete {}",
                file.display()
            );
        }
        tracing::error!("{text}");
        Some(text)
    });
    if let Some(text) = text {
        context.metrics.add_event(Clock::start().now().wall_ms, text);
    }
}
