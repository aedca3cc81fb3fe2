//! What a client has chosen for a command, and how that travels with it.
//!
//! A command may begin with a *context word* of three bytes: zero, the flags below, and the number
//! of the database. No command's name begins with zero. So requests, forwarded requests and log
//! entries carry the context of each command without another format. A cluster takes the word for
//! an unknown command unless it has format level 4 or an engine of contract 0.3.
//!
//! The word can continue with a [`Sender`]. Only an engine that enforces its limits runs the command.
//! [`crate::invocation`] has the decoded form of such a command.

use crate::invocation::Invocation;
use crate::sender::{Caller, Sender};
use bytes::Bytes;

#[allow(deprecated, reason = "released programs may use them")]
pub use crate::deprecated::{has_context, name, sender, set_caller, without_caller, words};

/// What a client has chosen for a command. `wit/engine.wit` explains the fields. The default needs
/// no context word.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct Context {
    /// The selected database.
    pub database: u8,
    /// Whether the client speaks RESP2. Flag 1.
    pub is_resp2: bool,
    /// Whether a failure keeps the writes before it. Flag 2.
    pub keeps_going: bool,
    /// Whether the client understands [`crate::client::Response::Blocked`]. Flag 4.
    pub may_wait: bool,
    /// Whether the client has waited, and now tries again. Flag 8.
    pub has_waited: bool,
}

const FLAGS: usize = 16;

/// Size of a context word without a sender, in bytes.
pub(crate) const START_BYTES: usize = 3;

/// The sender of the most common word, and that word in database 0 without flags. It is a client
/// without a login, in a cluster that has never stored a user.
const DEFAULT_USER: Sender<'_> = Sender { limits: None, caller: Some(Caller::Login(b"\0default")) };
const DEFAULT_WORD: [u8; 13] = *b"\0\0\0\0j\0default";

/// All context words of the default user. They begin with those without a sender, so none of these
/// needs an allocation.
static WORDS: [[u8; DEFAULT_WORD.len()]; 256 * FLAGS] = {
    let mut words = [DEFAULT_WORD; 256 * FLAGS];
    let mut at = 0;
    while at < words.len() {
        words[at][1] = (at % FLAGS) as u8;
        words[at][2] = (at / FLAGS) as u8;
        at += 1;
    }
    words
};

impl Context {
    /// Separates a command into its context and its name with the arguments.
    pub fn split<A: AsRef<[u8]>>(command: &[A]) -> (Context, &[A]) {
        let command = Invocation::decode(command);
        (command.context(), command.words)
    }

    /// Whether the first word of a command is a context word.
    #[inline]
    pub(crate) fn is_word(word: &[u8]) -> bool {
        matches!(word, [0, flags, _, sender @ ..] if usize::from(*flags) < FLAGS && Sender::can_decode(sender))
    }

    /// Reads a context word. An empty one has the default.
    #[inline]
    pub(crate) fn of_word(word: &[u8]) -> Context {
        let &[_, flags, database, ..] = word else { return Context::default() };
        let [is_resp2, keeps_going, may_wait, has_waited] = [1, 2, 4, 8].map(|flag| flags & flag != 0);
        Context { database, is_resp2, keeps_going, may_wait, has_waited }
    }

    /// Returns a command that has no context word yet, with this context.
    pub fn attach(self, mut command: Vec<Bytes>) -> Vec<Bytes> {
        // A name that looks like a context word must stay a name.
        if self != Context::default() || Invocation::decode(&command).has_context() {
            command.insert(0, Bytes::from_static(&self.default_word()[..START_BYTES]));
        }
        command
    }

    /// Like [`Context::attach`], with a sender.
    pub fn attach_from(self, sender: Sender<'_>, mut command: Vec<Bytes>) -> Vec<Bytes> {
        if sender == Sender::default() {
            return self.attach(command);
        }
        command.insert(0, self.word(sender));
        command
    }

    /// The context word with this sender.
    pub fn word(self, sender: Sender<'_>) -> Bytes {
        let word = self.default_word();
        if sender == DEFAULT_USER {
            Bytes::from_static(word)
        } else if sender == Sender::default() {
            Bytes::from_static(&word[..START_BYTES])
        } else {
            sender.encode_after(&word[..START_BYTES]).into()
        }
    }

    fn default_word(self) -> &'static [u8] {
        let flags = [self.has_waited, self.may_wait, self.keeps_going, self.is_resp2];
        let flags = flags.into_iter().fold(0, |flags, flag| 2 * flags + usize::from(flag));
        &WORDS[usize::from(self.database) * FLAGS + flags]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sender::SentLimits;

    #[test]
    fn a_context_has_fixed_bytes_and_comes_back() {
        let get = || vec![Bytes::from("GET"), Bytes::from("k")];
        assert_eq!(Context::default().attach(get()), get());
        let one = Context { database: 9, is_resp2: true, may_wait: true, ..Context::default() };
        let other = Context { database: 255, keeps_going: true, has_waited: true, ..Context::default() };
        for (context, word) in [(one, [0, 5, 9]), (other, [0, 10, 255])] {
            let command = context.attach(get());
            assert_eq!(command[0], word[..]);
            assert_eq!(Context::split(&command), (context, &get()[..]));
        }
    }

    #[test]
    fn a_sender_has_fixed_bytes_and_comes_back() {
        let (context, get) = (Context { database: 2, ..Context::default() }, || vec![Bytes::from("GET")]);
        let limited = |rules, patterns| Sender { limits: SentLimits::of_words(rules, patterns), caller: None };
        let called = |caller| Sender { limits: None, caller: Some(caller) };
        let all = Sender { caller: Some(Caller::User(b"ana")), ..limited(Some(b"-@all +get"), Some(b"a*")) };
        for (from, word) in [
            (all, &b"\0\0\x02~a*\x01-@all +get\0uana"[..]),
            (limited(None, Some(b"a:* b")), b"\0\0\x02~a:* b"),
            (limited(Some(b"-@all +get"), None), b"\0\0\x02\x01-@all +get"),
            (Sender { limits: Some(SentLimits::Whole(b"~a* -@all")), ..all }, b"\0\0\x02\x02~a* -@all\0uana"),
            (called(Caller::Client(b"~\x01")), b"\0\0\x02\0c~\x01"),
            (called(Caller::Limited(b"~a*\0uana")), b"\0\0\x02\0l~a*\0uana"),
            (DEFAULT_USER, b"\0\0\x02\0j\0default"),
        ] {
            let command = context.attach_from(from, get());
            assert_eq!(command[0], word);
            let decoded = Invocation::decode(&command);
            assert_eq!((decoded.context(), decoded.words, decoded.sender()), (context, &get()[..], Some(from)));
        }
    }
}
