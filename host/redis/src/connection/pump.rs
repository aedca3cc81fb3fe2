//! The commands of a connection: starts those that are allowed now, and writes the replies for the
//! responses that have arrived.

use super::Stage;
use super::intake::Fault;
use super::refusal::Errors;
use super::{Connection, Turn};
use crate::backend::DynBackend;
use crate::commands::context::call::Call;
use crate::commands::context::expected::{Expected, ReplyKind};
use crate::commands::dispatch::execute::{Then, execute, refuse};
use crate::commands::dispatch::parse::{ParsedCommand, parse_command};
use crate::commands::dispatch::prepare::{Delay, prepare};
use crate::commands::dispatch::respond::{respond, retryable_error};
use crate::commands::engine::catalog::Commands;
use crate::protocol::http;
use crate::replies::admission::Concurrency;
use crate::replies::inbox::Completion;
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_wire::client::Response;
use outboard_wire::limits::redis::{SMALL_BYTES, TURN_TIME};
use std::io;
use std::task::Context;
use std::time::Instant;

/// Why no further command can start now.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Stall {
    /// All received data is used up.
    NeedsInput,
    /// A command has to wait for commands in progress, or for the end of a pause.
    Blocked,
    /// Too many commands are in progress, or too many replies are unread.
    Full,
    /// The time of this turn is over.
    TimeSliceOver,
    /// The connection is ending.
    Ended,
}

impl Connection {
    // ---- Commands

    /// Executes the commands that may start now, and writes as many replies as the socket accepts.
    pub(super) fn pump(&mut self, turn: &mut Turn<'_>) -> io::Result<()> {
        self.now = Instant::now();
        self.pump_now(turn)
    }

    /// Like [`Self::pump`], when the clock has just been read.
    pub(super) fn pump_now(&mut self, turn: &mut Turn<'_>) -> io::Result<()> {
        let stop = self.advance(turn);
        self.intake.needs_input = stop == Stall::NeedsInput;
        let written = self.flush(&turn.listener.accounts)?;
        if stop == Stall::TimeSliceOver {
            self.wake_after_others();
        } else if stop == Stall::Full && written && !self.replies.is_full(&turn.listener.accounts.budgets.replies) {
            // Continue in the next turn.
            self.wake();
        }
        Ok(())
    }

    fn advance(&mut self, turn: &mut Turn<'_>) -> Stall {
        let listener = turn.listener;
        let commands = turn.commands.current(&*listener.backend);
        let mut started = 0;
        loop {
            match self.refusal.write_errors(&mut self.replies, self.session.protocol, &listener.accounts.counters) {
                Errors::None => {}
                Errors::BehindReplies => return Stall::Blocked,
                Errors::Unfinished => return Stall::Full,
                Errors::EndConnection if self.stage == Stage::Open => self.close(),
                Errors::EndConnection => {}
            }
            if self.stage != Stage::Open {
                return Stall::Ended;
            }
            let is_refusing = self.refusal.is_open();
            if !is_refusing && self.replies.is_full(&listener.accounts.budgets.replies) {
                return Stall::Full;
            }
            // Commands after one that runs alone may depend on it, even in how they have to be
            // parsed.
            if !is_refusing && !self.replies.admission.admits(Concurrency::Any) {
                return Stall::Blocked;
            }
            let mut command = match self.intake.waiting.take() {
                Some(command) => command,
                None => {
                    match self.intake.next(&self.session, &commands, &listener.shared.credentials, &*listener.backend) {
                        Ok(Some(command)) => {
                            self.memory.on_request_end();
                            command
                        }
                        Ok(None) => return Stall::NeedsInput,
                        Err(fault) => {
                            self.memory.on_request_end();
                            self.on_fault(fault, &commands, turn);
                            return Stall::Ended;
                        }
                    }
                }
            };
            if let Some(error) = self.refusal.take_half() {
                self.refuse_pipeline(error);
            }
            if let ParsedCommand::Postponed { arguments } = &mut command
                && (!commands.is_starting || self.refusal.is_open())
            {
                command = parse_command(&commands, std::mem::take(arguments));
            }
            // Only commands that the listener implements can take long themselves.
            let is_own = matches!(command, ParsedCommand::Builtin { .. });
            if self.refusal.is_open() {
                let refused = refuse(&mut self.call(turn, &commands), &command);
                self.refusal.count(refused);
            } else if let Some(stall) = self.start(command, &commands, turn) {
                return stall;
            }
            started += 1;
            self.intake.received = Bytes::new();
            if (is_own || started % 8 == 0) && self.now.elapsed() >= TURN_TIME {
                return Stall::TimeSliceOver;
            }
        }
    }

