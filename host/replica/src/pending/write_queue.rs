//! The leader's queue of writes that wait until earlier ones are applied.
//!
//! Entries are applied one after another, so each delays everything behind it in the log. The leader
//! therefore proposes only as many writes as can be applied within a moment, and keeps the others here.
//! Cheap and expensive writes have a *lane* each, and neither lane can take all the room in the log.
//! So a cheap write waits only for the few expensive entries that are there already.
//!
//! In each lane, the clients take turns by the fuel of their writes, as in weighted fair queueing. A
//! client that had nothing queued pays little for its first write. So it goes ahead of those that keep the
//! queue full, however many they are.
//!
//! A command that this node has never applied may be cheap or expensive. Its write takes an early turn,
//! but counts as the most expensive. Every write is estimated again when its turn has come.
//!
//! Invariant: the writes of one client are proposed in the order in which they arrived.

use super::request::{PendingRequest, RequestContext, is_due};
use super::write::Write;
use crate::reply::ClientId;
use outboard_raft::Index;
use outboard_state::command_costs::{CommandCosts, Estimate};
use outboard_wire::limits::writes::{
    CHEAP_FUEL_MAX, UNAPPLIED_FUEL_MAX, UNAPPLIED_TOTAL_FUEL_MAX, UNAPPLIED_UNCHECKED_MAX,
};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The first write of a client counts with this fraction of its fuel.
const NEWCOMER_PART: u64 = 16;

/// The write queue of a leader. It is empty on all other nodes.
#[derive(Default)]
pub(crate) struct WriteQueue {
    /// The lanes of the cheap and of the expensive writes.
    lanes: [Lane; 2],
    /// The clients that have queued writes. The first write of each has a turn in its lane.
    clients: BTreeMap<ClientId, Backlog>,
    len: usize,
    /// Total size of the arguments of the queued writes, in bytes.
    bytes: usize,
    /// Number of turns that were ever given.
    count: u64,
    /// Whether the writes of the engine have no overruns, so that only their number limits a burst.
    pub(crate) is_unchecked: bool,
}

#[derive(Default)]
struct Lane {
    /// Entries that are proposed but not applied here yet, each with the fuel that it counts for.
    unapplied: VecDeque<(Index, u64)>,
    /// The sum of their fuel.
    unapplied_fuel: u64,
    turns: BTreeMap<Turn, ClientId>,
    /// The fuel that a client has had if it has always been waiting here.
    served: u64,
}

/// Position in a lane: the fuel that the client will have had after the write, and then a number.
type Turn = (u64, u64);

struct Backlog {
    writes: VecDeque<Write>,
    bytes: usize,
    /// The lane and the turn of the first write.
    place: (usize, Turn),
    /// Whether the client has had a turn since the last [`WriteQueue::take_advancing`].
    has_advanced: bool,
}

/// The lane of a write with this cost, and the fuel that it counts for in the log.
fn lane_of(cost: Estimate) -> (usize, u64) {
    (usize::from(cost.usual > CHEAP_FUEL_MAX), cost.expected.max(CHEAP_FUEL_MAX))
}

/// The fuel by which a write moves the turns of its client back.
fn weight(write: &Write) -> u64 {
    write.estimate.map_or(0, |estimate| estimate.usual).max(CHEAP_FUEL_MAX)
}

impl WriteQueue {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Total size of the arguments of the queued writes, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether a new write may be proposed now. Any other write has to be queued.
    pub(crate) fn lets_pass(&self, write: &Write) -> bool {
        let (lane, _) = lane_of(write.cost());
        self.has_room(write.cost())
            && (self.len == 0
                || self.lanes[lane].turns.is_empty() && !self.clients.contains_key(&write.context.reply.client()))
    }

    /// Queues a write.
    pub(crate) fn push(&mut self, write: Write) {
        let (client, bytes) = (write.context.reply.client(), write.commands.argument_bytes());
        (self.len, self.bytes) = (self.len + 1, self.bytes + bytes);
        if let Some(backlog) = self.clients.get_mut(&client) {
            backlog.writes.push_back(write);
            backlog.bytes += bytes;
        } else {
            let place = self.give_turn(client, &write, None);
            self.clients.insert(client, Backlog { writes: [write].into(), bytes, place, has_advanced: false });
        }
    }

