//! The commands that a node answers while it is starting: those with which a client connects, and
//! asks whether the node is ready. The replies to all others depend on what the node has yet to
//! open, so they wait.

use crate::access::credentials::Credentials;
use crate::access::user::DEFAULT;
use bytes::Bytes;

/// Returns whether this command need not wait for the start of the node.
pub(crate) fn is_answered_early(arguments: &[Bytes], credentials: &Credentials) -> bool {
    // Any other login is judged when the node has started.
    is_greeting(arguments, |user| credentials.users().get(user).is_some_and(|it| it.is_of_file()))
}

/// Returns whether this is one of these commands, and has no login.
pub(super) fn is_health_check(arguments: &[Bytes]) -> bool {
    is_greeting(arguments, |_| false)
}

fn is_greeting(arguments: &[Bytes], is_known: impl Fn(&[u8]) -> bool) -> bool {
    let is = |word: &Bytes, names: &[&str]| names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()));
    match arguments {
        [name, _] if is(name, &["auth"]) => is_known(DEFAULT.as_bytes()),
        [name, user, _] if is(name, &["auth"]) => is_known(user),
        [name, options @ ..] if is(name, &["hello"]) => {
            options.windows(3).all(|words| !is(&words[0], &["auth"]) || is_known(&words[1]))
        }
        // Libraries try MAINT_NOTIFICATIONS when they connect, and ignore the error.
        [name, word, ..] if is(name, &["client"]) => is(word, &["id", "maint_notifications", "setinfo", "setname"]),
        [name, ..] => is(name, &["info", "ping", "quit"]),
        [] => false,
    }
}
