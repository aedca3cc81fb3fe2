//! The certificate and the users that the listener uses now, and their replacement while it runs.
//!
//! A new certificate applies to new connections. With new users, the connections of every user that
//! was removed or has other rights or another hash are closed. A listener with TLS or users keeps
//! having them, and one without never gets them.

use super::logins::LoginOutcome;
use super::patterns::Patterns;
use super::rules::Rules;
use super::users::Users;
use crate::lock::Lock;
use rustls::ServerConfig;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// Hands new credentials to a running listener, from any thread. Clones refer to the same listener.
#[derive(Clone, Default)]
pub struct Reloads(Arc<Mailbox>);

#[derive(Default)]
struct Mailbox {
    new: Mutex<Replacements>,
    has_new: Notify,
}

#[derive(Default)]
pub(crate) struct Replacements {
    pub(crate) tls: Option<Arc<ServerConfig>>,
    pub(crate) users: Option<Users>,
}

impl Reloads {
    /// Replaces the certificate of a listener that has one. The listener logs when it has done so.
    pub fn replace_tls(&self, tls: Arc<ServerConfig>) {
        self.lock().tls = Some(tls);
        self.0.has_new.notify_one();
    }

    /// Replaces the users of a listener that has some. The listener logs when it has done so.
    pub fn replace_users(&self, users: Users) {
        assert!(!users.is_empty(), "a reload never opens the listener to everyone");
        self.lock().users = Some(users);
        self.0.has_new.notify_one();
    }

    /// Waits for new credentials.
    pub(crate) async fn take(&self) -> Replacements {
        self.0.has_new.notified().await;
        std::mem::take(&mut *self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, Replacements> {
        // Each field is replaced as a whole, so a panic cannot leave one half-written.
        self.0.new.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The credentials in use.
pub(crate) struct Credentials {
    tls: Lock<Option<Arc<ServerConfig>>>,
    users: Lock<Users>,
    /// Whether a user with key patterns has ever logged in.
    has_patterns: AtomicBool,
}

impl Credentials {
    pub(crate) fn new(tls: Option<Arc<ServerConfig>>, users: Users) -> Credentials {
        Credentials { tls: Lock::new(tls), users: Lock::new(users), has_patterns: AtomicBool::new(false) }
    }

    pub(crate) fn tls(&self) -> Option<Arc<ServerConfig>> {
        self.tls.lock().clone()
    }

    pub(crate) fn users(&self) -> Users {
        self.users.lock().clone()
    }

    /// Returns false if no connection of the calling thread can have key patterns.
    pub(crate) fn has_patterns(&self) -> bool {
        self.has_patterns.load(Ordering::Relaxed)
    }

    pub(crate) fn set_tls(&self, tls: Arc<ServerConfig>) {
        *self.tls.lock() = Some(tls);
    }

    pub(crate) fn set_users(&self, users: Users) {
        *self.users.lock() = users;
    }

    /// Returns the outcome of a login, which fails if its user has changed since the check began,
    /// and the key patterns and rules of that same user.
    pub(crate) fn confirm(
        &self,
        name: &[u8],
        outcome: LoginOutcome,
    ) -> (LoginOutcome, Option<Patterns>, Option<Rules>) {
        let users = self.users();
        match outcome {
            LoginOutcome::Right(Some(checked)) if users.revision(name) != Some(checked) => {
                (LoginOutcome::Wrong, None, None)
            }
            LoginOutcome::Right(_) => {
                let patterns = users.patterns(name).cloned();
                self.has_patterns.fetch_or(patterns.is_some(), Ordering::Relaxed);
                (outcome, patterns, users.rules(name).cloned())
            }
            LoginOutcome::Wrong | LoginOutcome::Busy => (outcome, None, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_fails_if_its_user_changes_while_the_password_is_checked() {
        const HASH: &str = "$argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHQ$L1jZpHRYzBAEr16xHrUFRY0ZYxPbUMBKvHPHKXAIxjQ";
        let users = |text: String| Users::parse(&text).expect("well-formed");
        let before = users(format!("ana {HASH}\nbob {HASH}\neve {HASH}\nida {HASH}\nuli {HASH} ~a*"));
        let after =
            users(format!("ana {HASH} writer\nbob {HASH} reader\nuli {HASH} ~b*\nida {}", HASH.replace("L1j", "M1j")));
        let credentials = Credentials::new(None, after);
        let is_confirmed = |name: &str| {
            let checked = LoginOutcome::Right(before.revision(name.as_bytes()));
            credentials.confirm(name.as_bytes(), checked).0 == checked
        };
        assert_eq!(["ana", "bob", "eve", "ida", "uli"].map(is_confirmed), [true, false, false, false, false]);
    }
}
