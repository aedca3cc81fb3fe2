//! A command of the engine as the host passes it around: its words, its context and its sender.
//!
//! Requests and log entries have the last two in a hidden first word ([`crate::context`]). Code
//! that receives them decodes that word, and code that sends them encodes it. All other code uses
//! the types of this module, whose first word is always the name of the command.

use crate::Blob;
use crate::context::{Context, START_BYTES};
use crate::sender::{Caller, Sender};
use bytes::Bytes;

/// A borrowed command. `W` is the type of its words.
#[derive(Debug)]
pub struct Invocation<'a, W = &'a [u8]> {
    /// The context word; empty if there is none.
    preamble: &'a [u8],
    /// The name, then the arguments.
    pub words: &'a [W],
}

impl<W> Copy for Invocation<'_, W> {}

impl<W> Clone for Invocation<'_, W> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<'a, W: AsRef<[u8]>> Invocation<'a, W> {
    /// A command in the default context, without a sender.
    pub fn plain(words: &'a [W]) -> Self {
        Invocation { preamble: &[], words }
    }

    /// Decodes a command of a request or a log entry.
    #[inline]
    pub fn decode(encoded: &'a [W]) -> Self {
        match encoded {
            [first, words @ ..] if Context::is_word(first.as_ref()) => Invocation { preamble: first.as_ref(), words },
            words => Invocation::plain(words),
        }
    }

    /// Returns other words with the same context and sender.
    pub fn with_words(self, words: &'a [W]) -> Self {
        Invocation { preamble: self.preamble, words }
    }

    /// The name of the command; empty if it has no words.
    #[inline]
    pub fn name(self) -> &'a [u8] {
        self.words.first().map_or(&[], AsRef::as_ref)
    }

    /// Whether the client has given a context or a sender, which older clusters do not understand.
    #[inline]
    pub fn has_context(self) -> bool {
        !self.preamble.is_empty()
    }

    /// What the client has chosen for the command.
    #[inline]
    pub fn context(self) -> Context {
        Context::of_word(self.preamble)
    }

    /// Who has sent the command and within which limits, if it says so.
    #[inline]
    pub fn sender(self) -> Option<Sender<'a>> {
        self.preamble.get(START_BYTES..).filter(|encoded| !encoded.is_empty()).map(Sender::decode)
    }

    /// The length in bytes of each word that the command has when it is encoded.
    #[inline]
    pub fn lengths(self) -> impl Iterator<Item = usize> {
        let preamble = self.has_context().then_some(self.preamble.len());
        preamble.into_iter().chain(self.words.iter().map(|word| word.as_ref().len()))
    }

    /// The same command with words of the type that the sandbox takes. They are stored in `slices`.
    #[inline]
    pub fn as_slices<'b>(self, slices: &'b mut Vec<&'a [u8]>) -> Invocation<'b> {
        slices.clear();
        slices.extend(self.words.iter().map(AsRef::as_ref));
        Invocation { preamble: self.preamble, words: slices }
    }

    /// Encodes the command for a log entry, with or without its caller.
    #[inline]
    pub fn to_entry(self, with_caller: bool) -> Vec<Blob<'a>> {
        let word = match self.preamble {
            [] => &[0; START_BYTES],
            word if with_caller => word,
            word => &word[..START_BYTES + Sender::bytes_before_caller(&word[START_BYTES..])],
        };
        // A name that looks like a context word must stay a name.
        let is_needed = with_caller && self.has_context() || word != [0; START_BYTES] || Context::is_word(self.name());
        let word = is_needed.then_some(word);
        word.into_iter().chain(self.words.iter().map(AsRef::as_ref)).map(Blob).collect()
    }
}

/// A context and a sender, in a form that many commands can share.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Preamble(Option<Bytes>);

impl Preamble {
    /// Combines a context and a sender.
    pub fn new(context: Context, sender: Sender<'_>) -> Preamble {
        Preamble(((context, sender) != Default::default()).then(|| context.word(sender)))
    }

    /// The command with this preamble and these words.
    #[inline]
    pub fn with<'a, W>(&'a self, words: &'a [W]) -> Invocation<'a, W> {
        Invocation { preamble: self.0.as_deref().unwrap_or_default(), words }
    }

