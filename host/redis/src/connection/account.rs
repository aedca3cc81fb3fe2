//! What a change of users does to a connection.
//!
//! | change | effect |
//! | --- | --- |
//! | the user was deleted or turned off, even if it is back | the connection is closed |
//! | in a users file: other rights, or its password is gone | the connection is closed |
//! | its password is gone, and no leader has confirmed the login | it is closed |
//! | the user now needs a password | it is closed, or logged out if it has never logged in |
//! | other rights | they apply to the next command, to those in a transaction, and to one that waits |
//!
//! In the last two cases, a connection that may receive what is now hidden from it is closed too.

use super::Connection;
use crate::access::credentials::Credentials;
use crate::access::directory::{Directory, Proof};
use crate::access::user::User;
use crate::features::command_stats::CommandName;
use crate::features::subscriptions::Topic;
use crate::state::accounts::Accounts;
use crate::state::log_throttle::LogTopic;
use outboard_access::Limits;
use std::sync::Arc;

const WHY: &str = "its user was changed or removed";

fn has_lost_password(proof: Proof, before: &User, after: &User) -> bool {
    matches!(proof, Proof::Password(id) if (after.is_of_file() || before.has_password(id)) && !after.has_password(id))
}

impl Connection {
    /// Gives the session its user as it is now. Returns false if that ends the connection.
    pub(crate) fn update_user(&mut self, credentials: &Credentials, accounts: &Accounts) -> bool {
        // It is read while the connection is locked, so that no thread applies older users later.
        let users = credentials.users();
        let Some(before) = self.session.user.clone() else { return true };
        let Some(after) = self.next_user(&users, &before) else {
            // The client that has deleted its own user still gets the reply.
            if matches!(self.session.last, CommandName::Builtin("acl|setuser" | "acl|deluser")) && self.is_busy() {
                self.dismiss(WHY, accounts);
            } else {
                self.disconnect(LogTopic::Login, WHY, accounts);
            }
            return false;
        };
        self.session.set_user(after, &users, credentials);
        true
    }

    /// Returns the user with which the connection stays, which is `None` if it is logged out.
    fn next_user<'a>(&self, users: &'a Directory, before: &User) -> Option<Option<&'a Arc<User>>> {
        let (name, session) = (before.name.as_bytes(), &self.session);
        let watches_all = session.is_monitor || matches!(session.last, CommandName::Builtin("sync")) && self.is_busy();
        let receives =
            watches_all || session.subscribed.count() > 0 || session.tracking.is_some() || session.wait.is_some();
        let after = match session.proof {
            Proof::None if users.admit(name, Proof::None).is_none() => return (!receives).then_some(None),
            Proof::Password(_) if session.is_confirmed => users.get(name).filter(|user| user.is_on)?,
            Proof::None | Proof::Any | Proof::Password(_) | Proof::Certificate => users.admit(name, session.proof)?,
        };
        let (old, new) = (&before.rights, &after.rights);
        let stays = if session.proof != Proof::None && before.epoch != after.epoch {
            false
        } else if !session.is_confirmed && before.removed_passwords() != after.removed_passwords() {
            // Only a new check would tell whether the client's password is among them.
            !session.proof.is_secret()
        } else if after.is_of_file() || after.link.is_some() && before.stored == after.stored {
            old == new && !has_lost_password(session.proof, before, after)
        } else {
            !(watches_all && old != new || !new.show_all_of(old) && self.may_miss_something(new))
        };
        stays.then_some(Some(after))
    }

    /// Returns whether the client may wait for something that narrower rights hide from it.
    fn may_miss_something(&self, rights: &Limits) -> bool {
        let session = &self.session;
        let mut channels = [Topic::Channel, Topic::Shard].into_iter().flat_map(|topic| session.subscribed.names(topic));
        session.tracking.is_some()
            || session.subscribed.count_of(Topic::Pattern) > 0
            || session.wait.as_ref().is_some_and(|wait| !wait.is_judged_again)
            || channels.any(|channel| !rights.has_channel(&channel))
    }

    fn is_busy(&self) -> bool {
        !self.replies.order.is_empty()
    }
}
