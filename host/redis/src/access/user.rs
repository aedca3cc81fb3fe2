//! One user: how it logs in, and what it may do.

use super::passwords::{Password, PasswordId, random};
use super::rules::{MANAGING, grant};
use outboard_access::{Dialect, Limits};
use serde::{Deserialize, Serialize};

/// Maximum length of a name, in bytes.
const NAME_BYTES_MAX: usize = 128;
/// Name of the user for `AUTH password`, and for clients that do not log in.
pub(crate) const DEFAULT: &str = "default";

/// A user.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct User {
    pub(crate) name: String,
    /// Whether it can log in.
    pub(crate) is_on: bool,
    /// Whether any password is right.
    pub(crate) needs_no_password: bool,
    pub(crate) passwords: Vec<Password>,
    pub(crate) rights: Limits,
    /// See [`Account::epoch`](outboard_wire::redis_users::Account::epoch).
    pub(crate) epoch: u64,
    /// The definition that the cluster stores, if the user is from there.
    pub(crate) stored: Option<String>,
}

/// The role of a user in a users file.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Role {
    /// Run commands that change nothing.
    Reader,
    /// Run all commands.
    Writer,
}

/// Identifies a user by its name.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Serialize, Deserialize)]
pub(crate) struct UserId([u8; 16]);

impl Role {
    /// Returns the role with this name.
    pub fn named(name: &str) -> Option<Role> {
        match name {
            "reader" => Some(Role::Reader),
            "writer" => Some(Role::Writer),
            _ => None,
        }
    }
}

impl User {
    /// A user that is off, and has no passwords and rights.
    pub(crate) fn new(name: &str) -> User {
        let rights = Limits::parse(["-@all"].into_iter(), Dialect::Redis);
        User {
            name: name.to_owned(),
            is_on: false,
            needs_no_password: false,
            passwords: Vec::new(),
            rights,
            epoch: 0,
            stored: None,
        }
    }

    /// The user of all clients until someone defines `default`, on a listener that requires no login.
    pub(crate) fn open_default() -> User {
        let rights = Limits::none(Dialect::Redis);
        User { is_on: true, needs_no_password: true, rights, ..User::new(DEFAULT) }
    }

    /// Returns the user that ACL SETUSER changes if there is none with this name.
    pub(crate) fn created(name: &str) -> User {
        if name == DEFAULT {
            User::open_default()
        } else {
            User { epoch: u64::from_le_bytes(random()), ..User::new(name) }
        }
    }

    pub(crate) fn id(&self) -> UserId {
        UserId(*blake3::hash(self.name.as_bytes()).as_bytes().first_chunk().expect("a hash has 32 bytes"))
    }

    pub(crate) fn is_of_file(&self) -> bool {
        self.stored.is_none() && !self.passwords.is_empty()
    }

    pub(crate) fn has_password(&self, id: PasswordId) -> bool {
        self.passwords.iter().any(|password| password.id() == id)
    }

    /// Returns whether ACL shows it other users.
    pub(crate) fn sees_others(&self) -> bool {
        self.rights.keys.is_none() || MANAGING.iter().any(|name| grant(&self.rights.rules, name))
    }
}

pub(crate) fn check_name(name: &str) -> Result<(), String> {
    let printable = name.bytes().all(|byte| byte.is_ascii_graphic());
    if name.is_empty() || name.len() > NAME_BYTES_MAX || !printable || name.starts_with(['#', '$']) {
        return Err(format!(
            "a name must have 1 to {NAME_BYTES_MAX} printable ASCII characters, no spaces, and not start with # or $"
        ));
    }
    Ok(())
}
