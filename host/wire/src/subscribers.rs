//! The number of subscribers of each channel and pattern, as replicated state.
//!
//! A script can act on the reply of PUBLISH, so every node must compute the same one. The listener
//! of each node therefore keeps a *list* of its counts in the control state, and an engine gets the
//! sum over all lists. The leader closes the list of a listener that is gone. A listener that is
//! still there notices that, and fills a new one.

use crate::numbered;
use bytes::Bytes;

/// The format level from which listeners have lists.
pub const SUBSCRIBERS_LEVEL: u8 = 5;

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
}

numbered!(Subject {
    0 => Channel(hash),
    1 => Pattern(pattern),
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

/// What a node knows about its own list.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct OwnList {
    /// The number of the list, if the node has one that is open.
    pub number: Option<u64>,
    /// The index of the entry as of which this holds.
    pub applied: u64,
}
