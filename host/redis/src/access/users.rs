//! The users file: names, argon2id hashes, roles, key patterns and rules.
//!
//! ```text
//! # name   hashes in PHC format, as from `argon2`   role, or writer   patterns and rules
//! default  $argon2id$v=19$m=19456,t=2,p=1$…$…
//! ana      $argon2id$v=19$m=19456,t=2,p=1$…$…       reader
//! app      $argon2id$v=19$m=19456,t=2,p=1$…$…                         ~app:* %R~shared &news
//! shop     $argon2id$v=19$m=19456,t=2,p=1$…$…                         +order +get
//! ```
//!
//! A user with several passwords has several hashes in its line, or several lines with the same
//! rights. Errors, `Debug` output and log lines never contain a hash or a password.

use super::passwords::{Password, hash_text};
use super::patterns::{parse_channels, parse_keys};
use super::rules::{FileRules, parse_rules};
use super::user::{DEFAULT, Role, User, check_name};
use outboard_access::{Access, Dialect, Limits, Rules};
use outboard_wire::limits::redis::{USER_PASSWORDS_MAX, USERS_MAX};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The users of a file. Cheap to clone.
#[derive(Clone)]
pub struct Users {
    pub(super) known: Arc<BTreeMap<String, Arc<User>>>,
    source: Source,
}

/// Where users come from.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Source {
    Nowhere,
    PasswordFile,
    UsersFile,
}

/// Why a users file is invalid.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum UsersError {
    /// A line of the file is invalid.
    #[error("line {line} of the users file: {what}")]
    Line {
        /// Number of the line, starting at 1.
        line: usize,
        /// What is wrong.
        what: String,
    },
    /// The file has no users, and so would protect nothing.
    #[error("the users file contains no users")]
    Empty,
}

impl Users {
    /// No users file.
    pub fn no_login() -> Users {
        Users { known: Arc::default(), source: Source::Nowhere }
    }

    /// A users file whose last user was deleted.
    pub fn nobody() -> Users {
        Users { known: Arc::default(), source: Source::UsersFile }
    }

    /// Marks these users as those of a node that has only a password file.
    #[must_use]
    pub fn of_password_file(self) -> Users {
        Users { source: Source::PasswordFile, ..self }
    }

    /// Parses the text of a users file.
    pub fn parse(text: &str) -> Result<Users, UsersError> {
        let mut known = BTreeMap::<String, Arc<User>>::new();
        for (place, line) in text.lines().enumerate() {
            let wrong = |what: String| UsersError::Line { line: place + 1, what };
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let mut user = user(line).map_err(wrong)?;
            let name = user.name.clone();
            if let Some(earlier) = known.get(&name) {
                if earlier.rights != user.rights || user.passwords.iter().any(|it| earlier.passwords.contains(it)) {
                    return Err(wrong(format!(
                        "{name} appears twice; a second line must have another password and the same rights"
                    )));
                }
                user.passwords.extend_from_slice(&earlier.passwords);
            }
            if user.passwords.len() > USER_PASSWORDS_MAX {
                return Err(wrong(format!("{name} has more than {USER_PASSWORDS_MAX} passwords")));
            }
            known.insert(name, Arc::new(user));
            if known.len() > USERS_MAX {
                return Err(wrong(format!("more than {USERS_MAX} users")));
            }
        }
        if known.is_empty() { Err(UsersError::Empty) } else { Ok(Users { known: Arc::new(known), ..Users::nobody() }) }
    }

    /// Returns whether there is no users file.
    pub fn is_empty(&self) -> bool {
        self.source == Source::Nowhere
    }

    /// Returns whether the lack of a line means that there is no such user.
    pub(super) fn would_have(&self, name: &str) -> bool {
        self.source == Source::UsersFile || self.source == Source::PasswordFile && name == DEFAULT
    }

    /// Returns the names of the users whose lines differ from those in another file.
    pub(crate) fn differences<'a>(&'a self, other: &'a Users) -> impl Iterator<Item = &'a String> {
        self.known.keys().chain(other.known.keys()).filter(|name| self.known.get(*name) != other.known.get(*name))
    }

    pub(crate) fn len(&self) -> usize {
        self.known.len()
    }
}

impl fmt::Debug for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Users({})", self.known.len())
    }
}

/// Returns a writer's line for a users file. The salt must be 8 to 64 random bytes; 16 are usual.
pub fn user_line(name: &str, password: &[u8], salt: &[u8]) -> Result<String, UsersError> {
    let wrong = |what: String| UsersError::Line { line: 1, what };
    check_name(name).map_err(wrong)?;
    let hash = hash_text(password, salt).map_err(|error| wrong(format!("cannot hash the password: {error}")))?;
    Ok(format!("{name} {hash}"))
}

