//! The append worker, which owns the [`Wal`]. It writes all waiting batches, syncs once, and only
//! then sends the messages that depend on them and notifies the core.
//!
//! Invariants: batches are written to the log in the order of the queue. A message in `then_send`
//! is never sent before its batch is durable. A failed write or sync is never retried; the node
//! halts.

use crate::clock::Clock;
use crate::data_dir::replaced_writes::ReplacedWrites;
use crate::error::log_halt;
use crate::loop_sender::{LoopMessage, LoopSender};
use crate::transport::{self, PeerTransport};
use outboard_raft::{Entry, Envelope, Index, LogAnswer, LogPurpose, LogRequest, Persist, PersistId};
use outboard_replica::event::Event;
use outboard_replica::jobs::{AppendJob, CommittedRead, Unreadable};
use outboard_replica::settings::Durability;
use outboard_store::Activity;
use outboard_wal::{Wal, WalError};
use outboard_wire::metrics::Metrics;
use std::sync::Arc;
use std::sync::mpsc::Receiver;

/// The append worker.
pub(crate) struct AppendWorker {
    wal: Wal,
    replaced: ReplacedWrites,
    durability: Durability,
    transport: Arc<dyn PeerTransport>,
    loop_sender: LoopSender,
    metrics: Arc<Metrics>,
    /// Whether something was written since the last sync.
    unsynced: bool,
    waiting: Vec<(PersistId, Vec<Envelope>)>,
    reported_bytes: u64,
}

impl AppendWorker {
    pub(crate) fn new(
        wal: Wal,
        replaced: ReplacedWrites,
        durability: Durability,
        transport: Arc<dyn PeerTransport>,
        loop_sender: LoopSender,
        metrics: Arc<Metrics>,
    ) -> AppendWorker {
        AppendWorker {
            wal,
            replaced,
            durability,
            transport,
            loop_sender,
            metrics,
            unsynced: false,
            waiting: Vec::new(),
            reported_bytes: 0,
        }
    }

    /// Runs until the queue is closed. An error of the log halts the node.
    pub(crate) fn run(mut self, jobs: &Receiver<AppendJob>) {
        while let Ok(first) = jobs.recv() {
            let done = round(first, jobs).try_for_each(|job| self.on_job(job));
            if let Err(error) = done.and_then(|()| self.flush()) {
                return self.loop_sender.send(LoopMessage::Halt(log_halt(error)));
            }
            self.report_size();
        }
        self.close();
    }

    /// Closes the log cleanly, which makes the next start faster. All acknowledged data is durable
    /// already.
    pub(crate) fn close(self) {
        if self.durability == Durability::Sync {
            let _writing = Activity::WriteLog.begin();
            self.wal.close().unwrap_or_else(|error| tracing::warn!(%error, "the log was not closed cleanly"));
        }
    }

    /// Writes the batch or does the task, without syncing new batches.
    pub(crate) fn on_job(&mut self, job: AppendJob) -> Result<(), WalError> {
        let reads = matches!(job, AppendJob::Read(_) | AppendJob::ReadCommitted(_) | AppendJob::CheckSegment(_));
        let _using = if reads { Activity::ReadLog } else { Activity::WriteLog }.begin();
        match job {
            AppendJob::Persist(Persist { id, hard_state, entries, then_send }) => {
                if hard_state.is_some() || !entries.is_empty() {
                    self.announce(self.replaced.before_append(&self.wal, &entries)?);
                    self.wal.append(hard_state.as_ref(), &entries)?;
                    self.unsynced = true;
                }
                self.waiting.push((id, then_send));
                Ok(())
            }
            AppendJob::Read(request) => {
                let LogRequest { purpose, from, to, bytes_max } = request;
                let entries = self.read(from, to, bytes_max, purpose != LogPurpose::Apply)?;
                self.loop_sender.event(Event::LogRead(LogAnswer { purpose, entries }));
                Ok(())
            }
            AppendJob::ReadCommitted(read) => self.read_committed(read),
            AppendJob::Compact(upto) => self.wal.compact(upto),
            // The restored data must be durable before the record of the loss is deleted.
            AppendJob::ClearLoss => self.flush().and_then(|()| self.wal.clear_loss()),
            AppendJob::RecordLoss { reason, at_ms } => {
                self.wal.record_loss(at_ms, None)?;
                self.loop_sender.send(LoopMessage::LostEntries(reason));
                Ok(())
            }
            AppendJob::CheckSegment(segment) => self.check(segment).map(drop),
            AppendJob::BeforeInstall { meta, safe } => {
                self.flush()?;
                let after = safe.max(self.wal.base().index);
                self.announce(self.replaced.keep(after, self.wal.last(), self.wal.entries_after(after))?);
                self.loop_sender.send(LoopMessage::Install(meta));
                Ok(())
            }
            AppendJob::Reset { base, then } => {
                self.flush()?;
                self.wal.reset(base)?;
                self.loop_sender.event(*then);
                Ok(())
            }
        }
    }

