//! The state of a transaction before EXEC: the queued commands with their limits, and the watch.

use crate::replies::admission::Concurrency;
use bytes::{Bytes, BytesMut};
use outboard_wire::client::argument_bytes;
use outboard_wire::entry_limits::{Oversize, RequestLimits};
use outboard_wire::limits::TRANSACTION_COMMANDS_MAX;
use outboard_wire::limits::redis::TRANSACTION_DESCRIPTIONS_MAX;
use std::time::Instant;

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

/// What a transaction has to know about a command of the listener.
#[derive(Copy, Clone, Debug)]
pub(crate) struct QueuedBuiltin {
    /// The name of its row in the table.
    pub(crate) name: &'static str,
    /// Whether the reply is so short that a transaction may contain thousands of them.
    pub(crate) is_short: bool,
    /// Whether the reply repeats names that the client has chosen.
    pub(crate) describes_client: bool,
    /// Whether the command changes the database.
    pub(crate) selects: bool,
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
    /// Whether one of the commands writes or publishes.
    pub(crate) writes: bool,
    /// The replies to its PUBSUB commands, or why there are none. They are fetched just before EXEC.
    pub(crate) surveyed: Option<Result<Vec<Bytes>, String>>,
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
    Builtin(QueuedBuiltin, Vec<Bytes>),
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

impl Queue {
    pub(crate) fn new() -> Queue {
        Queue {
            since: Instant::now(),
            commands: Vec::new(),
            is_aborted: false,
            selects: false,
            writes: false,
            surveyed: None,
            bytes: 0,
            long: 0,
            about_client: 0,
        }
    }

    /// Drops the commands, because one was refused. EXEC then does nothing.
    pub(crate) fn abort(&mut self) {
        *self = Queue { is_aborted: true, ..Queue::new() };
    }

    /// Returns the memory that the commands use, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.bytes
    }

    /// Returns which other commands may be in progress during the EXEC of these commands.
    pub(crate) fn concurrency(&self) -> Concurrency {
        match (self.is_aborted, self.selects) {
            (true, _) => Concurrency::Any,
            // The database of later commands depends on the result.
            (false, true) => Concurrency::Alone,
            (false, false) => Concurrency::Write,
        }
    }

    /// Returns the commands of the engine.
    pub(crate) fn of_engine(&self) -> impl Iterator<Item = &[Bytes]> {
        self.commands.iter().filter_map(|command| match command {
            QueuedCommand::Engine(arguments) => Some(&arguments[..]),
            QueuedCommand::Builtin(..) | QueuedCommand::Publish(..) => None,
        })
    }

    /// Counts bytes that EXEC adds to the next command.
    pub(crate) fn add_bytes(&mut self, bytes: usize) {
        self.bytes += if self.is_aborted { 0 } else { bytes };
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
        if matches!(&command, QueuedCommand::Builtin(builtin, _) if !builtin.is_short) {
            if self.long >= TRANSACTION_DESCRIPTIONS_MAX {
                return Err(QueueError::Descriptions);
            }
            self.long += 1;
        }
        if matches!(&command, QueuedCommand::Builtin(builtin, _) if builtin.describes_client) {
            if self.about_client >= TRANSACTION_COMMANDS_MAX {
                return Err(QueueError::AboutClient);
            }
            self.about_client += 1;
        }
        self.selects |= matches!(&command, QueuedCommand::Builtin(builtin, _) if builtin.selects);
        self.writes |= matches!(&command, QueuedCommand::Publish(..));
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

    const FIXED: &RequestLimits = &RequestLimits::FIXED;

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
}
