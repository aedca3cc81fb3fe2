//! Runs the commands of an engine with the checks and limits of a node, on tables in memory.
//!
//! Every command runs twice. Its run on a fresh instance counts, as on a node that has just
//! started. Its run on an instance that has served the earlier commands must have the same result,
//! because otherwise the nodes of a cluster would diverge.

mod log;

use std::sync::Arc;

use bytes::Bytes;
use outboard_sandbox::{
    Applier, Call, Component, Diagnosis, Moment, NodeFault, Outcome, Profiler, Querier, Sandbox, TransactionOutcome,
};
use outboard_store::{MemoryStore, Store, Transaction};
use outboard_wire::client::Response;
use outboard_wire::entry_limits::EntryLimits;
use outboard_wire::invocation::{Invocation, OwnedInvocation};

use crate::admission::{self, ClusterLimits, NotAdmitted};
use crate::inspect::{AdmittedEngine, FIRST_GENERATION};
use crate::state_machine::rejection_by_reply;
pub use log::LogLine;
use log::Recorder;

/// An engine with tables that are empty at first.
pub struct Rehearsal {
    sandbox: Sandbox,
    component: Arc<Component>,
    store: MemoryStore,
    used_applier: Applier,
    used_querier: Querier,
    recorder: Recorder,
    limits: Option<EntryLimits>,
    /// Sees every command, if it is set.
    pub profiler: Option<Profiler>,
}

/// The run of a read or of a log entry on a fresh instance.
#[derive(Debug)]
pub struct Run<T> {
    /// How it has ended.
    pub outcome: T,
    /// The fuel of each command that was started.
    pub fuel: Vec<u64>,
    /// What the engine has logged.
    pub log: Vec<LogLine>,
    /// Why and where it has failed.
    pub diagnosis: Option<Diagnosis>,
    /// How the run on a used instance differs.
    pub difference: Option<Difference<T>>,
}

/// What a used instance has done differently than a fresh one.
#[derive(Debug)]
pub enum Difference<T> {
    /// It has this outcome.
    Outcome(T),
    /// It has written a record differently, or only one of them has written it.
    Record {
        /// The number of the table.
        table: u32,
        /// The key of the record.
        key: Vec<u8>,
    },
}

impl ClusterLimits for Rehearsal {
    fn entry_limits(&self) -> Option<EntryLimits> {
        self.limits
    }

    fn format_level(&self) -> u8 {
        outboard_wire::level::FORMAT_LEVEL
    }
}

impl Rehearsal {
    /// Creates empty tables for an engine. It has the limits of format level 4 until others are set.
    pub fn new(engine: &AdmittedEngine) -> Rehearsal {
        let (sandbox, component) = (engine.sandbox.clone(), engine.component.clone());
        Rehearsal {
            store: MemoryStore::new(),
            used_applier: Applier::new(&sandbox, component.clone(), FIRST_GENERATION),
            used_querier: Querier::new(&sandbox, component.clone(), FIRST_GENERATION),
            recorder: Recorder::new(),
            limits: None,
            profiler: None,
            sandbox,
            component,
        }
    }

    /// The component of the engine.
    pub fn component(&self) -> &Component {
        &self.component
    }

    /// Runs the next commands as in a cluster that has set these limits.
    pub fn set_limits(&mut self, limits: Option<EntryLimits>) {
        self.limits = limits;
        self.used_applier.set_limits(limits);
        self.used_querier.set_limits(limits);
    }

    /// The limits that were set.
    pub fn limits(&self) -> Option<EntryLimits> {
        self.limits
    }

    /// Checks the words of a command as a leader does. The error is the client's.
    pub fn admit(&self, words: &[Bytes]) -> Result<(), String> {
        admission::admit(&self.component, self, words, None).map(drop).map_err(|refusal| self.error(refusal))
    }

    /// The same for the commands of a transaction.
    pub fn admit_all(&self, commands: &[OwnedInvocation]) -> Result<(), String> {
        admission::admit_all(&self.component, self, commands, None, None).map_err(|refusal| self.error(refusal))
    }

