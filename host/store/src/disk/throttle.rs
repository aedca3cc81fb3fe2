//! Slows commits down when compaction falls behind, so that the number of runs stays small.
//!
//! While there are many runs, each commit adds to a debt, which compaction pays off as it merges
//! records. A commit therefore waits for an amount of work that depends on its own size, and never
//! for the end of a merge. There is no debt while compaction has nothing that it can do.

/// Number of runs up to which commits are free.
const FREE_RUNS: usize = 18;
/// For each further run, this many bytes have to be merged for each byte of a commit.
const MERGED_PER_RUN: u64 = 1;
/// Size of the debt from which commits wait, in write buffers.
const DEBT_BUFFERS_MAX: u64 = 8;

/// The work that compaction owes.
#[derive(Default)]
pub(super) struct Throttle {
    /// In bytes. `None` while compaction is idle.
    debt: Option<u64>,
}

impl Throttle {
    pub(super) fn on_commit(&mut self, bytes: u64, runs: usize) {
        let owed = bytes * MERGED_PER_RUN * runs.saturating_sub(FREE_RUNS) as u64;
        self.debt = self.debt.map(|debt| debt + owed);
    }

    pub(super) fn on_merged(&mut self, bytes: u64) {
        self.debt = Some(self.debt.unwrap_or(0).saturating_sub(bytes));
    }

    pub(super) fn on_idle(&mut self) {
        self.debt = None;
    }

    /// Returns whether commits have to wait, with write buffers of this size.
    pub(super) fn holds_commits(&self, buffer_bytes: u64) -> bool {
        self.debt.is_some_and(|debt| debt > DEBT_BUFFERS_MAX * buffer_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_waits_only_for_its_share_of_the_work_and_only_while_there_is_work() {
        let mut throttle = Throttle::default();
        throttle.on_commit(1 << 30, 100);
        assert!(!throttle.holds_commits(0), "compaction is idle");
        throttle.on_merged(1);
        throttle.on_commit(1 << 30, FREE_RUNS);
        assert!(!throttle.holds_commits(0), "there are few runs");
        throttle.on_commit(100, FREE_RUNS + 3);
        assert!(throttle.holds_commits(0) && !throttle.holds_commits(100));
        throttle.on_merged(300 * MERGED_PER_RUN);
        assert!(!throttle.holds_commits(0));
        throttle.on_commit(100, FREE_RUNS + 3);
        throttle.on_idle();
        assert!(!throttle.holds_commits(0));
    }
}
