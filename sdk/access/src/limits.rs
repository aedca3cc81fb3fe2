//! The limits of a user, and the judgement of a call.
//!
//! | channel | needs |
//! | --- | --- |
//! | `__keyspace@N__:KEY` | to read the key |
//! | `__keyevent@N__:EVENT` | to read the key of each message |
//! | those of Sentinel, and `__redis__:invalidate` | nothing; they carry only what the listener sends |
//! | any other | the channel |
//!
//! A user with channels of its own needs the channel for the first two kinds too. A user from which
//! names are hidden publishes only on the last kind.

use crate::command::{Described, Names};
use crate::keys::{self, KeyRules};
use crate::patterns::{Access, Patterns};
use crate::rules::{Dialect, Rules};
use std::fmt;

/// What a user may do.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Limits {
    /// Whether it has the role `reader` of a users file, and so may change nothing.
    pub is_reader: bool,
    /// Its keys; `None` if it may read and write all.
    pub keys: Option<Patterns>,
    /// Its channels.
    pub channels: Channels,
    /// Its commands.
    pub rules: Rules,
}

/// The channels of a user.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum Channels {
    /// Those that are named like keys which it may read and write, as in a users file.
    OfKeys,
    /// All.
    All,
    /// Those that match.
    Only(Patterns),
}

