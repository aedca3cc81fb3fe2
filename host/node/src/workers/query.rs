//! Runs reads on the latest published state, in parallel with writes.
//!
//! ```text
//! core ─▶ short reads: one thread, little fuel for each ─▶ reply
//!              └─ out of fuel ─▶ long reads: fair queue ─▶ threads of low priority ─▶ reply
//! ```
//!
//! The cost of a read is known only after it has run, so each read is first tried as a short one.
//! If it is too long, reads of the same client with the same command skip this attempt for a
//! moment.
//!
//! A node can forward a read to the leader. If such a read is long, the forwarding node runs it
//! itself, and the leader only tells it which index its tables must have reached. Long replies are
//! therefore not sent between nodes, where they would delay the log.
//!
//! Invariant: the engine and the tables of a read are from the same publication, so a read after an
//! upgrade runs on the new engine.

mod long;

pub(crate) use long::{LongReads, LongWorker};

use crate::clock::Clock;
use crate::loop_sender::LoopSender;
use crate::published::PublishedState;
use crate::reply_sender::ReplySender;
use crate::settings::QUERY_BATCH;
use bytes::Bytes;
use outboard_raft::SplitMix64;
use outboard_replica::event::Event;
use outboard_replica::jobs::{Query, RunningReads};
use outboard_replica::reply::{ClientId, ReplyHandle};
use outboard_sandbox::{Component, Failure, Moment, NodeFault, Outcome, Querier, Sandbox};
use outboard_state::Halt;
use outboard_state::state_machine::Published;
use outboard_state::trial::{Comparison, FreshRuns};
use outboard_wire::client::Response;
use outboard_wire::context::{self, words};
use outboard_wire::limits::reads::{FORWARDED_REPLY_BYTES_MAX, SHORT_READ_FUEL_MAX};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// How often the worker searches the waiting reads for those whose deadline has passed.
const EXPIRE_EVERY: Duration = Duration::from_millis(100);

/// Time after which the replies of a group of reads do not wait for the others, in microseconds. It
/// also limits their size.
const REPLY_DELAY_US: u64 = 500;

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
    replies: Vec<(ReplyHandle, Response)>,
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
            reader: Reader::new(sandbox, sender.loop_sender.clone()),
            published: published_state,
            sender,
            fuel,
            long,
            recently_long: RecentlyLong::default(),
            running,
            replies: Vec::new(),
        }
    }

    /// Runs until the queue is closed. An error of the sandbox halts the node.
    pub(crate) fn run(mut self, jobs: &Receiver<Vec<Query>>, clock: Clock) {
        let mut expired_us = 0;
        loop {
            let mut queries = match jobs.recv_timeout(EXPIRE_EVERY) {
                Ok(queries) => queries,
                Err(RecvTimeoutError::Timeout) => Vec::new(),
                Err(RecvTimeoutError::Disconnected) => return self.long.close(),
            };
            while queries.len() < QUERY_BATCH
                && let Ok(more) = jobs.try_recv()
            {
                queries.extend(more);
            }
            if let Err(halt) = self.answer_all(queries, || clock.mono_us()) {
                self.sender.loop_sender.fail(halt);
                return self.long.close();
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
        let count = queries.len();
        let published = self.published.get();
        let mut started_us = mono_us();
        let mut sent_us = started_us;
        let mut queries = queries.into_iter();
        while let Some(query) = queries.next() {
            let received_us = query.received_us;
            let is_measured = query.reply.is_for_client();
            let is_answered = self.answer(&published, query, started_us).inspect_err(|_| {
                self.replies.extend(queries.by_ref().map(|query| (query.reply, unreadable())));
                self.send_replies();
            })?;
            let ended_us = mono_us();
            if is_answered && is_measured {
                self.sender.metrics.observe_read(received_us, started_us, ended_us);
            }
            started_us = ended_us;
            if ended_us - sent_us >= REPLY_DELAY_US {
                self.send_replies();
                sent_us = ended_us;
            }
        }
        self.send_replies();
        if self.running.finish(count) {
            self.sender.loop_sender.event(Event::ReadsFinished);
        }
        Ok(())
    }

    fn send_replies(&mut self) {
        self.sender.send_all(self.replies.drain(..));
    }

    /// Runs a short read. Returns false if it has not run, or is passed on as a long one.
    fn answer(&mut self, published: &Published, query: Query, mono_us: u64) -> Result<bool, Halt> {
        if mono_us >= query.deadline_us {
            self.sender.send(query.reply, too_late());
            return Ok(false);
        }
        if query.arguments.is_empty() {
            self.sender.send(query.reply, Response::Done);
            return Ok(false);
        }
        if self.recently_long.contains(&query, mono_us) {
            self.pass_to_long_reads(published, query);
            return Ok(false);
        }
        let fuel = self.fuel;
        let outcome = self.reader.read(published, &query, |querier, at, arguments| {
            querier.try_query(published.view.clone(), at, arguments, fuel)
        });
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(halt) => {
                self.replies.push((query.reply, unreadable()));
                return Err(halt);
            }
        };
        match outcome {
            None => {
                self.recently_long.insert(&query, mono_us);
                self.pass_to_long_reads(published, query);
                return Ok(false);
            }
            Some(Response::Reply(reply))
                if reply.len() > FORWARDED_REPLY_BYTES_MAX && matches!(query.reply, ReplyHandle::Peer(_)) =>
            {
                self.pass_to_long_reads(published, query);
                return Ok(false);
            }
            Some(response) => self.replies.push((query.reply, response)),
        }
        Ok(true)
    }

    /// Passes a read on to the threads for long reads: those of this node, or those of the node
    /// that forwarded it.
    fn pass_to_long_reads(&self, published: &Published, query: Query) {
        let time_ms = time_ms(published, &query);
        let ReplyHandle::Peer(peer) = query.reply else { return self.long.push(query) };
        self.sender.hand_read_back(peer, published.state.position.index, time_ms);
    }
}

