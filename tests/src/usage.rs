//! The memory that a process uses, according to `/proc`.

use std::fs;

/// Returns the resident memory of a process in KiB: `VmRSS` now, or `VmHWM` at its peak.
pub fn resident_kib(pid: u32, field: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process is running");
    let line = status.lines().find(|line| line.starts_with(field)).expect("the status contains the field");
    line.split_whitespace().nth(1).expect("the field has a value").parse().expect("the value is a number")
}
