//! This node's own session with the cluster, for writes that it forwards for clients of its own
//! listeners.
//!
//! Protocols such as Redis have no request ids. This node assigns one from its own session to each
//! such write. If the leader is lost, the write can then be sent again and is still applied only
//! once.
//!
//! The first such write opens the session. Writes that are forwarded before it is open, or while
//! too many are pending, get no request id.

use crate::event::Now;
use crate::reply::RequestIdGuard;
use outboard_raft::NodeId;
use outboard_wire::client::RequestId;
use outboard_wire::limits::SESSION_OUTSTANDING_MAX;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

/// How long to wait for the leader to open the session before asking again, in milliseconds.
pub(crate) const OPEN_TIMEOUT_MS: u32 = 2_000;

/// The node's own session.
#[derive(Default)]
pub(crate) struct NodeSession {
    state: State,
}

/// State of the session. `outstanding` contains the sequence numbers of the requests whose replies
/// are pending.
#[derive(Default)]
enum State {
    #[default]
    Closed,
    Opening {
        leader: NodeId,
        ticket: u64,
        requested_us: u64,
    },
    Open {
        session: u64,
        next: u64,
        outstanding: Arc<Mutex<BTreeSet<u64>>>,
    },
}

/// Result of the request to open the session: the session's id, or a failure.
pub(crate) enum OpenResult {
    Yes(u64),
    No,
}

impl NodeSession {
    /// Whether to ask the leader to open the session now.
    pub(crate) fn wants_to_open(&self, now: Now) -> bool {
        match &self.state {
            State::Closed => true,
            State::Opening { requested_us, .. } => now.mono_us - requested_us >= u64::from(OPEN_TIMEOUT_MS) * 1_000,
            State::Open { .. } => false,
        }
    }

    pub(crate) fn on_opening(&mut self, leader: NodeId, ticket: u64, now: Now) {
        self.state = State::Opening { leader, ticket, requested_us: now.mono_us };
    }

    pub(crate) fn is_opening(&self, ticket: u64) -> bool {
        matches!(self.state, State::Opening { ticket: opening, .. } if opening == ticket)
    }

    pub(crate) fn on_opened(&mut self, opened: OpenResult) {
        self.state = match opened {
            OpenResult::Yes(session) => State::Open { session, next: 0, outstanding: Arc::default() },
            OpenResult::No => State::Closed,
        };
    }

    /// The leader has changed. A new leader does not answer requests that were sent to the previous
    /// one.
    pub(crate) fn on_leader(&mut self, now: Option<NodeId>) {
        if matches!(self.state, State::Opening { leader, .. } if Some(leader) != now) {
            self.state = State::Closed;
        }
    }

    /// The session with this id has expired. It may be this node's.
    pub(crate) fn on_expired(&mut self, expired: u64) {
        if matches!(self.state, State::Open { session, .. } if session == expired) {
            self.state = State::Closed;
        }
    }

    /// Returns a new request id, unless the session is not open or has too many pending requests.
    /// The id stays in use until the returned `RequestIdGuard` is dropped.
    pub(crate) fn next_request_id(&mut self) -> Option<(RequestId, RequestIdGuard)> {
        let State::Open { session, next, outstanding } = &mut self.state else { return None };
        let mut sequences = outstanding.lock().unwrap_or_else(PoisonError::into_inner);
        let acked_below = sequences.first().copied().unwrap_or(*next);
        if *next - acked_below >= SESSION_OUTSTANDING_MAX {
            return None;
        }
        let sequence = *next;
        *next += 1;
        sequences.insert(sequence);
        drop(sequences);
        let outstanding = RequestIdGuard::new(sequence, outstanding.clone());
        Some((RequestId { session: *session, sequence, acked_below }, outstanding))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open() -> NodeSession {
        let mut session = NodeSession::default();
        session.on_opening(NodeId(1), 4, Now::default());
        assert!(session.is_opening(4) && session.next_request_id().is_none());
        session.on_opened(OpenResult::Yes(9));
        session
    }

    #[test]
    fn a_request_is_settled_when_its_reply_is_used_or_dropped() {
        let mut session = open();
        let (first, outstanding) = session.next_request_id().expect("room");
        let (second, other) = session.next_request_id().expect("room");
        assert_eq!(first, RequestId { session: 9, sequence: 0, acked_below: 0 });
        assert_eq!(second, RequestId { session: 9, sequence: 1, acked_below: 0 });
        drop(other);
        assert_eq!(session.next_request_id().expect("room").0.acked_below, 0);
        drop(outstanding);
        assert_eq!(session.next_request_id().expect("room").0, RequestId { session: 9, sequence: 3, acked_below: 3 });
    }

    #[test]
    fn beyond_its_limit_it_assigns_no_request_ids() {
        let mut session = open();
        let outstanding: Vec<RequestIdGuard> =
            (0..SESSION_OUTSTANDING_MAX).map(|_| session.next_request_id().expect("room").1).collect();
        assert!(session.next_request_id().is_none());
        drop(outstanding);
        assert!(session.next_request_id().is_some());
    }

    #[test]
    fn a_session_is_opened_again_after_a_timeout_a_leader_change_or_its_expiry() {
        let mut session = NodeSession::default();
        assert!(session.wants_to_open(Now::default()));
        session.on_opening(NodeId(1), 1, Now::default());
        session.on_leader(Some(NodeId(1)));
        assert!(!session.wants_to_open(Now::default()));
        session.on_leader(Some(NodeId(2)));
        assert!(session.wants_to_open(Now::default()));
        session.on_opening(NodeId(2), 2, Now::default());
        let later = Now { mono_us: u64::from(OPEN_TIMEOUT_MS) * 1_000, ..Now::default() };
        assert!(!session.wants_to_open(Now::default()) && session.wants_to_open(later));
        session.on_opened(OpenResult::Yes(9));
        assert!(!session.wants_to_open(later));
        session.on_expired(8);
        assert!(!session.wants_to_open(later));
        session.on_expired(9);
        assert!(session.wants_to_open(later));
    }
}
