//! Client sessions, which ensure that a repeated request is executed only once (Ongaro's thesis,
//! section 6.3). A session keeps the reply to each of its requests until the client acknowledges
//! it, and answers repeated requests with the kept reply.
//!
//! Invariants: only its owner can use a session. A reply is discarded only after the client has
//! acknowledged it, or if a limit is exceeded. In the second case the session still knows that the
//! request was executed. `leases.rs` describes how sessions are stored, expire, and are removed
//! when there are too many.
//!
//! Sessions are never published to the core, because every publication would copy them.
//! `state_machine/tests/sessions.rs` has more tests.

use super::leases::{Leased, Leases, Limits};
use bytes::Bytes;
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::client::Response;
use outboard_wire::command::{Owner, RequestId};
use outboard_wire::level_zero::NO_OWNER;
use outboard_wire::limits::{
    SESSION_IDLE_MS_MAX, SESSION_OUTSTANDING_MAX, SESSION_REPLY_BYTES_MAX, SESSIONS_MAX, SESSIONS_PER_CLIENT_MAX,
    SESSIONS_REPLY_BYTES_MAX,
};
use outboard_wire::numbered;
use outboard_wire::waiting::Blocked;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

const SESSIONS: Table = Table::control(3);
/// Approximate memory overhead of a kept reply, in bytes.
const REPLY_OVERHEAD_BYTES: usize = 96;
const LIMITS: Limits = Limits {
    count_max: SESSIONS_MAX,
    count_per_owner_max: SESSIONS_PER_CLIENT_MAX,
    weight_max: SESSIONS_REPLY_BYTES_MAX,
    idle_ms_max: SESSION_IDLE_MS_MAX,
};
/// Maximum number of expired sessions that are closed with one entry.
const EXPIRED_PER_ENTRY: usize = 8;

/// All open sessions.
#[derive(Debug)]
pub(crate) struct Sessions {
    open: Leases<Session>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Session {
    pub(super) acked_below: u64,
    /// Kept replies, sorted by sequence number; `None` if the reply was discarded to keep within
    /// the limits.
    pub(super) replies: VecDeque<(u64, Option<KeptReply>)>,
    /// Memory that the replies take, in bytes.
    pub(super) bytes: usize,
}

/// The stored outcome of a request. Commands and transactions have no other outcomes.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum KeptReply {
    Reply(Bytes),
    Rejected(String),
    Failed(String),
    Replies(Vec<Bytes>),
    WatchBroken,
    Invalid(String),
    Blocked(Box<Blocked>),
    Taken { entry: u64, reply: Bytes },
    TakenAll { entry: u64, replies: Vec<Bytes> },
}

numbered!(KeptReply {
    0 => Reply(reply),
    1 => Rejected(text),
    2 => Failed(text),
    3 => Replies(replies),
    4 => WatchBroken,
    5 => Invalid(text),
    6 => Blocked(blocked),
    7 => Taken { entry, reply },
    8 => TakenAll { entry, replies },
});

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
        } else if let Response::Blocked(blocked) = response {
            KeptReply::Blocked(blocked.clone())
        } else if let Response::Taken { entry, reply } = response {
            KeptReply::Taken { entry: *entry, reply: reply.clone() }
        } else if let Response::TakenAll { entry, replies } = response {
            KeptReply::TakenAll { entry: *entry, replies: replies.clone() }
        } else {
            assert!(*response == Response::WatchFailed, "commands and transactions have no other outcomes");
            KeptReply::WatchBroken
        }
    }

    fn to_response(&self) -> Response {
        match self.clone() {
            KeptReply::Reply(reply) => Response::Reply(reply),
            KeptReply::Rejected(text) => Response::Rejected(text),
            KeptReply::Failed(text) => Response::Failed(text),
            KeptReply::Replies(replies) => Response::Replies(replies),
            KeptReply::WatchBroken => Response::WatchFailed,
            KeptReply::Invalid(text) => Response::Invalid(text),
            KeptReply::Blocked(blocked) => Response::Blocked(blocked),
            KeptReply::Taken { entry, reply } => Response::Taken { entry, reply },
            KeptReply::TakenAll { entry, replies } => Response::TakenAll { entry, replies },
        }
    }

    /// Memory that the reply takes in addition to [`REPLY_OVERHEAD_BYTES`].
    fn bytes(&self) -> usize {
        match self {
            KeptReply::Reply(reply) | KeptReply::Taken { reply, .. } => reply.len(),
            KeptReply::Replies(replies) | KeptReply::TakenAll { replies, .. } => {
                replies.iter().map(|reply| reply.len() + REPLY_OVERHEAD_BYTES).sum()
            }
            KeptReply::Rejected(text) | KeptReply::Failed(text) | KeptReply::Invalid(text) => text.len(),
            KeptReply::Blocked(blocked) => {
                let retry: usize = blocked.retry.iter().map(|word| word.len() + REPLY_OVERHEAD_BYTES).sum();
                REPLY_OVERHEAD_BYTES + blocked.reply.len() + 8 * blocked.queues.keys.len() + retry
            }
            KeptReply::WatchBroken => 0,
        }
    }
}

