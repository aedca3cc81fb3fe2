//! Calls a trigger, and undoes the call if it fails where no command can be rejected.

use super::definition::Function;
use super::guard::{self, Fault};
use super::observed::{self, Undo};
use super::stored::{Progress, Stage};
use super::watches::Watched;
use super::{Change, Event, blocks, deliver, derive, journal};
use crate::error::{Error, Result};
use crate::store::{ReadAccess, Store};

/// How much work the calls of a step may still do.
pub(super) struct Budget {
    pub(super) keys: u32,
    /// Accesses to the tables.
    pub(super) accesses: usize,
}

impl Budget {
    /// A step of housekeeping takes a few milliseconds, and usually fits into the fuel of the
    /// instance that a node keeps between commands. A step that does not fit runs twice.
    pub(super) const STEP: Budget = Budget { keys: 256, accesses: 2_000 };
    /// What a command catches up by itself.
    pub(super) const COMMAND: Budget = Budget { keys: 512, accesses: 12_000 };

    pub(super) fn is_left(&self) -> bool {
        self.keys > 0 && self.accesses > 0
    }

    pub(super) fn spend(&mut self, keys: u32, accesses: usize) {
        (self.keys, self.accesses) = (self.keys.saturating_sub(keys), self.accesses.saturating_sub(accesses));
    }
}

/// The triggers that have led to a call.
#[derive(Copy, Clone, Default)]
pub(super) struct Cause<'a> {
    /// Their modules: see [`Chain`](super::stored::Chain).
    pub(super) chain: &'a [u32],
    /// How many of them are still running.
    pub(super) depth: u32,
}

/// Calls a trigger, and then other triggers for the keys that it has written.
pub(super) fn call(store: &mut Store<'_>, watch: &Watched, change: (&[u8], Event<'_>), cause: Cause<'_>) -> Result<()> {
    call_through(store, watch, change, cause, None).0
}

/// Like [`call`], but returns the trigger's error as `Some`, after undoing all that the call has done.
/// It is an `Err` only if that is impossible, so that the command has to fail.
pub(super) fn attempt(
    store: &mut Store<'_>,
    watch: &Watched,
    (key, event): (&[u8], Event<'_>),
    chain: &[u32],
    budget: &mut Budget,
) -> Result<Option<Error>> {
    let mut undo = Undo::default();
    let (result, accesses) = call_through(store, watch, (key, event), Cause { chain, depth: 0 }, Some(&mut undo));
    budget.spend(1, accesses);
    match result {
        Ok(()) => undo.keep(store),
        // A cache may have changed too.
        Err(error) if undo.is_impossible || watch.part.has_caches() => return Err(error),
        Err(error) => {
            undo.apply(store);
            journal::take();
            return Ok(Some(error));
        }
    }
    Ok(None)
}

fn call_through(
    store: &mut Store<'_>,
    watch: &Watched,
    (key, event): (&[u8], Event<'_>),
    cause: Cause<'_>,
    undo: Option<&mut Undo>,
) -> (Result<()>, usize) {
    let declared = watch.declared();
    if !event.is_about_key() && !declared.is_told_of_rebuilds() {
        return (Ok(()), 0);
    }
    let mut first_table = 0;
    if declared.has_block() {
        let Some(mut progress) = Progress::load(&store.view(), watch) else { return (Ok(()), 0) };
        // The function must never see what another version of it has derived.
        if !progress.is_current(&store.view(), watch) {
            progress = Progress::begin(store, watch, Stage::Scan);
        }
        first_table = progress.block.0;
    }
    observed::count(store, undo, |store| {
        run(store, watch, (key, event), first_table)?;
        deliver::after_trigger(store, (watch, key), cause)
    })
}

/// Runs the function of a trigger, with the block of derived tables that begins at this number.
pub(super) fn run(
    store: &mut Store<'_>,
    watch: &Watched,
    (key, event): (&[u8], Event<'_>),
    first_table: u32,
) -> std::result::Result<(), Fault> {
    let function = match watch.declared().function {
        Function::Derives(function) => return derive::update(store, (watch, function), key, first_table),
        Function::OnChange(function) | Function::OnWrite(function) => function,
    };
    let call = |store: &mut Store<'_>, event: Event<'_>, first_table: u32| {
        let (database, trigger) = (watch.database, (watch.part.tables, watch.trigger));
        let mut names = watch.names(event.is_about_key().then_some(key));
        names.try_for_each(|name| function(store, &Change { watch: name, database, key, event, trigger, first_table }))
    };
    if !watch.declared().has_block() {
        return Ok(call(store, event, first_table)?);
    }
    let guarded = |store: &mut Store<'_>, event: Event<'_>, first_table: u32| {
        guard::run(store, (watch, key), first_table, |store| call(store, event, first_table))
    };
    let (result, seen) = guarded(store, event, first_table);
    result?;
    seen.refuse_derived_from_outside(watch)?;
    // The function may also write other data, unless a rebuild would change that data once more. A
    // rehearsal would leave its traces in a cache.
    if seen.has_written_outside() && !watch.part.has_caches() {
        let again = observed::rehearse(store, |store| guarded(store, Event::Existing, blocks::FOR_REPETITION).1);
        again.result.refuse_repeated_effects(watch, again.changes.as_deref().unwrap_or_default())?;
    }
    Ok(())
}
