//! Refuses all commands that a connection has received and not started. There are two reasons:
//!
//! - A command has failed with an error after which clients send the whole pipeline again. Later
//!   commands must then not run, or they would run twice.
//! - The client sends without reading, and there is no memory for more of its commands. Both sides
//!   would otherwise wait for each other.
//!
//! A refusal is *open* until the client has stopped sending. Until then commands are only counted,
//! and the error that has caused it is held back. So a client that has seen an error is served again.

use super::replies::{Expected, retryable_error};
use super::{Connection, Stage, Stall};
use crate::commands::ParsedCommand;
use crate::commands::builtin::{Builtin, ConnectionCommand, LocalCommand};
use crate::completions::Completion;
use crate::limits::{READ_BYTES, REFUSAL_QUIET_TIME, REFUSAL_TIME_MAX, TURN_TIME};
use crate::listener_state::ListenerState;
use crate::log_throttle::LogTopic;
use crate::pipeline::Concurrency;
use crate::session::{Queue, Replies, Watch};
use outboard_resp::Writer;
use outboard_wire::client::Response;
use outboard_wire::gateway::Submission;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::Context;
use std::time::Instant;
use tokio::time::{Sleep, sleep_until};

const TOO_LONG: &str = "ERR this command was not executed, because too many commands of this connection are waiting; \
                        read replies before you send more, or send shorter pipelines";

/// The commands that a connection refuses.
pub(super) struct Refusal {
    error: String,
    /// Number of errors that follow the replies of the commands in progress.
    owed: u64,
    /// Since when further commands are refused; `None` if they no longer are.
    open_since: Option<Instant>,
    /// Whether MULTI was refused, and the rest of its transaction is still to come.
    is_in_multi: bool,
    /// Whether the connection ends after the errors, because a refused command would have changed
    /// the meaning of later ones.
    ends_connection: bool,
    timer: Option<Pin<Box<Sleep>>>,
}

impl Connection {
    /// Refuses the commands that have not started, and those that arrive until the client pauses.
    pub(super) fn refuse_pipeline(&mut self, error: String) -> &mut Refusal {
        self.wake();
        let new = || {
            Box::new(Refusal {
                error,
                owed: 0,
                open_since: None,
                is_in_multi: false,
                ends_connection: false,
                timer: None,
            })
        };
        let refusal = self.refusal.get_or_insert_with(new);
        refusal.open_since.get_or_insert_with(Instant::now);
        refusal
    }

    /// Answers the current command with an error that invites a retry.
    pub(super) fn reply_retryable_error(&mut self, error: String, listener: &ListenerState) {
        if self.is_muted {
            return self.reply_error(error.as_bytes(), listener);
        }
        self.session.mark_aborted();
        self.refuse_pipeline(error).owed += 1;
    }

    /// Refuses the waiting commands, because they need too much memory.
    pub(super) fn refuse_long_pipeline(&mut self, listener: &ListenerState) {
        let what = format_args!("refused the rest of a pipeline: its waiting commands need too much memory");
        listener.log_event(LogTopic::Memory, self.info.peer, what);
        self.refuse_pipeline(TOO_LONG.to_owned());
    }

    pub(super) fn is_refusing(&self) -> bool {
        self.refusal.as_ref().is_some_and(|refusal| refusal.open_since.is_some())
    }

    /// Counts a command that gets the error, and keeps the session as the client expects it.
    pub(super) fn refuse(&mut self, call: &ParsedCommand, listener: &ListenerState, requests: &mut Vec<Submission>) {
        let mut has_reply = !self.session.replies.mutes_next();
        let mut is_in_multi = None;
        self.session.mark_aborted();
        self.session.tracking.iter_mut().for_each(|options| options.is_exception = false);
        if let ParsedCommand::Builtin { builtin: Builtin::ConnectionCommand(command), arguments, .. } = call {
            if *command == ConnectionCommand::Multi {
                is_in_multi = Some(true);
            } else if matches!(command, ConnectionCommand::Exec | ConnectionCommand::Discard) {
                is_in_multi = Some(false);
                self.session.transaction = None;
                self.clear_watch(listener, requests);
            } else if *command == ConnectionCommand::Watch {
                self.clear_watch(listener, requests);
                self.session.watch = Watch::Broken;
            } else if *command == ConnectionCommand::ClientReply && self.session.replies.choose(&arguments[2]) {
                has_reply = self.session.replies == Replies::On;
            }
        }
        let refusal = self.refusal.as_mut().expect("commands are refused only during a refusal");
        refusal.owed += u64::from(has_reply);
        refusal.ends_connection |= matches!(
            call,
            ParsedCommand::Builtin {
                builtin: Builtin::LocalCommand(LocalCommand::Select)
                    | Builtin::ConnectionCommand(ConnectionCommand::Quit | ConnectionCommand::Reset),
                ..
            }
        );
        refusal.is_in_multi = is_in_multi.unwrap_or(refusal.is_in_multi);
    }