/// Whether a request has to be executed.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Lookup {
    /// The request is new: execute it, and store its outcome with [`Sessions::store_reply`].
    First,
    /// The request was executed before or is invalid. Send this response and don't execute it.
    Answered(Response),
}

impl Sessions {
    /// Loads the sessions from the tables.
    pub(crate) fn load(view: &dyn View) -> Result<Sessions, StoreError> {
        Ok(Sessions { open: Leases::load(view, SESSIONS, LIMITS)? })
    }

    /// Adds all changes since the last save to the batch that is about to be committed.
    pub(crate) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        self.open.save(txn)
    }

    /// Upper bound of the bytes that the next [`Sessions::save`] writes.
    pub(crate) fn unsaved_bytes(&self) -> usize {
        self.open.unsaved_weight()
    }

    /// Closes some of the expired sessions. Called for every entry.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        for _ in 0..EXPIRED_PER_ENTRY {
            if self.open.remove_expired(now_ms).is_none() {
                return;
            }
        }
    }

    /// The log's time was stepped back. Every session keeps its age.
    pub(crate) fn step_back(&mut self, by_ms: u64) {
        self.open.step_back(by_ms);
    }

    /// Opens a session with this number. If there are too many sessions, another one is closed.
    pub(crate) fn open(&mut self, id: u64, owner: &Owner, now_ms: u64) -> Response {
        self.open.insert(id, owner.clone(), now_ms, Session::default());
        self.evict(owner);
        Response::SessionOpened { session: id }
    }

    /// Adds a session of format level 0, with its replies in order. It belongs to the first client
    /// that sends a request in it.
    pub(super) fn adopt(
        &mut self,
        id: u64,
        used_ms: u64,
        acked_below: u64,
        replies: impl Iterator<Item = (u64, Option<Response>)>,
    ) {
        let replies: VecDeque<_> =
            replies.map(|(sequence, kept)| (sequence, kept.as_ref().map(KeptReply::of))).collect();
        let bytes = replies.iter().map(|(_, kept)| size(kept)).sum();
        self.open.insert(id, NO_OWNER, used_ms, Session { acked_below, replies, bytes });
    }

    /// Closes a session if it belongs to `owner`.
    pub(crate) fn close(&mut self, id: u64, owner: &Owner, now_ms: u64) {
        if self.open.get(id, owner, now_ms).is_some() {
            self.open.remove(id);
        }
    }

    /// Decides whether a request has to be executed, and updates the session's time of last use.
    pub(crate) fn on_request(&mut self, id: RequestId, owner: &Owner, now_ms: u64) -> Lookup {
        if id.acked_below > id.sequence {
            let sequence = id.sequence;
            let settled_below = id.acked_below;
            let text = format!("request {sequence} is invalid: it acknowledges all replies below {settled_below}");
            return Lookup::Answered(Response::Invalid(text));
        }
        let mut asked = self.open.change(id.session, owner, now_ms, |session| session.on_request(id));
        if asked.is_none() && self.open.get(id.session, &NO_OWNER, now_ms).is_some() {
            let mut session = self.open.remove(id.session).expect("it was just found");
            asked = Some(session.on_request(id));
            self.open.insert(id.session, owner.clone(), now_ms, session);
        }
        asked.unwrap_or(Lookup::Answered(Response::SessionExpired))
    }

    /// The kept reply of a request that was already executed. Does not update the session's time of
    /// last use.
    pub(crate) fn cached_reply(&self, id: RequestId, owner: &Owner, now_ms: u64) -> Option<Response> {
        let kept = self.open.get(id.session, owner, now_ms)?.reply(id.sequence)?;
        kept.as_ref().map(KeptReply::to_response)
    }

    /// Stores the outcome of a request for which [`Sessions::on_request`] returned
    /// [`Lookup::First`].
    pub(crate) fn store_reply(&mut self, id: RequestId, owner: &Owner, now_ms: u64, response: &Response) {
        let kept = self.open.change(id.session, owner, now_ms, |session| session.store_reply(id.sequence, response));
        kept.expect("the session existed when the request was checked");
        self.evict(owner);
    }

    fn evict(&mut self, owner: &Owner) {
        while self.open.remove_excess(owner).is_some() {}
    }
}

