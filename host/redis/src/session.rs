//! The session state of a connection: protocol version, database, names, login, and the
//! transaction that is being queued.

use crate::commands::builtin::{LocalCommand, Spec};
use crate::limits::TRANSACTION_DESCRIPTIONS_MAX;
use crate::subscriptions::Subscribed;
use crate::users::Revision;
use bytes::{Bytes, BytesMut};
use outboard_resp::Protocol;
use outboard_wire::client::argument_bytes;
use outboard_wire::entry_limits::{Oversize, RequestLimits};
use outboard_wire::limits::TRANSACTION_COMMANDS_MAX;
use std::time::Instant;

/// The session state of one connection.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) protocol: Protocol,
    /// Set by SELECT.
    pub(crate) database: u8,
    pub(crate) replies: Replies,
    /// Set by CLIENT SETNAME; empty by default.
    pub(crate) name: String,
    pub(crate) library_name: String,
    pub(crate) library_version: String,
    /// The user that is logged in.
    pub(crate) user: Option<String>,
    /// The hash and the role with which it has logged in; `None` on a listener without users.
    pub(crate) revision: Option<Revision>,
    /// Whether reads may be stale.
    pub(crate) read_only: bool,
    pub(crate) transaction: Option<Queue>,
    pub(crate) watch: Watch,
    pub(crate) subscribed: Subscribed,
    pub(crate) tracking: Option<TrackingOptions>,
    pub(crate) last: Last,
}

/// What CLIENT TRACKING has chosen.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) struct TrackingOptions {
    pub(crate) keys: TrackedKeys,
    /// The ID of the connection that gets the invalidations instead.
    pub(crate) redirect: Option<u64>,
    /// Has no effect: the log does not say which connection has written.
    pub(crate) no_loop: bool,
    /// Whether CLIENT CACHING has made an exception for the next command or transaction.
    pub(crate) is_exception: bool,
}

/// The keys whose changes a client learns of.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) enum TrackedKeys {
    /// Those that it reads.
    #[default]
    Read,
    /// Those that it reads after CLIENT CACHING YES.
    OptIn,
    /// Those that it reads, except after CLIENT CACHING NO.
    OptOut,
    /// Those with its prefixes.
    Broadcast,
}

/// Which commands get a reply, as CLIENT REPLY has chosen.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Replies {
    On,
    Off,
    /// All but the next one.
    SkipNext,
}

impl Replies {
    /// Applies the argument of CLIENT REPLY. Returns false if it is unknown.
    pub(crate) fn choose(&mut self, mode: &[u8]) -> bool {
        *self = match &mode.to_ascii_lowercase()[..] {
            b"on" => Replies::On,
            b"off" => Replies::Off,
            b"skip" if *self == Replies::Off => Replies::Off,
            b"skip" => Replies::SkipNext,
            _ => return false,
        };
        true
    }

    /// Returns whether the command that begins now gets no reply.
    pub(crate) fn mutes_next(&mut self) -> bool {
        let is_muted = *self != Replies::On;
        if *self == Replies::SkipNext {
            *self = Replies::On;
        }
        is_muted
    }
}

/// State of WATCH.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) enum Watch {
    #[default]
    None,
    /// The keys are watched by the watcher with this number.
    By(u64),
    /// A WATCH failed. Its keys may have changed unnoticed, so EXEC must do nothing.
    Broken,
}

/// The last command, for CLIENT LIST.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) enum Last {
    #[default]
    None,
    Builtin(&'static Spec),
    Engine(usize),
}

/// The commands since MULTI.
#[derive(Debug)]
pub(crate) struct Queue {
    pub(crate) since: Instant,
    pub(crate) commands: Vec<QueuedCommand>,
    /// Whether a command was refused while queueing, so that EXEC does nothing.
    pub(crate) is_aborted: bool,
    /// Whether one of the commands is SELECT.
    pub(crate) selects: bool,
    /// Size of the commands, including the overhead of keeping them, in bytes.
    bytes: usize,
    /// Number of commands with long replies.
    long: usize,
    /// Number of commands that describe the client.
    about_client: usize,
}

/// A command in a transaction.
#[derive(Debug)]
pub(crate) enum QueuedCommand {
    Builtin(LocalCommand, Vec<Bytes>),
    Engine(Vec<Bytes>),
    /// A PUBLISH, and the number of its receivers.
    Publish(Vec<Bytes>, usize),
}

/// Why a command cannot be added to a transaction.
#[derive(Copy, Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub(crate) enum QueueError {
    #[error("ERR the transaction exceeds a limit of the cluster")]
    Limit(Oversize),
    #[error("ERR a transaction has at most {TRANSACTION_COMMANDS_MAX} commands that describe the client")]
    AboutClient,
    #[error("ERR a transaction has at most {TRANSACTION_DESCRIPTIONS_MAX} commands that describe the server")]
    Descriptions,
}

impl Session {
    /// Creates the state of a new connection. If the listener has no users (`open`), the client
    /// counts as logged in.
    pub(crate) fn new(open: bool) -> Session {
        Session {
            protocol: Protocol::Resp2,
            database: 0,
            replies: Replies::On,
            name: String::new(),
            library_name: String::new(),
            library_version: String::new(),
            user: open.then(|| crate::users::DEFAULT.to_owned()),
            revision: None,
            read_only: false,
            transaction: None,
            watch: Watch::None,
            subscribed: Subscribed::default(),
            tracking: None,
            last: Last::None,
        }
    }

