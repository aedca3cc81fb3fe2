//! The part of a Redis listener that matters to consumers. It holds the receipt of a reply until the
//! client has that reply, and a node that stops waits for the replies that are under way.

use super::QueueStep;
use crate::checks::Checked;
use crate::clients::{Purpose, Ticket};
use crate::mutation::Mutation;
use crate::plan::{Fault, MILLI, Plan, SECOND};
use crate::random::Random;
use crate::simulation::{Simulation, Step};
use outboard_node::stepped::ListenerClient;
use outboard_wire::client::Response;
use outboard_wire::gateway::Service;
use outboard_wire::returns::Receipt;
use std::collections::BTreeMap;

/// The number of the first connection. Those of `pipelines` have lower ones.
const FIRST_CONNECTION: usize = 1 << 20;
/// How long a slow client takes to read a reply, at least and at most, in microseconds. Without the
/// claims of its node, the element would often go back meanwhile.
const SLOW_US: (u64, u64) = (500 * MILLI, 5 * SECOND);

/// The listeners of all nodes.
pub(super) struct Listeners {
    /// Number of connections that were opened.
    opened: usize,
    under_way: BTreeMap<Ticket, UnderWay>,
    /// Percentage of the replies that their client reads slowly.
    slow_percent: u32,
    random: Random,
}

/// A client's connection to one run of a node. It closes when it is dropped.
pub(super) struct Connection {
    pub(super) client: ListenerClient,
    pub(super) number: usize,
    node: usize,
    epoch: u64,
}

/// A reply with an element that has not reached its client yet.
struct UnderWay {
    client: usize,
    round: u64,
    node: usize,
    epoch: u64,
    /// Whether the whole reply has left the node, so that it arrives even if the process ends.
    has_left: bool,
    response: Response,
    receipt: Receipt,
}

impl Listeners {
    pub(super) fn new(plan: &Plan) -> Listeners {
        let mut random = Random::of(plan.seed, "listeners");
        Listeners { opened: 0, under_way: BTreeMap::new(), slow_percent: *random.pick(&[0, 0, 10]), random }
    }

    pub(super) fn connect(&mut self, node: usize, epoch: u64) -> Connection {
        let number = FIRST_CONNECTION + self.opened;
        self.opened += 1;
        Connection { client: ListenerClient::new(number), number, node, epoch }
    }
}

impl Connection {
    pub(super) fn leads_to(&self, node: usize, epoch: u64) -> bool {
        (self.node, self.epoch) == (node, epoch)
    }
}

impl Simulation<'_> {
    /// Tells a node whether its listener admits clients, or has yet to answer some.
    pub(crate) fn report_consumers(&mut self, number: usize) {
        let now = self.nodes[number].clock(self.now);
        let Some(live) = self.nodes[number].live.as_mut().filter(|_| self.plan.queues) else { return };
        let is_awaited = self.queues.clients.iter().any(|client| client.awaits_listener(number));
        live.set_has_clients(is_awaited || live.service() == Service::Open, now);
    }

    /// Sends a consumer the reply that has its element. If it no longer waits, the receipt is dropped.
    pub(crate) fn begin_delivery(&mut self, node: usize, ticket: Ticket, response: Response, receipt: Receipt) {
        // The client's timeout ends with the first bytes of the reply.
        let Some(Purpose::Queue { client, round }) = self.tickets.remove(&ticket).map(|it| it.purpose) else { return };

        let is_open = self.are_queues_open();
        let Listeners { under_way, slow_percent, random, .. } = &mut self.queues.listeners;
        let is_slow = is_open && random.percent(*slow_percent);
        let (low, high) = if is_slow { SLOW_US } else { self.plan.latency_us };
        let after = random.between(low, high);
        let has_left = !is_slow && random.percent(50);

        let epoch = self.nodes[node].epoch;
        under_way.insert(ticket, UnderWay { client, round, node, epoch, has_left, response, receipt });
        self.plan_in(after, Step::Queue(QueueStep::Delivery { ticket }));
    }

    /// Hands a reply to its client and confirms it, unless the connection has ended.
    pub(super) fn end_delivery(&mut self, ticket: Ticket) -> Checked {
        let UnderWay { client, round, node, epoch, has_left, response, receipt } =
            self.queues.listeners.under_way.remove(&ticket).expect("every delivery ends once");

        let is_cut = self.nodes[node].epoch != epoch && !has_left;
        if is_cut || self.queues.clients[client].round != round || self.should_inject(Fault::Loss) {
            self.trace.line(self.now, || format!("response {ticket} is not delivered"));
            return self.on_queue_response(client, round, Response::Unknown("the connection broke".into()));
        }

        self.trace.note(&[14, self.now, ticket]);
        self.trace.line(self.now, || format!("response {ticket} is delivered: {response:?}"));
        if self.plan.mutation != Some(Mutation::ReceiptsDropped) || !self.are_queues_open() {
            receipt.confirm();
        }
        self.on_queue_response(client, round, response)
    }
}
