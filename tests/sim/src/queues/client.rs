//! Producers and waiting clients. They follow the steps of [`outboard_wire::waiting`]. A native client
//! repeats an attempt that may have written with its request id until it is decided, and the command's
//! timeout does not end it. The client of a listener has no ids: it connects again and makes a new attempt.

use super::listener::Connection;
use super::repeats::Delivery;
use super::word::{Element, Word};
use super::{QUEUES, QueueStep, text_of};
use crate::checks::{Checked, violation};
use crate::clients::{Purpose, Session, Ticket};
use crate::mutation::Mutation;
use crate::plan::{MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use bytes::Bytes;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, RequestId, Response, UpdateRequest};
use outboard_wire::context::Context;
use outboard_wire::waiting::{Blocked, Waiter};

/// The longest pause before a request is sent again, in microseconds.
const RETRY_US_MAX: u64 = 300 * MILLI;
/// The shortest and the longest timeout of a command, in milliseconds.
const TIMEOUT_MS: (u64, u64) = (20, 3_000);
/// The timeout of requests after the cluster has recovered, in milliseconds.
const ENDING_TIMEOUT_MS: u32 = 800;

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Role {
    Producer,
    Consumer,
    /// Waits for an element, but does not take it.
    Reader,
}

pub(super) struct QueueClient {
    role: Role,
    is_native: bool,
    /// The connection to a listener, if the client is not native.
    connection: Option<Connection>,
    /// Number of commands that have ended.
    pub(super) round: u64,
    /// Number of requests for a turn that have ended without one while the log has rested.
    pub(super) renewals: u32,
    /// The node that the client uses until a request fails there.
    node: Option<usize>,
    session: Option<Session>,
    /// The last request.
    ticket: Ticket,
    job: Option<Job>,
}

/// A command that has not ended.
struct Job {
    /// The command, with its context word.
    command: Vec<Bytes>,
    queues: Vec<usize>,
    /// What a producer pushes.
    element: Option<Element>,
    /// Set once the command was blocked.
    waiter: Option<Waiter>,
    /// `None` while the client waits for its turn.
    attempt: Option<Attempt>,
    is_timed_out: bool,
}

#[derive(Default)]
struct Attempt {
    id: Option<RequestId>,
    /// Time at which it was first sent, in microseconds.
    sent_us: Option<u64>,
    /// An earlier request with this id may have been applied.
    maybe_done: bool,
    /// A node has received a snapshot meanwhile, so it may never apply the request.
    maybe_skipped: bool,
}

impl Attempt {
    fn may_lose_long_reply(&self) -> bool {
        self.maybe_done || self.maybe_skipped
    }
}

impl QueueClient {
    pub(super) fn on_snapshot(&mut self) {
        if let Some(attempt) = self.job.as_mut().and_then(|job| job.attempt.as_mut()) {
            attempt.maybe_skipped = true;
        }
    }

    pub(super) fn new(role: Role, is_native: bool) -> QueueClient {
        QueueClient {
            role,
            is_native,
            connection: None,
            round: 0,
            renewals: 0,
            node: None,
            session: None,
            ticket: 0,
            job: None,
        }
    }

    /// Returns whether the listener of this node has yet to answer an attempt of the client.
    pub(super) fn awaits_listener(&self, node: usize) -> bool {
        !self.is_native && self.node == Some(node) && self.is_attempting()
    }

