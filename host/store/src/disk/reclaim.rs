//! Decides when to free the disk space of deleted and overwritten records.
//!
//! `lsm-tree` merges a level only when it is too large. A deletion or a short value would therefore
//! stay above the record that it replaces until much more is written. The worker estimates the
//! garbage (`garbage.rs`), and runs a pass that removes it (`pass.rs`) when that is worth its cost.
//!
//! Tests: `tests/store/space.rs`.

use std::time::{Duration, Instant};

use lsm_tree::SeqNo;

use crate::disk::{
    garbage::Garbage,
    pass::{Pass, Progress},
    tables::Tree,
};

/// Minimum time between two estimates.
const CHECK_PAUSE: Duration = Duration::from_secs(1);
/// The pause after an estimate is also this many times as long as the estimate.
const CHECK_PAUSE_FACTOR: u32 = 100;
/// Maximum of that pause.
const CHECK_PAUSE_MAX: Duration = Duration::from_secs(15);
/// Maximum duration of a pass. It causes much I/O, so if clients are writing, the pause after it is
/// four times as long as the pass, or as long as the pass if the disk is nearly full.
const PASS_TIME_MAX: Duration = Duration::from_secs(30);
/// Pause after a pass that has failed for lack of space.
const BLOCKED_PAUSE: Duration = Duration::from_secs(3);

/// Less garbage is not worth a pass, in bytes.
const GARBAGE_BYTES_MIN: u64 = 64 << 10;
/// Fewer deletions do not slow down scans enough for a pass.
const DELETIONS_MIN: u64 = 1_000;
/// A pass copies about this many bytes in the time in which a scan skips one deletion.
const BYTES_PER_SKIP: u64 = 128;
/// On a nearly full disk, a pass waits while views keep more than this many replaced files on it.
/// It would only use more space.
const HELD_FILES_MAX: u64 = 4;

/// Starts passes and runs them.
pub(super) struct Reclaimer {
    file_bytes: u64,
    pass: Option<(Pass, Instant)>,
    check_after: Instant,
    /// The time of the last check, and the size of all commits until then, in bytes.
    checked: (Instant, u64),
    /// The last estimate, and the sequence number of the tree that it applies to.
    estimate: (Garbage, Option<SeqNo>),
    /// Number of deletions that scans had skipped at the end of the last pass.
    skipped_before: u64,
    /// Whether the last pass has failed for lack of space.
    is_blocked: bool,
}

/// What a step has done.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Reclaimed {
    Nothing,
    /// A part of a pass.
    Part,
    /// The last part of a pass that has not failed.
    Rest,
}

impl Reclaimer {
    pub(super) fn new(file_bytes: u64) -> Reclaimer {
        let now = Instant::now();
        Reclaimer {
            file_bytes,
            pass: None,
            check_after: now + CHECK_PAUSE,
            checked: (now, 0),
            estimate: Default::default(),
            skipped_before: 0,
            is_blocked: false,
        }
    }

    /// Returns the last estimate of the garbage, in bytes.
    pub(super) fn garbage_bytes(&self) -> u64 {
        self.estimate.0.bytes
    }

    /// Returns whether the garbage cannot be removed for lack of space.
    pub(super) fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// Begins a pass if one is due, or runs its next step. `saves_space` says whether the disk is
    /// nearly full.
    pub(super) fn step(&mut self, tree: &Tree, saves_space: bool) -> lsm_tree::Result<Reclaimed> {
        let Some((pass, began)) = &mut self.pass else { return self.check(tree, saves_space) };
        let progress = if began.elapsed() >= PASS_TIME_MAX {
            Progress::Done
        } else if saves_space && tree.replaced_bytes() > HELD_FILES_MAX * self.file_bytes {
            return Ok(Reclaimed::Nothing);
        } else {
            pass.step(tree)?
        };
        let elapsed = began.elapsed();
        let is_idle = tree.committed_bytes() - self.checked.1 < GARBAGE_BYTES_MIN;
        let (pause, reclaimed) = match progress {
            Progress::Continues => return Ok(Reclaimed::Part),
            Progress::Done if is_idle => (Duration::ZERO, Reclaimed::Rest),
            Progress::Done => (if saves_space { elapsed } else { 4 * elapsed }, Reclaimed::Rest),
            Progress::Blocked => (BLOCKED_PAUSE, Reclaimed::Nothing),
        };
        self.is_blocked = progress == Progress::Blocked;
        if !self.is_blocked {
            self.skipped_before = tree.skipped();
            tree.gaps().clear();
        }
        self.pass = None;
        self.check_after = Instant::now() + CHECK_PAUSE + pause;
        Ok(reclaimed)
    }