    /// Writes some of the errors of a refusal that is no longer open. Returns why the next command
    /// can't start yet.
    pub(super) fn write_refused(&mut self, listener: &ListenerState) -> Option<Stall> {
        let refusal = self.refusal.as_mut().filter(|refusal| refusal.open_since.is_none())?;
        if refusal.owed > 0 && !self.pending.is_empty() {
            return Some(Stall::Blocked);
        }
        let began = Instant::now();
        while refusal.owed > 0 {
            if self.output.bytes() >= READ_BYTES || began.elapsed() >= TURN_TIME {
                return Some(Stall::Full);
            }
            refusal.owed -= 1;
            listener.counters.count_error(refusal.error.as_bytes());
            Writer::new(self.output.small(), self.session.protocol).error(&refusal.error);
        }
        if refusal.ends_connection && self.stage == Stage::Open {
            self.close();
        }
        self.refusal = None;
        None
    }

    /// Continues a refusal after all output has been written.
    pub(super) fn continue_refusal(
        &mut self,
        cx: &mut Context<'_>,
        listener: &Rc<ListenerState>,
        requests: &mut Vec<Submission>,
    ) -> io::Result<()> {
        if self.is_refusing() {
            if !self.has_stopped_sending(cx) {
                return Ok(());
            }
            self.close_refusal(listener);
            self.write_replies(listener, requests);
        }
        self.pump(listener, requests)?;
        if self.refusal.is_none() || !self.output.is_empty() {
            self.wake();
        }
        Ok(())
    }

    /// Returns whether the refusal can be closed. If not, the task is woken when that may change.
    fn has_stopped_sending(&mut self, cx: &mut Context<'_>) -> bool {
        let has_more = || !self.needs_input || self.input.has_backlog() || self.transport.has_input();
        if self.pipeline.has_writes() || self.stage == Stage::Open && has_more() {
            return false;
        }
        let Some(refusal) = self.refusal.as_mut().filter(|_| self.stage == Stage::Open) else { return true };
        let end = match refusal.open_since {
            Some(since) if !refusal.is_in_multi && !self.input.is_half() => {
                (self.info.active + REFUSAL_QUIET_TIME).min(since + REFUSAL_TIME_MAX)
            }
            Some(_) | None => self.info.active + REFUSAL_TIME_MAX,
        };
        end <= Instant::now() || refusal.timer.insert(Box::pin(sleep_until(end.into()))).as_mut().poll(cx).is_ready()
    }

    /// Writes were sent to the node together, and a later one may have succeeded. The error of an
    /// earlier one must then not invite a retry of both.
    fn close_refusal(&mut self, listener: &ListenerState) {
        if let Some(refusal) = &mut self.refusal {
            refusal.open_since = None;
            // The client has paused in the middle, and the rest must not run either.
            self.refused_half = self.input.is_half().then(|| refusal.error.as_str().into());
            if std::mem::take(&mut refusal.is_in_multi) {
                self.session.transaction = Some(Queue::new());
                self.session.mark_aborted();
            }
        }
        let mut has_later_write = false;
        self.pending.change_from_last(|Expected { kind, .. }, concurrency, completion| {
            match retryable_error(kind, completion, listener) {
                Some(error) if has_later_write => {
                    let why = error.split_once(' ').map_or("", |(_, why)| why);
                    let text = format!("this command was not executed, but later ones of this connection were: {why}");
                    *completion = Completion::Answer(Response::Failed(text));
                }
                Some(_) => {}
                None => has_later_write |= concurrency == Concurrency::Write,
            }
        });
    }
}
