//! Who has sent a command, and what that client is limited to.
//!
//! From format level 5, this follows the first three bytes of a context word (`context.rs`). The
//! limits that the engine must enforce come first, and then the caller. Each part is optional:
//!
//! | first byte | then | from level |
//! | --- | --- | --- |
//! | 2 | the limits, [whole](SentLimits::Whole) | 7 |
//! | `~`, 1 | in its place: the key patterns, and the rules of a script | 5 |
//! | 0 | `u` for a Redis user or `c` for a native client, and its name | 5 |
//! | 0 | `l` and another sender: a user with its patterns and rules | 6 |
//! | 0 | `j` and a [`Login`] | 7 |
//!
//! Limits within the caller are those that the listener has enforced alone. The engine gets them only
//! for the timers that it schedules. The caller is last, so that an entry can leave it out without a
//! copy.

use outboard_access::{Limits, Split, runs_script};
use std::borrow::Cow;

const PATTERNS_MARK: u8 = b'~';
const RULES_MARK: u8 = 1;
const LIMITS_MARK: u8 = 2;
const CALLER_MARK: u8 = 0;
/// Begins a refusal of writes, which may end the limits or the rules of a script.
const REFUSAL_MARK: &[u8] = b"!@";

/// The error for a command with key patterns, if the engine does not enforce them.
const PATTERNS_UNCHECKED: &str =
    "NOPERM the cluster has changed to an engine that does not check key patterns; nothing was changed";

/// The error for a command with rules, if the engine does not enforce them.
const RULES_UNCHECKED: &str =
    "NOPERM the cluster has changed to an engine that does not check the commands of scripts; nothing was changed";

/// What a command says about its client.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct Sender<'a> {
    /// The limits that the engine must enforce.
    pub limits: Option<SentLimits<'a>>,
    /// Who the client is.
    pub caller: Option<Caller<'a>>,
}

/// The limits of a user, without control characters and with rules for the engine.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum SentLimits<'a> {
    /// The text of [`Limits`].
    Whole(&'a [u8]),
    /// The words of a [`Split`], at least one of them.
    Split {
        /// The commands that a script may call.
        rules: Option<&'a [u8]>,
        /// The keys, and the channels of a script.
        patterns: Option<&'a [u8]>,
    },
}

