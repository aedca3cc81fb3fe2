//! The listener's session with the cluster, whose request ids make the attempts of blocking
//! commands safe to resend. An id is held for one attempt, and never while its client waits.

use outboard_wire::client::{RequestId, Response};
use outboard_wire::limits::SESSION_OUTSTANDING_MAX;
use std::cell::RefCell;
use std::collections::BTreeSet;
use tokio::sync::{Mutex, Notify};

/// Hands out request ids.
#[derive(Default)]
pub(crate) struct RequestIds {
    session: RefCell<Option<OpenSession>>,
    /// Orders those who want an id. Only the first opens a session or waits for room.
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
        let _first = self.line.lock().await;
        loop {
            if self.session.borrow().is_none() {
                let response = open().await;
                let Response::SessionOpened { session } = response else { return Err(response) };
                self.session.replace(Some(OpenSession { number: session, next: 1, outstanding: BTreeSet::new() }));
            }
            let id = self.session.borrow_mut().as_mut().and_then(OpenSession::next_id);
            match id {
                Some(id) => return Ok(HeldId { ids: self, id }),
                None => self.has_room.notified().await,
            }
        }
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
        self.ids.session.borrow_mut().take_if(|session| session.number == self.id.session);
    }
}

impl Drop for HeldId<'_> {
    fn drop(&mut self) {
        let mut session = self.ids.session.borrow_mut();
        if let Some(session) = session.as_mut().filter(|session| session.number == self.id.session) {
            session.outstanding.remove(&self.id.sequence);
        }
        self.ids.has_room.notify_one();
    }
}
