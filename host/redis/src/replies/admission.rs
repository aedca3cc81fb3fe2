//! Decides when a command of a connection may start while earlier ones are still in progress.
//!
//! A linearizable read shows everything that was acknowledged before it began. This does not
//! include an earlier write in the same pipeline that is still in progress. The read may also see a
//! later write of the same pipeline. A connection therefore sees its own commands in order only if
//! such reads and writes never overlap: a read starts when no write is in progress, and a write
//! starts when no read is. Consecutive commands of one kind stay pipelined.
//!
//! If a read would have to wait for a write, it goes through the log instead, like the writes. It
//! then sees exactly the writes before it, and the connection does not have to wait. This costs
//! every node some work, so it is only for reads with small replies.
//!
//! The module also limits the number of commands in progress, the size of their arguments, and the
//! size of replies that the client has not read. The duration of commands is known only from those
//! that have been answered, so a connection starts with few at a time and gets more only while they
//! are answered quickly ([`Window`]). The size of replies is not known in advance either, so the
//! first read runs alone.

use outboard_wire::limits::redis::{
    PIPELINE_BYTES_MAX, PIPELINE_MAX, PIPELINE_MIN, REPLY_BYTES_EXPECTED, SMALL_BYTES, UNREAD_BYTES_MAX,
};
use outboard_wire::window::Window;
use std::time::Instant;

/// Which other commands may be in progress at the same time.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Concurrency {
    /// Any. The command needs nothing from the node and does not depend on commands in progress.
    Any,
    /// Other reads.
    Read,
    /// Other writes.
    Write,
    /// Other writes. The command reads, but goes through the log.
    ReadInLog,
    /// None: the command waits until all others are done, and all others wait for it.
    Alone,
    /// None. The command may wait for any time, which says nothing about the load of the node.
    Blocking,
}

/// The commands of a connection that are in progress.
#[derive(Debug)]
pub(crate) struct Admission {
    reads: usize,
    writes: usize,
    reads_in_log: usize,
    alone: bool,
    argument_bytes: usize,
    /// Limits the number of commands in progress.
    window: Window,
    has_seen_reply: bool,
    /// Expected size of the next reply, in bytes: that of the largest recent one.
    reply_bytes: usize,
    /// Size of the largest recent reply, in bytes.
    seen_reply_bytes: usize,
}

/// Size up to which a reply is not larger than a typical command, in bytes.
const TINY_REPLY_BYTES: usize = 32;
/// Maximum size of recent replies with which a read may go through the log, in bytes.
const READ_IN_LOG_BYTES_MAX: usize = 16 << 10;
/// Maximum number of reads of a connection that go through the log at the same time. Their replies
/// are held in memory even if they turn out to be large.
const READS_IN_LOG_MAX: usize = 32;

impl Admission {
    pub(crate) fn new() -> Admission {
        Admission {
            reads: 0,
            writes: 0,
            reads_in_log: 0,
            alone: false,
            argument_bytes: 0,
            window: Window::new(PIPELINE_MIN, PIPELINE_MAX),
            has_seen_reply: false,
            reply_bytes: REPLY_BYTES_EXPECTED,
            seen_reply_bytes: 0,
        }
    }

    /// Returns how to run a read that may go through the log.
    pub(crate) fn place_of_read(&self) -> Concurrency {
        let waits = self.writes > 0 && !self.alone;
        if waits && self.seen_reply_bytes <= READ_IN_LOG_BYTES_MAX { Concurrency::ReadInLog } else { Concurrency::Read }
    }

    /// Returns whether a command may start now.
    pub(crate) fn admits(&self, concurrency: Concurrency) -> bool {
        match concurrency {
            Concurrency::Any => !self.alone,
            // A read that began later must not see an older state than one that is still in the
            // log.
            Concurrency::Read => !self.alone && self.writes == 0 && self.reads_in_log == 0,
            Concurrency::Write => !self.alone && self.reads == 0,
            Concurrency::ReadInLog => !self.alone && self.reads == 0 && self.reads_in_log < READS_IN_LOG_MAX,
            Concurrency::Alone | Concurrency::Blocking => self.is_idle(),
        }
    }

