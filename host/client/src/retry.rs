//! Sends one request to the cluster and retries until it has a final response or its deadline
//! passes.
//!
//! Unresponsive nodes: a node that has sent no response for a while may be dead, because the
//! connection to a killed process stays open for several more seconds. New requests then go to
//! another node if there is one, and so do pending requests that are safe to repeat. A write that
//! must not be repeated keeps waiting for its own response. Before such a write is sent to an idle
//! or avoided node, the client therefore checks that the node still responds. If the machine of
//! a silent node reports that its port is closed, the client does not wait that long. A long
//! request gets more time, and a node is not silent while a long response arrives from it.
//!
//! A read-only client gets no session. It sends its commands with `RequestId::READ_ONLY`, an ID
//! with which the cluster executes no write.
//!
//! A write in a session may be sent several times. Every attempt carries the same request ID and
//! the current value of `acked_below`. If the session has expired, that attempt did nothing:
//! unless an earlier attempt may have succeeded, the write continues in a new session.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use crate::client::Inner;
use crate::error::ClientError;
use crate::link::{ConnectError, Link, PROBE_AFTER};
use crate::retry_decision::{NextStep, Outcome, RetryPolicy, decide};
use crate::sessions::RequestSlot;
use bytes::Bytes;
use outboard_net::{ClientConnection, RequestError};
use outboard_wire::client::{LocalRequest, Request, RequestBody, RequestId, Response, ResponseFrame};
use outboard_wire::limits::REQUEST_TIMEOUT_MS_MAX;
use tokio::time::{Instant, sleep_until, timeout_at};

/// Time without a response after which a node counts as unresponsive. It doubles each time that
/// this happens within one call, up to [`RESPONSE_TIMEOUT_MAX`].
const RESPONSE_TIMEOUT_MIN: Duration = Duration::from_millis(300);
const RESPONSE_TIMEOUT_MAX: Duration = Duration::from_secs(5);
/// Pause before the third attempt. It doubles before each further attempt, up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(4);
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// Time that one node gets to respond to a request that may be repeated. It doubles with each
/// attempt. The limit is needed because a node may have forwarded the request to a leader that has
/// failed, while it still responds to other requests.
const ATTEMPT_MIN: Duration = Duration::from_secs(2);
/// Time that a node gets in addition for each MiB of a request, which it has to receive and
/// replicate. A second copy of the request would only slow the first one down.
const TIME_PER_MIB: Duration = Duration::from_millis(125);
/// Idle time after which a node must first prove that it responds before it is sent a write that
/// must not be repeated.
const IDLE: Duration = Duration::from_secs(1);
/// A request contains its remaining time. The client waits this much longer for a response that
/// reports the state at the deadline.
const GRACE: Duration = Duration::from_millis(250);
/// A node's deadline can be this much earlier than the client's, because times are rounded and
/// clocks differ in speed.
const ROUNDING: Duration = Duration::from_millis(20);