    /// Shows a text among the events of the status page.
    fn announce(&self, text: Option<String>) {
        if let Some(text) = text {
            self.metrics.add_event(Clock::start().now().wall_ms, text);
        }
    }

    /// The log, for inspection in tests.
    pub(crate) fn wal(&self) -> &Wal {
        &self.wal
    }

    /// Reads entries, for inspection in tests.
    pub(crate) fn read_back(&mut self, from: Index, to: Index) -> Result<Vec<Entry>, WalError> {
        self.wal.read(from, to, 1 << 20)
    }

    /// Returns no entries if they were compacted in the meantime; the core then sends a snapshot.
    /// The same applies to damaged entries that are only passed on.
    fn read(&mut self, from: Index, to: Index, bytes_max: usize, is_passed_on: bool) -> Result<Vec<Entry>, WalError> {
        match self.wal.read(from, to, bytes_max) {
            Ok(entries) => Ok(entries),
            Err(WalError::NotInLog { .. }) => Ok(Vec::new()),
            Err(error @ WalError::Corrupt { .. }) => match self.wal.segment_of(from) {
                Some(segment) if is_passed_on && self.check_from(segment)? => Ok(Vec::new()),
                Some(_) | None => Err(error),
            },
            Err(error) => Err(error),
        }
    }

    fn read_committed(
        &mut self,
        CommittedRead { after, upto, bytes_max, then }: CommittedRead,
    ) -> Result<(), WalError> {
        // Between the installation of a snapshot and its reset, the log lacks the applied entry,
        // and those that it has may never have been committed.
        let is_current = self.wal.position(upto.index) == Some(upto);
        let entries = match self.wal.position(after.index).filter(|_| is_current) {
            Some(found) if found == after => self.read(after.index.next(), upto.index, bytes_max, true)?,
            Some(_) => {
                then(Err(Unreadable::OtherHistory));
                return Ok(());
            }
            None => Vec::new(),
        };
        then(if entries.is_empty() { Err(Unreadable::Compacted) } else { Ok(entries) });
        Ok(())
    }

    /// Checks the segment and the next one, because the entries of one read can be in two segments.
    fn check_from(&mut self, segment: u32) -> Result<bool, WalError> {
        Ok(self.check(segment)? || self.check(segment.saturating_add(1))?)
    }

    /// Checks a segment and notifies the core if it is damaged. The segment that is being written
    /// is not checked here, but at the next start.
    fn check(&mut self, segment: u32) -> Result<bool, WalError> {
        let found = self.wal.check_segment(segment)?;
        let damaged = found.is_some();
        if let Some((error, upto)) = found {
            self.loop_sender.event(Event::LogDamaged { what: error.to_string(), upto });
        }
        Ok(damaged)
    }

    /// Syncs all waiting batches at once, then sends the messages that depend on them, then
    /// notifies the core.
    pub(crate) fn flush(&mut self) -> Result<(), WalError> {
        if std::mem::take(&mut self.unsynced) && self.durability == Durability::Sync {
            let stopwatch = Clock::start();
            Activity::WriteLog.run(|| self.wal.sync())?;
            self.metrics.log_syncs.observe_us(stopwatch.mono_us());
        }
        for (id, then_send) in self.waiting.drain(..) {
            for envelope in then_send {
                transport::send(&*self.transport, envelope);
            }
            self.loop_sender.event(Event::Persisted(id));
        }
        Ok(())
    }

    pub(crate) fn report_size(&mut self) {
        let bytes = self.wal.bytes_on_disk();
        if bytes != self.reported_bytes {
            self.reported_bytes = bytes;
            self.loop_sender.event(Event::LogBytes(bytes));
        }
    }
}

