//! Disk space: how much of its disk a node keeps free, and the ballast, a file that is deleted to
//! free space in an emergency.
//!
//! Below its reserve, a node pauses replication, or the cluster rejects writes that add data
//! (`replica/src/core/duties/health.rs`). The remaining space is needed to continue: deletions are written
//! to the log, and the tables only shrink when their files are rewritten without the deleted data,
//! before the old files are removed. On a disk of less than a few GB, data can therefore take up
//! only about two thirds of the space.
//!
//! The disk can still fill up, because of other programs or because writes arrive faster than nodes
//! can report. The node then halts. At its next start it deletes the ballast, which frees enough
//! space to start, to take part in the cluster, and to delete data. A running node lends the
//! ballast to the tables if they need space to free at least as much.

use crate::files::remove_leftover;
use outboard_wire::limits::{DISK_BALLAST_BYTES_MAX, DISK_RESERVE_BYTES_MAX, DISK_RESERVE_BYTES_MIN};
use outboard_wire::status::DiskSpace;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// File name of the ballast in the data directory.
const BALLAST: &str = "ballast";

/// The disk of one node.
#[derive(Clone, Debug)]
pub(crate) struct NodeDisk {
    dir: PathBuf,
    /// The reserve chosen by the operator, in bytes. If it is `None`, it depends on the size of the
    /// disk.
    reserve: Option<u64>,
}

impl NodeDisk {
    /// The disk that contains this directory.
    pub(crate) fn new(dir: &Path, reserve: Option<u64>) -> NodeDisk {
        NodeDisk { dir: dir.to_owned(), reserve }
    }

    /// Measures the disk space. `merge_bytes` is the free space that merging the tables' files
    /// needs.
    pub(crate) fn measure(&self, merge_bytes: u64) -> io::Result<DiskSpace> {
        let disk = rustix::fs::statvfs(&self.dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        let total = bytes(disk.f_blocks);
        let free = bytes(disk.f_bavail).saturating_add(self.ballast_bytes());
        // The ballast counts as free space, but merging cannot use it.
        let least = default_reserve(total).max(merge_bytes.saturating_add(self.ballast_size(total)));
        Ok(DiskSpace { total, free, reserve: self.reserve.unwrap_or(least) })
    }

    /// Returns the space that the node reports: `own`, that of the data directory, unless the log or
    /// the tables are on another disk that is closer to its reserve and low on space.
    pub(crate) fn tightest(&self, own: DiskSpace) -> DiskSpace {
        let percent = |space: &DiskSpace| u128::from(space.free) * 100 / u128::from(space.reserve.max(1));
        let low = ["log", "tables"].into_iter().filter_map(|folder| self.elsewhere(folder)).filter(DiskSpace::is_low);
        low.chain([own]).min_by_key(percent).unwrap_or(own)
    }

    /// Measures the disk of a folder in the data directory, if that is another disk.
    pub(crate) fn elsewhere(&self, folder: &str) -> Option<DiskSpace> {
        let device = |path: &Path| std::fs::metadata(path).ok().map(|found| found.dev());
        let path = Some(self.dir.join(folder)).filter(|path| device(path) != device(&self.dir))?;
        let space = NodeDisk::new(&path, None).measure(0).ok()?;
        Some(DiskSpace { reserve: self.reserve.map_or(space.reserve, |chosen| chosen.min(space.total / 4)), ..space })
    }

    /// The sizes of the files of the log and of the tables, each for its disk.
    pub(crate) fn layout(&self) -> io::Result<DiskLayout> {
        let own = self.measure(0)?;
        let [log, tables] = ["log", "tables"].map(|folder| DiskLayout::of(self.elsewhere(folder).unwrap_or(own).total));
        let uncommitted = log.uncommitted.min(tables.uncommitted);
        Ok(DiskLayout { uncommitted, table_buffer: tables.table_buffer, table_file: tables.table_file, ..log })
    }

    /// Called at startup. Deletes the ballast if little other space is free. Returns whether it
    /// did.
    pub(crate) fn release_ballast(&self) -> io::Result<bool> {
        let space = self.measure(0)?;
        let ballast = self.ballast_bytes();
        if ballast == 0 || space.free - ballast >= self.ballast_size(space.total) {
            return Ok(false);
        }
        std::fs::remove_file(self.dir.join(BALLAST))?;
        Ok(true)
    }

    /// Deletes the ballast if the tables would free at least as much with its space.
    /// `blocked_bytes` is what they cannot free now. Returns whether it did.
    pub(crate) fn lend_ballast(&self, blocked_bytes: u64) -> bool {
        blocked_bytes > 0
            && (1..=blocked_bytes).contains(&self.ballast_bytes())
            && std::fs::remove_file(self.dir.join(BALLAST)).is_ok()
    }

    /// Creates the ballast again after [`NodeDisk::lend_ballast`] if the tables have freed enough,
    /// even if the disk still counts as full. Returns whether they have.
    pub(crate) fn return_ballast(&self, space: DiskSpace) -> bool {
        let has_space = space.free >= 2 * self.ballast_size(space.total);
        if has_space {
            self.ensure_ballast(space.total);
        }
        has_space
    }

    /// Creates the ballast if it is missing and the disk is not full.
    pub(crate) fn renew_ballast(&self, space: DiskSpace) {
        if !space.is_full(true) {
            self.ensure_ballast(space.total);
        }
    }

    fn ensure_ballast(&self, total: u64) {
        let wanted = self.ballast_size(total);
        if wanted == 0 || self.dir.join(BALLAST).exists() {
            return;
        }
        // A failure is not reported as an error, because the node can run without ballast.
        if let Err(error) = self.make_ballast(wanted) {
            tracing::debug!(%error, "cannot create the ballast file");
            remove_leftover(&self.dir.join(BALLAST));
        }
    }

    fn make_ballast(&self, bytes: u64) -> io::Result<()> {
        let mut options = OpenOptions::new();
        let file: File = options.write(true).create_new(true).mode(0o600).open(self.dir.join(BALLAST))?;
        Ok(rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes)?)
    }

