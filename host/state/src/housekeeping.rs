//! What the latest steps of the engine's background work have done on this node. The leader
//! compares them, to tell a backlog from work that does not advance. Nothing here affects the
//! replicated state.

use outboard_sandbox::{Applier, Call, TransactionOutcome};
use outboard_store::Transaction;
use outboard_wire::hooks::Hook;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, PoisonError};

/// More kinds of work than an engine can have.
const KINDS_MAX: usize = 64;

/// The latest step of each kind of work.
#[derive(Default)]
pub struct Steps(Mutex<BTreeMap<Vec<u8>, Step>>);

/// What one command has done.
#[derive(Clone, Default, Debug)]
pub struct Step {
    /// The index of its entry.
    pub index: u64,
    /// The fuel that it has used.
    pub fuel: u64,
    /// Whether it has written, reported or published something.
    pub has_effects: bool,
    /// A hash of the keys that it has read and written, and of the lengths of the written values.
    pub places: u64,
    /// A hash of the written values.
    pub values: u64,
    /// How the engine has failed, with the message of its panic.
    pub failure: Option<String>,
}

/// Names the work that a command does, if it is a step.
fn work(command: &[&[u8]]) -> Option<Vec<u8>> {
    match command {
        [name] if Hook::Run.is_called_by(name) => Some(Vec::new()),
        [name, which, ..] if Hook::RunPart.is_called_by(name) || Hook::RunTimers.is_called_by(name) => {
            Some(which.to_vec())
        }
        _ => None,
    }
}

impl Steps {
    /// The latest step of the work that this command does.
    pub fn last(&self, command: &[&[u8]]) -> Option<Step> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&work(command)?).cloned()
    }

    /// Begins to observe an entry if it is a step. Returns its work for [`Steps::end`].
    #[inline]
    pub(crate) fn begin(calls: &[Call<'_>], txn: &mut Transaction) -> Option<Vec<u8>> {
        let [call] = calls else { return None };
        work(call.command.words).filter(|_| !call.command.has_context()).inspect(|_| txn.begin_hashing_reads())
    }

    /// Records a step whose writes are still those of the current command of `txn`.
    pub(crate) fn end(
        &self,
        (work, index): (Vec<u8>, u64),
        applier: &Applier,
        outcome: &TransactionOutcome,
        txn: &mut Transaction,
    ) {
        let (mut places, mut values) = (DefaultHasher::new(), DefaultHasher::new());
        txn.end_hashing_reads().hash(&mut places);
        for (table, key, value) in txn.command_writes() {
            (table, key, value.map(<[u8]>::len)).hash(&mut places);
            value.hash(&mut values);
        }
        let fuel = applier.fuel_by_command().iter().sum();
        let mut step = Step { index, fuel, places: places.finish(), values: values.finish(), ..Step::default() };
        match outcome {
            TransactionOutcome::Done(done) => {
                step.has_effects = done.iter().any(|it| it.wrote || !it.effects.is_empty())
            }
            TransactionOutcome::Rejected(..) => {}
            TransactionOutcome::Failed(_, failure) => step.failure = Some(applier.explain(*failure)),
        }
        let mut steps = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if steps.len() == KINDS_MAX {
            steps.clear();
        }
        steps.insert(work, step);
    }
}
