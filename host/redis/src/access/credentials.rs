//! The certificate and the users that the listener uses now, and their replacement while it runs.
//!
//! A new certificate applies to new connections. A listener with TLS or a users file keeps having
//! them, and one without never gets them.

use super::directory::Directory;
use super::names::Names;
use super::user::User;
use super::users::Users;
use crate::lock::Lock;
use outboard_wire::manifest::Manifest;
use outboard_wire::redis_users::RedisUsers;
use rustls::ServerConfig;
use std::collections::BTreeSet;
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

    /// Replaces the users file of a listener that has one. The listener logs when it has done so.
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
    users: Lock<Arc<Directory>>,
    /// The users whose lines have changed since the cluster was last told.
    changed_lines: Lock<BTreeSet<String>>,
    names: Lock<Arc<Names>>,
    /// Whether a connection has ever had a user from which keys or channels are hidden.
    has_patterns: AtomicBool,
    /// Whether the node can store users.
    pub(crate) has_stored_users: bool,
    is_confirmed: AtomicBool,
}

impl Credentials {
    pub(crate) fn new(tls: Option<Arc<ServerConfig>>, users: Directory, has_stored_users: bool) -> Credentials {
        Credentials {
            tls: Lock::new(tls),
            users: Lock::new(Arc::new(users)),
            changed_lines: Lock::default(),
            names: Lock::default(),
            has_patterns: AtomicBool::new(false),
            has_stored_users,
            is_confirmed: AtomicBool::new(!has_stored_users),
        }
    }

    pub(crate) fn tls(&self) -> Option<Arc<ServerConfig>> {
        self.tls.lock().clone()
    }

    pub(crate) fn users(&self) -> Arc<Directory> {
        self.users.lock().clone()
    }

    /// Returns false if no connection of the calling thread can have patterns.
    pub(crate) fn has_patterns(&self) -> bool {
        self.has_patterns.load(Ordering::Relaxed)
    }

    /// Records that a connection gets this user.
    pub(crate) fn on_use(&self, user: &User) {
        self.has_patterns.fetch_or(user.rights.hide_names(), Ordering::Relaxed);
    }

    /// Returns whether a leader has confirmed the users since the start. Until then, the node may not
    /// have applied the entry that has taken a password or a right away.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Acquire)
    }

    pub(crate) fn confirm(&self) {
        self.is_confirmed.store(true, Ordering::Release);
    }

    pub(crate) fn set_tls(&self, tls: Arc<ServerConfig>) {
        *self.tls.lock() = Some(tls);
    }

    pub(crate) fn set_file(&self, file: Users) {
        let mut users = self.users.lock();
        let changed: Vec<String> = users.changed_by(&file).cloned().collect();
        *users = Arc::new(users.with_file(file));
        drop(users);
        self.changed_lines.lock().extend(changed);
    }

    /// Returns the users whose lines have changed since the last call.
    pub(crate) fn take_changed_lines(&self) -> BTreeSet<String> {
        std::mem::take(&mut *self.changed_lines.lock())
    }

    /// Returns the names that rules can use from now on, with this engine.
    pub(crate) fn names_with(&self, engine: Option<&Manifest>) -> Arc<Names> {
        let mut names = self.names.lock();
        if let Some(manifest) = engine {
            Arc::make_mut(&mut names).add(manifest);
        }
        names.clone()
    }

    /// Takes over the users of the cluster. Returns false if they are not later than those in use.
    pub(crate) fn set_stored(&self, stored: &RedisUsers) -> bool {
        let mut users = self.users.lock();
        let is_later = users.revision < Some(stored.revision);
        if is_later {
            *users = Arc::new(users.with_stored(stored));
        }
        is_later
    }
}