impl Session {
    /// The place of a request among the replies, or where to insert it. Most requests come in
    /// order.
    fn find(&self, sequence: u64) -> Result<usize, usize> {
        if self.replies.back().is_none_or(|(last, _)| *last < sequence) {
            return Err(self.replies.len());
        }
        self.replies.binary_search_by_key(&sequence, |(sequence, _)| *sequence)
    }

    fn reply(&self, sequence: u64) -> Option<&Option<KeptReply>> {
        Some(&self.replies[self.find(sequence).ok()?].1)
    }

    fn on_request(&mut self, RequestId { sequence, acked_below, .. }: RequestId) -> Lookup {
        if acked_below > self.acked_below {
            self.discard_acked(acked_below);
        }
        if sequence < self.acked_below {
            return Lookup::Answered(Response::ReplyEvicted);
        }
        match self.reply(sequence) {
            Some(Some(kept)) => Lookup::Answered(kept.to_response()),
            Some(None) => Lookup::Answered(Response::ReplyEvicted),
            None if sequence - self.acked_below >= SESSION_OUTSTANDING_MAX => {
                let text = format!(
                    "the session has more than {SESSION_OUTSTANDING_MAX} requests without an acknowledged reply"
                );
                Lookup::Answered(Response::Invalid(text))
            }
            None => Lookup::First,
        }
    }

    /// Discards the replies below `below`, which the client has acknowledged.
    fn discard_acked(&mut self, below: u64) {
        self.acked_below = below;
        while let Some((_, kept)) = self.replies.pop_front_if(|(sequence, _)| *sequence < below) {
            self.bytes -= size(&kept);
        }
    }

    fn store_reply(&mut self, sequence: u64, response: &Response) {
        let kept = Some(KeptReply::of(response));
        self.bytes += size(&kept);
        let place = self.find(sequence).expect_err("a request is executed only once");
        self.replies.insert(place, (sequence, kept));
        // The oldest replies are discarded first, and the new one too if it alone exceeds the
        // limit.
        for (_, reply) in self.replies.iter_mut().filter(|(_, reply)| reply.is_some()) {
            if self.bytes <= SESSION_REPLY_BYTES_MAX {
                break;
            }
            self.bytes -= size(reply) - REPLY_OVERHEAD_BYTES;
            *reply = None;
        }
    }
}

impl Leased for Session {
    fn weight(&self) -> usize {
        self.bytes
    }
}