impl Inner {
    /// Sends the request, with retries, until the deadline.
    ///
    /// The future is large. In a box, it is not copied into each future of the caller, and it is
    /// compiled once, with this crate.
    pub(crate) fn call<'a>(
        self: &'a Arc<Self>,
        body: RequestBody,
        policy: RetryPolicy,
        timeout: Duration,
    ) -> Pin<Box<dyn Future<Output = Result<Response, ClientError>> + Send + 'a>> {
        Box::pin(self.retry(body, policy, timeout))
    }

    async fn retry(
        self: &Arc<Self>,
        body: RequestBody,
        policy: RetryPolicy,
        timeout: Duration,
    ) -> Result<Response, ClientError> {
        let timeout = timeout.min(Duration::from_millis(REQUEST_TIMEOUT_MS_MAX.into()));
        let transfer = TIME_PER_MIB * u32::try_from(body.argument_bytes() >> 20).unwrap_or(u32::MAX);
        let mut state = CallState {
            request: Request { timeout_ms: 0, body },
            repeat: policy,
            timeout,
            deadline: Instant::now() + timeout,
            response_timeout: RESPONSE_TIMEOUT_MIN + transfer,
            attempt: ATTEMPT_MIN + transfer,
            attempts: 0,
            sent: false,
            may_probe: true,
            maybe_applied: false,
            name: None,
            last_error: None,
        };
        loop {
            if policy == RetryPolicy::Deduplicated {
                self.assign_request_id(&mut state).await?;
            }
            let (outcome, node) = self.attempt(&mut state).await?;
            match decide(outcome, state.repeat, timeout.as_millis() as u64) {
                NextStep::Done(response) => return Ok(response),
                NextStep::End(error) => return Err(error),
                NextStep::SessionExpired => {
                    self.on_session_expired(&mut state)?;
                    state.pause().await?;
                }
                NextStep::Retry { prefers_other_node, maybe_applied, reason } => {
                    if prefers_other_node {
                        self.lock().selector.on_not_done(node);
                    }
                    state.maybe_applied |= maybe_applied;
                    state.last_error = Some(reason);
                    state.pause().await?;
                }
            }
        }
    }

    async fn assign_request_id(self: &Arc<Self>, state: &mut CallState) -> Result<(), ClientError> {
        if state.name.is_none() {
            state.name = self.next_slot(state.deadline).await?;
        }
        // Without a session, the cluster executes only reads, which are safe to repeat.
        state.repeat = if state.name.is_some() { RetryPolicy::Deduplicated } else { RetryPolicy::Idempotent };
        state.request.body.set_id(Some(state.name.as_ref().map_or(RequestId::READ_ONLY, RequestSlot::id)));
        Ok(())
    }

    fn on_session_expired(&self, state: &mut CallState) -> Result<(), ClientError> {
        match state.name.take() {
            Some(slot) => self.sessions.remove(slot.id().session),
            None => self.sessions.on_allowed(),
        }
        if state.maybe_applied {
            let why = "the session expired after an attempt that may have succeeded";
            return Err(ClientError::Unknown(why.to_owned()));
        }
        state.last_error = Some("the session had expired".to_owned());
        Ok(())
    }

    /// Chooses a node, connects to it if necessary, and sends the request once.
    async fn attempt(self: &Arc<Self>, state: &mut CallState) -> Result<(Outcome, usize), ClientError> {
        let (pick, link, others) = self.pick();
        let connection = match link.connected() {
            Some(connection) => connection,
            None => match timeout_at(state.deadline, Box::pin(self.connection_to((pick, &link, others), None))).await {
                Ok(Ok(connection)) => connection,
                Ok(Err(error)) => return self.not_opened(state, error).map(|outcome| (outcome, pick.node)),
                Err(_) => return Err(state.time_is_up(&format!("no response from {}", link.address()))),
            },
        };
        if state.repeat == RetryPolicy::Never
            && (pick.is_avoided || link.last_response().elapsed() > IDLE)
            && !Box::pin(ping(&connection, &link)).await
        {
            self.lock().selector.on_unresponsive(pick.node, Instant::now());
            return Ok((Outcome::NotSent(format!("no response from {}", link.address())), pick.node));
        }
        let outcome = self.attempt_once(state, &connection, &link, pick.node).await;
        if matches!(outcome, Outcome::NotSent(_) | Outcome::Lost(_)) {
            self.lock().selector.on_lost(pick.node, Instant::now());
        } else if pick.is_avoided && matches!(outcome, Outcome::Answered(_)) {
            self.lock().selector.on_response(pick.node);
        }
        Ok((outcome, pick.node))
    }

    /// Handles a failed connection attempt: returns an error if the credentials are rejected
    /// permanently, and otherwise an outcome that leads to a retry.
    fn not_opened(&self, state: &CallState, error: ConnectError) -> Result<Outcome, ClientError> {
        match self.permanent_rejection(&error) {
            // An earlier attempt may have applied the request.
            Some(why) if state.maybe_applied => Err(ClientError::Unknown(why)),
            Some(why) => Err(ClientError::Auth(why)),
            None => Ok(Outcome::NotSent(error.into_text())),
        }
    }

    /// Sends the request on this connection and waits for the response.
    async fn attempt_once(
        self: &Arc<Self>,
        state: &mut CallState,
        connection: &ClientConnection,
        link: &Link,
        node: usize,
    ) -> Outcome {
        let sent_at = Instant::now();
        let deadline = state.next_deadline(sent_at);
        let answer = connection.request(state.frame(deadline - sent_at));
        tokio::pin!(answer);
        state.sent = true;
        let expires = deadline + GRACE;
        let mut wake = expires.min(sent_at + state.response_timeout);
        let may_leave = state.repeat != RetryPolicy::Never && !self.options.pinned;
        let answered = loop {
            if let Ok(answered) = timeout_at(wake.min(sent_at + PROBE_AFTER), answer.as_mut()).await {
                break answered;
            }
            let waited = tokio::select! {
                biased;
                waited = timeout_at(wake, answer.as_mut()) => waited,
                // Boxed, so that the many requests that never get here stay small.
                () = Box::pin(link.stopped(connection)), if may_leave && state.may_probe => {
                    state.may_probe = false;
                    self.lock().selector.on_unresponsive(node, Instant::now());
                    return Outcome::NoResponse;
                }
            };
            match waited {
                Ok(answered) => break answered,
                Err(_) => {
                    let now = Instant::now();
                    let receiving_until =
                        connection.long_response_at().map(|at| Instant::from_std(at) + state.response_timeout);
                    if let Some(until) = receiving_until.map(|until| until.min(state.deadline + GRACE))
                        && now < until
                    {
                        // It may be the response to this request, or hold that one up.
                        wake = until;
                        continue;
                    }
                    let silent_since = link.last_response().max(sent_at);
                    if now >= expires {
                        return if deadline < state.deadline { Outcome::NoResponse } else { Outcome::Expired };
                    }
                    if now < silent_since + state.response_timeout {
                        wake = expires.min(silent_since + state.response_timeout);
                        continue;
                    }
                    self.lock().selector.on_unresponsive(node, now);
                    state.response_timeout =
                        (state.response_timeout * 2).min(RESPONSE_TIMEOUT_MAX).max(state.response_timeout);
                    if may_leave && self.lock().selector.len() > 1 {
                        return Outcome::NoResponse;
                    }
                    wake = expires.min(now + state.response_timeout);
                }
            }
        };
        match answered {
            Ok(bytes) => {
                link.on_response();
                state.review(self.read_answer(&bytes), deadline)
            }
            Err(RequestError::NotSent(why)) => Outcome::NotSent(why),
            Err(RequestError::Lost(why)) => Outcome::Lost(why),
            Err(error @ RequestError::TooLarge { .. }) => Outcome::Unsendable(error.to_string()),
        }
    }

    fn read_answer(self: &Arc<Self>, bytes: &[u8]) -> Outcome {
        match ResponseFrame::decode(bytes) {
            Ok(ResponseFrame { leader, response }) => {
                if let Some(hint) = leader {
                    self.on_hint(&hint);
                }
                Outcome::Answered(response)
            }
            Err(error) => Outcome::Undecodable(error.to_string()),
        }
    }
}

