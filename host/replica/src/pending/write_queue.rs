//! The leader's queue of writes that wait until expensive ones are applied.
//!
//! Entries are applied one after another, so an expensive entry delays everything behind it in the
//! log. The leader therefore proposes only as many expensive writes as can be applied within a
//! moment, and keeps the others in this queue. Cheap writes are proposed at once: they only wait
//! for the few expensive entries that are already in the log.
//!
//! Invariant: the writes of one client are proposed in the order in which they arrived.

use super::request::{PendingRequest, RequestContext};
use crate::reply::ClientId;
use outboard_raft::Index;
use outboard_state::command_costs::CommandCosts;
use outboard_wire::Blob;
use outboard_wire::client::{CommandRequest, Owner, RequestBody, TransactionRequest, argument_bytes};
use outboard_wire::command::Command;
use outboard_wire::limits::ENTRY_FUEL_MAX;
use outboard_wire::limits::writes::{CHEAP_FUEL_MAX, UNAPPLIED_FUEL_MAX, WAITING_BYTES_MAX};
use std::collections::{BTreeMap, HashMap, VecDeque};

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
    /// For each client, the number of its queued writes and the turn of the last one.
    clients: HashMap<ClientId, (usize, Turn)>,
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
}

/// A write of the engine's data, with its estimated cost.
pub(crate) struct Write {
    pub(crate) commands: WriteCommands,
    pub(crate) context: RequestContext,
    /// Estimated fuel; `None` if this node has never applied one of the commands.
    pub(crate) estimate: Option<u64>,
}

impl Write {
    /// The fuel that the write counts for. Without an estimate, that is the limit for an entry.
    pub(crate) fn fuel(&self) -> u64 {
        self.estimate.unwrap_or(ENTRY_FUEL_MAX)
    }
}

/// The commands of a write, which become one log entry.
pub(crate) enum WriteCommands {
    One(CommandRequest),
    Transaction(TransactionRequest),
}

impl WriteCommands {
    /// Estimates the fuel, if this node has applied each of the commands before.
    pub(crate) fn estimate(&self, costs: &CommandCosts) -> Option<u64> {
        match self {
            WriteCommands::One(command) => costs.expected(&command.arguments),
            WriteCommands::Transaction(transaction) => {
                let fuel: Option<u64> = transaction.commands.iter().map(|command| costs.expected(command)).sum();
                Some(fuel?.min(ENTRY_FUEL_MAX))
            }
        }
    }

    /// The content of the log entry.
    pub(crate) fn to_entry(&self, owner: &Owner) -> Command<'_> {
        match self {
            WriteCommands::One(CommandRequest { arguments, id: None, .. }) => Command::Engine(blobs(arguments)),
            WriteCommands::One(CommandRequest { arguments, id: Some(id), .. }) => {
                Command::SessionCommand { id: *id, owner: owner.clone(), arguments: blobs(arguments) }
            }
            WriteCommands::Transaction(TransactionRequest { commands, watcher, id }) => {
                let commands = commands.iter().map(|command| blobs(command)).collect();
                Command::Transaction { commands, watcher: *watcher, id: *id, owner: owner.clone() }
            }
        }
    }

    fn argument_bytes(&self) -> usize {
        match self {
            WriteCommands::One(command) => argument_bytes(&command.arguments),
            WriteCommands::Transaction(transaction) => transaction.argument_bytes(),
        }
    }
}

impl From<WriteCommands> for RequestBody {
    fn from(commands: WriteCommands) -> RequestBody {
        match commands {
            WriteCommands::One(command) => RequestBody::Command(command),
            WriteCommands::Transaction(transaction) => RequestBody::Transaction(transaction),
        }
    }
}

/// Borrows arguments for a log entry.
pub(crate) fn blobs(arguments: &[bytes::Bytes]) -> Vec<Blob<'_>> {
    arguments.iter().map(|argument| Blob(argument)).collect()
}

impl WriteQueue {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Total size of the arguments of the queued writes, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the write if it may be proposed now, and queues it otherwise.
    pub(crate) fn enter(&mut self, write: Write, now_us: u64) -> Option<Write> {
        let fuel = write.fuel();
        let may_pass = fuel <= CHEAP_FUEL_MAX || self.waiting.is_empty() && self.has_room(fuel);
        if may_pass && self.clients.is_empty() {
            return Some(write);
        }
        let client = write.context.reply.client();
        let last = self.clients.get(&client).copied();
        if may_pass && last.is_none() {
            return Some(write);
        }
        let (others, (last_us, _)) = last.unwrap_or_default();
        self.count += 1;
        let turn = (last_us.max(now_us + fuel / FUEL_PER_US * PATIENCE), self.count);
        let bytes = write.commands.argument_bytes();
        self.clients.insert(client, (others + 1, turn));
        self.bytes += bytes;
        self.waiting.insert(turn, Waiting { write, client, bytes });
        None
    }

    /// Removes and returns the next write if it may be proposed now.
    pub(crate) fn next(&mut self, costs: &CommandCosts) -> Option<Write> {
        let (turn, Waiting { write, .. }) = self.waiting.iter_mut().next()?;
        let turn = *turn;
        // An earlier write may have shown what the commands cost.
        write.estimate = write.estimate.or_else(|| write.commands.estimate(costs));
        let fuel = write.fuel();
        if fuel > CHEAP_FUEL_MAX && !self.has_room(fuel) {
            return None;
        }
        self.remove(turn)
    }