    /// Queues writes that have left the queue before, ahead of the others of their clients.
    pub(crate) fn put_back(&mut self, writes: Vec<Write>) {
        let clients = BTreeSet::from_iter(writes.iter().map(|write| write.context.reply.client()));
        let later = Vec::from_iter(clients.iter().flat_map(|client| self.take_all(*client)));
        writes.into_iter().chain(later).for_each(|write| self.push(write));
        // One of the pipelines may be the next to overrun, and to defer all that is behind it.
        for client in clients {
            let mut backlog = self.clients.remove(&client).expect("its writes are queued");
            if let (true, (lane, turn)) = (backlog.writes.len() > 1, backlog.place) {
                self.lanes[lane].turns.remove(&turn);
                let behind = backlog.writes.len() as u64;
                backlog.place =
                    self.give_turn(client, &backlog.writes[0], Some((lane, self.lanes[lane].served + behind)));
            }
            self.clients.insert(client, backlog);
        }
    }

    /// Lets the writes of a client wait at least until this time.
    pub(crate) fn extend(&mut self, client: ClientId, until_us: u64) {
        let writes = self.clients.get_mut(&client).into_iter().flat_map(|backlog| &mut backlog.writes);
        writes.for_each(|write| write.context.extend(until_us));
    }

    /// The clients that have had a turn since the last call, and still have queued writes. Those should not
    /// time out only because their pipeline is long.
    pub(crate) fn take_advancing(&mut self) -> impl Iterator<Item = ClientId> {
        self.clients.iter_mut().filter_map(|(client, it)| std::mem::take(&mut it.has_advanced).then_some(*client))
    }

    /// Removes and returns the next write if it may be proposed now.
    pub(crate) fn next(&mut self, costs: &CommandCosts) -> Option<Write> {
        while self.len > 0 {
            // A new estimate can move a write into the lane that was looked at before.
            let mut has_moved = false;
            // A single write goes ahead of a pipeline in the other lane too.
            let is_pipeline = |lane: usize| {
                self.lanes[lane]
                    .turns
                    .first_key_value()
                    .is_some_and(|(_, client)| self.clients[client].writes.len() > 1)
            };
            for lane in if is_pipeline(0) && !is_pipeline(1) { [1, 0] } else { [0, 1] } {
                let Some((_, &client)) = self.lanes[lane].turns.first_key_value() else { continue };
                if self.estimate_again(client, costs) {
                    has_moved = true;
                } else if self.has_room(self.clients[&client].writes[0].cost()) {
                    return Some(self.serve(client));
                }
            }
            if !has_moved {
                break;
            }
        }
        None
    }

    /// Gives the first write of a client its present estimate. Returns whether that has changed its turn.
    fn estimate_again(&mut self, client: ClientId, costs: &CommandCosts) -> bool {
        let mut backlog = self.clients.remove(&client).expect("every turn belongs to a client");
        let (first, (lane, turn)) = (&mut backlog.writes[0], backlog.place);
        let before = weight(first);
        first.estimate = first.commands.estimate(costs).or(first.estimate);
        let has_moved = lane_of(first.cost()).0 != lane || weight(first) > 2 * before;
        if has_moved {
            self.lanes[lane].turns.remove(&turn);
            // A client that has more writes is no newcomer.
            let after = (backlog.writes.len() > 1).then_some((lane, turn.0.saturating_sub(before)));
            backlog.place = self.give_turn(client, &backlog.writes[0], after);
        }
        self.clients.insert(client, backlog);
        has_moved
    }

    /// Removes the first write of a client, and gives the next one a turn.
    fn serve(&mut self, client: ClientId) -> Write {
        let mut backlog = self.clients.remove(&client).expect("every turn belongs to a client");
        let (write, (lane, turn)) = (backlog.writes.pop_front().expect("a backlog has a write"), backlog.place);
        let bytes = write.commands.argument_bytes();
        (self.len, self.bytes, backlog.bytes) = (self.len - 1, self.bytes - bytes, backlog.bytes - bytes);
        let Lane { turns, served, .. } = &mut self.lanes[lane];
        *served += weight(&write) / turns.len() as u64;
        turns.remove(&turn);
        if let Some(next) = backlog.writes.front() {
            backlog.place = self.give_turn(client, next, Some((lane, turn.0)));
            backlog.has_advanced = true;
            self.clients.insert(client, backlog);
        }
        write
    }

    /// Gives the first write of a client its turn. `after` has the lane of the write before it, and the
    /// fuel that the client has had there.
    fn give_turn(&mut self, client: ClientId, write: &Write, after: Option<(usize, u64)>) -> (usize, Turn) {
        let (lane, _) = lane_of(write.cost());
        let Lane { turns, served, .. } = &mut self.lanes[lane];
        let end = match after {
            Some((same, had)) if same == lane => had.max(*served) + weight(write),
            Some(_) => *served + weight(write),
            None => *served + weight(write) / NEWCOMER_PART,
        };
        self.count += 1;
        turns.insert((end, self.count), client);
        (lane, (end, self.count))
    }

