//! Simulated clients. Each sends one request after another to any node and remembers the responses.
//! Some clients number their requests within a session and retry them until they get a response:
//! such requests must be applied at most once, and the client must learn their outcome.
//!
//! The response determines what the history records: a result, an unknown outcome, or no effect.

use crate::checks::Checked;
use crate::history::{Kind, Operation};
use crate::mutation::Mutation;
use crate::node::Input;
use crate::plan::{Fault, MILLI};
use crate::random::Random;
use crate::simulation::{Simulation, Step};
use bytes::Bytes;
use outboard_node::stepped::{ListenerClient, SteppedNode};
use outboard_wire::client::{
    CommandRequest, Consistency, Owner, Request, RequestBody, RequestId, Response, TransactionRequest, UpdateRequest,
};
use outboard_wire::command::Digest;
use outboard_wire::gateway::Service;
use std::collections::BTreeMap;

/// Time that a client waits after the node's own timeout, in microseconds.
const CLIENT_TIMEOUT_US: u64 = 500 * MILLI;
/// Timeouts that a client sets for the node, in simulated milliseconds.
const TIMEOUT_MS: [u32; 4] = [150, 500, 1_000, 3_000];
/// Maximum number of attempts for a numbered request.
const ATTEMPTS_MAX: u32 = 8;
/// Percentage of requests that use keys with a time to live.
const TIMED_PERCENT: u32 = 10;
/// One of two keys that are only written and read together, in one transaction. The history records
/// the first.
pub(crate) const PAIR: u64 = 800;

/// Identifies one request.
pub(crate) type Ticket = u64;

/// A simulated client.
pub(crate) struct Client {
    number: u64,
    /// The node that the client uses until a request fails there.
    pub(crate) node: Option<usize>,
    /// The last value that the client saw for each key.
    pub(crate) seen: BTreeMap<u64, i64>,
    pub(crate) session: Option<Session>,
    /// The operation that the client will send next.
    pub(crate) attempt: Option<Attempt>,
}

#[derive(Copy, Clone)]
pub(crate) struct Session {
    pub(crate) number: u64,
    pub(crate) next: u64,
}

/// An operation that is sent for the first time or retried.
#[derive(Clone)]
pub(crate) struct Attempt {
    pub(crate) operation: usize,
    body: RequestBody,
    pub(crate) left: u32,
    /// An earlier attempt may have been applied.
    pub(crate) maybe_done: bool,
}

/// A request without a response.
pub(crate) struct PendingRequest {
    pub(crate) purpose: Purpose,
    request: Option<Request>,
    /// The connection of the request until it arrives, if it goes to a listener.
    pub(crate) connection: Option<ListenerClient>,
}

/// The purpose of a request.
#[derive(Clone, Debug)]
pub(crate) enum Purpose {
    /// An operation of a client, with its number in the history.
    Operation {
        client: usize,
    },
    /// A client opens a session to number its requests.
    Session {
        client: usize,
    },
    /// A client watches a key, reads it, and writes it if no other client has changed it.
    Watch {
        client: usize,
        key: u64,
    },
    Watched {
        client: usize,
        key: u64,
        watcher: u64,
    },
    /// A client removes its watcher.
    Unwatch {
        client: usize,
    },
    /// A client uses the session of another client.
    ForeignSession {
        client: usize,
    },
    /// Checks a node after all faults have ended.
    Probe {
        node: usize,
        operation: usize,
    },
    /// Checks a healthy node while others are sick.
    Service {
        asked_us: u64,
    },
    /// A command on a listener during planned changes.
    Application {
        node: usize,
    },
    /// A transfer that must succeed.
    PlannedTransfer {
        to: Option<u64>,
    },
    /// A read that may return a stale value.
    Stale {
        client: usize,
        key: u64,
    },
    /// A client sets a key with a time to live.
    TimedSet {
        client: usize,
        key: usize,
    },
    /// A client checks whether a key with a time to live still exists. The time is real time.
    TimedRead {
        client: usize,
        key: usize,
        asked_us: u64,
    },
    /// A command that must fail.
    Trap {
        client: usize,
    },
    /// A request of a producer or a waiting client.
    Queue {
        client: usize,
        round: u64,
    },
    /// A command on a connection of a listener.
    Pipelined {
        connection: usize,
        number: i64,
    },
    /// A write of a greedy client.
    Greedy {
        is_expensive: bool,
    },
    /// A cheap command beside greedy clients.
    Modest {
        asked_us: u64,
    },
    /// A write to an old copy that could lead alone.
    Stray {
        asked_us: u64,
    },
    /// Reads the queues after all faults have ended.
    QueueContents {
        decided: u64,
    },
    /// Registers an engine with the cluster.
    Stage(Digest),
    /// Switches the cluster to another engine.
    Upgrade {
        digest: Digest,
    },
    /// Returns to the old engine.
    Rollback,
    /// Changes the membership or creates a token for a new node.
    OperatorTask,
    /// Any other request of the operator.
    Operator,
}

