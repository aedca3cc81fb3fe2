//! One pass that removes the garbage from the sorted files, by merging all runs into the oldest.
//!
//! A merge keeps its input until its output is complete, and the disk may be nearly full. If little
//! is left, a pass merges all runs at once, which needs space only for that rest. Otherwise it
//! sweeps as many runs at a time as there is space for, beginning with the newest. So it never copies
//! a replaced value.

use std::collections::BTreeSet;

use super::{
    garbage::Garbage,
    step::{Context, Progress},
    sweep::Sweep,
};
use crate::disk::{
    options::MERGED_FILES_MAX,
    runs::{Run, RunId},
};

/// The state of a pass.
pub(super) struct Pass {
    /// The runs that existed at its beginning.
    runs: Vec<RunId>,
    /// The files in which the estimate has found garbage.
    files: BTreeSet<u64>,
    /// Whether the next step merges all runs at once.
    pub(super) merges_all: bool,
    sweep: Option<Sweep>,
}

impl Pass {
    pub(super) fn new(context: &Context<'_>, garbage: &Garbage) -> Pass {
        let runs = context.runs();
        let is_little_left = runs.totals.block_bytes.saturating_sub(garbage.bytes) <= context.few_bytes();
        let merges_all = is_little_left && runs.totals.data_bytes <= MERGED_FILES_MAX * context.options().file_bytes;
        Pass {
            runs: runs.runs.iter().map(|run| run.id).collect(),
            files: garbage.files.clone(),
            merges_all,
            sweep: None,
        }
    }

    /// Returns the index of its newest run. All older runs belong to it too.
    pub(super) fn first_run(&self, runs: &[Run]) -> Option<usize> {
        runs.iter().position(|run| self.runs.contains(&run.id))
    }

    /// Does the next step. If merging all runs at once fails, the next call tries the other way.
    pub(super) fn step(&mut self, context: &Context<'_>) -> lsm_tree::Result<Progress> {
        let runs = context.runs();
        let Some(first) = self.first_run(&runs.runs) else { return Ok(Progress::Done) };
        if std::mem::take(&mut self.merges_all) {
            return context.merge_runs(&runs, 0..runs.runs.len()).map(|()| Progress::Done);
        }
        if let own @ [_, _, ..] = &runs.runs[first..] {
            let sweep = self.sweep.get_or_insert_with(|| Sweep::new(context, own));
            drop(runs);
            let progress = sweep.step(context)?;
            return Ok(self.sweep.take_if(|_| progress == Progress::Done).map_or(progress, |_| Progress::Continues));
        }
        // Earlier releases have left deletions and replaced values in the oldest run.
        let files = &runs.runs[first].files;
        match files.iter().position(|file| file.tombstone_count() > 0 || self.files.contains(&file.id())) {
            None => Ok(Progress::Done),
            Some(file) if context.postpones([&files[file]]) => Ok(Progress::Postponed),
            Some(file) => {
                context.rewrite(&runs, (first, file), &|record| !record.is_tombstone())?;
                Ok(Progress::Continues)
            }
        }
    }
}
