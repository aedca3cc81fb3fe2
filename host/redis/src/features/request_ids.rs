//! The listener's session with the cluster, whose request ids make the attempts of blocking
//! commands safe to resend. An id is held for one attempt, and never while its client waits.

use crate::lock::Lock;
use outboard_wire::client::{RequestId, Response};
use outboard_wire::limits::SESSION_OUTSTANDING_MAX;
use std::collections::BTreeSet;
use tokio::sync::{Mutex, Notify};

/// Hands out request ids, to all threads.
#[derive(Default)]
pub(crate) struct RequestIds {
    session: Lock<Option<OpenSession>>,
    /// Orders those who have to wait for an id. Only the first opens a session or waits for room.
    line: Mutex<()>,
    has_room: Notify,
}

struct OpenSession {
    number: u64,
    next: u64,
    outstanding: BTreeSet<u64>,
}

/// An id that is outstanding until this is dropped.
pub(crate) struct HeldId<'a> {
    ids: &'a RequestIds,
    pub(crate) id: RequestId,
}

impl RequestIds {
    /// Returns the next id once the session has room for it. If there is no session, `open` asks
    /// for one; the error is its response.
    pub(crate) async fn take(&self, open: impl AsyncFn() -> Response) -> Result<HeldId<'_>, Response> {
        // The line moves only as fast as threads wake each other, so it is avoided if possible.
        if let Some(held) = self.try_take() {
            return Ok(held);
        }
        let _first = self.line.lock().await;
        loop {
            if self.session.lock().is_none() {
                let response = open().await;
                let Response::SessionOpened { session } = response else { return Err(response) };
                *self.session.lock() = Some(OpenSession { number: session, next: 1, outstanding: BTreeSet::new() });
            }
            match self.try_take() {
                Some(held) => return Ok(held),
                None => self.has_room.notified().await,
            }
        }
    }

    fn try_take(&self) -> Option<HeldId<'_>> {
        let id = self.session.lock().as_mut()?.next_id()?;
        Some(HeldId { ids: self, id })
    }
}

impl OpenSession {
    fn next_id(&mut self) -> Option<RequestId> {
        let sequence = self.next;
        let acked_below = self.outstanding.first().copied().unwrap_or(sequence);
        (sequence - acked_below < SESSION_OUTSTANDING_MAX).then(|| {
            self.next += 1;
            self.outstanding.insert(sequence);
            RequestId { session: self.number, sequence, acked_below }
        })
    }
}

impl HeldId<'_> {
    /// Forgets the session of this id, which the cluster no longer knows.
    pub(crate) fn expire(self) {
        self.ids.session.lock().take_if(|session| session.number == self.id.session);
    }
}

impl Drop for HeldId<'_> {
    fn drop(&mut self) {
        let mut session = self.ids.session.lock();
        if let Some(session) = session.as_mut().filter(|session| session.number == self.id.session) {
            session.outstanding.remove(&self.id.sequence);
        }
        drop(session);
        self.ids.has_room.notify_one();
    }
}
