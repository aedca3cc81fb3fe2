//! The leader's queue of writes that wait until expensive ones are applied.
//!
//! Entries are applied one after another, so an expensive entry delays everything behind it in the
//! log. The leader therefore proposes only as many expensive writes as can be applied within a
//! moment, and keeps the others in this queue. Cheap writes are proposed at once: they only wait
//! for the few expensive entries that are already in the log.
//!
//! A command that this node has never applied may be cheap or expensive. Its write takes the turn
//! of a cheap one, but counts as the most expensive. Once it is applied, the other writes with that
//! command get the turn of their real cost.
//!
//! Invariant: the writes of one client are proposed in the order in which they arrived.

use super::request::{PendingRequest, RequestContext, is_due};
use super::write::Write;
use crate::reply::ClientId;
use outboard_raft::Index;
use outboard_state::command_costs::CommandCosts;
use outboard_wire::limits::writes::{CHEAP_FUEL_MAX, UNAPPLIED_FUEL_MAX};
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

/// An expensive write lets cheaper ones overtake it if they arrive within its estimated run time
/// multiplied by this factor.
const PATIENCE: u64 = 20;
/// Approximate amount of fuel that an engine uses in one microsecond.
const FUEL_PER_US: u64 = 800;

/// The write queue of a leader. It is empty on all other nodes.
#[derive(Default)]
pub(crate) struct WriteQueue {
    /// Expensive entries that are proposed but not applied here yet, each with its estimated fuel.
    unapplied: VecDeque<(Index, u64)>,
    /// The sum of their fuel.
    unapplied_fuel: u64,
    /// The queued writes, in the order in which they will be proposed.
    waiting: BTreeMap<Turn, Waiting>,
    /// The turns of each client's queued writes.
    clients: HashMap<ClientId, BTreeSet<Turn>>,
    /// Total size of the arguments of the queued writes, in bytes.
    bytes: usize,
    /// Number of writes that were ever queued.
    count: u64,
}

/// Position in the queue: a time in microseconds, then the write's number.
type Turn = (u64, u64);

struct Waiting {
    write: Write,
    client: ClientId,
    bytes: usize,
    /// When the write has entered the queue, in microseconds.
    entered_us: u64,
}

impl WriteQueue {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Total size of the arguments of the queued writes, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether a new write may be proposed now. Any other write has to be queued.
    pub(crate) fn lets_pass(&self, write: &Write) -> bool {
        let fits = write.fuel() <= CHEAP_FUEL_MAX || self.waiting.is_empty() && self.has_room(write.fuel());
        fits && !self.clients.contains_key(&write.context.reply.client())
    }

    /// Queues a write.
    pub(crate) fn push(&mut self, write: Write, now_us: u64) {
        self.count += 1;
        let (client, bytes) = (write.context.reply.client(), write.commands.argument_bytes());
        self.bytes += bytes;
        self.insert(self.count, Waiting { write, client, bytes, entered_us: now_us });
    }

    /// Queues writes that have left the queue before, ahead of the others of their clients.
    pub(crate) fn put_back(&mut self, writes: Vec<Write>, now_us: u64) {
        let clients: BTreeSet<ClientId> = writes.iter().map(|write| write.context.reply.client()).collect();
        let turns: Vec<Turn> =
            clients.iter().filter_map(|client| self.clients.get(client)).flatten().copied().collect();
        let later: Vec<Write> = turns.into_iter().filter_map(|turn| self.remove(turn)).collect();
        for write in writes.into_iter().chain(later) {
            let entered_us = write.context.received_us.min(now_us);
            self.push(write, entered_us);
        }
    }

    /// Lets the writes of a client wait at least until this time.
    pub(crate) fn extend(&mut self, client: ClientId, until_us: u64) {
        for turn in self.clients.get(&client).into_iter().flatten() {
            self.waiting
                .get_mut(turn)
                .expect("every turn of a client belongs to a write")
                .write
                .context
                .extend(until_us);
        }
    }

