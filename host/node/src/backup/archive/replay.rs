//! Restores one moment of an archive: installs a base in temporary tables, applies the log as a
//! node does, and reads the result as a backup. The temporary tables shrink while they are read, so
//! the disk never holds the data twice.

use super::base::Base;
use super::drain::drain;
use super::log::Log;
use super::reader::Archive;
use super::{ArchiveError, Flaw, at};
use crate::backup::{BackupInfo, BackupReader, BackupSummary, RestoreError, add_access, describe};
use crate::data_dir::create::temporary_dir;
use crate::error::StartError;
use crate::recovery::{not_applied, salt};
use outboard_identity::ClusterId;
use outboard_sandbox::{Limits, Sandbox};
use outboard_state::backup::Administration;
use outboard_state::component_store::{self, ComponentStore};
use outboard_state::snapshot::unusable;
use outboard_state::state_machine::StateMachine;
use outboard_store::{DiskStore, Store, StoreError};
use outboard_wire::FORMAT_LEVEL;
use outboard_wire::command::Digest;
use std::collections::VecDeque;
use std::io::{self, PipeReader, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Size of the entries, writes and replies that are committed together, in bytes.
const BATCH_BYTES: usize = 4 << 20;
const ENGINES: &str = "engines";

impl Archive {
    /// Replays the log up to an index, or to its end, in a temporary directory, and keeps nothing.
    pub fn rehearse(
        &self,
        until: Option<u64>,
        revise: impl FnOnce(&mut BackupInfo),
        is_stopped: &AtomicBool,
    ) -> Result<BackupSummary, RestoreError> {
        let scratch = temporary_dir().map_err(at(&tempfile::env::temp_dir()))?;
        self.replay(until, revise, scratch.path(), is_stopped, |backup| Ok(backup.verify()?))
    }

    /// Replays the log in the directory `scratch`, and passes a backup of the result to `take`.
    /// `revise` can change its users and clients.
    pub(crate) fn replay(
        &self,
        until: Option<u64>,
        revise: impl FnOnce(&mut BackupInfo),
        scratch: &Path,
        is_stopped: &AtomicBool,
        take: impl FnOnce(BackupReader<PipeReader>) -> Result<BackupSummary, RestoreError>,
    ) -> Result<BackupSummary, RestoreError> {
        let (base, log, until) = self.plan(until)?;
        let replay = Replay { archive: self, scratch, is_stopped };
        let replayed = replay.install(base).and_then(|(cluster, store, mut machine)| {
            replay.apply(&mut machine, log, until)?;
            replay.back_up(cluster, &store, machine, revise, take)
        });
        replayed.or_else(|error| replay.check_stop().map_err(Into::into).and(Err(error)))
    }
}

struct Replay<'a> {
    archive: &'a Archive,
    scratch: &'a Path,
    is_stopped: &'a AtomicBool,
}