    fn check(&mut self, tree: &Tree, saves_space: bool) -> lsm_tree::Result<Reclaimed> {
        let now = Instant::now();
        if now < self.check_after {
            return Ok(Reclaimed::Nothing);
        }
        self.check_after = now + CHECK_PAUSE;
        let number = tree.number();
        let buffers = tree.buffers();
        let file_bytes = buffers.runs().bytes(..);
        if self.estimate.1 != Some(number) {
            let is_small = file_bytes < GARBAGE_BYTES_MIN;
            let is_buffered = |encoded: &[u8]| buffers.has_unwritten(encoded);
            let garbage = if is_small { Garbage::default() } else { Garbage::estimate(buffers.runs(), is_buffered)? };
            self.estimate = (garbage, Some(number));
            self.check_after = now + (CHECK_PAUSE_FACTOR * now.elapsed()).clamp(CHECK_PAUSE, CHECK_PAUSE_MAX);
        }
        let committed = tree.committed_bytes();
        let (then, committed_then) = std::mem::replace(&mut self.checked, (now, committed));
        let usage = Usage {
            file_bytes,
            garbage_bytes: self.garbage_bytes(),
            records: buffers.records(),
            deletions: buffers.deletions(),
            skipped: tree.skipped() - self.skipped_before,
            written_per_second: (committed - committed_then) / (now - then).as_secs().max(1),
        };
        if !usage.is_pass_due(saves_space) {
            self.is_blocked = false;
            return Ok(Reclaimed::Nothing);
        }
        // The worker writes closed buffers before the next step. On a full disk, they accumulate.
        if tree.closed_buffers().0 <= 1 {
            tree.close_buffer();
        }
        self.pass = Some((Pass::new(buffers.runs(), self.estimate.0.clone(), self.file_bytes), now));
        Ok(Reclaimed::Part)
    }
}

/// What decides whether a pass is due.
#[derive(Copy, Clone)]
struct Usage {
    /// Size of all sorted files, in bytes.
    file_bytes: u64,
    garbage_bytes: u64,
    /// Number of records in the files and write buffers, including deletions and garbage.
    records: u64,
    deletions: u64,
    /// Number of deletions that scans have skipped since the last pass.
    skipped: u64,
    /// Size of the latest commits, in bytes per second.
    written_per_second: u64,
}

impl Usage {
    fn is_pass_due(&self, saves_space: bool) -> bool {
        // Under a steady load, ordinary merges remove the garbage at a lower cost.
        let (share, seconds) = if saves_space { (0, 10) } else { (self.file_bytes / 10, 60) };
        let wastes_space = self.garbage_bytes >= GARBAGE_BYTES_MIN.max(share).max(seconds * self.written_per_second);
        let pass_in_skips = self.records.max(self.file_bytes / BYTES_PER_SKIP);
        let slows_scans = self.deletions >= self.records / 10 || self.skipped >= pass_in_skips;
        wastes_space || self.deletions >= DELETIONS_MIN && slows_scans
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const CLEAN: Usage = Usage {
        file_bytes: 100 * MIB,
        garbage_bytes: 0,
        records: 1_000_000,
        deletions: 0,
        skipped: 0,
        written_per_second: 0,
    };

    #[test]
    fn a_tenth_of_garbage_is_removed_unless_writes_keep_producing_it_and_less_only_on_a_full_disk() {
        let with = |garbage_bytes, written_per_second| Usage { garbage_bytes, written_per_second, ..CLEAN };
        assert!(!CLEAN.is_pass_due(false) && !CLEAN.is_pass_due(true));
        assert!(with(10 * MIB, 0).is_pass_due(false) && with(10 * MIB, 10_000).is_pass_due(false));
        assert!(!with(40 * MIB, 10 * MIB).is_pass_due(false) && !with(40 * MIB, 10 * MIB).is_pass_due(true));
        assert!(!with(MIB, 0).is_pass_due(false) && with(MIB, 0).is_pass_due(true));
    }

    #[test]
    fn few_deletions_are_removed_once_scans_have_spent_as_much_on_them_as_a_pass_costs() {
        let with = |deletions, skipped| Usage { deletions, skipped, ..CLEAN };
        assert!(with(100_000, 0).is_pass_due(false));
        assert!(!with(5_000, 500_000).is_pass_due(false) && with(5_000, 1_000_000).is_pass_due(false));
        assert!(!with(10, 1_000_000).is_pass_due(false));
    }
}