    /// Size of the ballast, in bytes: a quarter of the reserve, up to a limit. With the default
    /// reserve, it also holds eight files of the tables, which they need to shrink if their records
    /// are small.
    fn ballast_size(&self, total: u64) -> u64 {
        let files = (8 * DiskLayout::of(total).table_file).min(total / 8);
        let default = (default_reserve(total) / 4).max(files);
        self.reserve.map_or(default, |reserve| reserve / 4).min(DISK_BALLAST_BYTES_MAX)
    }

    /// Space that the ballast takes on the disk, in bytes.
    fn ballast_bytes(&self) -> u64 {
        std::fs::metadata(self.dir.join(BALLAST)).map_or(0, |file| file.blocks().saturating_mul(512))
    }
}

/// Sizes of the files that a node keeps on its disk in addition to the data, in bytes. They are
/// smaller on small disks.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct DiskLayout {
    /// Size of a log segment.
    pub(crate) log_segment: u64,
    /// Size of the log that is kept although the durable tables contain it, for followers that lag
    /// or restart.
    pub(crate) log_keep: u64,
    /// Size of the entries that may be applied before the tables are made durable, so that the log
    /// can be compacted.
    pub(crate) log_unpersisted: u64,
    /// Size of the uncommitted commands that a leader accepts.
    pub(crate) uncommitted: u64,
    /// Size of a write buffer of the tables, if the memory allows it.
    pub(crate) table_buffer: u64,
    /// Size of a sorted file of the tables before compression, unless there is much data.
    pub(crate) table_file: u64,
}

impl DiskLayout {
    /// The layout for a disk of `total` bytes.
    pub(crate) fn of(total: u64) -> DiskLayout {
        const MIB: u64 = 1 << 20;
        let part = |of: u64, most: u64| (total / of).clamp(MIB, most);
        // Large write buffers have to fit into the reserve, too.
        let table_buffer = part(64, 16 * MIB).max(part(256, 64 * MIB));
        DiskLayout {
            log_segment: part(64, 64 * MIB),
            log_keep: part(16, 256 * MIB),
            log_unpersisted: part(64, 384 * MIB),
            uncommitted: part(32, 64 * MIB),
            table_buffer,
            table_file: part(64, 16 * MIB),
        }
    }
}

