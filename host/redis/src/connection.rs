//! One connection: it parses commands, decides which of them may start, executes them in order, and
//! sends the replies in order.
//!
//! Two tasks of one thread drive a connection. Its own task reads and writes when the socket is
//! ready; the delivery task brings responses. Both call [`Connection::pump`], which executes as
//! many commands as are allowed now.
//!
//! ```text
//! Open ──▶ Ending ──▶ Lingering ──▶ Over
//! ```
//!
//! A connection is `Ending` after QUIT, after a protocol error, or when the client has closed its
//! side; the remaining replies are then still sent. If the client has not closed its side, the
//! connection is `Lingering` until the client does so or a timeout passes.
//!
//! The connection stops reading while a command waits for earlier ones or for memory, so TCP flow
//! control slows down a client that sends commands faster than they are answered. It keeps reading
//! if the client does not read, or a command blocks (`backlog`). Reading, starting commands and
//! writing each have a limit per turn, so that no client delays the others. After each turn, the
//! connection reports to the [`ListenerState`] what it holds (`memory`).
//!
//! Invariant: nothing after a waiting command is parsed, because the waiting command may change how
//! it has to be parsed, unless all of them are refused (`refuse`). Tests are in `tests`, and in the
//! crate's `tests/`.

mod backlog;
mod close;
mod execute;
mod memory;
mod refuse;
mod replies;
mod subscribe;
#[cfg(test)]
mod tests;
mod track;
mod transaction;
mod wait;

use crate::blocking::StopSignal;
use crate::commands::builtin::{Builtin, ConnectionCommand};
use crate::commands::{Commands, ParsedCommand};
use crate::completions::Completion;
use crate::input::InputBuffer;
use crate::limits::{READ_BYTES, READS_PER_TURN, TURN_TIME, WRITE_BYTES_PER_TURN};
use crate::listener_state::ListenerState;
use crate::log_throttle::LogTopic;
use crate::memory_quota::WaitingPlace;
use crate::newcomers::Newcomer;
use crate::output::Output;
use crate::pending::Pending;
use crate::pipeline::{Concurrency, Pipeline};
use crate::reply_route::ReplyRoute;
use crate::session::Session;
use crate::subscriptions::Receivers;
use crate::transport::Transport;
use bytes::Bytes;
use outboard_wire::gateway::Submission;
use refuse::Refusal;
use replies::{Expected, retryable_error};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

/// One connection.
pub(crate) struct Connection {
    info: ConnectionInfo,
    route: Arc<ReplyRoute>,
    /// The last reading of the clock, which all commands or responses of a turn share.
    now: Instant,
    /// Lets the node detect that the connection has ended.
    alive: Arc<()>,
    session: Session,
    transport: Transport,
    input: InputBuffer,
    pipeline: Pipeline,
    pending: Pending<Expected>,
    output: Output,
    /// A command that has to wait for commands in progress.
    waiting: Option<ParsedCommand>,
    /// Set while a command runs that may let the client wait for data.
    blocking: Option<Arc<StopSignal>>,
    /// The memory of that command, in bytes.
    blocked_bytes: usize,
    /// Whether an invalidation was sent while that command ran.
    is_overtaken: bool,
    /// Whether the node has applied all writes that preceded the commands received so far.
    has_caught_up: bool,
    /// Set while the receivers of the waiting PUBLISH are being counted.
    counting: Option<Box<Receivers>>,
    /// The result of that count.
    receivers: usize,
    refusal: Option<Box<Refusal>>,
    /// The error for the next command, which was half received when a refusal was closed.
    refused_half: Option<Box<str>>,
    /// Set while a command starts that gets no reply, because of CLIENT REPLY.
    is_muted: bool,
    /// The bytes of the last command, for a read that may have to be repeated.
    last_command: Bytes,
    stage: Stage,
    /// Whether nothing has been received yet.
    new: bool,
    /// Set until the client has logged in or, on a listener without users, has sent a valid
    /// command.
    newcomer: Option<Newcomer>,
    /// Whether the client has sent a valid command.
    has_commanded: bool,
    /// Memory reserved for the rest of an incomplete request, in bytes.
    reserved_bytes: usize,
    /// When the current request was first incomplete.
    unfinished_since: Option<Instant>,
    /// Set while the connection waits for memory to continue reading.
    waits_to_read: Option<WaitingPlace>,
    /// Set while the connection waits for memory to repeat reads whose replies were dropped.
    waits_to_retry: Option<WaitingPlace>,
    /// Whether all received bytes are used up and more are needed.
    needs_input: bool,
    /// Whether a response has arrived that the connection has not processed yet.
    touched: bool,
    /// Since when the client has accepted no reply data.
    stuck_since: Option<Instant>,
    /// Whether the last write has ended because the socket accepted no more.
    is_socket_full: bool,
    /// An upper bound for the size of the messages among the unread replies, in bytes.
    message_bytes: usize,
    /// Wakes the connection's task.
    task: Option<Waker>,
}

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