/// State of one call across its attempts.
struct CallState {
    request: Request,
    repeat: RetryPolicy,
    timeout: Duration,
    deadline: Instant,
    response_timeout: Duration,
    attempt: Duration,
    attempts: u32,
    /// Whether any attempt got as far as sending the request.
    sent: bool,
    /// A closed port ends only one attempt, because a firewall may reject all probes.
    may_probe: bool,
    /// Whether any attempt may have applied the request.
    maybe_applied: bool,
    /// The request ID, for a write in a session.
    name: Option<RequestSlot>,
    /// Why the last attempt had to be repeated.
    last_error: Option<String>,
}

impl CallState {
    /// Returns the time until which one node may work on the request.
    fn next_deadline(&mut self, now: Instant) -> Instant {
        let deadline = match self.repeat {
            RetryPolicy::Idempotent | RetryPolicy::Deduplicated => self.deadline.min(now + self.attempt),
            RetryPolicy::Never => self.deadline,
        };
        self.attempt = (self.attempt * 2).min(self.timeout.max(ATTEMPT_MIN));
        deadline.max(now)
    }

    /// A node cancels a read at the deadline of the attempt, and reports a failure. If the caller
    /// has allowed more time, the next attempt gets all of it.
    fn review(&mut self, outcome: Outcome, deadline: Instant) -> Outcome {
        let was_cut_short = deadline < self.deadline && Instant::now() + ROUNDING >= deadline;
        if was_cut_short && let Outcome::Answered(Response::Failed(why)) = outcome {
            self.attempt = self.timeout;
            return Outcome::Answered(Response::NotDone(why));
        }
        outcome
    }

