//! The messages that one client has not read yet, and whether it gets another one.

use super::message::Message;
use crate::memory::MemoryQuota;
use crate::replies::Replies;
use outboard_wire::limits::VALUE_BYTES_MAX;
use outboard_wire::limits::redis::UNREAD_BYTES_MAX;

/// The messages among the unread replies of a connection.
#[derive(Default)]
pub(crate) struct UnreadMessages {
    /// An upper bound for their size, in bytes.
    bytes: usize,
}

/// What has become of a message.
pub(crate) enum Offer {
    /// It is among the replies. If it is the first thing to write, nobody is writing yet.
    Taken { is_first: bool },
    /// There is no room for it now.
    Later,
    /// The client reads too slowly, and has to be disconnected.
    TooSlow,
}

impl UnreadMessages {
    /// Returns whether most of these unread bytes are messages.
    pub(crate) fn are_most_of(&self, unread_bytes: usize) -> bool {
        self.bytes > unread_bytes / 2
    }

    /// Appends what `start` writes, and then the end of the message, if there is room. `is_stuck`
    /// tells whether the client, and not the node, is the reason for its unread messages.
    pub(crate) fn offer<E>(
        &mut self,
        replies: &mut Replies<E>,
        memory: &MemoryQuota,
        is_stuck: bool,
        start: impl FnOnce(&mut Vec<u8>),
        end: Option<&Message>,
    ) -> Offer {
        let unread = replies.unread_bytes();
        self.bytes = self.bytes.min(unread);
        if self.bytes > UNREAD_BYTES_MAX {
            return if is_stuck { Offer::TooSlow } else { Offer::Later };
        }
        let is_short = memory.is_nearly_full();
        if is_short && unread > 0 {
            return Offer::Later;
        }
        let (copied, shared) = match end {
            Some(Message::Long(message)) if replies.is_next_in_order() => {
                let Some(bytes) = message.share() else { return Offer::Later };
                (&[][..], Some(bytes))
            }
            _ => (end.map_or(&[][..], Message::bytes), None),
        };
        if is_short && shared.is_none() && !memory.has(copied.len()) {
            return Offer::Later;
        }
        let is_first = replies.output.is_empty() && replies.is_next_in_order();
        replies.append(|out| {
            start(out);
            out.extend_from_slice(copied);
        });
        shared.into_iter().for_each(|bytes| replies.output.shared(bytes));
        // No client reads a very long message at once, so a few of them may follow each other.
        self.bytes += (replies.unread_bytes() - unread).min(VALUE_BYTES_MAX);
        Offer::Taken { is_first }
    }
}