    /// Starts a command, or keeps it and returns why it can't start yet.
    fn start(&mut self, command: ParsedCommand, commands: &Commands, turn: &mut Turn<'_>) -> Option<Stall> {
        let mut call = self.call(turn, commands);
        let prepared = match prepare(&mut call, &command) {
            Ok(prepared) => prepared,
            Err(delay) => {
                self.intake.waiting = Some(command);
                return Some(match delay {
                    Delay::EarlierCommands | Delay::Pause => Stall::Blocked,
                    Delay::NextTurn => Stall::TimeSliceOver,
                });
            }
        };
        let is_valid = matches!(command, ParsedCommand::Builtin { .. } | ParsedCommand::Engine { .. });
        match execute(&mut call, command, prepared) {
            Then::Continue => {}
            Then::Watch => self.wake(),
            Then::Refuse(error, refused) => {
                self.refuse_pipeline(error);
                self.refusal.count(refused);
            }
            Then::Close => self.close(),
        }
        self.standing.has_commanded |= is_valid;
        None
    }

    /// Lends a command the parts that it works on.
    pub(super) fn call<'a>(&'a mut self, turn: &'a mut Turn<'_>, commands: &'a Commands) -> Call<'a> {
        Call {
            listener: turn.listener,
            commands,
            info: &mut self.info,
            session: &mut self.session,
            replies: &mut self.replies,
            requests: turn.requests,
            received: &mut self.intake.received,
            has_caught_up: &mut self.intake.has_caught_up,
            has_current_users: &mut self.intake.has_current_users,
            now: self.now,
            is_muted: false,
        }
    }

    /// Ends a connection whose bytes are no commands.
    fn on_fault(&mut self, fault: Fault, commands: &Commands, turn: &mut Turn<'_>) {
        let (listener, peer) = (turn.listener, self.info.peer);
        match fault {
            Fault::Tls => {
                listener.accounts.log_event(
                    LogTopic::Tls,
                    peer,
                    format_args!("disconnected: TLS on a port without TLS"),
                );
                self.stage = Stage::Over;
            }
            Fault::Http => {
                listener.accounts.log_event(LogTopic::Http, peer, format_args!("disconnected: HTTP on the Redis port"));
                self.replies.append(|out| out.extend_from_slice(http::ANSWER));
                self.close();
            }
            Fault::Protocol(error) => {
                let text = error.text();
                let shown = String::from_utf8_lossy(&text).replace(char::is_control, "?");
                listener.accounts.log_event(
                    LogTopic::Protocol,
                    peer,
                    format_args!("disconnected: protocol error: {shown}"),
                );
                // It would precede the errors of the refused commands.
                if !self.refusal.is_active() {
                    let error = [b"ERR Protocol error: ", text.as_slice()].concat();
                    self.call(turn, commands).reply_harmless_error(&error);
                }
                self.close();
            }
        }
    }

    // ---- Responses

    /// Stores a response. Returns true if it is the first one since
    /// [`Connection::process_completions`] was last called.
    pub(crate) fn on_completion(
        &mut self,
        sequence: u64,
        mut completion: Completion,
        now: Instant,
        backend: &dyn DynBackend,
    ) -> bool {
        self.now = now;
        let expected = self.replies.order.expected(sequence);
        if let Completion::Read(Response::Rejected(error), _) | Completion::Answer(Response::Rejected(error)) =
            &completion
            && expected.asks_for_write(error)
        {
            completion = Completion::NeedsWrite;
        }
        let (kind, bytes) = (&expected.kind, completion.bytes());
        if bytes > SMALL_BYTES && matches!(kind, ReplyKind::Read(..)) && !self.replies.has_room_for(sequence, bytes) {
            completion = Completion::NoMemory(bytes);
        }
        if let Some(error) = retryable_error(kind, &completion, backend) {
            self.refuse_pipeline(error);
        }
        self.replies.on_completion(sequence, completion, now);
        !std::mem::replace(&mut self.replies.has_news, true)
    }