fn size(kept: &Option<KeptReply>) -> usize {
    kept.as_ref().map_or(0, KeptReply::bytes) + REPLY_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = SESSION_IDLE_MS_MAX;

    fn id(session: u64, sequence: u64, acked_below: u64) -> RequestId {
        RequestId { session, sequence, acked_below }
    }

    fn reply(bytes: usize) -> Response {
        Response::Reply(vec![b'x'; bytes].into())
    }

    fn ana() -> Owner {
        Owner::Client("ana".into())
    }

    fn ben() -> Owner {
        Owner::Client("ben".into())
    }

    fn opened(ids: std::ops::Range<u64>, now_ms: u64) -> Sessions {
        let mut sessions = Sessions { open: Leases::new(SESSIONS, LIMITS) };
        open(&mut sessions, ids, &ana(), now_ms);
        sessions
    }

    fn open(sessions: &mut Sessions, ids: std::ops::Range<u64>, owner: &Owner, now_ms: u64) {
        for id in ids {
            assert_eq!(sessions.open(id, owner, now_ms), Response::SessionOpened { session: id });
        }
    }

    fn ask(sessions: &mut Sessions, id: RequestId) -> Lookup {
        sessions.on_request(id, &ana(), 0)
    }

    fn done(sessions: &mut Sessions, id: RequestId, response: &Response) {
        assert_eq!(ask(sessions, id), Lookup::First);
        sessions.store_reply(id, &ana(), 0, response);
    }

    fn answered(response: Response) -> Lookup {
        Lookup::Answered(response)
    }

    fn bytes(sessions: &Sessions, id: u64, owner: &Owner) -> usize {
        sessions.open.get(id, owner, 0).expect("it is open").bytes
    }

    #[test]
    fn a_repeated_request_gets_the_first_reply_until_that_is_acknowledged() {
        let mut sessions = opened(7..8, 0);
        // Requests can overtake one another.
        done(&mut sessions, id(7, 5, 0), &reply(5));
        done(&mut sessions, id(7, 3, 0), &reply(3));
        assert_eq!(ask(&mut sessions, id(7, 5, 3)), answered(reply(5)));
        assert_eq!(ask(&mut sessions, id(7, 3, 3)), answered(reply(3)));
        assert_eq!(ask(&mut sessions, id(7, 4, 4)), Lookup::First);
        assert_eq!(ask(&mut sessions, id(7, 3, 3)), answered(Response::ReplyEvicted), "a late copy");
        assert_eq!(ask(&mut sessions, id(8, 1, 0)), answered(Response::SessionExpired));
    }

    #[test]
    fn only_its_owner_uses_advances_or_closes_a_session() {
        let mut sessions = opened(7..8, 0);
        done(&mut sessions, id(7, 0, 0), &reply(5));
        for stranger in [ben(), Owner::Client(String::new()), Owner::Node(7)] {
            for request in [id(7, 0, 0), id(7, 1, 0), id(7, 500, 500)] {
                assert_eq!(sessions.on_request(request, &stranger, 0), answered(Response::SessionExpired));
            }
            assert_eq!(sessions.cached_reply(id(7, 0, 0), &stranger, 0), None);
            sessions.close(7, &stranger, 0);
        }
        assert_eq!(ask(&mut sessions, id(7, 0, 0)), answered(reply(5)), "the attempts of others have no effect");
        assert_eq!(sessions.cached_reply(id(7, 0, 0), &ana(), 0), Some(reply(5)));
    }

    #[test]
    fn a_request_that_acknowledges_its_own_reply_is_rejected() {
        let mut sessions = opened(7..8, 0);
        done(&mut sessions, id(7, 0, 0), &reply(5));
        for wrong in [id(7, 0, 1), id(7, 3, 4), id(7, 0, u64::MAX)] {
            let asked = ask(&mut sessions, wrong);
            assert!(matches!(asked, Lookup::Answered(Response::Invalid(_))), "{wrong:?}: {asked:?}");
        }
        assert_eq!(ask(&mut sessions, id(7, 0, 0)), answered(reply(5)));
    }

    #[test]
    fn a_session_that_is_not_used_for_an_hour_of_the_log_s_time_is_gone() {
        let mut sessions = opened(1..3, 0);
        assert_eq!(sessions.on_request(id(1, 0, 0), &ana(), HOUR), Lookup::First);
        sessions.store_reply(id(1, 0, 0), &ana(), HOUR, &reply(1));
        assert_eq!(sessions.on_request(id(1, 0, 0), &ana(), 2 * HOUR), answered(reply(1)), "used an hour ago");
        assert_eq!(sessions.on_request(id(2, 0, 0), &ana(), 2 * HOUR), answered(Response::SessionExpired));
        assert_eq!(sessions.on_request(id(1, 0, 0), &ana(), 3 * HOUR + 1), answered(Response::SessionExpired));
        sessions.expire(3 * HOUR + 1);
        assert!(sessions.open.is_empty());
    }

    #[test]
    fn a_client_that_opens_many_sessions_takes_no_place_from_others() {
        let most = SESSIONS_MAX as u64;
        let limit = SESSIONS_PER_CLIENT_MAX as u64;
        let mut sessions = opened(0..1, 0);
        open(&mut sessions, 1..most, &ben(), 1);
        assert_eq!(sessions.on_request(id(most - limit - 1, 0, 0), &ben(), 1), answered(Response::SessionExpired));
        assert_eq!(sessions.on_request(id(most - limit, 0, 0), &ben(), 1), Lookup::First);
        // Other clients use up all remaining places.
        for number in 1..=10 {
            let first = number * most;
            open(&mut sessions, first..first + limit, &Owner::Client(format!("eve-{number}")), 2);
        }
        assert_eq!(sessions.on_request(id(0, 0, 0), &ana(), 3), Lookup::First);
        open(&mut sessions, 1..2, &Owner::Client("new".into()), 3);
    }

    #[test]
    fn a_session_s_replies_are_bounded_and_the_oldest_are_forgotten_first() {
        let mut sessions = opened(1..2, 0);
        let half = SESSION_REPLY_BYTES_MAX / 2;
        for sequence in 0..3 {
            done(&mut sessions, id(1, sequence, 0), &reply(half - 200));
        }
        assert_eq!(ask(&mut sessions, id(1, 0, 0)), answered(Response::ReplyEvicted), "it is not executed again");
        assert_eq!(ask(&mut sessions, id(1, 1, 0)), answered(reply(half - 200)));
        done(&mut sessions, id(1, 3, 0), &reply(3 * half));
        assert_eq!(ask(&mut sessions, id(1, 3, 0)), answered(Response::ReplyEvicted), "too long to be kept at all");
        assert!(bytes(&sessions, 1, &ana()) <= SESSION_REPLY_BYTES_MAX);
        assert_eq!(ask(&mut sessions, id(1, 4, 4)), Lookup::First);
        assert_eq!(bytes(&sessions, 1, &ana()), 0, "settled");
    }

    #[test]
    fn a_client_with_many_replies_takes_no_room_from_others() {
        let mut sessions = opened(0..1, 0);
        done(&mut sessions, id(0, 0, 0), &reply(1_000));
        open(&mut sessions, 1..101, &ben(), 1);
        for session in 1..101 {
            assert_eq!(sessions.on_request(id(session, 0, 0), &ben(), 1), Lookup::First);
            sessions.store_reply(id(session, 0, 0), &ben(), 1, &reply(SESSION_REPLY_BYTES_MAX - 200));
        }
        assert_eq!(
            sessions.on_request(id(1, 0, 0), &ben(), 1),
            answered(Response::SessionExpired),
            "the client's own session was closed"
        );
        assert_ne!(sessions.on_request(id(100, 0, 0), &ben(), 1), answered(Response::SessionExpired));
        assert_eq!(ask(&mut sessions, id(0, 0, 0)), answered(reply(1_000)));
    }

    #[test]
    fn a_request_beyond_the_limit_of_unacknowledged_requests_is_rejected() {
        let mut sessions = opened(1..2, 0);
        let asked = ask(&mut sessions, id(1, SESSION_OUTSTANDING_MAX, 0));
        assert!(matches!(asked, Lookup::Answered(Response::Invalid(_))), "{asked:?}");
        assert_eq!(ask(&mut sessions, id(1, SESSION_OUTSTANDING_MAX, 1)), Lookup::First);
    }
}
