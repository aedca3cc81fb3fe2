//! Chooses the directory for temporary files that can be as large as the data.

use std::path::Path;

/// By convention it is on a disk, whereas `/tmp` is often small and in memory.
const ON_DISK: &str = "/var/tmp";

/// Prefers [`ON_DISK`] to `/tmp`, unless the user has set `TMPDIR`.
pub(super) fn prefer_disk() {
    if std::env::var_os("TMPDIR").is_none() && tempfile::tempfile_in(ON_DISK).is_ok() {
        // An error means that the directory is chosen already.
        drop(tempfile::env::override_temp_dir(Path::new(ON_DISK)));
    }
}
