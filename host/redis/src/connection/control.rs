//! What other tasks, on any thread, do to a connection: they send it messages, check its timeouts,
//! take its memory, and disconnect it.

use super::Connection;
use super::Stage;
use super::memory::charged;
use crate::commands::context::expected::{Expected, ReplyKind};
use crate::commands::handlers::client::is_subscriber;
use crate::features::blocking::Stop;
use crate::features::pause::PausedClients;
use crate::features::subscriptions::message::Message;
use crate::features::subscriptions::unread::Offer;
use crate::features::tracking::write_invalidation;
use crate::memory::Need;
use crate::protocol::output::Output;
use crate::state::accounts::Accounts;
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use outboard_wire::limits::redis::{
    HALF_COMMAND_TIMEOUT, HANDSHAKE_TIMEOUT, LINGER, MEMORY_WAIT_TIMEOUT, REFUSAL_QUIET_TIME, REFUSAL_TIME_MAX,
    STUCK_READER_TIMEOUT, UNFINISHED_TIMEOUT, UNREAD_PIPELINE_TIMEOUT,
};
use std::task::Waker;
use std::time::{Duration, Instant};

const TOO_LONG: &str = "ERR this command was not executed, because too many commands of this connection are waiting; \
                        read replies before you send more, or send shorter pipelines";

/// What a connection has done with a message.
pub(crate) enum Pushed {
    /// It has taken it, or does not want it. The task has to be woken to write it.
    Done(Option<Waker>),
    /// There is no room for it now.
    Later,
}

/// Time that a client gets to finish sending its pipeline or transaction when the node leaves.
const PIPELINE_TIME: Duration = Duration::from_secs(1);

impl Connection {
    // ---- Messages

    /// Sends a message for one subscription: these words, and then the channel and the text.
    pub(crate) fn push_message(&mut self, words: &[&[u8]], message: &Message, accounts: &Accounts) -> Pushed {
        self.push(Some(message), accounts, |writer| {
            writer.push(words.len() + 2);
            words.iter().for_each(|word| writer.bulk(word));
        })
    }

    /// Sends a line of MONITOR.
    pub(crate) fn push_line(&mut self, line: &Message, accounts: &Accounts) -> Pushed {
        self.push(Some(line), accounts, |_| {})
    }

    /// Sends an invalidation of some keys or, without a message, of all.
    pub(crate) fn push_invalidation(&mut self, keys: Option<&Message>, accounts: &Accounts) -> Pushed {
        let protocol = self.session.protocol;
        // Such a client could not tell it from a reply.
        if protocol == Protocol::Resp2 && self.session.subscribed.count() == 0 {
            return Pushed::Done(None);
        }
        self.session.wait.iter_mut().for_each(|wait| wait.is_overtaken = true);
        self.push(keys, accounts, |writer| write_invalidation(writer, protocol, keys.is_none()))
    }

    /// Tells the client that the connection for its invalidations has ended.
    pub(crate) fn push_broken_redirect(&mut self, id: u64, accounts: &Accounts) -> Pushed {
        self.session.tracking.iter_mut().for_each(|options| options.is_redirect_broken = true);
        if self.session.protocol == Protocol::Resp2 {
            return Pushed::Done(None);
        }
        self.push(None, accounts, |writer| {
            writer.push(2);
            writer.bulk("tracking-redir-broken");
            writer.integer(id.cast_signed());
        })
    }