    /// Returns whether an attempt is not decided yet.
    pub(super) fn is_attempting(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.attempt.is_some())
    }

    /// Returns the queues at which the client waits for its turn.
    pub(super) fn blocked_at(&self) -> &[usize] {
        self.job.as_ref().filter(|job| job.attempt.is_none()).map_or(&[], |job| &job.queues)
    }

    fn job(&mut self) -> &mut Job {
        self.job.as_mut().expect("the round of a client ends with its command")
    }

    /// Returns the next request of the current command.
    fn next_request(&mut self, now_us: u64) -> Option<RequestBody> {
        let job = self.job.as_mut()?;
        let Some(attempt) = &mut job.attempt else { return job.waiter.as_ref().map(Waiter::turn) };
        if self.is_native && self.role != Role::Reader && attempt.id.is_none() {
            let Some(session) = &mut self.session else { return Some(RequestBody::Update(UpdateRequest::SessionOpen)) };
            attempt.id = Some(session.next_id());
        }
        attempt.sent_us.get_or_insert(now_us);
        let arguments = job.waiter.as_ref().map_or_else(|| job.command.clone(), Waiter::retry);
        let consistency = if self.round.is_multiple_of(2) { Consistency::Linearizable } else { Consistency::Follower };
        Some(RequestBody::Command(CommandRequest { arguments, consistency, id: attempt.id }))
    }
}