    pub(crate) fn is_logged_in(&self) -> bool {
        self.user.is_some()
    }

    /// Marks the transaction as aborted, because a command was refused.
    pub(crate) fn mark_aborted(&mut self) {
        if let Some(queue) = &mut self.transaction {
            *queue = Queue { is_aborted: true, ..Queue::new() };
        }
    }

    /// Returns the memory that the queued transaction uses, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.transaction.as_ref().map_or(0, |queue| queue.bytes)
    }

    /// Returns whether the keys of the current command have to be tracked, if it is a read.
    pub(crate) fn caches_reads(&self) -> bool {
        self.tracking.is_some_and(|options| match options.keys {
            TrackedKeys::Read => true,
            TrackedKeys::OptIn => options.is_exception,
            TrackedKeys::OptOut => !options.is_exception,
            TrackedKeys::Broadcast => false,
        })
    }
}

impl Queue {
    pub(crate) fn new() -> Queue {
        Queue {
            since: Instant::now(),
            commands: Vec::new(),
            is_aborted: false,
            selects: false,
            bytes: 0,
            long: 0,
            about_client: 0,
        }
    }

    /// Adds a command.
    pub(crate) fn push(&mut self, command: QueuedCommand, limits: &RequestLimits) -> Result<(), QueueError> {
        if self.is_aborted {
            return Ok(());
        }
        let (QueuedCommand::Builtin(_, arguments)
        | QueuedCommand::Engine(arguments)
        | QueuedCommand::Publish(arguments, _)) = &command;
        let bytes = argument_bytes(arguments);
        if self.commands.len() >= limits.arguments() {
            return Err(QueueError::Limit(Oversize::Commands));
        }
        if self.bytes + bytes > limits.command_bytes() {
            return Err(QueueError::Limit(Oversize::Transaction));
        }
        if matches!(&command, QueuedCommand::Builtin(builtin, _) if !builtin.is_short()) {
            if self.long >= TRANSACTION_DESCRIPTIONS_MAX {
                return Err(QueueError::Descriptions);
            }
            self.long += 1;
        }
        if matches!(&command, QueuedCommand::Builtin(LocalCommand::ClientInfo | LocalCommand::ClientGetName, _)) {
            if self.about_client >= TRANSACTION_COMMANDS_MAX {
                return Err(QueueError::AboutClient);
            }
            self.about_client += 1;
        }
        self.selects |= matches!(&command, QueuedCommand::Builtin(LocalCommand::Select, _));
        self.bytes += bytes;
        self.commands.push(match command {
            QueuedCommand::Builtin(builtin, arguments) => QueuedCommand::Builtin(builtin, detached(&arguments)),
            QueuedCommand::Engine(arguments) => QueuedCommand::Engine(detached(&arguments)),
            QueuedCommand::Publish(arguments, receivers) => QueuedCommand::Publish(detached(&arguments), receivers),
        });
        Ok(())
    }
}

/// Copies the arguments into a buffer of their own. Queued commands may be kept for a long time and
/// must not keep the buffer alive in which they arrived.
fn detached(arguments: &[Bytes]) -> Vec<Bytes> {
    let mut all = BytesMut::with_capacity(arguments.iter().map(Bytes::len).sum());
    arguments.iter().for_each(|argument| all.extend_from_slice(argument));
    let mut all = all.freeze();
    arguments.iter().map(|argument| all.split_to(argument.len())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::words;
    use outboard_wire::limits::{LONG_TRANSACTION_COMMANDS_MAX, TRANSACTION_BYTES_MAX};

    const FIXED: &RequestLimits = &RequestLimits { entry: None, long_arguments: false };

    #[test]
    fn a_queued_transaction_is_limited_and_copies_its_arguments() {
        let mut queue = Queue::new();
        let large = Bytes::from(vec![b'x'; 1 << 20]);
        queue
            .push(QueuedCommand::Engine(vec![large.slice(..3), large.slice(5..5), large.slice(7..8)]), FIXED)
            .expect("it fits");
        let QueuedCommand::Engine(arguments) = &queue.commands[0] else { panic!("an engine's command") };
        assert_eq!(arguments, &["xxx", "", "x"]);
        assert!(large.is_unique(), "the queue does not keep the large buffer alive");
        for _ in 1..LONG_TRANSACTION_COMMANDS_MAX {
            queue.push(QueuedCommand::Engine(words("get k")), FIXED).expect("it fits");
        }
        assert_eq!(
            queue.push(QueuedCommand::Engine(words("get k")), FIXED),
            Err(QueueError::Limit(Oversize::Commands))
        );
        let mut queue = Queue::new();
        for _ in 1..TRANSACTION_BYTES_MAX / large.len() {
            queue.push(QueuedCommand::Engine(vec![large.clone()]), FIXED).expect("it fits");
        }
        assert_eq!(
            queue.push(QueuedCommand::Engine(vec![large]), FIXED),
            Err(QueueError::Limit(Oversize::Transaction))
        );
        assert_eq!(
            queue.push(QueuedCommand::Engine(vec![Bytes::new(); 1 << 16]), FIXED),
            Err(QueueError::Limit(Oversize::Transaction)),
            "empty arguments count too"
        );
    }

    #[test]
    fn an_aborted_transaction_drops_its_commands() {
        let mut session = Session::new(true);
        session.transaction = Some(Queue::new());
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
