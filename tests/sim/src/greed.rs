//! Greedy clients. They call a command cheaply, so that the leader expects little of it, and then pipeline
//! hundreds of expensive calls. Meanwhile, no other client may wait longer than [`WAIT_US_MAX`].
//!
//! A node applies a batch in an instant. Its tables are then busy for as long as the fuel of the expensive
//! calls lasts at [`FUEL_PER_SECOND`]. A stepped node does not report its fuel, so each call leaves a key
//! with its log index.

use crate::checks::{Checked, violation};
use crate::clients::{Purpose, command};
use crate::node::Input;
use crate::plan::{MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use outboard_node::stepped::{ListenerClient, SteppedNode};
use outboard_raft::{Entry, Payload, RoleKind};
use outboard_sandbox::{Applier, Moment, Outcome};
use outboard_store::{MemoryStore, Store, Transaction};
use outboard_wire::client::{Consistency, Request, Response};
use outboard_wire::command::TimestampedCommand;
use outboard_wire::limits::FUEL_PER_SECOND;
use outboard_wire::limits::writes::OVERRUN_FACTOR;
use std::collections::{BTreeMap, BTreeSet};

const CHECK: &str = "fair turns";
/// Number of greedy connections.
const CONNECTIONS: usize = 5;
/// Number of cheap calls of each connection, and then of expensive ones.
const CALLS: usize = 256;
/// Duration of an expensive call, in microseconds.
const CALL_US: u64 = 25 * MILLI;
const CALL_FUEL: u64 = FUEL_PER_SECOND / SECOND * CALL_US;
/// The longest wait of another client, in microseconds.
const WAIT_US_MAX: u64 = 250 * MILLI + CALL_US;
/// How long the other clients keep asking, in microseconds. Each node really runs the expensive calls, so
/// the simulation ends then, with most of them still queued.
const LASTS_US: u64 = 1_200 * MILLI;
/// A node runs a call this often if it needs more than a part of its allowance, to measure it.
const MEASURED_RUNS: u64 = 3;
/// The beginning of the keys that the expensive calls leave.
const KEY: &str = "burnt";

/// A step of the greedy clients and the others.
#[derive(Copy, Clone, Debug)]
pub(crate) enum GreedStep {
    /// The greedy clients connect and make their cheap calls, if the cluster is ready.
    Connect,
    /// Another client sends a command.
    Ask,
    /// The time of a command that another client has sent is over.
    Deadline { asked_us: u64 },
    /// The simulation ends.
    End,
}

#[derive(Default)]
pub(crate) struct Greed {
    /// The greedy connections, each with its node.
    connections: Vec<(usize, ListenerClient)>,
    /// The connections of the other clients that wait, by the time of their command in microseconds.
    modest: BTreeMap<u64, ListenerClient>,
    /// Number of cheap calls that were answered.
    cheap_replies: usize,
    /// The fuel that the leader has expected of each entry.
    expected_fuel: BTreeMap<u64, u64>,
    /// The expensive calls that have taken their time, each as a node and a log index.
    charged: BTreeSet<(usize, u64)>,
    /// The time until which the tables of each node are busy, in microseconds.
    busy_until: BTreeMap<usize, u64>,
}

impl Greed {
    /// How much longer the tables of a node are busy, in microseconds.
    pub(crate) fn busy_us(&self, node: usize, now_us: u64) -> u64 {
        self.busy_until.get(&node).map_or(0, |until| until.saturating_sub(now_us))
    }
}

impl Simulation<'_> {
    pub(crate) fn on_greed_step(&mut self, step: GreedStep) -> Checked {
        match step {
            GreedStep::Connect => self.connect_greedy_clients(),
            GreedStep::Ask => self.ask_modestly(),
            GreedStep::Deadline { asked_us } if self.greed.modest.contains_key(&asked_us) => {
                return violation(CHECK, format!("a cheap command has no reply after {WAIT_US_MAX} us"));
            }
            GreedStep::Deadline { .. } => {}
            GreedStep::End => self.done = true,
        }
        Ok(())
    }

    fn connect_greedy_clients(&mut self) {
        let count = self.nodes.len();
        let is_ready = |node: usize| {
            let mut peers = (0..count).filter(|peer| *peer != node);
            let has_level = |live: &SteppedNode| {
                live.running().1.is_some() && live.status().format_level >= self.plan.format_level()
            };
            self.nodes[node].live.as_ref().is_some_and(has_level) && peers.all(|peer| self.is_linked(node, peer))
        };
        if !(0..count).all(is_ready) {
            return self.plan_in(100 * MILLI, Step::Greed(GreedStep::Connect));
        }

        for number in 0..CONNECTIONS {
            let node = self.streams.clients.below(count as u64) as usize;
            self.greed.connections.push((node, ListenerClient::new(number)));
        }
        self.send_calls(0);
    }

    /// Lets each greedy connection pipeline its calls.
    fn send_calls(&mut self, rounds: u64) {
        for (node, client) in self.greed.connections.clone() {
            for _ in 0..CALLS {
                let arguments = vec!["BURN".into(), KEY.into(), rounds.to_string()];
                self.send_on(node, &client, arguments, Purpose::Greedy { is_expensive: rounds > 0 });
            }
        }
    }

    fn send_on(&mut self, node: usize, client: &ListenerClient, arguments: Vec<String>, purpose: Purpose) {
        let request = Request { timeout_ms: 5_000, body: command(arguments, Consistency::Linearizable, None) };
        let ticket = self.new_ticket(node, &request, purpose);
        self.push_input(node, Input::ListenerRequest { ticket, client: client.clone(), request });
    }

    pub(crate) fn on_greedy_response(&mut self, is_expensive: bool, response: &Response) -> Checked {
        if !matches!(response, Response::Reply(_)) {
            return violation(CHECK, format!("a greedy client got {response:?}"));
        }
        self.figures.greedy_writes += u64::from(is_expensive);
        self.greed.cheap_replies += usize::from(!is_expensive);

        if !is_expensive && self.greed.cheap_replies == CONNECTIONS * CALLS {
            self.send_calls(self.rounds_per_call());
            self.plan_in(0, Step::Greed(GreedStep::Ask));
            self.plan_in(LASTS_US, Step::Greed(GreedStep::End));
        }
        Ok(())
    }

    /// Returns the number of rounds for which BURN needs [`CALL_FUEL`].
    fn rounds_per_call(&self) -> u64 {
        const ROUNDS: u64 = 100_000;
        let mut applier = Applier::new(&self.engines.sandbox, self.engines.chaos.clone(), 1);
        let mut fuel_of = |rounds: u64| {
            let mut txn = Transaction::new(MemoryStore::new().view());
            let at = Moment { index: 1, time_ms: 0, seed: 0 };
            let outcome = applier.apply(&mut txn, at, &[b"BURN", KEY.as_bytes(), rounds.to_string().as_bytes()]);
            assert!(matches!(outcome, Ok(Outcome::Reply(_))), "BURN has the fuel for {rounds} rounds");
            applier.on_discarded();
            applier.fuel_spent()
        };
        ROUNDS * CALL_FUEL / fuel_of(ROUNDS)
    }

    /// Sends a cheap write or a read on a new connection to any node.
    fn ask_modestly(&mut self) {
        let random = &mut self.streams.clients;
        let node = random.below(self.nodes.len() as u64) as usize;
        let words: &[&str] = if random.percent(50) { &["SET", "modest", "1"] } else { &["GET", "modest"] };
        let after = random.between(MILLI, 30 * MILLI);

        let asked_us = self.now;
        let client = ListenerClient::new(CONNECTIONS + asked_us as usize);
        self.send_on(node, &client, words.iter().map(ToString::to_string).collect(), Purpose::Modest { asked_us });
        self.greed.modest.insert(asked_us, client);
        self.plan_in(WAIT_US_MAX, Step::Greed(GreedStep::Deadline { asked_us }));
        self.plan_in(after, Step::Greed(GreedStep::Ask));
    }

    pub(crate) fn on_modest_response(&mut self, asked_us: u64, response: &Response) -> Checked {
        self.greed.modest.remove(&asked_us);

        // A real leader replies only at the end of the batch.
        let leads =
            |node: &usize| self.nodes[*node].live.as_ref().is_some_and(|it| it.raft().role() == RoleKind::Leader);
        let rest_us = (0..self.nodes.len()).find(leads).map_or(0, |leader| self.greed.busy_us(leader, self.now));
        let waited_us = self.now - asked_us + rest_us;

        self.figures.answered += 1;
        self.figures.waited_max_us = self.figures.waited_max_us.max(waited_us);
        if matches!(response, Response::Reply(_)) && waited_us <= WAIT_US_MAX {
            return Ok(());
        }
        violation(CHECK, format!("a cheap command got {response:?} after {waited_us} us"))
    }

    /// Notes what the leader has expected of the entries that a node is about to apply.
    pub(crate) fn note_expected_fuel(&mut self, entries: &[Entry]) {
        for entry in entries.iter().filter(|_| self.plan.has_greedy_clients) {
            if let Payload::Command(payload) = &entry.payload
                && let Ok(stamped) = TimestampedCommand::decode(payload)
            {
                self.greed.expected_fuel.insert(entry.index.0, u64::from(stamped.expected_kilofuel) * 1_000);
            }
        }
    }

    /// Keeps the tables of a node busy for the expensive calls in the batch that it has just applied.
    pub(crate) fn charge_fuel(&mut self, node: usize) {
        if !self.plan.has_greedy_clients {
            return;
        }
        let index_in = |key: &[u8]| str::from_utf8(key).ok()?.strip_prefix(KEY)?.parse::<u64>().ok();
        let mut busy_us = 0;
        for index in self.nodes[node].store.engine_records().filter_map(|(_, key, _)| index_in(&key)) {
            if self.greed.charged.insert((node, index)) {
                // An entry of which nothing is expected is not measured.
                let expected = self.greed.expected_fuel.get(&index).copied().unwrap_or(0);
                let is_measured = expected > 0 && CALL_FUEL > expected * OVERRUN_FACTOR / MEASURED_RUNS;
                busy_us += CALL_US * if is_measured { MEASURED_RUNS } else { 1 };
            }
        }
        self.greed.busy_until.insert(node, self.now + busy_us);
    }
}
