//! One pass that removes the garbage from the sorted files, by merging all levels into the lowest.
//!
//! A merge keeps its input until its output is complete, and the disk may be nearly full. A pass
//! therefore writes only records that are still needed, and only a few files at a time:
//!
//! - If little is left, it merges all files at once, which needs space only for that rest.
//! - It *drains* the level above the lowest one: it merges some of its files with those below them,
//!   and leaves out the values that a higher level replaces ([`Shadows`]).
//! - A small file of deletions can overlap all of the lowest level. The pass *aligns* such files:
//!   it divides them where the files of the lowest level begin, and then drains them.
//!
//! A caller of `lsm-tree` cannot choose the files of a merge, so each step is put together from the
//! library's strategies. Every version on the way is valid and has the same records.
//!
//! Tests: `tests/store/space.rs`.

use std::{
    ops::Bound,
    sync::{Arc, Mutex, PoisonError},
};

use lsm_tree::{
    AbstractTree, BoxedIterator, SeqNo, Slice,
    compaction::{
        CompactionFilter, Factory, Fifo, ItemAccessor, Leveled, MoveDown, PullDown, Verdict, filter::Context,
    },
    merge::Merger,
    mvcc_stream::MvccStream,
};

use crate::disk::{
    garbage::Garbage,
    runs::{LOWEST_LEVEL, Run, Runs, SortedFile, first_key},
    tables::Tree,
};

/// Maximum number of files in a level that `lsm-tree` merges at once.
pub(crate) const MERGED_FILES_MAX: u64 = 50;
/// The level that is drained.
const DRAINED_LEVEL: u8 = LOWEST_LEVEL - 1;
/// Records that fill at most this many files are rewritten in one step.
const FEW_FILES: u64 = 3;
/// Number of parts into which a level is aligned, unless their merges would be too large. The time
/// in which `lsm-tree` selects the next merge grows with the cube of this number.
const PARTS: u64 = 128;
/// How many times larger than usual a merge of aligned files may be. The files below them may have
/// been written with other options.
const REACH_MAX: u64 = 16;

/// The state of a pass.
pub(super) struct Pass {
    garbage: Garbage,
    file_bytes: u64,
    /// Whether the next step merges all files at once.
    merges_all: bool,
    is_aligned: bool,
    /// Number of steps that have failed since the last merge.
    failures: u8,
}

/// The result of a step.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Progress {
    Continues,
    Done,
    /// There is not enough space for any further step.
    Blocked,
}

impl Pass {
    pub(super) fn new(runs: &Runs, garbage: Garbage, file_bytes: u64) -> Pass {
        let bytes = runs.bytes(..);
        let is_little_left = bytes.saturating_sub(garbage.bytes) <= FEW_FILES * file_bytes;
        let merges_all = is_little_left && bytes <= MERGED_FILES_MAX * file_bytes || !runs.has_level(LOWEST_LEVEL);
        Pass { garbage, file_bytes, merges_all, is_aligned: false, failures: 0 }
    }

    /// Runs the next step. After an error, the next call tries another way.
    pub(super) fn step(&mut self, tree: &Tree) -> lsm_tree::Result<Progress> {
        if std::mem::take(&mut self.merges_all) {
            tree.inner.major_compact(self.file_bytes, SeqNo::MAX)?;
            return Ok(Progress::Done);
        }
        let runs = Arc::new(Runs::of(&tree.inner));
        if self.failures >= 2 || !runs.has_level(LOWEST_LEVEL) {
            return Ok(Progress::Blocked);
        }
        self.merge_part(tree, &runs).inspect_err(|_| self.failures += 1)
    }

    fn merge_part(&mut self, tree: &Tree, runs: &Arc<Runs>) -> lsm_tree::Result<Progress> {
        let next_above = (1..DRAINED_LEVEL).rev().find(|level| runs.has_level(*level));
        if let Some(level) = next_above.filter(|_| !runs.has_level(DRAINED_LEVEL)) {
            tree.merge(MoveDown(level, DRAINED_LEVEL))?;
            return Ok(Progress::Continues);
        }
        // Aligning copies the upper levels, so large ones are drained as far as possible first.
        let is_large = runs.bytes(1..LOWEST_LEVEL) > FEW_FILES * self.file_bytes;
        let drains = self.is_aligned || is_large == (self.failures == 0);
        if !(drains && runs.has_level(DRAINED_LEVEL) && self.drain(tree, runs)?) {
            match next_above {
                _ if self.is_aligned => return Ok(Progress::Done),
                Some(level) => _ = tree.merge(PullDown(level, DRAINED_LEVEL))?,
                None => self.align(tree)?,
            }
        }
        self.failures = 0;
        Ok(Progress::Continues)
    }

