//! The file `last-backup`: when a client has last saved a backup from this node, in seconds since
//! 1970.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const FILE: &str = "last-backup";

pub(crate) fn load(dir: &Path) -> Option<SystemTime> {
    let seconds = std::fs::read_to_string(dir.join(FILE)).ok()?.trim().parse().ok()?;
    UNIX_EPOCH.checked_add(Duration::from_secs(seconds))
}

/// Only a metric depends on the file, so it is not synced, and a failure is only logged.
pub(crate) fn save(dir: &Path, time: SystemTime) {
    let seconds = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    if let Err(error) = std::fs::write(dir.join(FILE), seconds.to_string()) {
        tracing::warn!(%error, "cannot save the time of the backup");
    }
}
