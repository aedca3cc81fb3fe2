//! What commands know about their connection: its description, and the session that they change.

use crate::access::credentials::Credentials;
use crate::access::directory::Proof;
use crate::access::patterns::Patterns;
use crate::access::user::{User, UserId};
use crate::commands::engine::catalog::Commands;
use crate::commands::engine::script_rules;
use crate::features::blocking::Wait;
use crate::features::client_counts::{Member, WatchedKeys};
use crate::features::command_stats::CommandName;
use crate::features::discovery::Discovery;
use crate::features::guards::Refusal;
use crate::features::subscriptions::{ReceiverCount, Subscribed};
use crate::features::tracking::TrackingOptions;
use crate::features::transaction::{Queue, Watch};
use crate::options::Options;
use bytes::Bytes;
use outboard_resp::Protocol;
use outboard_wire::client::Consistency;
use outboard_wire::context::Context;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

/// A context; whether its word has the user's patterns, rules, name and other limits; the
/// refusal in it; and the number of the catalog, if the user's rules depend on it.
type WordContent = (Context, [bool; 4], Option<Refusal>, Option<u64>);

/// Information about a connection for CLIENT LIST and other connections.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionInfo {
    pub(crate) id: u64,
    pub(crate) peer: SocketAddr,
    pub(crate) local: SocketAddr,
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
    /// Why the next command could not wait for a leader to confirm the users.
    pub(crate) unconfirmed: Option<String>,
    /// The rules for its scripts, with the number of the catalog for which they were made.
    script_rules: RefCell<Option<(u64, Bytes)>>,
    /// The last context word, with what it has. Most commands can share it.
    pub(crate) last_word: Option<(WordContent, Bytes)>,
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
    /// Set while a command runs that may let the client wait for data.
    pub(crate) wait: Option<Wait>,
    /// The receivers of the PUBLISH that starts next.
    pub(crate) receivers: ReceiverCount,
    /// The last command, for CLIENT LIST.
    pub(crate) last: CommandName,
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
        session.set_user(credentials.users().anonymous().cloned(), credentials);
        session
    }

    pub(crate) fn set_user(&mut self, user: Option<Arc<User>>, credentials: &Credentials) {
        user.iter().for_each(|user| credentials.on_use(user));
        (self.user, self.last_word, self.script_rules, self.has_new_rights) = (user, None, RefCell::default(), true);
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

    #[inline]
    pub(crate) fn has_script_rules(&self) -> bool {
        self.user.as_ref().is_some_and(|user| script_rules::are_needed(&user.rights))
    }

    /// Returns the rules that the engine enforces in the user's scripts, if it has any.
    pub(crate) fn script_rules(&self, commands: &Commands) -> Option<Bytes> {
        let user = self.user.as_ref().filter(|_| self.has_script_rules())?;
        let mut known = self.script_rules.borrow_mut();
        known.take_if(|(catalog, _)| *catalog != commands.number);
        Some(known.get_or_insert_with(|| (commands.number, script_rules::translate(&user.rights, commands))).1.clone())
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

    const FIXED: &RequestLimits = &RequestLimits { entry: None, long_arguments: false };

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
