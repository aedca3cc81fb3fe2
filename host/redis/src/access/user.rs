//! One user: how it logs in, and what it may do.

use super::names::Names;
use super::passwords::{self, Password, PasswordId, Secret, random};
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
    /// Set if the cluster stores a user that a users file has too.
    pub(crate) link: Option<FileLink>,
    /// The rules in its line of a users file whose names only the engine can confirm.
    pub(crate) unverified: Vec<String>,
}

/// What the cluster knows about the line of a user in a users file.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct FileLink {
    /// Tells whether the line or ACL SETUSER has changed the rights.
    pub(super) rights_digest: u64,
    /// The passwords of the line that ACL SETUSER has removed.
    pub(super) removed: Vec<Password>,
    /// Whether the user is off only because its line was deleted.
    pub(super) is_unlisted: bool,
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
        User {
            name: name.to_owned(),
            is_on: false,
            needs_no_password: false,
            passwords: Vec::new(),
            rights: User::nothing(),
            epoch: 0,
            stored: None,
            link: None,
            unverified: Vec::new(),
        }
    }

    /// The rights of a user that may use no key, channel or command.
    pub(super) fn nothing() -> Limits {
        Limits::parse(["-@all"].into_iter(), Dialect::Redis)
    }

    /// The user of all clients until someone defines `default`, on a listener that requires no login.
    pub(crate) fn open_default() -> User {
        let rights = Limits::none(Dialect::Redis);
        User { is_on: true, needs_no_password: true, rights, ..User::new(DEFAULT) }
    }

    /// Returns a user that ACL SETUSER creates.
    pub(super) fn created(name: &str) -> User {
        User { epoch: u64::from_le_bytes(random()), ..User::new(name) }
    }

    pub(crate) fn id(&self) -> UserId {
        UserId(*blake3::hash(self.name.as_bytes()).as_bytes().first_chunk().expect("a hash has 32 bytes"))
    }

    pub(crate) fn is_of_file(&self) -> bool {
        self.stored.is_none() && !self.passwords.is_empty()
    }

    /// Returns whether a stored user comes from a users file. Before format level 9, only its
    /// hashes tell.
    pub(super) fn is_from_file(&self) -> bool {
        self.link.is_some() || self.passwords.iter().any(|password| !password.is_of_digest)
    }

    /// Returns the passwords of its line in a users file that do not count.
    pub(crate) fn removed_passwords(&self) -> &[Password] {
        self.link.as_ref().map_or(&[], |link| &link.removed)
    }

    /// Returns its passwords that fit a secret. A removed one stays removed if the file hashes it
    /// anew.
    pub(super) fn fitting(&self, secret: Secret<'_>) -> Vec<&Password> {
        let ids = passwords::fitting(&self.passwords, secret);
        let is_removed = || !passwords::fitting(self.removed_passwords(), secret).is_empty();
        self.passwords.iter().filter(|it| ids.contains(&it.id()) && (it.is_of_digest || !is_removed())).collect()
    }

    /// Returns a rule in its line of a users file that is meant to forbid something, and forbids
    /// nothing.
    pub(crate) fn unenforceable(&self, names: &Names) -> Option<&str> {
        self.unverified.iter().map(String::as_str).find(|rule| rule.strip_prefix('-').is_some_and(|it| !names.has(it)))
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