/// The jobs that share one sync. After a read, only the jobs that wait already belong to them:
/// nodes that catch up ask for one read after the other, and would put the sync off for ever.
fn round(first: AppendJob, jobs: &Receiver<AppendJob>) -> impl Iterator<Item = AppendJob> {
    let mut queued = std::iter::once(first).chain(jobs.try_iter());
    let mut last_jobs: Option<std::vec::IntoIter<AppendJob>> = None;
    std::iter::from_fn(move || {
        if let Some(last_jobs) = &mut last_jobs {
            return last_jobs.next();
        }
        let job = queued.next()?;
        if matches!(job, AppendJob::Read(_) | AppendJob::ReadCommitted(_)) {
            last_jobs = Some(Vec::from_iter(&mut queued).into_iter());
        }
        Some(job)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_identity::{Authority, ClusterId};
    use outboard_net::{Net, Options};
    use outboard_raft::{HardState, Membership, NodeId, Payload, Term};
    use outboard_raft::{Position, SnapshotMeta};
    use outboard_wal::{LockedLog, MemDisk};
    use std::collections::BTreeMap;
    use std::sync::mpsc::channel;

    fn batch(number: u64) -> AppendJob {
        let entry = Entry { index: Index(number), term: Term(1), payload: Payload::Noop };
        let hard_state = (number == 1).then_some(HardState { term: Term(1), vote: None });
        AppendJob::Persist(Persist { id: PersistId(number), hard_state, entries: vec![entry], then_send: Vec::new() })
    }

    /// The messages that the worker sends for these jobs on this disk.
    async fn messages_after(disk: &MemDisk, jobs: Vec<AppendJob>, fail_sync: bool) -> Vec<LoopMessage> {
        let cluster = ClusterId(7);
        let credentials = Authority::create(cluster).and_then(|ca| ca.issue_node(NodeId(1))).expect("credentials");
        let listen = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
        let (events, _from_net) = tokio::sync::mpsc::channel(1);
        let net = Net::bind(Options::new(listen, credentials, BTreeMap::new()), events).await.expect("bound");
        let locked = LockedLog::open(Box::new(disk.clone()), cluster.0, Default::default()).expect("free");
        let (wal, _) = locked.recover().expect("sound");
        let (loop_sender, mut messages) = tokio::sync::mpsc::unbounded_channel();
        let (replaced, transport) = (ReplacedWrites::in_dir(None), Arc::new(net.sender()));
        let worker =
            AppendWorker::new(wal, replaced, Durability::Sync, transport, LoopSender(loop_sender), Arc::default());
        let (queue, waiting) = channel();
        for job in jobs {
            queue.send(job).expect("the worker has not begun");
        }
        drop(queue);
        if fail_sync {
            disk.fail_next_sync();
        }
        worker.run(&waiting);
        std::iter::from_fn(|| messages.try_recv().ok()).collect()
    }

    #[tokio::test]
    async fn all_batches_that_wait_share_one_sync_and_are_reported_in_order() {
        // Opening the log takes syncs too.
        let (idle, disk) = (MemDisk::new(), MemDisk::new());
        messages_after(&idle, Vec::new(), false).await;
        let loop_sender = messages_after(&disk, (1..=10).map(batch).collect(), false).await;
        assert_eq!(disk.syncs() - idle.syncs(), 1);
        let persisted = loop_sender.iter().filter_map(|message| {
            if let LoopMessage::Event(Event::Persisted(id)) = message { Some(id.0) } else { None }
        });
        assert_eq!(persisted.collect::<Vec<_>>(), (1..=10).collect::<Vec<_>>());
    }

    /// At the next start, the node would refuse tables with an entry of a term that the log does
    /// not contain.
    #[tokio::test]
    async fn a_snapshot_is_installed_only_after_earlier_log_writes_are_durable() {
        let disk = MemDisk::new();
        let meta = SnapshotMeta { position: Position::new(9, 1), membership: Membership::default() };
        let jobs = || vec![batch(1), AppendJob::BeforeInstall { meta: meta.clone(), safe: Index(0) }];
        let loop_sender = messages_after(&disk, jobs(), false).await;
        assert!(matches!(loop_sender[..2], [LoopMessage::Event(Event::Persisted(_)), LoopMessage::Install(_)]));
        let loop_sender = messages_after(&MemDisk::new(), jobs(), true).await;
        assert!(
            matches!(loop_sender.as_slice(), [LoopMessage::Halt(_)]),
            "the node halts and does not install the snapshot"
        );
    }

    #[test]
    fn endless_reads_do_not_put_off_a_sync() {
        let purpose = LogPurpose::Peer(NodeId(2));
        let read = || AppendJob::Read(LogRequest { purpose, from: Index(1), to: Index(1), bytes_max: 1 });
        let (queue, jobs) = channel();
        [read(), batch(2)].into_iter().for_each(|job| queue.send(job).expect("open"));
        let done = round(batch(1), &jobs).inspect(|_| queue.send(read()).expect("open"));
        assert_eq!(done.take(100).count(), 4);
    }

    struct Nowhere;

    impl PeerTransport for Nowhere {
        fn send(&self, _: NodeId, _: outboard_net::Lane, _: outboard_wire::Parts) -> bool {
            false
        }
    }

    /// Writes many batches in small segments, flips one bit of the first segment, and runs this
    /// job.
    fn messages_over_damage(job: AppendJob) -> (Result<(), WalError>, Vec<LoopMessage>) {
        let disk = MemDisk::new();
        let options = outboard_wal::Options { segment_bytes: 1 << 10, sync: true };
        let locked = LockedLog::open(Box::new(disk.clone()), 7, options).expect("free");
        let (wal, _) = locked.recover().expect("sound");
        let (loop_sender, mut messages) = tokio::sync::mpsc::unbounded_channel();
        let (replaced, transport) = (ReplacedWrites::in_dir(None), Arc::new(Nowhere));
        let mut worker =
            AppendWorker::new(wal, replaced, Durability::Sync, transport, LoopSender(loop_sender), Arc::default());
        (1..=30).try_for_each(|number| worker.on_job(batch(number))).and_then(|()| worker.flush()).expect("written");
        // This is in the first entry: after the headers of the segment, of two batches, and of its
        // own batch.
        assert!(disk.flip_bit("00000001.wal", 64 + 3 * 96 + 10, 1));
        let done = worker.on_job(job);
        (done, std::iter::from_fn(|| messages.try_recv().ok()).collect())
    }

    #[test]
    fn a_client_gets_only_entries_that_lead_to_the_applied_one() {
        let read = |after, upto| {
            let (sender, read) = channel();
            let then = Box::new(move |entries: Result<Vec<Entry>, Unreadable>| sender.send(entries).expect("open"));
            let job = AppendJob::ReadCommitted(CommittedRead { after, upto, bytes_max: 10_000, then });
            messages_over_damage(job).0.expect("the node does not halt");
            read.recv().expect("answered").map(|entries| entries.len())
        };
        let at = Position::new;
        assert_eq!(read(at(25, 1), at(28, 1)), Ok(3));
        assert_eq!(read(at(25, 1), at(28, 2)), Err(Unreadable::Compacted), "a snapshot has replaced these entries");
        assert_eq!(read(at(25, 2), at(28, 1)), Err(Unreadable::OtherHistory));
        assert_eq!(read(at(0, 0), at(28, 1)), Err(Unreadable::Compacted), "the first entry is damaged");
    }

    fn reports_damage(loop_sender: &[LoopMessage]) -> bool {
        loop_sender
            .iter()
            .any(|message| matches!(message, LoopMessage::Event(Event::LogDamaged { upto, .. }) if *upto >= Index(1)))
    }

    /// REGRESSIONS D5.
    #[test]
    fn d5_damaged_entries_are_reported_instead_of_sent_and_halt_the_node_when_applied() {
        let read = |purpose| AppendJob::Read(LogRequest { purpose, from: Index(1), to: Index(30), bytes_max: 10_000 });
        let (done, loop_sender) = messages_over_damage(read(LogPurpose::Peer(NodeId(2))));
        let empty = |answer: &LogAnswer| answer.entries.is_empty();
        let answered = loop_sender
            .iter()
            .any(|message| matches!(message, LoopMessage::Event(Event::LogRead(answer)) if empty(answer)));
        assert!(done.is_ok() && answered && reports_damage(&loop_sender), "the core is notified of the damage");
        let (done, _) = messages_over_damage(read(LogPurpose::Apply));
        assert!(matches!(done, Err(WalError::Corrupt { .. })), "the node halts");
    }

    #[test]
    fn a_suspect_segment_is_reported_only_if_the_log_confirms_the_damage() {
        for (segment, tells) in [(1, true), (2, false), (99, false)] {
            let (done, loop_sender) = messages_over_damage(AppendJob::CheckSegment(segment));
            assert!(done.is_ok());
            assert_eq!(reports_damage(&loop_sender), tells, "segment {segment}");
        }
    }

    /// REGRESSIONS D1: nothing is acknowledged after a failed sync, nothing is retried, the node
    /// halts.
    #[tokio::test]
    async fn d1_a_failed_sync_halts_the_node_and_acknowledges_nothing() {
        let disk = MemDisk::new();
        let loop_sender = messages_after(&disk, vec![batch(1), batch(2)], true).await;
        assert!(matches!(loop_sender.as_slice(), [LoopMessage::Halt(_)]), "a halt and nothing else");
    }
}