    /// Sends what `start` writes, and then the end of the message. Disconnects a client that reads
    /// too slowly.
    fn push(&mut self, end: Option<&Message>, accounts: &Accounts, start: impl FnOnce(&mut Writer<'_>)) -> Pushed {
        if self.stage != Stage::Open {
            return Pushed::Done(None);
        }
        let protocol = self.session.protocol;
        let start = |out: &mut Vec<u8>| start(&mut Writer::new(out, protocol));
        // A request that the client has not made holds its messages back for a moment at most.
        let is_held = matches!(self.replies.order.first_expected(), Some(Expected { kind: ReplyKind::Ignored, .. }));
        let is_stuck = self.socket.is_full || self.replies.output.is_empty() && !is_held;
        match self.messages.offer(&mut self.replies, &accounts.budgets.replies, is_stuck, start, end) {
            Offer::Taken { is_first } => {
                self.account(accounts);
                Pushed::Done(if is_first { self.task.clone() } else { None })
            }
            Offer::Later => Pushed::Later,
            Offer::TooSlow => {
                self.disconnect(LogTopic::SlowReader, "it reads its messages too slowly", accounts);
                Pushed::Done(None)
            }
        }
    }

    /// Writes a part of the reply to the first command in progress. Returns false and writes nothing
    /// if more than `unread_max` bytes are unread.
    pub(crate) fn push_part_of_reply(&mut self, part: &Bytes, unread_max: usize, accounts: &Accounts) -> bool {
        let has_room = self.stage != Stage::Over && self.replies.output.bytes() <= unread_max;
        if has_room && !part.is_empty() {
            self.replies.output.large(part.clone());
            self.account(accounts);
            self.wake();
        }
        has_room
    }

    // ---- Timeouts

    /// Disconnects the client if it has exceeded a timeout.
    pub(crate) fn check_timeouts(&mut self, now: Instant, paused: &PausedClients, accounts: &Accounts) {
        let over = |since: Instant, limit| now.saturating_duration_since(since) >= limit;
        self.check_waiting_client();
        self.check_backlog(now, accounts);
        // A client that has given up during a pause does not expect its commands to run.
        if paused.has(self.info.id) && self.socket.transport.is_closed_by_peer() {
            self.stage = Stage::Over;
            self.wake();
        }
        match self.stage {
            Stage::Open | Stage::Ending { .. } => {
                if self.socket.transport.is_handshaking() && over(self.info.opened, HANDSHAKE_TIMEOUT) {
                    self.disconnect(LogTopic::Tls, "the client did not complete its TLS handshake", accounts);
                } else if self.stuck_since().is_some_and(|since| over(since, STUCK_READER_TIMEOUT)) {
                    let seconds = STUCK_READER_TIMEOUT.as_secs();
                    let why = format!("the client has not read its replies for {seconds} s");
                    self.disconnect(LogTopic::SlowReader, &why, accounts);
                } else if self.intake.needs_input
                    && self.intake.input.is_half()
                    && over(self.info.active, HALF_COMMAND_TIMEOUT)
                {
                    self.disconnect(LogTopic::IdleClient, "the client did not complete its command", accounts);
                }
            }
            Stage::Lingering { since } if over(since, LINGER) => {
                self.stage = Stage::Over;
                self.wake();
            }
            Stage::Lingering { .. } | Stage::Over => {}
        }
    }

    /// Since when the client has accepted no reply data.
    fn stuck_since(&self) -> Option<Instant> {
        self.socket.stuck_since.or(self.replies.deliveries.stuck_since())
    }

    /// Closes the connection if nothing has happened on it for this time. As in Redis, a client may
    /// wait for a reply or for messages for any time.
    pub(crate) fn close_if_idle(&mut self, now: Instant, timeout: Duration) {
        let receives = is_subscriber(&self.session) || self.session.is_monitor;
        let is_busy = self.awaits_reply() || self.intake.waiting.is_some() || !self.replies.output.is_empty();
        // `self.now` is the time of the last reply, unless data has arrived since.
        let idle = now.saturating_duration_since(self.info.active.max(self.now));
        if self.stage == Stage::Open && !receives && !is_busy && idle >= timeout {
            self.close_after_replies();
        }
    }

    /// Lets the connection try the command again that CLIENT PAUSE has held back. The pause does
    /// not count against a command that is half received.
    pub(crate) fn end_pause(&mut self) {
        self.info.active = Instant::now();
        self.wake();
    }

    /// Stops the blocking command if its client has left, even behind data that was not read.
    pub(crate) fn check_waiting_client(&self) {
        if let Some(wait) = &self.session.wait
            && (self.stage == Stage::Over || self.socket.transport.is_closed_by_peer())
        {
            wait.signal.send(Stop::Left);
        }
    }

    /// Refuses the pipeline of a client that can neither finish sending it, nor reads.
    fn check_backlog(&mut self, now: Instant, accounts: &Accounts) {
        if !self.is_parked() || !self.socket.transport.has_input() {
            return;
        }
        if self.has_memory_for_backlog(accounts) {
            self.wake();
        } else if self.has_stuck_commands(now) {
            self.refuse_long_pipeline(accounts);
        }
    }

    /// Returns whether commands have been waiting for a long time: behind a blocking one, or
    /// because the client does not read.
    fn has_stuck_commands(&self, now: Instant) -> bool {
        let is_long = |since| now.saturating_duration_since(since) >= UNREAD_PIPELINE_TIMEOUT;
        self.is_parked()
            && (self.stuck_since().is_some_and(is_long) || self.session.wait.is_some() && is_long(self.info.active))
    }

    /// Refuses the waiting commands, because they need too much memory.
    fn refuse_long_pipeline(&mut self, accounts: &Accounts) {
        let what = format_args!("refused the rest of a pipeline: its waiting commands need too much memory");
        accounts.log_event(LogTopic::Memory, self.info.peer, what);
        self.refuse_pipeline(TOO_LONG.to_owned());
    }

    // ---- Giving way to others

    /// Returns whether the connection has to give way to new ones.
    pub(crate) fn is_newcomer(&self) -> bool {
        !self.session.is_logged_in() || !self.session.proof.is_secret() && !self.standing.has_commanded
    }

    /// Returns the memory that the connection has to give up for others with this need, in bytes:
    /// that of a request or transaction that the client should have completed by now, or of
    /// commands that may wait for any time.
    pub(crate) fn overdue_bytes(&self, now: Instant, need: Need) -> usize {
        if self.stage == Stage::Over {
            return 0;
        }
        if self.has_stuck_commands(now) {
            return charged(self.intake.held_bytes());
        }
        self.memory.overdue_bytes(&self.info, &self.intake, &self.session, now, need)
    }

    /// Drops what [`Connection::overdue_bytes`] has counted, because other connections need the
    /// memory.
    pub(crate) fn discard_request(&mut self, accounts: &Accounts) {
        if self.has_stuck_commands(Instant::now()) {
            return self.refuse_long_pipeline(accounts);
        }
        accounts.log_event(
            LogTopic::Memory,
            self.info.peer,
            format_args!("refused a large incomplete request: other clients need the memory"),
        );
        self.session.mark_aborted();
        if !self.intake.input.is_half() || self.session.is_logged_in() && self.intake.input.discard_request() {
            self.memory.cancel_reservation();
            self.account(accounts);
            self.wake();
        } else {
            self.disconnect(LogTopic::Memory, "its request is incomplete, and other clients need the memory", accounts);
        }
    }

    /// Returns the size of the unread replies if the connection has to give way to others, which
    /// have `waited` for memory, and 0 otherwise. A client that is still sending its pipeline reads
    /// nothing for a while, but a subscriber always reads.
    pub(crate) fn overdue_reply_bytes(&self, now: Instant, waited: Duration) -> usize {
        let unread = self.replies.unread_bytes();
        let time = if self.messages.are_most_of(unread) { MEMORY_WAIT_TIMEOUT } else { UNREAD_PIPELINE_TIMEOUT };
        let is_stuck = self.socket.stuck_since.is_some_and(|since| now.saturating_duration_since(since) >= time);
        if is_stuck || waited >= time + UNFINISHED_TIMEOUT { unread } else { 0 }
    }

    /// Returns whether a command is in progress.
    pub(crate) fn awaits_reply(&self) -> bool {
        !self.replies.order.is_empty()
    }

    /// Closes the connection after the replies to its commands in progress, and logs the reason.
    /// Returns false if it was ending already.
    pub(crate) fn dismiss(&mut self, why: &str, accounts: &Accounts) -> bool {
        let was_open = self.stage == Stage::Open;
        if was_open {
            accounts.log_event(LogTopic::Moved, self.info.peer, format_args!("closing the connection: {why}"));
            self.close_after_replies();
        }
        was_open
    }

    /// Takes a step towards the end of the connection, because the node has been leaving for some time.
    /// Returns whether the node has to stay for it.
    ///
    /// Some libraries repeat a whole pipeline if a part of it gets no replies. So the connection ends
    /// between two pipelines if it can: at first only in a pause, and then whenever its input is used up.
    pub(crate) fn drain(&mut self, leaving_for: Duration) -> bool {
        let has_paused = self.info.active.elapsed() >= REFUSAL_QUIET_TIME || leaving_for >= REFUSAL_TIME_MAX;
        let is_between =
            || self.intake.is_empty() && !self.socket.transport.has_input() && self.session.transaction.is_none();
        if self.stage == Stage::Open && (leaving_for >= PIPELINE_TIME || has_paused && is_between()) {
            self.close_after_replies();
        }
        match self.stage {
            Stage::Open | Stage::Ending { .. } => true,
            // If a busy client sent more after the end of the process, it might lose its last replies.
            Stage::Lingering { since } => since.duration_since(self.info.active) < LINGER && since.elapsed() < LINGER,
            Stage::Over => false,
        }
    }

    fn close_after_replies(&mut self) {
        self.close();
        self.session.wait.iter().for_each(|wait| wait.signal.send(Stop::Dismissed));
        self.wake();
    }

    /// Closes the connection at once and logs the reason. Any thread may call this.
    pub(crate) fn disconnect(&mut self, topic: LogTopic, why: &str, accounts: &Accounts) {
        // Its memory may have been released, and must not count again.
        if self.stage == Stage::Over {
            return;
        }
        let output_bytes = self.replies.output.bytes();
        accounts.log_event(
            topic,
            self.info.peer,
            format_args!("disconnected: {why} ({output_bytes} bytes of replies unread)"),
        );
        accounts.counters.cut_off.add(1);
        accounts.counters.cut_off_for_requests.add(matches!(topic, LogTopic::Memory).into());
        accounts.counters.cut_off_for_replies.add(matches!(topic, LogTopic::SlowReader).into());
        self.stage = Stage::Over;
        self.replies.output = Output::default();
        self.account(accounts);
        self.wake();
    }
}
