//! The definition of a user, as the cluster stores it. [`outboard_wire::redis_users`] has its words.

use super::passwords::Password;
use super::rules::Rule;
use super::user::{FileLink, User};
use outboard_wire::redis_users::Account;
use std::collections::BTreeSet;

/// Returns the definition of a user.
pub(crate) fn write(user: &User) -> String {
    let User { is_on, needs_no_password, epoch, .. } = *user;
    let passwords = user.passwords.iter().map(|it| format!("{}{}", if it.is_of_digest { '#' } else { '=' }, it.text));
    let mut text = Account { is_on, needs_no_password, epoch, limits: user.rights.clone() }.definition(passwords);
    if let Some(FileLink { rights_digest, removed, is_unlisted }) = &user.link {
        text += &format!(" file:{rights_digest}");
        text.extend(removed.iter().flat_map(|password| [" !", &password.text]));
        text += if *is_unlisted { " unlisted" } else { "" };
    }
    text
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
    let Account { is_on, needs_no_password, epoch, limits } = Account::of(definition);
    let hashes = definition.split(' ').filter(|word| word.starts_with(['#', '=']));
    let passwords =
        hashes.map(|word| Password::parse(&word[1..], word.starts_with('#')).ok()).collect::<Option<_>>()?;
    let link = parse_link(definition);
    let user = User { is_on, needs_no_password, passwords, rights: limits, epoch, link, ..User::new(name) };
    // A word that this program does not know may take a right away.
    let known = write(&user);
    let known: BTreeSet<&str> = known.split(' ').collect();
    let has_valid_rules = user.rights.rules.iter().all(|rule| Rule::parse(rule).is_ok());
    (has_valid_rules && definition.split(' ').all(|word| !word.is_empty() && known.contains(word))).then_some(user)
}

fn parse_link(definition: &str) -> Option<FileLink> {
    let words = || definition.split(' ');
    Some(FileLink {
        rights_digest: words().find_map(|word| word.strip_prefix("file:")?.parse().ok())?,
        removed: words().filter_map(|word| Password::parse(word.strip_prefix('!')?, false).ok()).collect(),
        is_unlisted: words().any(|word| word == "unlisted"),
    })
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
            format!("on epoch:7 #{HASH} ={HASH} ~a:* %R~* %W~w ~\u{e4} &news +@all -@dangerous +info +acl|setuser"),
            format!("on reader key-channels classes ={HASH} ~a:* -@all +get"),
            format!("epoch:7 +@all -flushal -@module:dangerus file:12 !{HASH} unlisted"),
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
        for definition in
            ["", "on nopass  +@all", "on nopass later +@all", "on #x +@all", "on nopass +@later", "on +@all !x"]
        {
            assert_eq!(User { stored: None, ..read("ana", definition) }, User::new("ana"), "{definition}");
        }
    }
}
