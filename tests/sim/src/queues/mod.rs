//! Queues with waiting clients. In some schedules, producers and consumers use the commands of
//! `tests/engines/chaos/src/queue.rs` through any node, while all faults go on.
//!
//! | check | what must hold | file |
//! | --- | --- | --- |
//! | queues | every acknowledged element reaches a client, in order, or is still there | `ledger` |
//! | repeats | a delivered element goes back only if its node has failed or was cut off | `repeats` |
//! | wake-ups | after the faults, no client stays blocked while its queue has an element | `ending` |
//! | waiting | blocked clients write nothing to the log | `ending` |
//!
//! Most consumers use a `listener`, which confirms a reply when the client has it. The others are like the
//! native clients of release 0.6.0, for which a node confirms a reply when it sends it. So an element may be
//! missing if such a client then died, or could not get it from its session.
//!
//! In some schedules, elements are larger than the replies that a session keeps. Such a reply may be
//! gone only after the client's node has said that it knows no outcome, or if a snapshot has replaced the
//! entry. In some, all disks run out of `room`.
//!
//! A later push or a new consumer would hide a lost wake-up. So the queues close while the faults
//! still last: from then on no client begins a command, and those that wait do so forever.

mod client;
mod ending;
mod ledger;
mod listener;
mod repeats;
mod room;
mod word;

use crate::checks::Checked;
use crate::clients::Ticket;
use crate::plan::{Plan, SECOND};
use crate::random::Random;
use crate::simulation::{Simulation, Step};
use client::{QueueClient, Role};
use ending::Ending;
use ledger::Ledger;
use listener::Listeners;
use outboard_wire::client::Response;
use repeats::Outages;
use std::collections::BTreeMap;
use word::Word;

pub(crate) use room::NO_ROOM_FREE_BYTES;

/// The keys of the queues.
const QUEUES: [&str; 2] = ["queue0", "queue1"];

/// The clients of the queues, and what they have seen.
pub(crate) struct Queues {
    /// The first one is a producer.
    clients: Vec<QueueClient>,
    ledger: Ledger,
    listeners: Listeners,
    /// The attempts of native consumers, each with its client and round.
    native_attempts: BTreeMap<Ticket, (usize, u64)>,
    /// The returns in the log, by their indexes.
    returns: BTreeMap<u64, Return>,
    pub(crate) outages: Outages,
    /// False while all disks are almost full.
    pub(crate) has_room: bool,
    random: Random,
    /// Time at which the queues close, in microseconds.
    closes_us: u64,
    /// A client's longest pause between two commands, in microseconds.
    pause_us: u64,
    /// Percentage of waiting commands whose client dies at a random time.
    deaths_percent: u32,
    /// Percentage of large elements.
    large_percent: u32,
    /// Number of commands that have begun.
    begun: u64,
    /// Number of responses that have decided an attempt, and of returns.
    decided: u64,
    /// Set when the cluster has recovered.
    ending: Option<Ending>,
}

/// A committed entry that runs a return.
#[derive(Copy, Clone)]
struct Return {
    /// The index of the entry that it undoes.
    taken_at: u64,
    /// Time at which it was committed, in microseconds.
    at_us: u64,
}

/// A step of the queues. One for an earlier round of a client does nothing.
#[derive(Copy, Clone, Debug)]
pub(crate) enum QueueStep {
    /// A client sends its next request.
    Send { client: usize, round: u64 },
    /// The timeout of a client's command.
    Timeout { client: usize, round: u64 },
    /// A client dies, and a new one takes its place.
    Death { client: usize, round: u64 },
    /// A reply of a listener arrives at its client, or is lost.
    Delivery { ticket: Ticket },
    /// A client sends a write for which the disks have no room.
    LargeWrite,
    /// Notes which nodes are cut off from the leader.
    Watch,
    /// Checks the queues after the cluster has recovered.
    Inspect,
}

