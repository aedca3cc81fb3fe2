//! Runs the triggers for the changes in the journal, or queues their keys for the catch-up.
//!
//! Invariant: a change of a matching key reaches the trigger or a queue in the same transaction,
//! unless the watch [ignores](Delivery::is_ignored) it.

use super::Event;
use super::call::{Budget, Cause, call};
use super::catch_up::{self, Call};
use super::definition::Part;
use super::journal::{self, DatabaseChange, IS_DELIVERING, IS_HOUSEKEEPING, Journal};
use super::stored::{Progress, Queue, Stage, StoredEvent};
use super::watches::{self, Watched};
use crate::error::Result;
use crate::store::{ReadAccess, Store};

/// The changes of a command have the depth 0, and those of its triggers 1. Deeper ones are queued,
/// so that a command comes to an end.
const DEPTH_MAX: u32 = 1;
/// How often the triggers of one module can run as a consequence of one change.
const ROUNDS_MAX: usize = 8;

/// Runs a function as a part of the delivery: see [`is_running`](super::is_running).
pub(super) fn delivering<T>(run: impl FnOnce() -> T) -> T {
    let outer = IS_DELIVERING.replace(true);
    let result = run();
    IS_DELIVERING.set(outer);
    result
}

pub(super) fn after_command(store: &mut Store<'_>) -> Result<()> {
    let budget = if IS_HOUSEKEEPING.get() { Budget::STEP } else { Budget::COMMAND };
    let Some(journal) = journal::take() else { return Ok(()) };
    delivering(|| Delivery { writer: None, cause: Cause::default(), budget }.run(store, journal))
}

pub(super) fn after_trigger(store: &mut Store<'_>, writer: (&Watched, &[u8]), cause: Cause<'_>) -> Result<()> {
    let Some(journal) = journal::take() else { return Ok(()) };
    let cause = Cause { chain: &[cause.chain, &[writer.0.part.tables.stored(0)]].concat(), depth: cause.depth + 1 };
    Delivery { writer: Some(writer), cause, budget: Budget { keys: 0, accesses: 0 } }.run(store, journal)
}

struct Delivery<'a> {
    /// The watch whose trigger has made the changes, and the key for which it has run.
    writer: Option<(&'a Watched, &'a [u8])>,
    cause: Cause<'a>,
    /// For calls that could also wait for the background.
    budget: Budget,
}

impl Delivery<'_> {
    fn run(&mut self, store: &mut Store<'_>, journal: Journal) -> Result<()> {
        let Journal { keys, databases, mut added, is_late, refusal } = journal;
        if let Some(error) = refusal {
            return Err(error);
        }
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
        for ((database, key), change) in keys {
            for watch in watches::current(&store.view()).matching(database, &key).chain(&change.of_types) {
                watch.enter(store, |store| match change.event() {
                    Some(event) if !change.is_rejectable() => self.queue(store, watch, &key, Event::Changed(event)),
                    Some(event) => self.on_change(store, watch, &key, Event::Changed(event)),
                    None => self.on_expiry(store, watch, &key),
                })?;
            }
        }
        Ok(())
    }

    /// A trigger that declares no derived tables ignores what triggers of its own module write. The
    /// others ignore only their own write to the key for which they run.
    fn is_ignored(&self, watch: &Watched, key: Option<&[u8]>) -> bool {
        self.writer.is_some_and(|(writer, own_key)| {
            let is_same =
                (writer.trigger, writer.database, &writer.name) == (watch.trigger, watch.database, &watch.name);
            writer.part.tables == watch.part.tables && (!watch.declared().derives() || is_same && key == Some(own_key))
        })
    }

    /// Fails if a further call for this watch would continue a cycle. The call that has led here is
    /// then undone, and counts as failed until a write or an upgrade ends the cycle.
    fn check_rounds(&self, watch: &Watched) -> Result<()> {
        let rounds = |part: Part| self.cause.chain.iter().filter(|first| **first == part.tables.stored(0)).count();
        if rounds(watch.part) < ROUNDS_MAX {
            return Ok(());
        }
        let names: Vec<&str> = Part::all().filter(|part| rounds(*part) > 1).map(Part::name).collect();
        Err(format!("ERR the triggers of {} still cause each other after {ROUNDS_MAX} rounds", names.join(" and "))
            .into())
    }

    fn on_database(&self, store: &mut Store<'_>, watch: &Watched, change: DatabaseChange) -> Result<()> {
        let events =
            [(change.is_flushed, Event::Flushed, Stage::Done), (change.is_swapped, Event::Swapped, Stage::Scan)];
        for (_, event, stage) in events.into_iter().filter(|(has_happened, ..)| *has_happened) {
            if self.is_ignored(watch, None) || Progress::load(&store.view(), watch).is_none() {
                break;
            }
            self.check_rounds(watch)?;
            let is_deep = self.cause.depth > DEPTH_MAX;
            let mut progress = Progress::begin(store, watch, if is_deep { Stage::Reset } else { stage });
            if progress.is_catching_up() && !self.cause.chain.is_empty() {
                progress.chain = self.cause.chain.to_vec();
                progress.save(store, watch);
            }
            if !is_deep {
                call(store, watch, (b"", event), self.cause)?;
            }
        }
        Ok(())
    }

    fn on_change(&self, store: &mut Store<'_>, watch: &Watched, key: &[u8], event: Event<'_>) -> Result<()> {
        let Some(mut progress) = Progress::load(&store.view(), watch) else { return Ok(()) };
        if self.is_ignored(watch, Some(key)) {
            return Ok(());
        }
        if self.cause.depth > DEPTH_MAX {
            self.check_rounds(watch)?;
            return self.queue(store, watch, key, event);
        }
        if progress.forget(store, key) {
            catch_up::save(store, watch, progress);
        }
        call(store, watch, (key, event), self.cause)
    }

    /// Leaves a change to the catch-up.
    fn queue(&self, store: &mut Store<'_>, watch: &Watched, key: &[u8], event: Event<'_>) -> Result<()> {
        if let Some(mut progress) = Progress::load(&store.view(), watch) {
            progress.push(store, Queue::Waiting, key, &StoredEvent::new(event, self.cause.chain));
            progress.save(store, watch);
        }
        Ok(())
    }

    fn on_expiry(&mut self, store: &mut Store<'_>, watch: &Watched, key: &[u8]) -> Result<()> {
        let Some(mut progress) = Progress::load(&store.view(), watch) else { return Ok(()) };
        let event = StoredEvent::new(Event::Expired, &[]);
        // A trigger that is failing gets no chance to hold up the base.
        if self.budget.is_left() && !progress.has_queued() {
            return catch_up::attempt(store, watch, &Call::Key(key.to_vec(), event), &[], &mut self.budget);
        }
        progress.push(store, Queue::Expired, key, &event);
        progress.save(store, watch);
        Ok(())
    }
}
