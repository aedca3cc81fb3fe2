//! Runs a small group of reads on the thread of the event loop, if their records are in memory.
//! Waking a thread for short reads, and being woken by it, costs more than such a group.
//!
//! Invariants:
//! - The event loop never waits for a disk here, and spends a bounded time on the reads of a turn.
//! - Reads run here only while no thread has any, so those of a client stay in order.

use super::QueryWorker;
use outboard_replica::jobs::Query;
use outboard_sandbox::{NodeFault, processor_time};
use outboard_store::StoreError;
use std::collections::VecDeque;
use std::time::Duration;

/// Maximum size of a group if the node has one thread for short reads. Several threads finish a
/// smaller group sooner than the event loop does.
const GROUP_READS_MAX: usize = 64;
/// Time after which the rest of a group goes to the threads, in microseconds.
const TURN_US: u64 = 300;
/// Time for which all reads go to the threads after one has needed the disk, in microseconds. Such
/// an attempt costs the instance of the engine.
const PAUSE_US: u64 = 50_000;
/// A group that takes this much processor time has an engine that is slow to start. The pause after
/// it is a thousand times as long as the group took.
const OVERRUN: Duration = Duration::from_millis(5);
const OVERRUN_PAUSE_FACTOR: u64 = 1_000;
/// A group goes to the threads untried if the key of one read is not in memory. This often, a group
/// is tried anyway, because the engine may keep its keys in another table now. In microseconds.
const GUESS_US: u64 = 1_000_000;

/// The event loop's own worker for short reads.
pub(crate) struct InlineReads {
    worker: QueryWorker,
    reads_max: usize,
    paused_until_us: u64,
    guesses_until_us: u64,
    processor_time: fn() -> Duration,
}

impl InlineReads {
    /// `threads` is the number of threads for short reads.
    pub(crate) fn new(mut worker: QueryWorker, threads: usize) -> InlineReads {
        worker.reader.avoids_disk = true;
        InlineReads {
            worker,
            reads_max: GROUP_READS_MAX / threads.max(1),
            paused_until_us: 0,
            guesses_until_us: 0,
            processor_time,
        }
    }

    /// Answers reads from the front of a group, and returns the others.
    pub(crate) fn answer(&mut self, queries: Vec<Query>, mono_us: impl Fn() -> u64) -> Vec<Query> {
        let now_us = mono_us();
        if queries.len() > self.reads_max
            || now_us < self.paused_until_us
            || !self.worker.running.are_only(queries.len())
        {
            return queries;
        }
        let mut queries = VecDeque::from(queries);
        let state = self.worker.published.clone();
        let began = (self.processor_time)();
        let answered = state.try_lend(|published| {
            // The trial of a new engine may run a read with much more fuel, and an engine with
            // caches fills them again after each write.
            let has_caches = published.component.as_ref()?.manifest().caches;
            let view = published.view.in_memory().filter(|_| published.candidate.is_none() && !has_caches)?;
            if now_us >= self.guesses_until_us {
                self.guesses_until_us = now_us + GUESS_US;
            } else if queries.iter().any(|query| self.worker.reader.would_miss(&*view, query)) {
                return None;
            }
            Some(self.worker.answer_until(now_us + TURN_US, (published, &view), &mut queries, &mono_us))
        });
        match answered.flatten() {
            None | Some(Ok(())) => {}
            Some(Err(NodeFault::Store(StoreError::NotInMemory))) => self.paused_until_us = now_us + PAUSE_US,
            Some(Err(fault)) => self.worker.sender.loop_sender.fail(fault.into()),
        }
        // Reading the processor's clock takes a system call.
        if mono_us() - now_us >= OVERRUN.as_micros() as u64
            && let Some(took) = Some((self.processor_time)() - began).filter(|took| *took >= OVERRUN)
        {
            self.paused_until_us = now_us + OVERRUN_PAUSE_FACTOR * took.as_micros() as u64;
        }
        queries.into()
    }
}

#[cfg(test)]
mod tests;
