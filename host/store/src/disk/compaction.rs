//! Compaction: decides which runs of sorted files are merged, and does that step by step.
//!
//! Each write buffer becomes a new run, and a read searches all runs. Runs of similar sizes are
//! merged, so their number and the number of times that a record is written both grow with the
//! logarithm of the data.
//!
//! | module | job |
//! | --- | --- |
//! | `discard` | drops the files of tables that are no longer used |
//! | `reclaim` | decides when garbage is worth a pass |
//! | `pass` | merges all runs, which removes all garbage |
//! | `garbage` | estimates the garbage |
//! | `sweep` | merges two large runs, a few files at a time |
//! | `step` | what a step works with, and the merge of small runs in one step |
//!
//! Invariants:
//! - The records that a step reads are bounded by the options, whatever the size of the data.
//! - Each step leaves a valid list of files, so all state here may be lost at any time.
//! - Only compaction changes or removes runs. A flush adds one in front at any time.
//!
//! Tests: `compaction/tests.rs`, `tests/store/space.rs`.

mod discard;
mod garbage;
mod pass;
mod reclaim;
mod step;
mod sweep;
#[cfg(test)]
mod tests;

pub(super) use discard::Discarded;
pub(super) use garbage::live_bytes;
pub(super) use step::{Context, Space};

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use crate::disk::runs::Run;
use discard::Discards;
use reclaim::Reclaimer;
use step::Progress;
use sweep::Sweep;

/// Fewer small runs are not worth a merge.
const MERGED_RUNS_MIN: usize = 4;
/// Maximum number of small runs in a merge. Each needs an open file.
const MERGED_RUNS_MAX: usize = 32;
/// Number of runs up to which no sweep begins, because reads would gain little for its writes.
const FEW_RUNS: usize = 6;
/// Pause of ordinary merges after one has failed for lack of space.
const MERGE_PAUSE: Duration = Duration::from_secs(10);

/// The work that is under way.
pub(super) struct Compaction {
    discards: Discards,
    reclaimer: Reclaimer,
    /// They take turns, and no run belongs to two of them or to the pass as well.
    sweeps: VecDeque<Sweep>,
    merge_after: Instant,
}

impl Compaction {
    pub(super) fn new() -> Compaction {
        let (discards, reclaimer) = (Discards::default(), Reclaimer::new());
        Compaction { discards, reclaimer, sweeps: VecDeque::new(), merge_after: Instant::now() }
    }

    /// Adds tables whose records are to be removed.
    pub(super) fn discard(&mut self, discarded: Vec<Discarded>) {
        self.discards.add(discarded);
    }

    /// Returns the size of the garbage that cannot be removed for lack of space, in bytes.
    pub(super) fn blocked_bytes(&self, is_flush_blocked: bool) -> u64 {
        let is_blocked = is_flush_blocked || self.reclaimer.is_blocked();
        self.discards.blocked_bytes() + if is_blocked { self.reclaimer.garbage_bytes() } else { 0 }
    }

    /// Does one step of each kind of work that is due. Returns false if none is. After an error for
    /// a full disk, the work that has failed pauses.
    pub(super) fn step(&mut self, context: &Context<'_>) -> lsm_tree::Result<bool> {
        // Removing garbage comes first, because merges would copy it and may lack the space for it.
        let has_discarded = self.discards.step(context)?;
        let mut has_worked = has_discarded;
        if !has_discarded {
            if self.reclaimer.begin_pass_if_due(context)? {
                self.sweeps.clear();
            }
            has_worked |= self.reclaimer.step(context)?;
        }
        if Instant::now() >= self.merge_after {
            let merged =
                self.merge_small(context).and_then(|small| Ok(!has_discarded && self.sweep(context)? || small));
            has_worked |= merged.inspect_err(|_| self.merge_after = Instant::now() + MERGE_PAUSE)?;
        }
        Ok(has_worked)
    }

    /// Returns the runs that are newer than those of the pass.
    fn above_pass<'a>(&self, runs: &'a [Run]) -> &'a [Run] {
        &runs[..self.reclaimer.first_run(runs).unwrap_or(runs.len())]
    }

    fn is_free(&self, run: &Run) -> bool {
        !self.sweeps.iter().any(|sweep| sweep.has(run))
    }

    /// Returns the newest runs, as far as they are free and small enough for one step together.
    fn small<'a>(&self, context: &Context<'_>, runs: &'a [Run]) -> &'a [Run] {
        let mut bytes = 0;
        let fits = |run: &&Run| {
            bytes += run.data_bytes();
            self.is_free(run) && bytes <= context.merged_bytes_max()
        };
        &runs[..self.above_pass(runs).iter().take_while(fits).count()]
    }

    /// Merges the newest runs if enough of them are small. Returns false if not.
    fn merge_small(&self, context: &Context<'_>) -> lsm_tree::Result<bool> {
        let runs = context.runs();
        let (mut count, mut newer_bytes) = (0, 0);
        for (index, run) in self.small(context, &runs.runs).iter().take(MERGED_RUNS_MAX).enumerate() {
            // Buffers that are closed early would otherwise make many tiny runs.
            if is_worth_merging(newer_bytes.max(context.options().write_buffer_bytes), run.data_bytes()) {
                count = index + 1;
            }
            newer_bytes += run.data_bytes();
        }
        if count >= MERGED_RUNS_MIN {
            context.merge_runs(&runs, count)?;
        }
        Ok(count >= MERGED_RUNS_MIN)
    }

    /// Begins the sweeps that are due, and does a step of the next one that can continue. Returns
    /// false if there is none.
    fn sweep(&mut self, context: &Context<'_>) -> lsm_tree::Result<bool> {
        let runs = context.runs();
        let last_small = self.small(context, &runs.runs).len().saturating_sub(1);
        for [upper, lower] in self.above_pass(&runs.runs)[last_small..].array_windows().rev() {
            let is_free = self.is_free(upper) && self.is_free(lower);
            if runs.runs.len() > FEW_RUNS && is_free && is_worth_merging(upper.data_bytes(), lower.data_bytes()) {
                self.sweeps.push_front(Sweep::new(upper, lower));
            }
        }
        drop(runs);
        for _ in 0..self.sweeps.len() {
            self.sweeps.rotate_left(1);
            match self.sweeps.back_mut().expect("there is a sweep").step(context)? {
                Progress::Postponed => continue,
                Progress::Continues => {}
                Progress::Done => drop(self.sweeps.pop_back()),
            }
            return Ok(true);
        }
        Ok(false)
    }
}

/// Returns whether newer records are enough to write a run again together with them.
fn is_worth_merging(newer_bytes: u64, run_bytes: u64) -> bool {
    2 * run_bytes <= 3 * newer_bytes
}
