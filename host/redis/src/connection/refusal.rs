//! Refuses all commands that a connection has received and not started. There are two reasons:
//!
//! - A command has failed with an error after which clients send the whole pipeline again. Later
//!   commands must then not run, or they would run twice.
//! - The client sends without reading, and there is no memory for more of its commands. Both sides
//!   would otherwise wait for each other.
//!
//! A refusal is *open* until the client has stopped sending. Until then commands are only counted,
//! and the error that has caused it is held back. So a client that has seen an error is served
//! again.

use crate::backend::DynBackend;
use crate::commands::context::expected::Expected;
use crate::commands::context::session::Session;
use crate::commands::dispatch::execute::Refused;
use crate::commands::dispatch::respond::retryable_error;
use crate::commands::spec::IfRefused;
use crate::features::counters::Counters;
use crate::features::transaction::Queue;
use crate::replies::Replies;
use crate::replies::admission::Concurrency;
use crate::replies::inbox::Completion;
use crate::replies::order::ReplyOrder;
use outboard_resp::{Protocol, Writer};
use outboard_wire::client::Response;
use outboard_wire::limits::redis::{READ_BYTES, REFUSAL_QUIET_TIME, REFUSAL_TIME_MAX, TURN_TIME};
use std::pin::Pin;
use std::task::Context;
use std::time::Instant;
use tokio::time::{Sleep, sleep_until};

/// The commands that a connection refuses, if any.
#[derive(Default)]
pub(super) struct Refusal {
    active: Option<Box<Active>>,
    /// The error for the next command, which was half received when a refusal was closed.
    half: Option<Box<str>>,
}

/// A refusal whose errors have not all been written.
#[derive(Default)]
struct Active {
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

/// What is left to do for the errors of a refusal that is no longer open.
pub(super) enum Errors {
    None,
    /// They follow the replies of commands in progress.
    BehindReplies,
    /// They need another turn.
    Unfinished,
    /// They are written, and the connection has to end.
    EndConnection,
}

impl Refusal {
    /// Refuses further commands, with this error unless there already is one.
    pub(super) fn open(&mut self, error: String) {
        let active = self.active.get_or_insert_with(|| Box::new(Active { error, ..Active::default() }));
        active.open_since.get_or_insert_with(Instant::now);
    }

    /// Returns whether further commands are refused.
    pub(super) fn is_open(&self) -> bool {
        self.active.as_ref().is_some_and(|active| active.open_since.is_some())
    }

    /// Returns whether the refusal is open, or some of its errors have not been written.
    pub(super) fn is_active(&self) -> bool {
        self.active.is_some()
    }

    /// Returns the error for the next command, if that was half received during a refusal.
    pub(super) fn take_half(&mut self) -> Option<String> {
        self.half.take().map(String::from)
    }

    /// Counts a command that gets the error.
    pub(super) fn count(&mut self, Refused { has_reply, effect }: Refused) {
        let active = self.active.as_mut().expect("commands are refused only during a refusal");
        active.owed += u64::from(has_reply);
        match effect {
            IfRefused::OpensTransaction => active.is_in_multi = true,
            IfRefused::EndsTransaction => active.is_in_multi = false,
            IfRefused::EndsConnection => active.ends_connection = true,
            IfRefused::Nothing | IfRefused::BreaksWatch | IfRefused::ChoosesReplies => {}
        }
    }

    /// Returns whether a client that last sent something at `received` has paused for long enough.
    /// If not, the task is woken when it may have. `is_half` tells whether a command is incomplete.
    pub(super) fn has_paused(&mut self, cx: &mut Context<'_>, received: Instant, is_half: bool) -> bool {
        let Some(active) = &mut self.active else { return true };
        let end = match active.open_since {
            Some(since) if !active.is_in_multi && !is_half => {
                (received + REFUSAL_QUIET_TIME).min(since + REFUSAL_TIME_MAX)
            }
            Some(_) | None => received + REFUSAL_TIME_MAX,
        };
        end <= Instant::now() || active.timer.insert(Box::pin(sleep_until(end.into()))).as_mut().poll(cx).is_ready()
    }

    /// Serves further commands again, once the errors are written.
    pub(super) fn close(
        &mut self,
        is_half: bool,
        session: &mut Session,
        order: &mut ReplyOrder<Expected>,
        backend: &dyn DynBackend,
    ) {
        if let Some(active) = &mut self.active {
            active.open_since = None;
            // The client has paused in the middle, and the rest must not run either.
            self.half = is_half.then(|| active.error.as_str().into());
            if std::mem::take(&mut active.is_in_multi) {
                session.transaction.insert(Queue::new()).abort();
            }
        }
        // Writes were sent to the node together, and a later one may have succeeded. The error of
        // an earlier one must then not invite a retry of both.
        let mut has_later_write = false;
        order.change_from_last(|Expected { kind, .. }, concurrency, completion| {
            match retryable_error(kind, completion, backend) {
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

    /// Writes some of the errors of a refusal that is no longer open.
    pub(super) fn write_errors(
        &mut self,
        replies: &mut Replies<Expected>,
        protocol: Protocol,
        counters: &Counters,
    ) -> Errors {
        let Some(active) = self.active.as_mut().filter(|active| active.open_since.is_none()) else {
            return Errors::None;
        };
        if active.owed > 0 && !replies.order.is_empty() {
            return Errors::BehindReplies;
        }
        let began = Instant::now();
        while active.owed > 0 {
            if replies.output.bytes() >= READ_BYTES || began.elapsed() >= TURN_TIME {
                return Errors::Unfinished;
            }
            active.owed -= 1;
            counters.count_error(active.error.as_bytes());
            Writer::new(replies.output.small(), protocol).error(&active.error);
        }
        let ends_connection = active.ends_connection;
        self.active = None;
        if ends_connection { Errors::EndConnection } else { Errors::None }
    }
}
