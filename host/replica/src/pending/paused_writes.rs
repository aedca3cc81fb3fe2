//! The writes that the leader holds back during a [pause](outboard_wire::pause).
//!
//! They come from listeners that have not learnt of the pause yet, or from native clients. The first wait for its
//! end, as in Redis. The others fail at their deadline.

use super::write::Write;
use crate::reply::{ClientId, Replies};
use std::collections::BTreeSet;

const PAUSED: &str = "all writes are paused by CLIENT PAUSE; to end that now, send CLIENT UNPAUSE to any node";

/// The held writes, in the order of their arrival.
#[derive(Default)]
pub(crate) struct PausedWrites {
    writes: Vec<Write>,
    /// Total size of their arguments, in bytes.
    bytes: usize,
}

impl PausedWrites {
    pub(crate) fn len(&self) -> usize {
        self.writes.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether a write of this client is held, which its next one must not overtake.
    pub(crate) fn has(&self, client: ClientId) -> bool {
        self.writes.iter().any(|write| write.context.reply.client() == client)
    }

    /// Holds a write, or refuses it if the others have more bytes than this.
    pub(crate) fn hold(&mut self, write: Write, bytes_max: usize, replies: &mut Replies) {
        if self.bytes > bytes_max {
            return write.context.end(PAUSED, replies);
        }
        self.bytes += write.commands.argument_bytes();
        self.writes.push(write);
    }

    pub(crate) fn take(&mut self) -> Vec<Write> {
        std::mem::take(self).writes
    }

    /// Lets the writes of listeners wait until `until_us`, and returns their clients. Ends the writes that are late,
    /// or whose clients have left.
    pub(crate) fn on_tick(&mut self, now_us: u64, until_us: u64, replies: &mut Replies) -> BTreeSet<ClientId> {
        let mut waiting = BTreeSet::new();
        for mut write in self.take() {
            let client = write.context.reply.client();
            if client.is_of_listener() {
                write.context.extend(until_us);
                waiting.insert(client);
            }
            if now_us >= write.context.deadline_us || write.context.reply.is_disconnected() {
                write.context.end(PAUSED, replies);
            } else {
                self.hold(write, usize::MAX, replies);
            }
        }
        waiting
    }
}
