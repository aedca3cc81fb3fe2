//! What the operating system knows about this process, read from `/proc`.

use rustix::process::{Resource, getrlimit};
use std::fs;

/// The resources that this process uses. A value is `None` where the system does not tell it.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) struct Process {
    /// Memory in use, in bytes.
    pub(crate) memory_bytes: Option<u64>,
    /// Processor time since the start, in seconds.
    pub(crate) cpu_seconds: Option<f64>,
    /// Number of open files and connections.
    pub(crate) files: Option<u64>,
    /// The limit on open files. `None` also if there is no limit.
    pub(crate) files_max: Option<u64>,
}

impl Process {
    /// Reads only the memory. Counting the open files takes long with many connections.
    pub(crate) fn memory_bytes() -> Option<u64> {
        let pages: u64 = read("statm")?.split_whitespace().nth(1)?.parse().ok()?;
        Some(pages * rustix::param::page_size() as u64)
    }

    pub(crate) fn read() -> Process {
        Process {
            memory_bytes: Process::memory_bytes(),
            cpu_seconds: read("stat")
                .and_then(|text| cpu_ticks(&text))
                .map(|ticks| ticks as f64 / rustix::param::clock_ticks_per_second().max(1) as f64),
            files: fs::read_dir("/proc/self/fd").ok().map(|files| files.count() as u64),
            files_max: getrlimit(Resource::Nofile).current,
        }
    }
}

fn read(name: &str) -> Option<String> {
    fs::read_to_string(format!("/proc/self/{name}")).ok()
}

/// The processor time from the contents of `/proc/self/stat`: fields 14 and 15. The second field is
/// the program's name, which can contain spaces.
fn cpu_ticks(stat: &str) -> Option<u64> {
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut fields = after_name.split_whitespace().skip(11).map(|field| field.parse::<u64>().ok());
    Some(fields.next()?? + fields.next()??)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_time_is_found_behind_any_program_name() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 1 0 0 0 120 30 0 0 20 0 1 0 5 0 0";
        assert_eq!(cpu_ticks(stat), Some(150));
        assert_eq!(cpu_ticks("7 (x"), None);
    }
}