/// The response to reads that this node cannot run. The client tries another node.
fn unreadable() -> Response {
    Response::NotDone("this node has failed to run a read; its log says why".into())
}

/// A read on a new engine gets this fraction of a query's time limit, half a second, before it is
/// tried on the old engine.
const WATCHED_READ_TIME_PART: u32 = 4;

/// During the trial of a new engine, the first reads also run on that engine, and then one in this
/// many.
const TRIED_ONE_IN: u32 = 8;
const TRIED_FIRST: u32 = 64;

/// The new engine of a change, which runs some reads before the switch.
struct Candidate {
    change: u64,
    querier: Querier,
    /// Number of reads that could have been tried.
    reads: u32,
    fresh_runs: FreshRuns,
    /// The last command for which a read took too long. This thread tries no more of them.
    too_slow: Option<Vec<u8>>,
}

/// Runs the reads of one thread on an instance of the published engine.
struct Reader {
    sandbox: Sandbox,
    loop_sender: LoopSender,
    querier: Option<Querier>,
    candidate: Option<Candidate>,
    /// Gives each read its own seed.
    random: SplitMix64,
}

impl Reader {
    fn new(sandbox: Sandbox, loop_sender: LoopSender) -> Reader {
        Reader { sandbox, loop_sender, querier: None, candidate: None, random: SplitMix64::new(0) }
    }

    /// Calls `run` with the querier of the published engine. If the engine fails, and the cluster
    /// can return to the old one, the old one answers the read. Returns `None` if `run` does.
    fn read(
        &mut self,
        published: &Published,
        query: &Query,
        run: impl Fn(&mut Querier, Moment, &[&[u8]]) -> Result<Option<Outcome>, NodeFault>,
    ) -> Result<Option<Response>, Halt> {
        let Some(component) = &published.component else {
            return Ok(Some(Response::NotDone("this node does not have its engine yet".into())));
        };
        let generation = published.state.generation;
        let fits = |querier: &Querier| {
            (querier.component().digest(), querier.generation()) == (component.digest(), generation)
        };
        let querier = match self.querier.take().filter(fits) {
            Some(querier) => querier,
            None => Querier::new(&self.sandbox, component.clone(), generation),
        };
        let querier = self.querier.insert(querier);
        let (at, arguments) = moment_and_arguments(published, query, self.random.number());
        published.usage.record(component, &arguments, at.time_ms);
        let mut outcome = run(querier, at, &arguments)?;
        if let Some(Outcome::Failed(failure)) = &outcome
            && *failure != Failure::TimedOut
            && let Some((change, component, generation)) = &published.fallback
            && component.find(words(&arguments)).is_some()
        {
            let failure = querier.describe(*failure);
            let mut old = Querier::new(&self.sandbox, component.clone(), *generation);
            let instead = run(&mut old, at, &arguments)?;
            if matches!(instead, Some(Outcome::Reply(_) | Outcome::Blocked(_) | Outcome::Rejected(_))) {
                self.report_failure(*change, &arguments, &failure);
            }
            if !matches!(instead, Some(Outcome::Failed(_))) {
                outcome = instead;
            }
        }
        if let (Some(outcome), Some(candidate)) = (&outcome, &published.candidate) {
            self.try_new_engine(published, candidate, outcome, (at, &arguments), run);
        }
        Ok(outcome.map(response_to))
    }
}

