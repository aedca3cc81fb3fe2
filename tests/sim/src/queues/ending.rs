//! The checks of the queues after the cluster has recovered:
//!
//! 1. Every blocked client whose queue has an element must be served, and the ledger must be right.
//! 2. While the other clients keep asking for their turns, the log must come to rest.
//! 3. Each of them must still be served by a push. The simulation ends when none is left.

use super::client::QueueClient;
use super::ledger::Element;
use super::{QUEUES, QueueStep, text_of};
use crate::checks::{Checked, violation};
use crate::clients::Purpose;
use crate::plan::{MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use outboard_raft::{Entry, Payload};
use outboard_wire::client::{RequestBody, Response, TransactionRequest};
use outboard_wire::command::{Command, TimestampedCommand};

/// Time limit for each of these steps, in microseconds. It allows for several requests that time
/// out, and for turns that go to dead clients.
const STEP_US_MAX: u64 = 15 * SECOND;
/// How often each blocked client must be told to ask again while the log rests.
const RENEWALS_MIN: u32 = 2;
/// Pause between two inspections, in microseconds.
const PAUSE_US: u64 = 20 * MILLI;

pub(super) struct Ending {
    stage: Stage,
    /// Time at which the current step began, in microseconds.
    since_us: u64,
    /// The clients that were last seen blocked although their queue had an element.
    unserved: Vec<usize>,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Stage {
    Serving,
    Resting,
    Pushing,
}

impl Simulation<'_> {
    /// The cluster has recovered. Ends the simulation, after the checks of its queues.
    pub(crate) fn end_with_queues(&mut self) {
        self.done = !self.plan.queues;
        self.begin_stage(Stage::Serving);
    }

    fn begin_stage(&mut self, stage: Stage) {
        self.queues.ending = Some(Ending { stage, since_us: self.now, unserved: Vec::new() });
        self.inspect_later();
    }

    fn inspect_later(&mut self) {
        self.plan_in(PAUSE_US, Step::Queue(QueueStep::Inspect));
    }

    /// Notes the entries that a node applies. All but the nodes' own upkeep end the log's rest.
    pub(crate) fn note_writes(&mut self, entries: &[Entry]) {
        let is_upkeep = |entry: &Entry| {
            let Payload::Command(payload) = &entry.payload else { return true };
            TimestampedCommand::decode(payload).is_ok_and(|it| matches!(it.command, Command::CheckContent { .. }))
        };
        if self.queues.ending.is_some() && !entries.iter().all(is_upkeep) {
            self.queues.clients.iter_mut().for_each(|client| client.renewals = 0);
        }
    }

    pub(super) fn inspect_queues(&mut self) -> Checked {
        let ending = self.queues.ending.as_ref().expect("the cluster has recovered");
        if self.now - ending.since_us > STEP_US_MAX {
            return match &ending.unserved[..] {
                [] if ending.stage == Stage::Resting => violation("waiting", "blocked clients keep writing to the log"),
                [] => violation("wake-ups", "the commands of the queues do not end"),
                clients => violation("wake-ups", format!("the clients {clients:?} stay blocked beside an element")),
            };
        }
        let is_busy = self.queues.clients.iter().any(QueueClient::is_attempting);
        let has_rested = |client: &QueueClient| client.blocked_at().is_empty() || client.renewals >= RENEWALS_MIN;
        if ending.stage == Stage::Resting && !is_busy && self.queues.clients.iter().all(has_rested) {
            self.begin_stage(Stage::Pushing);
        } else if ending.stage == Stage::Resting || is_busy {
            self.inspect_later();
        } else {
            let commands = QUEUES.map(|queue| vec!["GET".into(), queue.into()]).to_vec();
            let read = self.request(RequestBody::Transaction(TransactionRequest { commands, watcher: None, id: None }));
            let node = self.node_for_queues();
            self.send_request(node, read, Purpose::QueueContents { decided: self.queues.decided });
        }
        Ok(())
    }

    /// Handles the content of the queues. It was requested after `decided` decisions.
    pub(crate) fn on_queue_contents(&mut self, decided: u64, response: &Response) -> Checked {
        let is_current = decided == self.queues.decided && !self.queues.clients.iter().any(QueueClient::is_attempting);
        let (Response::Replies(replies), true) = (response, is_current) else {
            self.inspect_later();
            return Ok(());
        };
        let parse = |reply: &[u8]| text_of(reply).split_ascii_whitespace().map(str::parse).collect();
        let Ok(contents) = replies.iter().map(|reply| parse(reply)).collect::<Result<Vec<Vec<Element>>, _>>() else {
            return violation("responses", format!("the queues were read as {replies:?}"));
        };
        self.queues.ledger.check(&contents)?;
        let clients = &self.queues.clients;
        let ending = self.queues.ending.as_mut().expect("the cluster has recovered");
        let is_unserved = |client: &usize| clients[*client].blocked_at().iter().any(|at| !contents[*at].is_empty());
        ending.unserved = (0..clients.len()).filter(is_unserved).collect();
        match clients.iter().find_map(|client| client.blocked_at().last().copied()) {
            None => self.done = true,
            Some(_) if !ending.unserved.is_empty() => self.plan_in(10 * PAUSE_US, Step::Queue(QueueStep::Inspect)),
            Some(_) if ending.stage == Stage::Serving => self.begin_stage(Stage::Resting),
            Some(queue) => {
                self.begin_push(0, queue);
                self.send_queue_request(0);
                self.inspect_later();
            }
        }
        Ok(())
    }
}