impl Purpose {
    /// Returns whether the sender is a listener, which is part of the node's process.
    fn is_local(&self) -> bool {
        matches!(
            self,
            Purpose::Application { .. } | Purpose::Pipelined { .. } | Purpose::Greedy { .. } | Purpose::Modest { .. }
        )
    }

    /// Returns the identity in the client's certificate; each client has its own.
    fn owner(&self) -> Owner {
        match self {
            Purpose::Operation { client }
            | Purpose::Session { client }
            | Purpose::Watch { client, .. }
            | Purpose::Watched { client, .. }
            | Purpose::Unwatch { client }
            | Purpose::ForeignSession { client }
            | Purpose::Stale { client, .. }
            | Purpose::TimedSet { client, .. }
            | Purpose::TimedRead { client, .. }
            | Purpose::Trap { client } => Owner::Client(format!("client-{client}")),
            Purpose::Queue { client, .. } => Owner::Client(format!("queue-client-{client}")),
            Purpose::Application { .. }
            | Purpose::Pipelined { .. }
            | Purpose::Greedy { .. }
            | Purpose::Modest { .. } => {
                unreachable!("the node owns the requests of its listener")
            }
            Purpose::Probe { .. }
            | Purpose::Service { .. }
            | Purpose::PlannedTransfer { .. }
            | Purpose::Stray { .. }
            | Purpose::QueueContents { .. }
            | Purpose::Stage(_)
            | Purpose::Upgrade { .. }
            | Purpose::Rollback
            | Purpose::OperatorTask
            | Purpose::Operator => Owner::Client("admin".into()),
        }
    }
}

impl Client {
    pub(crate) fn new(number: u64) -> Client {
        Client { number, node: None, seen: BTreeMap::new(), session: None, attempt: None }
    }
}

impl Session {
    /// Returns the ID of the next request.
    pub(crate) fn next_id(&mut self) -> RequestId {
        let sequence = self.next;
        self.next += 1;
        // A client sends one request at a time, so all earlier ones are answered or abandoned.
        RequestId { session: self.number, sequence, acked_below: sequence }
    }
}

impl Operation {
    /// Returns whether the history must explain this request.
    pub(crate) fn is_checked(&self) -> bool {
        !self.without_effect && (self.answered.is_some() || self.kind.writes())
    }
}

