//! What commands know about their connection: its description, and the session that they change.

use crate::access::credentials::Credentials;
use crate::access::directory::{Directory, Proof};
use crate::access::user::{User, UserId};
use crate::features::blocking::Wait;
use crate::features::client_counts::{Member, WatchedKeys};
use crate::features::command_stats::CommandName;
use crate::features::discovery::Discovery;
use crate::features::guards::Refusal;
use crate::features::subscriptions::{ReceiverCount, Subscribed};
use crate::features::tracking::TrackingOptions;
use crate::features::transaction::{Queue, Watch};
use crate::options::Options;
use crate::protocol::stream::Address;
use outboard_access::Patterns;
use outboard_resp::Protocol;
use outboard_wire::audit::Actor;
use outboard_wire::client::Consistency;
use outboard_wire::context::Context;
use outboard_wire::invocation::Preamble;
use std::sync::Arc;
use std::time::Instant;

/// What a preamble depends on, besides the user: the context, the number of the catalog, the
/// command for which the engine enforces the limits, and the refusal of writes.
type PreambleContent = (Context, u64, Option<usize>, Option<Refusal>);

/// Information about a connection for CLIENT LIST and other connections.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionInfo {
    pub(crate) id: u64,
    pub(crate) peer: Address,
    pub(crate) local: Address,
    pub(crate) opened: Instant,
    /// When data was last received.
    pub(crate) active: Instant,
    /// Received data that has not been processed, in bytes.
    pub(crate) input_bytes: usize,
    /// Replies that the client has not accepted, in bytes.
    pub(crate) output_bytes: usize,
    /// Memory of the requests until they are answered, as last reported to the listener, in bytes.
    pub(crate) request_bytes: usize,
}

/// The session state of one connection. RESET replaces it.
#[derive(Debug, Default)]
pub(crate) struct Session {
    pub(crate) protocol: Protocol,
    /// Set by SELECT.
    pub(crate) database: u8,
    pub(crate) reply_mode: ReplyMode,
    /// Set by CLIENT SETNAME; empty by default.
    pub(crate) name: String,
    pub(crate) library_name: String,
    pub(crate) library_version: String,
    /// The user that is logged in.
    pub(crate) user: Option<Arc<User>>,
    pub(crate) proof: Proof,
    /// Whether the users that let the client in are known to have been the current ones.
    pub(crate) is_confirmed: bool,
    /// Whether the user's rights have changed since MULTI.
    pub(crate) has_new_rights: bool,
    /// How the next command's wait for a leader to confirm the users has ended.
    pub(crate) confirmation: Option<Result<(), String>>,
    /// The revision of the stored users from which it has its user.
    pub(crate) revision: u64,
    /// The number of wrong passwords since its last login.
    pub(crate) failed_logins: u32,
    /// The user's limits for the engine, with the number of the catalog for which they were made.
    pub(super) limits_text: Option<(u64, Option<String>)>,
    /// The last preamble, with what it has. Most commands can share it.
    pub(super) last_preamble: Option<(PreambleContent, Preamble)>,
    /// The user for the audit trail, once a command has needed that.
    pub(super) actor: Option<Arc<Actor>>,
    /// Set by MONITOR.
    pub(crate) is_monitor: bool,
    /// Set by REPLCONF RDB-ONLY.
    pub(crate) wants_only_rdb: bool,
    /// Whether reads may be stale.
    pub(crate) read_only: bool,
    pub(crate) transaction: Option<Queue>,
    pub(crate) watch: Watch,
    pub(crate) watched: WatchedKeys,
    pub(crate) subscribed: Subscribed,
    /// Counts the client while it has subscriptions.
    pub(crate) as_subscriber: Option<Member>,
    pub(crate) discovery: Discovery,
    pub(crate) tracking: Option<TrackingOptions>,
    /// Set once a script has been asked for the keys that it reads.
    pub(crate) tracked_scripts: Option<TrackedScripts>,
    /// Whether the next command has already waited for the node to apply the committed entries.
    pub(crate) has_awaited_log: bool,
    /// Set while a command runs that may let the client wait for data.
    pub(crate) wait: Option<Wait>,
    /// The receivers of the PUBLISH that starts next.
    pub(crate) receivers: ReceiverCount,
    /// The last command, for CLIENT LIST.
    pub(crate) last: CommandName,
}

/// The scripts in progress whose keys have to be tracked.
#[derive(Copy, Clone, Debug)]
pub(crate) struct TrackedScripts {
    /// The last entry that the node had applied when the first of them began.
    pub(super) applied: u64,
    /// Whether all of them are entries of the log.
    pub(super) are_writes: bool,
}

/// Which commands get a reply, as CLIENT REPLY has chosen.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) enum ReplyMode {
    #[default]
    On,
    Off,
    /// All but the next one.
    SkipNext,
}

