//! Reads, from their arrival until they may run.

use super::read_rounds::ReadRounds;
use super::request::is_due;
use crate::jobs::{Query, RunningReads, join_groups};
use crate::reply::Replies;
use outboard_raft::{Index, ReadId};
use outboard_wire::client::Response;
use std::collections::BTreeMap;

/// Maximum number of reads for which a new group has room from the start.
const GROUP_CAPACITY_MAX: usize = 1_024;

/// Reads that wait for their read index, and reads whose read index is not applied yet.
///
/// The leader collects linearizable reads, and confirms its leadership once for a group of them. A
/// group starts when the reads of the previous one have run, or sooner if the nodes are distant. A
/// single read therefore starts at once, and many clients share the messages to the other nodes.
#[derive(Default)]
pub(crate) struct ReadQueue {
    next: u64,
    /// The reads of the next group.
    collected: Vec<Query>,
    waiting: BTreeMap<ReadId, Vec<Query>>,
    /// Number of reads in `waiting`.
    waiting_count: usize,
    released: BTreeMap<Index, Vec<Query>>,
    /// The reads that the query worker is running.
    pub(crate) running: RunningReads,
    pub(crate) rounds: ReadRounds,
}

impl ReadQueue {
    pub(crate) fn len(&self) -> usize {
        self.collected.len() + self.waiting_count + self.released.len()
    }

    pub(crate) fn next_id(&mut self) -> ReadId {
        self.next += 1;
        ReadId(self.next)
    }

    /// Adds a read to the next group.
    #[inline]
    pub(crate) fn collect(&mut self, query: Query) {
        self.collected.push(query);
    }

    /// Removes and returns the next group if it may start now.
    pub(crate) fn next_group(&mut self) -> Option<Vec<Query>> {
        let has_room = self.waiting_count == 0 || self.waiting.len() < self.rounds.groups_max();
        let starts = !self.collected.is_empty() && has_room && self.running.are_finished();
        // The group after it is probably as large.
        let capacity = self.collected.len().next_power_of_two().min(GROUP_CAPACITY_MAX);
        starts.then(|| std::mem::replace(&mut self.collected, Vec::with_capacity(capacity)))
    }

    /// Removes and returns the reads of the next group.
    pub(crate) fn take_collected(&mut self) -> Vec<Query> {
        std::mem::take(&mut self.collected)
    }

    /// Stores reads until Raft reports their read index.
    pub(crate) fn wait(&mut self, id: ReadId, queries: Vec<Query>) {
        self.waiting_count += queries.len();
        self.waiting.insert(id, queries);
    }

    /// Returns the number of reads that wait under this id.
    pub(crate) fn count(&self, id: ReadId) -> usize {
        self.waiting.get(&id).map_or(0, Vec::len)
    }

    /// Removes and returns the reads with this id whose deadline has not passed.
    pub(crate) fn take(&mut self, id: ReadId) -> Vec<Query> {
        let queries = self.waiting.remove(&id).unwrap_or_default();
        self.waiting_count -= queries.len();
        queries
    }

    /// Stores reads until the tables have applied the log up to `index`.
    pub(crate) fn release_at(&mut self, index: Index, queries: Vec<Query>) {
        join_groups(self.released.entry(index).or_default(), queries);
    }

    /// Removes and returns the reads that may run now that the tables have applied the log up to
    /// `applied`.
    pub(crate) fn due(&mut self, applied: Index) -> Vec<Query> {
        let later = self.released.split_off(&applied.next());
        let mut due = Vec::new();
        std::mem::replace(&mut self.released, later).into_values().for_each(|queries| join_groups(&mut due, queries));
        due
    }

    /// Lets no waiting read have a later time than this, in milliseconds since 1970.
    pub(crate) fn limit_times(&mut self, limit_ms: u64) {
        let confirmed = self.waiting.values_mut().chain(self.released.values_mut()).flatten();
        for query in self.collected.iter_mut().chain(confirmed) {
            query.time_ms = query.time_ms.map(|time_ms| time_ms.min(limit_ms));
        }
    }

    /// Removes and returns all reads that are not running.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = Query> + use<> {
        self.waiting_count = 0;
        let confirmed =
            std::mem::take(&mut self.waiting).into_values().chain(std::mem::take(&mut self.released).into_values());
        self.take_collected().into_iter().chain(confirmed.flatten())
    }

    /// Answers the reads that were not confirmed in time, or for which the tables have not caught
    /// up.
    pub(crate) fn expire(&mut self, now_us: u64, replies: &mut Replies) {
        let is_late = |query: &mut Query| now_us >= query.deadline_us;
        let mut unconfirmed: Vec<Query> = self.collected.extract_if(.., is_late).collect();
        let collected = unconfirmed.len();
        unconfirmed.extend(self.waiting.values_mut().flat_map(|queries| queries.extract_if(.., is_late)));
        self.waiting_count -= unconfirmed.len() - collected;
        for query in unconfirmed {
            replies.push(query.reply, Response::NotDone("no majority confirmed the read before the timeout".into()));
        }
        let is_blocked = |query: &mut Query| is_due(query.received_us, query.deadline_us, now_us);
        let blocked = self.released.values_mut().flat_map(|queries| queries.extract_if(.., is_blocked));
        blocked.for_each(|query| replies.push(query.reply, Response::Overloaded));
        self.released.retain(|_, queries| !queries.is_empty());
    }
}
