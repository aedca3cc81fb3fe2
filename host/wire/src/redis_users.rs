//! The users of the Redis listeners that the cluster stores.
//!
//! The replicated state keeps a *definition* for each name: a line of text that only listeners
//! interpret (`host/redis/src/access/definition.rs`). It has hashes, and never a password. A
//! listener changes a user by reading its definition and replacing it, if it is still the same.

use crate::gateway::ReplyTo;
use crate::limits::redis::{STORED_USER_BYTES_MAX, USERS_DELETED_MAX};
use crate::numbered;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The format level from which a cluster can store users.
pub const USERS_LEVEL: u8 = 6;

/// What a node without a Redis listener answers to an [`AclCommand`].
pub const NO_LISTENER: &str = "this node has no Redis listener";

/// All stored users.
#[derive(Clone, Eq, PartialEq, Default, Serialize, Deserialize)]
pub struct RedisUsers {
    /// A number that rises with each change. It is 0 if the cluster has never had a user.
    pub revision: u64,
    /// The definitions, by name.
    pub definitions: BTreeMap<String, String>,
}

/// A change of the stored users. Applying it twice has the effect of applying it once.
#[derive(Clone, Eq, PartialEq)]
pub enum UserChange {
    /// Creates or changes a user. If its definition is neither `before` nor `after`, the response is
    /// [`Response::WatchFailed`](crate::client::Response::WatchFailed).
    Set {
        /// The user's name.
        name: String,
        /// The definition that the sender has read.
        before: Option<String>,
        /// The new definition.
        after: String,
    },
    /// Deletes those of these users that exist.
    Delete {
        /// Their names.
        names: Vec<String>,
    },
}

numbered!(UserChange {
    0 => Set { name, before, after },
    1 => Delete { names },
});

impl UserChange {
    /// The names of the users that it concerns.
    pub fn names(&self) -> &[String] {
        match self {
            UserChange::Set { name, .. } => std::slice::from_ref(name),
            UserChange::Delete { names } => names,
        }
    }

    /// Whether it is small enough for an entry, and its users for their records.
    pub fn is_well_formed(&self) -> bool {
        let fits =
            |name: &str, definition: &str| !name.is_empty() && name.len() + definition.len() <= STORED_USER_BYTES_MAX;
        match self {
            UserChange::Set { name, before, after } => fits(name, after) && before.iter().all(|it| fits(name, it)),
            UserChange::Delete { names } => names.len() <= USERS_DELETED_MAX && names.iter().all(|it| fits(it, "")),
        }
    }
}

/// The words that follow `ACL` in a Redis command. They may contain passwords.
#[derive(Clone, Eq, PartialEq, Serialize, Deserialize)]
pub struct AclCommand(pub Vec<Bytes>);

/// An admin's command that a node passes to its Redis listener.
pub struct AclRequest {
    /// The command.
    pub command: AclCommand,
    /// Takes the reply in RESP3, or the failure.
    pub reply: ReplyTo,
}

impl fmt::Debug for RedisUsers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RedisUsers({} at revision {})", self.definitions.len(), self.revision)
    }
}

impl fmt::Debug for UserChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("UserChange").field(&self.names()).finish()
    }
}

impl fmt::Debug for AclCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AclCommand")
    }
}