impl ReplyMode {
    /// Applies the argument of CLIENT REPLY. Returns false if it is unknown.
    pub(crate) fn choose(&mut self, mode: &[u8]) -> bool {
        *self = match &mode.to_ascii_lowercase()[..] {
            b"on" => ReplyMode::On,
            b"off" => ReplyMode::Off,
            b"skip" if *self == ReplyMode::Off => ReplyMode::Off,
            b"skip" => ReplyMode::SkipNext,
            _ => return false,
        };
        true
    }

    /// Returns whether the command that begins now gets no reply.
    pub(crate) fn mutes_next(&mut self) -> bool {
        let is_muted = *self != ReplyMode::On;
        if *self == ReplyMode::SkipNext {
            *self = ReplyMode::On;
        }
        is_muted
    }
}

impl Session {
    /// Creates the state of a new connection, which is logged in if `default` needs no password.
    pub(crate) fn new(credentials: &Credentials) -> Session {
        let mut session = Session { is_confirmed: credentials.is_confirmed(), ..Session::default() };
        let users = credentials.users();
        session.set_user(users.anonymous(), &users, credentials);
        session
    }

    /// Gives the session one of these users, or none.
    pub(crate) fn set_user(&mut self, user: Option<&Arc<User>>, users: &Directory, credentials: &Credentials) {
        (self.revision, self.last_preamble, self.actor) = (users.revision.unwrap_or(0), None, None);
        if user.map(Arc::as_ptr) != self.user.as_ref().map(Arc::as_ptr) {
            user.iter().for_each(|user| credentials.on_use(user));
            (self.user, self.limits_text, self.has_new_rights) = (user.cloned(), None, true);
        }
    }

    pub(crate) fn user_name(&self) -> Option<&str> {
        self.user.as_ref().map(|user| user.name.as_str())
    }

    pub(crate) fn user_id(&self) -> Option<UserId> {
        self.user.as_ref().map(|user| user.id())
    }

    /// Returns the key patterns of the user; `None` if it may use all keys.
    #[inline]
    pub(crate) fn patterns(&self) -> Option<&Patterns> {
        self.user.as_ref()?.rights.keys.as_ref()
    }

    pub(crate) fn is_logged_in(&self) -> bool {
        self.user.is_some()
    }

    /// Returns whether the client uses a public Sentinel port without a login. It keeps the small
    /// limits of a client that has not logged in, and gives way to others.
    pub(crate) fn is_guest(&self, options: &Options) -> bool {
        options.is_sentinel_public && self.discovery.port.is_sentinel() && !self.is_logged_in()
    }

    /// Returns the only user whose connections this one may see and control, if it is limited so.
    pub(crate) fn only_user(&self) -> Option<UserId> {
        self.patterns().and(self.user_id())
    }

    /// Ends the watch in this session, and returns it.
    pub(crate) fn take_watch(&mut self) -> Watch {
        self.watched = WatchedKeys::default();
        std::mem::take(&mut self.watch)
    }

    /// Marks the transaction as aborted, because a command was refused.
    pub(crate) fn mark_aborted(&mut self) {
        if let Some(queue) = &mut self.transaction {
            queue.abort();
        }
    }

    /// Returns the memory that the queued transaction uses, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.transaction.as_ref().map_or(0, Queue::held_bytes)
    }

    /// Returns whether the keys of the current command have to be tracked, if it is a read.
    pub(crate) fn caches_reads(&self) -> bool {
        self.tracking.is_some_and(TrackingOptions::caches_reads)
    }

    /// Returns the consistency of reads. They are never stale while keys are watched, because a
    /// stale read could miss changes from before the WATCH.
    pub(crate) fn consistency(&self) -> Consistency {
        if self.read_only && self.watch == Watch::None { Consistency::Stale } else { Consistency::Linearizable }
    }

    /// Returns whether the client expects only messages, and could not tell a reply from them.
    pub(crate) fn expects_only_messages(&self) -> bool {
        (self.subscribed.count() > 0 || self.discovery.events.count() > 0) && self.protocol == Protocol::Resp2
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::features::transaction::QueuedCommand;
    use crate::testing::words;
    use outboard_wire::entry_limits::RequestLimits;

    const FIXED: &RequestLimits = &RequestLimits::FIXED;

    #[test]
    fn an_aborted_transaction_drops_its_commands() {
        let mut session = Session { transaction: Some(Queue::new()), ..Session::default() };
        session
            .transaction
            .as_mut()
            .expect("just set")
            .push(QueuedCommand::Engine(words("get k")), FIXED)
            .expect("it fits");
        session.mark_aborted();
        let queue = session.transaction.as_mut().expect("the transaction is still there");
        queue.push(QueuedCommand::Engine(words("get k")), FIXED).expect("the command is accepted and dropped");
        assert!(queue.is_aborted && queue.commands.is_empty());
    }
}
