//! The parts of a node and the queues between them: the core, which decides, and the workers, which
//! carry out what it decides. A running node gives each worker a thread. The simulator runs the
//! same parts step by step.

use crate::loop_sender::LoopSender;
use crate::published::PublishedState;
use crate::recovery::RecoveredNode;
use crate::reply_sender::ReplySender;
use crate::transport::{self, PeerTransport};
use crate::workers::append::AppendWorker;
use crate::workers::apply::{ApplyInput, ApplyWorker};
use crate::workers::backlog::ReplyBacklog;
use crate::workers::census::CensusWorker;
use crate::workers::changes::{ChangeHistory, ChangesWorker};
use crate::workers::content::{self, ContentWorker};
use crate::workers::dry_run::DryRunWorker;
use crate::workers::persist::PersistJob;
use crate::workers::query::{InlineReads, LongReads, LongWorker, QueryQueues, QueryWorker};
use outboard_replica::action::{Action, OwnerAction};
use outboard_replica::core::Core;
use outboard_replica::jobs::DryRunJob;
use outboard_replica::jobs::{AppendJob, Query};
use outboard_replica::settings::CoreSettings;
use outboard_state::conversion::scratch::Scratch;
use outboard_state::dry_run::DryRunner;
use outboard_wire::engine_change::EngineChange;
use outboard_wire::limits::reads::LONG_READ_THREADS;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

/// The workers of a node, and the queues from which they take their jobs.
pub(crate) struct Workers {
    pub(crate) append: AppendWorker,
    pub(crate) append_jobs: Receiver<AppendJob>,
    pub(crate) apply: ApplyWorker,
    pub(crate) apply_jobs: Receiver<ApplyInput>,
    /// Workers for short reads, each with its queue.
    pub(crate) short_reads: Vec<(QueryWorker, Receiver<Vec<Query>>)>,
    pub(crate) changes: ChangesWorker,
    pub(crate) content: ContentWorker,
    pub(crate) census: CensusWorker,
    pub(crate) census_jobs: Receiver<Arc<EngineChange>>,
    /// The worker that screens writes, and the one that gives a write the whole fuel.
    pub(crate) dry_runs: [DryRunWorker; 2],
    /// Workers for long reads. They take their jobs from the query worker.
    pub(crate) long_reads: Vec<LongWorker>,
    pub(crate) persist_jobs: Receiver<PersistJob>,
}

/// The queues of the workers. Dropping them ends the workers' threads.
pub(crate) struct Jobs {
    pub(crate) append: Sender<AppendJob>,
    pub(crate) apply: Sender<ApplyInput>,
    queries: QueryQueues,
    inline_reads: InlineReads,
    pub(crate) persist: Sender<PersistJob>,
    census: Sender<Arc<EngineChange>>,
    dry_runs: [Sender<Box<DryRunJob>>; 2],
    pub(crate) changes: Arc<ChangeHistory>,
    pub(crate) replies: ReplySender,
}

impl Jobs {
    /// Like [`Action::Query`], but this thread answers the reads that are quick and need no disk.
    pub(crate) fn run_reads(&mut self, queries: Vec<Query>, mono_us: impl Fn() -> u64) {
        let rest = self.inline_reads.answer(queries, mono_us);
        if !rest.is_empty() {
            self.queries.send(rest);
        }
    }

    /// Carries out an action of the core, or returns it if the owner of the core has to.
    ///
    /// Errors of the queues are ignored: a worker that no longer takes jobs has already sent
    /// `LoopMessage::Halt` to the event loop.
    pub(crate) fn execute(&self, action: Action) -> Option<OwnerAction> {
        let transport = &*self.replies.transport;
        match action {
            Action::Send(envelope) => transport::send(transport, envelope),
            // If the message is dropped, the request that it belongs to ends with its deadline.
            Action::SendPeer { to, message } => _ = transport::send_other(transport, to, &message),
            Action::Replies(replies) => self.replies.send_answers(replies),
            Action::Log(job) => _ = self.append.send(job),
            Action::Tables(job) => _ = self.apply.send(ApplyInput::Job(job)),
            Action::Query(queries) => self.queries.send(queries),
            Action::DryRun(job) => _ = self.dry_runs[usize::from(job.write.fuel.is_none())].send(job),
            Action::Changes(request) => self.changes.request(request, &self.replies),
            Action::Census(change) => _ = self.census.send(change),
            Action::PersistTables => _ = self.persist.send(PersistJob::Now),
            Action::Owner(action) => return Some(action),
        }
        None
    }
}

