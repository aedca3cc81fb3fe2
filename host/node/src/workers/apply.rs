//! The apply worker, which owns the [`StateMachine`]. It applies committed entries in batches,
//! publishes the new state, and sends the replies.
//!
//! Invariants: a reply is sent only after its batch is committed to the tables. While an engine
//! component is missing, no entries are applied and none are discarded.

use super::backlog::{LONG_REPLIES_BYTES, ReplyBacklog};
use super::changes::ChangeHistory;
use super::content::SliceSender;
use super::persist::{PersistJob, ReplayTime};
use super::slow_runs;
use crate::data_dir::incoming::Staged;
use crate::published::PublishedState;
use crate::reply_sender::{ReplySender, accepts_seen};
use crate::settings::APPLY_BATCH_BYTES;
use outboard_raft::{Entry, Index, SnapshotMeta};
use outboard_replica::event::{ApplyReport, Event};
use outboard_replica::jobs::{AppendJob, ApplyJob};
use outboard_replica::proposer::Proposer;
use outboard_sandbox::processor_time;
use outboard_state::Halt;
use outboard_state::state_machine::{Applied, StateMachine};
use outboard_wire::engine_change::LogMoment;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, TryRecvError};

/// What the apply worker takes from its queue.
pub(crate) enum ApplyInput {
    /// A job from the core.
    Job(ApplyJob),
    /// Replace the whole state by this staged snapshot.
    Install { meta: SnapshotMeta, staged: Staged },
}

/// The apply worker.
pub(crate) struct ApplyWorker {
    machine: StateMachine,
    published: PublishedState,
    sender: ReplySender,
    log: Sender<AppendJob>,
    changes: Arc<ChangeHistory>,
    slices: SliceSender,
    queue: VecDeque<Entry>,
    /// The handles that wait for entries in `queue`, by ascending index.
    waiting: VecDeque<(Index, Proposer)>,
    stalled: bool,
    backlog: Arc<ReplyBacklog>,
}

impl Drop for ApplyWorker {
    fn drop(&mut self) {
        self.changes.end();
    }
}

impl ApplyWorker {
    pub(crate) fn new(
        machine: StateMachine,
        published: PublishedState,
        sender: ReplySender,
        log: Sender<AppendJob>,
        changes: Arc<ChangeHistory>,
        slices: SliceSender,
        backlog: Arc<ReplyBacklog>,
    ) -> ApplyWorker {
        ApplyWorker {
            machine,
            published,
            sender,
            log,
            changes,
            slices,
            queue: VecDeque::new(),
            waiting: VecDeque::new(),
            stalled: false,
            backlog,
        }
    }

    /// Runs until the queue is closed. An error of the sandbox or of the disk halts the node.
    pub(crate) fn run(mut self, jobs: &Receiver<ApplyInput>, persist: &Sender<PersistJob>) {
        if let Err(halt) = self.apply_until_closed(jobs, persist) {
            self.sender.loop_sender.fail(halt);
        }
    }

    /// Ends after the current batch once the queue is closed. A node that catches up may have many
    /// entries left then. They are in its log, and it applies them after its next start.
    fn apply_until_closed(&mut self, jobs: &Receiver<ApplyInput>, persist: &Sender<PersistJob>) -> Result<(), Halt> {
        let mut replay = ReplayTime::default();
        while let Ok(first) = jobs.recv() {
            self.on_job(first)?;
            loop {
                match jobs.try_recv() {
                    Ok(job) => self.on_job(job)?,
                    Err(TryRecvError::Disconnected) => return Ok(()),
                    Err(TryRecvError::Empty) if self.step()? => {
                        let cold_start = || self.machine.cold_start_time();
                        if replay.on_applied(self.machine.durable(), processor_time(), cold_start) {
                            // An error means that the node is stopping.
                            persist.send(PersistJob::Now).ok();
                        }
                    }
                    Err(TryRecvError::Empty) => break,
                }
            }
        }
        Ok(())
    }

    /// Applies one batch of the waiting entries, or discards the tables that are no longer
    /// used if there are none. Returns false if there is nothing to do.
    pub(crate) fn step(&mut self) -> Result<bool, Halt> {
        if self.queue.is_empty() || self.stalled {
            let has_removed = self.machine.remove_garbage()?;
            if has_removed {
                // The view of the last entry would keep the removed tables on disk.
                self.published.put(self.machine.publish());
            }
            return Ok(has_removed);
        }
        let applied = self.machine.apply(&mut self.queue, APPLY_BATCH_BYTES)?;
        self.publish(applied);
        Ok(true)
    }

    pub(crate) fn on_job(&mut self, job: ApplyInput) -> Result<(), Halt> {
        match job {
            // No handle waits without an entry, so an idle worker takes both lists without a copy.
            ApplyInput::Job(ApplyJob::Entries { entries, replies }) if self.queue.is_empty() => {
                debug_assert!(self.waiting.is_empty(), "a handle waits only for an entry in the queue");
                (self.queue, self.waiting) = (entries.into(), replies.into());
            }
            ApplyInput::Job(ApplyJob::Entries { entries, replies }) => {
                self.queue.extend(entries);
                self.waiting.extend(replies);
            }
            ApplyInput::Job(ApplyJob::Resume) => self.resume(),
            ApplyInput::Install { meta, staged } => self.install(meta, staged)?,
            ApplyInput::Job(ApplyJob::ConfirmCopy(at)) => self.machine.confirm_copy(at)?,
        }
        Ok(())
    }

    fn resume(&mut self) {
        self.stalled = false;
        if let Some(applied) = self.machine.resume() {
            self.publish(applied);
        }
    }

