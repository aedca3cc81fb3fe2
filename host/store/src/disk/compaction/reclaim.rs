//! Decides when to free the disk space of deleted and overwritten records.
//!
//! Ordinary merges wait for a newer run of a similar size. A deletion or a short value would
//! therefore stay above the record that it replaces until much more is written. This estimates the
//! garbage (`garbage.rs`), and runs a pass that removes it (`pass.rs`) when that is worth its cost.
//!
//! Tests: `tests/store/space.rs`.

use std::time::{Duration, Instant};

use lsm_tree::SeqNo;

use super::{
    garbage::{Garbage, SAMPLES},
    pass::Pass,
    step::{Context, Progress},
};
use crate::disk::runs::Run;

/// Minimum time between two estimates.
const CHECK_PAUSE: Duration = Duration::from_secs(1);
/// The pause after an estimate is also this many times as long as the estimate.
const CHECK_PAUSE_FACTOR: u32 = 100;
/// Maximum of that pause.
const CHECK_PAUSE_MAX: Duration = Duration::from_secs(15);
/// Maximum pause after a pass. A pass causes much I/O, so if clients are writing, the pause is four
/// times as long as the pass, or as long as the pass if the disk is nearly full.
const PASS_PAUSE_MAX: Duration = Duration::from_secs(120);
/// Pause after a pass that has failed for lack of space.
const BLOCKED_PAUSE: Duration = Duration::from_secs(3);

/// While the disk has room, writes excuse their garbage for about this long, because a load often
/// returns after a pause.
const RECENT_TIME: Duration = Duration::from_secs(60);

/// Less garbage is not worth a pass, in bytes.
const GARBAGE_BYTES_MIN: u64 = 64 << 10;
/// Fewer deletions do not slow down scans enough for a pass.
const DELETIONS_MIN: u64 = 1_000;
/// A pass copies about this many bytes in the time in which a scan skips one deletion.
const BYTES_PER_SKIP: u64 = 128;

/// Starts passes and runs them.
pub(super) struct Reclaimer {
    pass: Option<(Pass, Instant)>,
    check_after: Instant,
    /// The time of the last check, and the size of all commits until then, in bytes.
    checked: (Instant, u64),
    /// Size of the recent commits, which fade with their age, in bytes.
    recent_bytes: f64,
    /// The last estimate, and the sequence number and the version of the files that it applies to.
    estimate: (Garbage, Option<(SeqNo, u64)>),
    /// Number of deletions that scans had skipped at the end of the last pass.
    skipped_before: u64,
    /// Whether the last pass has failed for lack of space.
    is_blocked: bool,
}

