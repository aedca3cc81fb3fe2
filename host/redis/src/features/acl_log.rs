//! What ACL LOG shows: the latest commands and logins that this node has denied.

use crate::lock::Lock;
use outboard_wire::limits::redis::ACL_LOG_ENTRIES_MAX;
use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

/// A denial is added to an equal one if that is not older.
const GROUPED_WITHIN: Duration = Duration::from_secs(60);
/// Maximum length of a key, a channel or the description of a client in an entry, in bytes.
const TEXT_BYTES_MAX: usize = 1_024;

/// What a user lacked.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Reason {
    Command,
    Key,
    Channel,
    Auth,
    /// Its certificate names no user that is on.
    Certificate,
}

/// What equal denials have in common.
#[derive(Clone, Eq, PartialEq)]
pub(crate) struct Denied {
    pub(crate) reason: Reason,
    /// `toplevel`, `multi` or `lua`.
    pub(crate) context: &'static str,
    /// The command, the key or the channel.
    pub(crate) object: Vec<u8>,
    pub(crate) user: String,
}

#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) denied: Denied,
    pub(crate) id: u64,
    pub(crate) count: u64,
    pub(crate) first: SystemTime,
    pub(crate) last: SystemTime,
    /// The last client, as CLIENT INFO describes it.
    pub(crate) client: String,
}

/// The log of all threads.
#[derive(Default)]
pub(crate) struct AclLog(Lock<Entries>);

#[derive(Default)]
struct Entries {
    newest_first: VecDeque<Entry>,
    next_id: u64,
}

impl Reason {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Reason::Command => "command",
            Reason::Key => "key",
            Reason::Channel => "channel",
            Reason::Auth => "auth",
            Reason::Certificate => "tls-cert",
        }
    }
}

impl AclLog {
    pub(crate) fn add(&self, denied: Denied, client: &str) {
        let denied = Denied { object: denied.object[..denied.object.len().min(TEXT_BYTES_MAX)].to_vec(), ..denied };
        let (client, now) = (client[..client.floor_char_boundary(TEXT_BYTES_MAX)].to_owned(), SystemTime::now());
        let mut entries = self.0.lock();
        let is_recent = |entry: &Entry| now.duration_since(entry.last).unwrap_or_default() <= GROUPED_WITHIN;
        let equal = entries.newest_first.iter().position(|entry| entry.denied == denied && is_recent(entry));
        let entry = match equal.and_then(|place| entries.newest_first.remove(place)) {
            Some(earlier) => Entry { count: earlier.count + 1, last: now, client, ..earlier },
            None => {
                entries.next_id += 1;
                Entry { denied, id: entries.next_id - 1, count: 1, first: now, last: now, client }
            }
        };
        entries.newest_first.push_front(entry);
        entries.newest_first.truncate(ACL_LOG_ENTRIES_MAX);
    }

    pub(crate) fn latest(&self, count: usize) -> Vec<Entry> {
        self.0.lock().newest_first.iter().take(count).cloned().collect()
    }

    pub(crate) fn reset(&self) {
        self.0.lock().newest_first.clear();
    }
}
