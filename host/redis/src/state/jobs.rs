//! Work that commands leave to another task of their thread, because it takes several turns.

use crate::access::source::Source;
use crate::access::user::User;
use crate::replies::inbox::Ticket;
use bytes::Bytes;
use outboard_resp::Protocol;
use outboard_wire::audit::Actor;
use std::cell::RefCell;
use std::sync::Arc;
use tokio::sync::Notify;

/// A login. It has no `Debug`, so that the password cannot reach a log.
pub(crate) struct LoginJob {
    pub(crate) ticket: Ticket,
    pub(crate) source: Source,
    pub(crate) name: Vec<u8>,
    /// Whether the client has given the name.
    pub(crate) has_name: bool,
    pub(crate) password: Vec<u8>,
    /// How many logins of the connection have failed.
    pub(crate) failures: u32,
}

/// A subcommand of ACL, which may contain passwords too.
pub(crate) struct AclJob {
    pub(crate) ticket: Ticket,
    pub(crate) user: Arc<User>,
    pub(crate) actor: Arc<Actor>,
    pub(crate) protocol: Protocol,
    pub(crate) database: u8,
    pub(crate) arguments: Vec<Bytes>,
}

/// The jobs for one task.
pub(crate) struct Jobs<T> {
    waiting: RefCell<Vec<T>>,
    has_waiting: Notify,
}

impl<T> Jobs<T> {
    pub(crate) fn new() -> Jobs<T> {
        Jobs { waiting: RefCell::default(), has_waiting: Notify::new() }
    }

    pub(crate) fn push(&self, job: T) {
        self.waiting.borrow_mut().push(job);
        self.has_waiting.notify_one();
    }

    /// Takes the jobs that are there.
    pub(crate) fn take_now(&self) -> Vec<T> {
        self.waiting.take()
    }

    /// Waits for jobs and takes all of them. The list may be empty.
    pub(crate) async fn take(&self) -> Vec<T> {
        self.has_waiting.notified().await;
        self.waiting.take()
    }
}