/// How much the workers may use.
pub(crate) struct WorkerSizes {
    /// A read that needs more fuel is a long one.
    pub(crate) short_read_fuel: u64,
    /// Number of threads for short reads.
    pub(crate) short_read_threads: usize,
    /// Memory for the latest changes of the data, in bytes.
    pub(crate) change_bytes: usize,
    /// Says when the replies to writes need too much memory.
    pub(crate) backlog: Arc<ReplyBacklog>,
}

/// Creates the core and the workers of a node that was opened from its disks.
pub(crate) fn assemble(
    node: RecoveredNode,
    settings: CoreSettings,
    sizes: WorkerSizes,
    scratch: Scratch,
    transport: &Arc<dyn PeerTransport>,
    loop_sender: &LoopSender,
) -> (Core, Workers, Jobs, PublishedState) {
    let RecoveredNode { wal, machine, raft, replaced } = node;
    let components = machine.component_store().clone();
    let sandbox = components.sandbox().clone();
    let published = PublishedState::new(machine.publish());
    let durability = settings.durability;
    let metrics = settings.metrics.clone();
    let mut core = Core::new(raft, &machine, wal.epoch(), settings);
    core.on_log_opened(&wal.sizes_up_to(machine.applied_state().position.index));
    let (append, append_jobs) = channel();
    let (apply, apply_jobs) = channel();
    let (queries, query_jobs) = QueryQueues::open(sizes.short_read_threads);
    let (persist, persist_jobs) = channel();
    let (census, census_jobs) = channel();
    let changes = Arc::new(ChangeHistory::new(machine.applied_state().position.index.0, sizes.change_bytes));
    let replies = ReplySender {
        transport: transport.clone(),
        loop_sender: loop_sender.clone(),
        metrics: metrics.clone(),
        receipts: core.receipts(),
    };
    let long = Arc::new(LongReads::new(replies.clone()));
    let long_worker = || LongWorker::new(sandbox.clone(), published.clone(), long.clone());
    let query_worker = || {
        let (fuel, running) = (sizes.short_read_fuel, core.running_reads());
        QueryWorker::new(sandbox.clone(), published.clone(), replies.clone(), fuel, long.clone(), running)
    };
    let inline_reads = InlineReads::new(query_worker(), sizes.short_read_threads);
    let (slices, content) = content::new(loop_sender.clone());
    let [(screening, screening_jobs), (whole, whole_jobs)] = [channel(), channel()];
    let dry_run_worker = |jobs| {
        let runner = DryRunner::new(sandbox.clone());
        DryRunWorker {
            runner,
            published: published.clone(),
            loop_sender: loop_sender.clone(),
            metrics: metrics.clone(),
            jobs,
        }
    };
    let workers = Workers {
        append: AppendWorker::new(wal, replaced, durability, transport.clone(), loop_sender.clone(), metrics.clone()),
        append_jobs,
        apply: ApplyWorker::new(
            machine,
            published.clone(),
            replies.clone(),
            append.clone(),
            changes.clone(),
            slices,
            sizes.backlog,
        ),
        dry_runs: [screening_jobs, whole_jobs].map(dry_run_worker),
        apply_jobs,
        long_reads: std::iter::repeat_with(long_worker).take(LONG_READ_THREADS).collect(),
        short_reads: query_jobs.into_iter().map(|queue| (query_worker(), queue)).collect(),
        changes: ChangesWorker::new(changes.clone(), replies.clone()),
        content,
        census: CensusWorker { components, scratch, published: published.clone(), loop_sender: loop_sender.clone() },
        census_jobs,
        persist_jobs,
    };
    (
        core,
        workers,
        Jobs { append, apply, queries, inline_reads, persist, census, dry_runs: [screening, whole], changes, replies },
        published,
    )
}