    /// Removes and returns the last write if the queue holds too many bytes. The caller has to
    /// reject it.
    pub(crate) fn pop_excess(&mut self) -> Option<RequestContext> {
        if self.bytes <= WAITING_BYTES_MAX {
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
        std::mem::take(&mut self.waiting).into_values().map(|waiting| {
            let Write { commands, context, .. } = waiting.write;
            PendingRequest { body: commands.into(), context }
        })
    }

    /// Removes and returns the writes whose deadline has passed or whose client has disconnected.
    pub(crate) fn take_late(&mut self, now_us: u64) -> Vec<RequestContext> {
        let is_late = |it: &RequestContext| now_us >= it.deadline_us || it.reply.is_disconnected();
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
        let Waiting { write, client, bytes } = self.waiting.remove(&turn)?;
        self.bytes -= bytes;
        if let Some((count, _)) = self.clients.get_mut(&client) {
            *count -= 1;
            if *count == 0 {
                self.clients.remove(&client);
            }
        }
        Some(write)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reply::ReplyHandle;

    use outboard_wire::client::Consistency;

    /// A write from a client of another node. The ticket identifies it.
    fn write(client: u64, ticket: u64, fuel: u64) -> Write {
        let reply = ReplyHandle::of_peer(client, ticket);
        let command = CommandRequest { arguments: Vec::new(), consistency: Consistency::Linearizable, id: None };
        let owner = Owner::Node(2);
        let context =
            RequestContext { encoded: None, owner, reply, received_us: 0, deadline_us: 1_000, maybe_applied: false };
        Write { commands: WriteCommands::One(command), context, estimate: Some(fuel) }
    }

    /// Removes the writes that may be proposed now, and returns their tickets.
    fn released(queue: &mut WriteQueue) -> Vec<u64> {
        std::iter::from_fn(|| queue.next(&CommandCosts::default())).map(|write| write.context.reply.ticket()).collect()
    }

    #[test]
    fn cheap_writes_overtake_expensive_ones_which_are_proposed_one_at_a_time() {
        let mut queue = WriteQueue::default();
        let first = queue.enter(write(1, 1, ENTRY_FUEL_MAX), 0).expect("the queue is empty");
        queue.on_proposed(Index(7), first.fuel());
        for client in 2..=50 {
            assert!(queue.enter(write(client, client, ENTRY_FUEL_MAX), 0).is_none());
        }
        assert!(
            queue.enter(write(99, 99, CHEAP_FUEL_MAX), 0).is_some(),
            "a cheap write is never queued behind those of other clients"
        );
        assert!(queue.enter(write(98, 98, 2 * CHEAP_FUEL_MAX), 0).is_none());
        assert_eq!(released(&mut queue), [], "the first write is not applied yet");
        queue.on_applied(Index(7));
        assert_eq!(
            queue.next(&CommandCosts::default()).expect("there is room").context.reply.ticket(),
            98,
            "the cheapest goes first"
        );
        let next = queue.next(&CommandCosts::default()).expect("nothing expensive is in the log");
        queue.on_proposed(Index(9), next.fuel());
        assert_eq!((next.context.reply.ticket(), released(&mut queue).len(), queue.len()), (2, 0, 48));
    }

    #[test]
    fn writes_with_a_new_command_wait_only_until_the_first_one_has_shown_that_it_is_cheap() {
        let costs = CommandCosts::default();
        let mut queue = WriteQueue::default();
        queue.on_proposed(Index(1), ENTRY_FUEL_MAX);
        for (client, name) in (1..).zip(["SET", "SET", "SET", "SPIN", "SPIN"]) {
            let arguments = vec![name.into()];
            let commands =
                WriteCommands::One(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None });
            let write = Write { estimate: commands.estimate(&costs), commands, ..write(client, client, 0) };
            assert!(queue.enter(write, 0).is_none());
        }
        assert!(queue.next(&costs).is_none());
        costs.record(&[b"SET"], 1_000);
        queue.on_applied(Index(1));
        while let Some(write) = queue.next(&costs) {
            queue.on_proposed(Index(1 + write.context.reply.ticket()), write.fuel());
        }
        assert_eq!(queue.len(), 1, "only the second SPIN still waits");
    }

    #[test]
    fn the_writes_of_one_client_keep_their_order() {
        let mut queue = WriteQueue::default();
        queue.on_proposed(Index(1), ENTRY_FUEL_MAX);
        for (ticket, fuel) in [(1, ENTRY_FUEL_MAX), (2, 1), (3, 1), (4, 2 * CHEAP_FUEL_MAX), (5, 1)] {
            assert!(queue.enter(write(1, ticket, fuel), ticket).is_none(), "an earlier write of this client waits");
        }
        queue.on_applied(Index(1));
        assert_eq!(released(&mut queue), [1, 2, 3, 4, 5]);
        assert!(queue.enter(write(1, 6, 1), 6).is_some(), "the client has no queued writes");
    }

    #[test]
    fn writes_that_wait_end_with_their_time_or_when_this_node_does_not_lead_any_more() {
        let mut queue = WriteQueue::default();
        queue.on_proposed(Index(1), ENTRY_FUEL_MAX);
        (1..=3).for_each(|client| assert!(queue.enter(write(client, client, ENTRY_FUEL_MAX), 0).is_none()));
        assert!(queue.take_late(999).is_empty());
        assert_eq!(queue.take_late(1_000).len(), 3);
        assert!(queue.enter(write(4, 4, ENTRY_FUEL_MAX), 0).is_none());
        assert_eq!(queue.drain().map(|request| request.context.reply.ticket()).collect::<Vec<_>>(), [4]);
        assert!(queue.enter(write(5, 5, ENTRY_FUEL_MAX), 0).is_some(), "entries of the old term no longer count");
    }
}