impl Queues {
    /// A node has received a snapshot.
    pub(crate) fn on_snapshot(&mut self) {
        self.clients.iter_mut().for_each(QueueClient::on_snapshot);
    }

    /// A node has sent a response that needs no confirmation from its client.
    pub(crate) fn on_response_sent(&mut self, ticket: Ticket, response: Option<&Response>) {
        if let Some(command) = self.native_attempts.remove(&ticket)
            && let Some(Response::Reply(reply)) = response
            && let Some((word, index)) = Word::with_index(text_of(reply))
        {
            self.ledger.on_sent_natively(&word, index, command);
        }
    }

    pub(crate) fn new(plan: &Plan) -> Queues {
        let mut random = Random::of(plan.seed, "queue clients");
        let counts = [(Role::Producer, 1, 2), (Role::Consumer, 1, 4), (Role::Reader, 0, 1)];
        let roles = counts.into_iter().flat_map(|(role, low, high)| vec![role; random.between(low, high) as usize]);
        let mut kinds = Random::of(plan.seed, "native consumers");
        let native_percent = *kinds.pick(&[0, 0, 50, 100]);
        let client = |role| QueueClient::new(role, role != Role::Consumer || kinds.percent(native_percent));
        Queues {
            clients: if plan.queues { roles.map(client).collect() } else { Vec::new() },
            ledger: Ledger::default(),
            listeners: Listeners::new(plan),
            native_attempts: BTreeMap::new(),
            returns: BTreeMap::new(),
            outages: Outages::default(),
            has_room: true,
            closes_us: random.between(plan.faults_us * 2 / 3, plan.faults_us),
            pause_us: random.scale(SECOND / 10, SECOND),
            deaths_percent: *random.pick(&[0, 0, 5, 30]),
            large_percent: *Random::of(plan.seed, "large elements").pick(&[0, 0, 0, 20]),
            random,
            begun: 0,
            decided: 0,
            ending: None,
        }
    }
}

impl Simulation<'_> {
    pub(crate) fn start_queue_clients(&mut self) {
        for client in 0..self.queues.clients.len() {
            let after = self.queues.random.below(SECOND);
            self.plan_in(after, Step::Queue(QueueStep::Send { client, round: 0 }));
        }
        if self.plan.queues {
            self.plan_in(0, Step::Queue(QueueStep::Watch));
        }
    }

    pub(crate) fn on_queue_step(&mut self, step: QueueStep) -> Checked {
        let is_current = |client: usize, round| self.queues.clients[client].round == round;
        let is_open = self.are_queues_open();
        match step {
            QueueStep::Send { client, round } if is_current(client, round) => self.send_queue_request(client),
            QueueStep::Timeout { client, round } if is_current(client, round) && is_open => self.time_out(client),
            QueueStep::Death { client, round } if is_current(client, round) && is_open => self.die(client),
            QueueStep::Send { .. } | QueueStep::Timeout { .. } | QueueStep::Death { .. } => {}
            QueueStep::Delivery { ticket } => return self.end_delivery(ticket),
            QueueStep::LargeWrite => self.send_large_write(),
            QueueStep::Watch => self.watch_outages(),
            QueueStep::Inspect => return self.inspect_queues(),
        }
        Ok(())
    }

    /// Returns any node, but a member once the cluster has recovered.
    fn node_for_queues(&mut self) -> usize {
        let nodes = if self.queues.ending.is_some() { self.members() } else { (0..self.nodes.len()).collect() };
        *self.queues.random.pick(&nodes)
    }

    fn are_queues_open(&self) -> bool {
        self.now < self.queues.closes_us && self.queues.begun < self.plan.operations_max
    }
}

/// Returns the text of a bulk string or an integer in RESP3; an empty one for nil.
fn text_of(reply: &[u8]) -> &str {
    let last_line = str::from_utf8(reply).ok().and_then(|reply| reply.lines().last()).unwrap_or_default();
    last_line.trim_start_matches([':', '_'])
}