/// What a user lacks for a call.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Denial<'a> {
    /// The command.
    Command,
    /// This key.
    Key(&'a [u8]),
    /// This channel.
    Channel(&'a [u8]),
}

/// What the name of a channel stands for.
enum Channel<'a> {
    /// The events of this key.
    Keyspace(&'a [u8]),
    /// The keys of an event.
    Keyevent,
    /// The listener's own messages.
    Listener,
    Application,
}

impl Limits {
    /// The limits of a user that may do everything.
    pub fn none(dialect: Dialect) -> Limits {
        Limits { is_reader: false, keys: None, channels: Channels::All, rules: Rules::all(true, dialect) }
    }

    /// Reads rules of Redis's ACL about keys, channels and commands, and skips all other words. The
    /// user begins without any right.
    pub fn parse<'a>(words: impl Iterator<Item = &'a str>, dialect: Dialect) -> Limits {
        let (mut keys, mut channels) = (Some(Patterns::default()), Some(Patterns::default()));
        let mut rules = Rules::new::<&str>([], dialect);
        for word in words {
            match word.split_at_checked(1) {
                Some(("+" | "-", _)) => rules.push(word),
                Some(("~", "*")) => keys = None,
                Some(("&", "*")) => channels = None,
                Some(("~", "**")) => keys.iter_mut().for_each(|own| own.add(Access::BOTH, "*")),
                Some(("&", "**")) => channels.iter_mut().for_each(|own| own.add(Access::BOTH, "*")),
                Some(("&", glob)) => channels.iter_mut().for_each(|own| own.add(Access::BOTH, glob)),
                _ => keys.iter_mut().zip(Access::of_rule(word)).for_each(|(own, (access, glob))| own.add(access, glob)),
            }
        }
        Limits { is_reader: false, keys, channels: channels.map_or(Channels::All, Channels::Only), rules }
    }

    /// Reads the text that [`Limits`] shows, with rules from [`Rules::for_engine`]. It is the type
    /// `user-limits` of the contract.
    pub fn of_engine(text: &[u8]) -> Limits {
        Limits::parse(String::from_utf8_lossy(text).split_ascii_whitespace(), Dialect::Classes)
    }

    /// Decides whether the user may make a call. The words begin with the name of the command.
    pub fn judge<'w, W: AsRef<[u8]>>(&self, command: &Described<'_>, words: &'w [W]) -> Result<(), Denial<'w>> {
        if self.is_reader && command.writes || !self.rules.allow(command) {
            return Err(Denial::Command);
        }
        self.judge_names(command, words)
    }

    /// The part of [`Limits::judge`] that concerns keys and channels. It is for a command that an
    /// engine has chosen, such as that of a timer.
    pub fn judge_names<'w, W: AsRef<[u8]>>(&self, command: &Described<'_>, words: &'w [W]) -> Result<(), Denial<'w>> {
        let mut names = words.iter().skip(1 + usize::from(command.name.contains('|'))).map(AsRef::as_ref);
        let denied = match command.names {
            _ if !self.hide_names() => None,
            Names::None => None,
            Names::Keys { .. } => self.foreign_key(command, words).map(Denial::Key),
            Names::WatchedKeys => names.find(|key| !self.has_key(key, Access::ANY)).map(Denial::Key),
            Names::Publishes => names.next().filter(|channel| !self.may_publish(channel)).map(Denial::Channel),
            Names::Channels => names.find(|channel| !self.may_subscribe(channel)).map(Denial::Channel),
            // Only the user's own channels are delivered, so a pattern just must not be in vain.
            Names::ChannelPatterns => {
                let has_none = self.channel_patterns().is_some_and(|own| own.globs(Access::BOTH).next().is_none());
                names.next().filter(|_| has_none).map(Denial::Channel)
            }
        };
        denied.map_or(Ok(()), Err)
    }

    fn foreign_key<'w, W: AsRef<[u8]>>(&self, command: &Described<'_>, words: &'w [W]) -> Option<&'w [u8]> {
        let (patterns, rules) = (self.keys.as_ref()?, KeyRules::of_described(command));
        let (first, others) =
            if patterns.has_one_way() { keys::needs(command, words) } else { (Access::BOTH, Access::BOTH) };
        let is_last_check = matches!(command.names, Names::Keys { is_last_check: true, .. });
        // The engine reports what is wrong with the arguments.
        let keys = if is_last_check { rules.find_possible(words) } else { rules.find(words) }.unwrap_or_default();
        let mut needs = keys.into_iter().map(AsRef::as_ref).zip([first].into_iter().chain(std::iter::repeat(others)));
        let named = needs.find(|(key, need)| !patterns.has(key, *need)).map(|(key, _)| key);
        named.or_else(|| {
            let is_foreign = |pattern: &&[u8]| {
                let star = pattern.iter().position(|byte| *byte == b'*');
                star.is_some_and(|star| !patterns.may_have_prefix(&pattern[..star], Access::READ))
            };
            rules.sort_patterns(command.name, words).find(is_foreign)
        })
    }

    /// Returns whether the user may do everything.
    #[inline]
    pub fn are_none(&self) -> bool {
        !self.hide_names() && !self.is_reader && self.rules.allow_all()
    }

    /// Returns whether some keys or channels are hidden from the user.
    #[inline]
    pub fn hide_names(&self) -> bool {
        self.keys.is_some() || matches!(self.channels, Channels::Only(_))
    }

    /// Returns whether the user may do something with a key.
    pub fn has_key(&self, key: &[u8], need: Access) -> bool {
        self.keys.as_ref().is_none_or(|patterns| patterns.has(key, need))
    }

    /// Returns the patterns whose globs for [`Access::BOTH`] are its channels; `None` if it may use all.
    pub fn channel_patterns(&self) -> Option<&Patterns> {
        match &self.channels {
            Channels::OfKeys => self.keys.as_ref(),
            Channels::All => None,
            Channels::Only(patterns) => Some(patterns),
        }
    }

    /// Returns whether a channel belongs to the user, so that it may see its name in a list.
    pub fn has_channel(&self, channel: &[u8]) -> bool {
        match Channel::of(channel) {
            _ if !self.hide_names() => true,
            Channel::Keyspace(key) => self.has_key(key, Access::READ) && self.has_event_channel(channel),
            Channel::Application => self.channel_patterns().is_none_or(|own| own.has(channel, Access::BOTH)),
            Channel::Keyevent => self.keys.is_none() && self.has_event_channel(channel),
            Channel::Listener => false,
        }
    }

    /// Returns whether the user may receive a message from the log.
    pub fn may_receive(&self, channel: &[u8], text: &[u8]) -> bool {
        match Channel::of(channel) {
            Channel::Keyevent => self.has_key(text, Access::READ) && self.has_event_channel(channel),
            Channel::Keyspace(_) | Channel::Listener | Channel::Application => self.has_channel(channel),
        }
    }

    /// Returns whether they certainly have all keys and channels of the other limits.
    pub fn show_all_of(&self, other: &Limits) -> bool {
        let cover = |own: Option<&Patterns>, other: Option<&Patterns>| {
            own.is_none_or(|own| other.is_some_and(|other| own.covers_all(other)))
        };
        cover(self.keys.as_ref(), other.keys.as_ref()) && cover(self.channel_patterns(), other.channel_patterns())
    }

    fn may_publish(&self, channel: &[u8]) -> bool {
        matches!(Channel::of(channel), Channel::Application) && self.has_channel(channel)
    }

    fn may_subscribe(&self, channel: &[u8]) -> bool {
        match Channel::of(channel) {
            Channel::Listener => true,
            Channel::Keyevent => self.has_event_channel(channel),
            Channel::Keyspace(_) | Channel::Application => self.has_channel(channel),
        }
    }

    fn has_event_channel(&self, channel: &[u8]) -> bool {
        if let Channels::Only(patterns) = &self.channels { patterns.has(channel, Access::BOTH) } else { true }
    }

    /// Returns the rules about keys, in the form that [`Limits::parse`] reads.
    pub fn key_words(&self) -> Vec<String> {
        let word = |(access, glob): (Access, &str)| word(access.sign(), glob);
        self.keys.as_ref().map_or_else(|| vec!["~*".to_owned()], |own| own.iter().map(word).collect())
    }

    /// Returns the rules about channels, in the same form.
    pub fn channel_words(&self) -> Vec<String> {
        let words = |own: &Patterns| own.globs(Access::BOTH).map(|glob| word("&", glob)).collect();
        self.channel_patterns().map_or_else(|| vec!["&*".to_owned()], words)
    }
}

