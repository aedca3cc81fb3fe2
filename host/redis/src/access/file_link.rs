//! A user that both the cluster and a users file have. The file keeps its say: the cluster's user
//! *follows* its line, and keeps what ACL SETUSER has changed.
//!
//! | in the file | effect |
//! | --- | --- |
//! | the line is gone | so is the user |
//! | other passwords | they replace those of the line, except for any that ACL SETUSER has removed |
//! | other rights | they apply, but if ACL SETUSER has changed the rights too, only what both allow |
//!
//! Each node works this out from its own file, so it also holds for a file that changes while the
//! node is down, or has no leader.

use super::narrowing::narrower;
use super::passwords::{Password, random};
use super::user::{FileLink, User};
use outboard_access::Limits;
use outboard_wire::limits::redis::USER_PASSWORDS_MAX;
use outboard_wire::redis_users::Account;

/// Returns the link of a user that has just been taken over from this line.
pub(super) fn begin(line: &User) -> FileLink {
    FileLink { rights_digest: digest(&line.rights), removed: Vec::new(), is_unlisted: false }
}

/// Returns a stored user as this line changes it.
pub(super) fn follow(stored: &User, line: &User) -> User {
    let link = stored.link.clone().unwrap_or_else(|| adopt(stored, line));

    let of_line = line.passwords.iter().filter(|password| !link.removed.contains(password));
    let passwords = of_line.chain(stored.passwords.iter().filter(|password| password.is_of_digest)).cloned().collect();

    let rights_digest = digest(&line.rights);
    let rights = if rights_digest == link.rights_digest {
        stored.rights.clone()
    } else if digest(&stored.rights) == link.rights_digest {
        line.rights.clone()
    } else {
        narrower(&stored.rights, &line.rights, &User::nothing())
    };

    // The others are kept for a while, because the line may have such a password with another salt.
    let (mut removed, others): (Vec<_>, Vec<_>) = link.removed.into_iter().partition(|it| line.passwords.contains(it));
    removed.splice(..0, others[others.len().saturating_sub(USER_PASSWORDS_MAX)..].iter().cloned());

    let link = Some(FileLink { rights_digest, removed, ..link });
    User { passwords, rights, link, unverified: line.unverified.clone(), ..stored.clone() }
}

/// Links a user that was stored without regard to this line, and leaves it as it is. Only if it has
/// passwords from a file, and the line has none of those, has the file rotated them.
fn adopt(stored: &User, line: &User) -> FileLink {
    let is_stored = |password: &Password| stored.passwords.contains(password);
    let is_rotated = stored.is_from_file() && !line.passwords.iter().any(is_stored);
    if is_rotated || stored.needs_no_password {
        return begin(line);
    }
    FileLink { removed: line.passwords.iter().filter(|it| !is_stored(it)).cloned().collect(), ..begin(line) }
}

/// Returns what the cluster stores for a user whose line was deleted. If it stored nothing, the
/// nodes that still have the line would undo what ACL SETUSER has taken away.
pub(super) fn unlist(stored: &User) -> User {
    let (removed, was_unlisted) = stored.link.clone().map_or((Vec::new(), false), |it| (it.removed, it.is_unlisted));
    if !stored.is_on && stored.passwords.is_empty() && stored.link.is_some() {
        return stored.clone();
    }
    // No rights have this digest, so a new line gets nothing that only the old one had.
    let link = Some(FileLink { rights_digest: 0, removed, is_unlisted: stored.is_on || was_unlisted });
    User { is_on: false, passwords: Vec::new(), epoch: u64::from_le_bytes(random()), link, ..stored.clone() }
}

/// Turns a user on again if only the deletion of its line has turned it off.
pub(super) fn relist(mut user: User) -> User {
    if let Some(link) = &mut user.link {
        user.is_on |= std::mem::take(&mut link.is_unlisted);
    }
    user
}

pub(super) fn digest(rights: &Limits) -> u64 {
    let account = Account { is_on: false, needs_no_password: false, epoch: 0, limits: rights.clone() };
    let hash = blake3::hash(account.definition(std::iter::empty()).as_bytes());
    u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::users::Users;
    use crate::access::users::tests::line;

    fn user(password: &str, rights: &str) -> User {
        let file = Users::parse(&format!("{} {rights}", line("ana", password))).expect("well-formed");
        User::clone(&file.known["ana"])
    }

    /// Clusters store this number.
    #[test]
    fn the_digest_of_rights_never_changes() {
        let hash = blake3::hash(b"reader key-channels classes ~a:* +@all -keys");
        assert_eq!(digest(&user("a", "reader ~a:* -keys").rights).to_le_bytes(), hash.as_bytes()[..8]);
    }

    #[test]
    fn a_user_that_an_earlier_release_has_taken_over_gets_rotated_passwords_and_no_removed_one() {
        let (stored, rotated) = (user("old", ""), user("new", ""));
        assert_eq!(follow(&stored, &rotated).passwords, rotated.passwords);
        let with_removed = User { passwords: [&stored.passwords[..], &rotated.passwords].concat(), ..stored.clone() };
        assert_eq!(follow(&stored, &with_removed).passwords, stored.passwords);
        assert_eq!(follow(&User::new("ana"), &rotated).passwords, []);
    }
}