/// The lifecycle of a connection.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Stage {
    Open,
    /// Nothing more is read; commands in progress are still answered.
    Ending {
        /// Whether the client has closed its side.
        by_client: bool,
    },
    /// All replies have been sent. Further data from the client is discarded, so that the client
    /// can still read the last reply.
    Lingering {
        since: Instant,
    },
    Over,
}

/// Why no further command can start now.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Stall {
    /// All received data is used up.
    NeedsInput,
    /// A command has to wait for commands in progress.
    Blocked,
    /// Too many commands are in progress, or too many replies are unread.
    Full,
    /// The time of this turn is over.
    TimeSliceOver,
    /// The connection is ending.
    Ended,
}

impl Connection {
    /// Creates the state of a connection that was just accepted.
    pub(crate) fn new(
        transport: Transport,
        route: Arc<ReplyRoute>,
        peer: SocketAddr,
        local: SocketAddr,
        listener: &ListenerState,
    ) -> Connection {
        let now = Instant::now();
        let id = route.connection();
        let info = ConnectionInfo {
            id,
            peer,
            local,
            opened: now,
            active: now,
            input_bytes: 0,
            output_bytes: 0,
            request_bytes: 0,
        };
        Connection {
            info,
            route,
            now,
            alive: Arc::default(),
            session: Session::new(listener.options.users.is_empty()),
            transport,
            input: InputBuffer::default(),
            pipeline: Pipeline::new(),
            pending: Pending::new(),
            output: Output::default(),
            waiting: None,
            blocking: None,
            blocked_bytes: 0,
            is_overtaken: false,
            has_caught_up: false,
            counting: None,
            receivers: 0,
            refusal: None,
            refused_half: None,
            is_muted: false,
            last_command: Bytes::new(),
            stage: Stage::Open,
            new: true,
            newcomer: Some(listener.shared.newcomers.lock().add(peer.into(), id)),
            has_commanded: false,
            reserved_bytes: 0,
            unfinished_since: None,
            waits_to_read: None,
            waits_to_retry: None,
            needs_input: true,
            touched: false,
            stuck_since: None,
            is_socket_full: false,
            message_bytes: 0,
            task: None,
        }
    }

    pub(crate) fn connection_info(&self) -> &ConnectionInfo {
        &self.info
    }

    pub(crate) fn session(&self) -> &Session {
        &self.session
    }

    // ---- Called by the connection's task