/// A client that a node has authenticated, with its name.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Caller<'a> {
    /// A user of the Redis listener, before format level 7.
    User(&'a [u8]),
    /// A client of the native protocol.
    Client(&'a [u8]),
    /// A user with patterns or rules before format level 7, as an [encoded](Sender::encode) sender.
    Limited(&'a [u8]),
    /// A user of the Redis listener, as an [encoded](Login::encode) login.
    Login(&'a [u8]),
}

/// A user as the listener knew it when it judged a command. By this, the leader notices that the user
/// has changed since then.
///
/// Its first byte has the flags 1 (a revision in 8 bytes and an epoch in 4 follow, little-endian), 2
/// (`is_stored`), 4 (`has_logged_in`) and 8 (`has_password`). The name and the limits come last.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct Login<'a> {
    /// The name of the user.
    pub name: &'a [u8],
    /// The revision of the [stored users](crate::redis_users::RedisUsers).
    pub revision: u64,
    /// The low bits of the user's [epoch](crate::redis_users::Account::epoch).
    pub epoch: u32,
    /// Whether the user was among the stored ones.
    pub is_stored: bool,
    /// Whether the client has sent AUTH or HELLO to become this user.
    pub has_logged_in: bool,
    /// Whether it has needed a password for that.
    pub has_password: bool,
    /// The text of the user's [`Limits`], unless it has none or the engine must enforce them.
    pub limits: Option<&'a [u8]>,
}

/// The callers that an engine can ask for, from the fewest to the most.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub enum WantedCallers {
    /// None at all.
    None,
    /// Only those that [have limits](Caller::limits), because it asks for nothing else.
    Limited,
    /// Every caller.
    All,
}

impl<'a> Sender<'a> {
    /// Whether these bytes can end a context word.
    #[inline]
    pub(crate) fn can_decode(bytes: &[u8]) -> bool {
        matches!(bytes, [] | [PATTERNS_MARK | RULES_MARK | LIMITS_MARK | CALLER_MARK, ..])
    }

    /// Reads what [`Sender::encode`] has written.
    pub fn decode(bytes: &'a [u8]) -> Sender<'a> {
        let (limits, caller) = split_at(bytes, CALLER_MARK);
        let limits = if let [LIMITS_MARK, text @ ..] = limits {
            Some(SentLimits::Whole(text))
        } else {
            let (patterns, rules) = split_at(limits, RULES_MARK);
            SentLimits::of_words(rules, patterns.strip_prefix(&[PATTERNS_MARK]))
        };
        let caller = match caller {
            Some([b'j', encoded @ ..]) => Some(Caller::Login(encoded)),
            Some([b'u', name @ ..]) => Some(Caller::User(name)),
            Some([b'c', name @ ..]) => Some(Caller::Client(name)),
            Some([b'l', encoded @ ..]) => Some(Caller::Limited(encoded)),
            Some(_) | None => None,
        };
        Sender { limits, caller }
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
        let [first, second] = match self.limits {
            Some(SentLimits::Whole(text)) => [part(&[LIMITS_MARK], Some(text)), part(&[], None)],
            Some(SentLimits::Split { rules, patterns }) => {
                [part(&[PATTERNS_MARK], patterns), part(&[RULES_MARK], rules)]
            }
            None => [part(&[], None); 2],
        };
        let caller = match self.caller {
            Some(Caller::User(name)) => part(&[CALLER_MARK, b'u'], Some(name)),
            Some(Caller::Client(name)) => part(&[CALLER_MARK, b'c'], Some(name)),
            Some(Caller::Limited(encoded)) => part(&[CALLER_MARK, b'l'], Some(encoded)),
            Some(Caller::Login(encoded)) => part(&[CALLER_MARK, b'j'], Some(encoded)),
            None => part(&[], None),
        };
        [[start, &[]], first, second, caller].as_flattened().concat()
    }

    /// The limits that timers inherit, whoever enforces them for the command itself.
    pub fn inherited_limits(self) -> Option<SentLimits<'a>> {
        match (self.limits, self.caller.map(Caller::limits)) {
            (Some(SentLimits::Whole(_)), _) => self.limits,
            // Entries before format level 7 have given their timers no limits without a caller.
            (_, None) => None,
            // Their callers need not repeat the word that the engine enforces.
            (
                Some(SentLimits::Split { rules, patterns }),
                Some(Some(SentLimits::Split { rules: own, patterns: keys })),
            ) => SentLimits::of_words(own.or(rules), keys.or(patterns)),
            (enforced, Some(of_caller)) => of_caller.or(enforced),
        }
    }
}

impl<'a> SentLimits<'a> {
    /// Returns the limits with these words, unless there is neither.
    pub fn of_words(rules: Option<&'a [u8]>, patterns: Option<&'a [u8]>) -> Option<SentLimits<'a>> {
        rules.or(patterns).map(|_| SentLimits::Split { rules, patterns })
    }

    /// Returns the limits with the words of a [`Split`].
    pub fn of_split(split: &'a Split) -> Option<SentLimits<'a>> {
        SentLimits::of_words(split.rules.as_deref(), split.patterns.as_deref())
    }

    /// Their size in bytes.
    pub fn bytes(self) -> usize {
        match self {
            SentLimits::Whole(text) => text.len(),
            SentLimits::Split { rules, patterns } => rules.into_iter().chain(patterns).map(<[u8]>::len).sum(),
        }
    }

    /// The word that refuses the writes of a script, such as `!@noreplicas`.
    pub fn refusal(self) -> Option<&'a [u8]> {
        let (SentLimits::Whole(text) | SentLimits::Split { rules: Some(text), .. }) = self else { return None };
        text.rsplit(|byte| *byte == b' ').next().filter(|last| last.starts_with(REFUSAL_MARK))
    }

    /// The text of the [`Limits`], without a refusal.
    pub fn whole(self) -> Cow<'a, [u8]> {
        match self {
            SentLimits::Whole(text) => {
                text[..text.len() - self.refusal().map_or(0, <[u8]>::len)].trim_ascii_end().into()
            }
            SentLimits::Split { rules, patterns } => Limits::join(rules, patterns).to_string().into_bytes().into(),
        }
    }

    /// What an engine before contract 0.6 gives to a timer.
    pub fn split_for_timers(self) -> Split {
        match self {
            SentLimits::Whole(text) => Limits::of_engine(text).split(true),
            SentLimits::Split { rules, patterns } => {
                Split { rules: rules.map(<[u8]>::to_vec), patterns: patterns.map(<[u8]>::to_vec) }
            }
        }
    }

    /// What such an engine enforces for the command with this name. A refusal is its last rule.
    pub fn split(self, name: &[u8], writes: bool) -> Split {
        let SentLimits::Whole(text) = self else { return self.split_for_timers() };
        let mut split = Limits::of_engine(text).split(writes);
        split.rules.take_if(|_| !runs_script(name));
        if let Some(refusal) = self.refusal() {
            split.rules.get_or_insert_with(|| b"+@all".to_vec()).extend([b" ", refusal].concat());
        }
        split
    }

    /// Returns the client's error if an engine would ignore these limits of a command.
    #[inline]
    pub fn unchecked(self, name: &[u8], checks_patterns: bool, checks_rules: bool) -> Option<&'static str> {
        let split = (!checks_patterns || !checks_rules).then(|| self.split(name, true))?;
        if split.patterns.is_some() && !checks_patterns {
            return Some(PATTERNS_UNCHECKED);
        }
        (split.rules.is_some() && !checks_rules).then_some(RULES_UNCHECKED)
    }
}

