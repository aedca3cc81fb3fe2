//! Long reads: a queue, and the threads that run the waiting reads.
//!
//! The queue serves the clients in turn, so that the only read of one client does not wait behind a
//! thousand reads of another. The threads have a low priority: they mostly use processor time that
//! nothing else on the node needs. A read is cancelled when its client has disconnected, or when a
//! deadline has passed that the client has chosen.

use super::{Reader, seen, too_late};
use crate::clock::Clock;
use crate::published::PublishedState;
use crate::reply_sender::{ReplySender, watch_client};
use crate::threads::lower_priority;
use crate::workers::slow_runs;
use outboard_replica::jobs::Query;
use outboard_replica::reply::{ClientId, ReplyHandle};
use outboard_sandbox::{Failure, Outcome, Sandbox};
use outboard_state::Halt;
use outboard_wire::client::Response;
use outboard_wire::limits::reads::{LONG_READ_BYTES_MIN, LONG_READS_BYTES_MAX};
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The long reads of a node that are waiting for a thread.
pub(crate) struct LongReads {
    sender: ReplySender,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    waiting: FairQueue,
    /// Whether the node is stopping.
    closed: bool,
}

impl LongReads {
    pub(crate) fn new(sender: ReplySender) -> LongReads {
        LongReads { sender, state: Mutex::default(), changed: Condvar::new() }
    }

    /// Adds a read. If the limit is exceeded, the newest reads of the client with the largest share
    /// are refused.
    pub(crate) fn push(&self, mut query: Query) {
        query.command.detach();
        let mut state = self.lock();
        if state.closed {
            drop(state);
            return self.sender.send(query.reply, ending());
        }
        let refused = state.waiting.push(query);
        drop(state);
        self.changed.notify_one();
        refused.into_iter().for_each(|query| self.sender.send(query.reply, Response::Overloaded));
    }

    /// Answers the reads whose deadline has passed or whose client has disconnected.
    pub(crate) fn expire(&self, now_us: u64) {
        let expired = self.lock().waiting.take_expired(now_us);
        expired.into_iter().for_each(|query| self.sender.send(query.reply, too_late()));
    }

    /// Ends the threads and cancels all running and waiting reads.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.closed = true;
        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        self.changed.notify_all();
        waiting.into_queries().for_each(|query| self.sender.send(query.reply, ending()));
    }

    fn is_closed(&self) -> bool {
        self.lock().closed
    }

    /// Waits for the next read. Returns `None` when the node is stopping.
    fn next(&self) -> Option<Query> {
        let state = self.lock();
        let idle = |state: &mut State| !state.closed && state.waiting.is_empty();
        let state = self.changed.wait_while(state, idle);
        state.unwrap_or_else(PoisonError::into_inner).waiting.pop()
    }

    /// The next read, if one is waiting.
    fn try_next(&self) -> Option<Query> {
        self.lock().waiting.pop()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn ending() -> Response {
    Response::NotDone("the node is stopping".into())
}

/// Waiting reads, which are taken from each client in turn.
#[derive(Default)]
struct FairQueue {
    clients: HashMap<ClientId, Waiting>,
    /// The clients in `clients`, in the order of their turns.
    turns: VecDeque<ClientId>,
    bytes: usize,
}

/// The waiting reads of one client, oldest first.
#[derive(Default)]
struct Waiting {
    queries: VecDeque<Query>,
    bytes: usize,
}

impl FairQueue {
    fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }

    /// Adds a read and returns those that exceed the limit.
    fn push(&mut self, query: Query) -> Vec<Query> {
        let client = query.reply.client();
        let bytes = bytes(&query);
        let waiting = self.clients.entry(client).or_insert_with(|| {
            self.turns.push_back(client);
            Waiting::default()
        });
        waiting.queries.push_back(query);
        waiting.bytes += bytes;
        self.bytes += bytes;
        let mut refused = Vec::new();
        while self.bytes > LONG_READS_BYTES_MAX {
            let most = self.clients.iter().max_by_key(|(_, waiting)| waiting.bytes).map(|(client, _)| *client);
            let client = most.expect("the bytes belong to the reads of a client");
            refused.extend(self.take(client, VecDeque::pop_back));
            if !self.clients.contains_key(&client) {
                self.turns.retain(|turn| *turn != client);
            }
        }
        refused
    }

    /// Removes the next read of the client whose turn it is, and gives the next turn to another
    /// client.
    fn pop(&mut self) -> Option<Query> {
        let client = self.turns.pop_front()?;
        let query = self.take(client, VecDeque::pop_front);
        if self.clients.contains_key(&client) {
            self.turns.push_back(client);
        }
        query
    }

    fn take(&mut self, client: ClientId, from: fn(&mut VecDeque<Query>) -> Option<Query>) -> Option<Query> {
        let waiting = self.clients.get_mut(&client)?;
        let query = from(&mut waiting.queries)?;
        let bytes = bytes(&query);
        waiting.bytes -= bytes;
        self.bytes -= bytes;
        if waiting.queries.is_empty() {
            self.clients.remove(&client);
        }
        Some(query)
    }

    /// Removes the reads whose deadline has passed or whose client has disconnected.
    fn take_expired(&mut self, now_us: u64) -> Vec<Query> {
        let mut unwanted = Vec::new();
        if self.is_empty() {
            return unwanted;
        }
        for query in std::mem::take(self).into_queries() {
            if now_us >= query.deadline_us || query.reply.is_disconnected() {
                unwanted.push(query);
            } else {
                // It fitted before, so nothing is refused.
                self.push(query);
            }
        }
        unwanted
    }

    /// All reads, in the order of the clients' turns.
    fn into_queries(mut self) -> impl Iterator<Item = Query> {
        std::iter::from_fn(move || self.pop())
    }
}

