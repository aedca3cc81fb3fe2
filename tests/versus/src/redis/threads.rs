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
pub(super) struct Clocks(BTreeMap<PathBuf, Clock>);

struct Clock {
    purpose: String,
    ns: u64,
}

impl Clocks {
    pub(super) fn read(process: &Server) -> Clocks {
        let tasks = read_dir(format!("/proc/{}/task", process.id())).into_iter().flatten().flatten();
        Clocks(tasks.filter_map(|task| Some((task.path(), Clock::read(&task.path())?))).collect())
    }

    /// Returns the time per request of the busiest thread of each purpose, in microseconds.
    pub(super) fn since(&self, before: &Clocks, requests: u64) -> Figures {
        let mut times = Figures::new();
        for (task, clock) in &self.0 {
            let ns = clock.ns.saturating_sub(before.0.get(task).map_or(0, |before| before.ns));
            let us = times.entry(format!("{PREFIX}{}", clock.purpose)).or_default();
            *us = us.max(ns as f64 / 1_000.0 / requests as f64);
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

/// Returns the purpose and the median time of the busiest thread that works in every round.
pub(super) fn busiest(series: &Series) -> Option<(&str, f64)> {
    let names = series.rounds.first()?.keys().filter(|name| series.rounds.iter().all(|it| it.contains_key(*name)));
    let times = names.filter_map(|name| Some((name.strip_prefix(PREFIX)?, series.median(name))));
    times.max_by(|one, other| one.1.total_cmp(&other.1))
}

/// The CPU time so far of the thread that applies a node's writes, in milliseconds.
pub(crate) fn apply_ms(node: &Server) -> f64 {
    let mut clocks = Clocks::read(node).0.into_values();
    clocks.find(|clock| clock.purpose == "apply").map_or(f64::NAN, |clock| clock.ns as f64 / 1e6)
}

/// The name of a thread without its node and its number: `redis` for `n1-redis2`.
fn purpose(name: &str) -> &str {
    let name = match name.as_bytes() {
        [b'n', b'0'..=b'9', b'-', ..] => &name[3..],
        _ => name,
    };
    name.trim_end_matches(|last: char| last.is_ascii_digit() || last == '-' || last == '_')
}
