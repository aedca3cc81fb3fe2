//! What a node measures about itself, for listeners on the node that show it: durations of requests
//! and their stages, kinds of responses, recent events, and a report of its state.
//!
//! The threads of a node add to [`Metrics`] while they handle requests. An observation is two
//! relaxed atomic additions: it takes no lock, allocates nothing and reads no clock.

use crate::archives::ArchiveStatus;
use crate::backup_times::BackupTimes;
use crate::client::Response;
use crate::entry_limits::{EntryLimits, Limit};
use crate::failure::Failure;
use crate::health::MemberFault;
use crate::key_stats::KeyTotals;
use crate::peer::ForwardOutcome;
use crate::returns::ReturnCounts;
use crate::slow_runs::SlowRuns;
use crate::status::{LogTime, NodeStatus};
use crate::workload::Workload;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

/// Maximum number of events that a node remembers for its status page.
const EVENTS_MAX: usize = 32;

/// Counts durations in fixed ranges.
#[derive(Debug, Default)]
pub struct Histogram {
    counts: [AtomicU64; DURATION_RANGES],
    sum_us: AtomicU64,
}

/// The upper bounds of the ranges, in microseconds. The last range has none.
pub const DURATION_BOUNDS_US: [u64; 18] = [
    50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    5_000_000, 10_000_000, 30_000_000,
];
const DURATION_RANGES: usize = DURATION_BOUNDS_US.len() + 1;

fn range_of(duration_us: u64) -> usize {
    DURATION_BOUNDS_US.partition_point(|bound_us| *bound_us < duration_us)
}

impl Histogram {
    /// Adds a duration in microseconds.
    pub fn observe_us(&self, duration_us: u64) {
        self.observe_many_us(duration_us, 1);
    }

    /// Adds the same duration `count` times, for example for the entries of one batch.
    pub fn observe_many_us(&self, duration_us: u64, count: u64) {
        self.counts[range_of(duration_us)].fetch_add(count, Ordering::Relaxed);
        self.sum_us.fetch_add(duration_us.saturating_mul(count), Ordering::Relaxed);
    }

    /// Adds durations that one thread has collected, which is cheaper than adding each.
    pub fn add(&self, durations: &Durations) {
        for (total, count) in self.counts.iter().zip(durations.counts).filter(|(_, count)| *count > 0) {
            total.fetch_add(count, Ordering::Relaxed);
        }
        self.sum_us.fetch_add(durations.sum_us, Ordering::Relaxed);
    }

    /// The current counts.
    pub fn read(&self) -> Durations {
        Durations {
            counts: std::array::from_fn(|range| self.counts[range].load(Ordering::Relaxed)),
            sum_us: self.sum_us.load(Ordering::Relaxed),
        }
    }
}

/// The content of a [`Histogram`] at one time.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct Durations {
    /// Number of durations in each range of [`DURATION_BOUNDS_US`], and above the last bound.
    pub counts: [u64; DURATION_RANGES],
    /// Sum of all durations, in microseconds.
    pub sum_us: u64,
}

impl Durations {
    /// Adds a duration in microseconds.
    pub fn observe_us(&mut self, duration_us: u64) {
        self.counts[range_of(duration_us)] += 1;
        self.sum_us += duration_us;
    }

    /// Number of durations.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The durations that were added since `earlier`.
    pub fn since(&self, earlier: &Durations) -> Durations {
        Durations {
            counts: std::array::from_fn(|range| self.counts[range].saturating_sub(earlier.counts[range])),
            sum_us: self.sum_us.saturating_sub(earlier.sum_us),
        }
    }

    /// Estimates the duration below which this share of all durations lies, in microseconds. The
    /// durations of one range are taken as evenly distributed. `None` if there are none.
    pub fn quantile_us(&self, share: f64) -> Option<u64> {
        let count = self.count();
        if count == 0 {
            return None;
        }
        let rank = share * count as f64;
        let mut below = 0.0;
        let mut lower_us = 0;
        for (in_range, upper_us) in self.counts.iter().zip(DURATION_BOUNDS_US) {
            let in_range = *in_range as f64;
            if in_range > 0.0 && below + in_range >= rank {
                let part = ((rank - below) / in_range).clamp(0.0, 1.0);
                return Some(lower_us + ((upper_us - lower_us) as f64 * part) as u64);
            }
            below += in_range;
            lower_us = upper_us;
        }
        Some(lower_us)
    }
}