/// Size of a waiting read for the limit, in bytes. A few reads always fit, however long they are.
fn bytes(query: &Query) -> usize {
    (LONG_READ_BYTES_MIN + query.command.view().lengths().sum::<usize>()).min(LONG_READS_BYTES_MAX / 4)
}

/// A thread that runs long reads. A node has several.
pub(crate) struct LongWorker {
    reader: Reader,
    published: PublishedState,
    reads: Arc<LongReads>,
}

impl LongWorker {
    pub(crate) fn new(sandbox: Sandbox, published: PublishedState, reads: Arc<LongReads>) -> LongWorker {
        LongWorker { reader: Reader::new(sandbox, reads.sender.clone()), published, reads }
    }

    /// Runs until the node stops. An error of the sandbox halts the node.
    pub(crate) fn run(mut self, clock: Clock) {
        lower_priority();
        while let Some(query) = self.reads.next() {
            if let Err(halt) = self.answer(query, move || clock.mono_us()) {
                return self.reads.sender.loop_sender.fail(halt);
            }
        }
    }

    /// Runs all waiting reads.
    pub(crate) fn step(&mut self, mono_us: u64) -> Result<(), Halt> {
        while let Some(query) = self.reads.try_next() {
            self.answer(query, move || mono_us)?;
        }
        Ok(())
    }