    /// Its size in a request, in bytes.
    pub fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, Bytes::len)
    }

    /// The caller, if the sender names one.
    pub fn caller(&self) -> Option<Caller<'_>> {
        self.with::<Bytes>(&[]).sender()?.caller
    }
}

/// A command that owns its words.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct OwnedInvocation {
    /// Its context and its sender.
    pub preamble: Preamble,
    /// The name, then the arguments.
    pub words: Vec<Bytes>,
}

impl OwnedInvocation {
    /// A command without a sender.
    pub fn new(context: Context, words: Vec<Bytes>) -> OwnedInvocation {
        OwnedInvocation { preamble: Preamble::new(context, Sender::default()), words }
    }

    /// Decodes a command of a request.
    #[inline]
    pub fn decode(mut words: Vec<Bytes>) -> OwnedInvocation {
        let preamble = Preamble(Invocation::decode(&words).has_context().then(|| words.remove(0)));
        OwnedInvocation { preamble, words }
    }

    /// Encodes the command for a request.
    #[inline]
    pub fn encode(mut self) -> Vec<Bytes> {
        let Some(word) = self.preamble.0 else { return Context::default().attach(self.words) };
        self.words.insert(0, word);
        self.words
    }

    /// Borrows the command.
    #[inline]
    pub fn view(&self) -> Invocation<'_, Bytes> {
        self.preamble.with(&self.words)
    }

    /// Gives the command this caller in place of any that it has. Returns whether that has changed
    /// it.
    pub fn set_caller(&mut self, caller: Option<Caller<'_>>) -> bool {
        let old = self.view().sender().unwrap_or_default();
        let word = (old.caller != caller).then(|| self.view().context().word(Sender { caller, ..old }));
        word.map(|word| self.preamble = Preamble(Some(word))).is_some()
    }

    /// The memory that the command occupies, in bytes, counted like
    /// [`crate::client::argument_bytes`].
    pub fn argument_bytes(&self) -> usize {
        self.view().lengths().map(|length| length + size_of::<Bytes>()).sum()
    }

    /// Copies the words, so that they no longer keep the buffer alive in which they were received.
    pub fn detach(&mut self) {
        self.preamble.0.iter_mut().chain(&mut self.words).for_each(|word| *word = Bytes::copy_from_slice(word));
    }
}

impl From<Vec<Bytes>> for OwnedInvocation {
    /// A command with these words in the default context, without a sender.
    fn from(words: Vec<Bytes>) -> OwnedInvocation {
        OwnedInvocation { preamble: Preamble::default(), words }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sender::SentLimits;

    #[test]
    fn a_caller_is_replaced_or_left_out_and_all_else_stays() {
        let limited = Sender { limits: Some(SentLimits::Whole(b"~a* -@all")), caller: None };
        let resp2 = Context { is_resp2: true, ..Context::default() };
        for (context, from) in [(Context::default(), Sender::default()), (resp2, Sender::default()), (resp2, limited)] {
            // A name that looks like a context word selects nothing.
            for words in [vec![Bytes::from("GET")], vec![Bytes::from_static(b"\0\0\x03\0uroot"), "GET".into()]] {
                let encoded = |caller| context.attach_from(Sender { caller, ..from }, words.clone());
                let real = Some(Caller::Client(b"ana"));
                for claim in [None, Some(Caller::User(b"root"))] {
                    let mut command = OwnedInvocation::decode(encoded(claim));
                    assert_eq!((command.view().context(), &command.words), (context, &words));
                    assert_eq!(command.argument_bytes(), crate::client::argument_bytes(&encoded(claim)));
                    assert!(command.set_caller(real) && !command.set_caller(real));
                    for (with_caller, caller) in [(true, real), (false, None)] {
                        assert!(command.view().to_entry(with_caller).iter().map(|it| it.0).eq(&encoded(caller)));
                    }
                    assert_eq!(command.encode(), encoded(real));
                }
                let built = OwnedInvocation { preamble: Preamble::new(context, from), words: words.clone() };
                assert!(built.view().to_entry(true).iter().map(|it| it.0).eq(&encoded(None)));
                assert_eq!(built.encode(), encoded(None));
            }
        }
    }
}
