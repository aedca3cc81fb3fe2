//! Waits while a command is blocked. `outboard_wire::waiting` describes the steps.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::call::unexpected_response;
use crate::changes::PAUSE;
use crate::client::Inner;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use bytes::Bytes;
use outboard_wire::client::{Request, Response};
use outboard_wire::waiting::{Blocked, Waiter};
use tokio::time::{Instant, sleep, timeout_at};

/// Timeout of one request for a turn, in milliseconds. A node that has lost its leader answers then.
const TURN_TIMEOUT_MS: u32 = 10_000;
/// Timeout for telling the leader that the client has left.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// A blocked command. It leaves its queues when it is dropped.
pub(crate) struct Waiting {
    inner: Arc<Inner>,
    pub(crate) waiter: Waiter,
    deadline: Option<Instant>,
}

impl Waiting {
    pub(crate) fn new(inner: Arc<Inner>, command: &[Bytes], blocked: Blocked) -> Waiting {
        static NUMBERS: AtomicU64 = AtomicU64::new(0);
        // Other processes may have the same certificate.
        let number =
            std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), NUMBERS.fetch_add(1, Ordering::Relaxed));
        let waiter = Waiter::new(command, blocked, number);
        let deadline = waiter.timeout_ms().and_then(|ms| Instant::now().checked_add(Duration::from_millis(ms)));
        Waiting { inner, waiter, deadline }
    }

    /// Waits until the next attempt is due. Returns false at the command's timeout.
    pub(crate) async fn next_turn(&self) -> Result<bool, ClientError> {
        let retry_at = self.waiter.retry_after().and_then(|after| Instant::now().checked_add(after));
        match retry_at.into_iter().chain(self.deadline).min() {
            None => self.turn().await.map(|()| true),
            Some(end) => {
                timeout_at(end, self.turn()).await.map_or(Ok(Some(end) != self.deadline), |turn| turn.map(|()| true))
            }
        }
    }

    /// Asks one node after another until it is this client's turn.
    async fn turn(&self) -> Result<(), ClientError> {
        let inner = &self.inner;
        let frame = Bytes::from(Request { timeout_ms: TURN_TIMEOUT_MS, body: self.waiter.turn() }.encode());
        loop {
            let (pick, link, others) = inner.pick();
            match inner.connection_to((pick, &link, others), None).await {
                Ok(connection) => match inner.ask(&connection, &link, frame.clone()).await {
                    Some(Response::Turn(true)) => return Ok(()),
                    Some(Response::Turn(false)) => {
                        inner.lock().selector.on_response(pick.node);
                        continue;
                    }
                    Some(Response::NotDone(_) | Response::Overloaded | Response::Unknown(_)) => {
                        inner.lock().selector.on_not_done(pick.node);
                    }
                    Some(Response::Forbidden(why)) => return Err(ClientError::Forbidden(why)),
                    Some(other) => return Err(unexpected_response("a request for a turn", &other)),
                    None => inner.on_no_response(pick.node, &connection),
                },
                Err(error) => {
                    if let Some(why) = inner.permanent_rejection(&error) {
                        return Err(ClientError::Auth(why));
                    }
                }
            }
            sleep(PAUSE).await;
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        // If this is lost, the client's turn passes on after `TURN_TIME`.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let (inner, leave) = (self.inner.clone(), self.waiter.leave());
            runtime.spawn(async move { inner.call(leave, RetryPolicy::Idempotent, LEAVE_TIMEOUT).await.is_ok() });
        }
    }
}
