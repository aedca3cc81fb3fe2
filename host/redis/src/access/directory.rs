//! All users of a listener: those that the cluster stores, and those of its users file. If both have
//! a name, the cluster's user [follows](super::file_link) the line.
//!
//! Only on an *open* listener can a user do without a password, and `default` exists there even if
//! nobody has defined it.

use super::passwords::{self, PasswordId, Secret};
use super::user::{DEFAULT, User};
use super::users::Users;
use super::{definition, file_link};
use outboard_wire::redis_users::RedisUsers;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The users at one moment.
#[derive(Clone)]
pub(crate) struct Directory {
    file: Users,
    stored: BTreeMap<String, Arc<User>>,
    /// The stored users that the file changes; `None` for one whose line is gone.
    followed: BTreeMap<String, Option<Arc<User>>>,
    /// The revision of the stored users; `None` until the node has read them.
    pub(crate) revision: Option<u64>,
    /// `default` until it is defined, if the listener is open.
    open_default: Option<Arc<User>>,
    /// The user whose hashes take longest to check. They are checked for an unknown name, so that the
    /// time does not reveal whether a name exists.
    dearest: Option<Arc<User>>,
}

/// How a client has shown that it is a user.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) enum Proof {
    /// It has not logged in, and `default` needs no password.
    #[default]
    None,
    /// It has logged in as a user that needs no password.
    Any,
    Password(PasswordId),
    /// Its certificate has the name of the user.
    Certificate,
}

impl Proof {
    /// Returns whether the client has shown that it has a password or a private key.
    pub(crate) fn is_secret(self) -> bool {
        matches!(self, Proof::Password(_) | Proof::Certificate)
    }
}

impl Directory {
    pub(crate) fn new(file: Users, is_open: bool) -> Directory {
        let open_default = is_open.then(|| Arc::new(User::open_default()));
        let (stored, followed) = (BTreeMap::new(), BTreeMap::new());
        Directory { file, stored, followed, revision: None, open_default, dearest: None }.combined()
    }

    pub(super) fn with_file(&self, file: Users) -> Directory {
        Directory { file, ..self.clone() }.combined()
    }

    pub(super) fn with_stored(&self, users: &RedisUsers) -> Directory {
        let user = |(name, text): (&String, &String)| {
            let unchanged = self.stored.get(name).filter(|user| user.stored.as_ref() == Some(text));
            (name.clone(), unchanged.map_or_else(|| Arc::new(definition::read(name, text)), Arc::clone))
        };
        let (file, followed, open_default) = (self.file.clone(), self.followed.clone(), self.open_default.clone());
        let stored = users.definitions.iter().map(user).collect();
        Directory { file, stored, followed, revision: Some(users.revision), open_default, dearest: None }.combined()
    }

    /// Works out what follows from the stored users and the file.
    fn combined(mut self) -> Directory {
        let earlier = std::mem::take(&mut self.followed);
        for (name, stored) in &self.stored {
            if let Some(line) = self.file.known.get(name) {
                // Connections notice a change by the address of their user.
                let user = file_link::follow(stored, line);
                let unchanged = earlier.get(name).cloned().flatten().filter(|earlier| **earlier == user);
                self.followed.insert(name.clone(), Some(unchanged.unwrap_or_else(|| Arc::new(user))));
            } else if stored.is_from_file() && self.file.would_have(name) {
                self.followed.insert(name.clone(), None);
            }
        }
        let all = self.stored.values().chain(self.file.known.values()).chain(self.followed.values().flatten());
        Directory { dearest: all.max_by_key(|user| passwords::cost(&user.passwords)).cloned(), ..self }
    }

    pub(crate) fn get(&self, name: &[u8]) -> Option<&Arc<User>> {
        let name = str::from_utf8(name).ok()?;
        if let Some(user) = self.followed.get(name) {
            return user.as_ref();
        }
        let open_default = || self.open_default.as_ref().filter(|_| name == DEFAULT);
        self.stored.get(name).or_else(|| self.file.known.get(name)).or_else(open_default)
    }

    /// Returns the user that ACL SETUSER changes.
    pub(crate) fn before_change(&self, name: &str) -> User {
        match (self.get(name.as_bytes()), self.stored.get(name)) {
            (Some(line), None) if line.is_of_file() => User { link: Some(file_link::begin(line)), ..User::clone(line) },
            (Some(user), _) => User::clone(user),
            (None, None) if name == DEFAULT => User::open_default(),
            (None, revoked) => User { stored: revoked.and_then(|user| user.stored.clone()), ..User::created(name) },
        }
    }

    /// Returns what the cluster has to store after the line of a user has changed.
    pub(crate) fn after_reload(&self, name: &str) -> Option<User> {
        Some(match self.followed.get(name)? {
            Some(user) => file_link::relist(User::clone(user)),
            None => file_link::unlist(self.stored.get(name)?),
        })
    }