impl Reclaimer {
    pub(super) fn new() -> Reclaimer {
        let now = Instant::now();
        Reclaimer {
            pass: None,
            check_after: now + CHECK_PAUSE,
            checked: (now, 0),
            recent_bytes: 0.0,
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

    /// Returns the index of the newest run that belongs to a pass.
    pub(super) fn first_run(&self, runs: &[Run]) -> Option<usize> {
        self.pass.as_ref()?.0.first_run(runs)
    }

    /// Does the next step of the pass. Returns false if there is none, or if it has to wait.
    pub(super) fn step(&mut self, context: &Context<'_>) -> lsm_tree::Result<bool> {
        let Some((pass, began)) = &mut self.pass else { return Ok(false) };
        let (tree, has_another_way) = (context.tree, pass.merges_all);
        let progress = pass.step(context);
        let pause = match progress {
            Ok(Progress::Done) if tree.committed_bytes() - self.checked.1 < GARBAGE_BYTES_MIN => Duration::ZERO,
            Ok(Progress::Done) => (began.elapsed() * if context.space.is_low { 1 } else { 4 }).min(PASS_PAUSE_MAX),
            Err(_) if !has_another_way => BLOCKED_PAUSE,
            Ok(_) | Err(_) => return Ok(progress? == Progress::Continues),
        };
        self.is_blocked = progress.is_err();
        if !self.is_blocked {
            self.on_deletions_removed(context);
        }
        self.pass = None;
        self.check_after = Instant::now() + CHECK_PAUSE + pause;
        progress.map(|_| true)
    }

    /// Begins a pass if one is due, and returns whether it did.
    pub(super) fn begin_pass_if_due(&mut self, context: &Context<'_>) -> lsm_tree::Result<bool> {
        if self.pass.is_some() || Instant::now() < self.check_after {
            return Ok(false);
        }
        let usage = self.usage(context)?;
        if !usage.is_pass_due(context.space.is_low) {
            self.is_blocked = false;
            return Ok(false);
        }
        // If the buffers cannot be written, the files may still have garbage of their own.
        (context.flush)();
        // A flush drops the deletions of keys that no file has.
        let totals = context.tree.runs().totals;
        if !(Usage { records: totals.records, deletions: totals.deletions, ..usage }).is_pass_due(context.space.is_low)
        {
            self.on_deletions_removed(context);
            return Ok(false);
        }
        self.begin_pass(context);
        Ok(true)
    }

    fn on_deletions_removed(&mut self, context: &Context<'_>) {
        self.skipped_before = context.tree.skipped();
        context.tree.gaps().clear();
    }

    pub(super) fn begin_pass(&mut self, context: &Context<'_>) {
        self.pass = Some((Pass::new(context, &self.estimate.0), Instant::now()));
    }

    /// Keeps the next step from beginning a pass.
    #[cfg(test)]
    pub(super) fn postpone_check(&mut self) {
        self.check_after = Instant::now() + PASS_PAUSE_MAX;
    }

    fn usage(&mut self, context: &Context<'_>) -> lsm_tree::Result<Usage> {
        let (tree, now) = (context.tree, Instant::now());
        self.check_after = now + CHECK_PAUSE;
        let number = tree.number();
        let buffers = tree.buffers();
        let (totals, state) = (buffers.runs.totals, Some((number, buffers.runs.version)));
        let file_bytes = totals.block_bytes;
        if self.estimate.1 != state {
            let is_small = file_bytes < GARBAGE_BYTES_MIN;
            let is_buffered = |encoded: &[u8]| buffers.has_unwritten(encoded);
            let garbage =
                if is_small { Garbage::default() } else { Garbage::estimate(&buffers.runs, SAMPLES, is_buffered)? };
            self.estimate = (garbage, state);
            self.check_after = now + (CHECK_PAUSE_FACTOR * now.elapsed()).clamp(CHECK_PAUSE, CHECK_PAUSE_MAX);
        }
        let committed = tree.committed_bytes();
        let (then, committed_then) = std::mem::replace(&mut self.checked, (now, committed));
        let compressed = |bytes: u64| (bytes as f64 * file_bytes as f64 / totals.data_bytes.max(1) as f64) as u64;
        let written = committed - committed_then;
        self.recent_bytes = self.recent_bytes * (-(now - then).div_duration_f64(RECENT_TIME)).exp() + written as f64;
        Ok(Usage {
            data_bytes: totals.data_bytes,
            merged_bytes: compressed(context.merged_bytes_max()),
            file_bytes,
            garbage_bytes: self.garbage_bytes(),
            records: buffers.records(),
            deletions: buffers.deletions(),
            skipped: tree.skipped() - self.skipped_before,
            written_per_second: compressed(written) / (now - then).as_secs().max(1),
            recent_bytes: compressed(self.recent_bytes as u64),
            room_bytes: context.space.held_bytes_max.unwrap_or(0),
        })
    }
}

/// What decides whether a pass is due.
#[derive(Copy, Clone)]
struct Usage {
    /// Size of the records in all files before compression, in bytes. The other sizes are those
    /// after compression.
    data_bytes: u64,
    /// Maximum size of the newest runs, which ordinary merges soon reach, in bytes.
    merged_bytes: u64,
    /// Size of the records in all files, in bytes.
    file_bytes: u64,
    garbage_bytes: u64,
    /// Number of records in the files and write buffers, including deletions and garbage.
    records: u64,
    deletions: u64,
    /// Number of deletions that scans have skipped since the last pass.
    skipped: u64,
    /// Size of the latest commits, in bytes per second.
    written_per_second: u64,
    /// Size of the commits in about the last [`RECENT_TIME`], in bytes.
    recent_bytes: u64,
    /// The disk space that garbage may take without harm, in bytes.
    room_bytes: u64,
}

impl Usage {
    fn is_pass_due(&self, saves_space: bool) -> bool {
        // Under a steady load, ordinary merges remove the garbage at a lower cost, but they
        // would let the files grow to several times the size of the data.
        let (share, seconds) = if saves_space { (0, 10) } else { (self.file_bytes / 10, 60) };
        let under_load = |written_bytes: u64| written_bytes.min(self.merged_bytes + self.file_bytes / 5);
        // A pass copies what is not garbage, so waiting saves little if that is little.
        let needed_bytes = self.file_bytes.saturating_sub(self.garbage_bytes);
        let room_bytes = if saves_space { 0 } else { self.room_bytes.min(4 * needed_bytes) };
        let with_room = under_load(self.recent_bytes).max(self.file_bytes / 3).min(room_bytes);
        let tolerated = under_load(seconds * self.written_per_second).max(with_room);
        let wastes_space = self.garbage_bytes >= GARBAGE_BYTES_MIN.max(share).max(tolerated);
        let pass_in_skips = self.records.max(self.data_bytes / BYTES_PER_SKIP);
        let slows_scans = self.deletions >= self.records / 10 || self.skipped >= pass_in_skips;
        wastes_space || self.deletions >= DELETIONS_MIN && slows_scans
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const CLEAN: Usage = Usage {
        data_bytes: 100 * MIB,
        merged_bytes: 30 * MIB,
        file_bytes: 100 * MIB,
        garbage_bytes: 0,
        records: 1_000_000,
        deletions: 0,
        skipped: 0,
        written_per_second: 0,
        recent_bytes: 0,
        room_bytes: 0,
    };

    #[test]
    fn a_tenth_of_garbage_is_removed_unless_writes_keep_producing_it_and_less_only_on_a_full_disk() {
        let with = |garbage_bytes, written_per_second| Usage { garbage_bytes, written_per_second, ..CLEAN };
        assert!(!CLEAN.is_pass_due(false) && !CLEAN.is_pass_due(true));
        assert!(with(10 * MIB, 0).is_pass_due(false) && with(10 * MIB, 10_000).is_pass_due(false));
        assert!(!with(40 * MIB, 10 * MIB).is_pass_due(false) && !with(40 * MIB, 10 * MIB).is_pass_due(true));
        assert!(with(50 * MIB, 10 * MIB).is_pass_due(false), "no load excuses this much");
        assert!(!with(MIB, 0).is_pass_due(false) && with(MIB, 0).is_pass_due(true));
    }

    #[test]
    fn a_disk_with_room_tolerates_a_third_of_garbage_and_more_for_a_while_after_a_load() {
        let with = |garbage_bytes, room_bytes| Usage { garbage_bytes, room_bytes, ..CLEAN };
        assert!(!with(30 * MIB, 100 * MIB).is_pass_due(false) && with(35 * MIB, 100 * MIB).is_pass_due(false));
        assert!(with(30 * MIB, 20 * MIB).is_pass_due(false) && with(MIB, 100 * MIB).is_pass_due(true));
        let after_load =
            |garbage| Usage { recent_bytes: 600 * MIB, merged_bytes: 500 * MIB, ..with(garbage, u64::MAX) };
        assert!(!after_load(70 * MIB).is_pass_due(false) && after_load(90 * MIB).is_pass_due(false));
    }

    #[test]
    fn few_deletions_are_removed_once_scans_have_spent_as_much_on_them_as_a_pass_costs() {
        let with = |deletions, skipped| Usage { deletions, skipped, ..CLEAN };
        assert!(with(100_000, 0).is_pass_due(false));
        assert!(!with(5_000, 500_000).is_pass_due(false) && with(5_000, 1_000_000).is_pass_due(false));
        assert!(!with(10, 1_000_000).is_pass_due(false));
    }
}
