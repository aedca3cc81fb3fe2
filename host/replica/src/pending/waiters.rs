//! The leader's queues of waiting clients. `outboard_wire::waiting` describes the steps of a
//! client.
//!
//! A queue belongs to a key and a class, and knows how many clients can find something there: from
//! the engine's last wake, or from the last attempt that found nothing, whichever is later in the
//! log. It gives turns in the order of first attempts, one after the other, and several at once
//! only in a long run. Nothing here is replicated: after a change of the leader, the clients ask
//! the new one, with their old places.
//!
//! If a write is likely to wake a key, the first client gets its turn when that write is proposed. Its
//! attempt then follows the write in the log, and both commit in about the time of one. After a wrong
//! guess, the client finds nothing and keeps its place.
//!
//! A first attempt at a key whose clients have turns is held back until they are served, so that
//! it does not take their elements. It is held for one [`TURN_TIME`] at most.
//!
//! A queue takes hundreds of bytes. So a client with many keys only has a sorted list of them, and
//! joins the queue of a key, in its old place, when that key is woken.
//!
//! Invariant: if a wake follows the last attempt of a client that asks for its turn, some client of
//! that queue makes another attempt.

use super::request::{PendingRequest, RequestContext};
use super::write::WriteCommands;
use crate::reply::{ClientId, Replies};
use outboard_raft::NodeId;
use outboard_sandbox::queue_key;
use outboard_state::state_machine::Wake;
use outboard_wire::client::{CommandRequest, RequestBody, Response};
use outboard_wire::limits::{FEW_KEYS_MAX, TURN_TIME, WAITED_KEYS_MAX};
use outboard_wire::waiting::{Place, Queues, WaitRequest};
use recent_wakes::RecentWakes;
use std::collections::{BTreeMap, BTreeSet};
use wakers::Wakers;

mod recent_wakes;
#[cfg(test)]
mod tests;
mod wakers;

/// Number of hashes of keys for which a node remembers the last wake.
const WAKE_SLOTS: u64 = 1 << 14;
/// Maximum number of clients of one queue that have a turn at the same time.
const TURNS_MAX: u32 = 256;
/// How long before its deadline a request for a turn is answered, in microseconds.
const EARLY_US: u64 = 500_000;
/// How long a client keeps its place after that, in microseconds.
const GRACE_US: u64 = 2_000_000;
/// Number of the arguments of a write that are taken for possible keys, and their maximum length.
const GUESSED_KEYS_MAX: usize = 16;
const GUESSED_KEY_BYTES_MAX: usize = 128;
/// This many keys in the list of a client with many keys take as much memory as one queue.
const LISTED_KEYS_PER_QUEUE: usize = 32;

/// A place, and a hash of its owner.
type WaiterId = (Place, u64);
/// A key and a class; no class for clients that read.
type QueueId = (u64, Option<u64>);

/// All waiting clients, and the latest wakes.
#[derive(Default)]
pub(crate) struct Waiters {
    by_id: BTreeMap<WaiterId, Waiter>,
    queues: BTreeMap<QueueId, Queue>,
    /// The deadline of each client, in microseconds.
    due: BTreeSet<(u64, WaiterId)>,
    /// The sum of the weights of all clients.
    keys: usize,
    /// The sorted keys of each client that has many.
    many_keys: BTreeMap<WaiterId, Vec<u64>>,
    recent_wakes: RecentWakes,
    /// The index of the last wake in each slot of keys. Followers keep it too.
    woken_at: Vec<u64>,
    /// The last index at which any key may have been woken.
    all_woken_at: u64,
    /// The first attempts since the last flush. The wakes that precede them may be among the same
    /// events, so they are looked at after those.
    arrived: Vec<Newcomer>,
    /// The first attempts that are held back, by key.
    newcomers: BTreeMap<u64, Newcomers>,
    /// Number of the attempts in `arrived` and `newcomers`.
    pub(crate) held: usize,
    wakers: Wakers,
}

type Newcomer = (CommandRequest, RequestContext);

/// First attempts that wait for the turns at one key to end.
struct Newcomers {
    until_us: u64,
    requests: Vec<Newcomer>,
}

