//! Replaces the followed databases, and the source's libraries, by a snapshot.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use super::Move;
use super::deadlines::Deadlines;
use super::libraries::Libraries;
use super::report::Step;
use super::source::on_thread;
use crate::import::collector::Scope;
use crate::import::error::{ImportError, Obstacle};
use crate::import::live::info::Info;
use crate::import::live::replication::Snapshot;
use crate::import::modules;
use crate::import::pipeline::Pipeline;
use crate::import::sink::{Events, Name, Observer, Omission, Sink, lock};
use crate::import::tally::Tally;
use crate::loss::Loss;
use crate::piece::{LIBRARY, Piece};
use crate::search::{self, SearchIndex, Selection};
use crate::types::Types;
use outboard_client::Client;

/// Takes from a snapshot what the changes after it depend on.
struct Reading {
    /// The database for the keys that name none.
    database: u8,
    deadlines: Deadlines,
    libraries: Arc<Mutex<Libraries>>,
}

impl Observer for Reading {
    fn admits(&mut self, piece: &Piece) -> bool {
        piece.kind != LIBRARY || lock(&self.libraries).admit(&piece.header[0])
    }

    fn on_piece(&mut self, piece: &Piece) {
        self.deadlines.on_piece(piece.database.unwrap_or(self.database), piece);
    }

    fn on_expired(&mut self, (database, key): Name, field: Option<&[u8]>, expires_ms: u64) {
        self.deadlines.add(&(database.unwrap_or(self.database), key), field, expires_ms);
    }
}

impl Move<'_> {
    pub(super) async fn copy(&self, mut snapshot: Snapshot) -> Result<(Tally, Deadlines), ImportError> {
        let Move { ref source, ref libraries, target, databases, progress, operator, .. } = *self;
        let began = Instant::now();
        operator.on_step(Step::Copying);
        let only = source.access.url.database.map(u64::from);
        let (scope, access) = (Scope { types: Types::All, has_one_database: false, only }, source.access.clone());
        let earlier_indexes = self.indexes().await?;
        if let Some(client) = &target.client {
            snapshot = self.check_modules(client, snapshot, scope).await?;
            Libraries::refresh(libraries, client, target.timeout).await?;
            let (empty, deletions) = (client.transaction().timeout(target.timeout), lock(libraries).flush());
            let flush = deletions.into_iter().fold(empty, |flush, command| flush.command_bytes(command));
            databases.targets().fold(flush, |flush, database| flush.select(database).command(["FLUSHDB"])).await?;
        }
        let (database, deadlines) = (target.database.unwrap_or(0), Deadlines::default());
        let reading = Arc::new(Mutex::new(Reading { database, deadlines, libraries: libraries.clone() }));
        let observer = reading.clone();
        let events = Events::start(move |sink| {
            snapshot.read(scope, &sink.observed_by(observer)).map(drop).map_err(|error| access.failure(&error))
        });
        let mut tally = Tally::new(progress.clone(), "key", Some(Types::All));
        Pipeline::new(target, &mut tally).run(events).await?;
        lock(libraries).conflicts.drain(..).for_each(|what| tally.leave_out(Omission::Other(Loss::Functions.of(what))));
        if let Some(client) = &target.client {
            Libraries::refresh(libraries, client, target.timeout).await?;
        }
        self.report_removed(earlier_indexes).await?;
        if self.removed_indexes.get() > 0 && !self.may_replace {
            tally.other_count += self.removed_indexes.get();
            tally.other_kinds.insert(Loss::Indexes);
        }
        if tally.refused + tally.skipped > 0 {
            progress.on_missing("the switch will fail unless the keys named above are deleted at the source");
        }
        operator.on_step(Step::Copied { keys: tally.written, elapsed: began.elapsed() });
        Ok((tally, std::mem::take(&mut lock(&reading).deadlines)))
    }

    /// The search indexes that the cluster has in the followed databases.
    async fn indexes(&self) -> Result<Vec<SearchIndex>, ImportError> {
        let Some(client) = &self.target.client else { return Ok(Vec::new()) };
        Ok(Selection::of(client, self.databases.targets(), b"", self.target.timeout).await?.within)
    }

    /// Names the indexes that went with the flush of their databases, and that the snapshot lacks.
    async fn report_removed(&self, earlier: Vec<SearchIndex>) -> Result<(), ImportError> {
        let present = self.indexes().await?;
        for index in earlier.iter().filter(|index| !present.contains(index)) {
            self.removed_indexes.update(|count| count + 1);
            let title = search::title(&index.name, index.database);
            self.progress.on_missing(&format!("the copy has removed or replaced {title}, which had this definition:"));
            index.script().iter().for_each(|line| self.progress.on_missing(&format!("  {line}")));
        }
        Ok(())
    }

    /// Fails if the engine has no module for a key of the snapshot, so that no switch can succeed.
    async fn check_modules(
        &self,
        client: &Client,
        mut snapshot: Snapshot,
        scope: Scope,
    ) -> Result<Snapshot, ImportError> {
        let access = self.source.access.clone();
        let read = on_thread(move || -> io::Result<_> {
            // A server may not answer, and most have no modules and need no further pass.
            let listed = access.connect(&access.url.address).and_then(|mut server| Info::of(&mut server, "modules"));
            let has_none = listed.ok().flatten().is_some_and(|info| info.get("module").is_none());
            let names = if has_none { Default::default() } else { snapshot.read(scope, &Sink::discarding())? };
            Ok((snapshot, names))
        });
        let (snapshot, names) = read.await.map_err(|error| self.source.access.failure(&error))?;
        if names.is_empty() {
            return Ok(snapshot);
        }
        let lacking = names.difference(&modules::readable(client, self.target.timeout).await?).next().cloned();
        lacking.map_or(Ok(snapshot), |name| Err(self.source.access.obstacle(Obstacle::NoModule(name))))
    }
}
