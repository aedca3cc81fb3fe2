//! A sweep merges some runs into the next older one, in the order of the keys and a few files at a
//! time.
//!
//! A step replaces some files of the lower run by their merge with the upper runs' records in that
//! range. An upper file can span any number of lower files, so it stays until the sweep has passed
//! its last key. Meanwhile two runs have some of its records, which no read notices. Lower files
//! that no upper record falls into are left alone, and upper files that overlap nothing are moved.
//!
//! Invariant: an upper file also stays while a file of an older upper run overlaps it. That file
//! would otherwise hide the newer records in the lower run.

use std::{ops::Range, sync::Arc};

use lsm_tree::InternalValue;

use super::{
    plan::MERGED_RUNS_MAX,
    step::{Context, Progress},
};
use crate::disk::{
    cursor::{self, Cursor},
    runs::{Run, RunId},
    sorted_file::SortedFile,
};

type Files = [Arc<SortedFile>];

/// The state of a sweep.
pub(super) struct Sweep {
    /// Its runs, newest first. The last one is the lower run.
    runs: Vec<RunId>,
    /// The lower run has the upper runs' records before this encoded key.
    position: Vec<u8>,
}

impl Sweep {
    /// Begins a sweep of at least two of these runs, from the newest on. With more, the disk must
    /// have space for the files that may have to stay for those of older runs.
    pub(super) fn new(context: &Context<'_>, runs: &[Run]) -> Sweep {
        let mut bytes = 0;
        let fits = |run: &&Run| {
            bytes += run.disk_bytes();
            bytes <= context.known_spare_bytes()
        };
        let count = (2 + runs.iter().take_while(fits).count()).min(MERGED_RUNS_MAX);
        Sweep { runs: runs.iter().take(count).map(|run| run.id).collect(), position: Vec::new() }
    }

    /// Returns whether this is one of its runs.
    pub(super) fn has(&self, run: &Run) -> bool {
        self.runs.contains(&run.id)
    }

    /// Does the next step. The sweep is done when its upper runs or its lower run have no files left.
    /// It also ends when the disk has become too full for so many runs.
    pub(super) fn step(&mut self, context: &Context<'_>) -> lsm_tree::Result<Progress> {
        let runs = context.runs();
        let at = runs.runs.iter().position(|run| self.has(run)).unwrap_or(0);
        let own = &runs.runs[at..][..runs.runs.iter().filter(|run| self.has(run)).count()];
        let Some((lower, uppers @ [.., oldest_upper])) = own.split_last() else { return Ok(Progress::Done) };
        let staying_bytes: u64 = uppers[..uppers.len() - 1].iter().map(Run::disk_bytes).sum();
        if Some(&lower.id) != self.runs.last() || staying_bytes / 2 > context.known_spare_bytes() {
            return Ok(Progress::Done);
        }
        let (lower, is_oldest) = (&lower.files[..], at + own.len() == runs.runs.len());
        let layout = context.layout(own);
        let step_bytes = if context.space.is_low { layout.bytes } else { layout.bytes.max(context.few_bytes()) };
        // Full files differ a little in size, which must not add another one to a step.
        let sizes = Sizes { small: layout.bytes / 4, step: step_bytes - layout.bytes / 4 };
        // `passed` has the number of files that leave each upper run.
        let replace = |passed: &[usize], replaced: Range<usize>, files: Vec<Arc<SortedFile>>| {
            context.change(&runs, |runs| {
                runs[at..].iter_mut().zip(passed).for_each(|(run, passed)| drop(run.files.drain(..passed)));
                runs[at + uppers.len()].files.splice(replaced, files);
            })?;
            let is_done = uppers.iter().zip(passed).all(|(run, passed)| run.files.len() == *passed);
            Ok(if is_done { Progress::Done } else { Progress::Continues })
        };

        let next = lower.partition_point(|file| file.last_key() < oldest_upper.files[0].first_key());
        let can_move = |file: &&Arc<SortedFile>| {
            let fits = lower.get(next).is_none_or(|next| file.last_key() < next.first_key());
            let is_untouched = *file.first_key() >= self.position[..];
            let is_final = file.has_parts() && !sizes.is_small(file) && !(is_oldest && file.tombstone_count() > 0);
            fits && is_untouched && is_final
        };
        let moved: Vec<_> = oldest_upper.files.iter().take_while(can_move).cloned().collect();
        if !moved.is_empty() {
            return replace(&[vec![0; uppers.len() - 1], vec![moved.len()]].concat(), next..next, moved);
        }

        let rests = Vec::from_iter(uppers.iter().map(|run| run.files_from(&self.position)));
        let upper_end = rests.iter().filter_map(|rest| sizes.end_of_step(rest)).min();
        let mut cursors = cursors_at(&rests, &self.position)?;
        let Some(first) = cursors.iter().filter_map(Cursor::key).min() else {
            return replace(&passed_files(uppers, None), 0..0, Vec::new());
        };
        let replaced = sizes.lower_files(&rests, lower, first, upper_end)?;
        let end = earlier(upper_end, lower.get(replaced.end).map(|file| file.first_key()));
        let passed = passed_files(uppers, end);
        let leaving = uppers.iter().zip(&passed).flat_map(|(run, passed)| &run.files[..*passed]);
        if context.postpones(leaving.chain(&lower[replaced.clone()])) {
            return Ok(Progress::Postponed);
        }
        cursors.iter_mut().for_each(|cursor| cursor.end_before(end));
        cursors.push(Cursor::new(&lower[replaced.clone()], &[])?);
        let keeps = |record: &InternalValue| !(is_oldest && record.is_tombstone());
        let files = context.write(cursor::merged(cursors), layout, &keeps)?;
        let progress = replace(&passed, replaced, files)?;
        self.position = end.unwrap_or_default().to_vec();
        Ok(progress)
    }
}

