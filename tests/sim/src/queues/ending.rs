//! The checks of the queues after the cluster has recovered:
//!
//! 1. Every open return must run, or its delivery must be confirmed. If the engine has no queues, the operator
//!    upgrades to one that has.
//! 2. Every blocked client whose queue has an element must be served, and the ledger must be right.
//! 3. While the other clients keep asking for their turns, the log must come to rest.
//! 4. Each of them must still be served by a push. The simulation ends when none is left.

use super::client::QueueClient;
use super::word::Word;
use super::{QUEUES, QueueStep, Return, text_of};
use crate::checks::{Checked, violation};
use crate::clients::Purpose;
use crate::plan::{MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use crate::steps::OWN_REPLY_US;
use outboard_raft::{Entry, Payload};
use outboard_wire::client::{RequestBody, Response, TransactionRequest};
use outboard_wire::command::{Command, TimestampedCommand};

/// Time limit for each of these steps, in microseconds. It allows for several requests that time
/// out, and for turns that go to dead clients.
const STEP_US_MAX: u64 = 15 * SECOND;
/// The same for the returns. A node claims a long reply for as long as it waits to apply the entry itself,
/// also if a snapshot has replaced that entry. A return that has failed waits as long.
const RETURNS_US_MAX: u64 = OWN_REPLY_US + 2 * STEP_US_MAX;
/// Pause between two attempts of the operator to bring the queues back, in microseconds.
const UPGRADE_PAUSE_US: u64 = SECOND;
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
    Returning,
    Serving,
    Resting,
    Pushing,
}

impl Simulation<'_> {
    /// The cluster has recovered. Ends the simulation, after the checks of its queues.
    pub(crate) fn end_with_queues(&mut self) {
        self.done = !self.plan.queues;
        self.begin_stage(Stage::Returning);
    }

    fn begin_stage(&mut self, stage: Stage) {
        self.queues.ending = Some(Ending { stage, since_us: self.now, unserved: Vec::new() });
        self.inspect_later();
    }

    fn inspect_later(&mut self) {
        self.plan_in(PAUSE_US, Step::Queue(QueueStep::Inspect));
    }

    /// Notes the returns among the entries that a node applies. All entries but the nodes' own upkeep end
    /// the log's rest.
    pub(crate) fn note_writes(&mut self, entries: &[Entry]) {
        for entry in entries.iter().filter(|_| self.plan.queues) {
            let Payload::Command(payload) = &entry.payload else { continue };
            let command = TimestampedCommand::decode(payload).map(|stamped| stamped.command);
            if let Ok(Command::Return { entry: taken_at, .. }) = command {
                self.queues.returns.entry(entry.index.0).or_insert(Return { taken_at, at_us: self.now });
                self.queues.decided += 1;
            }
            if self.queues.ending.is_some() && !matches!(command, Ok(Command::CheckContent { .. })) {
                self.queues.clients.iter_mut().for_each(|client| client.renewals = 0);
            }
        }
    }

    fn has_open_returns(&self) -> bool {
        let mut running = self.members().into_iter().filter_map(|node| self.nodes[node].live.as_ref());
        running.any(|live| live.metrics().returns().1 > 0)
    }

    /// Returns whether an attempt is not decided, or an element may still go back.
    fn are_queues_busy(&self) -> bool {
        self.queues.clients.iter().any(QueueClient::is_attempting) || self.has_open_returns()
    }

    pub(super) fn inspect_queues(&mut self) -> Checked {
        let ending = self.queues.ending.as_ref().expect("the cluster has recovered");
        if ending.stage == Stage::Returning {
            return self.await_returns(ending.since_us);
        }
        if self.now - ending.since_us > STEP_US_MAX {
            return match &ending.unserved[..] {
                [] if ending.stage == Stage::Resting => violation("waiting", "blocked clients keep writing to the log"),
                [] => violation("wake-ups", "the commands of the queues do not end"),
                clients => violation("wake-ups", format!("the clients {clients:?} stay blocked beside an element")),
            };
        }
        let is_busy = self.are_queues_busy();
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

    fn await_returns(&mut self, since_us: u64) -> Checked {
        if !self.has_open_returns() {
            self.begin_stage(Stage::Serving);
        } else if self.now - since_us > RETURNS_US_MAX {
            return violation("queues", "a return stays open");
        } else if self.bring_queues_back() {
            self.plan_in(UPGRADE_PAUSE_US, Step::Queue(QueueStep::Inspect));
        } else {
            self.inspect_later();
        }
        Ok(())
    }

    /// Handles the content of the queues. It was requested after `decided` decisions.
    pub(crate) fn on_queue_contents(&mut self, decided: u64, response: &Response) -> Checked {
        let is_current = decided == self.queues.decided && !self.are_queues_busy();
        let (Response::Replies(replies), true) = (response, is_current) else {
            self.inspect_later();
            return Ok(());
        };
        let parse = |reply: &[u8]| text_of(reply).split_ascii_whitespace().map(Word::parse).collect();
        let Some(contents) = replies.iter().map(|reply| parse(reply)).collect::<Option<Vec<Vec<Word>>>>() else {
            return violation("responses", format!("the queues were read as {replies:?}"));
        };
        self.queues.ledger.check(&contents)?;
        self.check_repeats()?;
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
