//! Connections of listeners that send commands without waiting for replies, and the check that
//! their commands take effect in order.
//!
//! Each connection has a key of its own, to which a write stores its number. So whatever a command
//! reads must be the number of the last acknowledged write before it, or of a later one before it
//! whose outcome is unknown. A write that was not read in its place must never be read afterwards.

use crate::checks::{Checked, violation};
use crate::clients::{Purpose, command, encoded};
use crate::history::{Kind, Seen};
use crate::node::Input;
use crate::plan::{Fault, MILLI, Plan, SECOND};
use crate::random::Random;
use crate::simulation::{Simulation, Step};
use outboard_node::stepped::ListenerClient;
use outboard_wire::client::{Consistency, Request, RequestBody, Response, TransactionRequest};
use std::collections::VecDeque;

/// Maximum number of commands that a connection has in progress.
const IN_PROGRESS_MAX: usize = 12;

/// All connections that were ever opened.
pub(crate) struct Pipelines {
    connections: Vec<Connection>,
    random: Random,
    /// A connection's longest pause between two bursts of commands, in microseconds.
    pause_us: u64,
    sent: u64,
}

/// A step of the pipelines.
#[derive(Copy, Clone, Debug)]
pub(crate) enum PipelineStep {
    Connect,
    Send { connection: usize },
}

struct Connection {
    node: usize,
    epoch: u64,
    /// `None` once the connection is closed.
    client: Option<ListenerClient>,
    timeout_ms: u32,
    /// The number of the first command in progress.
    first: i64,
    in_progress: VecDeque<(Shape, Option<Response>)>,
    /// The command that has to wait for those in progress.
    next: Option<Shape>,
    /// The values that the key may have after the commands that were checked.
    possible: Vec<Option<i64>>,
}

/// What a command does with the key.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Shape {
    Set,
    /// Reads and sets it in a transaction.
    Swap,
    ReadInLog,
    Read,
    /// Nothing. The command is refused, fails, or is so long that later ones are deferred.
    Trap,
}

impl Pipelines {
    pub(crate) fn new(plan: &Plan) -> Pipelines {
        let mut random = Random::of(plan.seed, "pipelining clients");
        Pipelines { connections: Vec::new(), pause_us: random.scale(100 * MILLI, SECOND), random, sent: 0 }
    }
}

impl Connection {
    /// As in the Redis listener, reads outside of the log never overlap with other commands.
    fn admits(&self, shape: Shape) -> bool {
        let is_alike = |(other, _): &(Shape, _)| (*other == Shape::Read) == (shape == Shape::Read);
        self.in_progress.len() < IN_PROGRESS_MAX && self.in_progress.iter().all(is_alike)
    }

    /// Checks the response to the first command. Returns whether it is a result.
    fn check(&mut self, shape: Shape, response: &Response) -> Result<bool, String> {
        let number = self.first;
        self.first += 1;
        let writes = matches!(shape, Shape::Set | Shape::Swap);
        let reply = match (shape, response) {
            (Shape::Set | Shape::Read, Response::Reply(reply)) => reply,
            (Shape::Swap | Shape::ReadInLog, Response::Replies(replies)) => &replies[0],
            (_, Response::Unknown(_) | Response::ReplyEvicted) if writes => {
                self.possible.push(Some(number));
                return Ok(false);
            }
            _ => return Ok(false),
        };
        if shape != Shape::Set {
            self.possible = match Kind::Get.seen(reply) {
                Some(Seen::Value(value)) if self.possible.contains(&value) => vec![value],
                seen => {
                    return Err(format!("command {number} has read {seen:?} instead of one of {:?}", self.possible));
                }
            };
        }
        if writes {
            self.possible = vec![Some(number)];
        }
        Ok(true)
    }
}