impl Simulation<'_> {
    pub(crate) fn next_timestamp(&mut self) -> u64 {
        self.timestamps += 1;
        self.timestamps
    }

    /// Sends the next request of a client, or retries the previous one.
    pub(crate) fn on_client_request(&mut self, client: usize) -> Checked {
        if self.heal.is_some() {
            return Ok(());
        }
        let node = self.node_for(client);
        if self.clients[client].attempt.is_some() {
            self.send_attempt(client, node);
        } else if (self.operations.len() as u64) < self.plan.operations_max {
            self.send_new_request(client, node);
        }
        Ok(())
    }

    pub(crate) fn node_for(&mut self, client: usize) -> usize {
        let random = &mut self.streams.clients;
        let node = match self.clients[client].node {
            Some(node) if !random.percent(10) => node,
            Some(_) | None => random.below(self.nodes.len() as u64) as usize,
        };
        self.clients[client].node = Some(node);
        node
    }

    fn send_new_request(&mut self, client: usize, node: usize) {
        if self.plan.sessions && self.clients[client].session.is_none() {
            let request = self.request(RequestBody::Update(UpdateRequest::SessionOpen));
            return self.send_request(node, request, Purpose::Session { client });
        }
        if self.should_inject(Fault::Trap) {
            let body = self.trap();
            let request = self.request(body);
            return self.send_request(node, request, Purpose::Trap { client });
        }
        if self.streams.clients.percent(TIMED_PERCENT) {
            return self.send_timed_request(client, node);
        }
        let random = &mut self.streams.clients;
        let key = random.below(self.plan.keys);
        match random.below(100) {
            0..=4 => {
                let request = self.request(command(Kind::Get.arguments(&name(key)), Consistency::Stale, None));
                self.send_request(node, request, Purpose::Stale { client, key });
            }
            5..=9 => {
                let watch = UpdateRequest::Watch { watcher: None, keys: vec![name(key).into()] };
                let request = self.request(RequestBody::Update(watch));
                self.send_request(node, request, Purpose::Watch { client, key });
            }
            10..=14 => self.begin(client, node, PAIR),
            15 => self.use_foreign_session(client, node, key),
            _ => self.begin(client, node, key),
        }
    }

    /// Writes in another client's session and claims that all its requests are settled. This must
    /// have no effect.
    fn use_foreign_session(&mut self, client: usize, node: usize, key: u64) {
        let others = self.clients.iter().enumerate().filter(|(other, _)| *other != client);
        let Some(Session { number: session, next }) = others.filter_map(|(_, other)| other.session).next() else {
            return self.begin(client, node, key);
        };
        let id = RequestId { session, sequence: next, acked_below: next };
        let arguments = Kind::Set(-1).arguments(&name(key));
        let request = self.request(command(arguments, Consistency::Linearizable, Some(id)));
        self.send_request(node, request, Purpose::ForeignSession { client });
    }

    /// Starts a new operation of the history.
    fn begin(&mut self, client: usize, node: usize, key: u64) {
        let seen = self.clients[client].seen.get(&key).copied();
        // Values are far apart, so that increments of one never reach another.
        let value = (self.operations.len() as i64 + 1) * 1_000;
        let kind = random_kind(&mut self.streams.clients, seen, value, key == PAIR);
        self.begin_with(client, node, key, kind, None);
    }

    pub(crate) fn begin_with(&mut self, client: usize, node: usize, key: u64, kind: Kind, watcher: Option<u64>) {
        let operation = self.record_operation(self.clients[client].number, key, kind, node);
        let id = self.clients[client].session.as_mut().filter(|_| kind.writes()).map(Session::next_id);
        let body = self.body(key, kind, watcher, id);
        // Only numbered requests may be retried.
        let left = if id.is_some() { self.streams.clients.below(u64::from(ATTEMPTS_MAX)) as u32 } else { 0 };
        self.clients[client].attempt = Some(Attempt { operation, body, left, maybe_done: false });
        self.send_attempt(client, node);
    }

    fn body(&self, key: u64, kind: Kind, watcher: Option<u64>, id: Option<RequestId>) -> RequestBody {
        let arguments = |key: u64| encoded(kind.arguments(&name(key)));
        match (kind, watcher) {
            (Kind::Cas(_, new), Some(_)) => {
                let commands = vec![encoded(Kind::Set(new).arguments(&name(key)))];
                RequestBody::Transaction(TransactionRequest { commands, watcher, id })
            }
            (Kind::Add(2), _) => {
                let step = encoded(Kind::Add(1).arguments(&name(key)));
                RequestBody::Transaction(TransactionRequest { commands: vec![step.clone(), step], watcher: None, id })
            }
            _ if key == PAIR => {
                let commands = vec![arguments(PAIR), arguments(PAIR + 1)];
                RequestBody::Transaction(TransactionRequest { commands, watcher: None, id })
            }
            _ => {
                let broken = self.plan.mutation == Some(Mutation::StaleReads) && !kind.writes();
                // The node that receives a read may serve it itself; the result must be
                // linearizable all the same.
                let consistency = match self.operations.len() % 3 {
                    _ if broken => Consistency::Stale,
                    0 => Consistency::Follower,
                    _ => Consistency::Linearizable,
                };
                RequestBody::Command(CommandRequest { arguments: arguments(key), consistency, id })
            }
        }
    }

    fn send_attempt(&mut self, client: usize, node: usize) {
        let Some(attempt) = &self.clients[client].attempt else { return };
        let body = attempt.body.clone();
        let request = self.request(body);
        self.send_request(node, request, Purpose::Operation { client });
    }

    pub(crate) fn record_operation(&mut self, client: u64, key: u64, kind: Kind, node: usize) -> usize {
        let asked = self.next_timestamp();
        let node = node as u64 + 1;
        self.operations.push(Operation { client, key, kind, asked, answered: None, node, without_effect: false });
        self.operations.len() - 1
    }

    pub(crate) fn probe(&mut self, node: usize, key: u64, kind: Kind) {
        let operation = self.record_operation(key, key, kind, node);
        let request = self.request(command(kind.arguments(&name(key)), Consistency::Linearizable, None));
        self.send_request(node, request, Purpose::Probe { node, operation });
    }

    pub(crate) fn request(&mut self, body: RequestBody) -> Request {
        Request { timeout_ms: *self.streams.clients.pick(&TIMEOUT_MS), body }
    }

    /// Registers a request, so that its response is recognized.
    pub(crate) fn new_ticket(&mut self, node: usize, request: &Request, purpose: Purpose) -> Ticket {
        let ticket = self.next_timestamp();
        self.figures.requests += 1;
        self.trace.note(&[13, self.now, node as u64, ticket]);
        self.trace.line(self.now, || format!("request {ticket} to n{}: {} ({purpose:?})", node + 1, describe(request)));
        self.tickets.insert(ticket, PendingRequest { purpose, request: None, connection: None });
        ticket
    }

    /// Sends a request to a node.
    pub(crate) fn send_request(&mut self, node: usize, request: Request, purpose: Purpose) {
        let ticket = self.new_ticket(node, &request, purpose);
        let (low, high) = self.plan.latency_us;
        let latency = self.streams.clients.between(low, high);
        let timeout = u64::from(request.timeout_ms) * 1_000 + CLIENT_TIMEOUT_US;
        self.tickets.entry(ticket).and_modify(|pending| pending.request = Some(request));
        self.plan_in(latency, Step::RequestArrive { ticket, node });
        self.plan_in(timeout, Step::RequestTimeout { ticket });
    }

    pub(crate) fn on_request_arrive(&mut self, ticket: Ticket, node: usize) -> Checked {
        if self.should_inject(Fault::Loss) {
            return Ok(());
        }
        let is_stray = self.is_stray(node);
        let Some(pending) = self.tickets.get_mut(&ticket) else { return Ok(()) };
        let owner = pending.purpose.owner();
        let Some(request) = pending.request.take() else { return Ok(()) };
        let is_reachable = !is_stray || matches!(pending.purpose, Purpose::Stray { .. });
        let live = self.nodes[node].live.as_ref().filter(|_| is_reachable);
        match (live.map(SteppedNode::service), pending.connection.take()) {
            (Some(_), None) => self.push_input(node, Input::Request { ticket, owner, request }),
            (Some(Service::Open), Some(client)) => {
                self.push_input(node, Input::ListenerRequest { ticket, client, request });
            }
            // The node is not running, or its listener sends clients away.
            (Some(_), Some(_)) | (None, _) => {
                self.send_response(ticket, Some(Response::NotDone("no connection".into())))
            }
        }
        Ok(())
    }

    /// Sends a response to the client; `None` means that the connection broke.
    pub(crate) fn send_response(&mut self, ticket: Ticket, response: Option<Response>) {
        if self.tickets.get(&ticket).is_some_and(|pending| pending.purpose.is_local()) {
            return self.plan_in(0, Step::ResponseArrive { ticket, response: response.map(Box::new) });
        }
        if self.should_inject(Fault::Loss) {
            return;
        }
        let (low, high) = self.plan.latency_us;
        let latency = self.streams.clients.between(low, high);
        self.plan_in(latency, Step::ResponseArrive { ticket, response: response.map(Box::new) });
    }

    pub(crate) fn on_response_arrive(&mut self, ticket: Ticket, response: Option<Response>) -> Checked {
        let Some(pending) = self.tickets.remove(&ticket) else { return Ok(()) };
        self.trace.note(&[14, self.now, ticket]);
        self.trace.line(self.now, || format!("response {ticket}: {response:?}"));
        let response = response.unwrap_or_else(|| Response::Unknown("the connection broke".into()));
        self.on_response(pending.purpose, response)
    }

    pub(crate) fn on_request_timeout(&mut self, ticket: Ticket) -> Checked {
        let Some(pending) = self.tickets.remove(&ticket) else { return Ok(()) };
        self.trace.line(self.now, || format!("request {ticket} timed out"));
        self.on_response(pending.purpose, Response::Unknown("the request timed out".into()))
    }
}