impl Simulation<'_> {
    /// Sends the next request of a client's command, or begins another command.
    pub(super) fn send_queue_request(&mut self, client: usize) {
        if self.queues.clients[client].job.is_none() && self.are_queues_open() {
            self.queues.begun += 1;
            let first = self.queues.random.below(QUEUES.len() as u64) as usize;
            match self.queues.clients[client].role {
                Role::Producer => self.begin_push(client, first),
                Role::Consumer => self.begin_wait(client, "DEQUEUE", first),
                Role::Reader => self.begin_wait(client, "PEEK", first),
            }
        }
        if let Some(body) = self.queues.clients[client].next_request(self.now) {
            self.send_as(client, body);
        }
    }

    pub(super) fn begin_push(&mut self, client: usize, queue: usize) {
        let element = self.queues.ledger.new_element(queue);
        let flaw = match self.plan.mutation {
            Some(Mutation::WakesDropped) => "silent",
            Some(Mutation::ElementsOvertake) => "front",
            Some(_) | None => "none",
        };
        let is_large = self.queues.large_percent > 0 && self.queues.random.percent(self.queues.large_percent);
        let text = format!("{}{element}", if is_large { "00" } else { "" });
        let command = ["ENQUEUE", QUEUES[queue], &text, flaw].map(word).to_vec();
        self.queues.clients[client].job = Some(Job::new(command, vec![queue], Some(element)));
    }

    fn begin_wait(&mut self, client: usize, name: &str, first: usize) {
        let random = &mut self.queues.random;
        let count = random.between(1, QUEUES.len() as u64) as usize;
        let queues: Vec<usize> = (first..first + count).map(|queue| queue % QUEUES.len()).collect();
        let timeout_ms = if random.percent(50) { 0 } else { random.scale(TIMEOUT_MS.0, TIMEOUT_MS.1) };
        let death_us = random.percent(self.queues.deaths_percent).then(|| random.scale(MILLI, 2 * SECOND));
        let mut command = vec![word(name), word(&timeout_ms.to_string())];
        if self.queues.clients[client].role == Role::Consumer {
            command.push(word(if self.plan.mutation == Some(Mutation::ReturnsOmitted) { "final" } else { "none" }));
        }
        command.extend(queues.iter().map(|queue| word(QUEUES[*queue])));
        let command = Context { may_wait: true, ..Context::default() }.attach(command);
        self.queues.clients[client].job = Some(Job::new(command, queues, None));
        if let Some(after) = death_us {
            let round = self.queues.clients[client].round;
            self.plan_in(after, Step::Queue(QueueStep::Death { client, round }));
        }
    }

    fn send_as(&mut self, client: usize, body: RequestBody) {
        let node = self.queues.clients[client].node.unwrap_or_else(|| self.node_for_queues());
        let state = &mut self.queues.clients[client];
        state.node = Some(node);
        let purpose = Purpose::Queue { client, round: state.round };
        let is_take = state.role == Role::Consumer && matches!(body, RequestBody::Command(_));
        let mut request = self.request(body);
        if self.queues.ending.is_some() {
            request.timeout_ms = ENDING_TIMEOUT_MS;
        }
        self.send_request(node, request, purpose);

        let ticket = self.timestamps;
        let state = &mut self.queues.clients[client];
        state.ticket = ticket;
        if !state.is_native {
            let epoch = self.nodes[node].epoch;
            state.connection.take_if(|connection| !connection.leads_to(node, epoch));
            let connection = state.connection.get_or_insert_with(|| self.queues.listeners.connect(node, epoch));
            self.tickets.entry(ticket).and_modify(|pending| pending.connection = Some(connection.client.clone()));
        } else if is_take {
            self.queues.native_attempts.insert(ticket, (client, state.round));
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "any other response is a violation")]
    pub(crate) fn on_queue_response(&mut self, client: usize, round: u64, response: Response) -> Checked {
        let state = &mut self.queues.clients[client];
        if state.round != round {
            return Ok(());
        }
        let is_attempting = state.is_attempting();
        match response {
            Response::SessionOpened { session } => state.session = Some(Session { number: session, next: 1 }),
            Response::Turn(is_turn) if !is_attempting => {
                self.figures.turns += u64::from(is_turn);
                state.renewals += u32::from(!is_turn);
                let attempts = is_turn || self.plan.mutation == Some(Mutation::WaitersPoll);
                state.job().attempt = attempts.then(Attempt::default);
            }
            Response::Blocked(blocked) if is_attempting => self.on_blocked(client, *blocked),
            Response::Reply(reply) if is_attempting => self.on_queue_reply(client, text_of(&reply))?,
            // The engine has no queues, or a disk is full.
            Response::Rejected(text) if is_attempting => {
                self.figures.stopped_takes += u64::from(state.role == Role::Consumer && text.starts_with("DISKFULL"));
                state.job().element.into_iter().for_each(|element| self.queues.ledger.on_refused(element));
                self.end_command(client);
            }
            Response::SessionExpired => {
                state.session = None;
                if state.job().attempt.replace(Attempt::default()).is_some_and(|attempt| attempt.maybe_done) {
                    self.abandon_attempt(client);
                }
            }
            Response::ReplyEvicted if is_attempting && !state.is_native => self.end_command(client),
            Response::ReplyEvicted
                if is_attempting && state.job().attempt.as_ref().is_some_and(Attempt::may_lose_long_reply) =>
            {
                self.abandon_attempt(client);
            }
            Response::NotDone(_) | Response::Overloaded | Response::Unknown(_) => {
                self.retry_queue_request(client, matches!(response, Response::Unknown(_)));
                return Ok(());
            }
            other => return violation("responses", format!("client {client} of the queues got {other:?}")),
        }
        if self.queues.clients[client].round == round {
            self.send_queue_request(client);
        }
        Ok(())
    }

    fn retry_queue_request(&mut self, client: usize, is_unknown: bool) {
        let state = &mut self.queues.clients[client];
        state.node = None;
        state.connection = None;
        let (round, is_native) = (state.round, state.is_native);
        let job = state.job();
        if let Some(attempt) = &mut job.attempt {
            attempt.maybe_done |= is_unknown && attempt.id.is_some();
            if job.is_timed_out && !attempt.maybe_done {
                return self.end_command(client);
            }
            if self.plan.mutation == Some(Mutation::IdsRenewed) {
                attempt.id = None;
            }
            if !is_native {
                *attempt = Attempt::default();
            }
        }
        let after = self.queues.random.scale(10 * MILLI, RETRY_US_MAX);
        self.plan_in(after, Step::Queue(QueueStep::Send { client, round }));
    }

    fn on_blocked(&mut self, client: usize, blocked: Blocked) {
        self.queues.decided += 1;
        let state = &mut self.queues.clients[client];
        let round = state.round;
        let job = state.job();
        job.attempt = None;
        self.queues.ledger.on_empty(&job.queues, blocked.index);
        if let Some(waiter) = &mut job.waiter {
            waiter.on_blocked(blocked);
            if job.is_timed_out {
                self.end_command(client);
            }
            return;
        }
        self.figures.waits += 1;
        if let Some(timeout_ms) = job.waiter.insert(Waiter::new(&job.command, blocked, round)).timeout_ms() {
            self.plan_in(timeout_ms * MILLI, Step::Queue(QueueStep::Timeout { client, round }));
        }
    }

    fn on_queue_reply(&mut self, client: usize, text: &str) -> Checked {
        let state = &mut self.queues.clients[client];
        let ledger = &mut self.queues.ledger;
        match (state.role, state.job().element, Word::with_index(text)) {
            (Role::Producer, Some(element), None) if let Ok(index) = text.parse() => ledger.on_pushed(element, index),
            (Role::Consumer, _, Some((word, index))) => {
                let attempt = state.job().attempt.take().expect("only an attempt gets a reply");
                let delivery = Delivery {
                    node: state.node.expect("the client keeps its node until a request fails"),
                    connection: state.connection.as_ref().map(|connection| connection.number),
                    asked_us: attempt.sent_us.expect("the attempt was sent"),
                    received_us: self.now,
                    was_retried: attempt.maybe_done,
                };
                ledger.on_received(&word, &state.job().queues, index, delivery)?;
                self.figures.taken += 1;
            }
            (Role::Reader, _, Some((word, _))) => ledger.on_seen(word.element, &state.job().queues)?,
            _ => return violation("responses", format!("client {client} of the queues got the reply {text:?}")),
        }
        self.end_command(client);
        Ok(())
    }

    pub(super) fn time_out(&mut self, client: usize) {
        let state = &mut self.queues.clients[client];
        state.job().is_timed_out = true;
        if state.is_attempting() {
            return;
        }
        self.figures.left += 1;
        if self.plan.mutation == Some(Mutation::LeftWaitersTake) {
            state.job().attempt = Some(Attempt::default());
            self.send_queue_request(client);
        }
        self.end_command(client);
    }

    /// The client ends without a word to the leader. Its node notices that in half of the cases.
    pub(super) fn die(&mut self, client: usize) {
        let state = &mut self.queues.clients[client];
        state.session = None;
        state.connection = None;
        state.job().waiter = None;
        // A stepped node confirms every reply to a native client, so the ledger has to see it.
        let may_be_noticed = !self.queues.native_attempts.contains_key(&state.ticket);
        if let Some(node) = state.node.take().filter(|_| self.queues.random.percent(50) && may_be_noticed) {
            self.nodes[node].waiting.retain(|(ticket, ..)| *ticket != state.ticket);
        }
        if state.job().attempt.as_ref().is_some_and(|attempt| attempt.id.is_some()) {
            return self.abandon_attempt(client);
        }
        self.figures.left += 1;
        self.end_command(client);
    }

    /// Ends a command whose last attempt may have written.
    fn abandon_attempt(&mut self, client: usize) {
        self.queues.ledger.on_abandoned((client, self.queues.clients[client].round));
        self.end_command(client);
    }

    fn end_command(&mut self, client: usize) {
        self.queues.decided += 1;
        if let Some(waiter) = self.queues.clients[client].job.take().and_then(|job| job.waiter) {
            self.send_as(client, waiter.leave());
        }
        let state = &mut self.queues.clients[client];
        state.round += 1;
        let round = state.round;
        state.node.take_if(|_| self.queues.random.percent(20));
        // Consumers are faster than producers, so that they often wait.
        let shortest_us = if state.role == Role::Consumer { MILLI } else { self.queues.pause_us / 30 };
        let after = self.queues.random.scale(shortest_us, self.queues.pause_us);
        if self.now + after < self.queues.closes_us {
            self.plan_in(after, Step::Queue(QueueStep::Send { client, round }));
        }
    }
}

impl Job {
    fn new(command: Vec<Bytes>, queues: Vec<usize>, element: Option<Element>) -> Job {
        Job { command, queues, element, waiter: None, attempt: Some(Attempt::default()), is_timed_out: false }
    }
}

fn word(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}
