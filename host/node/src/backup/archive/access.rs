//! Reads who had access at the end of an archive, so that a restore to an earlier moment can leave
//! out what was revoked since. It needs only the control state of the newest base, and the log
//! after it.

use super::name::BaseName;
use super::reader::Archive;
use super::{ArchiveError, Flaw, flaw_of};
use crate::backup::listed_clients;
use outboard_raft::Payload;
use outboard_state::control::{AppliedState, Control, redis_users};
use outboard_store::{MemoryStore, Store, StoreError, Transaction};
use outboard_wire::FORMAT_LEVEL;
use outboard_wire::access::{AccessCommand, Role};
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::redis_users::{RedisUsers, UserChange};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Who had access at the newest moment that can be read.
#[derive(Default)]
pub struct NewestAccess {
    /// The index of that moment.
    pub index: u64,
    /// The number of voters.
    pub voters: usize,
    /// The Redis users.
    pub redis_users: Arc<RedisUsers>,
    /// The clients of the base that were not revoked, with their roles.
    clients: BTreeMap<String, Role>,
    /// The later roles of clients; `None` for one that was revoked, or has only the role `backup`.
    changed_clients: BTreeMap<String, Option<Role>>,
    /// The index of the base.
    base_index: u64,
    /// The parts of the log after the base that cannot be read, and may have further revocations.
    pub flaws: Vec<Flaw>,
}

impl NewestAccess {
    /// Takes the clients that were revoked out of those at an earlier index, and gives the others
    /// their newest roles.
    pub fn update_clients(&self, clients: &mut Vec<(String, Role)>, index: u64) {
        clients.retain_mut(|(name, role)| {
            let in_base = if index < self.base_index { self.clients.get(name).copied() } else { Some(*role) };
            let newest = self.changed_clients.get(name).copied().unwrap_or(in_base);
            newest.inspect(|newest| *role = *newest).is_some()
        });
    }

    fn apply(&mut self, payload: &[u8]) -> Result<(), String> {
        if TimestampedCommand::level_of(payload) > FORMAT_LEVEL {
            return Err("a later release has written it".to_owned());
        }
        let command = TimestampedCommand::decode(payload).map_err(|error| error.to_string())?.command;
        if let Command::RedisUsers(change) = command {
            self.change_user(*change).map_err(|error| error.to_string())?;
        } else if let Command::Access(AccessCommand::ClientRole { name, role }) = command {
            // Nothing changes the role of a revoked client.
            self.changed_clients.entry(name).and_modify(|it| *it = it.and(Some(role))).or_insert(Some(role));
        } else if let Command::Access(AccessCommand::ClientRevoke { name } | AccessCommand::BackupRole { name }) =
            command
        {
            self.changed_clients.insert(name, None);
        }
        Ok(())
    }

    fn change_user(&mut self, mut change: UserChange) -> Result<(), StoreError> {
        // Behind a flaw, the user that a change expects may be among the lost entries.
        if let UserChange::Set { name, before, .. } = &mut change
            && !self.flaws.is_empty()
        {
            *before = self.redis_users.definitions.get(name).cloned();
        }
        let mut unused = Transaction::new(MemoryStore::default().view());
        redis_users::change(&mut self.redis_users, &change, &mut unused).map(drop)
    }
}

impl Archive {
    /// Reads the Redis users and the clients at the end of the archive.
    pub fn newest_access(&self, is_stopped: &AtomicBool) -> Result<NewestAccess, ArchiveError> {
        let mut access = self.access_of_newest_base()?;
        for piece in self.log_after(access.base_index) {
            if is_stopped.load(Ordering::Relaxed) {
                return Err(ArchiveError::Interrupted);
            }
            let entries = match flaw_of(piece)? {
                Ok(piece) => piece.entries,
                Err(flaw) => {
                    access.flaws.push(flaw);
                    continue;
                }
            };
            for logged in entries {
                access.index = logged.point().index;
                if let Payload::Membership(membership) = &logged.entry.payload {
                    access.voters = membership.voters.len();
                }
                if let Some(Err(why)) = logged.command().map(|payload| access.apply(payload)) {
                    return Err(ArchiveError::Entry { index: access.index, why });
                }
            }
        }
        Ok(access)
    }

    /// An older base and the log after it stand in for a damaged base.
    fn access_of_newest_base(&self) -> Result<NewestAccess, ArchiveError> {
        let mut error = ArchiveError::TooEarly;
        for name in self.catalog.bases.iter().rev() {
            match flaw_of(self.access_of_base(*name))? {
                Ok(access) => return Ok(access),
                Err(flaw) => error = flaw.into(),
            }
        }
        Err(error)
    }

    fn access_of_base(&self, name: BaseName) -> Result<NewestAccess, ArchiveError> {
        let (file, mut base) = self.catalog.base(name)?.unpack(&self.identities)?;
        while base.engine().map_err(|error| file.unreadable(error))?.is_some() {}
        let (index, founders) = (base.header.at.index, base.header.founders());

        // The control state precedes the data.
        let mut records = base.records().take_while(|it| !matches!(it, Ok((table, ..)) if table.generation() > 0));
        let mut load = || {
            let store = MemoryStore::default();
            store.install(index, &mut records)?;
            let state = AppliedState::load(&*store.view())?;
            state.map(|state| Control::load(&*store.view(), &state, &founders)).transpose()
        };
        let control = load().map_err(|error| file.damaged(error.to_string()))?;
        let control = control.ok_or_else(|| file.damaged("it has no applied state"))?;

        let clients = listed_clients(&control).into_iter().collect();
        Ok(NewestAccess {
            index,
            base_index: index,
            voters: control.voters.len(),
            clients,
            redis_users: control.redis_users,
            ..NewestAccess::default()
        })
    }
}
