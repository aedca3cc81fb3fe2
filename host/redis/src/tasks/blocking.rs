//! Commands that may let their client wait. Each has a task, which follows the steps of
//! [`outboard_wire::waiting`] and [`outboard_wire::commit`], and sleeps between them. Its connection
//! sees one request with one response.
//!
//! Invariants:
//!
//! - Nothing is sent again for a client that has left.
//! - An attempt that may have written is sent again with the same id until it is decided. Neither
//!   the client's timeout nor CLIENT UNBLOCK ends it, because it may have taken an element.

use crate::features::blocking::{BlockedClient, BlockingCommand, Stop};
use crate::features::pause::Paused;
use crate::features::request_ids::HeldId;
use crate::replies::inbox::Completion;
use crate::worker::Worker;
use bytes::Bytes;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response, UpdateRequest};
use outboard_wire::commit::{ALWAYS_OUTDATED, COMMITS_MAX, Commit, Decision, lacks_room};
use outboard_wire::gateway::{Connected, ReplyTo, Submission};
use outboard_wire::limits::REQUEST_TIMEOUT_MS_MAX;
use outboard_wire::returns::Receipt;
use outboard_wire::waiting::{Blocked, Waiter};
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Weak;
use std::time::Duration;
use tokio::sync::oneshot;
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