/// All measurements of a node. They continue when the node restarts within its process.
#[derive(Debug, Default)]
pub struct Metrics {
    /// Writes on the leader, from their arrival until they are applied. The stages `queue`,
    /// `commit` and `apply` add up to this.
    pub writes: Histogram,
    /// From the arrival of a write until it is appended to the log.
    pub write_queue: Histogram,
    /// From then on until the leader's own disk has it. This is a part of `write_commit`, unless
    /// the followers are faster.
    pub write_log: Histogram,
    /// From appending a write until a majority has it.
    pub write_commit: Histogram,
    /// From then on until it is applied and the reply is under way.
    pub write_apply: Histogram,
    /// Reads on the node that runs them, from their arrival until the reply is under way.
    pub reads: Histogram,
    /// From the arrival of a read until it runs: the leader is confirmed, the tables are recent
    /// enough, and a thread is free.
    pub read_barrier: Histogram,
    /// The run of the command.
    pub read_run: Histogram,
    /// Requests that this node forwarded to the leader, from their arrival until the reply.
    pub forwards: Histogram,
    /// The writes of clients among them.
    pub forwarded_writes: Histogram,
    /// Syncs of the log to the disk.
    pub log_syncs: Histogram,
    /// What engines have reported in the commands that this node has run.
    pub key_stats: KeyTotals,
    /// The commands that have run for long on this node.
    pub slow_runs: SlowRuns,
    outcomes: [AtomicU64; ResponseKind::ALL.len()],
    repairs: AtomicU64,
    lease_reads: AtomicU64,
    /// For each [`Limit`], the number of commands that it has refused, and the name of the last.
    refusals: Mutex<[(u64, String); Limit::ALL.len()]>,
    events: Mutex<VecDeque<NodeEvent>>,
    times: Mutex<BTreeMap<Moment, SystemTime>>,
    redis: Mutex<Option<RedisReport>>,
    workload: Mutex<Option<Workload>>,
    backup_times: Mutex<BackupTimes>,
    archives: Mutex<Vec<ArchiveStatus>>,
    returns: Mutex<ReturnCounts>,
    open_returns: AtomicU64,
    failing_returns: AtomicU64,
}

/// A point in time that an operator watches.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
#[non_exhaustive]
pub enum Moment {
    /// The last whole backup that this node has sent was taken.
    Backup,
    /// The node's certificate expires.
    NodeCertificateExpiry,
    /// The certificate of the cluster's authority expires.
    AuthorityExpiry,
    /// The first certificate in the chain of the Redis listener expires.
    RedisCertificateExpiry,
}

/// What the Redis listener reports about its clients. CONFIG RESETSTAT resets the totals.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct RedisReport {
    /// Open connections.
    pub clients: u64,
    /// Number of connections from which on new ones are refused.
    pub clients_max: u64,
    /// Clients that wait in a blocking command.
    pub blocked: u64,
    /// Total of the accepted connections.
    pub accepted: u64,
    /// Total of the refused connections.
    pub refused: u64,
    /// Total of the commands.
    pub commands: u64,
    /// Total of the error replies.
    pub errors: u64,
}

/// The durations of reads that one thread has run. It adds them to the [`Metrics`] together, so
/// that threads do not contend for the counters at every read.
#[derive(Debug, Default)]
pub struct ReadDurations {
    barrier: Durations,
    run: Durations,
    whole: Durations,
}

impl ReadDurations {
    /// Adds a read that has run, given three times on the same monotonic clock.
    pub fn observe(&mut self, received_us: u64, started_us: u64, ended_us: u64) {
        self.barrier.observe_us(started_us.saturating_sub(received_us));
        self.run.observe_us(ended_us.saturating_sub(started_us));
        self.whole.observe_us(ended_us.saturating_sub(received_us));
    }
}

impl Metrics {
    /// Notes what a batch of entries has done with returns, how many it has left open, and how many of
    /// those have failed.
    pub fn count_returns(&self, counts: ReturnCounts, open: usize, failing: usize) {
        self.open_returns.store(open as u64, Ordering::Relaxed);
        self.failing_returns.store(failing as u64, Ordering::Relaxed);
        if counts != ReturnCounts::default() {
            self.returns.lock().unwrap_or_else(PoisonError::into_inner).add(counts);
        }
    }