/// The size of the files below a directory, in bytes. What cannot be read counts as empty.
pub(crate) fn bytes_in(dir: &Path) -> u64 {
    let size = |entry: std::fs::DirEntry| {
        entry.metadata().map_or(0, |file| if file.is_dir() { bytes_in(&entry.path()) } else { file.len() })
    };
    std::fs::read_dir(dir).into_iter().flatten().flatten().map(size).sum()
}

/// The default reserve, in bytes: 5 % of the disk within fixed limits, and never more than a
/// quarter of it. The reserve is higher while merging the tables' files needs more.
fn default_reserve(total: u64) -> u64 {
    (total / 20).clamp(DISK_RESERVE_BYTES_MIN, DISK_RESERVE_BYTES_MAX).min(total / 4)
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_test_support::temp_dir;

    const MIB: u64 = 1 << 20;
    const GIB: u64 = 1 << 30;

    #[test]
    fn the_reserve_follows_the_size_of_the_disk() {
        let reserves = [260 * MIB, 2 * GIB, 10 * GIB, 100 * GIB, 1_024 * GIB].map(default_reserve);
        assert_eq!(reserves, [65 * MIB, 512 * MIB, GIB, 4 * GIB, 4 * GIB]);
        let disk = NodeDisk::new(Path::new("."), None);
        let ballasts = [256 * MIB, 2 * GIB, 100 * GIB].map(|total| disk.ballast_size(total));
        assert_eq!(ballasts, [32 * MIB, 128 * MIB, 256 * MIB]);
    }

    #[test]
    fn the_log_fits_a_small_disk_and_pending_writes_fit_its_reserve() {
        let layout = DiskLayout::of(256 * MIB);
        // Only whole segments are freed, and four free segments are kept for reuse.
        let log = layout.log_keep + layout.log_unpersisted + 6 * layout.log_segment;
        assert!(log <= 256 * MIB / 5, "the log takes {} MiB", log / MIB);
        // This much may still be written after the cluster has started to reject writes that add
        // data.
        let to_come = 2 * layout.uncommitted + 5 * layout.table_buffer + 4 * layout.table_file;
        assert!(to_come <= default_reserve(256 * MIB), "{} MiB may still come", to_come / MIB);
        assert_eq!(DiskLayout::of(24 * GIB), DiskLayout::of(1 << 50), "sizes do not grow beyond 24 GiB disks");
    }

    #[test]
    fn the_default_reserve_leaves_room_for_merging_and_one_that_was_chosen_is_kept() {
        let folder = temp_dir();
        let reserve = |chosen, merge| {
            let disk = NodeDisk::new(folder.path(), chosen);
            disk.measure(merge).expect("measured").reserve
        };
        assert!(reserve(None, 1 << 50) > 1 << 50);
        assert_eq!(
            reserve(None, 0),
            default_reserve(NodeDisk::new(folder.path(), None).measure(0).expect("measured").total)
        );
        assert_eq!(reserve(Some(MIB), 1 << 50), MIB);
    }

    #[test]
    fn the_ballast_counts_as_free_and_is_given_up_only_when_little_else_is() {
        let folder = temp_dir();
        let free = NodeDisk::new(folder.path(), None).measure(0).expect("measured").free;
        let ballast = || folder.path().join(BALLAST);

        let roomy = NodeDisk::new(folder.path(), Some(MIB));
        let before = roomy.measure(0).expect("measured");
        roomy.renew_ballast(before);
        assert_eq!(std::fs::metadata(ballast()).expect("it is there").len(), MIB / 4);
        assert!(roomy.ballast_bytes() >= MIB / 4);
        assert!(!roomy.release_ballast().expect("looked at") && ballast().exists());

        assert!(!roomy.lend_ballast(MIB / 8), "the tables would free less than it takes");
        assert!(roomy.lend_ballast(MIB) && !ballast().exists());
        assert!(!roomy.return_ballast(DiskSpace { free: MIB / 4, ..before }) && !ballast().exists());
        assert!(roomy.return_ballast(DiskSpace { free: MIB - 1, ..before }) && ballast().exists());

        // With such a large reserve, this disk counts as full.
        let full = NodeDisk::new(folder.path(), Some(free.saturating_mul(16)));
        assert!(full.measure(0).expect("measured").is_full(false));
        std::fs::remove_file(ballast()).expect("it was there");
        full.renew_ballast(full.measure(0).expect("measured"));
        assert!(!ballast().exists(), "no ballast is created on a full disk");
    }
}
