//! The processor time and the memory that a process uses, according to `/proc`.

use std::collections::BTreeMap;
use std::fs;

/// Processor time of the threads of a node, in microseconds, by their purpose (`loop`, `apply`).
#[derive(Clone, Debug, Default)]
pub struct ThreadTimes(pub BTreeMap<String, f64>);

impl ThreadTimes {
    /// Reads the times since the start of the process.
    pub fn of(pid: u32) -> ThreadTimes {
        let mut times = ThreadTimes::default();
        for thread in fs::read_dir(format!("/proc/{pid}/task")).expect("the process is running").flatten() {
            let read = |file| fs::read_to_string(thread.path().join(file));
            // The thread may have ended.
            let (Ok(name), Ok(statistics)) = (read("comm"), read("schedstat")) else { continue };
            let purpose = name.trim().rsplit('-').next().unwrap_or_default();
            let ns: f64 = statistics.split(' ').next().and_then(|ns| ns.parse().ok()).expect("a number");
            *times.0.entry(purpose.to_owned()).or_default() += ns / 1_000.0;
        }
        times
    }

    /// Returns the times since an earlier reading, divided by a number of operations.
    pub fn per_operation(mut self, before: &ThreadTimes, operations: u64) -> ThreadTimes {
        for (purpose, us) in &mut self.0 {
            *us = (*us - before.0.get(purpose).unwrap_or(&0.0)) / operations as f64;
        }
        self
    }

    /// The time of all threads.
    pub fn total(&self) -> f64 {
        self.0.values().sum()
    }
}

/// Returns the resident memory of a process in KiB: `VmRSS` now, or `VmHWM` at its peak.
pub fn resident_kib(pid: u32, field: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process is running");
    let line = status.lines().find(|line| line.starts_with(field)).expect("the status contains the field");
    line.split_whitespace().nth(1).expect("the field has a value").parse().expect("the value is a number")
}