    /// What has become of the returns whose replies were never confirmed, and the number of open ones.
    pub fn returns(&self) -> (ReturnCounts, u64) {
        (*self.returns.lock().unwrap_or_else(PoisonError::into_inner), self.open_returns.load(Ordering::Relaxed))
    }

    /// The number of open returns that have failed.
    pub fn failing_returns(&self) -> u64 {
        self.failing_returns.load(Ordering::Relaxed)
    }

    /// Sets the time of a moment, if it is known.
    pub fn set_time(&self, moment: Moment, time: Option<SystemTime>) {
        self.times.lock().unwrap_or_else(PoisonError::into_inner).extend(time.map(|time| (moment, time)));
    }

    /// The time of a moment, if it is known.
    pub fn time(&self, moment: Moment) -> Option<SystemTime> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner).get(&moment).copied()
    }

    /// Replaces the report of the Redis listener.
    pub fn set_redis(&self, report: RedisReport) {
        *self.redis.lock().unwrap_or_else(PoisonError::into_inner) = Some(report);
    }

    /// The last report of the Redis listener, if the node has one.
    pub fn redis(&self) -> Option<RedisReport> {
        *self.redis.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the workload of the Redis listener.
    pub fn set_workload(&self, workload: Workload) {
        *self.workload.lock().unwrap_or_else(PoisonError::into_inner) = Some(workload);
    }

    /// The last workload of the Redis listener, if the node has a listener.
    pub fn workload(&self) -> Option<Workload> {
        self.workload.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Adds times to those that the node knows, and returns the result.
    pub fn merge_backup_times(&self, times: BackupTimes, now_ms: u64) -> BackupTimes {
        let mut known = self.backup_times.lock().unwrap_or_else(PoisonError::into_inner);
        *known = known.merged(times, now_ms);
        *known
    }

    /// The times of the last backup and of the archive, whichever node has sent them.
    pub fn backup_times(&self) -> BackupTimes {
        *self.backup_times.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the list of the cluster's archives.
    pub fn set_archives(&self, archives: Vec<ArchiveStatus>) {
        *self.archives.lock().unwrap_or_else(PoisonError::into_inner) = archives;
    }

    /// The cluster's archives, as of the last second.
    pub fn archives(&self) -> Vec<ArchiveStatus> {
        self.archives.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The time up to which the archives can be restored, in milliseconds since 1970. An unhealthy
    /// archive outweighs all others. `None` if an archive has nothing to restore, or there is none.
    pub fn archive_ms(&self) -> Option<u64> {
        let unhealthy = self.archives().into_iter().filter(|archive| archive.problem().is_some());
        let oldest = unhealthy.map(|archive| Some(archive.span()?.last.time_ms)).min();
        oldest.unwrap_or(self.backup_times().archive_ms)
    }

    /// Counts a command that has exceeded a limit.
    pub fn count_refusal(&self, limit: Limit, command: String) {
        let (count, last) = &mut self.refusals.lock().unwrap_or_else(PoisonError::into_inner)[limit as usize];
        (*count, *last) = (*count + 1, command);
    }

    /// The number of commands that have exceeded a limit, and the name of the last one.
    pub fn refusals(&self, limit: Limit) -> (u64, String) {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner)[limit as usize].clone()
    }

    /// Adds a read that has run, given three times on the same monotonic clock.
    pub fn observe_read(&self, received_us: u64, started_us: u64, ended_us: u64) {
        let mut read = ReadDurations::default();
        read.observe(received_us, started_us, ended_us);
        self.add_reads(&read);
    }

    /// Adds reads that have run.
    pub fn add_reads(&self, reads: &ReadDurations) {
        self.read_barrier.add(&reads.barrier);
        self.read_run.add(&reads.run);
        self.reads.add(&reads.whole);
    }

    /// Counts reads that this leader has confirmed with its read lease.
    pub fn count_lease_reads(&self, count: u64) {
        self.lease_reads.fetch_add(count, Ordering::Relaxed);
    }

    /// Number of reads that this node has confirmed with its read lease. A follower's request for
    /// the read index counts as one read.
    pub fn lease_reads(&self) -> u64 {
        self.lease_reads.load(Ordering::Relaxed)
    }

    /// Counts a response.
    pub fn count_response(&self, kind: ResponseKind) {
        self.outcomes[kind as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Number of responses of each kind.
    pub fn responses(&self) -> [(ResponseKind, u64); ResponseKind::ALL.len()] {
        ResponseKind::ALL.map(|kind| (kind, self.outcomes[kind as usize].load(Ordering::Relaxed)))
    }

    /// Counts that the node discards its tables because they have diverged.
    pub fn count_repair(&self) {
        self.repairs.fetch_add(1, Ordering::Relaxed);
    }

    /// How often the node has discarded its tables because they had diverged.
    pub fn repairs(&self) -> u64 {
        self.repairs.load(Ordering::Relaxed)
    }

    /// Remembers a rare event for the status page, and forgets the oldest one if there are many.
    pub fn add_event(&self, at_ms: u64, text: String) {
        let mut events = self.events.lock().unwrap_or_else(PoisonError::into_inner);
        if events.len() == EVENTS_MAX {
            events.pop_front();
        }
        events.push_back(NodeEvent { at_ms, text });
    }

    /// The recent events, oldest first.
    pub fn events(&self) -> Vec<NodeEvent> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }
}

/// A rare event, such as a change of the leader.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct NodeEvent {
    /// The node's wall clock, in milliseconds since 1970.
    pub at_ms: u64,
    /// A sentence without keys, values or names of clients.
    pub text: String,
}

/// The kind of a response to a client, as an operator distinguishes them.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum ResponseKind {
    /// The request was carried out.
    Ok,
    /// The engine, a limit or the state of the cluster did not permit it.
    Rejected,
    /// The engine failed.
    Failed,
    /// The request was not executed, for example because there was no leader.
    NotDone,
    /// Too many requests were pending.
    Overloaded,
    /// The outcome is unknown.
    Unknown,
    /// The request was malformed.
    Invalid,
    /// The client lacks the necessary role.
    Forbidden,
}

impl ResponseKind {
    /// All kinds, in the order of their declaration.
    pub const ALL: [ResponseKind; 8] = [
        ResponseKind::Ok,
        ResponseKind::Rejected,
        ResponseKind::Failed,
        ResponseKind::NotDone,
        ResponseKind::Overloaded,
        ResponseKind::Unknown,
        ResponseKind::Invalid,
        ResponseKind::Forbidden,
    ];

    /// The name of the kind in metrics.
    pub fn name(self) -> &'static str {
        match self {
            ResponseKind::Ok => "ok",
            ResponseKind::Rejected => "rejected",
            ResponseKind::Failed => "failed",
            ResponseKind::NotDone => "not_done",
            ResponseKind::Overloaded => "overloaded",
            ResponseKind::Unknown => "unknown",
            ResponseKind::Invalid => "invalid",
            ResponseKind::Forbidden => "forbidden",
        }
    }
}

