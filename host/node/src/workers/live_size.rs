//! Measures the data that `maxmemory` bounds: the files of the tables without their dead records.
//!
//! Overwritten and deleted records stay in the files until a compaction, and can be several times as
//! large as the data. The store estimates their share from samples. That takes a hundredth of the
//! time, or a tenth while the result decides whether writes are refused.

use outboard_store::Store;
use std::time::{Duration, Instant};

/// The usual number of samples. An eighth of the files is four standard errors then.
const SAMPLES: u64 = 256;
/// The number of samples if the usual estimate is that close to the bound.
const SAMPLES_NEAR_BOUND: u64 = 4_096;
/// Maximum pause between two estimates while the files change, and the same above the bound.
const PAUSE_MAX: Duration = Duration::from_secs(60);
const DECISIVE_PAUSE_MAX: Duration = Duration::from_secs(2);

/// The last estimate. Sizes are in bytes.
#[derive(Default)]
pub(super) struct LiveSize {
    live: u64,
    /// The size of the files, and the bound, for which it was made.
    made_for: (u64, u64),
    /// When it ended, and how long it took.
    time: Option<(Instant, Duration)>,
}

impl LiveSize {
    /// Returns the size of the files without dead records. `bound` is 0 if there is none.
    pub(super) fn of_files(&mut self, store: &dyn Store, bound: u64) -> u64 {
        let files = store.bytes_on_disk();
        let is_decisive = bound > 0 && files > bound;
        let (factor, pause_max) = if is_decisive { (10, DECISIVE_PAUSE_MAX) } else { (100, PAUSE_MAX) };
        let has_rested = self.time.is_none_or(|(ended, took)| ended.elapsed() >= (took * factor).min(pause_max));
        if has_rested && self.made_for != (files, bound) {
            let began = Instant::now();
            let is_near = |live: u64| is_decisive && live.abs_diff(bound) < files / 8;
            let rough = store.live_bytes(SAMPLES);
            let live =
                rough.and_then(|live| if is_near(live) { store.live_bytes(SAMPLES_NEAR_BOUND) } else { Ok(live) });
            // Reads and the check of the files report damage, and have it repaired.
            let live = live.inspect_err(|error| tracing::debug!(%error, "cannot estimate the dead records"));
            let time = Some((Instant::now(), began.elapsed()));
            *self = LiveSize { live: live.unwrap_or(files), made_for: (files, bound), time };
        }
        // What was written since may have replaced other records, so it must not decide.
        let growth = if is_decisive { 0 } else { files.saturating_sub(self.made_for.0) };
        (self.live + growth).min(files)
    }
}