    /// Reads and writes as far as the socket is ready. Returns `Ready` when the connection has
    /// ended.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, listener: &Rc<ListenerState>) -> Poll<()> {
        if !self.task.as_ref().is_some_and(|task| task.will_wake(cx.waker())) {
            self.task = Some(cx.waker().clone());
        }
        let result = listener.submit(|requests| {
            let result = self.read(cx, listener, requests).and_then(|()| self.write(cx, listener, requests));
            self.retry_reads(listener, requests);
            result
        });
        self.account(listener);
        if result.is_err() {
            // The client is gone or cannot be reached.
            self.stage = Stage::Over;
        }
        if self.stage == Stage::Over { Poll::Ready(()) } else { Poll::Pending }
    }

    fn read(
        &mut self,
        cx: &mut Context<'_>,
        listener: &Rc<ListenerState>,
        requests: &mut Vec<Submission>,
    ) -> io::Result<()> {
        for _ in 0..READS_PER_TURN {
            if self.stage != Stage::Open {
                return Ok(());
            }
            if !self.needs_input && self.is_refusing() {
                self.pump(listener, requests)?;
                continue;
            }
            if !self.needs_input {
                return self.read_ahead(cx, listener);
            }
            let Some(bytes_max) = self.readable_bytes(listener) else { return Ok(()) };
            let mut scratch = listener.scratch.borrow_mut();
            let Poll::Ready(count) = self.input.poll_read(cx, &mut self.transport, &mut scratch, bytes_max) else {
                return Ok(());
            };
            drop(scratch);
            match count.inspect_err(|error| self.on_read_error(error, listener))? {
                0 => {
                    self.stop_waiting();
                    self.stage = Stage::Ending { by_client: true };
                    self.input.clear();
                }
                count => {
                    self.now = Instant::now();
                    self.info.active = self.now;
                    self.has_caught_up = false;
                    if let Some(newcomer) = &mut self.newcomer {
                        listener.shared.newcomers.lock().on_activity(newcomer);
                    }
                    listener.counters.input_bytes.add(count as u64);
                    self.pump_now(listener, requests)?;
                }
            }
        }
        // There may be more data, and the socket will not report it again.
        cx.waker().wake_by_ref();
        Ok(())
    }

    fn on_read_error(&self, error: &io::Error, listener: &ListenerState) {
        if error.kind() == io::ErrorKind::InvalidData {
            listener.log_event(LogTopic::Tls, self.info.peer, format_args!("the TLS connection failed: {error}"));
        }
    }

    /// Writes the data of one turn. When everything is written, continues with waiting commands or
    /// with closing the connection.
    fn write(
        &mut self,
        cx: &mut Context<'_>,
        listener: &Rc<ListenerState>,
        requests: &mut Vec<Submission>,
    ) -> io::Result<()> {
        if !self.flush(listener)? {
            // The socket can accept more: continue in the next turn.
            if self.transport.poll_write_ready(cx)?.is_ready() {
                cx.waker().wake_by_ref();
            }
            return self.read_backlog(cx, listener);
        }
        match self.stage {
            Stage::Open | Stage::Ending { .. } if self.refusal.is_some() => {
                self.continue_refusal(cx, listener, requests)
            }
            Stage::Open => self.resume(listener, requests),
            Stage::Ending { by_client: true } if self.pending.is_empty() => {
                self.stage = Stage::Over;
                Ok(())
            }
            Stage::Ending { by_client: false } if self.pending.is_empty() => {
                if let Poll::Ready(result) = self.transport.poll_shutdown(cx) {
                    result?;
                    self.stage = Stage::Lingering { since: Instant::now() };
                    self.linger(cx, listener);
                }
                Ok(())
            }
            Stage::Lingering { .. } => {
                self.linger(cx, listener);
                Ok(())
            }
            Stage::Ending { .. } | Stage::Over => Ok(()),
        }
    }

    /// Continues with commands that had to wait until the client had read its replies.
    fn resume(&mut self, listener: &Rc<ListenerState>, requests: &mut Vec<Submission>) -> io::Result<()> {
        if self.needs_input {
            return Ok(());
        }
        let result = self.pump(listener, requests);
        if self.needs_input || self.stage != Stage::Open || !self.output.is_empty() {
            self.wake();
        }
        result
    }

    /// Discards further data from the client.
    fn linger(&mut self, cx: &mut Context<'_>, listener: &ListenerState) {
        for _ in 0..READS_PER_TURN {
            let mut scratch = listener.scratch.borrow_mut();
            scratch.clear();
            match self.transport.poll_read(cx, &mut scratch, READ_BYTES) {
                Poll::Pending => return,
                Poll::Ready(Ok(1..)) => {}
                Poll::Ready(Ok(0) | Err(_)) => {
                    self.stage = Stage::Over;
                    return;
                }
            }
        }
        cx.waker().wake_by_ref();
    }

    // ---- Called by the delivery task

    /// Stores a response. Returns true if it is the first one since
    /// [`Connection::process_completions`] was last called.
    pub(crate) fn on_completion(
        &mut self,
        sequence: u64,
        completion: Completion,
        now: Instant,
        listener: &ListenerState,
    ) -> bool {
        self.now = now;
        let completion = self.stored(sequence, completion);
        if let Some(error) = retryable_error(&self.pending.expected(sequence).kind, &completion, listener) {
            self.refuse_pipeline(error);
        }
        self.pipeline.on_reply(if let Completion::NoMemory(bytes) = completion { bytes } else { completion.bytes() });
        if let Some(freed) = self.pending.on_completion(sequence, completion) {
            self.pipeline.finish(freed.concurrency, freed.argument_bytes, now);
        }
        !std::mem::replace(&mut self.touched, true)
    }

    /// Sends the replies for all responses that have arrived, and starts the commands that waited
    /// for them.
    pub(crate) fn process_completions(&mut self, listener: &Rc<ListenerState>, requests: &mut Vec<Submission>) {
        self.touched = false;
        if self.stage == Stage::Over {
            return;
        }
        let was_starved = self.needs_input;
        self.write_replies(listener, requests);
        // There are no commands to execute.
        let result = if self.needs_input { self.flush(listener).map(drop) } else { self.pump(listener, requests) };
        self.retry_reads(listener, requests);
        self.account(listener);
        let blocked = result.is_err() || !self.output.is_empty() || self.transport.wants_write();
        if result.is_err() {
            self.stage = Stage::Over;
        }
        if blocked || self.stage != Stage::Open || self.refusal.is_some() || self.needs_input && !was_starved {
            self.wake();
        }
    }

    // ---- Called by both

    /// Executes the commands that may start now, and writes as many replies as the socket accepts.
    fn pump(&mut self, listener: &Rc<ListenerState>, requests: &mut Vec<Submission>) -> io::Result<()> {
        self.now = Instant::now();
        self.pump_now(listener, requests)
    }

    /// Like [`Self::pump`], when the clock has just been read.
    fn pump_now(&mut self, listener: &Rc<ListenerState>, requests: &mut Vec<Submission>) -> io::Result<()> {
        let stop = self.advance(listener, requests);
        self.needs_input = stop == Stall::NeedsInput;
        let written = self.flush(listener)?;
        if stop == Stall::TimeSliceOver {
            self.wake_after_others();
        } else if stop == Stall::Full && written && !self.is_full(listener) {
            // Continue in the next turn.
            self.wake();
        }
        Ok(())
    }

    fn advance(&mut self, listener: &Rc<ListenerState>, requests: &mut Vec<Submission>) -> Stall {
        let commands = listener.commands();
        let mut started = 0;
        loop {
            if let Some(stall) = self.write_refused(listener) {
                return stall;
            }
            if self.stage != Stage::Open {
                return Stall::Ended;
            }
            let is_refusing = self.is_refusing();
            if !is_refusing && self.is_full(listener) {
                return Stall::Full;
            }
            // Commands after one that runs alone may depend on it, even in how they have to be
            // parsed.
            if !is_refusing && !self.pipeline.admits(Concurrency::Any) {
                return Stall::Blocked;
            }
            let call = match self.waiting.take() {
                Some(call) => call,
                None => match self.next_call(&commands, listener) {
                    Some(call) => call,
                    None if self.stage == Stage::Open => return Stall::NeedsInput,
                    None => return Stall::Ended,
                },
            };
            // Only commands that the listener implements can take long themselves.
            let is_own = matches!(call, ParsedCommand::Builtin { .. });
            if let Some(error) = self.refused_half.take() {
                self.refuse_pipeline(error.into());
            }
            if self.is_refusing() {
                self.counting = None;
                self.refuse(&call, listener, requests);
            } else if let Some(stall) = self.prepare(&call, &commands, listener, requests) {
                self.waiting = Some(call);
                return stall;
            } else {
                self.start(call, &commands, listener, requests);
            }
            started += 1;
            self.last_command = Bytes::new();
            if (is_own || started % 8 == 0) && self.now.elapsed() >= TURN_TIME {
                return Stall::TimeSliceOver;
            }
        }
    }

    /// Does what has to precede a command. Returns why it can't start yet.
    fn prepare(
        &mut self,
        call: &ParsedCommand,
        commands: &Commands,
        listener: &ListenerState,
        requests: &mut Vec<Submission>,
    ) -> Option<Stall> {
        if !self.pipeline.admits(self.concurrency_of(call)) {
            return Some(Stall::Blocked);
        }
        if let ParsedCommand::Builtin {
            builtin: Builtin::ConnectionCommand(ConnectionCommand::Publish), arguments, ..
        } = call
            && self.session.is_logged_in()
        {
            return (!self.count_receivers(&arguments[1], listener)).then_some(Stall::TimeSliceOver);
        }
        if let ParsedCommand::Engine { writes: false, arguments, .. } = call
            && self.has_to_catch_up(listener)
        {
            if self.pipeline.is_idle() {
                self.catch_up(arguments, commands, listener, requests);
            }
            return Some(Stall::Blocked);
        }
        None
    }

    fn start(
        &mut self,
        call: ParsedCommand,
        commands: &Commands,
        listener: &Rc<ListenerState>,
        requests: &mut Vec<Submission>,
    ) {
        listener.counters.commands.add(1);
        let had_exception = self.session.tracking.is_some_and(|options| options.is_exception);
        let caching = Builtin::ConnectionCommand(ConnectionCommand::ClientCaching);
        let is_caching = matches!(call, ParsedCommand::Builtin { builtin, .. } if builtin == caching);
        self.is_muted = self.session.replies.mutes_next();
        self.execute(call, commands, listener, requests);
        self.is_muted = false;
        if let Some(options) = self.session.tracking.as_mut().filter(|_| had_exception && !is_caching) {
            options.is_exception = self.session.transaction.is_some();
        }
    }

    fn wake(&self) {
        if let Some(task) = &self.task {
            task.wake_by_ref();
        }
    }

    /// Wakes the task after the runtime has looked at all sockets. A task that wakes itself at once
    /// gets dozens of turns before that.
    fn wake_after_others(&self) {
        if let Some(task) = &self.task {
            let first_poll = pin!(tokio::task::yield_now()).poll(&mut Context::from_waker(task));
            debug_assert!(first_poll.is_pending(), "yielding schedules the task");
        }
    }

    /// Writes what the socket accepts, up to the limit of one turn. Returns true if nothing is
    /// left.
    fn flush(&mut self, listener: &ListenerState) -> io::Result<bool> {
        if self.output.is_empty() && !self.transport.wants_write() {
            return Ok(true);
        }
        let written = self.output.write_to(&mut self.transport, WRITE_BYTES_PER_TURN)?;
        let whole = self.output.is_empty() && self.flush_transport()?;
        listener.counters.output_bytes.add(written as u64);
        self.is_socket_full = !whole && written < WRITE_BYTES_PER_TURN;
        if whole {
            self.stuck_since = None;
        } else if written > 0 || self.stuck_since.is_none() {
            self.stuck_since = Some(Instant::now());
        }
        Ok(whole)
    }

    fn flush_transport(&mut self) -> io::Result<bool> {
        match self.transport.flush() {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
            Err(error) => Err(error),
        }
    }
}