    /// The error of a client, without the advice for an admin.
    fn error(&self, NotAdmitted { response, oversize }: NotAdmitted) -> String {
        let (Response::Rejected(text) | Response::Invalid(text)) = response else { return format!("{response:?}") };
        oversize.map_or(text, |oversize| admission::request_limits(&self.component, self).excess(oversize))
    }

    /// Runs a command that reads.
    pub fn read(&mut self, at: Moment, command: Invocation<'_>) -> Result<Run<Outcome>, NodeFault> {
        let view = self.store.view();
        let mut fresh = Querier::new(&self.sandbox, self.component.clone(), FIRST_GENERATION).with_limits(self.limits);
        let (outcome, log) = self.recorder.record(|| fresh.query(view.clone(), Call { at, command }));
        let outcome = outcome?;
        if let Some(profiler) = &mut self.profiler {
            profiler.add_read(&fresh, view.clone(), Call { at, command })?;
        }
        let mut difference = None;
        // A failure may have taken all the time of a read.
        if !matches!(outcome, Outcome::Failed(_)) {
            let used = self.recorder.record(|| self.used_querier.query(view, Call { at, command })).0?;
            difference = (used != outcome).then_some(Difference::Outcome(used));
        }
        Ok(Run { outcome, fuel: vec![fresh.fuel_spent()], log, diagnosis: fresh.diagnosis().cloned(), difference })
    }

    /// Runs a write once, with the default limits of a cluster, and discards what it writes.
    pub fn what_if(&mut self, at: Moment, words: &[&[u8]]) -> Result<Run<Outcome>, NodeFault> {
        let limits = Some(EntryLimits::default());
        let mut fresh = Applier::new(&self.sandbox, self.component.clone(), FIRST_GENERATION).with_limits(limits);
        let mut txn = Transaction::new(self.store.view());
        let (outcome, log) = self.recorder.record(|| fresh.apply(&mut txn, at, words));
        Ok(Run { outcome: outcome?, fuel: Vec::new(), log, diagnosis: fresh.diagnosis().cloned(), difference: None })
    }

    /// Runs commands as the log entry with this index, and keeps their writes if all succeed.
    pub fn entry(
        &mut self,
        index: u64,
        calls: &[Call<'_>],
        is_transaction: bool,
    ) -> Result<Run<TransactionOutcome>, NodeFault> {
        let run = |applier: &mut Applier| {
            let mut txn = Transaction::new(self.store.view());
            let mut outcome = applier.transaction(&mut txn, calls)?;
            if is_transaction && let Some(rejection) = rejection_by_reply(&outcome, calls) {
                txn.rollback_command();
                applier.on_discarded();
                outcome = rejection;
            }
            Ok::<_, NodeFault>((outcome, txn))
        };
        let mut fresh = Applier::new(&self.sandbox, self.component.clone(), FIRST_GENERATION).with_limits(self.limits);
        let (ran, log) = self.recorder.record(|| run(&mut fresh));
        let (outcome, mut txn) = ran?;
        if let Some(profiler) = &mut self.profiler {
            profiler.add_entry(&fresh, self.store.view(), calls)?;
        }
        let (used, used_txn) = self.recorder.record(|| run(&mut self.used_applier)).0?;
        let difference = if used == outcome { other_write(&txn, &used_txn) } else { Some(Difference::Outcome(used)) };
        txn.commit_command();
        self.store.commit(txn.into_batch(index))?;
        Ok(Run {
            outcome,
            fuel: fresh.fuel_by_command().to_vec(),
            log,
            diagnosis: fresh.diagnosis().cloned(),
            difference,
        })
    }
}

/// The first record that two runs have not written alike.
fn other_write<T>(one: &Transaction, other: &Transaction) -> Option<Difference<T>> {
    let (mut one, mut other) = (one.command_writes(), other.command_writes());
    let mut pairs = std::iter::repeat_with(|| [one.next(), other.next()]).take_while(|pair| *pair != [None, None]);
    let (table, key, _) = pairs.find(|[one, other]| one != other)?.into_iter().flatten().min()?;
    Some(Difference::Record { table: table.number(), key: key.to_vec() })
}
