//! The worker that checks all records of a conversion for the leader
//! (`state/src/conversion/census.rs`).

use crate::loop_sender::LoopSender;
use crate::published::PublishedState;
use outboard_replica::event::Event;
use outboard_state::component_store::ComponentStore;
use outboard_state::conversion::census;
use outboard_state::conversion::census::Unchecked;
use outboard_state::conversion::scratch::Scratch;
use outboard_state::state_machine::Published;
use outboard_wire::engine_change::EngineChange;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};

/// The census worker.
pub(crate) struct CensusWorker {
    pub(crate) components: ComponentStore,
    pub(crate) scratch: Scratch,
    pub(crate) published: PublishedState,
    pub(crate) loop_sender: LoopSender,
}

impl CensusWorker {
    /// Runs until the queue is closed. A new job ends the one before it.
    pub(crate) fn run(self, jobs: &Receiver<Arc<EngineChange>>) {
        let mut next = None;
        while let Some(change) = next.take().or_else(|| jobs.recv().ok()) {
            self.check(&change, || match jobs.try_recv() {
                Ok(job) => {
                    next = Some(job);
                    false
                }
                Err(error) => error == TryRecvError::Empty,
            });
        }
    }

    /// Checks a change on the latest state, as long as `goes_on` returns true and the change lasts.
    pub(crate) fn check(&self, change: &EngineChange, mut goes_on: impl FnMut() -> bool) {
        let is_current = |published: &Published| published.candidate.as_ref().is_some_and(|(id, ..)| *id == change.id);
        let published = self.published.get();
        let result = if is_current(&published) {
            census::check(&self.components, &self.scratch, change, &published.view, &mut |records| {
                published.trial.set_checked_records(change.id, records);
                goes_on() && is_current(&self.published.get())
            })
        } else {
            Err(Unchecked::Abandoned)
        };
        self.loop_sender.event(Event::ConversionChecked { change: change.id, result: Box::new(result) });
    }
}