/// In a users file, `~*` is a pattern like any other. It must not be read back as the lack of patterns.
fn word(sign: &str, glob: &str) -> String {
    [sign, if glob == "*" && sign.len() == 1 { "**" } else { glob }].concat()
}

/// Shows the keys, channels and commands as rules of Redis's ACL: `~a:* %R~b:* &news -@all +get`.
impl fmt::Display for Limits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.key_words().into_iter().chain(self.channel_words()).try_for_each(|word| write!(f, "{word} "))?;
        self.rules.fmt(f)
    }
}

impl Channel<'_> {
    fn of(name: &[u8]) -> Channel<'_> {
        if let Some(rest) = name.strip_prefix(b"__keyspace@") {
            let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
            rest[digits..].strip_prefix(b"__:").map_or(Channel::Listener, Channel::Keyspace)
        } else if name.starts_with(b"__keyevent@") {
            Channel::Keyevent
        } else if matches!(name, [b'+' | b'-' | 0, ..] | b"__sentinel__:hello" | b"__redis__:invalidate") {
            Channel::Listener
        } else {
            Channel::Application
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::KeyPositions;

    #[test]
    fn no_pattern_opens_the_events_of_other_keys_or_the_channels_of_the_listener() {
        for channels in [Channels::OfKeys, Channels::All] {
            let limits = Limits { channels, ..Limits::of_engine(b"~_* ~*er ~*ed %W~x +@all") };
            let hidden =
                ["__keyspace@0__:x", "__keyspace@x", "__keyevent@0__:expired", "+switch-master", "\0shard\0er"];
            for channel in hidden.map(str::as_bytes) {
                assert!(!limits.may_publish(channel) && !limits.may_receive(channel, b"x"));
            }
            assert!(limits.may_receive(b"__keyspace@15__:_x", b"set"));
            assert!(limits.may_receive(b"__keyevent@0__:set", b"_x"));
        }
    }

    #[test]
    fn channels_of_its_own_limit_a_user_with_all_keys() {
        let limits = Limits::of_engine(b"~* &news:* &__keyevent@0__:expired +@all");
        for (channel, is_own) in [
            ("news:1", true),
            ("sport", false),
            ("__keyevent@0__:expired", true),
            ("__keyevent@0__:set", false),
            ("__keyspace@0__:news:1", false),
        ] {
            let channel = channel.as_bytes();
            assert_eq!([limits.may_subscribe(channel), limits.may_receive(channel, b"k")], [is_own; 2]);
        }
    }

    #[test]
    fn a_key_needs_one_pattern_that_permits_all_that_its_command_does() {
        let limits = Limits::of_engine(b"%R~r* %W~w* ~b* %R~x* %W~x? +@all");
        let sort = "SORT key [BY pattern] [GET pattern ...] [STORE destination] -- sorts.";
        for (line, summary, last, lacked) in [
            ("SET w v", "", 1, None),
            ("SET w v GET", "", 1, Some("w")),
            ("SET w v get\0x", "", 1, Some("w")),
            ("SET r v", "", 1, Some("r")),
            ("TOUCH r", "", 1, Some("r")),
            ("INCR x1", "", 1, Some("x1")),
            ("COPY r w", "", 2, None),
            ("RENAME r w", "", 2, Some("r")),
            ("OWN w", "", 1, Some("w")),
            ("SORT r BY b* GET # GET *->f STORE w", sort, 1, None),
            ("SORT r GET w* STORE b", sort, 1, Some("w*")),
            ("SORT b STORE r", sort, 1, Some("r")),
            ("SORT r STORE\0 r", sort, 1, Some("r")),
        ] {
            let words: Vec<&str> = line.split(' ').collect();
            let command = Described::in_engine(words[0], true, KeyPositions { first: 1, last, step: 1 }, summary);
            assert_eq!(limits.judge(&command, &words).err(), lacked.map(|key| Denial::Key(key.as_bytes())), "{line}");
        }
    }

    #[test]
    fn the_text_comes_back() {
        for text in ["~* &* +@all", "-@all", "~a:* %R~* %W~w &news &a:* -@all +get", "~** &** +@all"] {
            assert_eq!(Limits::of_engine(text.as_bytes()).to_string(), text);
        }
        assert_eq!(Limits::of_engine(b"~** &** +@all").split(true).patterns.as_deref(), Some(&b"*"[..]));
    }
}