    fn answer(&mut self, query: Query, mono_us: impl Fn() -> u64 + Clone + Send + Sync + 'static) -> Result<(), Halt> {
        let is_disconnected = watch_client(&query.reply);
        let reads = self.reads.clone();
        let received_us = query.received_us;
        let deadline_us = query.deadline_us;
        let stopwatch = mono_us.clone();
        let started_us = stopwatch();
        let mut published = self.published.get();
        // A Redis client has not chosen its deadline. It waits for its own read as long as the fuel lasts.
        let is_patient = published.limits().is_some() && matches!(query.reply, ReplyHandle::Gateway(_));
        let wanted = move || (is_patient || mono_us() < deadline_us) && !is_disconnected() && !reads.is_closed();
        if started_us >= deadline_us || !wanted() {
            self.reads.sender.send(query.reply, too_late());
            return Ok(());
        }
        // A second run on the new engine would delay the reply.
        published.candidate = None;
        let seen = seen(&published, &query);
        let response = match self.reader.read_watched(&published, &query)? {
            watched @ Some(_) => watched,
            None => self.reader.read(&published, &query, |querier, call| {
                let outcome = querier.query_while(published.view.clone(), call, wanted.clone())?;
                Ok(Some(outcome).filter(|outcome| *outcome != Outcome::Failed(Failure::TimedOut) || wanted()))
            })?,
        };
        self.reader.publish_stats();
        let (metrics, time) = (&self.reads.sender.metrics, Duration::from_micros(stopwatch() - started_us));
        slow_runs::report_command(metrics, published.component.as_deref(), &query.command.words, time);
        // Without a response, it was not a limit that has ended the read.
        let response = response.unwrap_or_else(|| Response::Failed(Failure::TimedOut.to_string()));
        self.reads.sender.send_seen([(query.reply, response, seen)]);
        metrics.observe_read(received_us, started_us, stopwatch());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use outboard_replica::reply::GatewayReply;
    use outboard_wire::gateway::Connected;
    use outboard_wire::gateway::ReplyTo;
    use std::sync::mpsc::{Receiver, Sender, channel};

    /// Clients of a listener and the responses that they have received.
    struct Clients {
        alive: Vec<Arc<Connected>>,
        answers: Sender<(usize, Response)>,
        answered: Receiver<(usize, Response)>,
    }

    impl Clients {
        fn new(count: usize) -> Clients {
            let (answers, answered) = channel();
            Clients { alive: (0..count).map(|_| Arc::<Connected>::default()).collect(), answers, answered }
        }

        fn query(&self, client: usize, argument: Vec<u8>) -> Query {
            let answers = self.answers.clone();
            let answer =
                ReplyTo::callback(Box::new(move |response| answers.send((client, response)).expect("the test waits")));
            Query {
                is_incidental: false,
                command: vec![argument.into()].into(),
                time_ms: None,
                reply: ReplyHandle::Gateway(GatewayReply::new(Arc::downgrade(&self.alive[client]), answer)),
                received_us: 0,
                deadline_us: 1_000,
            }
        }

        fn answers(&self) -> Vec<(usize, Response)> {
            self.answered.try_iter().collect()
        }
    }

    /// The first arguments of all waiting reads, in the order in which they will run.
    fn order(reads: &LongReads) -> Vec<Bytes> {
        std::iter::from_fn(|| reads.try_next()).map(|query| query.command.words[0].clone()).collect()
    }

    #[test]
    fn each_client_has_its_turn() {
        let reads = LongReads::new(ReplySender::alone());
        let clients = Clients::new(3);
        for number in 0..4 {
            reads.push(clients.query(0, vec![0, number]));
        }
        reads.push(clients.query(1, vec![1, 0]));
        reads.push(clients.query(2, vec![2, 0]));
        reads.push(clients.query(2, vec![2, 1]));
        let expected: [&[u8]; 7] = [&[0, 0], &[1, 0], &[2, 0], &[0, 1], &[2, 1], &[0, 2], &[0, 3]];
        assert_eq!(order(&reads), expected);
    }

    #[test]
    fn beyond_the_limit_the_client_with_most_is_refused_and_others_have_room() {
        let reads = LongReads::new(ReplySender::alone());
        let clients = Clients::new(2);
        let large = 1 << 20;
        for _ in 0..LONG_READS_BYTES_MAX / large {
            reads.push(clients.query(0, vec![0; large]));
        }
        assert_eq!(clients.answers(), [(0, Response::Overloaded)], "a read counts more than the size of its arguments");
        reads.push(clients.query(1, vec![1; large]));
        reads.push(clients.query(0, vec![0; large]));
        assert_eq!(clients.answers(), [(0, Response::Overloaded), (0, Response::Overloaded)]);
        assert_eq!(order(&reads).iter().map(|argument| argument[0]).collect::<Vec<_>>()[..3], [0, 1, 0]);
        assert_eq!(reads.lock().waiting.bytes, 0);
    }

    #[test]
    fn a_read_waits_no_longer_than_its_deadline_and_its_client() {
        let reads = LongReads::new(ReplySender::alone());
        let mut clients = Clients::new(3);
        for client in 0..3 {
            reads.push(clients.query(client, vec![client as u8]));
        }
        let query = Query { deadline_us: 2_000, ..clients.query(0, b"patient".to_vec()) };
        reads.push(query);
        clients.alive.remove(1);
        reads.expire(999);
        assert_eq!(clients.answers(), [(1, too_late())], "its client has disconnected");
        reads.expire(1_000);
        assert_eq!(clients.answers(), [(0, too_late()), (2, too_late())]);
        assert_eq!(order(&reads), ["patient"]);
    }

    #[test]
    fn queued_and_later_reads_get_a_response_when_the_node_stops() {
        let reads = LongReads::new(ReplySender::alone());
        let clients = Clients::new(1);
        reads.push(clients.query(0, Vec::new()));
        reads.close();
        reads.push(clients.query(0, Vec::new()));
        assert_eq!(clients.answers(), [(0, ending()), (0, ending())]);
        assert!(reads.next().is_none() && reads.is_closed());
    }
}