struct Waiter {
    /// The queues that it has joined.
    queues: Queues,
    /// The number of keys that it counts for.
    weight: usize,
    /// The index of its last attempt.
    after: u64,
    /// Its request for a turn, until that is answered.
    request: Option<RequestContext>,
    /// The node through which it waits, if that is not this one.
    through: Option<NodeId>,
    /// The queue whose turn it has. It then waits in none.
    turn: Option<QueueId>,
    deadline_us: u64,
}

struct Queue {
    database: u8,
    waiting: BTreeSet<WaiterId>,
    /// How many clients can find something, as of the index `known_at`.
    available: u32,
    known_at: u64,
    /// Number of clients that have a turn.
    turns: u32,
    /// Number of turns that have ended since nothing was available.
    run: u32,
}

impl Queue {
    /// Creates the queue of a key that may have been woken at this index.
    fn new(database: u8, known_at: u64) -> Queue {
        Queue { database, waiting: BTreeSet::new(), available: u32::MAX, known_at, turns: 0, run: 0 }
    }

    fn learn(&mut self, index: u64, available: u32) {
        (self.known_at, self.available) = (index, available);
        if available == 0 {
            self.run = 0;
        }
    }
}

fn queue_ids(queues: &Queues) -> impl Iterator<Item = QueueId> {
    queues.keys.iter().map(|key| (*key, queues.class))
}

impl Waiter {
    /// When a request for a turn has to be answered, in microseconds.
    fn deadline_us(request: &RequestContext, now_us: u64) -> u64 {
        let left_us = request.deadline_us.saturating_sub(now_us);
        now_us + left_us - EARLY_US.min(left_us / 2)
    }

    fn through(request: &RequestContext) -> Option<NodeId> {
        match request.reply.client() {
            ClientId::Remote(node, _) => Some(node),
            ClientId::Connection(_) | ClientId::Listener(_) | ClientId::Own | ClientId::Housekeeping(_) => None,
        }
    }
}

impl Waiters {
    /// Whether no client waits or has a turn.
    pub(crate) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// The wakes up to this index are unknown.
    pub(crate) fn forget_wakes(&mut self, index: u64, now_us: u64, replies: &mut Replies) {
        self.on_wakes(&[(index, Wake::All(None))], now_us, replies);
    }

    /// Gives an early turn if the write with this index is likely to wake a client that writes.
    pub(crate) fn on_proposed(&mut self, index: u64, write: &WriteCommands, now_us: u64, replies: &mut Replies) {
        if self.queues.is_empty() {
            return;
        }
        let commands = write.all().iter().map(|command| command.view()).filter(|it| !it.context().may_wait);
        let arguments = commands.flat_map(|it| it.words.iter().skip(1).map(move |word| (it.context().database, word)));
        let mut keys = arguments.take(GUESSED_KEYS_MAX).filter(|(_, word)| word.len() <= GUESSED_KEY_BYTES_MAX);
        let named = keys.find_map(|(database, word)| {
            let key = queue_key(database, word);
            // Clients of several classes may compete for one element.
            let queues = self.queues.range((key, Some(0))..=(key, Some(u64::MAX)));
            queues.filter_map(|(queue_id, queue)| Some((*queue.waiting.first()?, *queue_id))).min()
        });
        if let Some((id, queue_id @ (key, _))) = named
            && self.wakers.on_proposed(index, write.key(), key)
            && !self.has_turns(key)
            && self.by_id[&id].request.as_ref().is_some_and(|request| !request.reply.is_disconnected())
        {
            let left = self.give_turn(queue_id, id, now_us, replies);
            self.drop_unused(left);
        }
    }

    /// The entries up to `applied` were applied, with these wakes.
    pub(crate) fn on_applied(&mut self, applied: u64, wakes: &[(u64, Wake)], now_us: u64, replies: &mut Replies) {
        self.wakers.on_applied(applied, wakes);
        self.on_wakes(wakes, now_us, replies);
    }

