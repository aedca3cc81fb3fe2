//! Backups. [`outboard_state::backup`] describes their format. [`Restore`] creates a new one-node
//! cluster from one, or from a moment of an [`archive`]. Other nodes join it as usual. A [`keeper`]
//! keeps an archive up to date.

pub mod age;
pub mod archive;
pub mod keeper;
mod restore;
pub(crate) mod saving;
#[cfg(test)]
mod tests;

pub use outboard_state::backup::{BackupError, BackupInfo, BackupReader, BackupSummary};
pub use restore::{Restore, RestoreError, has_begun_restore};

use outboard_identity::ClusterId;
use outboard_state::control::{ActiveEngine, AppliedState, Control};
use outboard_wire::access::Role;
use outboard_wire::bulk::LogPoint;

/// Describes a complete backup of this state, without its clients and users. `None` if it has no engine yet.
pub(crate) fn describe(cluster: ClusterId, state: &AppliedState) -> Option<BackupInfo> {
    let ActiveEngine { engine, layouts, .. } = state.active.clone()?;
    Some(BackupInfo {
        cluster: cluster.to_string(),
        index: state.position.index.0,
        time_ms: state.time_ms,
        behind_ms: state.behind_ms,
        format_level: state.format_level,
        engine,
        layouts,
        clients: Vec::new(),
        is_complete: true,
        redis_users: Default::default(),
    })
}

/// Adds the clients and the Redis users to a description. Its format cannot name the role `backup`.
pub(crate) fn add_access(info: &mut BackupInfo, control: &Control) {
    info.clients = listed_clients(control);
    info.redis_users.clone_from(&control.redis_users.definitions);
}

fn listed_clients(control: &Control) -> Vec<(String, Role)> {
    let access = &control.access_state;
    let clients = access.lists(0).clients.into_iter().map(|client| (client.name, client.role));
    let is_listed = |(name, role): &(String, Role)| name != "admin" && access.role_of(name) == Some((*role).into());
    clients.filter(is_listed).collect()
}

/// The moment of this state.
pub(crate) fn log_point(state: &AppliedState) -> LogPoint {
    LogPoint { index: state.position.index.0, term: state.position.term.0, time_ms: state.time_ms }
}