impl From<&Response> for ResponseKind {
    fn from(response: &Response) -> ResponseKind {
        match response.failure() {
            Some(Failure::Rejected(_) | Failure::Refused(_)) => ResponseKind::Rejected,
            Some(Failure::Failed(_)) => ResponseKind::Failed,
            Some(Failure::NotDone(_) | Failure::SessionExpired) => ResponseKind::NotDone,
            Some(Failure::Overloaded) => ResponseKind::Overloaded,
            Some(Failure::Unknown(_)) => ResponseKind::Unknown,
            Some(Failure::Invalid(_)) => ResponseKind::Invalid,
            Some(Failure::Forbidden(_)) => ResponseKind::Forbidden,
            Some(Failure::WatchFailed | Failure::ReplyEvicted) | None => ResponseKind::Ok,
        }
    }
}

impl ResponseKind {
    /// The kind of a response that another node has made. `None` if that node has counted it: it
    /// counts its final responses, and the forwarding node counts those after which it may try
    /// again.
    pub fn of_forwarded(outcome: ForwardOutcome) -> Option<ResponseKind> {
        match outcome {
            ForwardOutcome::Decided => None,
            ForwardOutcome::NotDone | ForwardOutcome::SessionGone => Some(ResponseKind::NotDone),
            ForwardOutcome::Overloaded => Some(ResponseKind::Overloaded),
            ForwardOutcome::Unknown => Some(ResponseKind::Unknown),
        }
    }
}

