//! The users of the Redis listeners that the cluster stores.
//!
//! The replicated state keeps a *definition* for each name: words with a space between them. It has
//! hashes, and never a password. A listener changes a user by reading its definition and replacing
//! it, if it is still the same. Applying an entry does not interpret the words.
//!
//! | word | meaning |
//! | --- | --- |
//! | `on`, `nopass` | as in Redis |
//! | `#HASH`, `=HASH` | the hash of a password's digest, or of the password itself |
//! | `epoch:NUMBER` | [`Account::epoch`], unless it is 0 |
//! | `~*`, `&*` | all keys, all channels |
//! | `~PATTERN`, `&PATTERN` | a pattern of keys or channels |
//! | `%R~PATTERN`, `%W~PATTERN` | from format level 7: keys that may only be read, or only be written |
//! | `+RULE`, `-RULE` | the rules for commands, the first of which is about `@all` |
//! | `reader`, `key-channels`, `classes` | the role, channels and categories of a user from a users file |
//! | `file:NUMBER` | from format level 9: the user follows a line of a users file, whose rights had this digest |
//! | `!HASH`, `unlisted` | from format level 9: a password of that line that does not count; the line was deleted |
//!
//! A new word, or a new meaning, needs a new format level.

use crate::audit::Actor;
use crate::gateway::ReplyTo;
use crate::limits::redis::{STORED_USER_BYTES_MAX, USERS_DELETED_MAX};
use crate::numbered;
use bytes::Bytes;
use outboard_access::{Channels, Dialect, Limits};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

crate::deprecated::level!(USERS_LEVEL = StoredUsers);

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

/// What a definition says, except for the passwords.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Account {
    /// Whether the user can log in.
    pub is_on: bool,
    /// Whether any password is right.
    pub needs_no_password: bool,
    /// A random number that ACL SETUSER chooses when it creates the user or leaves it off. By this, a
    /// node that skips changes still knows which logins have ended. It is 0 until then.
    pub epoch: u64,
    /// What the user may do.
    pub limits: Limits,
}

impl Account {
    /// Reads a definition. It skips the words that it does not know.
    pub fn of(definition: &str) -> Account {
        let words = || definition.split(' ');
        let has = |flag| words().any(|word| word == flag);
        let mut limits = Limits::parse(words(), if has("classes") { Dialect::Classes } else { Dialect::Redis });
        limits.is_reader = has("reader");
        if has("key-channels") {
            limits.channels = Channels::OfKeys;
        }
        let epoch = words().find_map(|word| word.strip_prefix("epoch:")?.parse().ok()).unwrap_or(0);
        Account { is_on: has("on"), needs_no_password: has("nopass"), epoch, limits }
    }

    /// Returns the definition of the user with these words for its passwords.
    pub fn definition(&self, passwords: impl Iterator<Item = String>) -> String {
        let (limits, has_key_channels) = (&self.limits, self.limits.channels == Channels::OfKeys);
        let flags = [
            (self.is_on, "on"),
            (self.needs_no_password, "nopass"),
            (limits.is_reader, "reader"),
            (has_key_channels, "key-channels"),
            (limits.rules.dialect() == Dialect::Classes, "classes"),
        ];
        let channels = if has_key_channels { Vec::new() } else { limits.channel_words() };
        let (all, patterns): (Vec<_>, Vec<_>) =
            limits.key_words().into_iter().chain(channels).partition(|word| matches!(&word[..], "~*" | "&*"));
        let flags = flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, word)| word.to_owned());
        let epoch = (self.epoch != 0).then(|| format!("epoch:{}", self.epoch));
        let words = flags.chain(all).chain(epoch).chain(passwords).chain(patterns).chain([limits.rules.to_string()]);
        words.collect::<Vec<_>>().join(" ")
    }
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
    /// The admin.
    pub actor: Actor,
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
