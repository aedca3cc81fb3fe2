//! Commands that may let their client wait. Each has a task, which follows the steps of
//! [`outboard_wire::waiting`] and sleeps between them. Its connection sees one request with one
//! response.
//!
//! Invariants:
//!
//! - Nothing is sent again for a client that has left.
//! - An attempt that may have written is sent again with the same id until it is decided. Neither
//!   the client's timeout nor CLIENT UNBLOCK ends it, because it may have taken an element.

use crate::completions::{Completion, Ticket};
use crate::listener_state::ListenerState;
use crate::lock::Lock;
use crate::request_ids::{HeldId, RequestIds};
use bytes::Bytes;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response, UpdateRequest};
use outboard_wire::context::words;
use outboard_wire::gateway::{ReplyTo, Submission};
use outboard_wire::limits::REQUEST_TIMEOUT_MS_MAX;
use outboard_wire::waiting::{Blocked, Waiter};
use std::cell::RefCell;
use std::collections::HashMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

/// The first pause before a request is sent again. Each further one is twice as long.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// The longest pause before a request is sent again.
const PAUSE_MAX: Duration = Duration::from_millis(320);
/// Time within which a command is still sent once if its client has closed its side. As in Redis,
/// such a client gets an element that is already there.
const FIRST_SEND_WITHIN: Duration = Duration::from_secs(1);

const UNBLOCKED: &str = "UNBLOCKED client unblocked via CLIENT UNBLOCK";

/// Why a client stops waiting before its timeout.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Stop {
    /// It has closed the connection.
    Left,
    /// CLIENT UNBLOCK, with the reply of a timeout.
    Timeout,
    /// CLIENT UNBLOCK, with an error.
    Error,
}

/// Tells the task of a command to stop, from any thread.
#[derive(Debug, Default)]
pub(crate) struct StopSignal {
    stop: Lock<Option<Stop>>,
    changed: Notify,
}

impl StopSignal {
    pub(crate) fn send(&self, stop: Stop) {
        let mut current = self.stop.lock();
        if *current != Some(Stop::Left) {
            *current = Some(stop);
            drop(current);
            self.changed.notify_one();
        }
    }

    fn get(&self) -> Option<Stop> {
        *self.stop.lock()
    }

    pub(crate) fn has_left(&self) -> bool {
        self.get() == Some(Stop::Left)
    }

    async fn until(&self, is_reason: impl Fn(Stop) -> bool) {
        while !self.get().is_some_and(&is_reason) {
            self.changed.notified().await;
        }
    }
}

/// A command that may let its client wait.
pub(crate) struct BlockingCommand {
    pub(crate) ticket: Ticket,
    /// The command, with its context word.
    pub(crate) arguments: Vec<Bytes>,
    pub(crate) writes: bool,
    /// The consistency of the first attempt.
    pub(crate) consistency: Consistency,
    pub(crate) client: Weak<()>,
    pub(crate) signal: Arc<StopSignal>,
}

/// The blocking commands of one thread that have no task yet.
#[derive(Default)]
pub(crate) struct Blocking {
    new: RefCell<Vec<BlockingCommand>>,
    has_new: Notify,
}

/// The waiting clients of all threads.
pub(crate) struct BlockedClients {
    /// The clients that have asked for their turn, by the IDs of their connections.
    by_id: Lock<HashMap<u64, BlockedClient>>,
    ids: RequestIds,
    /// The number of the next waiter.
    next_number: AtomicU64,
}

struct BlockedClient {
    signal: Arc<StopSignal>,
    /// The hashes of the keys at which it waits.
    keys: Vec<u64>,
    /// Whether it reads in a consumer group, so that its waiting ends if a key is removed.
    needs_keys: bool,
}

impl Blocking {
    /// Runs a command. Its response is sent to the completion queue.
    pub(crate) fn start(&self, command: BlockingCommand) {
        self.new.borrow_mut().push(command);
        self.has_new.notify_one();
    }
}

impl BlockedClients {
    /// Waiters are numbered from the log's time on, because a restarted node must not reuse numbers
    /// that the leader still knows.
    pub(crate) fn new(time_us: u64) -> BlockedClients {
        BlockedClients { by_id: Lock::default(), ids: RequestIds::default(), next_number: AtomicU64::new(time_us + 1) }
    }

    /// Records that the client of this connection no longer waits.
    pub(crate) fn end(&self, connection: u64) {
        self.by_id.lock().remove(&connection);
    }

    pub(crate) fn blocked_count(&self) -> usize {
        self.by_id.lock().len()
    }

    /// Returns at how many keys clients wait, and how many of these a client needs to exist.
    pub(crate) fn key_counts(&self) -> (usize, usize) {
        let mut keys: HashMap<u64, bool> = HashMap::new();
        for client in self.by_id.lock().values() {
            client.keys.iter().for_each(|key| *keys.entry(*key).or_default() |= client.needs_keys);
        }
        (keys.len(), keys.values().filter(|is_needed| **is_needed).count())
    }

