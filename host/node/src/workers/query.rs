//! Runs reads on the latest published state, in parallel with writes.
//!
//! ```text
//! core ─▶ short reads: the event loop or a few threads, little fuel for each ─▶ reply
//!              └─ out of fuel ─▶ long reads: fair queue ─▶ threads of low priority ─▶ reply
//! ```
//!
//! The cost of a read is known only after it has run, so each read is first tried as a short one.
//! If it is too long, reads of the same client with the same command skip this attempt for a
//! moment.
//!
//! A node can forward a read to the leader. If such a read is long, the forwarding node runs it
//! itself, and the leader only tells it which index its tables must have reached. Long replies are
//! therefore not sent between nodes, where they would delay the log, unless the disk of the
//! forwarding node keeps it from applying entries.
//!
//! Invariant: the engine and the tables of a read are from the same publication, so a read after an
//! upgrade runs on the new engine.

mod inline;
mod long;
mod queues;
mod reader;

pub(crate) use inline::InlineReads;
pub(crate) use long::{LongReads, LongWorker};
pub(crate) use queues::{QueryQueues, short_read_threads};

use super::slow_runs;
use crate::clock::Clock;
use crate::published::PublishedState;
use crate::reply_sender::ReplySender;
use crate::settings::QUERY_BATCH;
use bytes::Bytes;
use outboard_replica::event::Event;
use outboard_replica::jobs::{Query, RunningReads};
use outboard_replica::reply::{ClientId, PeerReply, ReplyHandle};
use outboard_sandbox::{NodeFault, Sandbox};
use outboard_state::Halt;
use outboard_state::state_machine::Published;
use outboard_store::{PREFETCHED_KEYS_MAX, View};
use outboard_wire::client::Response;
use outboard_wire::engine_change::LogMoment;
use outboard_wire::limits::reads::FORWARDED_REPLY_BYTES_MAX;
use outboard_wire::metrics::ReadDurations;
use reader::{Reader, seen, time_ms};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// How often the worker searches the waiting reads for those whose deadline has passed.
const EXPIRE_EVERY: Duration = Duration::from_millis(100);

/// Time after which the replies of a group of reads do not wait for the others, in microseconds. It
/// also limits their size.
const REPLY_DELAY_US: u64 = 500;

