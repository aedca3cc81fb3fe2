//! The CPU time of the threads of a process, as Linux reports it. A thread that ends during a
//! measurement is not counted.

use crate::process::Server;
use crate::results::{Figures, Series};
use std::collections::BTreeMap;
use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};

/// The figure of a thread is named by this and its purpose.
const PREFIX: &str = "thread_us:";
/// Threads with less than this share of the busiest thread's time get no figure.
const SHARE_MIN: f64 = 0.05;

/// The CPU time of all threads so far, by their directories in `/proc`.
pub(crate) struct Clocks(BTreeMap<PathBuf, Clock>);

struct Clock {
    purpose: String,
    ns: u64,
}

impl Clocks {
    pub(crate) fn read(process: &Server) -> Clocks {
        let tasks = read_dir(format!("/proc/{}/task", process.id())).into_iter().flatten().flatten();
        Clocks(tasks.filter_map(|task| Some((task.path(), Clock::read(&task.path())?))).collect())
    }

    /// Reads the time that each thread has used since an earlier reading.
    pub(crate) fn read_since(process: &Server, before: &Clocks) -> Clocks {
        let mut clocks = Clocks::read(process);
        for (task, clock) in &mut clocks.0 {
            clock.ns = clock.ns.saturating_sub(before.0.get(task).map_or(0, |before| before.ns));
        }
        clocks
    }

    /// The time of all threads, in microseconds.
    pub(crate) fn total_us(&self) -> f64 {
        self.0.values().map(|clock| clock.ns as f64 / 1_000.0).sum()
    }

    /// The time of the threads whose purpose ends like this, in microseconds. `tables` thus
    /// includes `merge-tables` and `load-tables`.
    pub(crate) fn us_of(&self, purpose: &str) -> f64 {
        self.0.values().filter(|clock| clock.purpose.ends_with(purpose)).map(|clock| clock.ns as f64 / 1_000.0).sum()
    }

    /// Returns the time per request of the busiest thread of each purpose, in microseconds.
    pub(super) fn per_request(&self, requests: u64) -> Figures {
        let mut times = Figures::new();
        for clock in self.0.values() {
            let us = times.entry(figure(&clock.purpose)).or_default();
            *us = us.max(clock.ns as f64 / 1_000.0 / requests as f64);
        }
        let busiest_us = times.values().copied().fold(0.0, f64::max);
        times.retain(|_, us| *us >= SHARE_MIN * busiest_us);
        times
    }
}

impl Clock {
    fn read(task: &Path) -> Option<Clock> {
        let name = read_to_string(task.join("comm")).ok()?;
        let ns = read_to_string(task.join("schedstat")).ok()?.split(' ').next()?.parse().ok()?;
        Some(Clock { purpose: purpose(name.trim()).to_owned(), ns })
    }
}

/// The name of the figure with the time of a thread.
pub(super) fn figure(purpose: &str) -> String {
    format!("{PREFIX}{purpose}")
}

/// Returns the purpose and the median time of the busiest thread that works in every round.
pub(super) fn busiest(series: &Series) -> Option<(&str, f64)> {
    let names = series.rounds.first()?.keys().filter(|name| series.rounds.iter().all(|it| it.contains_key(*name)));
    let times = names.filter_map(|name| Some((name.strip_prefix(PREFIX)?, series.median(name))));
    times.max_by(|one, other| one.1.total_cmp(&other.1))
}

/// The name of a thread without its node and its number: `redis` for `n1-redis2`.
fn purpose(name: &str) -> &str {
    let name = match name.as_bytes() {
        [b'n', b'0'..=b'9', b'-', ..] => &name[3..],
        _ => name,
    };
    name.trim_end_matches(|last: char| last.is_ascii_digit() || last == '-' || last == '_')
}
