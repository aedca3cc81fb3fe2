//! A sweep merges a run into the next older one, in the order of the keys and a few files at a time.
//!
//! A step replaces some files of the lower run by their merge with the upper run's records in that
//! range. An upper file can span any number of lower files, so it stays until the sweep has passed
//! its last key. Meanwhile both runs have some of its records, which no read notices. Lower files
//! that no upper record falls into are left alone, and upper files that overlap nothing are moved.

use std::{ops::Range, sync::Arc};

use lsm_tree::InternalValue;

use super::step::{Context, Progress};
use crate::disk::{
    cursor::{self, Cursor},
    runs::{Run, RunId},
    sorted_file::SortedFile,
};

/// The state of a sweep.
pub(super) struct Sweep {
    upper: RunId,
    lower: RunId,
    /// The lower run has the upper run's records before this encoded key.
    position: Vec<u8>,
}

impl Sweep {
    pub(super) fn new(upper: &Run, lower: &Run) -> Sweep {
        Sweep { upper: upper.id, lower: lower.id, position: Vec::new() }
    }

    /// Returns whether this is one of its two runs.
    pub(super) fn has(&self, run: &Run) -> bool {
        [self.upper, self.lower].contains(&run.id)
    }

    /// Does the next step. The sweep is done when one of its runs has no files left.
    pub(super) fn step(&mut self, context: &Context<'_>) -> lsm_tree::Result<Progress> {
        let runs = context.runs();
        let Some(at) = runs.runs.windows(2).position(|pair| pair.iter().all(|run| self.has(run))) else {
            return Ok(Progress::Done);
        };
        let (upper, lower) = (&runs.runs[at].files[..], &runs.runs[at + 1].files[..]);
        let is_oldest = at + 2 == runs.runs.len();
        let layout = context.layout(&runs.runs[at..at + 2]);
        let step_bytes = if context.space.is_low { layout.bytes } else { layout.bytes.max(context.few_bytes()) };
        // Full files differ a little in size, which must not add another one to a step.
        let sizes = Sizes { small: layout.bytes / 4, step: step_bytes - layout.bytes / 4 };
        let replace = |passed: usize, replaced: Range<usize>, files: Vec<Arc<SortedFile>>| {
            context.change(&runs, |runs| {
                runs[at].files.drain(..passed);
                runs[at + 1].files.splice(replaced, files);
            })?;
            Ok(if passed == upper.len() { Progress::Done } else { Progress::Continues })
        };

        let next = lower.partition_point(|file| file.last_key() < upper[0].first_key());
        let can_move = |file: &&Arc<SortedFile>| {
            let fits = lower.get(next).is_none_or(|next| file.last_key() < next.first_key());
            fits && file.has_parts() && !sizes.is_small(file) && !(is_oldest && file.tombstone_count() > 0)
        };
        let moved: Vec<_> = upper.iter().take_while(can_move).cloned().collect();
        if !moved.is_empty() {
            return replace(moved.len(), next..next, moved);
        }

        let upper = &upper[..sizes.upper_files(upper)];
        let newer = Cursor::new(upper, &self.position)?;
        let Some(first) = newer.key() else { return replace(upper.len(), 0..0, Vec::new()) };
        let replaced = sizes.lower_files(upper, lower, first)?;
        let end = lower.get(replaced.end).map(|file| file.first_key());
        let passed = upper.partition_point(|file| end.is_none_or(|end| file.last_key() < end));
        if context.postpones(upper[..passed].iter().chain(&lower[replaced.clone()])) {
            return Ok(Progress::Postponed);
        }
        let records = cursor::merged(vec![newer, Cursor::new(&lower[replaced.clone()], &[])?], end);
        let files = context.write(records, layout, &|record: &InternalValue| !(is_oldest && record.is_tombstone()))?;
        let progress = replace(passed, replaced, files)?;
        // If all upper files of this step are passed, the next one may begin before `end`.
        self.position = end.filter(|_| passed < upper.len()).unwrap_or_default().to_vec();
        Ok(progress)
    }
}

/// What selects the files of a step, in bytes.
struct Sizes {
    /// A smaller file is joined with its neighbours.
    small: u64,
    /// A step takes files of each run until they have this size.
    step: u64,
}

impl Sizes {
    fn is_small(&self, file: &SortedFile) -> bool {
        file.data_bytes < self.small
    }

    /// Returns how many upper files a step may read. Little may be left of the first one.
    fn upper_files(&self, upper: &[Arc<SortedFile>]) -> usize {
        let mut bytes = 0;
        let fills = |file: &Arc<SortedFile>| {
            bytes += file.data_bytes;
            bytes >= self.step
        };
        upper[1..].iter().position(fills).map_or(upper.len(), |last| last + 2)
    }

    /// Returns the lower files for a step that merges `upper` from its key `first` on. The lower
    /// file after them begins after that key.
    fn lower_files(
        &self,
        upper: &[Arc<SortedFile>],
        lower: &[Arc<SortedFile>],
        first: &[u8],
    ) -> lsm_tree::Result<Range<usize>> {
        let last = upper.last().expect("a step has an upper file").last_key();
        let start = lower.partition_point(|file| file.last_key() < first);
        let (mut end, mut bytes) = (start, 0);
        for file in &lower[start..] {
            let is_taken = if self.is_small(file) {
                bytes < self.step + 2 * self.small
            } else if bytes >= self.step || end > start && file.last_key() > last {
                // The next step would write this file again.
                false
            } else {
                Cursor::new(upper, file.first_key())?.key().is_some_and(|key| key <= file.last_key())
            };
            if !is_taken {
                break;
            }
            (end, bytes) = (end + 1, bytes + file.data_bytes);
        }
        let follows_small = lower[..start].last().is_some_and(|file| self.is_small(file));
        Ok(start - usize::from(follows_small)..end)
    }
}