    /// Returns whether no command is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight() == 0
    }

    /// Returns whether a write is in progress.
    pub(crate) fn has_writes(&self) -> bool {
        self.writes > 0
    }

    /// Returns whether no further command may start, given the size of the replies that the client
    /// has not read. Unless they are tiny, replies take more memory than commands that wait, so
    /// they may use only `share_bytes`.
    pub(crate) fn is_full(&self, output_bytes: usize, share_bytes: usize) -> bool {
        let is_tiny = self.seen_reply_bytes <= TINY_REPLY_BYTES;
        let bytes_max = if is_tiny { UNREAD_BYTES_MAX } else { share_bytes.clamp(SMALL_BYTES, UNREAD_BYTES_MAX) };
        let count = self.in_flight();
        let expected = count.saturating_mul(self.reply_bytes);
        count >= self.window.size()
            || self.reads > 0 && !self.has_seen_reply
            || self.argument_bytes >= PIPELINE_BYTES_MAX
            || output_bytes.saturating_add(expected) >= bytes_max && output_bytes + count > 0
    }

    /// Returns the size of the arguments of all commands in progress, in bytes.
    pub(crate) fn argument_bytes(&self) -> usize {
        self.argument_bytes
    }

    /// Records that a command was sent to the node.
    pub(crate) fn start(&mut self, concurrency: Concurrency, argument_bytes: usize, now: Instant) {
        assert!(self.admits(concurrency), "a command starts only when it is admitted");
        if concurrency != Concurrency::Blocking {
            self.window.begin(self.in_flight(), || now);
        }
        match concurrency {
            Concurrency::Any => unreachable!("a command that is answered at once is never in progress"),
            Concurrency::Read => self.reads += 1,
            Concurrency::Write => self.writes += 1,
            Concurrency::ReadInLog => self.reads_in_log += 1,
            Concurrency::Alone | Concurrency::Blocking => self.alone = true,
        }
        self.argument_bytes += argument_bytes;
    }

    /// Records the size of a reply, even of one that was dropped.
    pub(crate) fn on_reply(&mut self, bytes: usize) {
        self.has_seen_reply = true;
        self.reply_bytes = (self.reply_bytes - self.reply_bytes / 8).max(bytes);
        self.seen_reply_bytes = (self.seen_reply_bytes - self.seen_reply_bytes / 8).max(bytes);
    }

    /// Records that a command was answered.
    pub(crate) fn finish(&mut self, concurrency: Concurrency, argument_bytes: usize, now: Instant) {
        match concurrency {
            Concurrency::Any => unreachable!("a command that is answered at once is never in progress"),
            Concurrency::Read => self.reads -= 1,
            Concurrency::Write => self.writes -= 1,
            Concurrency::ReadInLog => self.reads_in_log -= 1,
            Concurrency::Alone | Concurrency::Blocking => self.alone = false,
        }
        self.argument_bytes -= argument_bytes;
        if concurrency != Concurrency::Blocking {
            self.window.end(|| now);
        }
    }

    fn in_flight(&self) -> usize {
        self.reads + self.writes + self.reads_in_log + usize::from(self.alone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_writes_take_turns_and_runs_of_one_kind_do_not_wait() {
        let mut admission = Admission::new();
        admission.start(Concurrency::Write, 1, Instant::now());
        admission.start(Concurrency::Write, 1, Instant::now());
        assert!(
            !admission.admits(Concurrency::Read)
                && !admission.admits(Concurrency::Alone)
                && admission.admits(Concurrency::Any)
        );
        admission.finish(Concurrency::Write, 1, Instant::now());
        assert!(!admission.admits(Concurrency::Read), "the other write is still under way");
        admission.finish(Concurrency::Write, 1, Instant::now());
        admission.start(Concurrency::Read, 1, Instant::now());
        admission.start(Concurrency::Read, 1, Instant::now());
        assert!(!admission.admits(Concurrency::Write) && !admission.admits(Concurrency::Alone));
        admission.finish(Concurrency::Read, 1, Instant::now());
        admission.finish(Concurrency::Read, 1, Instant::now());
        admission.start(Concurrency::Alone, 0, Instant::now());
        assert!(
            [Concurrency::Any, Concurrency::Read, Concurrency::Write, Concurrency::Alone]
                .iter()
                .all(|concurrency| !admission.admits(*concurrency))
        );
        admission.finish(Concurrency::Alone, 0, Instant::now());
        assert!(admission.is_idle() && admission.argument_bytes() == 0);
    }

    #[test]
    fn a_read_behind_a_write_goes_through_the_log_unless_replies_are_large() {
        let mut admission = Admission::new();
        assert_eq!(admission.place_of_read(), Concurrency::Read);
        admission.start(Concurrency::Write, 1, Instant::now());
        assert_eq!(admission.place_of_read(), Concurrency::ReadInLog);
        admission.start(Concurrency::ReadInLog, 1, Instant::now());
        admission.start(Concurrency::Write, 1, Instant::now());
        admission.finish(Concurrency::Write, 1, Instant::now());
        admission.on_reply(READ_IN_LOG_BYTES_MAX + 1);
        assert_eq!(admission.place_of_read(), Concurrency::Read);
        admission.on_reply(0);
        assert_eq!(admission.place_of_read(), Concurrency::ReadInLog);
        admission.finish(Concurrency::Write, 1, Instant::now());
        assert_eq!(admission.place_of_read(), Concurrency::Read, "only a read is in progress");
        assert!(!admission.admits(Concurrency::Read), "the new read could see an older state");
        admission.finish(Concurrency::ReadInLog, 1, Instant::now());
        admission.start(Concurrency::Read, 1, Instant::now());
        assert!(!admission.admits(Concurrency::Write), "the new read could see it");
    }

    #[test]
    fn a_blocking_command_runs_alone_and_is_not_measured() {
        let mut admission = Admission::new();
        let window = format!("{:?}", admission.window);
        admission.start(Concurrency::Blocking, 1, Instant::now());
        assert!(!admission.admits(Concurrency::Any));
        assert_eq!(format!("{:?}", admission.window), window);
        admission.finish(Concurrency::Blocking, 1, Instant::now());
        assert_eq!(format!("{:?}", admission.window), window);
    }

    #[test]
    fn a_full_pipeline_starts_nothing_more() {
        let mut admission = Admission::new();
        admission.reply_bytes = 5;
        assert!(!admission.is_full(0, usize::MAX));
        admission.start(Concurrency::Read, 10, Instant::now());
        assert!(admission.is_full(0, usize::MAX), "the size of the replies is not known yet");
        for _ in 0..PIPELINE_MAX {
            admission.on_reply(5);
            admission.finish(Concurrency::Read, 10, Instant::now());
            admission.start(Concurrency::Read, 10, Instant::now());
        }
        for _ in 1..PIPELINE_MAX {
            assert!(!admission.is_full(0, usize::MAX));
            admission.start(Concurrency::Read, 10, Instant::now());
        }
        assert!(admission.is_full(0, usize::MAX));
        let mut admission = Admission::new();
        assert!(!admission.is_full(0, usize::MAX));
        admission.start(Concurrency::Write, PIPELINE_BYTES_MAX, Instant::now());
        assert!(admission.is_full(0, usize::MAX));
    }

    #[test]
    fn unread_and_expected_replies_delay_the_next_command() {
        let mut admission = Admission::new();
        assert!(
            admission.is_full(UNREAD_BYTES_MAX, usize::MAX) && !admission.is_full(UNREAD_BYTES_MAX - 1, usize::MAX)
        );
        admission.start(Concurrency::Read, 1, Instant::now());
        admission.on_reply(UNREAD_BYTES_MAX);
        admission.finish(Concurrency::Read, 1, Instant::now());
        assert!(!admission.is_full(0, usize::MAX), "one command may always start");
        admission.start(Concurrency::Read, 1, Instant::now());
        assert!(admission.is_full(0, usize::MAX), "two large replies at once are too much");
        for _ in 0..200 {
            admission.on_reply(5);
            admission.finish(Concurrency::Read, 1, Instant::now());
            admission.start(Concurrency::Read, 1, Instant::now());
        }
        assert!(!admission.is_full(0, usize::MAX), "small replies lower the expected size again");
    }
}
