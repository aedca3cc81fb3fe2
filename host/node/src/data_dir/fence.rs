//! The files that keep a node from being a second master. `peers/rivals.rs` decides when it is one.
//!
//! ```text
//! DIR/founded   exists while the cluster that this node has founded is new; from the first start
//!               on, it has the time of that start in seconds since 1970
//! DIR/fenced    why the node has stopped; it does not start until an operator deletes the file
//! ```

use super::folder::{FormError, wrote};
use crate::error::StartError;
use crate::files::sync_dir;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub(crate) const FOUNDED: &str = "founded";
pub(super) const FENCED: &str = "fenced";
/// How long a cluster is new after its first start.
const NEW_FOR: Duration = Duration::from_secs(600);

/// Records that this node founds a cluster.
pub(super) fn mark_founded(dir: &Path) -> Result<(), FormError> {
    let path = dir.join(FOUNDED);
    fs::write(&path, "").map_err(wrote(&path))
}

/// Whether the node has founded its cluster, which was still new when it last ran.
pub fn is_new_founder(dir: &Path) -> bool {
    dir.join(FOUNDED).exists()
}

/// Records that the cluster was founded on an order, whose sender has checked that no other cluster
/// belongs here. A call then comes from a cluster that has had this address before, as in a pod.
pub fn vouch_for_founder(dir: &Path) -> Result<(), FormError> {
    establish(dir).map_err(wrote(&dir.join(FOUNDED)))
}

/// For how long from this start on the cluster is new. Zero if it is not, or if that is in doubt.
pub(crate) fn new_for(dir: &Path, now: SystemTime) -> Duration {
    let path = dir.join(FOUNDED);
    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let first = match fs::read_to_string(&path) {
        Ok(text) if text.is_empty() => {
            let written = fs::write(&path, now.to_string()).map(|()| now);
            written.inspect_err(|error| tracing::warn!(%error, "cannot record when the cluster was founded")).ok()
        }
        Ok(text) => text.trim().parse().ok(),
        Err(_) => None,
    };
    first.map_or(Duration::ZERO, |first| NEW_FOR.saturating_sub(Duration::from_secs(now.abs_diff(first))))
}

/// Records that the cluster is no longer new.
pub(crate) fn establish(dir: &Path) -> io::Result<()> {
    match fs::remove_file(dir.join(FOUNDED)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| sync_dir(dir)),
    }
}

/// Keeps the node from starting again. An operator who deletes the file has decided for this
/// cluster, so it is no longer new either. Returns the text for the operator.
pub(crate) fn raise(dir: &Path, why: &str) -> String {
    let write = || {
        let mut file = File::create(dir.join(FENCED))?;
        writeln!(file, "{why}")?;
        file.sync_all()?;
        establish(dir)?;
        sync_dir(dir)
    };
    if let Err(error) = write() {
        tracing::warn!(%error, "cannot record in the data directory that this node must not start again");
    }
    explain(dir, why)
}

/// Fails if the node must not start.
pub(crate) fn check(dir: &Path) -> Result<(), StartError> {
    let path = dir.join(FENCED);
    match fs::read(&path) {
        Ok(why) => Err(StartError::Fenced(explain(dir, String::from_utf8_lossy(&why).trim()))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(source) => Err(StartError::Folder { path, source }),
    }
}

fn explain(dir: &Path, why: &str) -> String {
    format!("{why}; it would cause a split brain, and does not start while {} exists", dir.join(FENCED).display())
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_test_support::{temp_dir, write_file};

    #[test]
    fn a_cluster_is_new_for_ten_minutes_from_its_first_start_whatever_the_clock_does() {
        let folder = temp_dir();
        let at = |seconds| new_for(folder.path(), UNIX_EPOCH + Duration::from_secs(seconds)).as_secs();
        assert_eq!(at(5_000), 0, "the node has joined, or is from an earlier release");
        mark_founded(folder.path()).expect("writable");
        assert_eq!([5_000, 5_100, 5_600, 90_000, 1_000].map(at), [600, 500, 0, 0, 0]);
        write_file(folder.path().join(FOUNDED), "damaged");
        assert_eq!(at(5_000), 0);
    }

    #[test]
    fn a_fence_holds_until_it_is_deleted_and_the_cluster_is_then_no_longer_new() {
        let folder = temp_dir();
        mark_founded(folder.path()).expect("writable");
        let told = raise(folder.path(), "another cluster calls");
        assert_eq!(check(folder.path()).expect_err("fenced").to_string(), told);
        fs::remove_file(folder.path().join(FENCED)).expect("it exists");
        assert!(check(folder.path()).is_ok() && !is_new_founder(folder.path()));
    }
}
