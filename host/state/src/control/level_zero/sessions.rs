//! Sessions under the rules of format level 0: they have no owners, expire only when they are
//! needed, and new ones are refused at the limits. The limits decide which requests are executed,
//! so they never change.

use crate::control::{self, damaged, decode_record, encode_record, key_of, number_of, read_all};
use bytes::Bytes;
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::client::Response;
use outboard_wire::command::RequestId;
use outboard_wire::numbered;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const TABLE: Table = Table::control(103);
const SESSIONS_MAX: usize = 10_000;
const OUTSTANDING_MAX: u64 = 1_024;
const SESSION_BYTES_MAX: usize = 1 << 20;
const ALL_BYTES_MAX: usize = 64 << 20;
const IDLE_MS_MAX: u64 = 3_600_000;
const REPLY_OVERHEAD_BYTES: usize = 96;

/// All open sessions.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    open: BTreeMap<u64, Session>,
    /// Size of all kept replies, in bytes.
    bytes: usize,
    /// The sessions that were changed or closed since the last save.
    changed: BTreeSet<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Session {
    used_ms: u64,
    acked_below: u64,
    /// By sequence number; `None` if the reply was discarded to keep within the limits.
    replies: BTreeMap<u64, Option<KeptReply>>,
    #[serde(skip)]
    bytes: usize,
}

#[derive(Clone, Debug)]
enum KeptReply {
    Reply(Bytes),
    Rejected(String),
    Failed(String),
    Invalid(String),
    Replies(Vec<Bytes>),
    WatchFailed,
}

numbered!(KeptReply {
    0 => Reply(reply),
    1 => Rejected(text),
    2 => Failed(text),
    6 => Invalid(text),
    14 => Replies(replies),
    15 => WatchFailed,
});

impl Sessions {
    pub(super) fn load(view: &dyn View) -> Result<Sessions, StoreError> {
        const WHAT: &str = "list of sessions";
        let mut sessions = Sessions::default();
        for (key, value) in read_all(view, TABLE)? {
            let mut session: Session = decode_record(WHAT, &value)?;
            session.bytes = session.replies.values().map(size).sum();
            sessions.bytes += session.bytes;
            sessions.open.insert(number_of(&key).ok_or_else(|| damaged(WHAT))?, session);
        }
        Ok(sessions)
    }

    pub(super) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        std::mem::take(&mut self.changed).into_iter().try_for_each(|id| match self.open.get(&id) {
            Some(session) => txn.put(TABLE, &key_of(id), encode_record(session)),
            None => txn.remove(TABLE, &key_of(id)),
        })
    }

    /// Turns all sessions into ordinary ones.
    pub(super) fn hand_over(&mut self, sessions: &mut control::Sessions) {
        while let Some((id, Session { used_ms, acked_below, replies, bytes })) = self.open.pop_first() {
            let replies = replies.into_iter().map(|(sequence, kept)| (sequence, kept.map(Response::from)));
            sessions.adopt(id, used_ms, acked_below, replies);
            self.bytes -= bytes;
            self.changed.insert(id);
        }
    }

    /// Opens a session with this number, unless there are too many.
    pub(crate) fn open(&mut self, id: u64, now_ms: u64) {
        if self.open.len() >= SESSIONS_MAX {
            let expired = self.open.iter().filter(|(_, session)| session.has_expired(now_ms));
            expired.map(|(id, _)| *id).collect::<Vec<u64>>().into_iter().for_each(|id| self.close(id));
        }
        if self.open.len() < SESSIONS_MAX {
            self.open.insert(id, Session { used_ms: now_ms, ..Session::default() });
            self.changed.insert(id);
        }
    }

    pub(crate) fn close(&mut self, id: u64) {
        if let Some(session) = self.open.remove(&id) {
            self.bytes -= session.bytes;
            self.changed.insert(id);
        }
    }

    /// Decides whether a request has to be executed: it is new, and within the limits.
    pub(crate) fn admits(&mut self, id: RequestId, now_ms: u64) -> bool {
        if self.open.get(&id.session).is_some_and(|session| session.has_expired(now_ms)) {
            self.close(id.session);
        }
        let Some(session) = self.open.get_mut(&id.session) else { return false };
        self.changed.insert(id.session);
        session.used_ms = now_ms;
        session.acked_below = session.acked_below.max(id.acked_below);
        while let Some(first) = session.replies.first_entry().filter(|first| *first.key() < session.acked_below) {
            let freed = size(&first.remove());
            session.bytes -= freed;
            self.bytes -= freed;
        }
        let evictable = session.bytes - session.replies.len() * REPLY_OVERHEAD_BYTES;
        id.sequence.checked_sub(session.acked_below).is_some_and(|ahead| ahead < OUTSTANDING_MAX)
            && !session.replies.contains_key(&id.sequence)
            && self.bytes - evictable + REPLY_OVERHEAD_BYTES <= ALL_BYTES_MAX
    }

    /// Stores the outcome of a request that was admitted.
    pub(crate) fn store_reply(&mut self, id: RequestId, response: &Response) {
        let session = self.open.get_mut(&id.session).expect("the session existed when the request was checked");
        let kept = Some(KeptReply::of(response));
        session.bytes += size(&kept);
        self.bytes += size(&kept);
        session.replies.insert(id.sequence, kept);
        for reply in session.replies.values_mut() {
            if session.bytes <= SESSION_BYTES_MAX && self.bytes <= ALL_BYTES_MAX {
                break;
            }
            let freed = size(&reply.take()) - REPLY_OVERHEAD_BYTES;
            session.bytes -= freed;
            self.bytes -= freed;
        }
    }
}

impl Session {
    fn has_expired(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.used_ms) > IDLE_MS_MAX
    }
}

impl KeptReply {
    fn of(response: &Response) -> KeptReply {
        if let Response::Reply(reply) = response {
            KeptReply::Reply(reply.clone())
        } else if let Response::Replies(replies) = response {
            KeptReply::Replies(replies.clone())
        } else if let Response::Rejected(text) = response {
            KeptReply::Rejected(text.clone())
        } else if let Response::Failed(text) = response {
            KeptReply::Failed(text.clone())
        } else if let Response::Invalid(text) = response {
            KeptReply::Invalid(text.clone())
        } else {
            assert!(*response == Response::WatchFailed, "commands and transactions have no other outcomes");
            KeptReply::WatchFailed
        }
    }
}

impl From<KeptReply> for Response {
    fn from(kept: KeptReply) -> Response {
        match kept {
            KeptReply::Reply(reply) => Response::Reply(reply),
            KeptReply::Rejected(text) => Response::Rejected(text),
            KeptReply::Failed(text) => Response::Failed(text),
            KeptReply::Invalid(text) => Response::Invalid(text),
            KeptReply::Replies(replies) => Response::Replies(replies),
            KeptReply::WatchFailed => Response::WatchFailed,
        }
    }
}

/// What a reply counts for, in bytes.
fn size(kept: &Option<KeptReply>) -> usize {
    let bytes = match kept {
        None | Some(KeptReply::WatchFailed) => 0,
        Some(KeptReply::Reply(reply)) => reply.len(),
        Some(KeptReply::Replies(replies)) => replies.iter().map(|reply| reply.len() + REPLY_OVERHEAD_BYTES).sum(),
        Some(KeptReply::Rejected(text) | KeptReply::Failed(text) | KeptReply::Invalid(text)) => text.len(),
    };
    bytes + REPLY_OVERHEAD_BYTES
}
