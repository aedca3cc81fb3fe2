//! This node's own sessions with the cluster, for writes that it forwards for clients of its own
//! listeners.
//!
//! Protocols such as Redis have no request ids. This node assigns one from its own session to each
//! such write. If the leader is lost, the write can then be sent again and is still applied only
//! once.
//!
//! A session has a window of ids, which one slow write can block. If no session has room, writes
//! wait until another one is open. Only beyond [`SESSIONS_MAX`] do they go without an id.

use crate::event::Now;
use crate::reply::RequestIdGuard;
use outboard_raft::NodeId;
use outboard_wire::client::RequestId;
use outboard_wire::limits::{PENDING_REQUESTS_MAX, SESSION_IDLE_MS_MAX, SESSION_OUTSTANDING_MAX};
use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

/// How long to wait for the leader to open a session before asking again, in milliseconds.
pub(crate) const OPEN_TIMEOUT_MS: u32 = 2_000;
/// Pause after the leader has refused to open a session, in microseconds.
const REFUSED_PAUSE_US: u64 = 50_000;
/// Maximum number of sessions: enough for all requests that can be pending.
const SESSIONS_MAX: usize = PENDING_REQUESTS_MAX / SESSION_OUTSTANDING_MAX as usize;
/// A session is given up long before the cluster closes it, so that no write has to be sent again
/// with another id. In microseconds.
const UNUSED_US_MAX: u64 = SESSION_IDLE_MS_MAX * 1_000 / 2;

/// The node's own sessions.
#[derive(Default)]
pub(crate) struct NodeSession {
    /// The open sessions. The first one is used until it has no room.
    open: VecDeque<Session>,
    opening: Option<Opening>,
}

struct Session {
    number: u64,
    next: u64,
    /// The sequence numbers of the requests whose replies are pending.
    outstanding: Arc<Mutex<BTreeSet<u64>>>,
    used_us: u64,
}

struct Opening {
    leader: NodeId,
    ticket: u64,
    /// When to ask again.
    until_us: u64,
}

/// Result of the request to open a session: the session's id, or a failure.
pub(crate) enum OpenResult {
    Yes(u64),
    No,
}

impl Session {
    fn acked_below(&self) -> u64 {
        self.outstanding.lock().unwrap_or_else(PoisonError::into_inner).first().copied().unwrap_or(self.next)
    }

    fn has_room(&self) -> bool {
        self.next - self.acked_below() < SESSION_OUTSTANDING_MAX
    }
}

impl NodeSession {
    /// Whether to ask the leader to open a session now.
    pub(crate) fn wants_to_open(&mut self, now: Now) -> bool {
        self.open.retain(|session| now.mono_us.saturating_sub(session.used_us) < UNUSED_US_MAX);
        !self.is_awaited(now) && self.open.len() < SESSIONS_MAX && !self.open.iter().any(Session::has_room)
    }

    /// Whether writes wait for a session.
    pub(crate) fn is_awaited(&self, now: Now) -> bool {
        self.opening.as_ref().is_some_and(|opening| now.mono_us < opening.until_us)
    }

    pub(crate) fn on_opening(&mut self, leader: NodeId, ticket: u64, now: Now) {
        self.opening = Some(Opening { leader, ticket, until_us: now.mono_us + u64::from(OPEN_TIMEOUT_MS) * 1_000 });
    }

    pub(crate) fn is_opening(&self, ticket: u64) -> bool {
        self.opening.as_ref().is_some_and(|opening| opening.ticket == ticket)
    }

    pub(crate) fn on_opened(&mut self, opened: OpenResult, now: Now) {
        match opened {
            OpenResult::Yes(number) => {
                self.open.push_front(Session { number, next: 0, outstanding: Arc::default(), used_us: now.mono_us });
                self.opening = None;
            }
            OpenResult::No => self.opening.iter_mut().for_each(|it| it.until_us = now.mono_us + REFUSED_PAUSE_US),
        }
    }