/// Ends the threads for long reads with the worker, also if it panics: the node waits for them.
struct CloseOnDrop(Arc<LongReads>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Runs short reads and passes on long ones.
pub(crate) struct QueryWorker {
    reader: Reader,
    published: PublishedState,
    sender: ReplySender,
    /// Fuel limit of a short read.
    fuel: u64,
    long: Arc<LongReads>,
    recently_long: RecentlyLong,
    running: RunningReads,
    /// Replies that are sent together, so that a pipeline gets them in one packet.
    replies: Vec<(ReplyHandle, Response, Option<LogMoment>)>,
    /// The durations of the reads with those replies.
    durations: ReadDurations,
}

impl QueryWorker {
    /// A read that needs more than `fuel` is passed on to `long`.
    pub(crate) fn new(
        sandbox: Sandbox,
        published_state: PublishedState,
        sender: ReplySender,
        fuel: u64,
        long: Arc<LongReads>,
        running: RunningReads,
    ) -> QueryWorker {
        QueryWorker {
            reader: Reader::new(sandbox, sender.clone()),
            published: published_state,
            sender,
            fuel,
            long,
            recently_long: RecentlyLong::default(),
            running,
            replies: Vec::new(),
            durations: ReadDurations::default(),
        }
    }

    /// Runs until the queue is closed. An error of the sandbox halts the node.
    pub(crate) fn run(mut self, jobs: &Receiver<Vec<Query>>, clock: Clock) {
        let _long = CloseOnDrop(self.long.clone());
        let mut expired_us = 0;
        loop {
            let mut queries = match jobs.recv_timeout(EXPIRE_EVERY) {
                Ok(queries) => queries,
                Err(RecvTimeoutError::Timeout) => Vec::new(),
                Err(RecvTimeoutError::Disconnected) => return,
            };
            while queries.len() < QUERY_BATCH
                && let Ok(more) = jobs.try_recv()
            {
                queries.extend(more);
            }
            if let Err(halt) = self.answer_all(queries, || clock.mono_us()) {
                return self.sender.loop_sender.fail(halt);
            }
            let now_us = clock.mono_us();
            if now_us - expired_us >= EXPIRE_EVERY.as_micros() as u64 {
                self.long.expire(now_us);
                expired_us = now_us;
            }
        }
    }

    /// Runs all queries on the state that is published now.
    pub(crate) fn answer_all(&mut self, queries: Vec<Query>, mono_us: impl Fn() -> u64) -> Result<(), Halt> {
        if queries.is_empty() {
            return Ok(());
        }
        let published = self.published.get();
        let mut queries = VecDeque::from(queries);
        let answered = self.answer_until(u64::MAX, (&published, &published.view), &mut queries, mono_us);
        self.sender.send_all(queries.into_iter().map(|query| (query.reply, unreadable())));
        Ok(answered?)
    }

    /// Runs queries from the front of the list on this view of the published state, until the time
    /// `until_us`. After an error, the list begins with the read that has caused it.
    fn answer_until(
        &mut self,
        until_us: u64,
        (published, view): (&Published, &Arc<dyn View>),
        queries: &mut VecDeque<Query>,
        mono_us: impl Fn() -> u64,
    ) -> Result<(), NodeFault> {
        let count = queries.len();
        let mut started_us = mono_us();
        let mut sent_us = started_us;
        let mut answered = Ok(());
        while let Some(query) = queries.front().filter(|_| started_us < until_us) {
            if (count - queries.len()).is_multiple_of(PREFETCHED_KEYS_MAX) {
                self.reader.prefetch(published, queries.iter());
            }
            let attempt = match self.attempt(published, view, query, started_us) {
                Ok(attempt) => attempt,
                Err(fault) => {
                    answered = Err(fault);
                    break;
                }
            };
            let (query, ended_us) = (queries.pop_front().expect("it has just run"), mono_us());
            match attempt {
                Attempt::NotRun(response) => self.sender.send(query.reply, response),
                Attempt::TooLong => self.pass_to_long_reads(published, query),
                Attempt::Answered(response) => {
                    if query.reply.is_for_client() && !query.is_incidental {
                        self.durations.observe(query.received_us, started_us, ended_us);
                    }
                    let (engine, time) = (published.component.as_deref(), Duration::from_micros(ended_us - started_us));
                    slow_runs::report_command(&self.sender.metrics, engine, &query.command.words, time);
                    let seen = seen(published, &query);
                    self.replies.push((query.reply, response, seen));
                }
            }
            started_us = ended_us;
            if ended_us - sent_us >= REPLY_DELAY_US {
                self.send_replies();
                sent_us = ended_us;
            }
        }
        self.send_replies();
        if self.running.finish(count - queries.len()) {
            self.sender.loop_sender.event(Event::ReadsFinished);
        }
        answered
    }

    fn send_replies(&mut self) {
        self.reader.publish_stats();
        self.sender.metrics.add_reads(&std::mem::take(&mut self.durations));
        self.sender.send_seen(self.replies.drain(..));
    }

    /// Runs a read as a short one.
    fn attempt(
        &mut self,
        published: &Published,
        view: &Arc<dyn View>,
        query: &Query,
        mono_us: u64,
    ) -> Result<Attempt, NodeFault> {
        if mono_us >= query.deadline_us {
            return Ok(Attempt::NotRun(too_late()));
        }
        if query.command.words.is_empty() {
            return Ok(Attempt::NotRun(Response::Done));
        }
        if self.recently_long.contains(query, mono_us) {
            return Ok(Attempt::TooLong);
        }
        let fuel = self.fuel;
        let outcome =
            self.reader.read(published, query, |querier, call| querier.try_query(view.clone(), call, fuel))?;
        Ok(match outcome {
            None => {
                self.recently_long.insert(query, mono_us);
                Attempt::TooLong
            }
            Some(Response::Reply(reply))
                if reply.len() > FORWARDED_REPLY_BYTES_MAX
                    && matches!(&query.reply, ReplyHandle::Peer(peer) if peer.follows_log) =>
            {
                Attempt::TooLong
            }
            Some(response) => Attempt::Answered(response),
        })
    }

    /// Passes a read on to the threads for long reads: those of this node, or those of the node
    /// that forwarded it.
    fn pass_to_long_reads(&self, published: &Published, query: Query) {
        let time_ms = time_ms(published, &query);
        let ReplyHandle::Peer(peer @ PeerReply { follows_log: true, .. }) = query.reply else {
            return self.long.push(query);
        };
        self.sender.hand_read_back(peer, published.state.position.index, time_ms);
    }
}

/// What has become of a read that was tried as a short one.
enum Attempt {
    Answered(Response),
    NotRun(Response),
    TooLong,
}

/// The response to reads that this node cannot run. The client tries another node.
fn unreadable() -> Response {
    Response::NotDone("this node has failed to run a read; its log says why".into())
}

fn too_late() -> Response {
    Response::NotDone("the read did not start before its deadline".into())
}

/// Clients and commands whose reads were too long a moment ago.
#[derive(Default)]
struct RecentlyLong {
    /// Until when an entry is valid, in microseconds on the clock of the core.
    until_us: HashMap<(ClientId, Bytes), u64>,
}

/// How long a client and command are remembered, in microseconds. A client that sends only long
/// reads therefore uses about a thousandth of the time for short ones.
const LONG_QUERY_TTL_US: u64 = 1_000_000;
/// Maximum number of remembered pairs. When it is reached, all are discarded.
const LONG_QUERIES_MAX: usize = 4_096;

impl RecentlyLong {
    fn contains(&self, query: &Query, now_us: u64) -> bool {
        !self.until_us.is_empty() && self.until_us.get(&RecentlyLong::key(query)).is_some_and(|until| now_us < *until)
    }

    fn insert(&mut self, query: &Query, now_us: u64) {
        self.until_us.retain(|_, until| now_us < *until);
        if self.until_us.len() == LONG_QUERIES_MAX {
            self.until_us.clear();
        }
        self.until_us.insert(RecentlyLong::key(query), now_us + LONG_QUERY_TTL_US);
    }

    fn key(query: &Query) -> (ClientId, Bytes) {
        (query.reply.client(), query.command.view().name().to_ascii_uppercase().into())
    }
}