impl Simulation<'_> {
    pub(crate) fn start_pipelines(&mut self) {
        (0..self.plan.pipelines).for_each(|_| self.plan_pipeline_step(PipelineStep::Connect));
    }

    fn plan_pipeline_step(&mut self, step: PipelineStep) {
        let pause = self.pipelines.random.scale(MILLI, self.pipelines.pause_us);
        self.plan_in(pause, Step::Pipeline(step));
    }

    pub(crate) fn on_pipeline_step(&mut self, step: PipelineStep) -> Checked {
        if self.heal.is_none() && self.pipelines.sent < self.plan.operations_max {
            let next = match step {
                PipelineStep::Connect => self.connect(),
                PipelineStep::Send { connection } => self.send_burst(connection),
            };
            self.plan_pipeline_step(next);
        }
        Ok(())
    }

    fn connect(&mut self) -> PipelineStep {
        let Pipelines { connections, random, .. } = &mut self.pipelines;
        let node = random.below(self.nodes.len() as u64) as usize;
        // A new cluster has a lower level until all its members have been connected.
        if self.nodes[node].live.as_ref().is_none_or(|live| live.status().format_level < self.plan.format_level()) {
            return PipelineStep::Connect;
        }
        let connection = connections.len();
        connections.push(Connection {
            node,
            epoch: self.nodes[node].epoch,
            client: Some(ListenerClient::new(connection)),
            timeout_ms: *random.pick(&[300, 1_000, 3_000, 5_000]),
            first: 1,
            in_progress: VecDeque::new(),
            next: None,
            possible: vec![None],
        });
        PipelineStep::Send { connection }
    }

    fn send_burst(&mut self, connection: usize) -> PipelineStep {
        let open = &mut self.pipelines.connections[connection];
        if self.nodes[open.node].epoch != open.epoch || self.pipelines.random.percent(1) {
            open.client = None;
            return PipelineStep::Connect;
        }
        for _ in 0..self.pipelines.random.between(1, 4) {
            let shape = self.pipelines.connections[connection].next.take().unwrap_or_else(|| self.random_shape());
            if !self.pipelines.connections[connection].admits(shape) {
                self.pipelines.connections[connection].next = Some(shape);
                break;
            }
            self.send_pipelined(connection, shape);
        }
        PipelineStep::Send { connection }
    }

    fn random_shape(&mut self) -> Shape {
        match self.pipelines.random.below(100) {
            0..30 if self.should_inject(Fault::Trap) => Shape::Trap,
            0..30 => Shape::Set,
            30..80 => Shape::Swap,
            80..90 => Shape::ReadInLog,
            _ => Shape::Read,
        }
    }

    fn send_pipelined(&mut self, connection: usize, shape: Shape) {
        let open = &mut self.pipelines.connections[connection];
        let number = open.first + open.in_progress.len() as i64;
        open.in_progress.push_back((shape, None));
        let (node, timeout_ms) = (open.node, open.timeout_ms);
        let client = open.client.clone().expect("only an open connection sends");
        let [get, set] = [Kind::Get, Kind::Set(number)].map(|kind| kind.arguments(&format!("pipeline{connection}")));
        let together = |commands| RequestBody::Transaction(TransactionRequest { commands, watcher: None, id: None });
        let body = match shape {
            Shape::Set => command(set, Consistency::Linearizable, None),
            Shape::Swap => together(vec![encoded(get), encoded(set)]),
            Shape::ReadInLog => together(vec![encoded(get)]),
            Shape::Read => command(get, Consistency::Linearizable, None),
            Shape::Trap => self.trap(),
        };
        self.pipelines.sent += 1;
        let request = Request { timeout_ms, body };
        let ticket = self.new_ticket(node, &request, Purpose::Pipelined { connection, number });
        self.push_input(node, Input::ListenerRequest { ticket, client, request });
    }

    /// Checks the responses of a connection in the order of its commands.
    pub(crate) fn on_pipelined_response(&mut self, connection: usize, number: i64, response: Response) -> Checked {
        let open = &mut self.pipelines.connections[connection];
        open.in_progress[(number - open.first) as usize].1 = Some(response);
        while let Some((shape, Some(response))) = open.in_progress.pop_front_if(|(_, response)| response.is_some()) {
            match open.check(shape, &response) {
                Ok(true) => self.figures.pipelined += 1,
                Ok(false) => self.figures.pipelined_errors += u64::from(shape != Shape::Trap),
                Err(what) => return violation("order", format!("on connection {connection}, {what}")),
            }
        }
        Ok(())
    }
}