    fn on_wakes(&mut self, wakes: &[(u64, Wake)], now_us: u64, replies: &mut Replies) {
        let mut woken = BTreeSet::new();
        for &(index, wake) in wakes {
            let (ids, database, count) = match wake {
                Wake::Key { key, count } => {
                    if count > 0 {
                        self.woken_at.resize(WAKE_SLOTS as usize, 0);
                        self.woken_at[(key % WAKE_SLOTS) as usize] = index;
                        self.recent_wakes.add(index, key);
                        if !self.many_keys.is_empty() {
                            woken.extend(self.join_woken_queue(index, key, replies));
                        }
                    }
                    ((key, None)..=(key, Some(u64::MAX)), None, count)
                }
                Wake::All(database) => {
                    self.all_woken_at = index;
                    for id in Vec::from_iter(self.many_keys.keys().copied()) {
                        let waiter = &self.by_id[&id];
                        if waiter.turn.is_none() && database.is_none_or(|database| database == waiter.queues.database) {
                            woken.extend(self.take_out(id, Response::Turn(true), replies));
                        }
                    }
                    ((0, None)..=(u64::MAX, Some(u64::MAX)), database, u32::MAX)
                }
            };
            for (id, queue) in self.queues.range_mut(ids) {
                if index >= queue.known_at && database.is_none_or(|database| database == queue.database) {
                    queue.learn(index, count);
                    woken.insert(*id);
                }
            }
        }
        woken.into_iter().for_each(|id| self.serve(id, now_us, replies));
    }

    /// Lets the clients that have this key among many join its queues. Returns the queues that
    /// clients have left.
    fn join_woken_queue(&mut self, index: u64, key: u64, replies: &mut Replies) -> Vec<QueueId> {
        let mut overflowing = Vec::new();
        for (id, keys) in &self.many_keys {
            let waiter = self.by_id.get_mut(id).expect("only a known client has keys");
            if waiter.turn.is_some() || index <= waiter.after || keys.binary_search(&key).is_err() {
                continue;
            }
            let Queues { database, class, keys: joined } = &mut waiter.queues;
            let queue = self.queues.entry((key, *class)).or_insert_with(|| Queue::new(*database, index));
            if queue.waiting.insert(*id) {
                joined.push(key);
            }
            if joined.len() > FEW_KEYS_MAX {
                overflowing.push(*id);
            }
        }
        // These clients begin again without queues, after another attempt.
        overflowing.into_iter().flat_map(|id| self.take_out(id, Response::Turn(true), replies)).collect()
    }

    /// The queues that a client with these sorted keys has to join at once, because they were
    /// woken after its attempt. `None` if it has to make another attempt instead.
    fn woken_among(&self, keys: &[u64], after: u64) -> Option<Vec<u64>> {
        let woken = self.recent_wakes.among(keys, after)?;
        (self.all_woken_at <= after && woken.len() <= FEW_KEYS_MAX).then(|| woken.into_iter().collect())
    }

    /// The last index at which a key may have been woken.
    fn woken_at(&self, key: u64) -> u64 {
        self.all_woken_at.max(self.woken_at.get((key % WAKE_SLOTS) as usize).copied().unwrap_or(0))
    }

    pub(crate) fn wait(
        &mut self,
        id: WaiterId,
        after: u64,
        mut queues: Queues,
        request: RequestContext,
        now_us: u64,
        replies: &mut Replies,
    ) {
        if self.by_id.get(&id).is_some_and(|known| known.turn.is_some() && known.after == after) {
            // The client has not heard of its turn yet.
            return replies.push(request.reply, Response::Turn(true));
        }
        let deadline_us = Waiter::deadline_us(&request, now_us);
        let through = Waiter::through(&request);
        if self.many_keys.contains_key(&id)
            && let Some(known) = self.by_id.get_mut(&id).filter(|known| known.after == after)
        {
            // The client has missed no wake, but the latest wakes may no longer show that.
            known.through = through;
            if let Some(earlier) = known.request.replace(request) {
                replies.push(earlier.reply, Response::Turn(false));
            }
            return self.set_deadline(id, deadline_us);
        }
        let mut affected = self.take_out(id, Response::Turn(false), replies);
        let count = queues.keys.len();
        let weight = count.clamp(1, FEW_KEYS_MAX) + count.saturating_sub(FEW_KEYS_MAX) / LISTED_KEYS_PER_QUEUE;
        let mut many_keys = None;
        let mut must_try_again = false;
        if count > FEW_KEYS_MAX {
            let keys = many_keys.insert(std::mem::take(&mut queues.keys));
            keys.sort_unstable();
            match self.woken_among(keys, after) {
                Some(woken) => queues.keys = woken,
                None => must_try_again = true,
            }
        }
        if must_try_again || queues.class.is_none() && queues.keys.iter().any(|key| self.woken_at(*key) > after) {
            replies.push(request.reply, Response::Turn(true));
        } else if self.keys + weight > WAITED_KEYS_MAX {
            replies.push(request.reply, Response::Overloaded);
        } else {
            for queue_id in queue_ids(&queues) {
                let new = Queue::new(queues.database, self.woken_at(queue_id.0));
                let queue = self.queues.entry(queue_id).or_insert(new);
                if queues.class.is_none() {
                    // Reads wait for different things, so every later wake counts.
                    queue.learn(0, 0);
                } else if after >= queue.known_at {
                    queue.learn(after, 0);
                }
                queue.waiting.insert(id);
                affected.push(queue_id);
            }
            self.keys += weight;
            self.many_keys.extend(many_keys.map(|keys| (id, keys)));
            self.due.insert((deadline_us, id));
            let request = Some(request);
            self.by_id.insert(id, Waiter { queues, weight, after, request, through, turn: None, deadline_us });
        }
        affected.into_iter().for_each(|id| self.serve(id, now_us, replies));
    }