    fn publish(&mut self, mut applied: Applied) {
        self.stalled = applied.missing_engine.is_some();
        let responses = std::mem::take(&mut applied.responses);
        if let Some(slice) = applied.slice.take() {
            self.slices.send(slice);
        }
        self.sender.metrics.key_stats.add(applied.key_stats);
        self.sender.metrics.count_returns(applied.returns, applied.open_returns, applied.failing_returns);
        for (payload, time) in std::mem::take(&mut applied.slow) {
            slow_runs::report_entry(&self.sender.metrics, self.published.get().component.as_deref(), &payload, time);
        }
        let changes = applied.changes.take();
        applied.control.iter().for_each(|control| self.changes.set_users(control.redis_users.clone()));
        // Before the replies, so that a client that subscribes after it has received one does not
        // get the changes that the reply confirms.
        self.changes.add(applied.index.0, changes);
        let mut deferred = std::mem::take(&mut applied.deferred).into_iter().peekable();
        let mut reply_bytes = applied.awaited_bytes.unwrap_or(0);
        let mut note = self.report(applied);
        let peers_keep_replies = self.machine.applied_state().allowance.setting.is_some();
        let level = self.machine.applied_state().format_level;
        let mut replies = Vec::with_capacity(responses.len().min(self.waiting.len()));
        for (index, response) in (note.index.0 + 1 - responses.len() as u64..).zip(responses) {
            let proposer = self.waiting.pop_front_if(|(waited, _)| waited.0 == index).map(|(_, proposer)| proposer);
            match (deferred.next_if(|deferred| deferred.index == index), proposer) {
                (Some(deferred), Some(proposer)) => note.deferred.push((deferred, proposer)),
                (None, Some(proposer)) => {
                    reply_bytes += response.reply_bytes();
                    let (to, response) = proposer.answer(response, peers_keep_replies);
                    let seen = accepts_seen(&to, level).then_some(LogMoment { index, time_ms: note.time_ms });
                    replies.push((to, response, seen));
                }
                (_, None) => {}
            }
        }
        // The loop must receive a change of permissions before the client does, so that it already
        // applies to the client's next request. The same holds for wakes, when it passes its turn on.
        if note.control.is_some() || !note.wakes.is_empty() {
            self.sender.loop_sender.event(Event::Applied(note));
            self.sender.send_seen(replies);
        } else {
            self.sender.send_seen(replies);
            self.sender.loop_sender.event(Event::Applied(note));
        }
        if reply_bytes >= LONG_REPLIES_BYTES {
            self.backlog.wait();
        }
    }

    fn report(&self, applied: Applied) -> ApplyReport {
        let published = self.machine.publish();
        let component = published.component.clone();
        self.published.put(published);
        ApplyReport {
            index: applied.index,
            wakes: applied.wakes,
            state_hashes: applied.state_hashes,
            control: applied.control.map(|control| (control, component)),
            time_ms: applied.time_ms,
            behind_ms: applied.behind_ms,
            may_have_stepped_back: applied.may_have_stepped_back,
            missing_engine: applied.missing_engine.map(Box::new),
            deferred: Vec::new(),
            refused: applied.refused,
            has_awaited: applied.awaited_bytes.is_some(),
        }
    }

    /// Installs a snapshot. The waiting entries are included in it, so their requests are answered
    /// from its sessions.
    fn install(&mut self, meta: SnapshotMeta, staged: Staged) -> Result<(), Halt> {
        self.stalled = false;
        let applied = staged.install(&mut self.machine, &meta)?;
        for entry in self.queue.drain(..) {
            assert!(
                entry.index <= meta.position.index,
                "the snapshot contains all entries that are committed on this node"
            );
            if let Some((_, proposer)) = self.waiting.pop_front_if(|(index, _)| *index == entry.index) {
                self.sender.send(proposer.reply, self.machine.answer_skipped(&entry));
            }
        }
        self.changes.add(applied.index.0, None);
        let report = self.report(applied);
        let base = meta.position;
        let then = Box::new(Event::SnapshotInstalled { meta, report });
        // An error means that the node is stopping.
        self.log.send(AppendJob::Reset { base, then }).ok();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::{NodeId, Payload, Term};
    use outboard_state::component_store::ComponentStore;
    use outboard_state::control::Member;
    use outboard_store::{MemoryStore, Store};
    use outboard_wire::FORMAT_LEVEL;
    use std::sync::mpsc::channel;

    #[test]
    fn a_node_that_stops_does_not_first_apply_its_backlog() {
        let store = Arc::new(MemoryStore::new());
        let components = ComponentStore::in_memory(outboard_test_engines::sandbox());
        let members = [(NodeId(1), Member { name: "n1".into(), address: "h1:1".into() })].into();
        let machine = StateMachine::open(store.clone(), components, members, 7, FORMAT_LEVEL, || 0).expect("memory");
        let published = PublishedState::new(machine.publish());
        let sender = ReplySender::alone();
        let changes = Arc::new(ChangeHistory::new(0, 0));
        let (slices, _) = crate::workers::content::new(sender.loop_sender.clone());
        let mut worker = ApplyWorker::new(machine, published, sender, channel().0, changes, slices, Arc::default());
        let job = |index| {
            let entry = Entry { index: Index(index), term: Term(1), payload: Payload::Noop };
            ApplyInput::Job(ApplyJob::Entries { entries: vec![entry], replies: Vec::new() })
        };
        worker.on_job(job(1)).and_then(|()| worker.step()).expect("memory");

        let (jobs, queue) = channel();
        jobs.send(job(2)).expect("the queue is open");
        drop(jobs);
        worker.run(&queue, &channel().0);
        assert_eq!(store.applied(), 1, "the second entry stays in the log and is applied after the next start");
    }
}
