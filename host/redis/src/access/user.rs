//! One user: how it logs in, and what it may do.
//!
//! | channel | needs |
//! | --- | --- |
//! | `__keyspace@N__:KEY` | the key |
//! | `__keyevent@N__:EVENT` | the key of each message |
//! | those of Sentinel, and `__redis__:invalidate` | nothing; they carry only what the listener sends |
//! | any other | the channel |
//!
//! In a users file, the key patterns are also those of the channels. A user with channels of its own
//! needs the channel for the first two kinds too. A limited user publishes only on the last kind.

use super::passwords::{Password, PasswordId, random};
use super::patterns::Patterns;
use super::rules::{Described, Dialect, MANAGING, Rules};

/// Maximum length of a name, in bytes.
const NAME_BYTES_MAX: usize = 128;
/// Name of the user for `AUTH password`, and for clients that do not log in.
pub(crate) const DEFAULT: &str = "default";

/// A user.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct User {
    pub(crate) name: String,
    /// Whether it can log in.
    pub(crate) is_on: bool,
    /// Whether any password is right.
    pub(crate) needs_no_password: bool,
    pub(crate) passwords: Vec<Password>,
    pub(crate) rights: Rights,
    /// A random number that ACL SETUSER chooses when it creates the user or leaves it off. By this, a
    /// node that skips changes still knows which connections to close. It is 0 until then.
    pub(crate) epoch: u64,
    /// The definition that the cluster stores, if the user is from there.
    pub(crate) stored: Option<String>,
}

/// What a user may do.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct Rights {
    pub(crate) role: Role,
    /// `None` if it may use all keys.
    pub(crate) keys: Option<Patterns>,
    pub(crate) channels: Channels,
    pub(crate) rules: Rules,
}

/// What a user may do.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Role {
    /// Run commands that change nothing.
    Reader,
    /// Run all commands.
    Writer,
}

/// The channels of a user.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum Channels {
    /// Those that match its key patterns.
    OfKeys,
    All,
    Only(Patterns),
}

/// Identifies a user by its name.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct UserId([u8; 16]);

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

impl Role {
    /// Returns the role with this name.
    pub fn named(name: &str) -> Option<Role> {
        match name {
            "reader" => Some(Role::Reader),
            "writer" => Some(Role::Writer),
            _ => None,
        }
    }
}

impl User {
    /// A user that is off, and has no passwords and rights.
    pub(crate) fn new(name: &str) -> User {
        let rules = Rules::all(false, Dialect::Redis);
        let rights = Rights {
            role: Role::Writer,
            keys: Some(Patterns::none()),
            channels: Channels::Only(Patterns::none()),
            rules,
        };
        User {
            name: name.to_owned(),
            is_on: false,
            needs_no_password: false,
            passwords: Vec::new(),
            rights,
            epoch: 0,
            stored: None,
        }
    }

    /// The user of all clients until someone defines `default`, on a listener that requires no login.
    pub(crate) fn open_default() -> User {
        let rules = Rules::all(true, Dialect::Redis);
        let rights = Rights { role: Role::Writer, keys: None, channels: Channels::All, rules };
        User { is_on: true, needs_no_password: true, rights, ..User::new(DEFAULT) }
    }

    /// Returns the user that ACL SETUSER changes if there is none with this name.
    pub(crate) fn created(name: &str) -> User {
        if name == DEFAULT {
            User::open_default()
        } else {
            User { epoch: u64::from_le_bytes(random()), ..User::new(name) }
        }
    }

    pub(crate) fn id(&self) -> UserId {
        UserId(*blake3::hash(self.name.as_bytes()).as_bytes().first_chunk().expect("a hash has 32 bytes"))
    }

    pub(crate) fn is_of_file(&self) -> bool {
        self.stored.is_none() && !self.passwords.is_empty()
    }

    pub(crate) fn has_password(&self, id: PasswordId) -> bool {
        self.passwords.iter().any(|password| password.id() == id)
    }

    /// Returns whether ACL shows it other users.
    pub(crate) fn sees_others(&self) -> bool {
        self.rights.keys.is_none() || MANAGING.iter().any(|name| self.rights.rules.grant(&Described::managing(name)))
    }
}