    pub(crate) fn is_blocked(&self, connection: u64) -> bool {
        self.by_id.lock().contains_key(&connection)
    }

    /// Ends the waiting of a client. Returns false if it does not wait.
    pub(crate) fn unblock(&self, connection: u64, stop: Stop) -> bool {
        let client = self.by_id.lock().remove(&connection);
        client.map(|client| client.signal.send(stop)).is_some()
    }
}

/// Starts a task for each blocking command.
pub(crate) async fn run_blocking(listener: Rc<ListenerState>) -> Infallible {
    let mut tasks = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            Some(ended) = tasks.join_next() => {
                if let Err(error) = ended {
                    std::panic::resume_unwind(tokio::task::JoinError::into_panic(error));
                }
            }
            () = listener.blocking.has_new.notified() => {
                for command in listener.blocking.new.take() {
                    let number = listener.shared.blocked.next_number.fetch_add(1, Ordering::Relaxed);
                    tasks.spawn_local(Task { listener: listener.clone(), command }.run(number));
                }
            }
        }
    }
}

/// How an attempt has ended.
enum Outcome {
    /// The connection has the engine's reply.
    Delivered,
    Blocked(Blocked),
    /// With this final error.
    Failed(Response),
    /// The client has left, or its time was over before the attempt was executed. The response is
    /// the last one.
    GivenUp(Response),
}

struct Task {
    listener: Rc<ListenerState>,
    command: BlockingCommand,
}

impl Task {
    async fn run(self, number: u64) {
        let began = Instant::now();
        // Only the engine can tell the client's timeout, so that of any request applies until then.
        let deadline = began + Duration::from_millis(self.listener.options.timeout_ms.into());
        let (keys, mut waiter) = match self.attempt(None, Some(deadline)).await {
            Outcome::Delivered => return,
            Outcome::Failed(response) => return self.answer(response),
            Outcome::GivenUp(response) => return self.give_up(response),
            Outcome::Blocked(blocked) => {
                (blocked.queues.keys.clone(), Waiter::new(&self.command.arguments, blocked, number))
            }
        };
        let deadline = waiter.timeout_ms().and_then(|timeout_ms| began.checked_add(Duration::from_millis(timeout_ms)));
        if !self.has_left() {
            let needs_keys = words(&self.command.arguments)[0].eq_ignore_ascii_case(b"XREADGROUP");
            let client = BlockedClient { signal: self.command.signal.clone(), keys, needs_keys };
            self.listener.shared.blocked.by_id.lock().insert(self.command.ticket.connection, client);
        }
        loop {
            tokio::select! {
                biased;
                () = self.until_over(deadline) => break self.give_up(Response::Reply(waiter.reply().clone())),
                () = self.until_turn(&waiter) => {}
            }
            match self.attempt(Some(&waiter), deadline).await {
                Outcome::Delivered => break,
                Outcome::Failed(response) => break self.answer(response),
                Outcome::GivenUp(_) => break self.give_up(Response::Reply(waiter.reply().clone())),
                Outcome::Blocked(blocked) => waiter.on_blocked(blocked),
            }
        }
        // If this request is lost, the leader passes the turn on when the client does not take it.
        self.submit(waiter.leave(), self.listener.options.timeout_ms, Weak::new(), drop);
    }

    async fn until_turn(&self, waiter: &Waiter) {
        let mut pause = PAUSE_MIN;
        loop {
            let response = self.ask(waiter.turn(), REQUEST_TIMEOUT_MS_MAX, self.command.client.clone()).await;
            let Response::Turn(is_turn) = response else {
                rest(&mut pause).await;
                continue;
            };
            if is_turn {
                return;
            }
            pause = PAUSE_MIN;
        }
    }

