//! Tries the writes of clients on the new engine of a change (see `crate::trial`). Nothing here
//! affects the replicated state.

use super::disagreement::Disagreement;
use super::standby::Standby;
use super::typed_writes::SameValues;
use crate::admission::can_run;
use crate::conversion::writes::differences;
use crate::conversion::{Exceptions, changes_of_command, combined};
use crate::state_machine::replicated::Replicated;
use crate::trial::{Comparison, FreshRuns, Running, Trial, TrialTime, Writes, awaits_rebuild};
use crate::triggers;
use bytes::Bytes;
use outboard_sandbox::{Applier, Call, Sandbox, TransactionOutcome};
use outboard_store::{Change, Transaction};
use outboard_wire::command::Conversion;
use outboard_wire::engine_change::EngineChange;
use std::sync::Arc;

/// A monotonic clock in microseconds, to measure how long an upgrade takes. A simulator provides
/// one that stands still.
pub type Stopwatch = fn() -> u64;

/// The trial of the new engine on the writes that this node applies.
pub(super) struct WriteTrial {
    /// Reads record their results there too.
    results: Arc<Trial>,
    sandbox: Sandbox,
    stopwatch: Stopwatch,
    time: TrialTime,
    instance: Option<TrialInstance>,
}

/// The instance of the new engine, which is kept for the next command.
struct TrialInstance {
    change: u64,
    applier: Applier,
    fresh_runs: FreshRuns,
    /// What it may have read and remembered. The active engine can change that.
    remembered: Vec<Option<Bytes>>,
}

/// What the new engine has done with the commands of an entry.
pub(super) struct Tried {
    change: Arc<EngineChange>,
    /// The outcome, or how the engine has failed.
    outcome: Result<TransactionOutcome, Comparison>,
    expected: Expected,
    running: Running,
}

/// What the old engine should write if it agrees with the new one.
enum Expected {
    /// These changes.
    Changes(Vec<Change>),
    /// Changes that the conversion turns into these.
    Converted(Vec<Change>),
    /// The conversion back has this error for what the new engine has written.
    Error(String),
    Unknown,
}

/// One run of the commands, whose writes are discarded.
struct Attempt {
    outcome: TransactionOutcome,
    stored: Option<Vec<Change>>,
    /// The changes of the records that the engine publishes.
    published: Option<Vec<Change>>,
}

impl WriteTrial {
    pub(super) fn new(sandbox: Sandbox, stopwatch: Stopwatch) -> WriteTrial {
        WriteTrial { results: Arc::default(), sandbox, stopwatch, time: TrialTime::default(), instance: None }
    }

    pub(super) fn results(&self) -> &Arc<Trial> {
        &self.results
    }

    /// Frees the instance, because the change has switched or ended.
    pub(super) fn end(&mut self) {
        self.instance = None;
    }