/// Parses one line. The errors never contain any part of a hash.
fn user(line: &str) -> Result<User, String> {
    let mut words = line.split_whitespace().peekable();
    let (name, first) = (words.next(), words.next());
    let further: Vec<&str> = std::iter::from_fn(|| words.next_if(|word| word.starts_with('$'))).collect();
    let role =
        words.next_if(|word| !word.starts_with(['~', '%', '&', '+', '-'])).map_or(Some(Role::Writer), Role::named);
    let channels: Vec<&str> = words.clone().filter_map(|word| word.strip_prefix('&')).collect();
    let words = words.filter(|word| !word.starts_with('&'));
    let (rules, patterns): (Vec<&str>, Vec<&str>) = words.partition(|word| word.starts_with(['+', '-']));
    let patterns = patterns.iter().all(|word| Access::of_rule(word).is_some()).then_some(patterns);
    let (Some(name), Some(first), Some(role), Some(patterns)) = (name, first, role, patterns) else {
        return Err(
            "expected a name and an argon2id hash, then reader, writer or nothing, then any key patterns such \
                    as ~app:*, channels such as &news and commands such as +get"
                .to_owned(),
        );
    };
    let keys = parse_keys(&patterns).map_err(|error| error.to_string())?;
    let channels = parse_channels(&channels).map_err(|error| error.to_string())?;
    let FileRules { rules, unverified, .. } = parse_rules(&rules).map_err(|error| error.to_string())?;
    let rules = rules.unwrap_or_else(|| Rules::all(true, Dialect::Classes));
    check_name(name)?;
    let password = |hash| Password::parse(hash, false).map_err(|why| format!("the hash of {name} {why}"));
    let passwords = [first].into_iter().chain(further).map(password).collect::<Result<_, _>>()?;
    let rights = Limits { is_reader: role == Role::Reader, keys, channels, rules };
    Ok(User { is_on: true, passwords, rights, unverified, ..User::new(name) })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use argon2::password_hash::phc::PasswordHash;
    use argon2::{Algorithm, Argon2, Params, PasswordHasher, Version};

    /// The cheapest possible parameters of a hash.
    const HASH: &str = "$argon2id$v=19$m=8,t=1,p=1$";

    pub(crate) fn hash(password: &str) -> String {
        let params = Params::new(8, 1, 1, None).expect("within the bounds");
        let hasher = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
        let hash: PasswordHash = hasher.hash_password_with_salt(password.as_bytes(), b"saltsalt").expect("hashes");
        hash.to_string()
    }

    pub(crate) fn line(name: &str, password: &str) -> String {
        format!("{name} {}", hash(password))
    }

    #[test]
    fn a_line_needs_a_valid_name_and_salt() {
        assert!(user_line("a b", b"secret", &[7; 16]).is_err());
        assert!(user_line("ana", b"secret", &[7; 2]).is_err());
    }

    #[test]
    fn wrong_lines_are_named_by_their_number_and_never_shown() {
        let good = line("ana", "x");
        let salted = format!("{HASH}c2FsdHNhbHQ$L1jZpHRYzBAEr16xHrUFRY0ZYxPbUMBKvHPHKXAIxjQ");
        for (text, number, word) in [
            (format!("{good}\nbob"), 2, "expected a name and"),
            (format!("{good}\n\n# x\nbob plaintext"), 4, "not an argon2id hash"),
            (format!("{good}\nbob x y"), 2, "expected a name and"),
            (format!("{good} admin"), 1, "reader, writer or nothing"),
            (format!("{good} reader x"), 1, "reader, writer or nothing"),
            (format!("{good} app:*"), 1, "such as ~app:*"),
            (format!("{good} ~app:* reader"), 1, "such as ~app:*"),
            (format!("{good} ~"), 1, "or channels has 1 to"),
            (format!("{good} &"), 1, "or channels has 1 to"),
            (format!("{good} +get set"), 1, "such as +get"),
            (format!("{good} ~a* +@plaintext"), 1, "the categories of commands are"),
            (format!("{good}\n{good}"), 2, "ana appears twice"),
            (format!("{good}\n{} reader", line("ana", "y")), 2, "the same rights"),
            (format!("{good} $plaintext"), 1, "not an argon2id hash"),
            ((0..9).map(|it| line("ana", &it.to_string()) + "\n").collect(), 9, "more than 8 passwords"),
            (format!("bob {}", salted.replace("argon2id", "argon2i")), 1, "not an argon2id hash"),
            (format!("bob {}", salted.replace("v=19", "v=16")), 1, "not an argon2id hash"),
            (format!("bob {}", salted.replace("m=8", "m=9999999")), 1, "too expensive"),
            (format!("bob {}", salted.replace("t=1", "t=99")), 1, "too expensive"),
            ("bob $argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHQ".to_owned(), 1, "not an argon2id hash"),
            (format!("b\u{f6}b {salted}"), 1, "printable ASCII"),
            (format!("{} {salted}", "b".repeat(129)), 1, "printable ASCII"),
        ] {
            let error = Users::parse(&text).expect_err(&text);
            let UsersError::Line { line, what } = &error else { panic!("{error}") };
            assert_eq!(*line, number, "{error}");
            assert!(what.contains(word), "{error}");
            assert!(!error.to_string().contains("c2FsdHNhbHQ") && !error.to_string().contains("plaintext"), "{error}");
        }
        assert_eq!(Users::parse("# nobody\n").expect_err("nobody"), UsersError::Empty);
    }

    #[test]
    fn nothing_of_a_hash_is_in_debug() {
        let users = Users::parse(&line("ana", "secret")).expect("well-formed");
        assert_eq!(format!("{users:?}"), "Users(1)");
    }
}