    /// The leader has changed. A new leader does not answer requests that were sent to the previous
    /// one.
    pub(crate) fn on_leader(&mut self, now: Option<NodeId>) {
        self.opening.take_if(|opening| Some(opening.leader) != now);
    }

    /// The session with this id has expired. It may be this node's.
    pub(crate) fn on_expired(&mut self, expired: u64) {
        self.open.retain(|session| session.number != expired);
    }

    /// Returns a new request id, unless writes have to wait or no session has room. The id stays in
    /// use until the returned `RequestIdGuard` is dropped.
    pub(crate) fn next_request_id(&mut self, now: Now) -> Option<(RequestId, RequestIdGuard)> {
        let place = self.open.iter().position(Session::has_room).filter(|_| !self.is_awaited(now))?;
        self.open.rotate_left(place);
        let session = self.open.front_mut()?;
        let id = RequestId { session: session.number, sequence: session.next, acked_below: session.acked_below() };
        session.outstanding.lock().unwrap_or_else(PoisonError::into_inner).insert(id.sequence);
        (session.next, session.used_us) = (session.next + 1, now.mono_us);
        Some((id, RequestIdGuard::new(id.sequence, session.outstanding.clone())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Now = Now { wall_ms: 0, mono_us: 0 };

    fn open(session: &mut NodeSession, number: u64) {
        assert!(session.wants_to_open(START));
        session.on_opening(NodeId(1), 4, START);
        assert!(session.is_opening(4) && session.is_awaited(START) && session.next_request_id(START).is_none());
        session.on_opened(OpenResult::Yes(number), START);
    }

    fn next(session: &mut NodeSession) -> (RequestId, RequestIdGuard) {
        session.next_request_id(START).expect("room")
    }

    #[test]
    fn a_request_is_settled_when_its_reply_is_used_or_dropped() {
        let session = &mut NodeSession::default();
        open(session, 9);
        let (first, outstanding) = next(session);
        let (second, other) = next(session);
        assert_eq!(first, RequestId { session: 9, sequence: 0, acked_below: 0 });
        assert_eq!(second, RequestId { session: 9, sequence: 1, acked_below: 0 });
        drop(other);
        assert_eq!(next(session).0.acked_below, 0);
        drop(outstanding);
        assert_eq!(next(session).0, RequestId { session: 9, sequence: 3, acked_below: 3 });
    }

    #[test]
    fn behind_a_slow_request_the_ids_come_from_another_session() {
        let session = &mut NodeSession::default();
        open(session, 9);
        let slow = next(session);
        (1..SESSION_OUTSTANDING_MAX).for_each(|_| assert_eq!(next(session).0.session, 9));
        open(session, 10);
        let other_slow = next(session);
        drop(slow);
        (1..SESSION_OUTSTANDING_MAX).for_each(|_| assert_eq!(next(session).0.session, 10));
        assert!(!session.wants_to_open(START));
        assert_eq!((other_slow.0.session, next(session).0.session), (10, 9));
    }

    #[test]
    fn a_session_is_opened_again_after_a_timeout_a_leader_change_its_expiry_or_a_long_pause() {
        let mut session = NodeSession::default();
        session.on_opening(NodeId(1), 1, START);
        session.on_leader(Some(NodeId(1)));
        assert!(!session.wants_to_open(START));
        session.on_leader(Some(NodeId(2)));
        assert!(session.wants_to_open(START));
        session.on_opening(NodeId(2), 2, START);
        let later = Now { mono_us: u64::from(OPEN_TIMEOUT_MS) * 1_000, ..START };
        assert!(!session.wants_to_open(START) && session.wants_to_open(later));
        session.on_opened(OpenResult::Yes(9), START);
        session.on_expired(8);
        assert!(!session.wants_to_open(later));
        session.on_expired(9);
        open(&mut session, 10);
        assert!(session.wants_to_open(Now { mono_us: UNUSED_US_MAX, ..START }));
    }
}
