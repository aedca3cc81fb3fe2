//! How recent the cluster's last backup and its archive are. Nodes tell each other directly, so
//! these times need neither a leader nor an entry of the log.

use serde::{Deserialize, Serialize};

/// A time that is further in the future comes from a wrong clock, in milliseconds.
const AHEAD_MS_MAX: u64 = 60_000;

/// The latest times that a node knows, in milliseconds since 1970.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct BackupTimes {
    /// When the last backup, or the last base of an archive, was taken.
    pub backup_ms: Option<u64>,
    /// The time up to which an archive has every write.
    pub archive_ms: Option<u64>,
}

impl BackupTimes {
    /// The later of each pair of times. A time in the future loses against any other, so that a
    /// wrong clock does not hide later backups.
    pub fn merged(self, other: BackupTimes, now_ms: u64) -> BackupTimes {
        let later = |times: [Option<u64>; 2]| {
            times.into_iter().flatten().max_by_key(|time_ms| (age_ms(*time_ms, now_ms).is_some(), *time_ms))
        };
        BackupTimes {
            backup_ms: later([self.backup_ms, other.backup_ms]),
            archive_ms: later([self.archive_ms, other.archive_ms]),
        }
    }
}

/// The milliseconds since a time. `None` if that time comes from a clock that was ahead.
pub fn age_ms(time_ms: u64, now_ms: u64) -> Option<u64> {
    (time_ms.saturating_sub(now_ms) <= AHEAD_MS_MAX).then(|| now_ms.saturating_sub(time_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_later_time_wins_unless_it_is_in_the_future() {
        let times = |backup_ms, archive_ms| BackupTimes { backup_ms, archive_ms };
        assert_eq!(times(Some(5), None).merged(times(Some(3), Some(7)), 9), times(Some(5), Some(7)));
        assert_eq!(times(Some(u64::MAX), None).merged(times(Some(3), None), 9), times(Some(3), None));
        assert_eq!([3, 10, u64::MAX].map(|time_ms| age_ms(time_ms, 9)), [Some(6), Some(0), None]);
    }
}
