//! Keeps a restore to an earlier moment from bringing back what the archive knows to be revoked.

use crate::hint::{hint, warn};
use outboard_node::backup::BackupInfo;
use outboard_node::backup::archive::{Archive, ArchiveError, NewestAccess};
use outboard_redis::{LaterChange, keep_revocations};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

/// Maximum number of users that a line on stderr names.
const NAMES_SHOWN_MAX: usize = 20;

/// The newest users and clients of an archive, and what they have changed in a restore. The default
/// changes nothing.
#[derive(Default)]
pub(super) struct Revocations {
    newest: Option<NewestAccess>,
    changes: BTreeMap<String, LaterChange>,
}

impl Revocations {
    pub(super) fn read(archive: &Archive, is_stopped: &AtomicBool) -> Result<Revocations, ArchiveError> {
        Ok(Revocations { newest: Some(archive.newest_access(is_stopped)?), changes: BTreeMap::new() })
    }

    /// Applies them to the restored moment.
    pub(super) fn apply(&mut self, info: &mut BackupInfo) {
        if let Some(newest) = self.newest.as_ref().filter(|newest| newest.index > info.index) {
            self.changes = keep_revocations(&mut info.redis_users, &newest.redis_users.definitions);
            newest.update_clients(&mut info.clients, info.index);
        }
    }

    /// Tells the operator which users differ from the restored moment, or from the old cluster.
    pub(super) fn tell(&self) {
        for (kind, text) in [
            (LaterChange::Deleted, "these Redis users were deleted after the restored moment, and stay deleted"),
            (
                LaterChange::Restricted,
                "these Redis users stay without the logins, passwords and rights that they lost later",
            ),
            (LaterChange::Undone, "these Redis users were created or given more later; repeat that if you want it"),
        ] {
            let names: Vec<_> = self.changes.iter().filter(|it| *it.1 == kind).map(|it| it.0.as_str()).collect();
            let (shown, others) = names.split_at(names.len().min(NAMES_SHOWN_MAX));
            let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
            if !shown.is_empty() {
                hint!("{text}: {}{more}", shown.join(", "));
            }
        }

        if let Some(flaw) = self.newest.iter().flat_map(|newest| &newest.flaws).next() {
            warn(&[format!("the archive may lack later revocations, so check outboard redis acl list: {flaw}")]);
        }
    }
}
