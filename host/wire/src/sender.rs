//! Who has sent a command, and what that client is limited to.
//!
//! From format level 5, this follows the first three bytes of a context word (`context.rs`). Each
//! of the parts is optional:
//!
//! | first byte | then |
//! | --- | --- |
//! | `~` | the key patterns, separated by spaces |
//! | 1 | the rules for the commands that a script calls, separated by spaces |
//! | 0 | `u` for a Redis user or `c` for a native client, and its name |
//!
//! From format level 6, the caller can also be `l` and another sender: a user with all its limits.
//! An engine must enforce the outer limits. The inner ones are only for the timers that it schedules.
//!
//! The caller is last, so that an entry can leave it out without a copy.

const PATTERNS_MARK: u8 = b'~';
const RULES_MARK: u8 = 1;
const CALLER_MARK: u8 = 0;

/// A client that a node has authenticated, with its name.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Caller<'a> {
    /// A user of the Redis listener.
    User(&'a [u8]),
    /// A client of the native protocol.
    Client(&'a [u8]),
    /// A user with patterns or rules, as an [encoded](Sender::encode) sender.
    Limited(&'a [u8]),
}

impl<'a> Caller<'a> {
    /// The name of the user or the client.
    pub fn name(self) -> &'a [u8] {
        match self.with_limits().caller {
            Some(Caller::User(name) | Caller::Client(name)) => name,
            Some(Caller::Limited(_)) | None => &[],
        }
    }

    /// The user or the client, and its limits.
    pub fn with_limits(self) -> Sender<'a> {
        match self {
            Caller::Limited(encoded) => Sender::decode(encoded),
            Caller::User(_) | Caller::Client(_) => Sender { caller: Some(self), ..Sender::default() },
        }
    }
}

/// The callers that an engine can ask for, from the fewest to the most.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub enum WantedCallers {
    /// None at all.
    None,
    /// Only [`Caller::Limited`], because it asks for nothing but the limits.
    Limited,
    /// Every caller.
    All,
}

/// What a command says about its client.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct Sender<'a> {
    /// The key patterns, which have no control characters.
    pub patterns: Option<&'a [u8]>,
    /// The commands that a script may call, such as `-@all +get`.
    pub rules: Option<&'a [u8]>,
    /// Who the client is.
    pub caller: Option<Caller<'a>>,
}

impl<'a> Sender<'a> {
    /// Whether these bytes can end a context word.
    #[inline]
    pub(crate) fn can_decode(bytes: &[u8]) -> bool {
        matches!(bytes, [] | [PATTERNS_MARK | RULES_MARK | CALLER_MARK, ..])
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Sender<'a> {
        let (limits, caller) = split_at(bytes, CALLER_MARK);
        let (patterns, rules) = split_at(limits, RULES_MARK);
        let caller = match caller {
            Some([b'u', name @ ..]) => Some(Caller::User(name)),
            Some([b'c', name @ ..]) => Some(Caller::Client(name)),
            Some([b'l', encoded @ ..]) => Some(Caller::Limited(encoded)),
            Some(_) | None => None,
        };
        Sender { patterns: patterns.strip_prefix(&[PATTERNS_MARK]), rules, caller }
    }

    /// The number of bytes of an encoded sender that precede its caller.
    #[inline]
    pub(crate) fn bytes_before_caller(bytes: &[u8]) -> usize {
        split_at(bytes, CALLER_MARK).0.len()
    }

    /// Encodes the sender for [`Caller::Limited`].
    pub fn encode(self) -> Vec<u8> {
        self.encode_after(&[])
    }

    /// Returns the beginning of a context word, followed by this sender.
    pub(crate) fn encode_after(self, start: &[u8]) -> Vec<u8> {
        let part = |mark: &'static [u8], text: Option<&'a [u8]>| text.map_or([&[][..]; 2], |text| [mark, text]);
        let caller = match self.caller {
            Some(Caller::User(name)) => part(&[CALLER_MARK, b'u'], Some(name)),
            Some(Caller::Client(name)) => part(&[CALLER_MARK, b'c'], Some(name)),
            Some(Caller::Limited(encoded)) => part(&[CALLER_MARK, b'l'], Some(encoded)),
            None => part(&[], None),
        };
        [[start, &[]], part(&[PATTERNS_MARK], self.patterns), part(&[RULES_MARK], self.rules), caller]
            .as_flattened()
            .concat()
    }
}

#[inline]
fn split_at(bytes: &[u8], mark: u8) -> (&[u8], Option<&[u8]>) {
    bytes.iter().position(|byte| *byte == mark).map_or((bytes, None), |at| (&bytes[..at], Some(&bytes[at + 1..])))
}