    /// Makes the first attempt, or the next one of a waiter.
    async fn attempt(&self, waiter: Option<&Waiter>, deadline: Option<Instant>) -> Outcome {
        let mut id: Option<HeldId<'_>> = None;
        let mut is_first_send = waiter.is_none();
        let mut may_have_written = false;
        let mut pause = PAUSE_MIN;
        let mut last = Response::NotDone("the cluster did not respond in time; nothing was changed".into());
        loop {
            let mut refusal = None;
            if self.command.writes && id.is_none() {
                let over = async {
                    if is_first_send {
                        sleep(FIRST_SEND_WITHIN).await;
                    }
                    self.until_over(deadline).await;
                };
                tokio::select! {
                    biased;
                    () = over => return Outcome::GivenUp(last),
                    taken = self.listener.shared.blocked.ids.take(async || self.open_session().await) => match taken {
                        Ok(taken) => id = Some(taken),
                        Err(response) => refusal = Some(response),
                    },
                }
            }
            if !std::mem::take(&mut is_first_send) && self.has_left() {
                return Outcome::GivenUp(last);
            }
            let response = match refusal {
                Some(response) => Some(response),
                None => self.send(waiter, id.as_ref()).await,
            };
            match response {
                None => return Outcome::Delivered,
                Some(Response::Blocked(blocked)) => return Outcome::Blocked(*blocked),
                Some(response @ (Response::NotDone(_) | Response::Overloaded)) => last = response,
                Some(response @ Response::Unknown(_)) => {
                    may_have_written = self.command.writes;
                    last = response;
                }
                Some(Response::SessionExpired) => {
                    id.take().into_iter().for_each(HeldId::expire);
                    if may_have_written {
                        return Outcome::Failed(Response::Unknown("the session of this node has expired".into()));
                    }
                }
                Some(Response::ReplyEvicted) => {
                    return Outcome::Failed(Response::Unknown("the cluster no longer has the reply".into()));
                }
                Some(response) => return Outcome::Failed(response),
            }
            tokio::select! {
                biased;
                () = self.command.signal.until(|stop| stop == Stop::Left), if may_have_written => {
                    return Outcome::GivenUp(last);
                }
                () = self.until_over(deadline), if !may_have_written => return Outcome::GivenUp(last),
                () = rest(&mut pause) => {}
            }
        }
    }

    /// Sends the command once. Returns `None` if the response is a reply. That goes straight to the
    /// connection, so that a listener that is stopping still writes it.
    async fn send(&self, waiter: Option<&Waiter>, id: Option<&HeldId<'_>>) -> Option<Response> {
        let (arguments, consistency) = match waiter {
            None => (self.command.arguments.clone(), self.command.consistency),
            // A stale read could miss what has woken the client.
            Some(waiter) => (waiter.retry(), Consistency::Linearizable),
        };
        let body = RequestBody::Command(CommandRequest { arguments, consistency, id: id.map(|held| held.id) });
        let (sender, response) = oneshot::channel();
        let (queue, ticket) = (self.listener.completions.clone(), self.command.ticket);
        self.submit(body, self.listener.options.timeout_ms, self.command.client.clone(), move |response| {
            let other = if matches!(response, Response::Reply(_)) {
                queue.answer_once(ticket, response);
                None
            } else {
                Some(response)
            };
            drop(sender.send(other));
        });
        response.await.unwrap_or_else(|_| Some(no_response()))
    }

    async fn open_session(&self) -> Response {
        let body = RequestBody::Update(UpdateRequest::SessionOpen);
        let response = self.ask(body, self.listener.options.timeout_ms, Weak::new()).await;
        // The client's command was not sent, whatever has become of the session.
        if let Response::Unknown(text) = response { Response::NotDone(text) } else { response }
    }

    async fn ask(&self, body: RequestBody, timeout_ms: u32, client: Weak<()>) -> Response {
        let (sender, response) = oneshot::channel();
        self.submit(body, timeout_ms, client, |response| drop(sender.send(response)));
        response.await.unwrap_or_else(|_| no_response())
    }

    fn submit(
        &self,
        body: RequestBody,
        timeout_ms: u32,
        client: Weak<()>,
        reply: impl FnOnce(Response) + Send + 'static,
    ) {
        let request = Submission { body, timeout_ms, client, reply: ReplyTo::callback(Box::new(reply)) };
        self.listener.submit(|requests| requests.push(request));
    }

    /// Returns when the client no longer wants to wait.
    async fn until_over(&self, deadline: Option<Instant>) {
        let timeout = async {
            match deadline {
                Some(deadline) if deadline <= Instant::now() => {}
                Some(deadline) => sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = self.command.signal.until(|_| true) => {}
            () = timeout => {}
        }
    }

    /// Looks at the socket too, because the connection may not have read up to its end.
    fn has_left(&self) -> bool {
        if let Some(connection) = self.listener.connection(self.command.ticket.connection) {
            connection.lock().check_waiting_client();
        }
        self.command.signal.has_left()
    }

    /// Ends the command without a result: with `at_timeout`, unless it was stopped otherwise.
    fn give_up(&self, at_timeout: Response) {
        match self.command.signal.get() {
            Some(Stop::Left) => self.listener.completions.push(self.command.ticket, Completion::Abandoned),
            Some(Stop::Error) => self.answer(Response::Rejected(UNBLOCKED.into())),
            Some(Stop::Timeout) | None => self.answer(at_timeout),
        }
    }

    fn answer(&self, response: Response) {
        self.listener.completions.push(self.command.ticket, Completion::Answer(response));
    }
}

fn no_response() -> Response {
    Response::Unknown("the node did not respond".into())
}

/// Sleeps for `pause`, and makes the next one longer.
async fn rest(pause: &mut Duration) {
    sleep(*pause).await;
    *pause = (*pause * 2).min(PAUSE_MAX);
}
