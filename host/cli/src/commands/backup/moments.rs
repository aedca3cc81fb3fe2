//! Chooses among the clusters that have kept one archive the one that has a moment.

use super::moment::{self, Until};
use crate::hint::warn;
use outboard_node::backup::archive::{Archive, ArchiveError};

/// The archives of these clusters that can have a moment, oldest first. There is at least one.
pub(super) struct Moments(Vec<Archive>);

impl Moments {
    /// Leaves out the clusters that were lost before their first base. `archives` is not empty.
    pub(super) fn of(mut archives: Vec<Archive>) -> Moments {
        if let Some(newest) = archives.iter().rposition(Archive::has_had_base) {
            for cluster in archives[newest + 1..].iter().filter_map(Archive::cluster) {
                warn(&[format!("the later cluster {cluster} has stored no base, so its writes cannot be restored")]);
            }
            archives.retain(Archive::has_had_base);
        }
        Moments(archives)
    }

    pub(super) fn newest(&self) -> &Archive {
        self.0.last().expect("there is an archive")
    }

    /// Takes a number for the output of `date +%s` if no cluster has such an index.
    pub(super) fn with_meaning(&self, until: Until) -> Result<Until, ArchiveError> {
        let Until::Number(number) = until else { return Ok(until) };
        let Some(time_ms) = moment::as_time(number) else { return Ok(until) };

        for archive in &self.0 {
            if archive.last_until(u64::MAX)?.is_some_and(|last| (archive.first_index()..=last.index).contains(&number))
            {
                warn(&[format!("{number} is an index of this archive; for seconds since 1970, use @{number}")]);
                return Ok(until);
            }
        }
        Ok(Until::Time(time_ms))
    }

    /// The last cluster that began at or before a moment. Each has higher indexes than all before.
    pub(super) fn at(&self, until: Until) -> Result<&Archive, ArchiveError> {
        let (oldest, later) = self.0.split_first().expect("there is an archive");
        for archive in later.iter().rev() {
            let has_begun = match until {
                Until::Number(index) => archive.first_index() <= index,
                Until::Time(time_ms) => archive.first_base()?.is_some_and(|base| base.time_ms <= time_ms),
            };
            if has_begun {
                return Ok(archive);
            }
        }
        Ok(oldest)
    }
}