    pub(crate) fn leave(&mut self, id: WaiterId, now_us: u64, replies: &mut Replies) {
        self.take_out(id, Response::Turn(false), replies).into_iter().for_each(|id| self.serve(id, now_us, replies));
    }

    /// Removes a client and answers its request. Returns the queues that must be served now.
    fn take_out(&mut self, id: WaiterId, answer: Response, replies: &mut Replies) -> Vec<QueueId> {
        let Some(waiter) = self.by_id.remove(&id) else { return Vec::new() };
        self.due.remove(&(waiter.deadline_us, id));
        self.keys -= waiter.weight;
        self.many_keys.remove(&id);
        if let Some(request) = waiter.request {
            replies.push(request.reply, answer);
        }
        if let Some(turn) = waiter.turn {
            let queue = self.queues.get_mut(&turn).expect("a queue exists while a client has its turn");
            queue.turns -= 1;
            queue.run = queue.run.saturating_add(u32::from(queue.available > 0));
            return vec![turn];
        }
        let ids: Vec<QueueId> = queue_ids(&waiter.queues).collect();
        ids.iter().for_each(|queue| self.dequeue(*queue, id));
        ids
    }

    fn dequeue(&mut self, queue: QueueId, id: WaiterId) {
        if let Some(queue) = self.queues.get_mut(&queue) {
            queue.waiting.remove(&id);
        }
    }

    /// Gives the turns that a queue can give, and drops queues that nobody uses.
    fn serve(&mut self, queue_id: QueueId, now_us: u64, replies: &mut Replies) {
        let mut left = vec![queue_id];
        while let Some(queue) = self.queues.get_mut(&queue_id)
            && queue.turns < queue.available.min(TURNS_MAX).min(1 + queue.run / 4)
            && let Some(id) = queue.waiting.first().copied()
        {
            let waiter = self.by_id.get_mut(&id).expect("every client in a queue is known");
            let has_left = waiter.request.as_ref().is_some_and(|request| request.reply.is_disconnected());
            if has_left || queue_id.1.is_none() {
                left.extend(self.take_out(id, Response::Turn(true), replies));
                continue;
            }
            left.extend(self.give_turn(queue_id, id, now_us, replies));
        }
        self.drop_unused(left);
    }

    /// Returns the queues that the client has left.
    fn give_turn(&mut self, queue_id: QueueId, id: WaiterId, now_us: u64, replies: &mut Replies) -> Vec<QueueId> {
        self.queues.get_mut(&queue_id).expect("the client waits in this queue").turns += 1;
        let waiter = self.by_id.get_mut(&id).expect("every client in a queue is known");
        waiter.turn = Some(queue_id);
        if let Some(request) = waiter.request.take() {
            replies.push(request.reply, Response::Turn(true));
        }
        let ids: Vec<QueueId> = queue_ids(&waiter.queues).collect();
        ids.iter().for_each(|queue| self.dequeue(*queue, id));
        self.set_deadline(id, now_us + TURN_TIME.as_micros() as u64);
        ids
    }

    fn drop_unused(&mut self, ids: Vec<QueueId>) {
        for id in ids {
            if self.queues.get(&id).is_some_and(|queue| queue.waiting.is_empty() && queue.turns == 0) {
                self.queues.remove(&id);
            }
        }
    }

    fn set_deadline(&mut self, id: WaiterId, deadline_us: u64) {
        let waiter = self.by_id.get_mut(&id).expect("only a known client has a deadline");
        self.due.remove(&(std::mem::replace(&mut waiter.deadline_us, deadline_us), id));
        self.due.insert((deadline_us, id));
    }