fn random_kind(random: &mut Random, seen: Option<i64>, value: i64, pair: bool) -> Kind {
    match random.below(100) {
        0..=34 => Kind::Get,
        _ if pair => Kind::Set(value),
        35..=64 => Kind::Set(value),
        65..=79 => Kind::Add(1),
        80..=84 => Kind::Add(2),
        85..=95 => Kind::Cas(seen.unwrap_or(1), value),
        _ => Kind::Del,
    }
}

pub(crate) fn command(arguments: Vec<String>, consistency: Consistency, id: Option<RequestId>) -> RequestBody {
    RequestBody::Command(CommandRequest { arguments: encoded(arguments), consistency, id })
}

pub(crate) fn encoded(arguments: Vec<String>) -> Vec<Bytes> {
    arguments.into_iter().map(Bytes::from).collect()
}

pub(crate) fn name(key: u64) -> String {
    format!("k{key}")
}

fn describe(request: &Request) -> String {
    if let RequestBody::Command(CommandRequest { arguments, id, .. }) = &request.body {
        let arguments = arguments.iter().map(|argument| String::from_utf8_lossy(argument).into_owned());
        let id = id.map_or_else(String::new, |id| format!(" (request {} of session {})", id.sequence, id.session));
        return arguments.collect::<Vec<_>>().join(" ") + &id;
    }
    format!("{:?}", request.body)
}
