//! The number of subscribers of each channel and pattern, as replicated state.
//!
//! A script can act on the reply of PUBLISH, so every node must compute the same one. The listener
//! of each node therefore keeps a *list* of its counts in the control state, and an engine gets the
//! sum over all lists. The leader closes the list of a listener that is gone. A listener that is
//! still there notices that, and fills a new one.
//!
//! For its own clients, a listener adds the lists of the other nodes to its own subscribers, which
//! it knows exactly. PUBLISH counts them when its entry is applied, and PUBSUB reads them.

use crate::level::Feature;
use crate::numbered;
use bytes::Bytes;
use std::sync::Arc;

crate::deprecated::level!(SUBSCRIBERS_LEVEL = Subscribers);

/// Maximum length of a channel's name in a list, in bytes. A longer one is counted, but not listed.
pub const LISTED_NAME_BYTES_MAX: usize = 1_024;

/// Maximum number of counts in one update.
pub const UPDATE_COUNTS_MAX: usize = 1_024;

/// Channels with this prefix get messages about keys: `__keyspace@N__:KEY` and
/// `__keyevent@N__:EVENT`. Redis sends these only if it is configured to, so `PSUBSCRIBE *` does
/// not include them until a client sets a mask.
pub const KEY_CHANNELS: &[u8] = b"__key";
/// SPUBLISH is a PUBLISH on the channel with this prefix, also in the scripts of the engine
/// `redis`. No pattern gets such a message.
pub const SHARD_PREFIX: &[u8] = b"\0shard\0";

/// What clients have subscribed to.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub enum Subject {
    /// The channel whose name has this BLAKE3 hash. Names can be very long.
    Channel([u8; 32]),
    /// The channels that fit this [`crate::glob`] pattern.
    Pattern(Bytes),
    /// Like `Channel`, with a name of up to [`LISTED_NAME_BYTES_MAX`]. From format level 7 on.
    NamedChannel(Bytes),
}

numbered!(Subject {
    0 => Channel(hash),
    1 => Pattern(pattern),
    2 => NamedChannel(name),
});

/// A change of one node's list. Each is safe to repeat.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum ListUpdate {
    /// Replaces the list by an empty one. Like a session, it has the index of its entry as its
    /// number, and the response is `SessionOpened`. After `Done`, the old list is closed but not
    /// yet deleted, and the update has to be repeated.
    Open,
    /// Sets counts. The response is `SessionExpired` if the node no longer has this list.
    Counts {
        /// The number of the list.
        list: u64,
        /// Counts the updates of the list from 0. An update that was applied before is ignored.
        sequence: u64,
        /// Up to [`UPDATE_COUNTS_MAX`] subjects, each with its subscribers on the node.
        counts: Vec<(Subject, u32)>,
    },
    /// Stops counting the list, and deletes a part of it.
    Close,
}

numbered!(ListUpdate {
    0 => Open,
    1 => Counts { list, sequence, counts },
    2 => Close,
});

impl ListUpdate {
    /// The format level that its entry needs.
    pub fn format_level(&self) -> u8 {
        let has_name = |(subject, _): &(Subject, u32)| matches!(subject, Subject::NamedChannel(_));
        let has_names = matches!(self, ListUpdate::Counts { counts, .. } if counts.iter().any(has_name));
        if has_names { Feature::ClusterCounts.level() } else { Feature::Subscribers.level() }
    }
}

/// Begins the last word of a listener's PUBLISH. The id of its node follows, in 8 big-endian bytes.
const EXCEPT_MARK: &[u8] = b"\0except\0";

/// A PUBLISH, as the nodes run it themselves.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Publish<'a> {
    /// The channel.
    pub channel: &'a [u8],
    /// The message.
    pub text: &'a [u8],
    /// The node whose subscribers the reply leaves out. From format level 7 on.
    pub except: Option<u64>,
}

impl<'a> Publish<'a> {
    /// Parses the words of a command. `None` if it is another command.
    #[inline]
    pub fn of<A: AsRef<[u8]>>(words: &'a [A]) -> Option<Publish<'a>> {
        let [name, channel, text, rest @ ..] = words else { return None };
        let except = match rest {
            _ if !name.as_ref().eq_ignore_ascii_case(b"PUBLISH") => return None,
            [] => None,
            [word] => Some(u64::from_be_bytes(word.as_ref().strip_prefix(EXCEPT_MARK)?.try_into().ok()?)),
            _ => return None,
        };
        Some(Publish { channel: channel.as_ref(), text: text.as_ref(), except })
    }

    /// The word after the message that sets [`Publish::except`].
    pub fn except_word(node: u64) -> Bytes {
        [EXCEPT_MARK, &node.to_be_bytes()].concat().into()
    }
}

/// The lists of the other nodes at one moment. Reading them may wait for the disk.
pub trait OtherSubscribers: Send + Sync {
    /// Returns the number of clients that are subscribed to a channel by its name.
    fn count(&self, channel: &[u8]) -> Result<u64, ListsError>;
    /// Visits the channels that have subscribers, once for each node.
    fn channels(&self, visit: &mut dyn FnMut(&[u8])) -> Result<(), ListsError>;
    /// Visits the patterns that have subscribers, once for each node.
    fn patterns(&self, visit: &mut dyn FnMut(&[u8])) -> Result<(), ListsError>;
}

/// The lists of the other nodes with all changes that were acknowledged before they were requested.
pub type CurrentLists = Result<Arc<dyn OtherSubscribers>, ListsError>;

/// Why a node cannot tell the subscribers of the other nodes.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum ListsError {
    /// No leader has confirmed that its tables are current, for this reason.
    #[error("cannot count the subscribers of the other nodes: {0}")]
    Unconfirmed(String),
    /// Its tables cannot be read.
    #[error("cannot read the subscribers of the other nodes; see the log of this node")]
    Unreadable,
}

/// What a node knows about its own list.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct OwnList {
    /// The number of the list, if the node has one that is open.
    pub number: Option<u64>,
    /// The index of the entry as of which this holds.
    pub applied: u64,
}
