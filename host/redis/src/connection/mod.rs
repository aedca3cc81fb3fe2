//! One connection: it parses commands, decides which of them may start, executes them in order, and
//! sends the replies in order.
//!
//! Two tasks of one thread drive a connection. Its own task reads and writes when the socket is
//! ready (this file); the delivery task brings responses. Both execute as many commands as are
//! allowed now (`pump`), and confirm the replies to pops (`delivery`). What other tasks and threads do
//! to a connection is in `control` and `account`. The other files hold its parts, which know nothing of it.
//!
//! ```text
//! Open ──▶ Ending ──▶ Lingering ──▶ Over
//! ```
//!
//! A connection is `Ending` after QUIT, after a protocol error, or when the client has closed its
//! side; the remaining replies are then still sent, and those to pops acknowledged. If the client has not closed its side, the
//! connection is `Lingering` until the client does so or a timeout passes.
//!
//! The connection stops reading while a command waits for earlier ones or for memory, so TCP flow
//! control slows down a client that sends commands faster than they are answered. It keeps reading
//! if the client does not read, or a command blocks, so that the client can finish sending and the
//! connection notices if it leaves. Reading, starting commands and writing each have a limit per
//! turn, so that no client delays the others. After each turn, the connection reports what it
//! holds.
//!
//! Invariant: nothing after a waiting command is parsed, because the waiting command may change how
//! it has to be parsed, unless all of them are refused (`refusal`).

mod account;
pub(crate) mod control;
mod delivery;
mod intake;
mod memory;
mod pump;
mod refusal;
mod socket;
#[cfg(test)]
mod tests;

use crate::access::credentials::Credentials;
use crate::access::newcomers::Standing;
use crate::commands::context::expected::Expected;
use crate::commands::context::session::{ConnectionInfo, Session};
use crate::commands::dispatch::active::ActiveCommands;
use crate::commands::handlers::client::end_session;
use crate::commands::handlers::login::log_in_with_certificate;
use crate::features::blocking::Stop;
use crate::features::subscriptions::unread::UnreadMessages;
use crate::protocol::stream::Address;
use crate::protocol::transport::Transport;
use crate::replies::Replies;
use crate::replies::deliveries::Deliveries;
use crate::replies::route::ReplyRoute;
use crate::state::accounts::Accounts;
use crate::state::log_throttle::LogTopic;
use crate::state::{Buffers, ListenerState};
use crate::tls::{common_name, explain};
use intake::Intake;
use memory::{MemoryUse, Room};
use outboard_wire::gateway::Submission;
use outboard_wire::limits::redis::{READ_BYTES, READS_PER_TURN, SMALL_BYTES};
use outboard_wire::listeners::Port;
use refusal::Refusal;
use socket::Socket;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

/// One connection.
pub(crate) struct Connection {
    info: ConnectionInfo,
    session: Session,
    stage: Stage,
    socket: Socket,
    intake: Intake,
    replies: Replies<Expected>,
    messages: UnreadMessages,
    refusal: Refusal,
    memory: MemoryUse,
    standing: Standing,
    /// The last reading of the clock, which all commands or responses of a turn share.
    now: Instant,
    /// Wakes the connection's task.
    task: Option<Waker>,
}

/// What the thread lends a connection for one turn.
pub(crate) struct Turn<'a> {
    pub(crate) listener: &'a ListenerState,
    pub(crate) commands: &'a ActiveCommands,
    /// The requests of all connections, which are submitted together.
    pub(crate) requests: &'a mut Vec<Submission>,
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