    /// Removes and returns the newest writes of the clients that hold most, until the queue holds no more
    /// bytes than this. The caller has to reject them.
    pub(crate) fn take_excess(&mut self, bytes_max: usize) -> Vec<RequestContext> {
        let mut excess = Vec::new();
        if self.bytes <= bytes_max {
            return excess;
        }
        let mut clients = Vec::from_iter(self.clients.iter().map(|(client, it)| (Reverse(it.bytes), *client)));
        clients.sort_unstable();
        for (_, client) in clients {
            while self.bytes > bytes_max
                && let Some(write) = self.remove(client, |writes| writes.len() - 1)
            {
                excess.push(write.context);
            }
        }
        excess
    }

    /// Empties the queue when this node no longer leads. Returns the writes, each client's in order.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = PendingRequest> + use<> {
        let all = std::mem::replace(self, WriteQueue { is_unchecked: self.is_unchecked, ..WriteQueue::default() });
        all.clients.into_values().flat_map(|backlog| backlog.writes).map(Write::into_request)
    }

    /// Removes and returns the writes whose deadline has passed or whose client has disconnected.
    pub(crate) fn take_late(&mut self, now_us: u64) -> Vec<RequestContext> {
        let is_late = |Write { context: it, .. }: &Write| {
            is_due(it.received_us, it.deadline_us, now_us) || it.reply.is_disconnected()
        };
        let mut late = Vec::new();
        for (client, backlog) in &self.clients {
            let places = backlog.writes.iter().enumerate().filter(|(_, write)| is_late(write));
            // Each removal moves the later ones forward.
            late.extend(places.enumerate().map(|(removed, (place, _))| (*client, place - removed)));
        }
        late.into_iter().filter_map(|(client, place)| self.remove(client, |_| place)).map(|it| it.context).collect()
    }

    /// A write with this cost was appended to the log at `index`.
    pub(crate) fn on_proposed(&mut self, index: Index, cost: Estimate) {
        let (lane, fuel) = lane_of(cost);
        self.lanes[lane].unapplied.push_back((index, fuel));
        self.lanes[lane].unapplied_fuel += fuel;
    }

    /// The tables have applied the log up to `applied`.
    pub(crate) fn on_applied(&mut self, applied: Index) {
        for Lane { unapplied, unapplied_fuel, .. } in &mut self.lanes {
            while let Some((_, fuel)) = unapplied.pop_front_if(|(index, _)| *index <= applied) {
                *unapplied_fuel -= fuel;
            }
        }
    }

    /// Whether another write with this cost may be proposed.
    fn has_room(&self, cost: Estimate) -> bool {
        let (lane, fuel) = lane_of(cost);
        let Lane { unapplied, unapplied_fuel, .. } = &self.lanes[lane];
        let left_by_other = UNAPPLIED_TOTAL_FUEL_MAX - self.lanes[1 - lane].unapplied_fuel.min(UNAPPLIED_FUEL_MAX);

        let fits = unapplied_fuel + fuel <= left_by_other.min(UNAPPLIED_FUEL_MAX);
        let are_too_many = self.is_unchecked && unapplied.len() >= UNAPPLIED_UNCHECKED_MAX;
        fits && !are_too_many || unapplied.is_empty()
    }

    /// Removes one write of a client. The next one inherits the turn of a first one, until it is estimated.
    fn remove(&mut self, client: ClientId, place: impl FnOnce(&VecDeque<Write>) -> usize) -> Option<Write> {
        let backlog = self.clients.get_mut(&client)?;
        let write = backlog.writes.remove(place(&backlog.writes))?;
        let bytes = write.commands.argument_bytes();
        (self.len, self.bytes, backlog.bytes) = (self.len - 1, self.bytes - bytes, backlog.bytes - bytes);
        if backlog.writes.is_empty() {
            self.take_all(client);
        }
        Some(write)
    }

    fn take_all(&mut self, client: ClientId) -> VecDeque<Write> {
        let Some(Backlog { writes, bytes, place: (lane, turn), .. }) = self.clients.remove(&client) else {
            return VecDeque::new();
        };
        self.lanes[lane].turns.remove(&turn);
        (self.len, self.bytes) = (self.len - writes.len(), self.bytes - bytes);
        writes
    }
}

#[cfg(test)]
mod tests;
