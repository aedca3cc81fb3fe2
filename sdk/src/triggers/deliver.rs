//! Runs the triggers for the changes in the journal, or queues their keys for the catch-up.
//!
//! Invariant: a change of a matching key reaches the trigger or a queue in the same transaction,
//! unless a trigger of the same extension has made it.

use super::Event;
use super::call::{Budget, call};
use super::catch_up::{self, Call};
use super::journal::{self, DatabaseChange, IS_DELIVERING, IS_HOUSEKEEPING, Journal, KeyChange};
use super::stored::{Progress, Queue, Stage, StoredEvent};
use super::watches::{self, Watched};
use crate::error::Result;
use crate::store::{ReadAccess, Store};

/// The changes of a command have the depth 0, and those of its triggers 1. Deeper ones are queued,
/// so that extensions which react to each other come to an end.
const DEPTH_MAX: u32 = 1;

/// Runs a function as a part of the delivery: see [`is_running`](super::is_running).
pub(super) fn delivering<T>(run: impl FnOnce() -> T) -> T {
    let outer = IS_DELIVERING.replace(true);
    let result = run();
    IS_DELIVERING.set(outer);
    result
}

pub(super) fn after_command(store: &mut Store<'_>) -> Result<()> {
    let budget = if IS_HOUSEKEEPING.get() { Budget::STEP } else { Budget::COMMAND };
    delivering(|| Delivery { writer: None, depth: 0, budget }.run(store))
}

pub(super) fn after_trigger(store: &mut Store<'_>, writer: &Watched, depth: u32) -> Result<()> {
    Delivery { writer: Some(writer), depth, budget: Budget { keys: 0, accesses: 0 } }.run(store)
}

struct Delivery<'a> {
    /// The watch whose trigger has made the changes.
    writer: Option<&'a Watched>,
    depth: u32,
    /// For calls that could also wait for the background.
    budget: Budget,
}

impl Delivery<'_> {
    fn run(&mut self, store: &mut Store<'_>) -> Result<()> {
        let Some(Journal { keys, databases, mut added, is_late }) = journal::take() else { return Ok(()) };
        for (database, change) in databases {
            for watch in watches::current(&store.view()).all.iter().filter(|watch| watch.database == database) {
                watch.enter(store, |store| self.on_database(store, watch, change))?;
                added.extend(change.is_swapped.then(|| watch.clone()));
            }
        }
        for watch in added {
            watch.enter(store, |store| catch_up::advance(store, &watch, &mut self.budget))?;
        }
        // Only in housekeeping does a trigger that panics fail no command of a client.
        if is_late || !IS_HOUSEKEEPING.get() {
            self.budget.keys = 0;
        }
        let mut keys: Vec<_> = keys.into_iter().collect();
        keys.sort_by_key(|(_, change)| change.position);
        for ((database, key), KeyChange { event, .. }) in keys {
            for watch in watches::current(&store.view()).matching(database, &key) {
                watch.enter(store, |store| match &event {
                    Some(event) => self.on_change(store, watch, &key, Event::Changed(event)),
                    None => self.on_expiry(store, watch, &key),
                })?;
            }
        }
        Ok(())
    }

    fn is_own(&self, watch: &Watched) -> bool {
        self.writer.is_some_and(|writer| writer.part.tables == watch.part.tables)
    }

    fn on_database(&self, store: &mut Store<'_>, watch: &Watched, change: DatabaseChange) -> Result<()> {
        let events =
            [(change.is_flushed, Event::Flushed, Stage::Done), (change.is_swapped, Event::Swapped, Stage::Scan)];
        for (_, event, stage) in events.into_iter().filter(|(has_happened, ..)| *has_happened) {
            if self.is_own(watch) || Progress::load(&store.view(), watch).is_none() {
                break;
            } else if self.depth > DEPTH_MAX {
                Progress::begin(store, watch, Stage::Reset);
            } else {
                Progress::begin(store, watch, stage);
                call(store, watch, b"", event, self.depth)?;
            }
        }
        Ok(())
    }

    fn on_change(&self, store: &mut Store<'_>, watch: &Watched, key: &[u8], event: Event<'_>) -> Result<()> {
        let Some(mut progress) = Progress::load(&store.view(), watch) else { return Ok(()) };
        if self.is_own(watch) {
            return Ok(());
        }
        if self.depth > DEPTH_MAX {
            progress.push(store, Queue::Waiting, key, event);
            progress.save(store, watch);
            return Ok(());
        }
        if progress.forget(store, key) {
            catch_up::save(store, watch, progress);
        }
        call(store, watch, key, event, self.depth)
    }

    fn on_expiry(&mut self, store: &mut Store<'_>, watch: &Watched, key: &[u8]) -> Result<()> {
        let Some(mut progress) = Progress::load(&store.view(), watch) else { return Ok(()) };
        // A trigger that is failing gets no chance to hold up the base.
        if self.budget.is_left() && !progress.has_queued() {
            let call = Call::Key(key.to_vec(), StoredEvent::new(Event::Expired));
            return catch_up::attempt(store, watch, &call, &mut self.budget);
        }
        progress.push(store, Queue::Expired, key, Event::Expired);
        progress.save(store, watch);
        Ok(())
    }
}
