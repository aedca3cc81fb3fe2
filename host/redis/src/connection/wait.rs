//! A connection during a command that may let its client wait. The command runs alone, in a task of
//! [`crate::blocking`]. The connection keeps reading, without parsing, to notice that its client
//! leaves.

use super::replies::ReplyKind;
use super::{Connection, Stage};
use crate::blocking::{BlockingCommand, Stop, StopSignal};
use crate::completions::Completion;
use crate::limits::{READ_BYTES, READS_PER_TURN, SMALL_BYTES};
use crate::listener_state::ListenerState;
use crate::pipeline::Concurrency;
use bytes::Bytes;
use outboard_wire::client::{Response, argument_bytes};
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

impl Connection {
    /// Starts a command, which has its context word.
    pub(super) fn start_blocking(&mut self, arguments: Vec<Bytes>, writes: bool, listener: &ListenerState) {
        // The engine may answer with a copy of the command, for the next attempt.
        let bytes = argument_bytes(&arguments);
        let Some(claim) = listener.shared.blocked_memory.claim(0, 2 * bytes) else {
            return self
                .reply_error(b"ERR this node has no memory for another blocking command of this size", listener);
        };
        self.blocked_bytes = (2 * bytes).saturating_sub(SMALL_BYTES);
        listener.shared.blocked_memory.change(0, self.blocked_bytes);
        drop(claim);
        let ticket = self.expect(ReplyKind::Blocking { writes }, Concurrency::Blocking, bytes);
        let signal = Arc::new(StopSignal::default());
        self.blocking = Some(signal.clone());
        let (consistency, client) = (self.consistency(), Arc::downgrade(&self.alive));
        listener.blocking.start(BlockingCommand { ticket, arguments, writes, consistency, client, signal });
        // The task has to watch the socket.
        self.wake();
    }

    /// Reads what the client sends after its blocking command. More than one read is a backlog.
    pub(super) fn read_ahead(&mut self, cx: &mut Context<'_>, listener: &ListenerState) -> io::Result<()> {
        let Some(signal) = self.blocking.as_ref().filter(|signal| !signal.has_left()) else { return Ok(()) };
        let has_memory = listener.shared.request_memory.allows(self.info.request_bytes, READ_BYTES);
        let held_max = if has_memory { READ_BYTES } else { SMALL_BYTES };
        for _ in 0..READS_PER_TURN {
            let room = held_max.saturating_sub(self.input.held_bytes());
            if room == 0 {
                return self.read_backlog(cx, listener);
            }
            let mut scratch = listener.scratch.borrow_mut();
            let Poll::Ready(count) = self.input.poll_read(cx, &mut self.transport, &mut scratch, room)? else {
                return Ok(());
            };
            if count == 0 {
                // An attempt in progress may still have a reply, so the connection stays open.
                signal.send(Stop::Left);
                return Ok(());
            }
            listener.counters.input_bytes.add(count as u64);
        }
        cx.waker().wake_by_ref();
        Ok(())
    }

    /// Stops the blocking command, if there is one, because the client has closed its side.
    pub(super) fn stop_waiting(&self) {
        self.blocking.iter().for_each(|signal| signal.send(Stop::Left));
    }

    /// Stops the blocking command if its client has left, even behind data that was not read.
    pub(crate) fn check_waiting_client(&self) {
        if let Some(signal) = &self.blocking
            && (self.stage == Stage::Over || self.transport.is_closed_by_peer())
        {
            signal.send(Stop::Left);
        }
    }

    pub(super) fn write_blocking(&mut self, writes: bool, completion: Completion, listener: &ListenerState) {
        self.end_blocking(listener);
        // The time of waiting does not count against a command that is half received.
        self.info.active = Instant::now();
        match completion {
            Completion::Answer(Response::Reply(value)) => self.write_value(value, listener),
            Completion::Answer(response) if writes => self.write_failure(&response, listener),
            Completion::Answer(response) => self.write_read_failure(&response, listener),
            Completion::Abandoned => {
                self.stage = Stage::Ending { by_client: true };
                self.input.clear();
            }
            Completion::NoMemory(_) | Completion::Login(_) | Completion::Text(_) | Completion::KeyCounts(_) => {
                unreachable!("a blocking command never gets {completion:?}")
            }
        }
        self.invalidate_overtaken_read(writes);
    }

    /// Stops the blocking command, if there is one.
    pub(super) fn end_blocking(&mut self, listener: &ListenerState) {
        if let Some(signal) = self.blocking.take() {
            signal.send(Stop::Left);
            listener.shared.blocked.end(self.info.id);
            listener.shared.blocked_memory.change(std::mem::take(&mut self.blocked_bytes), 0);
        }
    }
}
