//! The users file: names, argon2id hashes, roles, key patterns and rules, one user per line.
//!
//! ```text
//! # name   hash in PHC format, as from `argon2`   role, or writer   patterns and rules
//! default  $argon2id$v=19$m=19456,t=2,p=1$…$…
//! ana      $argon2id$v=19$m=19456,t=2,p=1$…$…     reader
//! app      $argon2id$v=19$m=19456,t=2,p=1$…$…                       ~app:* ~shared
//! shop     $argon2id$v=19$m=19456,t=2,p=1$…$…                       +order +get
//! ```
//!
//! `AUTH password` without a name logs in as `default`. A check costs as much CPU time and memory
//! as the hash demands, so it must not run on the event loop of the node. An unknown name costs as
//! much as the most expensive known one, so that the time does not reveal whether a name exists.
//! Errors, `Debug` output and log lines never contain a hash or a password.

use super::patterns::Patterns;
use super::rules::Rules;
use argon2::password_hash::PasswordVerifier;
use argon2::password_hash::phc::PasswordHash;
use argon2::{Algorithm, Argon2, Params, PasswordHasher, Version};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Maximum number of users in one file.
const USERS_MAX: usize = 10_000;
/// Maximum length of a name, in bytes.
const NAME_BYTES_MAX: usize = 128;
/// Maximum memory cost of a hash, in KiB.
const MEMORY_KIB_MAX: u32 = 256 << 10;
/// Maximum number of passes of a hash.
const PASSES_MAX: u32 = 32;
/// Maximum number of lanes of a hash.
const LANES_MAX: u32 = 16;
/// Name of the user for `AUTH password`.
pub(crate) const DEFAULT: &str = "default";

/// The users that can log in. Cheap to clone.
#[derive(Clone)]
pub struct Users {
    known: Arc<BTreeMap<String, User>>,
    /// The hash that is checked for an unknown name. It belongs to no user.
    decoy: Option<Arc<PasswordHash>>,
}

/// What a user may do.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Role {
    /// Run commands that change nothing.
    Reader,
    /// Run all commands.
    Writer,
}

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

struct User {
    hash: PasswordHash,
    revision: Revision,
    patterns: Option<Patterns>,
    rules: Option<Rules>,
}

/// Identifies a user with its hash, role, patterns and rules, and so changes when one of them does.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) struct Revision {
    digest: [u8; 16],
    pub(crate) role: Role,
}

impl fmt::Debug for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Revision")
    }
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
    /// No users: clients need no login.
    pub fn no_login() -> Users {
        Users { known: Arc::default(), decoy: None }
    }

    /// Parses the text of a users file.
    pub fn parse(text: &str) -> Result<Users, UsersError> {
        let mut known = BTreeMap::new();
        for (place, line) in text.lines().enumerate() {
            let wrong = |what: String| UsersError::Line { line: place + 1, what };
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (name, user) = user(line).map_err(wrong)?;
            if known.len() >= USERS_MAX {
                return Err(wrong(format!("more than {USERS_MAX} users")));
            }
            if known.insert(name.clone(), user).is_some() {
                return Err(wrong(format!("{name} appears twice")));
            }
        }
        if known.is_empty() {
            return Err(UsersError::Empty);
        }
        let decoy = known.values().map(|user| &user.hash).max_by_key(|hash| cost(hash)).cloned().map(Arc::new);
        Ok(Users { known: Arc::new(known), decoy })
    }

    /// Returns whether there are no users, so that clients need no login.
    pub fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.known.keys().map(String::as_str)
    }

    pub(crate) fn revision(&self, name: &[u8]) -> Option<Revision> {
        self.find(name).map(|user| user.revision)
    }

    pub(crate) fn patterns(&self, name: &[u8]) -> Option<&Patterns> {
        self.find(name)?.patterns.as_ref()
    }

    pub(crate) fn rules(&self, name: &[u8]) -> Option<&Rules> {
        self.find(name)?.rules.as_ref()
    }

    fn find(&self, name: &[u8]) -> Option<&User> {
        self.known.get(str::from_utf8(name).ok()?)
    }

    /// Returns whether this is the password of the user. Takes tens of milliseconds of CPU time.
    pub fn verify(&self, name: &[u8], password: &[u8]) -> bool {
        let known = self.find(name).map(|user| &user.hash);
        let Some(hash) = known.or(self.decoy.as_deref()) else { return false };
        Argon2::default().verify_password(password, hash).is_ok() && known.is_some()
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
    let hasher = Argon2::new(Algorithm::Argon2id, Version::V0x13, Params::default());
    let hash = hasher.hash_password_with_salt(password, salt);
    Ok(format!("{name} {}", hash.map_err(|error| wrong(format!("cannot hash the password: {error}")))?))
}

