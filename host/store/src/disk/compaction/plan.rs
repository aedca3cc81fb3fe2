//! Chooses the runs that are worth merging.
//!
//! A merge has to make a run several times as large as its largest input, so a record is written
//! only a few times. That leaves many runs, which every read of the files pays for. So runs are also
//! merged once reads have spent more on them than their merge costs.

use std::ops::Range;

/// How many times larger than its largest input the result of a merge has to be: usually, while
/// lookups need no files, and when there are too many runs.
const GROWTH: f64 = 3.5;
const RESIDENT_GROWTH: f64 = 7.0;
const URGENT_GROWTH: f64 = 2.0;
/// Numbers of runs up to which the first two of those apply.
const RUNS_MAX: usize = 20;
const RESIDENT_RUNS_MAX: usize = 16;
/// The growth for runs that are so large that the disk has room only for merging pairs. Up to
/// [`FEW_RUNS`], reads would gain little for those writes.
const PAIR_GROWTH: f64 = 1.6;
const FEW_RUNS: usize = 6;
/// Maximum number of runs in a merge. Each needs an open file.
pub(super) const MERGED_RUNS_MAX: usize = 32;

/// The unit of work is the search of one run for a missing key. A scan costs this much for each run.
pub(crate) const SCAN_WORK: u64 = 8;
/// Merging costs one unit for each record, and one for this many bytes.
const BYTES_PER_WORK: u64 = 256;
/// How many times the work of a merge reads have to spend before it is done for them. Ordinary merges
/// may soon do it anyway.
const READ_WORK_FACTOR: u64 = 2;

/// What is known about a run.
#[derive(Copy, Clone)]
pub(super) struct Candidate {
    /// Size of its records before compression, in bytes.
    pub(super) bytes: u64,
    /// Size of its files, in bytes.
    pub(super) disk_bytes: u64,
    pub(super) records: u64,
    /// The work that reads have spent on it.
    pub(super) read_work: u64,
    /// False if it belongs to another merge.
    pub(super) is_free: bool,
}

/// Returns the most neighbours that are worth a merge. The runs are given newest first.
/// `are_resident` tells whether all their records are in memory, and `room_bytes` is the disk space
/// for second copies.
pub(super) fn choose(runs: &[Candidate], are_resident: bool, room_bytes: u64) -> Option<Range<usize>> {
    let growth = match runs.len() {
        ..=RESIDENT_RUNS_MAX if are_resident => RESIDENT_GROWTH,
        ..=RUNS_MAX => GROWTH,
        _ => URGENT_GROWTH,
    };
    let mut best = 0..1;
    for start in 0..runs.len() {
        let (mut bytes, mut largest, mut work, mut saved_work) = (0, 0, 0, 0);
        for (index, run) in runs[start..].iter().take_while(|run| run.is_free).take(MERGED_RUNS_MAX).enumerate() {
            (bytes, largest) = (bytes + run.bytes, largest.max(run.bytes));
            work += run.records + run.bytes / BYTES_PER_WORK;
            let is_pair = index == 1 && run.disk_bytes > room_bytes / 2 && runs.len() > FEW_RUNS;
            let growth = if is_pair { PAIR_GROWTH } else { growth };
            let is_worth_it = bytes as f64 >= growth * largest as f64 || saved_work >= READ_WORK_FACTOR * work;
            if is_worth_it && index >= best.len() {
                best = start..start + index + 1;
            }
            // Reads still search the oldest run of a merge.
            saved_work += run.read_work;
        }
    }
    Some(best).filter(|best| best.len() > 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::SplitMix64;

    const MIB: u64 = 1 << 20;

    /// Flushes runs of these sizes, with values of 1 KB. Returns how often a byte was merged, and the
    /// highest number of runs.
    fn load(flushes: impl Iterator<Item = u64>, reads_per_record: u64, are_resident: bool, room: u64) -> (f64, usize) {
        let (mut runs, mut merged, mut most) = (Vec::<Candidate>::new(), 0, 0);
        let new = |bytes| Candidate { bytes, disk_bytes: bytes, records: bytes >> 10, read_work: 0, is_free: true };
        for bytes in flushes {
            runs.iter_mut().for_each(|run| run.read_work += reads_per_record * (bytes >> 10));
            runs.insert(0, new(bytes));
            while let Some(chosen) = choose(&runs, are_resident, room) {
                let bytes = runs[chosen.clone()].iter().map(|run| run.bytes).sum();
                merged += bytes;
                runs.splice(chosen, [new(bytes)]);
            }
            most = most.max(runs.len());
        }
        (merged as f64 / runs.iter().map(|run| run.bytes).sum::<u64>() as f64, most)
    }

    #[test]
    fn a_record_is_merged_a_few_times_even_in_a_terabyte() {
        for (buffers, merges_max) in [(48, 2.5), (480, 4.0), (16_000, 6.5)] {
            let (merges, runs) = load(std::iter::repeat_n(64 * MIB, buffers), 1, false, u64::MAX);
            assert!(merges <= merges_max && runs <= RUNS_MAX, "{buffers} buffers: {merges} merges, {runs} runs");
        }
        let (merges, _) = load(std::iter::repeat_n(64 * MIB, 40), 0, true, u64::MAX);
        assert!(merges <= 1.2, "{merges} merges of resident records");
    }

    #[test]
    fn runs_that_are_large_for_their_disk_are_merged_in_pairs() {
        let (merges, runs) = load(std::iter::repeat_n(64 * MIB, 480), 1, false, 0);
        assert!(merges <= 8.0 && runs <= 10, "{merges} merges, {runs} runs");
    }

    #[test]
    fn the_runs_stay_few_whatever_their_sizes() {
        for seed in 0..10 {
            let mut random = SplitMix64::new(seed);
            let (merges, runs) = load((0..1_000).map(|_| MIB << random.below(1 + seed)), 0, seed % 2 == 0, u64::MAX);
            assert!(merges <= 6.0 && runs <= RUNS_MAX + 2, "seed {seed}: {merges} merges, {runs} runs");
        }
    }

    #[test]
    fn many_reads_get_fewer_runs_and_runs_of_another_merge_are_left_out() {
        assert!(load(std::iter::repeat_n(64 * MIB, 480), 1_000, false, u64::MAX).1 <= 4);
        let run = |is_free| Candidate { bytes: MIB, disk_bytes: MIB, records: 1, read_work: 0, is_free };
        assert_eq!(choose(&[true, true, true, false, true, true, true, true].map(run), false, u64::MAX), Some(4..8));
    }
}