/// Starts a task for each blocking command.
pub(crate) async fn run_blocking(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    let mut tasks = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            Some(ended) = tasks.join_next() => {
                if let Err(error) = ended {
                    std::panic::resume_unwind(tokio::task::JoinError::into_panic(error));
                }
            }
            commands = listener.jobs.blocking.take() => {
                for command in commands {
                    let number = listener.shared.blocked.next_number();
                    tasks.spawn_local(Task { worker: worker.clone(), command }.run(number));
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
    /// With this final response, which the connection does not have yet.
    Ended(Response),
    /// The client has left, or its time was over before the attempt was executed. The response is
    /// the last one.
    GivenUp(Response),
}

/// A command that a task sends until it is decided.
enum Attempt<'a> {
    First,
    /// The one at a waiter's turn.
    Next(&'a Waiter),
    /// The write that a read has asked for.
    Write(&'a Commit),
    /// The read that this write has found outdated.
    ReadAgain(&'a Commit),
    /// The read, if a full disk has no room for its write.
    ReadWithoutCommit(&'a Commit),
}

struct Task {
    worker: Rc<Worker>,
    command: BlockingCommand,
}

impl Task {
    async fn run(self, number: u64) {
        let began = Instant::now();
        // Only the engine can tell the client's timeout, so that of any request applies until then.
        let (keys, mut waiter) = match self.attempt_and_commit(Attempt::First, self.request_deadline()).await {
            Outcome::Delivered => return,
            Outcome::Ended(response) => return self.answer(response),
            Outcome::GivenUp(response) => return self.give_up(response),
            Outcome::Blocked(blocked) => {
                (blocked.queues.keys.clone(), Waiter::new(&self.command.invocation.clone().encode(), blocked, number))
            }
        };
        let deadline = waiter.timeout_ms().and_then(|timeout_ms| began.checked_add(Duration::from_millis(timeout_ms)));
        if !self.has_left() {
            let needs_keys = self.command.invocation.words[0].eq_ignore_ascii_case(b"XREADGROUP");
            let client =
                BlockedClient { signal: self.command.signal.clone(), user: self.command.user, keys, needs_keys };
            self.worker.listener.shared.blocked.add(self.command.ticket.connection, client);
        }
        loop {
            tokio::select! {
                biased;
                () = self.until_over(deadline) => break self.give_up(Response::Reply(waiter.reply().clone())),
                () = self.until_next_attempt(&waiter) => {}
            }
            match self.attempt_and_commit(Attempt::Next(&waiter), deadline).await {
                Outcome::Delivered => break,
                Outcome::Ended(response) => break self.answer(response),
                Outcome::GivenUp(_) => break self.give_up(Response::Reply(waiter.reply().clone())),
                Outcome::Blocked(blocked) => waiter.on_blocked(blocked),
            }
        }
        // If this request is lost, the leader passes the turn on when the client does not take it.
        self.submit(waiter.leave(), self.worker.listener.options.timeout_ms, Weak::new(), |_, _| {});
    }

    /// Returns when the client may make its next attempt.
    async fn until_next_attempt(&self, waiter: &Waiter) {
        match waiter.retry_after() {
            // Either outcome leads to an attempt.
            Some(after) => _ = tokio::time::timeout(after, self.until_turn(waiter)).await,
            None => self.until_turn(waiter).await,
        }
        let kind = if self.command.writes { Paused::Writes } else { Paused::All };
        self.worker.listener.shared.pause.until_free(kind).await;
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

    fn request_deadline(&self) -> Option<Instant> {
        Some(Instant::now() + Duration::from_millis(self.worker.listener.options.timeout_ms.into()))
    }

    /// Makes an attempt, and runs the write that it asks for. The outcome never asks for a commit.
    async fn attempt_and_commit(&self, attempt: Attempt<'_>, deadline: Option<Instant>) -> Outcome {
        let mut outcome = self.attempt(&attempt, deadline).await;
        let is_read = !self.command.writes;
        let mut has_lacked_room = false;
        for _ in 0..COMMITS_MAX {
            let Outcome::Blocked(blocked) = &outcome else { return outcome };
            let Some(commit) = is_read.then(|| Commit::of(&self.arguments(&attempt), blocked)).flatten() else {
                return outcome;
            };
            self.worker.listener.shared.pause.until_free(Paused::Writes).await;
            // The read may have used up the time of the request.
            match self.attempt(&Attempt::Write(&commit), self.request_deadline()).await {
                Outcome::Ended(Response::Reply(reply)) => {
                    if let Decision::Reply(reply) = commit.decide(reply) {
                        return Outcome::Ended(Response::Reply(reply));
                    }
                }
                Outcome::Ended(Response::Rejected(error)) if lacks_room(&error) => {
                    if std::mem::replace(&mut has_lacked_room, true) {
                        let whole = self.attempt(&Attempt::ReadWithoutCommit(&commit), self.request_deadline()).await;
                        let is_delivered = matches!(whole, Outcome::Delivered);
                        return if is_delivered { whole } else { Outcome::Ended(Response::Rejected(error)) };
                    }
                }
                other @ (Outcome::Delivered | Outcome::Blocked(_) | Outcome::Ended(_) | Outcome::GivenUp(_)) => {
                    return other;
                }
            }
            outcome = self.attempt(&Attempt::ReadAgain(&commit), self.request_deadline()).await;
        }
        match outcome {
            Outcome::Blocked(_) => Outcome::Ended(Response::Rejected(ALWAYS_OUTDATED.into())),
            Outcome::Delivered | Outcome::Ended(_) | Outcome::GivenUp(_) => outcome,
        }
    }

    /// Sends a command until it is decided.
    async fn attempt(&self, attempt: &Attempt<'_>, deadline: Option<Instant>) -> Outcome {
        let writes = self.command.writes || matches!(attempt, Attempt::Write(_));
        let ids = &self.worker.listener.shared.blocked.ids;
        let mut id: Option<HeldId<'_>> = None;
        let mut is_first_send = !matches!(attempt, Attempt::Next(_));
        let mut may_have_written = false;
        let mut pause = PAUSE_MIN;
        let mut last = Response::NotDone("the cluster did not respond in time; nothing was changed".into());
        loop {
            let mut refusal = None;
            if writes && id.is_none() {
                let over = async {
                    if is_first_send {
                        sleep(FIRST_SEND_WITHIN).await;
                    }
                    self.until_over(deadline).await;
                };
                tokio::select! {
                    biased;
                    () = over => return Outcome::GivenUp(last),
                    taken = ids.take(async || self.open_session().await) => match taken {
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
                None => self.send(attempt, id.as_ref()).await,
            };
            match response {
                None => return Outcome::Delivered,
                Some(Response::Blocked(blocked)) => return Outcome::Blocked(*blocked),
                Some(response @ (Response::NotDone(_) | Response::Overloaded)) => last = response,
                Some(response @ Response::Unknown(_)) => {
                    may_have_written = writes;
                    last = response;
                }
                Some(Response::SessionExpired) => {
                    id.take().into_iter().for_each(HeldId::expire);
                    if may_have_written {
                        return Outcome::Ended(Response::SessionExpired);
                    }
                }
                Some(response) => return Outcome::Ended(response),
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

    /// Returns the command of an attempt, with its context word.
    fn arguments(&self, attempt: &Attempt<'_>) -> Vec<Bytes> {
        match attempt {
            Attempt::First => self.command.invocation.clone().encode(),
            Attempt::Next(waiter) => waiter.retry(),
            Attempt::Write(commit) => commit.write(),
            Attempt::ReadAgain(commit) => commit.read_again(),
            Attempt::ReadWithoutCommit(commit) => commit.read_without_commit(),
        }
    }

    /// Sends the command once. Returns `None` if the response is the client's reply. That goes straight
    /// to the connection, so that a listener that is stopping still writes it.
    async fn send(&self, attempt: &Attempt<'_>, id: Option<&HeldId<'_>>) -> Option<Response> {
        let arguments = self.arguments(attempt);
        let consistency = match attempt {
            Attempt::First => self.command.consistency,
            // A stale read could miss what has woken the client, or has outdated its read.
            Attempt::Next(_) | Attempt::Write(_) | Attempt::ReadAgain(_) | Attempt::ReadWithoutCommit(_) => {
                Consistency::Linearizable
            }
        };
        let is_for_client = !matches!(attempt, Attempt::Write(_));
        let body = RequestBody::Command(CommandRequest { arguments, consistency, id: id.map(|held| held.id) });
        let (sender, response) = oneshot::channel();
        let (queue, ticket) = (self.worker.listener.inbox.clone(), self.command.ticket);
        self.submit(
            body,
            self.worker.listener.options.timeout_ms,
            self.command.client.clone(),
            move |response, receipt| {
                let other = if is_for_client && matches!(response, Response::Reply(_)) {
                    queue.answer_once(ticket, response, receipt);
                    None
                } else {
                    receipt.into_iter().for_each(Receipt::confirm);
                    Some(response)
                };
                // An error means that the task has ended.
                drop(sender.send(other));
            },
        );
        response.await.unwrap_or_else(|_| Some(no_response()))
    }

    async fn open_session(&self) -> Response {
        let body = RequestBody::Update(UpdateRequest::SessionOpen);
        let response = self.ask(body, self.worker.listener.options.timeout_ms, Weak::new()).await;
        // The client's command was not sent, whatever has become of the session.
        if let Response::Unknown(text) = response { Response::NotDone(text) } else { response }
    }

    async fn ask(&self, body: RequestBody, timeout_ms: u32, client: Weak<Connected>) -> Response {
        let (sender, response) = oneshot::channel();
        // An error means that the task has ended.
        self.submit(body, timeout_ms, client, |response, _| drop(sender.send(response)));
        response.await.unwrap_or_else(|_| no_response())
    }

    fn submit(
        &self,
        body: RequestBody,
        timeout_ms: u32,
        client: Weak<Connected>,
        reply: impl FnOnce(Response, Option<Receipt>) + Send + 'static,
    ) {
        let actor = body.needs_actor().then(|| self.command.actor.clone());
        let request = Submission { actor, body, timeout_ms, client, reply: ReplyTo::courier(Box::new(reply)) };
        self.worker.listener.requests.submit(|requests| requests.push(request));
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
        if let Some(connection) = self.worker.connection(self.command.ticket.connection) {
            connection.lock().check_waiting_client();
        }
        self.command.signal.has_left()
    }

    /// Ends the command without a result: with `at_timeout`, unless it was stopped otherwise.
    fn give_up(&self, at_timeout: Response) {
        match self.command.signal.get() {
            Some(Stop::Left | Stop::Dismissed) => {
                self.worker.listener.inbox.push(self.command.ticket, Completion::Abandoned)
            }
            Some(Stop::Error) => self.answer(Response::Rejected(UNBLOCKED.into())),
            Some(Stop::Timeout) | None => self.answer(at_timeout),
        }
    }

    fn answer(&self, response: Response) {
        self.worker.listener.inbox.push(self.command.ticket, Completion::Answer(response));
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
