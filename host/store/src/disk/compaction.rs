//! Compaction: decides which runs of sorted files are merged, and does that step by step.
//!
//! Each write buffer becomes a new run, and a read searches all runs. Runs of similar sizes are
//! merged, so their number and the number of times that a record is written both grow with the
//! logarithm of the data.
//!
//! | module | job |
//! | --- | --- |
//! | `plan` | chooses the runs that are worth merging |
//! | `discard` | drops the files of tables that are no longer used |
//! | `reclaim` | decides when garbage is worth a pass |
//! | `pass` | merges all runs, which removes all garbage |
//! | `garbage` | estimates the garbage |
//! | `sweep` | merges large runs, a few files at a time |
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
mod plan;
mod reclaim;
mod step;
mod sweep;
#[cfg(test)]
mod tests;

pub(super) use discard::Discarded;
pub(super) use garbage::live_bytes;
pub(super) use plan::SCAN_WORK;
pub(super) use step::{Context, Space};

use std::{
    collections::{HashMap, VecDeque},
    time::{Duration, Instant},
};

use crate::disk::runs::{Run, RunId};
use discard::Discards;
use plan::Candidate;
use reclaim::Reclaimer;
use step::Progress;
use sweep::Sweep;

/// A run counts as at least this part of a file, because even the smallest merge has to sync.
const FILE_PARTS: u64 = 16;
/// Pause of ordinary merges after one has failed for lack of space.
const MERGE_PAUSE: Duration = Duration::from_secs(10);

/// The work that is under way.
pub(super) struct Compaction {
    discards: Discards,
    reclaimer: Reclaimer,
    /// They take turns, and no run belongs to two of them or to the pass as well.
    sweeps: VecDeque<Sweep>,
    merge_after: Instant,
    /// For each run, the work that reads had done in all when it was first seen.
    read_work_before: HashMap<RunId, u64>,
}

impl Compaction {
    pub(super) fn new() -> Compaction {
        Compaction {
            discards: Discards::default(),
            reclaimer: Reclaimer::new(),
            sweeps: VecDeque::new(),
            merge_after: Instant::now(),
            read_work_before: HashMap::new(),
        }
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
            // The second copies of a sweep look like garbage, and one into the oldest run removes that.
            let oldest = context.tree.runs().runs.last().cloned();
            let is_sweeping = oldest.is_some_and(|oldest| self.sweeps.iter().any(|sweep| sweep.has(&oldest)));
            if (context.space.is_low || !is_sweeping) && self.reclaimer.begin_pass_if_due(context)? {
                self.sweeps.clear();
            }
            has_worked |= self.reclaimer.step(context)?;
        }
        if Instant::now() >= self.merge_after {
            let merged = self.merge(context).and_then(|small| Ok(!has_discarded && self.sweep(context)? || small));
            has_worked |= merged.inspect_err(|_| self.merge_after = Instant::now() + MERGE_PAUSE)?;
        }
        Ok(has_worked)
    }

    /// Describes the runs for a choice.
    fn candidates(&mut self, context: &Context<'_>, runs: &[Run]) -> Vec<Candidate> {
        let (read_work, above_pass) = (context.tree.read_work(), self.reclaimer.first_run(runs).unwrap_or(runs.len()));
        self.read_work_before.retain(|id, _| runs.iter().any(|run| run.id == *id));
        let describe = |(index, run): (usize, &Run)| Candidate {
            bytes: run.data_bytes().max(context.options().file_bytes / FILE_PARTS),
            disk_bytes: run.disk_bytes(),
            records: run.files.iter().map(|file| file.metadata.item_count).sum(),
            read_work: read_work - *self.read_work_before.entry(run.id).or_insert(read_work),
            is_free: index < above_pass && !self.sweeps.iter().any(|sweep| sweep.has(run)),
        };
        runs.iter().enumerate().map(describe).collect()
    }

    /// Begins the sweeps that are due, and merges runs that are small enough for one step. Returns
    /// false if there are none of those.
    fn merge(&mut self, context: &Context<'_>) -> lsm_tree::Result<bool> {
        let runs = context.runs();
        let (are_resident, room_bytes) = (context.tree.resident.has_room(), context.known_spare_bytes());
        while let Some(chosen) = plan::choose(&self.candidates(context, &runs.runs), are_resident, room_bytes) {
            let merged = &runs.runs[chosen.clone()];
            let is_small = merged.iter().map(Run::data_bytes).sum::<u64>() <= context.merged_bytes_max();
            // The newest runs are merged even under an old view, so that the runs stay few.
            if is_small && (chosen.start == 0 || !context.postpones(merged.iter().flat_map(|run| &run.files))) {
                self.read_work_before.remove(&merged[0].id);
                return context.merge_runs(&runs, chosen).map(|()| true);
            }
            self.sweeps.push_front(Sweep::new(context, merged));
        }
        Ok(false)
    }

    /// Does a step of the next sweep that can continue. Returns false if there is none.
    fn sweep(&mut self, context: &Context<'_>) -> lsm_tree::Result<bool> {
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