pub(crate) fn check_name(name: &str) -> Result<(), String> {
    let printable = name.bytes().all(|byte| byte.is_ascii_graphic());
    if name.is_empty() || name.len() > NAME_BYTES_MAX || !printable || name.starts_with(['#', '$']) {
        return Err(format!(
            "a name must have 1 to {NAME_BYTES_MAX} printable ASCII characters, no spaces, and not start with # or $"
        ));
    }
    Ok(())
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

impl Rights {
    /// Returns whether some keys or channels are hidden from the user.
    pub(crate) fn hide_names(&self) -> bool {
        self.keys.is_some() || matches!(self.channels, Channels::Only(_))
    }

    /// Returns the patterns of its channels; `None` if it may use all.
    pub(crate) fn channel_patterns(&self) -> Option<&Patterns> {
        match &self.channels {
            Channels::OfKeys => self.keys.as_ref(),
            Channels::All => None,
            Channels::Only(patterns) => Some(patterns),
        }
    }

    /// Returns whether a channel belongs to the user, so that it may see its name in a list.
    pub(crate) fn has_channel(&self, channel: &[u8]) -> bool {
        match Channel::of(channel) {
            _ if !self.hide_names() => true,
            Channel::Keyspace(key) => self.has_key(key) && self.has_event_channel(channel),
            Channel::Application => self.channel_patterns().is_none_or(|patterns| patterns.has_key(channel)),
            Channel::Keyevent => self.keys.is_none() && self.has_event_channel(channel),
            Channel::Listener => false,
        }
    }

    pub(crate) fn may_publish(&self, channel: &[u8]) -> bool {
        !self.hide_names() || matches!(Channel::of(channel), Channel::Application) && self.has_channel(channel)
    }

    pub(crate) fn may_subscribe(&self, channel: &[u8]) -> bool {
        match Channel::of(channel) {
            Channel::Listener => true,
            Channel::Keyevent => self.has_event_channel(channel),
            Channel::Keyspace(_) | Channel::Application => self.has_channel(channel),
        }
    }

    /// Returns whether the user may receive a message from the log.
    pub(crate) fn may_receive(&self, channel: &[u8], text: &[u8]) -> bool {
        match Channel::of(channel) {
            Channel::Keyevent => self.has_key(text) && self.has_event_channel(channel),
            Channel::Keyspace(_) | Channel::Listener | Channel::Application => self.has_channel(channel),
        }
    }

    /// Returns whether they certainly have all keys and channels of the other rights.
    pub(crate) fn show_all_of(&self, other: &Rights) -> bool {
        let cover = |own: Option<&Patterns>, other: Option<&Patterns>| {
            own.is_none_or(|own| other.is_some_and(|other| own.covers_all(other)))
        };
        cover(self.keys.as_ref(), other.keys.as_ref()) && cover(self.channel_patterns(), other.channel_patterns())
    }

    /// Returns whether a script may publish. The engine keeps it to the channels that match the key
    /// patterns, so all of those must be the user's.
    pub(crate) fn let_scripts_publish(&self) -> bool {
        self.channel_patterns().is_none_or(|own| self.keys.as_ref().is_some_and(|keys| own.covers_all(keys)))
    }

    fn has_key(&self, key: &[u8]) -> bool {
        self.keys.as_ref().is_none_or(|patterns| patterns.has_key(key))
    }

    fn has_event_channel(&self, channel: &[u8]) -> bool {
        if let Channels::Only(patterns) = &self.channels { patterns.has_key(channel) } else { true }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn patterns(list: &[&str]) -> Option<Patterns> {
        Patterns::new(list).expect("valid")
    }

    #[test]
    fn no_pattern_opens_the_events_of_other_keys_or_the_channels_of_the_listener() {
        for channels in [Channels::OfKeys, Channels::All] {
            let rights = Rights { keys: patterns(&["_*", "*er", "*ed"]), channels, ..User::open_default().rights };
            let hidden =
                ["__keyspace@0__:x", "__keyspace@x", "__keyevent@0__:expired", "+switch-master", "\0shard\0er"];
            for channel in hidden.map(str::as_bytes) {
                assert!(!rights.may_publish(channel) && !rights.may_receive(channel, b"x"));
            }
            assert!(rights.may_receive(b"__keyspace@15__:_x", b"set"));
            assert!(rights.may_receive(b"__keyevent@0__:set", b"_x"));
        }
    }

    #[test]
    fn channels_of_its_own_limit_a_user_with_all_keys() {
        let channels = Channels::Only(patterns(&["news:*", "__keyevent@0__:expired"]).expect("not empty"));
        let rights = Rights { channels, ..User::open_default().rights };
        for (channel, is_own) in [
            ("news:1", true),
            ("sport", false),
            ("__keyevent@0__:expired", true),
            ("__keyevent@0__:set", false),
            ("__keyspace@0__:news:1", false),
        ] {
            let channel = channel.as_bytes();
            assert_eq!([rights.may_subscribe(channel), rights.may_receive(channel, b"k")], [is_own; 2]);
        }
        assert!(!rights.let_scripts_publish());
        assert!(Rights { keys: patterns(&["news:eu:*"]), ..rights }.let_scripts_publish());
    }
}