    /// Sends the replies for all responses that have arrived, and starts the commands that waited
    /// for them.
    pub(crate) fn process_completions(&mut self, turn: &mut Turn<'_>) {
        self.replies.has_news = false;
        if self.stage == Stage::Over {
            return;
        }
        let was_starved = self.intake.needs_input;
        self.write_replies(turn);
        // There are no commands to execute.
        let result =
            if self.intake.needs_input { self.flush(&turn.listener.accounts).map(drop) } else { self.pump(turn) };
        self.end_turn(turn);
        let blocked = result.is_err() || !self.replies.output.is_empty() || self.socket.transport.wants_write();
        if let Err(error) = &result {
            self.on_socket_error(error);
        }
        if blocked
            || self.stage != Stage::Open
            || self.refusal.is_active()
            || self.intake.needs_input && !was_starved
            || self.replies.deliveries.is_full()
        {
            self.wake();
        }
    }

    /// Writes the replies whose turn has come. An open refusal holds back the error that has caused
    /// it.
    fn write_replies(&mut self, turn: &mut Turn<'_>) {
        let (listener, tables) = (turn.listener, turn.commands);
        let mut commands = tables.known();
        while let Some((Expected { kind, .. }, completion)) = self.replies.order.first_answered()
            && !(self.refusal.is_open() && retryable_error(kind, completion, &*listener.backend).is_some())
            && let Some((expected, completion, after)) = self.replies.order.pop()
        {
            if expected.kind.describes_engine() {
                commands = tables.current(&*listener.backend);
            }
            if matches!(completion, Completion::Abandoned) && self.stage == Stage::Open {
                self.stop_reading(Stage::Ending { by_client: true });
            }
            let completion = if let Completion::Taken(response, receipt) = completion {
                self.replies.deliveries.push(receipt);
                Completion::Answer(response)
            } else {
                completion
            };
            respond(&mut self.call(turn, &commands), expected, completion);
            if !after.is_empty() {
                self.replies.output.small().extend_from_slice(&after);
            }
        }
    }

    // ---- Refusals

    /// Refuses the commands that have not started, and those that arrive until the client pauses.
    pub(super) fn refuse_pipeline(&mut self, error: String) {
        self.wake();
        self.refusal.open(error);
        self.replies.order.refuse_writes();
    }

    /// Sends the reads whose turn it is to become a write.
    pub(super) fn send_writes_of_reads(&mut self, turn: &mut Turn<'_>) {
        while let Some((sequence, expected)) = self.replies.order.next_write() {
            let (body, ticket) = (expected.become_write(), self.replies.route.ticket(sequence));
            if self.replies.order.is_refused(sequence) {
                let refusal = Response::NotDone("the pipeline of this command was refused; nothing was changed".into());
                turn.listener.inbox.push(ticket, Completion::Answer(refusal));
            } else {
                turn.requests.push(self.replies.request(ticket, body, false, turn.listener.options.timeout_ms));
            }
        }
    }

    /// Continues a refusal after all output has been written.
    pub(super) fn continue_refusal(&mut self, cx: &mut Context<'_>, turn: &mut Turn<'_>) -> io::Result<()> {
        if self.refusal.is_open() {
            if !self.has_stopped_sending(cx) {
                return Ok(());
            }
            let is_half = self.intake.input.is_half();
            self.refusal.close(is_half, &mut self.session, &mut self.replies.order, &*turn.listener.backend);
            self.write_replies(turn);
        }
        self.pump(turn)?;
        if !self.refusal.is_active() || !self.replies.output.is_empty() {
            self.wake();
        }
        Ok(())
    }

    /// Returns whether the refusal can be closed. If not, the task is woken when that may change.
    fn has_stopped_sending(&mut self, cx: &mut Context<'_>) -> bool {
        let has_more =
            || !self.intake.needs_input || self.intake.input.has_backlog() || self.socket.transport.has_input();
        let has_writes = self.replies.admission.has_writes() || self.replies.order.has_writes();
        if has_writes || self.stage == Stage::Open && has_more() {
            return false;
        }
        self.stage != Stage::Open || self.refusal.has_paused(cx, self.info.active, self.intake.input.is_half())
    }
}