fn cursors_at<'a>(runs: &[&'a Files], start: &'a [u8]) -> lsm_tree::Result<Vec<Cursor<'a>>> {
    runs.iter().map(|files| Cursor::new(files, start)).collect()
}

/// Returns the earlier of two ends of ranges.
fn earlier<'a>(one: Option<&'a [u8]>, other: Option<&'a [u8]>) -> Option<&'a [u8]> {
    one.into_iter().chain(other).min()
}

/// Returns how many files can leave each upper run when the lower run has their records before `end`.
fn passed_files<'a>(uppers: &'a [Run], mut end: Option<&'a [u8]>) -> Vec<usize> {
    let mut passed = vec![0; uppers.len()];
    for (run, passed) in uppers.iter().zip(&mut passed).rev() {
        *passed = run.files.partition_point(|file| end.is_none_or(|end| file.last_key() < end));
        end = earlier(end, run.files.get(*passed).map(|file| file.first_key()));
    }
    passed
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

    /// Returns the first key of an upper run that a step may not read. Little may be left of the
    /// first of these files.
    fn end_of_step<'a>(&self, upper: &'a Files) -> Option<&'a [u8]> {
        let mut bytes = 0;
        let fills = |file: &Arc<SortedFile>| {
            bytes += file.data_bytes;
            bytes >= self.step
        };
        let last = 1 + upper.iter().skip(1).position(fills)?;
        upper.get(last + 1).map(|file| file.first_key())
    }

    /// Returns the lower files for a step that merges the upper runs from their key `first` on, and
    /// before `upper_end`. The lower file after them begins after `first`.
    fn lower_files(
        &self,
        uppers: &[&Files],
        lower: &Files,
        first: &[u8],
        upper_end: Option<&[u8]>,
    ) -> lsm_tree::Result<Range<usize>> {
        let start = lower.partition_point(|file| file.last_key() < first);
        let (mut end, mut bytes) = (start, 0);
        for file in &lower[start..] {
            let reaches_beyond = upper_end.is_some_and(|upper_end| file.last_key() >= upper_end);
            let is_taken = if self.is_small(file) {
                bytes < self.step + 2 * self.small
            } else if bytes >= self.step || reaches_beyond && file.first_key() > first {
                // The next step would write this file again.
                false
            } else {
                let cursors = cursors_at(uppers, file.first_key())?;
                cursors.iter().filter_map(Cursor::key).any(|key| key <= file.last_key())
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