/// Parses one line. The errors never contain any part of the hash.
fn user(line: &str) -> Result<(String, User), String> {
    let mut words = line.split_whitespace().peekable();
    let (name, hash) = (words.next(), words.next());
    let role = words.next_if(|word| !word.starts_with(['~', '+', '-'])).map_or(Some(Role::Writer), Role::named);
    let (rules, patterns): (Vec<&str>, Vec<&str>) = words.partition(|word| word.starts_with(['+', '-']));
    let patterns: Option<Vec<&str>> = patterns.iter().map(|word| word.strip_prefix('~')).collect();
    let (Some(name), Some(hash), Some(role), Some(patterns)) = (name, hash, role, patterns) else {
        return Err(
            "expected a name and an argon2id hash, then reader, writer or nothing, then any key patterns such \
                    as ~app:* and commands such as +get"
                .to_owned(),
        );
    };
    let mut revision = Revision { digest: [0; 16], role };
    let identity = format!("{name} {hash} {role:?} {}\n{}", patterns.join(" "), rules.join(" "));
    blake3::Hasher::new().update(identity.as_bytes()).finalize_xof().fill(&mut revision.digest);
    let patterns = Patterns::new(&patterns).map_err(|error| error.to_string())?;
    let rules = Rules::new(&rules).map_err(|error| error.to_string())?;
    check_name(name)?;
    let not_a_hash = || format!("the hash of {name} is not an argon2id hash like $argon2id$v=19$m=…,t=…,p=…$salt$hash");
    let hash = PasswordHash::new(hash).map_err(|_| not_a_hash())?;
    let whole = hash.salt.is_some() && hash.hash.is_some() && hash.version == Some(u32::from(Version::V0x13));
    if hash.algorithm != argon2::ARGON2ID_IDENT || !whole {
        return Err(not_a_hash());
    }
    let params = Params::try_from(&hash).map_err(|_| not_a_hash())?;
    if params.m_cost() > MEMORY_KIB_MAX || params.t_cost() > PASSES_MAX || params.p_cost() > LANES_MAX {
        return Err(format!(
            "the hash of {name} is too expensive: the limits are m={MEMORY_KIB_MAX}, t={PASSES_MAX} and p={LANES_MAX}"
        ));
    }
    Ok((name.to_owned(), User { hash, revision, patterns, rules }))
}

fn check_name(name: &str) -> Result<(), String> {
    let printable = name.bytes().all(|byte| byte.is_ascii_graphic());
    if name.is_empty() || name.len() > NAME_BYTES_MAX || !printable || name.starts_with(['#', '$']) {
        return Err(format!(
            "a name must have 1 to {NAME_BYTES_MAX} printable ASCII characters, no spaces, and not start with # or $"
        ));
    }
    Ok(())
}

/// Returns the cost of a hash: the number of memory blocks that it fills.
fn cost(hash: &PasswordHash) -> u64 {
    Params::try_from(hash).map_or(0, |params| u64::from(params.m_cost()) * u64::from(params.t_cost()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cheapest possible parameters of a hash.
    const HASH: &str = "$argon2id$v=19$m=8,t=1,p=1$";

    fn line(name: &str, password: &str) -> String {
        let params = Params::new(8, 1, 1, None).expect("within the bounds");
        let hasher = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
        let hash: PasswordHash = hasher.hash_password_with_salt(password.as_bytes(), b"saltsalt").expect("hashes");
        format!("{name} {hash}")
    }

    #[test]
    fn a_user_logs_in_with_the_right_password_only() {
        let text = format!("# comment\n\n{}\r\n\t{}\n", line("default", "secret"), line("ana", "p w"));
        let users = Users::parse(&text).expect("well-formed");
        assert!(users.verify(b"default", b"secret") && users.verify(b"ana", b"p w"));
        for (name, password) in [("default", "p w"), ("ana", "secret"), ("bob", "secret"), ("ANA", "p w"), ("ana", "")]
        {
            assert!(!users.verify(name.as_bytes(), password.as_bytes()), "{name} {password}");
        }
        assert!(!users.verify(b"\xff", b"secret"));
        assert!(!Users::no_login().verify(b"default", b""));
    }

    #[test]
    fn a_generated_user_line_is_accepted() {
        let line = user_line("ana", b"secret", &[7; 16]).expect("a salt of 16 bytes");
        assert!(line.starts_with("ana $argon2id$v=19$m=19456,t=2,p=1$"), "{line}");
        assert!(Users::parse(&line).expect("own line").verify(b"ana", b"secret"));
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
            (format!("{good} ~"), 1, "a key pattern has 1 to"),
            (format!("{good} +get set"), 1, "such as +get"),
            (format!("{good} ~a* -@plaintext"), 1, "the categories of commands are"),
            (format!("{good}\n{good}"), 2, "ana appears twice"),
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

    #[test]
    fn an_unknown_name_costs_as_much_as_the_dearest_known_one() {
        let cheap = line("ana", "x");
        let dear = user_line("bob", b"x", &[7; 16]).expect("a salt of 16 bytes");
        let users = Users::parse(&format!("{cheap}\n{dear}")).expect("well-formed");
        assert_eq!(users.decoy.as_deref().map(cost), Some(19_456 * 2));
    }
}
