//! The memory budget of a node: `--memory`, or a quarter of the memory of the machine or container.

use std::fs;

use crate::units;
use outboard_sandbox::Container;
use outboard_wire::limits::MemoryBudget;

/// Parses the value of `--memory`.
pub(crate) fn parse(text: &str) -> Result<MemoryBudget, String> {
    let bytes = units::parse_size(text)?;
    if bytes < MemoryBudget::MIN {
        return Err(format!("a node needs at least {}", units::size(MemoryBudget::MIN)));
    }
    Ok(MemoryBudget::new(bytes))
}

/// Returns the default budget. If the amount of memory is unknown, this is the smallest budget.
pub(crate) fn default_budget() -> MemoryBudget {
    let machine = fs::read_to_string("/proc/meminfo").ok().and_then(|text| total_of(&text));
    MemoryBudget::new(Container::current().limit_bytes().into_iter().chain(machine).min().unwrap_or_default() / 4)
}

/// Returns the memory of the machine in bytes, from the contents of `/proc/meminfo`.
fn total_of(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_takes_sizes_from_the_smallest_budget_on() {
        assert_eq!(parse("1GiB"), Ok(MemoryBudget::new(1 << 30)));
        assert_eq!(parse("512MiB").map(MemoryBudget::total), Ok(MemoryBudget::MIN));
        assert!(parse("511MiB").is_err_and(|error| error.contains("at least 512 MiB")));
        assert!(parse("much").is_err());
    }

    #[test]
    fn the_memory_size_is_parsed() {
        let meminfo = "MemTotal:       24507456 kB\nMemFree:        100 kB\n";
        assert_eq!(total_of(meminfo), Some(24_507_456 * 1024));
        assert_eq!(total_of("MemFree: 1 kB"), None);
        assert!(default_budget().total() >= MemoryBudget::MIN);
    }
}