    /// Merges some files of [`DRAINED_LEVEL`] into the lowest level. Returns false if each of them
    /// overlaps too much of it.
    fn drain(&self, tree: &Tree, runs: &Arc<Runs>) -> lsm_tree::Result<bool> {
        let merge = |reach: u64| {
            // This strategy finds every level too large, and begins with the lowest but one.
            let strategy = Leveled::default().with_l0_threshold(0).with_table_target_size(reach * self.file_bytes);
            tree.shadows().during(runs, || tree.merge(strategy))
        };
        Ok(merge(1)? || self.is_aligned && (merge(REACH_MAX / 4)? || merge(REACH_MAX)?))
    }

    /// Replaces the top level and [`DRAINED_LEVEL`] with aligned files. The levels between them
    /// must be empty.
    fn align(&mut self, tree: &Tree) -> lsm_tree::Result<()> {
        if tree.inner.l0_run_count() > 0 {
            tree.merge(PullDown(0, DRAINED_LEVEL))?;
        }
        let runs = Runs::of(&tree.inner);
        let drained = Run { level: DRAINED_LEVEL, files: runs.files(DRAINED_LEVEL..LOWEST_LEVEL).cloned().collect() };
        let drained = Arc::new(Runs::new(runs.version, vec![drained]));
        // A copy of its first record makes a file take part in a merge.
        let rewritten = runs.files(LOWEST_LEVEL..).filter(|file| self.needs_rewrite(file));
        let copies: Vec<_> = rewritten.filter_map(|file| file.iter().next()).collect();
        let sources: Vec<BoxedIterator<'_>> =
            vec![Box::new(drained.scan((Bound::Unbounded, Bound::Unbounded))), Box::new(copies.into_iter())];
        let records = MvccStream::new(Merger::new(sources));
        if tree.add_run(records, &self.part_starts(&runs), self.file_bytes)? {
            tree.merge(MoveDown(0, DRAINED_LEVEL - 1))?;
        }
        if runs.has_level(DRAINED_LEVEL) {
            // Only files of the top level can be dropped without a merge.
            tree.merge(MoveDown(DRAINED_LEVEL, 0))?;
            tree.merge(Fifo::new(0, None))?;
        }
        self.is_aligned = true;
        Ok(())
    }

    /// Returns whether a file of the lowest level is rewritten even if no other file overlaps it:
    /// it has garbage, or is so small that it should be joined with its neighbours.
    fn needs_rewrite(&self, file: &SortedFile) -> bool {
        let is_small = file.metadata.file_size < self.file_bytes / 8;
        is_small || file.tombstone_count() > 0 || self.garbage.files.contains(&file.id())
    }

    /// Returns the first keys of the parts of the lowest level that are merged at a time.
    fn part_starts(&self, runs: &Runs) -> Vec<Slice> {
        let part_bytes = runs.bytes(LOWEST_LEVEL..) / PARTS;
        let part_bytes = part_bytes.clamp(self.file_bytes / 2, MERGED_FILES_MAX / 3 * self.file_bytes);
        let mut starts = Vec::new();
        let mut bytes = 0;
        for file in runs.files(LOWEST_LEVEL..) {
            if bytes >= part_bytes {
                starts.push(Slice::from(first_key(file)));
                bytes = 0;
            }
            bytes += file.metadata.file_size;
        }
        starts
    }
}

/// Makes a merge into the lowest level leave out the values that higher levels replace.
#[derive(Default)]
pub(crate) struct Shadows(Mutex<Option<Arc<Runs>>>);

impl Shadows {
    /// Applies to `merge`. `runs` must be the current files, and must have [`DRAINED_LEVEL`]. A
    /// merge into the lowest level then has no input from the levels above that one.
    fn during<T>(&self, runs: &Arc<Runs>, merge: impl FnOnce() -> T) -> T {
        let set = |runs| *self.0.lock().unwrap_or_else(PoisonError::into_inner) = runs;
        set(Some(runs.clone()));
        let merged = merge();
        set(None);
        merged
    }
}

impl Factory for Shadows {
    fn name(&self) -> &str {
        "shadows"
    }

    fn make_filter(&self, context: &Context) -> Box<dyn CompactionFilter> {
        let runs = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone().filter(|_| context.is_last_level);
        let above = |runs: Arc<Runs>| (runs.runs.partition_point(|run| run.level < DRAINED_LEVEL), runs);
        Box::new(ShadowFilter(runs.map(above).filter(|(count, _)| *count > 0)))
    }
}

/// The number of runs above the input of a merge, and all runs.
struct ShadowFilter(Option<(usize, Arc<Runs>)>);

impl CompactionFilter for ShadowFilter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        let Some((above, runs)) = &self.0 else { return Ok(Verdict::Keep) };
        Ok(if runs.get_above(*above, item.key())?.is_some() { Verdict::Destroy } else { Verdict::Keep })
    }
}
