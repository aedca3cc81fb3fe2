//! Reads whose reply counts only after a write, such as the page of a cursor.
//!
//! The response to such a read is [`Blocked`], with a [`Blocked::retry`] that begins with `!COMMIT`.
//! The client does not wait for a turn:
//!
//! 1. It sends [`Commit::write`] with a request id, until that is decided.
//! 2. If [`Commit::decide`] accepts the write's reply, it has the reply to its read.
//! 3. Otherwise it sends [`Commit::read_again`], whose response can ask for another commit.
//!
//! If the write [`lacks_room`] on a full disk, the client reads again too, and the engine can then ask for
//! a smaller write. If that one lacks room as well, the client sends [`Commit::read_without_commit`].
//!
//! Invariant: the reply to the read is never delivered without its write. A client of an earlier
//! release does deliver it, at the timeout. The engine then finds that the write is missing.

use crate::context::Context;
use crate::invocation::{Invocation, OwnedInvocation, Preamble};
use crate::waiting::Blocked;
use bytes::Bytes;

/// The word that precedes the write in [`Blocked::retry`].
const COMMIT: &[u8] = b"!COMMIT";
/// The reply of a write that has found the read outdated.
const OUTDATED: &[u8] = b"#f\r\n";

/// Maximum number of commits for one command.
pub const COMMITS_MAX: usize = 16;
/// The error after as many commits.
pub const ALWAYS_OUTDATED: &str = "TRYAGAIN other clients keep changing what the command reads; nothing was changed";

/// Whether a write was rejected with this error because a disk is full.
pub fn lacks_room(error: &str) -> bool {
    error.split(' ').next() == Some("DISKFULL")
}

/// The write that a read has asked for.
#[derive(Debug)]
pub struct Commit {
    read: OwnedInvocation,
    reply: Bytes,
    write: Vec<Bytes>,
}

/// What follows the write.
#[derive(Eq, PartialEq, Debug)]
pub enum Decision {
    /// The client gets this reply.
    Reply(Bytes),
    /// The client sends [`Commit::read_again`].
    ReadAgain,
}

impl Commit {
    /// Returns the commit that the response to `read` asks for. `read` includes its context word.
    pub fn of(read: &[Bytes], blocked: &Blocked) -> Option<Commit> {
        let (_, write) = blocked.retry.split_first().filter(|(first, _)| *first == COMMIT)?;
        let read = Invocation::decode(read);
        let context = Context { has_waited: true, ..read.context() };
        let preamble = Preamble::new(context, read.sender().unwrap_or_default());
        Some(Commit {
            read: OwnedInvocation { preamble, words: read.words.to_vec() },
            reply: blocked.reply.clone(),
            write: write.to_vec(),
        })
    }

    /// The write, with its context word. The engine has chosen its words, so it has no sender and no
    /// limits.
    pub fn write(&self) -> Vec<Bytes> {
        let context = Context { may_wait: false, ..self.read.view().context() };
        context.attach(self.write.clone())
    }

    /// Interprets the reply of the write.
    pub fn decide(&self, reply: Bytes) -> Decision {
        if reply == OUTDATED {
            Decision::ReadAgain
        } else if reply.starts_with(b"-") {
            Decision::Reply(reply)
        } else {
            Decision::Reply(self.reply.clone())
        }
    }

    /// The read, with its context word. It must be linearizable, or it could be outdated again.
    pub fn read_again(&self) -> Vec<Bytes> {
        self.read.clone().encode()
    }

    /// The read for a client whose write is forbidden or has no room. The engine answers it as in a script.
    pub fn read_without_commit(&self) -> Vec<Bytes> {
        let read = self.read.view();
        let context = Context { may_wait: false, has_waited: false, ..read.context() };
        context.attach_from(read.sender().unwrap_or_default(), self.read.words.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sender::{Caller, Sender};
    use crate::waiting::Queues;

    #[test]
    fn only_the_read_has_the_sender_and_only_a_successful_write_releases_its_reply() {
        let words = |text: &'static str| text.split(' ').map(Bytes::from).collect::<Vec<_>>();
        let first = Context { database: 2, may_wait: true, ..Context::default() };
        let sender = Sender { limits: None, caller: Some(Caller::User(b"ana")) };
        let read = first.attach_from(sender, words("NEXT c"));
        let queues = Queues { database: 2, keys: Vec::new(), class: None };
        let mut blocked = Blocked { reply: ":7\r\n".into(), index: 1, timeout_ms: 1, retry: words("NEXT c"), queues };
        assert!(Commit::of(&read, &blocked).is_none());

        blocked.retry = words("!COMMIT MOVE c");
        let commit = Commit::of(&read, &blocked).expect("a commit");
        let again = Context { has_waited: true, ..first };
        assert_eq!(commit.write(), Context { may_wait: false, ..again }.attach(words("MOVE c")));
        assert_eq!(commit.read_again(), again.attach_from(sender, words("NEXT c")));
        let in_one_step = Context { may_wait: false, ..first };
        assert_eq!(commit.read_without_commit(), in_one_step.attach_from(sender, words("NEXT c")));
        assert_eq!(commit.decide("#t\r\n".into()), Decision::Reply(":7\r\n".into()));
        assert_eq!(commit.decide("-ERR no\r\n".into()), Decision::Reply("-ERR no\r\n".into()));
        assert_eq!(commit.decide("#f\r\n".into()), Decision::ReadAgain);
    }
}