    /// Answers requests whose time is nearly up, and passes on the turns of silent clients.
    pub(crate) fn expire(&mut self, now_us: u64, replies: &mut Replies) {
        while let Some((deadline_us, id)) = self.due.first().copied()
            && deadline_us <= now_us
        {
            let waiter = self.by_id.get_mut(&id).expect("only a known client has a deadline");
            if let Some(request) = waiter.request.take() {
                replies.push(request.reply, Response::Turn(false));
                self.set_deadline(id, now_us + GRACE_US);
                continue;
            }
            // The next clients may have gone too, so more of them get a turn at once.
            if let Some(queue) = waiter.turn.and_then(|turn| self.queues.get_mut(&turn)) {
                queue.run = queue.run.saturating_add(4);
            }
            self.leave(id, now_us, replies);
        }
    }

    /// The connection to a node was lost. Its clients ask again if they still exist.
    pub(crate) fn on_peer_lost(&mut self, peer: NodeId, now_us: u64, replies: &mut Replies) {
        let ids = self.by_id.iter().filter(|(_, waiter)| waiter.through == Some(peer)).map(|(id, _)| *id);
        let lost = ids.collect::<Vec<_>>().into_iter().flat_map(|id| self.take_out(id, Response::Turn(false), replies));
        lost.collect::<Vec<_>>().into_iter().for_each(|id| self.serve(id, now_us, replies));
    }

    fn has_turns(&self, key: u64) -> bool {
        self.queues.range((key, None)..=(key, Some(u64::MAX))).any(|(_, queue)| queue.turns > 0)
    }

    /// Whether a command is a first attempt, and other clients wait who may have to go first.
    pub(crate) fn must_hold(&self, command: &CommandRequest) -> bool {
        let context = command.command().context();
        context.may_wait && !context.has_waited && !self.by_id.is_empty()
    }

    /// Keeps a first attempt until [`Waiters::take_newcomers`] returns it.
    pub(crate) fn hold(&mut self, command: CommandRequest, request: RequestContext) {
        self.arrived.push((command, request));
        self.held += 1;
    }

    /// Returns the first attempts that need not be held back any longer.
    pub(crate) fn take_newcomers(&mut self, now_us: u64) -> Vec<Newcomer> {
        let mut ready = Vec::new();
        for newcomer in std::mem::take(&mut self.arrived) {
            // Any argument counts as a key, because only the engine knows which are.
            let (context, words) = (newcomer.0.command().context(), newcomer.0.command().words);
            let mut keys = words.iter().skip(1).take(FEW_KEYS_MAX).map(|word| queue_key(context.database, word));
            let new = Newcomers { until_us: now_us.saturating_add(TURN_TIME.as_micros() as u64), requests: Vec::new() };
            match keys.find(|key| self.has_turns(*key)) {
                Some(key) => self.newcomers.entry(key).or_insert(new).requests.push(newcomer),
                None => ready.push(newcomer),
            }
        }
        let is_due = |key: &u64, newcomers: &Newcomers| newcomers.until_us <= now_us || !self.has_turns(*key);
        let due: Vec<u64> = self.newcomers.iter().filter(|(key, it)| is_due(key, it)).map(|(key, _)| *key).collect();
        let due = due.iter().filter_map(|key| self.newcomers.remove(key));
        ready.splice(..0, due.flat_map(|newcomers| newcomers.requests));
        self.held -= ready.len();
        ready
    }

    /// Removes all clients, and returns their requests.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = PendingRequest> + use<> {
        (self.queues, self.due, self.keys) = Default::default();
        for (id, keys) in std::mem::take(&mut self.many_keys) {
            self.by_id.get_mut(&id).expect("only a known client has keys").queues.keys = keys;
        }
        let request = |((place, _), Waiter { queues, after, request, .. })| {
            let body = RequestBody::Wait(WaitRequest::Turn { place, after, queues });
            Some(PendingRequest { body, context: request? })
        };
        let command = |(command, context)| PendingRequest { body: RequestBody::Command(command), context };
        let newcomers = self.take_newcomers(u64::MAX).into_iter().map(command);
        std::mem::take(&mut self.by_id).into_iter().filter_map(request).chain(newcomers)
    }
}
