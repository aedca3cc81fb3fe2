//! Backups. [`outboard_state::backup`] describes their format. [`Restore`] creates a new one-node
//! cluster from one, which other nodes join as usual.

mod restore;
#[cfg(test)]
mod tests;

pub use outboard_state::backup::{BackupError, BackupInfo, BackupReader, BackupSummary};
pub use restore::{Restore, RestoreError};