    /// Encodes the request with this time left for the response.
    fn frame(&mut self, left: Duration) -> Bytes {
        self.request.timeout_ms = u32::try_from(left.as_millis().max(1)).expect("a call's time is bounded");
        Bytes::from(self.request.encode())
    }

    /// Waits before the next attempt. The second attempt starts at once, since the usual cause is a
    /// change of leader; the pauses before later ones grow.
    async fn pause(&mut self) -> Result<(), ClientError> {
        self.attempts += 1;
        if self.attempts > 1 {
            let pause = PAUSE_MIN.saturating_mul(1 << (self.attempts - 2).min(10)).min(PAUSE_MAX);
            sleep_until((Instant::now() + jitter(pause)).min(self.deadline)).await;
        }
        if Instant::now() < self.deadline { Ok(()) } else { Err(self.time_is_up("")) }
    }

    /// Returns the error for a call that has reached its deadline between two attempts. Only a
    /// write in a session can have an unknown outcome here: one without a session has already ended
    /// with its own error.
    fn time_is_up(&self, otherwise: &str) -> ClientError {
        let why = self.last_error.as_deref().unwrap_or(otherwise);
        let ms = self.timeout.as_millis() as u64;
        if self.maybe_applied {
            return ClientError::Unknown(format!("{why} (gave up after {ms} ms)"));
        }
        match (self.repeat, self.sent) {
            (RetryPolicy::Idempotent, true) if why.is_empty() => ClientError::Timeout(ms),
            (RetryPolicy::Idempotent | RetryPolicy::Deduplicated | RetryPolicy::Never, _) => {
                ClientError::Unavailable(format!("{why} (gave up after {ms} ms)"))
            }
        }
    }
}

/// Checks whether the node responds promptly to a cheap request.
pub(crate) async fn ping(connection: &ClientConnection, link: &Link) -> bool {
    let question = Request {
        timeout_ms: RESPONSE_TIMEOUT_MIN.as_millis() as u32,
        body: RequestBody::Local(LocalRequest::NodeStatus),
    };
    let answer = connection.request(Bytes::from(question.encode()));
    let is_there = matches!(timeout_at(Instant::now() + RESPONSE_TIMEOUT_MIN, answer).await, Ok(Ok(_)));
    if is_there {
        link.on_response();
    }
    is_there
}

/// Returns a random duration between half of `pause` and all of it, so that many callers do not
/// retry at the same time.
fn jitter(pause: Duration) -> Duration {
    use std::hash::{BuildHasher, RandomState};
    let chance = (RandomState::new().hash_one(0) % 512) as u32;
    pause / 2 + pause / 1024 * chance
}
