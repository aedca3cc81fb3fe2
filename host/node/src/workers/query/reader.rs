//! Runs one read on an instance of the published engine, and during a change also on the other one.

use crate::reply_sender::{ReplySender, accepts_seen};
use outboard_raft::SplitMix64;
use outboard_replica::event::Event;
use outboard_replica::jobs::Query;
use outboard_sandbox::{Call, Component, Failure, Moment, NodeFault, Outcome, Querier, Sandbox};
use outboard_state::Halt;
use outboard_state::command_costs::title;
use outboard_state::fallback::{is_answered, is_understood};
use outboard_state::reuse::emptied;
use outboard_state::state_machine::Published;
use outboard_state::trial::{Comparison, FreshRuns, awaits_rebuild};
use outboard_store::{PREFETCHED_KEYS_MAX, StoreError, View};
use outboard_wire::client::Response;
use outboard_wire::engine_change::LogMoment;
use outboard_wire::entry_limits::Limit;
use outboard_wire::invocation::Invocation;
use outboard_wire::key_stats::KeyStats;
use outboard_wire::limits::reads::SHORT_READ_FUEL_MAX;
use std::sync::Arc;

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
pub(super) struct Reader {
    sandbox: Sandbox,
    sender: ReplySender,
    querier: Option<Querier>,
    candidate: Option<Candidate>,
    /// Gives each read its own seed.
    random: SplitMix64,
    /// An empty list, whose memory the arguments of each read use.
    spare: Vec<&'static [u8]>,
    /// What reads have counted since it was last added to the node's totals.
    stats: KeyStats,
    /// Whether a read fails with [`StoreError::NotInMemory`] if its call would be saved to a file.
    pub(super) avoids_disk: bool,
}

impl Reader {
    pub(super) fn new(sandbox: Sandbox, sender: ReplySender) -> Reader {
        let (random, stats) = (SplitMix64::new(0), KeyStats::default());
        Reader { sandbox, sender, querier: None, candidate: None, random, spare: Vec::new(), stats, avoids_disk: false }
    }

    /// Adds what the latest reads have counted to the node's totals. Call it before their replies.
    pub(super) fn publish_stats(&mut self) {
        self.sender.metrics.key_stats.add(std::mem::take(&mut self.stats));
    }

    /// A number that differs between reads, also between those of different threads.
    fn seed(&mut self, query: &Query) -> u64 {
        self.random.number() ^ SplitMix64::mix(query.reply.client().number() ^ query.received_us.rotate_left(32))
    }

