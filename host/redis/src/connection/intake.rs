//! What a client has sent and the connection has not started yet.

use crate::access::credentials::Credentials;
use crate::backend::DynBackend;
use crate::commands::context::session::Session;
use crate::commands::dispatch::early::is_answered_early;
use crate::commands::dispatch::parse::{ParsedCommand, parse_command, parse_for_sentinel};
use crate::commands::engine::catalog::Commands;
use crate::protocol::input::{InputBuffer, Request};
use crate::protocol::request::{Bounds, ProtocolError, TooLarge};
use bytes::Bytes;

/// The first byte of a TLS handshake. No command begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// The received bytes, and the next command.
pub(super) struct Intake {
    pub(super) input: InputBuffer,
    /// A command that has to wait for commands in progress.
    pub(super) waiting: Option<ParsedCommand>,
    /// The bytes of the command that was parsed last, until it has started.
    pub(super) received: Bytes,
    /// Whether all received bytes are used up and more are needed.
    pub(super) needs_input: bool,
    /// Whether the node has applied all writes that preceded the commands received so far.
    pub(super) has_caught_up: bool,
    /// Whether a leader was asked for the users after these commands.
    pub(super) has_current_users: bool,
    /// Whether nothing has been received yet.
    is_new: bool,
}

/// Why the received bytes are no commands.
pub(super) enum Fault {
    /// They begin a TLS handshake.
    Tls,
    Http,
    Protocol(ProtocolError),
}

impl Intake {
    pub(super) fn new() -> Intake {
        let (input, received) = (InputBuffer::default(), Bytes::new());
        Intake {
            input,
            waiting: None,
            received,
            needs_input: true,
            has_caught_up: false,
            has_current_users: false,
            is_new: true,
        }
    }

    /// Parses the next command. Returns `None` if it has not been received completely.
    pub(super) fn next(
        &mut self,
        session: &Session,
        commands: &Commands,
        credentials: &Credentials,
        backend: &dyn DynBackend,
    ) -> Result<Option<ParsedCommand>, Fault> {
        if std::mem::take(&mut self.is_new) && self.input.unused().first() == Some(&TLS_HANDSHAKE) {
            return Err(Fault::Tls);
        }
        let bounds =
            Bounds { queued_bytes: session.held_bytes(), ..Bounds::new(&commands.limits, session.is_logged_in()) };
        let Some(request) = self.input.next(&bounds).map_err(Fault::Protocol)? else { return Ok(None) };
        Ok(Some(match request {
            Request::Command(arguments) => {
                self.received = self.input.last_command();
                if session.discovery.port.is_sentinel() {
                    parse_for_sentinel(commands, arguments, backend)
                } else if commands.is_starting && !is_answered_early(&arguments, credentials) {
                    ParsedCommand::Postponed { arguments }
                } else {
                    parse_command(commands, arguments)
                }
            }
            Request::Refused(TooLarge::NoMemory) => ParsedCommand::NoMemory,
            // The node does not know the limits yet.
            Request::Refused(TooLarge::Limit(_)) if commands.manifest().is_none() => ParsedCommand::NoEngineYet,
            Request::Refused(TooLarge::Limit(how)) => {
                ParsedCommand::Rejected { error: commands.refusal(how, backend).into_bytes(), exec: false }
            }
            Request::Http => return Err(Fault::Http),
        }))
    }

    /// Returns whether all that was received has started.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_none() && self.input.unused().is_empty() && !self.input.has_backlog()
    }

    /// Returns the memory of the received bytes and of the waiting command, in bytes.
    pub(super) fn held_bytes(&self) -> usize {
        self.input.held_bytes() + self.waiting.as_ref().map_or(0, ParsedCommand::held_bytes)
    }
}