impl Replay<'_> {
    fn check_stop(&self) -> Result<(), ArchiveError> {
        if self.is_stopped.load(Ordering::Relaxed) { Err(ArchiveError::Interrupted) } else { Ok(()) }
    }

    fn add_engine(&self, component: &[u8]) -> Result<(), ArchiveError> {
        let folder = self.scratch.join(ENGINES);
        component_store::save(&folder, &Digest(blake3::hash(component).into()), component).map_err(at(&folder))
    }

    /// Opens a state machine on the records of a base.
    fn install(&self, base: Base) -> Result<(ClusterId, Arc<DiskStore>, StateMachine), RestoreError> {
        let (file, mut base) = base.unpack(&self.archive.identities)?;
        let index = base.header.at.index;
        let failed = |error| -> RestoreError {
            if let StoreError::Snapshot { what } = error {
                file.damaged(what).into()
            } else {
                StartError::store(error, self.scratch).into()
            }
        };
        while let Some(component) = base.engine().map_err(|error| file.unreadable(error))? {
            self.add_engine(&component)?;
        }
        let (cluster, founders) = (base.header.cluster, base.header.founders());
        let store = DiskStore::open(self.scratch.join("tables"), outboard_store::Options::default()).map_err(failed)?;
        let store = Arc::new(store);
        let stopped = |error: ArchiveError| unusable(error.to_string());
        let mut records = base.records().map(|record| self.check_stop().map_err(stopped).and(record));
        store.install(index, &mut records).map_err(failed)?;
        // The nodes have admitted these engines, with whatever memory they had.
        let limits = Limits { machine_code_bytes_max: u64::MAX, ..Limits::default() };
        let sandbox = Sandbox::new(limits, Some(self.scratch.join("compiled"))).map_err(StartError::from)?;
        let components = ComponentStore::open(self.scratch.join(ENGINES), sandbox).map_err(at(self.scratch))?;
        let machine = StateMachine::open(store.clone(), components, founders, salt(cluster), FORMAT_LEVEL, || 0);
        let machine = machine.map_err(failed)?;
        if machine.applied_state().position.index.0 != index {
            return Err(failed(unusable("it has no applied state")));
        }
        Ok((ClusterId(cluster), store, machine))
    }

    /// Applies the entries up to an index, and compares the hash chain with that of the nodes.
    fn apply(&self, machine: &mut StateMachine, mut log: Log<'_>, until: u64) -> Result<(), RestoreError> {
        let mut reached = machine.applied_state().position.index.0;
        // A chain covers all earlier entries. So one that is equal outweighs those before it, which
        // may be from a node that has diverged.
        let (mut equal_at, mut differs_at) = (reached, None);
        while reached < until {
            self.check_stop()?;
            let piece = log.next().unwrap_or(Err(Flaw::Missing { first: reached + 1, last: until }.into()));
            let piece = piece.map_err(|error| error.after(reached))?;
            piece.engine.iter().try_for_each(|component| self.add_engine(component))?;
            let chain = piece.chain.filter(|_| piece.last().index <= until);
            reached = piece.last().index.min(until);
            let entries = piece.entries.into_iter().map(|logged| logged.entry);
            let mut entries: VecDeque<_> = entries.filter(|entry| entry.index.0 <= until).collect();
            while !entries.is_empty() {
                if let Some(engine) = machine.apply(&mut entries, BATCH_BYTES).map_err(not_applied)?.missing_engine {
                    return Err(ArchiveError::Engine(engine.title()).into());
                }
            }
            match chain.map(|chain| chain == machine.applied_state().chain) {
                Some(true) => (equal_at, differs_at) = (reached, None),
                Some(false) => differs_at = differs_at.or(Some(reached)),
                None => {}
            }
        }
        differs_at.map_or(Ok(()), |index| Err(ArchiveError::Differs { index, equal_at }.into()))
    }

    /// Writes a backup of the state into a pipe, from which `take` reads it.
    fn back_up(
        &self,
        cluster: ClusterId,
        store: &DiskStore,
        machine: StateMachine,
        revise: impl FnOnce(&mut BackupInfo),
        take: impl FnOnce(BackupReader<PipeReader>) -> Result<BackupSummary, RestoreError>,
    ) -> Result<BackupSummary, RestoreError> {
        let published = machine.publish();
        let mut info = describe(cluster, &published.state).ok_or(ArchiveError::TooEarly)?;
        add_access(&mut info, &machine.control());
        revise(&mut info);
        let component = machine.component_store().bytes(&info.engine.digest);
        let component = component.ok_or_else(|| ArchiveError::Engine(info.engine.title()))?;
        let generation = published.state.generation;
        let mut administration = Administration::of(&published.state, published.view.clone());
        // A reader of the trail would keep the files that are drained.
        administration.trail = Box::new(Vec::from_iter(administration.trail).into_iter());
        drop((published, machine));
        let records = drain(store, generation).map_err(|error| StartError::store(error, self.scratch))?;
        let (reader, mut writer) = io::pipe().map_err(at(self.scratch))?;
        std::thread::scope(|scope| {
            let writing = scope.spawn(move || {
                let pass = |part: bytes::Bytes| self.check_stop().is_ok() && writer.write_all(&part).is_ok();
                outboard_state::backup::write(&info, Some(administration), &component[..], records, pass)
            });
            let taken = BackupReader::open(reader).map_err(RestoreError::from).and_then(take);
            writing.join().expect("writing a backup doesn't panic").map_err(StartError::Storage)?;
            taken
        })
    }
}
