//! `DIR/recover`, which exists from the order to recover a cluster until the node has carried it
//! out.

use super::folder::{FormError, wrote};
use crate::files;
use std::fs;
use std::path::Path;

const RECOVER: &str = "recover";

/// Whether the node is to recover its cluster before it starts.
pub fn is_recovery_due(dir: &Path) -> bool {
    dir.join(RECOVER).exists()
}

/// Records that durably.
pub fn set_recovery_due(dir: &Path, is_due: bool) -> Result<(), FormError> {
    let path = dir.join(RECOVER);
    let changed = if is_due { fs::write(&path, "") } else { fs::remove_file(&path) };
    changed.and_then(|()| files::sync_dir(dir)).map_err(wrote(&path))
}
