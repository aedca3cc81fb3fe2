//! The definition of a user, as the cluster stores it: words with a space between them.
//!
//! | word | meaning |
//! | --- | --- |
//! | `on`, `nopass` | as in Redis |
//! | `#HASH`, `=HASH` | the hash of a password's digest, or of the password itself (`passwords.rs`) |
//! | `epoch:NUMBER` | [`User::epoch`], unless it is 0 |
//! | `~*`, `&*` | all keys, all channels |
//! | `~PATTERN`, `&PATTERN` | a pattern of keys or channels |
//! | `+RULE`, `-RULE` | the rules for commands, the first of which is about `@all` |
//! | `reader`, `key-channels`, `classes` | the role, channels and categories of a user from a users file |
//!
//! A new word, or a new meaning, needs a new format level.

use super::passwords::Password;
use super::patterns::Patterns;
use super::rules::{Dialect, Rules};
use super::user::{Channels, Rights, Role, User};

/// Returns the definition of a user.
pub(crate) fn write(user: &User) -> String {
    let Rights { role, keys, channels, rules } = &user.rights;
    let flags = [
        (user.is_on, "on"),
        (user.needs_no_password, "nopass"),
        (*role == Role::Reader, "reader"),
        (*channels == Channels::OfKeys, "key-channels"),
        (rules.dialect == Dialect::File, "classes"),
        (keys.is_none(), "~*"),
        (*channels == Channels::All, "&*"),
    ];
    let mut words: Vec<String> = flags.iter().filter(|(is_set, _)| *is_set).map(|(_, word)| (*word).into()).collect();
    words.extend((user.epoch != 0).then(|| format!("epoch:{}", user.epoch)));
    words.extend(user.passwords.iter().map(|it| format!("{}{}", if it.is_of_digest { '#' } else { '=' }, it.text)));
    // In a users file, `~*` is a pattern like any other.
    let pattern = |sign, pattern| if pattern == "*" { format!("{sign}**") } else { format!("{sign}{pattern}") };
    words.extend(keys.iter().flat_map(Patterns::iter).map(|it| pattern('~', it)));
    if let Channels::Only(patterns) = channels {
        words.extend(patterns.iter().map(|it| pattern('&', it)));
    }
    words.push(rules.to_string());
    words.join(" ")
}

/// Returns the user with this definition. If it is invalid, the user is off and has no rights.
pub(crate) fn read(name: &str, definition: &str) -> User {
    let user = parse(name, definition).unwrap_or_else(|| {
        tracing::error!(name, "the definition of a Redis user is invalid, so the user cannot log in");
        User::new(name)
    });
    User { stored: Some(definition.to_owned()), ..user }
}

fn parse(name: &str, definition: &str) -> Option<User> {
    let mut user = User::new(name);
    let (mut keys, mut channels, mut rules, mut dialect) = (Vec::new(), Vec::new(), Vec::new(), Dialect::Redis);
    for word in definition.split(' ') {
        match word.split_at_checked(1)? {
            _ if word == "on" => user.is_on = true,
            _ if word == "nopass" => user.needs_no_password = true,
            _ if word == "reader" => user.rights.role = Role::Reader,
            _ if word == "key-channels" => user.rights.channels = Channels::OfKeys,
            _ if word == "classes" => dialect = Dialect::File,
            _ if let Some(number) = word.strip_prefix("epoch:") => user.epoch = number.parse().ok()?,
            ("~", "*") => user.rights.keys = None,
            ("&", "*") => user.rights.channels = Channels::All,
            ("~", pattern) => keys.push(pattern),
            ("&", pattern) => channels.push(pattern),
            (sign @ ("#" | "="), hash) => user.passwords.push(Password::parse(hash, sign == "#").ok()?),
            _ => rules.push(word),
        }
    }
    if let Some(patterns) = Patterns::new(&keys).ok()? {
        user.rights.keys = Some(patterns);
    }
    if let Some(patterns) = Patterns::new(&channels).ok()? {
        user.rights.channels = Channels::Only(patterns);
    }
    user.rights.rules = Rules::new(&rules).ok()?.unwrap_or_else(|| Rules::all(!rules.is_empty(), dialect));
    user.rights.rules.dialect = dialect;
    Some(user)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::users::Users;

    const HASH: &str = "$argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHQ$L1jZpHRYzBAEr16xHrUFRY0ZYxPbUMBKvHPHKXAIxjQ";

    #[test]
    fn a_definition_is_written_as_it_was_read() {
        for definition in [
            "-@all".to_owned(),
            "on nopass ~* &* +@all".to_owned(),
            format!("on epoch:7 #{HASH} ={HASH} ~a:* ~\u{e4} &news +@all -@dangerous +info +acl|setuser"),
            format!("on reader key-channels classes ={HASH} ~a:* -@all +get"),
        ] {
            assert_eq!(write(&read("ana", &definition)), definition);
        }
    }

    #[test]
    fn a_user_from_a_file_keeps_its_passwords_and_rights() {
        let file = Users::parse(&format!("ana {HASH}\nbob {HASH} reader ~a* ~b +get -info")).expect("well-formed");
        for user in file.known.values() {
            assert_eq!(&User { stored: None, ..read(&user.name, &write(user)) }, &**user);
        }
    }

    #[test]
    fn an_invalid_definition_lets_nobody_in() {
        for definition in ["", "on nopass  +@all", "on nopass later +@all", "on #x +@all", "on nopass +@later"] {
            assert_eq!(User { stored: None, ..read("ana", definition) }, User::new("ana"), "{definition}");
        }
    }
}
