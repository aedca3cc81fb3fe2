//! The file `last-backup`: when a client has last saved a backup from this node, in seconds since
//! 1970. And the file `backup-times`: the cluster's [`BackupTimes`], one on each line.

use outboard_wire::backup_times::BackupTimes;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const FILE: &str = "last-backup";
const CLUSTER_FILE: &str = "backup-times";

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

/// The times in both files. Earlier releases write only `last-backup`.
pub(crate) fn load_of_cluster(dir: &Path) -> BackupTimes {
    let text = std::fs::read_to_string(dir.join(CLUSTER_FILE)).ok();
    let line = |index| text.as_ref()?.lines().nth(index)?.parse().ok();
    let own_ms = || u64::try_from(load(dir)?.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok();
    BackupTimes { backup_ms: line(0).max(own_ms()), archive_ms: line(1) }
}

/// The other nodes have these times too, so the file is not synced, and a failure is only logged.
pub(crate) fn save_of_cluster(dir: &Path, times: BackupTimes) {
    let lines = [times.backup_ms, times.archive_ms].map(|time| time.map_or("-\n".into(), |ms| format!("{ms}\n")));
    if let Err(error) = std::fs::write(dir.join(CLUSTER_FILE), lines.concat()) {
        tracing::debug!(%error, "cannot save the times of the backup and the archive");
    }
}