    /// Prepares the lookups of the next reads.
    pub(super) fn prefetch<'a>(&self, published: &Published, queries: impl Iterator<Item = &'a Query>) {
        let first_arguments = queries.take(PREFETCHED_KEYS_MAX).filter_map(|query| query.command.words.get(1));
        if let Some(querier) = &self.querier {
            querier.prefetch(&*published.view, first_arguments.map(|argument| &argument[..]));
        }
    }

    /// Guesses whether a read needs a record that `view` cannot read.
    pub(super) fn would_miss(&self, view: &dyn View, query: &Query) -> bool {
        let first_argument = query.command.words.get(1);
        self.querier.as_ref().zip(first_argument).is_some_and(|(querier, key)| querier.would_miss(view, key))
    }

    /// Calls `run` with the querier of the published engine. If the engine fails, and the cluster
    /// can return to the old one, the old one answers the read. Returns `None` if `run` does.
    pub(super) fn read(
        &mut self,
        published: &Published,
        query: &Query,
        run: impl Fn(&mut Querier, Call<'_>) -> Result<Option<Outcome>, NodeFault>,
    ) -> Result<Option<Response>, NodeFault> {
        let Some(component) = &published.component else {
            return Ok(Some(Response::NotDone("this node does not have its engine yet".into())));
        };
        if published.candidate.is_none() {
            // The trial has ended.
            self.candidate = None;
        }
        let generation = published.state.generation;
        let fits = |querier: &Querier| {
            (querier.component().digest(), querier.generation()) == (component.digest(), generation)
        };
        let querier = match self.querier.take().filter(fits) {
            Some(querier) => querier,
            None => Querier::new(&self.sandbox, component.clone(), generation),
        };
        let seed = self.seed(query);
        let querier = self.querier.insert(querier);
        querier.set_limits(published.limits());
        let mut slices: Vec<&[u8]> = std::mem::take(&mut self.spare);
        let command = query.command.view().as_slices(&mut slices);
        let call @ Call { at, .. } = Call { at: moment(published, query, seed), command };
        if !query.is_incidental && !published.usage.try_record(component, command, at.time_ms) {
            if self.avoids_disk {
                return Err(StoreError::NotInMemory.into());
            }
            published.usage.record(component, command, at.time_ms);
        }
        let mut outcome = run(querier, call)?;
        let mut messages = [Some(querier.take_messages()), None];
        if matches!(outcome, Some(Outcome::Reply(_) | Outcome::Blocked(_))) {
            self.stats.add(querier.stats());
        }
        if let Some(Outcome::Failed(failure)) = &outcome
            && *failure != Failure::TimedOut
            && let Some((change, component, generation)) = old_engine(published, command)
        {
            let failure = querier.describe(*failure);
            let mut old = Querier::new(&self.sandbox, component.clone(), *generation).with_limits(published.limits());
            let instead = run(&mut old, call)?;
            if instead.as_ref().is_some_and(is_answered) {
                self.report_failure(*change, command, &failure);
            }
            if instead.as_ref().is_none_or(is_answered) {
                outcome = instead;
                messages[1] = Some(old.take_messages());
            }
        }
        // Without an outcome, the read runs again with more time.
        if outcome.is_some() {
            messages.into_iter().flatten().for_each(|messages| self.sandbox.engine_log().add_read(messages));
        }
        if let (Some(outcome), Some(candidate)) = (&outcome, &published.candidate) {
            self.try_new_engine(published, candidate, outcome, call, run);
        }
        self.spare = emptied(slices);
        if let Some(Outcome::Failed(failure)) = &outcome
            && let Some(limit) = failure.limit()
        {
            self.sender.metrics.count_refusal(limit, title(query.command.view()));
        }
        Ok(outcome.map(|outcome| response_to(outcome, published)))
    }

    /// While the cluster can return to the old engine: runs a long read with a time limit. If that
    /// is not enough, but the read is a short one for the old engine, the new engine has failed,
    /// for example in a loop without end. Returns `None` if the read is long for both.
    pub(super) fn read_watched(&mut self, published: &Published, query: &Query) -> Result<Option<Response>, Halt> {
        let mut slices = Vec::new();
        let command = query.command.view().as_slices(&mut slices);
        let call = Call { at: moment(published, query, self.seed(query)), command };
        let Some((change, component, generation)) = old_engine(published, command) else { return Ok(None) };
        let limit = self.sandbox.limits().query_timeout / WATCHED_READ_TIME_PART;
        let response = self.read(published, query, |it, call| it.query_within(published.view.clone(), call, limit))?;
        if response.is_some() {
            return Ok(response);
        }
        let mut old = Querier::new(&self.sandbox, component.clone(), *generation).with_limits(published.limits());
        let answered = old.try_query(published.view.clone(), call, SHORT_READ_FUEL_MAX)?;
        let Some(outcome) = answered.filter(is_answered) else {
            return Ok(None);
        };
        let failure = format!("it took more than {limit:?}, and the old engine answers it at once");
        self.report_failure(*change, command, &failure);
        Ok(Some(response_to(outcome, published)))
    }

    fn report_failure(&self, change: u64, command: Invocation<'_>, failure: &str) {
        let name = String::from_utf8_lossy(command.name()).to_ascii_uppercase();
        self.sender.loop_sender.event(Event::ReadFailed { change, reason: format!("{name} failed: {failure}") });
    }

    /// Runs some reads on the new engine as well, and compares the replies.
    fn try_new_engine(
        &mut self,
        published: &Published,
        (change, component, generation): &(u64, Arc<Component>, u32),
        outcome: &Outcome,
        call: Call<'_>,
        run: impl Fn(&mut Querier, Call<'_>) -> Result<Option<Outcome>, NodeFault>,
    ) {
        let Some(name) = can_read(component, call.command).then(|| call.command.name()) else { return };
        let new_querier =
            || Querier::new(&self.sandbox, component.clone(), *generation).with_limits(published.limits());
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
        let _running = published.trial.begin(name);
        let mut tried = run(querier, call);
        if matches!(tried, Ok(None)) {
            // A short read is a long one on the new engine. If it is too long for a command that
            // writes, this counts as a failure.
            *too_slow = Some(name.to_vec());
            let fuel = published.limits().map_or(self.sandbox.limits().apply_fuel, |it| it.short().get(Limit::Fuel));
            let again = querier.try_query(published.view.clone(), call, fuel);
            tried = again.map(|outcome| outcome.or(Some(Outcome::Failed(Failure::OutOfFuel))));
        }
        // A fault of this machine says nothing about the engine.
        let Ok(Some(tried)) = tried else { return };
        let engines = published.component.as_deref().zip(published.candidate.as_ref());
        let is_behind = |error: &[u8]| engines.is_some_and(|(old, (_, new, _))| awaits_rebuild([old, new], error));
        let comparison = match (outcome, tried) {
            (_, Outcome::Rejected(error)) if is_behind(error.as_bytes()) => return,
            (_, Outcome::Blocked(blocked)) if blocked.reply.strip_prefix(b"-").is_some_and(is_behind) => return,
            (Outcome::Failed(_), _) | (_, Outcome::Failed(Failure::TimedOut)) => return,
            (_, Outcome::Failed(failure)) => Comparison::Failed(querier.explain(failure)),
            (_, tried) => match fresh_runs.is_due(name).then(|| run(&mut new_querier(), call)) {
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

fn moment(published: &Published, query: &Query, random: u64) -> Moment {
    let index = published.state.position.index.0;
    Moment { index, time_ms: time_ms(published, query), seed: index ^ random }
}

fn response_to(outcome: Outcome, published: &Published) -> Response {
    match outcome {
        Outcome::Reply(bytes) => Response::Reply(bytes.into()),
        Outcome::Blocked(blocked) => Response::Blocked(blocked),
        Outcome::Rejected(text) => Response::Rejected(text),
        Outcome::Failed(failure) => Response::Failed(failure.error(published.limits())),
    }
}

/// The timestamp that a read gets, in milliseconds since 1970.
pub(super) fn time_ms(published: &Published, query: &Query) -> u64 {
    query.time_ms.unwrap_or(0).max(published.state.time_ms)
}

/// The state that a read sees, unless its receiver may not understand that.
pub(super) fn seen(published: &Published, query: &Query) -> Option<LogMoment> {
    let is_understood = accepts_seen(&query.reply, published.state.format_level);
    is_understood.then(|| LogMoment { index: published.state.position.index.0, time_ms: time_ms(published, query) })
}

/// The old engine of a change, if it may answer a read in place of the new one.
fn old_engine<'a>(published: &'a Published, command: Invocation<'_>) -> Option<&'a (u64, Arc<Component>, u32)> {
    let new = published.component.as_ref()?;
    published.fallback.as_ref().filter(|(_, old, _)| can_read(old, command) && is_understood(old, new, command))
}

/// Whether the other engine of a change can run a read.
fn can_read(component: &Component, command: Invocation<'_>) -> bool {
    component.find(command.words).is_some() && component.honours_sender(command)
}
