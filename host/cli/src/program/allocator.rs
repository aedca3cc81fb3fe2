//! The setting of the allocator for a command that promises a bound on its memory.

use std::os::unix::process::CommandExt;
use std::process::Command;

/// For how many milliseconds mimalloc keeps memory that was freed. With its default of a second,
/// the peak of a process grows with the speed of the machine.
const PURGE_DELAY: &str = "MIMALLOC_PURGE_DELAY";

/// Runs the command line again in the same process, because the allocator reads its settings before
/// `main`. Returns if the setting is made already, or if the program cannot be started.
pub(super) fn release_freed_memory_at_once() {
    if std::env::var_os(PURGE_DELAY).is_none()
        && let Ok(program) = std::env::current_exe()
    {
        let mut arguments = std::env::args_os();
        drop(
            Command::new(program)
                .arg0(arguments.next().unwrap_or_default())
                .args(arguments)
                .env(PURGE_DELAY, "0")
                .exec(),
        );
    }
}