impl Connection {
    /// Creates the state of a connection that was just accepted.
    pub(crate) fn new(
        transport: Transport,
        route: Arc<ReplyRoute>,
        peer: Address,
        local: Address,
        credentials: &Credentials,
        accounts: &Accounts,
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
            session: Session::new(credentials),
            stage: Stage::Open,
            socket: Socket::new(transport),
            intake: Intake::new(),
            replies: Replies::new(route),
            messages: UnreadMessages::default(),
            refusal: Refusal::default(),
            memory: MemoryUse::default(),
            standing: Standing::new(&accounts.newcomers, peer.into(), id),
            now,
            task: None,
        }
    }

    /// Records the port that has accepted the connection, before its first command.
    pub(crate) fn set_port(&mut self, port: Port) {
        self.session.discovery.port = port;
    }

    pub(crate) fn connection_info(&self) -> &ConnectionInfo {
        &self.info
    }

    pub(crate) fn session(&self) -> &Session {
        &self.session
    }

    pub(crate) fn is_over(&self) -> bool {
        self.stage == Stage::Over
    }

    /// Reads and writes as far as the socket is ready. Returns `Ready` when the connection has
    /// ended.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, turn: &mut Turn<'_>) -> Poll<()> {
        if !self.task.as_ref().is_some_and(|task| task.will_wake(cx.waker())) {
            self.task = Some(cx.waker().clone());
        }
        let result = self.read(cx, turn).and_then(|()| self.write(cx, turn));
        self.end_turn(turn);
        match result {
            Ok(()) => self.watch_deliveries(),
            Err(error) => self.on_socket_error(&error),
        }
        if self.stage == Stage::Over { Poll::Ready(()) } else { Poll::Pending }
    }

    // ---- Reading

    fn read(&mut self, cx: &mut Context<'_>, turn: &mut Turn<'_>) -> io::Result<()> {
        for _ in 0..READS_PER_TURN {
            if self.stage != Stage::Open {
                return Ok(());
            }
            if !self.intake.needs_input && self.refusal.is_open() {
                self.pump(turn)?;
                continue;
            }
            if !self.intake.needs_input {
                return self.read_ahead(cx, &turn.listener.buffers, &turn.listener.accounts);
            }
            let Some(bytes_max) = self.readable_bytes(cx, &turn.listener.accounts) else { return Ok(()) };
            let mut scratch = turn.listener.buffers.input.borrow_mut();
            let Poll::Ready(count) =
                self.intake.input.poll_read(cx, &mut self.socket.transport, &mut scratch, bytes_max)
            else {
                return Ok(());
            };
            drop(scratch);
            self.confirm_deliveries();
            match count.inspect_err(|error| self.on_read_error(error, &turn.listener.accounts))? {
                0 => {
                    self.stop_waiting();
                    self.stop_reading(Stage::Ending { by_client: true });
                }
                count => {
                    self.now = Instant::now();
                    self.info.active = self.now;
                    (self.intake.has_caught_up, self.intake.has_current_users) = (false, false);
                    self.standing.on_activity(&turn.listener.accounts.newcomers);
                    turn.listener.accounts.counters.input_bytes.add(count as u64);
                    if let Some(certificate) = self.socket.transport.take_certificate()
                        && turn.listener.options.takes_user_from_certificate
                        && let Some(name) = common_name(certificate)
                    {
                        let commands = turn.commands.known();
                        log_in_with_certificate(&mut self.call(turn, &commands), name.into());
                    }
                    self.pump_now(turn)?;
                }
            }
        }
        // There may be more data, and the socket will not report it again.
        cx.waker().wake_by_ref();
        Ok(())
    }

    fn on_read_error(&self, error: &io::Error, accounts: &Accounts) {
        if error.kind() == io::ErrorKind::InvalidData {
            let what = format_args!("the TLS connection failed: {}", explain(error));
            accounts.log_event(LogTopic::Tls, self.info.peer, what);
        }
    }

    /// Returns how many bytes may be read now. If there is no memory, returns `None`, and the
    /// connection is woken when it can try again.
    fn readable_bytes(&mut self, cx: &Context<'_>, accounts: &Accounts) -> Option<usize> {
        if !self.session.is_logged_in() {
            return Some(SMALL_BYTES);
        }
        let (input, transport) = (&self.intake.input, &self.socket.transport);
        match self.memory.room_to_read(&mut self.info, input, transport, &accounts.budgets, cx.waker()) {
            Room::Free(bytes) => Some(bytes),
            Room::Reserved(bytes) => {
                self.account(accounts);
                Some(bytes)
            }
            Room::None => None,
        }
    }

    /// Reads what the client sends after its blocking command. More than one read is a backlog.
    fn read_ahead(&mut self, cx: &mut Context<'_>, buffers: &Buffers, accounts: &Accounts) -> io::Result<()> {
        let Some(signal) = self.session.wait.as_ref().map(|wait| &wait.signal).filter(|signal| !signal.has_left())
        else {
            return Ok(());
        };
        let has_memory = accounts.budgets.requests.allows(self.info.request_bytes, READ_BYTES);
        let held_max = if has_memory { READ_BYTES } else { SMALL_BYTES };
        for _ in 0..READS_PER_TURN {
            let room = held_max.saturating_sub(self.intake.input.held_bytes());
            if room == 0 {
                return self.read_backlog(cx, accounts);
            }
            let mut scratch = buffers.input.borrow_mut();
            let Poll::Ready(count) = self.intake.input.poll_read(cx, &mut self.socket.transport, &mut scratch, room)?
            else {
                return Ok(());
            };
            if count == 0 {
                // An attempt in progress may still have a reply, so the connection stays open.
                signal.send(Stop::Left);
                return Ok(());
            }
            accounts.counters.input_bytes.add(count as u64);
        }
        cx.waker().wake_by_ref();
        Ok(())
    }

    /// Reads commands that can't start yet, as far as there is memory.
    fn read_backlog(&mut self, cx: &mut Context<'_>, accounts: &Accounts) -> io::Result<()> {
        for _ in 0..READS_PER_TURN {
            if !self.is_parked() || !self.has_memory_for_backlog(accounts) {
                return Ok(());
            }
            let Poll::Ready(count) = self.intake.input.poll_read_backlog(cx, &mut self.socket.transport)? else {
                return Ok(());
            };
            if count == 0 {
                // The end of the stream is read again after the backlog.
                self.stop_waiting();
                return Ok(());
            }
            self.account(accounts);
        }
        cx.waker().wake_by_ref();
        Ok(())
    }

    /// Returns whether commands may have to wait for any time.
    fn is_parked(&self) -> bool {
        (self.socket.is_full || self.session.wait.is_some() || self.replies.deliveries.is_full())
            && !self.intake.needs_input
            && self.stage == Stage::Open
            && !self.refusal.is_open()
    }

    fn has_memory_for_backlog(&self, accounts: &Accounts) -> bool {
        self.session.is_logged_in() && accounts.budgets.requests.allows(self.info.request_bytes, READ_BYTES)
    }

    /// Stops the blocking command, if there is one, because the client has closed its side.
    fn stop_waiting(&self) {
        self.session.wait.iter().for_each(|wait| wait.signal.send(Stop::Left));
    }

    // ---- Writing

    /// Writes the data of one turn. When everything is written, continues with waiting commands or
    /// with closing the connection.
    fn write(&mut self, cx: &mut Context<'_>, turn: &mut Turn<'_>) -> io::Result<()> {
        if !self.flush(&turn.listener.accounts)? {
            // The socket can accept more: continue in the next turn.
            if self.socket.transport.poll_write_ready(cx)?.is_ready() {
                cx.waker().wake_by_ref();
            }
            return self.read_backlog(cx, &turn.listener.accounts);
        }
        match self.stage {
            Stage::Open | Stage::Ending { .. } if self.refusal.is_active() => self.continue_refusal(cx, turn),
            Stage::Open if self.replies.deliveries.is_full() => self.read_backlog(cx, &turn.listener.accounts),
            Stage::Open => self.resume(turn),
            Stage::Ending { .. } if self.replies.deliveries.has_written() => Ok(()),
            Stage::Ending { by_client: true } if self.replies.order.is_empty() => {
                self.stage = Stage::Over;
                Ok(())
            }
            Stage::Ending { by_client: false } if self.replies.order.is_empty() => {
                if let Poll::Ready(result) = self.socket.transport.poll_shutdown(cx) {
                    result?;
                    self.stage = Stage::Lingering { since: Instant::now() };
                    self.linger(cx, &turn.listener.buffers);
                }
                Ok(())
            }
            Stage::Lingering { .. } => {
                self.linger(cx, &turn.listener.buffers);
                Ok(())
            }
            Stage::Ending { .. } | Stage::Over => Ok(()),
        }
    }

    /// Continues with commands that had to wait until the client had read its replies.
    fn resume(&mut self, turn: &mut Turn<'_>) -> io::Result<()> {
        if self.intake.needs_input {
            return Ok(());
        }
        let result = self.pump(turn);
        if self.intake.needs_input || self.stage != Stage::Open || !self.replies.output.is_empty() {
            self.wake();
        }
        result
    }

    /// Writes what the socket accepts in one turn. Returns true if nothing is left.
    fn flush(&mut self, accounts: &Accounts) -> io::Result<bool> {
        let is_whole = self.socket.flush(&mut self.replies.output, &accounts.counters)?;
        if is_whole && self.replies.deliveries.has_unwritten() {
            self.on_flushed();
        }
        Ok(is_whole)
    }

    // ---- The end

    /// Stops reading and begins to close the connection.
    pub(crate) fn close(&mut self) {
        self.stop_reading(Stage::Ending { by_client: false });
    }

    fn stop_reading(&mut self, stage: Stage) {
        self.stage = stage;
        self.intake.input.clear();
    }

    fn linger(&mut self, cx: &mut Context<'_>, buffers: &Buffers) {
        if self.socket.poll_discard(cx, &mut buffers.input.borrow_mut()).is_ready() {
            self.stage = Stage::Over;
        }
    }

    /// Releases everything that the connection holds when its task is dropped.
    pub(crate) fn release(&mut self, turn: &mut Turn<'_>) {
        let (listener, commands) = (turn.listener, turn.commands.known());
        end_session(&mut self.call(turn, &commands));
        if !self.session.is_logged_in() && !self.replies.order.is_empty() {
            listener.shared.logins.cancel(self.info.peer.into(), self.info.id);
        }
        self.confirm_deliveries();
        self.replies.deliveries = Deliveries::default();
        listener.jobs.paused.remove(self.info.id);
        self.standing.leave(&listener.accounts.newcomers);
        self.memory.release(&mut self.info, &listener.accounts.budgets);
        self.stage = Stage::Over;
    }

    // ---- Every turn

    fn end_turn(&mut self, turn: &mut Turn<'_>) {
        if self.stage != Stage::Over {
            let budgets = &turn.listener.accounts.budgets;
            let timeout_ms = turn.listener.options.timeout_ms;
            self.memory.repeat_reads(&mut self.replies, self.task.as_ref(), budgets, timeout_ms, turn.requests);
            self.send_writes_of_reads(turn);
        }
        self.account(&turn.listener.accounts);
    }

    /// Reports to the listener how much memory the connection holds, and whether it is a newcomer.
    fn account(&mut self, accounts: &Accounts) {
        self.memory.account(&mut self.info, &self.intake, &self.session, &self.replies, &accounts.budgets);
        if self.is_newcomer() {
            self.standing.join(&accounts.newcomers, self.info.peer.into(), self.info.id);
        } else {
            self.standing.leave(&accounts.newcomers);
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
}
