//! Copies single keys or their parts again, when the cluster has a wrong value.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::check::{Checked, check};
use super::deadlines::Deadlines;
use super::state::{Following, Setback};
use crate::import::error::ImportError;
use crate::import::live::keys::{Keys, batches};
use crate::import::pipeline::{Pipeline, Place};
use crate::import::sink::{Events, Observer, lock, weight};
use crate::import::tally::Tally;
use crate::piece::{EXPIRING_HASH, HASH, Piece, SET, SORTED_SET};
use crate::types::Types;
use bytes::Bytes;

/// Maximum number of keys that are copied or compared at once.
const BATCH_KEYS: usize = 2_000;

/// Divides keys into batches that each have one database.
pub(super) fn by_database(mut places: Vec<Place>) -> Vec<(u8, Vec<Bytes>)> {
    places.sort_unstable();
    let chunks = places.chunk_by(|one, other| one.0 == other.0).flat_map(|places| places.chunks(BATCH_KEYS));
    let split = |places: &[Place]| {
        let (database, keys) = (places[0].0, places.iter().map(|(_, key)| key.clone()).collect());
        batches(keys, |key| weight([key])).map(move |keys| (database, keys))
    };
    chunks.flat_map(split).collect()
}

/// What a copy has read.
struct Read {
    /// The keys of which no whole value was read.
    absent: HashSet<Bytes>,
    /// The keys that have several pieces, and whose elements can be set right one by one.
    mendable: HashSet<Bytes>,
    deadlines: Arc<Mutex<Deadlines>>,
}

impl Observer for Read {
    fn on_piece(&mut self, piece: &Piece) {
        lock(&self.deadlines).on_piece(piece.database.unwrap_or(0), piece);
        if !piece.more {
            self.absent.remove(&piece.key);
        } else if [HASH, EXPIRING_HASH, SET, SORTED_SET].contains(&piece.kind) {
            self.mendable.insert(piece.key.clone());
        }
    }
}

pub(super) struct Repairs<'a> {
    state: &'a Following<'a>,
    /// Names the keys that cannot be copied.
    tally: Tally,
    /// The number of copies that have made a key right.
    pub(super) count: u64,
}

impl<'a> Repairs<'a> {
    pub(super) fn new(state: &'a Following<'a>) -> Repairs<'a> {
        Repairs { state, tally: Tally::new(state.progress.clone(), "key", Some(Types::All)), count: 0 }
    }

    /// Copies keys of one database, and returns those that the source has not written meanwhile.
    /// The others stay stale, unless a switch can sweep them.
    pub(super) async fn copy(&mut self, database: u8, mut keys: Vec<Bytes>) -> Result<Vec<Bytes>, Setback> {
        let Following { source, client, target, databases, marks, deadlines, tally, .. } = self.state;
        // A rule needs its destination, which the source's settings may have created unnoticed.
        for key in keys.clone() {
            keys.extend_from_slice(marks.borrow().destinations(&(database, key)));
        }
        keys.sort_unstable();
        keys.dedup();
        for place in keys.iter().map(|key| (database, key.clone())) {
            let stale = &mut marks.borrow_mut().stale;
            stale.insert(&place);
            stale.begin_copy(&place);
            lock(deadlines).forget(&place);
        }
        let read =
            Read { absent: keys.iter().cloned().collect(), mendable: HashSet::new(), deadlines: deadlines.clone() };
        let read = Arc::new(Mutex::new(read));
        let (source, number) = (Arc::clone(source), databases.source(database));
        let (wanted, observer) = (keys.clone(), read.clone());
        let events = Events::start(move |sink| {
            let sink = sink.observed_by(observer);
            let read = source.run(Some(number), |server| {
                Keys::new(server, &sink, Types::All, &mut 0).read_keys(&wanted, Some(database))
            });
            read.map_err(|error| source.access.failure(&error))
        });
        let omissions = self.tally.other_count;
        let copied = Pipeline::new(target, &mut self.tally).run(events).await;
        tally.borrow_mut().other_count += self.tally.other_count - omissions;
        let kinds = tally.borrow().other_kinds.union(self.tally.other_kinds);
        tally.borrow_mut().other_kinds = kinds;
        match copied {
            Ok(()) => {}
            Err(ImportError::Redis { reason, .. }) => return Err(Setback::Passing(reason)),
            Err(error) => return Err(Setback::Final(error)),
        }
        let delete: Vec<Bytes> = ["DEL".into()].into_iter().chain(lock(&read).absent.drain()).collect();
        if delete.len() > 1 {
            client.select(database).command_bytes(delete).timeout(target.timeout).await?;
        }
        self.state.catch_up().await?;
        let mut marks = marks.borrow_mut();
        keys.retain(|key| marks.stale.end_copy(&(database, key.clone())));
        self.count += keys.len() as u64;
        for place in lock(&read).mendable.drain().map(|key| (database, key)) {
            if marks.written.is_some() && marks.stale.contains(&place) {
                marks.stale.remove(&place);
                marks.compare_whole(&place);
            }
        }
        Ok(keys)
    }

    /// The number of copies so far that the cluster has not taken.
    pub(super) fn refusals(&self) -> u64 {
        self.tally.refused + self.tally.skipped
    }

    /// Compares the parts that are due, and sets them right.
    pub(super) async fn check(&mut self, patience: Duration) -> Result<Checked, Setback> {
        let checked = check(self.state, patience).await?;
        self.count += checked.mended;
        Ok(checked)
    }

    /// Sets right what is known or likely to be wrong, before any switch.
    pub(super) async fn keep_up(&mut self) -> Result<(), Setback> {
        if !lock(&self.state.deadlines).is_empty() {
            self.state.catch_up().await?;
        }
        self.check(Duration::ZERO).await?;
        self.copy_stale().await
    }

    /// Copies all stale keys. During a switch, they are then due for a comparison.
    pub(super) async fn copy_stale(&mut self) -> Result<(), Setback> {
        let stale = self.state.marks.borrow().stale.all();
        for (database, keys) in by_database(stale) {
            for key in self.copy(database, keys).await? {
                self.state.marks.borrow_mut().compare_whole(&(database, key));
            }
        }
        Ok(())
    }
}
