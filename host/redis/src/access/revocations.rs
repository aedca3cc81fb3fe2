//! The users of a cluster that is restored to an earlier moment: those of that moment, without what
//! was taken from them later.

use super::definition;
use super::narrowing::{gain, has_passwords_of, narrower};
use super::user::{DEFAULT, User};
use std::collections::BTreeMap;

/// The definitions of users, by name.
type Definitions = BTreeMap<String, String>;

/// How a restore treats a user that has changed after the restored moment.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum LaterChange {
    /// The user was deleted, and is not restored.
    Deleted,
    /// The user has lost its login, a password or a right, and is restored without it.
    Restricted,
    /// The user was created or has only gained something, which is not restored.
    Undone,
}

/// Takes from the users of a moment what the newest users lack. Returns the users that differ.
pub fn keep_revocations(users: &mut Definitions, newest: &Definitions) -> BTreeMap<String, LaterChange> {
    let mut changes = BTreeMap::new();
    for (name, _) in users.extract_if(.., |name, _| !newest.contains_key(name)) {
        changes.insert(name, LaterChange::Deleted);
    }

    for (name, text) in newest {
        let later = definition::read(name, text);
        let restricted = match users.get(name) {
            Some(earlier) if earlier == text => continue,
            Some(earlier) => restrict(&definition::read(name, earlier), &later).map(|user| definition::write(&user)),
            None => overrules_another(&later).then(|| text.clone()),
        };
        changes.insert(name.clone(), if restricted.is_some() { LaterChange::Restricted } else { LaterChange::Undone });
        users.extend(restricted.map(|text| (name.clone(), text)));
    }
    changes
}

/// Returns whether a stored user may restrict one that exists without it: `default`, or that of a
/// users file. Any other gets an epoch when it is created.
fn overrules_another(user: &User) -> bool {
    user.name == DEFAULT || user.is_from_file() || user.epoch == 0 || !user.is_on
}

/// Returns the earlier user without what it has lost, if it has lost anything.
fn restrict(earlier: &User, later: &User) -> Option<User> {
    let has_lost_password = !has_passwords_of(later, earlier)
        || earlier.needs_no_password && !later.needs_no_password
        || later.removed_passwords().iter().any(|it| !earlier.removed_passwords().contains(it));
    if !has_lost_password && gain(later, earlier).is_none() {
        return None;
    }

    // After a rotation, the applications have only the later passwords.
    let passwords = if has_lost_password { &later.passwords } else { &earlier.passwords };
    Some(User {
        is_on: earlier.is_on && later.is_on,
        needs_no_password: earlier.needs_no_password && later.needs_no_password,
        passwords: passwords.clone(),
        rights: narrower(&earlier.rights, &later.rights, &later.rights),
        ..later.clone()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::users::tests::hash;

    #[test]
    fn what_was_taken_away_stays_away_and_what_was_given_is_undone() {
        let [a, b] = ["a", "b"].map(hash);
        for (name, earlier, later, restored) in [
            ("ana", "on ~* epoch:1 #A +@all", "", ""),
            ("ana", "", "on ~* epoch:1 #A +@all", ""),
            ("ana", "on ~* epoch:1 #A +@all", "~* epoch:2 #A +@all", "~* epoch:2 #A +@all"),
            ("ana", "on epoch:1 #A -@all", "on ~* epoch:1 #A #B +@all", "on epoch:1 #A -@all"),
            ("ana", "on epoch:1 #A -@all", "on ~* epoch:1 #B +@all", "on epoch:1 #B -@all"),
            ("ana", "on epoch:1 #A -@all", "on nopass epoch:1 -@all", "on epoch:1 -@all"),
            ("ana", "on #A ~a* +@all", "on ~* #A #B +@all -flushall", "on #A ~a* +@all -flushall"),
            ("ana", "on #A ~a* -@all +get", "on #A ~b* -@all +set", "on #A ~b* -@all +set"),
            ("ana", "", "on ~* +@all file:1 !A", "on ~* +@all file:1 !A"),
            ("default", "", "on ~* #A +@all", "on ~* #A +@all"),
            ("default", "on nopass ~* +@all", "on ~* #A +@all", "on ~* #A +@all"),
        ] {
            let users = |text: &str| -> Definitions {
                let text = text.replace('A', "{A}").replace('B', "{B}").replace("{A}", &a).replace("{B}", &b);
                (!text.is_empty()).then(|| (name.to_owned(), text)).into_iter().collect()
            };
            let mut result = users(earlier);
            keep_revocations(&mut result, &users(later));
            assert_eq!(result, users(restored), "{earlier} to {later}");
        }
    }
}