    /// Returns the names of the stored users that have a line, and do not say so yet.
    pub(crate) fn unlinked(&self) -> impl Iterator<Item = &str> {
        let is_unlinked = |name: &&String| self.is_in_file(name) && self.stored[*name].link.is_none();
        self.followed.keys().filter(is_unlinked).map(String::as_str)
    }

    pub(crate) fn file(&self) -> &Users {
        &self.file
    }

    /// Returns the names of the users whose lines differ in another file.
    pub(super) fn changed_by<'a>(&'a self, file: &'a Users) -> impl Iterator<Item = &'a String> {
        self.file.differences(file)
    }

    /// Returns whether the cluster or the file has a user, even if the file has revoked it.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.stored.contains_key(name) || self.is_in_file(name)
    }

    /// Returns all users, sorted by name.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<User>> {
        let defined = self.stored.keys().chain(self.file.known.keys()).map(String::as_str);
        defined.chain([DEFAULT]).collect::<BTreeSet<_>>().into_iter().filter_map(|name| self.get(name.as_bytes()))
    }

    pub(crate) fn is_in_file(&self, name: &str) -> bool {
        self.file.known.contains_key(name)
    }

    /// Returns whether `default` lacks the password that a client would need to log in as it.
    pub(crate) fn lacks_default_password(&self) -> bool {
        self.get(DEFAULT.as_bytes()).is_none_or(|user| user.is_on && user.passwords.is_empty())
    }

    /// Returns the user of clients that do not log in, if they have one.
    pub(crate) fn anonymous(&self) -> Option<&Arc<User>> {
        self.admit(DEFAULT.as_bytes(), Proof::None)
    }

    /// Returns the user, if this proof lets a client log in as it.
    pub(crate) fn admit(&self, name: &[u8], proof: Proof) -> Option<&Arc<User>> {
        self.get(name).filter(|user| user.is_on).filter(|user| match proof {
            Proof::None | Proof::Any => user.needs_no_password && self.open_default.is_some(),
            Proof::Password(id) => user.has_password(id),
            Proof::Certificate => true,
        })
    }

    /// Checks a password. Takes tens of milliseconds of CPU time.
    pub(super) fn verify(&self, name: &[u8], password: &[u8]) -> Option<Proof> {
        let user = self.get(name).filter(|user| !user.passwords.is_empty()).or(self.dearest.as_ref())?;
        let fitting = user.fitting(Secret::Whole(password));
        let is_meant = user.name.as_bytes() == name && user.is_on;
        fitting.first().filter(|_| is_meant).map(|password| Proof::Password(password.id()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::users::tests::{hash, line};
    use crate::access::users::user_line;

    #[test]
    fn a_user_logs_in_with_each_of_its_passwords_and_no_other() {
        let (default, ana) = (line("default", "secret"), line("ana", "p w"));
        let text = format!("# comment\n\n{default}\r\n\t{ana} {}\n{}", hash("second"), line("ana", "third"));
        let users = Directory::new(Users::parse(&text).expect("well-formed"), false);
        let is_right = |name: &str, password: &str| users.verify(name.as_bytes(), password.as_bytes()).is_some();
        assert!(is_right("default", "secret") && ["p w", "second", "third"].iter().all(|it| is_right("ana", it)));
        for (name, password) in [("default", "p w"), ("ana", "secret"), ("bob", "secret"), ("ANA", "p w"), ("ana", "")]
        {
            assert!(!is_right(name, password), "{name} {password}");
        }
        assert_eq!(users.verify(b"\xff", b"secret"), None);
        assert_eq!(Directory::new(Users::no_login(), true).verify(b"default", b""), None);
    }

    #[test]
    fn an_unknown_name_costs_as_much_as_the_dearest_known_one() {
        let dear = user_line("bob", b"x", &[7; 16]).expect("a salt of 16 bytes");
        assert!(dear.starts_with("bob $argon2id$v=19$m=19456,t=2,p=1$"), "{dear}");
        let users = Directory::new(Users::parse(&format!("{}\n{dear}", line("ana", "x"))).expect("well-formed"), false);
        assert_eq!(users.dearest.as_ref().map(|user| passwords::cost(&user.passwords)), Some(19_456 * 2));
        assert_eq!([b"bob", b"eve"].map(|name| users.verify(name, b"x").is_some()), [true, false]);
    }

    #[test]
    fn only_an_open_listener_has_users_without_a_password() {
        let definitions = ["default", "ana"].map(|name| (name.to_owned(), "on nopass ~* +@all".to_owned())).into();
        let stored = RedisUsers { revision: 1, definitions };
        for is_open in [true, false] {
            let users = Directory::new(Users::no_login(), is_open).with_stored(&stored);
            assert_eq!([users.anonymous().is_some(), users.admit(b"ana", Proof::None).is_some()], [is_open; 2]);
        }
    }
}
