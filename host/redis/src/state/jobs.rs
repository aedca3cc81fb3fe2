//! Work that commands leave to another task of their thread, because it takes several turns.

use super::clients::{KillReply, Wanted};
use crate::access::source::Source;
use crate::access::user::{User, UserId};
use crate::features::blocking::BlockingCommand;
use crate::features::pause::PausedClients;
use crate::features::subscriptions::Topic;
use crate::features::subscriptions::survey::Surveys;
use crate::replies::inbox::Ticket;
use bytes::Bytes;
use outboard_resp::Protocol;
use outboard_wire::audit::{Action, Actor};
use outboard_wire::pause::PauseChange;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Notify;

/// The queue of each task of a thread.
#[derive(Default)]
pub(crate) struct JobQueues {
    pub(crate) unconfirmed: Unconfirmed,
    pub(crate) logins: Jobs<LoginJob>,
    pub(crate) acl: Jobs<AclJob>,
    pub(crate) client_lists: Jobs<(Ticket, Wanted)>,
    pub(crate) client_kills: Jobs<KillJob>,
    pub(crate) remote_clients: Jobs<RemoteJob>,
    pub(crate) pauses: Jobs<PauseJob>,
    pub(crate) paused: PausedClients,
    pub(crate) beginnings: Jobs<BeginningJob>,
    pub(crate) surveys: Jobs<(Ticket, Surveys)>,
    /// The SYNC commands whose files have not begun.
    pub(crate) rdb_files: Jobs<(Ticket, Arc<Actor>)>,
    /// The INFO commands that wait for the numbers of keys.
    pub(crate) key_counts: Jobs<Ticket>,
    /// The connections that wait for the messages up to an index, before they unsubscribe.
    pub(crate) awaited_messages: Jobs<(Ticket, u64)>,
    /// The connections that wait until the node has applied an index.
    pub(crate) awaited_entries: Jobs<(Ticket, u64)>,
    /// The connections whose keys have been tracked late, each with the first entry that may have changed them.
    pub(crate) late_keys: Jobs<(u64, u64)>,
    /// The blocking commands that have no task yet.
    pub(crate) blocking: Jobs<BlockingCommand>,
}

/// The commands that wait until a leader has confirmed the users, with their deadlines.
#[derive(Default)]
pub(crate) struct Unconfirmed {
    pub(crate) proceed_on_timeout: Jobs<(Ticket, Instant)>,
    pub(crate) fail_on_timeout: Jobs<(Ticket, Instant)>,
}

/// A CLIENT KILL, with its record for the audit trail.
pub(crate) struct KillJob {
    pub(crate) ticket: Ticket,
    pub(crate) wanted: Wanted,
    pub(crate) reply: KillReply,
    pub(crate) actor: Arc<Actor>,
    pub(crate) action: Action,
}

/// A CLIENT PAUSE or UNPAUSE, with its record for the audit trail.
pub(crate) struct PauseJob {
    pub(crate) ticket: Ticket,
    pub(crate) change: PauseChange,
    pub(crate) actor: Arc<Actor>,
    pub(crate) action: Action,
}

/// The new subscriptions of one command, whose first entry is not known yet.
pub(crate) struct BeginningJob {
    /// Holds back their confirmations.
    pub(crate) ticket: Ticket,
    /// Holds back the messages of the thread.
    pub(crate) arrival: u64,
    pub(crate) topic: Topic,
    pub(crate) names: Vec<Bytes>,
}

/// A command about one connection that this node does not have.
pub(crate) struct RemoteJob {
    pub(crate) ticket: Ticket,
    /// The ID of that connection.
    pub(crate) id: u64,
    /// The only user whose connections the client may control.
    pub(crate) only_user: Option<UserId>,
    pub(crate) work: RemoteWork,
}

/// What is to happen to that connection.
pub(crate) enum RemoteWork {
    /// CLIENT UNBLOCK.
    Unblock { with_error: bool },
    /// It becomes the target of CLIENT TRACKING … REDIRECT.
    Redirect,
}

/// A login. It has no `Debug`, so that the password cannot reach a log.
pub(crate) struct LoginJob {
    pub(crate) ticket: Ticket,
    pub(crate) source: Source,
    pub(crate) name: Vec<u8>,
    /// Whether the client has given the name.
    pub(crate) has_name: bool,
    /// `None` if the name is that in the client's certificate.
    pub(crate) password: Option<Vec<u8>>,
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

impl<T> Default for Jobs<T> {
    fn default() -> Jobs<T> {
        Jobs { waiting: RefCell::default(), has_waiting: Notify::new() }
    }
}

impl<T> Jobs<T> {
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