    /// Runs commands on the new engine of a change before the switch, if this node tries it and has
    /// time.
    pub(super) fn run(
        &mut self,
        standby: &mut Standby,
        state: &Replicated,
        calls: &[Call<'_>],
        txn: &mut Transaction,
    ) -> Option<Tried> {
        let change = state.change().filter(|change| can_be_tried(change) && self.results.tries_writes())?.clone();
        let (id, component, generation) = (change.id, standby.component().clone(), change.to.generation);
        let began_us = (self.stopwatch)();
        let knows = |call: &Call<'_>| can_run(&component, call.command);
        if !self.time.is_left(id, began_us) || !calls.iter().all(knows) {
            return None;
        }
        let running = self.results.begin(first_name(calls));
        let limits = state.limits();
        let new_applier = || Applier::new(&self.sandbox, component.clone(), generation).with_limits(limits);
        // A fault of this machine says nothing about the engine, so it only ends this trial.
        let remembered = triggers::remembered(txn, &component, generation).ok()?;
        let is_current = |instance: &TrialInstance| instance.change == id && instance.remembered == remembered;
        let mut instance = self.instance.take().filter(is_current).unwrap_or_else(|| {
            let mut applier = new_applier();
            // The instance must be a used one even for the first command.
            attempt(&mut applier, generation, txn, calls);
            TrialInstance { change: id, applier, fresh_runs: FreshRuns::default(), remembered }
        });
        instance.applier.set_limits(limits);
        let used = attempt(&mut instance.applier, generation, txn, calls);
        let tried = used.map(|used| match used.outcome {
            TransactionOutcome::Failed(_, failure) => Err(Comparison::Failed(instance.applier.explain(failure))),
            TransactionOutcome::Done(_) | TransactionOutcome::Rejected(..) => {
                // An engine with caches gets a fresh instance after every discarded command.
                let is_due = !component.manifest().caches && instance.fresh_runs.is_due(first_name(calls));
                let fresh = is_due.then(|| attempt(&mut new_applier(), generation, txn, calls)).flatten();
                match fresh {
                    Some(fresh) if !is_same_reply(&used.outcome, &fresh.outcome) || used.stored != fresh.stored => {
                        Err(Comparison::DependsOnMemory)
                    }
                    Some(_) | None => Ok(used),
                }
            }
        });
        self.instance = Some(instance);
        let tried = tried.map(|tried| match tried {
            Ok(Attempt { outcome, stored, published }) => {
                let records = if change.to.engine.publishes.is_some() { published } else { stored };
                let expected = records.and_then(|records| expected(standby, &change, records, txn));
                Tried { change, outcome: Ok(outcome), expected: expected.unwrap_or(Expected::Unknown), running }
            }
            Err(failure) => Tried { change, outcome: Err(failure), expected: Expected::Unknown, running },
        });
        self.time.spend((self.stopwatch)().saturating_sub(began_us));
        tried
    }

    /// Compares what the new engine has done with what the active one has just done.
    pub(super) fn conclude(
        &mut self,
        (applier, standby): (&Applier, &mut Standby),
        Tried { change, outcome, expected, running }: Tried,
        calls: &[Call<'_>],
        active: &TransactionOutcome,
        txn: &mut Transaction,
    ) {
        let began_us = (self.stopwatch)();
        let is_behind = |outcome: &TransactionOutcome| {
            let awaits = |reply: &[u8]| awaits_rebuild([applier.component(), standby.component()], reply);
            match outcome {
                TransactionOutcome::Done(all) => {
                    all.iter().any(|done| done.reply.strip_prefix(b"-").is_some_and(awaits))
                }
                TransactionOutcome::Rejected(_, error) => awaits(error.as_bytes()),
                TransactionOutcome::Failed(..) => false,
            }
        };
        let comparison = match (active, outcome) {
            (TransactionOutcome::Failed(..), _) => Comparison::SAME,
            (_, Err(failure)) => failure,
            (_, Ok(outcome)) if is_behind(&outcome) => Comparison::SAME,
            (_, Ok(outcome)) => Comparison::Ran {
                is_same_reply: is_same_reply(active, &outcome),
                writes: compare_writes(applier, standby, &change, (first_name(calls), expected), txn),
            },
        };
        self.results.record(change.id, first_name(calls), comparison);
        drop(running);
        self.time.spend((self.stopwatch)().saturating_sub(began_us));
    }
}

/// Whether the new engine has all its tables, and the cluster has not switched to it yet.
pub(super) fn can_be_tried(change: &EngineChange) -> bool {
    change.switched.is_none() && change.is_copied()
}

/// Translates what the new engine has written. The old layout is preferred, because it lacks
/// the fields that only the new engine writes.
fn expected(
    standby: &mut Standby,
    change: &EngineChange,
    written: Vec<Change>,
    txn: &mut Transaction,
) -> Option<Expected> {
    if !standby.converts(change) {
        return Some(Expected::Changes(written));
    }
    // An engine that takes over the records of another layout rewrites them as it likes.
    let (_, back) = standby.directions(change)?;
    let Some(back) = back else {
        return change.to.engine.publishes.is_none().then_some(Expected::Converted(written));
    };
    let came_back = txn.what_if(|txn| back.effect(txn, &written)).ok()?;
    back.take_fuel();
    Some(came_back.map_or_else(Expected::Error, Expected::Changes))
}

fn compare_writes(
    active: &Applier,
    standby: &mut Standby,
    change: &EngineChange,
    (command, expected): (&[u8], Expected),
    txn: &mut Transaction,
) -> Option<Writes> {
    let EngineChange { from, to, .. } = change;
    let written = match from.engine.publishes {
        Some(_) => combined(active.reported()?.iter().cloned()),
        None => changes_of_command(txn, from.generation, |_, _, _| true).ok()??,
    };
    let component = standby.component().clone();
    let is_in_old_tables = matches!(expected, Expected::Changes(_));
    let (written, expected, exceptions) = match expected {
        Expected::Unknown => return None,
        Expected::Error(error) => return Some(Writes::Differ(format!("they cannot be converted back: {error}"))),
        Expected::Changes(expected) => match standby.forward() {
            Some(forward) => (written, expected, forward.exceptions.clone()),
            None => (written, expected, Exceptions::of_layout(from.engine.published_layout())),
        },
        Expected::Converted(expected) => {
            let forward = standby.forward()?;
            let converted = txn.what_if(|txn| forward.effect(txn, &written)).ok()?.ok()?;
            let source = to.engine.layout.clone();
            let back = Conversion { source, target: from.conversion_to(to).source };
            (converted, expected, Exceptions::of(Some(&component), &back))
        }
    };
    let old = standby.forward().filter(|_| is_in_old_tables).map(|forward| forward.passage.source());
    let (engines, tables) = ([&**active.component(), &component], old.unwrap_or(component.tables()));
    let disagreement = Disagreement { engines, tables, txn, generation: from.generation, command };
    let mut differing: Vec<_> = differences(&written, &expected, &exceptions).collect();
    if !differing.is_empty() {
        let same = SameValues::of(engines, [&written, &expected]);
        differing.retain(|(table, key, _)| !same.covers(table.0, key));
    }
    differing.dedup_by_key(|(table, ..)| *table);
    let first = differing.iter().find_map(|(table, key, _)| disagreement.describe(table.0, key).transpose());
    Some(first.transpose().ok()?.map_or(Writes::Same, Writes::Differ))
}

/// Runs commands and discards their writes. Returns `None` after a fault of this machine.
fn attempt(applier: &mut Applier, generation: u32, txn: &mut Transaction, calls: &[Call<'_>]) -> Option<Attempt> {
    let outcome = applier.transaction(txn, calls).ok();
    let stored = changes_of_command(txn, generation, |_, _, _| true).ok().flatten();
    let published = applier.take_reported().map(|reported| combined(reported.into_iter()));
    txn.rollback_command();
    applier.on_discarded();
    Some(Attempt { outcome: outcome?, stored, published })
}

fn first_name<'a>(calls: &[Call<'a>]) -> &'a [u8] {
    calls.first().map_or(&b""[..], |call| call.command.name())
}

fn is_same_reply(one: &TransactionOutcome, other: &TransactionOutcome) -> bool {
    match (one, other) {
        (TransactionOutcome::Done(one), TransactionOutcome::Done(other)) => {
            one.iter().map(|done| &done.reply).eq(other.iter().map(|done| &done.reply))
        }
        (TransactionOutcome::Rejected(_, one), TransactionOutcome::Rejected(_, other)) => one == other,
        _ => false,
    }
}