/// The state of a node, as its event loop publishes it at every tick.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct NodeReport {
    /// The status that the node also reports to clients.
    pub status: NodeStatus,
    /// When the node last noticed that the leader changed or was lost, in milliseconds since 1970.
    pub leader_since_ms: u64,
    /// Number of leaders that the node has seen since it started.
    pub leader_changes: u64,
    /// How far the node's wall clock is ahead of those of a majority, in milliseconds; negative if
    /// it is behind. `None` while the clocks of a majority are unknown.
    pub clock_ahead_ms: Option<i64>,
    /// Log time and real time. `None` while the clocks of a majority are unknown.
    pub log_time: Option<LogTime>,
    /// How long the node has been behind the other nodes, in milliseconds. `None` if it has not
    /// caught up since it started.
    pub behind_ms: Option<u64>,
    /// What keeps the node from being ready or healthy, beside its status and its faults.
    pub condition: crate::condition::Condition,
    /// The term of the last entry of the node's log.
    pub log_last_term: u64,
    /// Whether the node has a vote.
    pub is_voter: bool,
    /// Number of voters.
    pub voters: usize,
    /// Number of learners.
    pub learners: usize,
    /// Number of other nodes that this node is connected to.
    pub connected_peers: usize,
    /// The limits of an entry.
    pub limits: EntryLimits,
    /// Number of parts of the background work that fail or do not advance; 0 unless the node leads.
    pub housekeeping_faults: usize,
    /// The faults of all members, including this node.
    pub faults: Vec<MemberFault>,
    /// The ids and the names of all members.
    pub members: Vec<(u64, String)>,
    /// What the node knows about the standbys.
    pub standby: crate::standby::StandbyReport,
    /// The longest wait for the disk in the last seconds, in milliseconds; 0 if all were short.
    pub disk_wait_ms: u32,
    /// The requests that wait.
    pub pending: PendingCounts,
    /// Size of the arguments of the writes that wait for expensive ones, in bytes.
    pub write_queue_bytes: usize,
    /// Size of the log entries in memory, in bytes.
    pub entries_bytes: usize,
    /// Size of the log on disk, in bytes.
    pub log_bytes: u64,
    /// Size of the tables on disk, in bytes.
    pub tables_bytes: u64,
    /// Whether the node is stopping, or about to be removed.
    pub is_leaving: bool,
}

/// Number of requests that wait on a node, by what they wait for.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct PendingCounts {
    /// Writes that are in the log and not committed.
    pub commit: usize,
    /// Writes that wait until expensive ones are applied.
    pub write_queue: usize,
    /// Reads that wait for the confirmation of the leader, or for the tables.
    pub reads: usize,
    /// Requests that were forwarded to the leader.
    pub forwarded: usize,
    /// Requests that wait for a leader or for an engine.
    pub leader: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_counts_in_the_first_range_that_reaches_it() {
        let histogram = Histogram::default();
        histogram.observe_us(0);
        histogram.observe_us(50);
        histogram.observe_many_us(51, 3);
        histogram.observe_us(u64::MAX / 2);
        let read = histogram.read();
        assert_eq!((read.counts[0], read.counts[1], read.counts[DURATION_RANGES - 1]), (2, 3, 1));
        assert_eq!(read.count(), 6);
        assert_eq!(read.since(&read), Durations::default());
    }

    #[test]
    fn quantiles_are_interpolated_within_a_range() {
        let histogram = Histogram::default();
        assert_eq!(histogram.read().quantile_us(0.5), None);
        histogram.observe_many_us(600, 100);
        assert_eq!(histogram.read().quantile_us(0.5), Some(750), "halfway between 500 and 1,000");
        histogram.observe_many_us(60_000_000, 900);
        assert_eq!(histogram.read().quantile_us(0.99), Some(30_000_000), "the last bound is all that is known");
    }

    #[test]
    fn responses_are_counted_by_their_kinds() {
        let metrics = Metrics::default();
        for response in [Response::Overloaded, Response::Overloaded, Response::Done, Response::Invalid("?".into())] {
            metrics.count_response(ResponseKind::from(&response));
        }
        let counted: Vec<_> = metrics.responses().into_iter().filter(|(_, count)| *count > 0).collect();
        assert_eq!(counted, [(ResponseKind::Ok, 1), (ResponseKind::Overloaded, 2), (ResponseKind::Invalid, 1)]);
    }

    #[test]
    fn only_the_newest_events_are_kept() {
        let metrics = Metrics::default();
        (0..100).for_each(|number| metrics.add_event(number, number.to_string()));
        let events = metrics.events();
        assert_eq!((events.len(), events[0].at_ms, events[EVENTS_MAX - 1].at_ms), (EVENTS_MAX, 68, 99));
    }
}
