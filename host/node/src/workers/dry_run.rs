//! The workers that try writes on a view for the leader (`state/src/dry_run.rs`). One screens many
//! writes with little fuel. The other gives one write the whole fuel, and yields to the node's other
//! threads.

use super::slow_runs;
use crate::loop_sender::LoopSender;
use crate::published::PublishedState;
use outboard_replica::event::Event;
use outboard_replica::jobs::DryRunJob;
use outboard_state::dry_run::{DryRun, DryRunner, Verdict};
use outboard_wire::metrics::Metrics;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

/// A worker for dry runs.
pub(crate) struct DryRunWorker {
    pub(crate) runner: DryRunner,
    pub(crate) published: PublishedState,
    pub(crate) loop_sender: LoopSender,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) jobs: Receiver<Box<DryRunJob>>,
}

impl DryRunWorker {
    /// Runs until the queue is closed.
    pub(crate) fn run(mut self) {
        while let Ok(job) = self.jobs.recv() {
            self.work(Some(job));
        }
    }

    /// Does this job and all that arrive meanwhile, the urgent ones first.
    pub(crate) fn work(&mut self, first: Option<Box<DryRunJob>>) {
        let mut queues = [VecDeque::new(), VecDeque::from_iter(first)];
        loop {
            self.jobs.try_iter().for_each(|job| queues[usize::from(!job.is_urgent)].push_back(job));
            let Some(job) = queues.iter_mut().find_map(VecDeque::pop_front) else { return };
            if job.write.cancel.load(Ordering::Relaxed) {
                continue;
            }
            let began = Instant::now();
            match self.runner.run(&self.published.get(), &job.write) {
                Ok(verdict) => {
                    if job.write.fuel.is_none() && matches!(verdict, Verdict::Exceeded(_)) {
                        self.report_refused(&job.write, began.elapsed());
                    }
                    self.loop_sender.event(Event::DryRunEnded { ticket: job.ticket, verdict: verdict.into() })
                }
                Err(fault) => self.loop_sender.fail(fault.into()),
            }
        }
    }

    /// A write that exceeds a limit runs nowhere else.
    fn report_refused(&self, write: &DryRun, time: Duration) {
        if let (false, [only]) = (write.is_transaction, &write.commands[..]) {
            slow_runs::report_command(&self.metrics, self.published.get().component.as_deref(), &only.words, time);
        } else {
            slow_runs::report_transaction(&self.metrics, time);
        }
    }
}
