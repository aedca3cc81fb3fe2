//! The client's sessions. They provide the request IDs that make it safe to send a write again.
//!
//! The first write opens a session. Another one is opened only when every open session has the
//! maximum number of unanswered writes. Sequence numbers are assigned in order. A sequence number
//! is settled when its call has ended, with any result, because the client will not send that
//! request again. No `std` lock is held across an `await`.

use crate::call::expect_response;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::client::Inner;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::client::{RequestBody, RequestId, Response, UpdateRequest};
use outboard_wire::limits::SESSION_OUTSTANDING_MAX;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// Maximum number of sessions of one client. When all of them are full, further writes wait.
const SESSIONS_MAX: usize = 8;

/// The open sessions.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    open: Mutex<Vec<Arc<Session>>>,
    /// Held by the task that opens a session, while the others wait for it.
    opening: tokio::sync::Mutex<()>,
    acked: Arc<Notify>,
    /// The cluster refused to open a session because this client is read-only.
    refused: AtomicBool,
}

#[derive(Debug)]
struct Session {
    number: u64,
    window: Mutex<Window>,
}

/// The sequence numbers that have been assigned.
#[derive(Debug, Default)]
struct Window {
    next: u64,
    unacked: BTreeSet<u64>,
}

/// The request ID of one write. It is settled when this value is dropped.
#[derive(Debug)]
pub(crate) struct RequestSlot {
    session: Arc<Session>,
    sequence: u64,
    acked: Arc<Notify>,
}

impl Sessions {
    /// Assigns a request ID in the first session that is not full.
    fn next_slot(&self) -> Option<RequestSlot> {
        self.lock().iter().find_map(|session| session.next_slot(&self.acked))
    }

    /// Removes a session that the cluster no longer knows.
    pub(crate) fn remove(&self, number: u64) {
        self.lock().retain(|session| session.number != number);
    }

    /// Records that the cluster now accepts writes of this client: its role has changed.
    pub(crate) fn on_allowed(&self) {
        self.refused.store(false, Ordering::Relaxed);
    }

    /// Removes all sessions and returns their numbers.
    pub(crate) fn take(&self) -> Vec<u64> {
        std::mem::take(&mut *self.lock()).iter().map(|session| session.number).collect()
    }

    fn add(&self, number: u64) {
        self.lock().push(Arc::new(Session { number, window: Mutex::default() }));
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<Session>>> {
        self.open.lock().expect("no code panics while it holds the lock on the sessions")
    }
}

impl Session {
    fn next_slot(self: &Arc<Self>, settled: &Arc<Notify>) -> Option<RequestSlot> {
        let mut window = self.lock();
        let acked_below = window.acked_below();
        if window.next - acked_below >= SESSION_OUTSTANDING_MAX {
            return None;
        }
        let sequence = window.next;
        window.next += 1;
        window.unacked.insert(sequence);
        Some(RequestSlot { session: self.clone(), sequence, acked: settled.clone() })
    }

    fn lock(&self) -> MutexGuard<'_, Window> {
        self.window.lock().expect("no code panics while it holds the lock on a session")
    }
}

impl Window {
    fn acked_below(&self) -> u64 {
        self.unacked.first().copied().unwrap_or(self.next)
    }
}

impl RequestSlot {
    /// Returns the request ID as an attempt sends it now.
    pub(crate) fn id(&self) -> RequestId {
        let acked_below = self.session.lock().acked_below();
        RequestId { session: self.session.number, sequence: self.sequence, acked_below }
    }
}

impl Drop for RequestSlot {
    fn drop(&mut self) {
        self.session.lock().unacked.remove(&self.sequence);
        self.acked.notify_one();
    }
}

impl Inner {
    /// Assigns a request ID to a write and opens a session if necessary. Returns `None` for a
    /// read-only client.
    pub(crate) async fn next_slot(self: &Arc<Self>, deadline: Instant) -> Result<Option<RequestSlot>, ClientError> {
        let sessions = &self.sessions;
        loop {
            if let Some(slot) = sessions.next_slot() {
                return Ok(Some(slot));
            }
            if sessions.refused.load(Ordering::Relaxed) {
                return Ok(None);
            }
            let late = |_| ClientError::Unavailable("could not open a session before the timeout".to_owned());
            let _one_at_a_time = timeout_at(deadline, sessions.opening.lock()).await.map_err(late)?;
            if let Some(slot) = sessions.next_slot() {
                return Ok(Some(slot));
            }
            if sessions.lock().len() < SESSIONS_MAX {
                match self.open_session(deadline).await {
                    Ok(session) => sessions.add(session),
                    Err(ClientError::Forbidden(_)) => sessions.refused.store(true, Ordering::Relaxed),
                    Err(error) => return Err(error),
                }
            } else {
                let late = |_| ClientError::Unavailable("too many writes are waiting for a response".to_owned());
                timeout_at(deadline, sessions.acked.notified()).await.map_err(late)?;
            }
        }
    }

    async fn open_session(self: &Arc<Self>, deadline: Instant) -> Result<u64, ClientError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let opened = self
            .call(RequestBody::Update(UpdateRequest::SessionOpen), RetryPolicy::Idempotent, left)
            .await
            .map_err(|error| {
                let why = format!("the write was not sent, because no session could be opened: {error}");
                if error.is_safe_to_retry() { ClientError::Unavailable(why) } else { error }
            })?;
        expect_response!(opened, "a request to open a session", Response::SessionOpened { session } => session)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sessions() -> Sessions {
        let sessions = Sessions::default();
        sessions.add(7);
        sessions
    }

    #[test]
    fn request_ids_are_assigned_in_order_and_settled_when_their_calls_end() {
        let sessions = sessions();
        let slots: Vec<RequestSlot> = (0..3).map(|_| sessions.next_slot().expect("room")).collect();
        assert_eq!(slots[2].id(), RequestId { session: 7, sequence: 2, acked_below: 0 });
        let [first, second, third] = <[RequestSlot; 3]>::try_from(slots).expect("three");
        drop(second);
        assert_eq!(third.id().acked_below, 0, "the first is not answered");
        drop(first);
        assert_eq!(third.id(), RequestId { session: 7, sequence: 2, acked_below: 2 });
    }

    #[test]
    fn a_session_at_its_limit_assigns_no_request_ids_and_the_next_session_is_used() {
        let sessions = sessions();
        let oldest = sessions.next_slot().expect("room");
        for _ in 1..SESSION_OUTSTANDING_MAX {
            drop(sessions.next_slot().expect("room"));
        }
        assert!(sessions.next_slot().is_none(), "the oldest is not settled");
        sessions.add(8);
        assert_eq!(sessions.next_slot().expect("room").id().session, 8);
        drop(oldest);
        assert_eq!(sessions.next_slot().expect("room").id().session, 7);
    }
}