    /// Gives the write with this number its turn, after all others of its client.
    fn insert(&mut self, number: u64, waiting: Waiting) {
        let turns = self.clients.entry(waiting.client).or_default();
        let (last_us, _) = turns.last().copied().unwrap_or_default();
        let expensive = waiting.write.estimate.filter(|fuel| *fuel > CHEAP_FUEL_MAX);
        let patience_us = expensive.map_or(0, |fuel| fuel / FUEL_PER_US * PATIENCE);
        let turn = (last_us.max(waiting.entered_us + patience_us), number);
        turns.insert(turn);
        self.waiting.insert(turn, waiting);
    }

    /// Gives the writes of a client new turns, with the costs that have become known.
    fn requeue(&mut self, client: ClientId, costs: &CommandCosts) {
        for turn @ (_, number) in self.clients.remove(&client).unwrap_or_default() {
            let mut waiting = self.waiting.remove(&turn).expect("every turn of a client belongs to a write");
            waiting.write.estimate = waiting.write.estimate.or_else(|| waiting.write.commands.estimate(costs));
            self.insert(number, waiting);
        }
    }

    /// Removes and returns the next write if it may be proposed now.
    pub(crate) fn next(&mut self, costs: &CommandCosts) -> Option<Write> {
        // An earlier write may have shown what the commands cost.
        while let Some((_, Waiting { write, client, .. })) = self.waiting.first_key_value()
            && write.estimate.is_none()
            && write.commands.estimate(costs).is_some()
        {
            self.requeue(*client, costs);
        }
        let (&turn, Waiting { write, .. }) = self.waiting.first_key_value()?;
        let fuel = write.fuel();
        if fuel > CHEAP_FUEL_MAX && !self.has_room(fuel) {
            return None;
        }
        self.remove(turn)
    }

    /// Removes and returns the last write if the queue holds more bytes than this. The caller has to
    /// reject it.
    pub(crate) fn pop_excess(&mut self, bytes_max: usize) -> Option<RequestContext> {
        if self.bytes <= bytes_max {
            return None;
        }
        let turn = *self.waiting.last_key_value()?.0;
        self.remove(turn).map(|write| write.context)
    }

    /// Empties the queue when this node no longer leads. Returns the writes in their order.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = PendingRequest> + use<> {
        self.unapplied.clear();
        self.unapplied_fuel = 0;
        self.clients.clear();
        self.bytes = 0;
        std::mem::take(&mut self.waiting).into_values().map(|waiting| waiting.write.into_request())
    }

    /// Removes and returns the writes whose deadline has passed or whose client has disconnected.
    pub(crate) fn take_late(&mut self, now_us: u64) -> Vec<RequestContext> {
        let is_late =
            |it: &RequestContext| is_due(it.received_us, it.deadline_us, now_us) || it.reply.is_disconnected();
        let late = self.waiting.iter().filter(|(_, waiting)| is_late(&waiting.write.context));
        let late: Vec<Turn> = late.map(|(turn, _)| *turn).collect();
        late.into_iter().filter_map(|turn| self.remove(turn)).map(|write| write.context).collect()
    }

    /// A write was appended to the log at `index`.
    pub(crate) fn on_proposed(&mut self, index: Index, fuel: u64) {
        if fuel > CHEAP_FUEL_MAX {
            self.unapplied.push_back((index, fuel));
            self.unapplied_fuel += fuel;
        }
    }

    /// The tables have applied the log up to `applied`.
    pub(crate) fn on_applied(&mut self, applied: Index) {
        while let Some((_, fuel)) = self.unapplied.pop_front_if(|(index, _)| *index <= applied) {
            self.unapplied_fuel -= fuel;
        }
    }

    /// Whether another write with this estimated fuel may be proposed.
    fn has_room(&self, fuel: u64) -> bool {
        self.unapplied.is_empty() || self.unapplied_fuel + fuel <= UNAPPLIED_FUEL_MAX
    }

    fn remove(&mut self, turn: Turn) -> Option<Write> {
        let Waiting { write, client, bytes, .. } = self.waiting.remove(&turn)?;
        self.bytes -= bytes;
        if let Some(turns) = self.clients.get_mut(&client) {
            turns.remove(&turn);
            if turns.is_empty() {
                self.clients.remove(&client);
            }
        }
        Some(write)
    }
}

#[cfg(test)]
mod tests;
