//! Queues with waiting clients. In some schedules, producers and consumers use the commands of
//! `tests/engines/chaos/src/queue.rs` through any node, while all faults go on.
//!
//! | check | what must hold | file |
//! | --- | --- | --- |
//! | queues | every acknowledged element is taken once and in order, or is still there | `ledger` |
//! | wake-ups | after the faults, no client stays blocked while its queue has an element | `ending` |
//! | waiting | blocked clients write nothing to the log | `ending` |
//!
//! An element may be missing only if a client died during an attempt. So a client that leaves while
//! it waits must take nothing. In some schedules, elements are larger than the replies that a session
//! keeps. Such a reply may be gone only after the client's node has said that it knows no outcome,
//! or if a snapshot has replaced the entry.
//!
//! A later push or a new consumer would hide a lost wake-up. So the queues close while the faults
//! still last: from then on no client begins a command, and those that wait do so forever.

mod client;
mod ending;
mod ledger;

use crate::checks::Checked;
use crate::plan::{Plan, SECOND};
use crate::random::Random;
use crate::simulation::{Simulation, Step};
use client::{QueueClient, Role};
use ending::Ending;
use ledger::Ledger;

/// The keys of the queues.
const QUEUES: [&str; 2] = ["queue0", "queue1"];

/// The clients of the queues, and what they have seen.
pub(crate) struct Queues {
    /// The first one is a producer.
    clients: Vec<QueueClient>,
    ledger: Ledger,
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
    /// Number of responses that have decided an attempt.
    decided: u64,
    /// Set when the cluster has recovered.
    ending: Option<Ending>,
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
    /// Checks the queues after the cluster has recovered.
    Inspect,
}

impl Queues {
    /// A node has received a snapshot.
    pub(crate) fn on_snapshot(&mut self) {
        self.clients.iter_mut().for_each(QueueClient::on_snapshot);
    }

    pub(crate) fn new(plan: &Plan) -> Queues {
        let mut random = Random::of(plan.seed, "queue clients");
        let counts = [(Role::Producer, 1, 2), (Role::Consumer, 1, 4), (Role::Reader, 0, 1)];
        let roles = counts.into_iter().flat_map(|(role, low, high)| vec![role; random.between(low, high) as usize]);
        Queues {
            clients: if plan.queues { roles.map(QueueClient::new).collect() } else { Vec::new() },
            ledger: Ledger::default(),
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
    }

    pub(crate) fn on_queue_step(&mut self, step: QueueStep) -> Checked {
        let is_current = |client: usize, round| self.queues.clients[client].round == round;
        let is_open = self.are_queues_open();
        match step {
            QueueStep::Send { client, round } if is_current(client, round) => self.send_queue_request(client),
            QueueStep::Timeout { client, round } if is_current(client, round) && is_open => self.time_out(client),
            QueueStep::Death { client, round } if is_current(client, round) && is_open => self.die(client),
            QueueStep::Send { .. } | QueueStep::Timeout { .. } | QueueStep::Death { .. } => {}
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
