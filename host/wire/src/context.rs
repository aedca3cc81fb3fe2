//! What a client has chosen for a command, and how that travels with it.
//!
//! A command may begin with a *context word* of three bytes: zero, the flags below, and the number
//! of the database. No command's name begins with zero. So requests, forwarded requests and log
//! entries carry the context of each command without another format. A cluster takes the word for
//! an unknown command unless it has format level 4 or an engine of contract 0.3.

use bytes::Bytes;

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

/// All context words, so that none needs an allocation.
static WORDS: [[u8; 3]; 256 * FLAGS] = {
    let mut words = [[0; 3]; 256 * FLAGS];
    let mut at = 0;
    while at < words.len() {
        words[at] = [0, (at % FLAGS) as u8, (at / FLAGS) as u8];
        at += 1;
    }
    words
};

impl Context {
    /// Separates a command into its context and its name with the arguments.
    pub fn split<A: AsRef<[u8]>>(command: &[A]) -> (Context, &[A]) {
        match command.first().map(AsRef::as_ref) {
            Some(&[0, flags, database]) if usize::from(flags) < FLAGS => {
                let [is_resp2, keeps_going, may_wait, has_waited] = [1, 2, 4, 8].map(|flag| flags & flag != 0);
                (Context { database, is_resp2, keeps_going, may_wait, has_waited }, &command[1..])
            }
            Some(_) | None => (Context::default(), command),
        }
    }

    /// Returns a command that has no context word yet, with this context.
    pub fn attach(self, mut command: Vec<Bytes>) -> Vec<Bytes> {
        // A name that looks like a context word must stay a name.
        if self != Context::default() || has_context(&command) {
            let flags = [self.has_waited, self.may_wait, self.keeps_going, self.is_resp2];
            let flags = flags.into_iter().fold(0, |flags, flag| 2 * flags + usize::from(flag));
            command.insert(0, Bytes::from_static(&WORDS[usize::from(self.database) * FLAGS + flags]));
        }
        command
    }
}

/// The name and the arguments of a command that may begin with a context word.
pub fn words<A: AsRef<[u8]>>(command: &[A]) -> &[A] {
    Context::split(command).1
}

/// The name of a command that may begin with a context word; empty if it has none.
pub fn name<A: AsRef<[u8]>>(command: &[A]) -> &[u8] {
    words(command).first().map_or(&[], AsRef::as_ref)
}

/// Whether a command begins with a context word.
pub fn has_context<A: AsRef<[u8]>>(command: &[A]) -> bool {
    words(command).len() < command.len()
}

#[cfg(test)]
mod tests {
    use super::*;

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
    fn a_name_that_looks_like_a_context_word_selects_nothing() {
        let command = Context::default().attach(vec![Bytes::from_static(&[0, 0, 3]), Bytes::from("FLUSHDB")]);
        assert_eq!((Context::split(&command).0, name(&command)), (Context::default(), &[0, 0, 3][..]));
    }
}