impl<'a> Caller<'a> {
    /// The name of the user or the client.
    pub fn name(self) -> &'a [u8] {
        match self {
            Caller::User(name) | Caller::Client(name) => name,
            Caller::Login(encoded) => Login::decode(encoded).name,
            Caller::Limited(encoded) => match Sender::decode(encoded).caller {
                Some(Caller::User(name) | Caller::Client(name)) => name,
                Some(Caller::Limited(_) | Caller::Login(_)) | None => &[],
            },
        }
    }

    /// The limits within the caller.
    pub fn limits(self) -> Option<SentLimits<'a>> {
        match self {
            Caller::User(_) | Caller::Client(_) => None,
            Caller::Login(encoded) => Login::decode(encoded).limits.map(SentLimits::Whole),
            Caller::Limited(encoded) => Sender::decode(encoded).limits,
        }
    }
}

impl<'a> Login<'a> {
    /// Reads the bytes of a [`Caller::Login`].
    #[inline]
    pub fn decode(encoded: &'a [u8]) -> Login<'a> {
        let (flags, rest) = encoded.split_first().unwrap_or((&0, &[]));
        let [has_numbers, is_stored, has_logged_in, has_password] = [1, 2, 4, 8].map(|flag| flags & flag != 0);
        let numbers = || {
            let (revision, rest) = rest.split_first_chunk().filter(|_| has_numbers)?;
            let (epoch, rest) = rest.split_first_chunk()?;
            Some((u64::from_le_bytes(*revision), u32::from_le_bytes(*epoch), rest))
        };
        let (revision, epoch, rest) = numbers().unwrap_or((0, 0, rest));
        let (name, limits) = split_at(rest, LIMITS_MARK);
        Login { name, revision, epoch, is_stored, has_logged_in, has_password, limits }
    }

    /// Returns the bytes for a [`Caller::Login`].
    pub fn encode(self) -> Vec<u8> {
        let has_numbers = self.revision != 0;
        let flags = [self.has_password, self.has_logged_in, self.is_stored, has_numbers];
        let mut encoded = vec![flags.into_iter().fold(0, |flags, flag| 2 * flags + u8::from(flag))];
        if has_numbers {
            encoded.extend(self.revision.to_le_bytes().into_iter().chain(self.epoch.to_le_bytes()));
        }
        encoded.extend(self.name);
        encoded.extend(self.limits.into_iter().flat_map(|text| [&LIMITS_MARK].into_iter().chain(text)));
        encoded
    }
}

#[inline]
fn split_at(bytes: &[u8], mark: u8) -> (&[u8], Option<&[u8]>) {
    bytes.iter().position(|byte| *byte == mark).map_or((bytes, None), |at| (&bytes[..at], Some(&bytes[at + 1..])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_has_fixed_bytes_and_comes_back() {
        let plain = Login { name: b"default", ..Login::default() };
        let limits = Some(&b"~* -@all"[..]);
        let stored =
            Login { name: b"ana", revision: 2, epoch: 258, is_stored: true, has_password: true, limits, ..plain };
        for (login, bytes) in [
            (plain, &b"\0default"[..]),
            (Login { has_logged_in: true, ..plain }, b"\x04default"),
            (stored, b"\x0b\x02\0\0\0\0\0\0\0\x02\x01\0\0ana\x02~* -@all"),
        ] {
            assert_eq!((&login.encode()[..], Login::decode(bytes)), (bytes, login));
        }
    }

    #[test]
    fn timers_inherit_whole_limits_also_without_a_caller() {
        let (whole, keys) = (SentLimits::Whole(b"~a* +@all"), SentLimits::of_words(None, Some(b"a*")));
        let inherited = |limits, caller| Sender { limits, caller }.inherited_limits();
        assert_eq!(inherited(Some(whole), None), Some(whole));
        assert_eq!(inherited(None, Some(Caller::Login(b"\0ana\x02~a* +@all"))), Some(whole));
        assert_eq!([inherited(keys, None), inherited(keys, Some(Caller::User(b"ana")))], [None, keys]);
        let both = SentLimits::of_words(Some(b"-@all"), Some(b"a*"));
        assert_eq!(inherited(keys, Some(Caller::Limited(b"\x01-@all\0uana"))), both);
    }

    #[test]
    fn a_refusal_is_apart_from_whole_limits_and_the_last_rule_of_split_ones() {
        let limits = SentLimits::Whole(b"~a* &* +@all !@noreplicas");
        assert_eq!((&*limits.whole(), limits.refusal()), (&b"~a* &* +@all"[..], Some(&b"!@noreplicas"[..])));
        assert_eq!(limits.split(b"eval", true).rules.as_deref(), Some(&b"+@all !@noreplicas"[..]));
        assert_eq!(limits.split_for_timers().rules, None);
    }
}