impl Reader {
    /// While the cluster can return to the old engine: runs a long read with a time limit. If that
    /// is not enough, but the read is a short one for the old engine, the new engine has failed,
    /// for example in a loop without end. Returns `None` if the read is long for both.
    fn read_watched(&mut self, published: &Published, query: &Query) -> Result<Option<Response>, Halt> {
        let Some((change, component, generation)) = &published.fallback else { return Ok(None) };
        let (at, arguments) = moment_and_arguments(published, query, self.random.number());
        if component.find(words(&arguments)).is_none() {
            return Ok(None);
        }
        let limit = self.sandbox.limits().query_timeout / WATCHED_READ_TIME_PART;
        let response = self.read(published, query, |querier, at, arguments| {
            querier.query_within(published.view.clone(), at, arguments, limit)
        })?;
        if response.is_some() {
            return Ok(response);
        }
        let mut old = Querier::new(&self.sandbox, component.clone(), *generation);
        let answered = old.try_query(published.view.clone(), at, &arguments, SHORT_READ_FUEL_MAX)?;
        let Some(outcome @ (Outcome::Reply(_) | Outcome::Blocked(_) | Outcome::Rejected(_))) = answered else {
            return Ok(None);
        };
        let failure = format!("it took more than {limit:?}, and the old engine answers it at once");
        self.report_failure(*change, &arguments, &failure);
        Ok(Some(response_to(outcome)))
    }

    fn report_failure(&self, change: u64, arguments: &[&[u8]], failure: &str) {
        let name = String::from_utf8_lossy(context::name(arguments)).to_ascii_uppercase();
        self.loop_sender.event(Event::ReadFailed { change, reason: format!("{name} failed: {failure}") });
    }

    /// Runs some reads on the new engine as well, and compares the replies.
    fn try_new_engine(
        &mut self,
        published: &Published,
        (change, component, generation): &(u64, Arc<Component>, u32),
        outcome: &Outcome,
        (at, arguments): (Moment, &[&[u8]]),
        run: impl Fn(&mut Querier, Moment, &[&[u8]]) -> Result<Option<Outcome>, NodeFault>,
    ) {
        let Some(name) = component.find(words(arguments)).map(|_| context::name(arguments)) else { return };
        let new_querier = || Querier::new(&self.sandbox, component.clone(), *generation);
        let candidate = self.candidate.take().filter(|candidate| candidate.change == *change).unwrap_or_else(|| {
            let fresh_runs = FreshRuns::default();
            Candidate { change: *change, querier: new_querier(), reads: 0, fresh_runs, too_slow: None }
        });
        let Candidate { querier, reads, fresh_runs, too_slow, .. } = self.candidate.insert(candidate);
        *reads = reads.wrapping_add(1);
        let is_slow = too_slow.as_ref().is_some_and(|slow| slow.eq_ignore_ascii_case(name));
        if *reads > TRIED_FIRST && !reads.is_multiple_of(TRIED_ONE_IN) || is_slow {
            return;
        }
        let mut tried = run(querier, at, arguments);
        if matches!(tried, Ok(None)) {
            // A short read is a long one on the new engine. If it is too long for a command that
            // writes, this counts as a failure.
            *too_slow = Some(name.to_vec());
            let fuel = self.sandbox.limits().apply_fuel;
            let again = querier.try_query(published.view.clone(), at, arguments, fuel);
            tried = again.map(|outcome| outcome.or(Some(Outcome::Failed(Failure::OutOfFuel))));
        }
        // A fault of this machine says nothing about the engine.
        let Ok(Some(tried)) = tried else { return };
        let comparison = match (outcome, tried) {
            (Outcome::Failed(_), _) | (_, Outcome::Failed(Failure::TimedOut)) => return,
            (_, Outcome::Failed(failure)) => Comparison::Failed(querier.describe(failure)),
            (_, tried) => match fresh_runs.is_due(name).then(|| run(&mut new_querier(), at, arguments)) {
                Some(Ok(Some(fresh))) if fresh != tried && !matches!(fresh, Outcome::Failed(_)) => {
                    Comparison::ReplyDependsOnMemory
                }
                Some(_) | None if *outcome == tried => Comparison::SAME,
                Some(_) | None => Comparison::OTHER_REPLY,
            },
        };
        published.trial.record(*change, name, comparison);
    }
}

fn moment_and_arguments<'a>(published: &Published, query: &'a Query, random: u64) -> (Moment, Vec<&'a [u8]>) {
    let index = published.state.position.index.0;
    let at = Moment { index, time_ms: time_ms(published, query), seed: index ^ random };
    (at, query.arguments.iter().map(|argument| &argument[..]).collect())
}

fn response_to(outcome: Outcome) -> Response {
    match outcome {
        Outcome::Reply(bytes) => Response::Reply(bytes.into()),
        Outcome::Blocked(blocked) => Response::Blocked(blocked),
        Outcome::Rejected(text) => Response::Rejected(text),
        Outcome::Failed(failure) => Response::Failed(failure.to_string()),
    }
}

/// The timestamp that a read gets, in milliseconds since 1970.
fn time_ms(published: &Published, query: &Query) -> u64 {
    query.time_ms.unwrap_or(0).max(published.state.time_ms)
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
        let name = context::name(&query.arguments);
        (query.reply.client(), name.to_ascii_uppercase().into())
    }
}
