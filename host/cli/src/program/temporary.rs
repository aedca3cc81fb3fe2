//! Chooses the directory for temporary files that can be as large as the data.

use rustix::{fs::Access, io::Errno};
use std::path::Path;

/// By convention it is on a disk, whereas `/tmp` is often small and in memory.
const ON_DISK: &str = "/var/tmp";

/// Prefers [`ON_DISK`] to `/tmp`, unless `TMPDIR` is set. It also replaces a `TMPDIR` that belongs
/// to another user, such as that of the container image under `docker run --user`.
pub(super) fn prefer_disk() {
    let is_forbidden = |dir| rustix::fs::access(dir, Access::WRITE_OK) == Err(Errno::ACCESS);
    if std::env::var_os("TMPDIR").is_none_or(is_forbidden) && tempfile::tempfile_in(ON_DISK).is_ok() {
        // An error means that the directory is chosen already.
        drop(tempfile::env::override_temp_dir(Path::new(ON_DISK)));
    }
}
