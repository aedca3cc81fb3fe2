//! The replicated state machine. It applies committed entries in order, each exactly once, and
//! produces table writes, replies and the hash chain. A batch of entries uses one [`Transaction`]
//! and one commit of the store.
//!
//! Invariants: the effect of an entry depends only on the entry, the tables and the active engine,
//! so it is the same on every node. An entry after an upgrade never runs on the previous engine. A
//! missing engine component only pauses this node.
//!
//! The state machine never reads a clock, sends messages or syncs files. Timestamps come with the
//! entries; the stopwatch only measures durations.
//!
//! Only this file knows [`StateMachine`]. It passes each entry to the part that applies it, and
//! that part takes what it may touch as arguments. Each module uses only those below it in this
//! table.
//!
//! | module | job |
//! | --- | --- |
//! | `level_zero`, `timers` | the rules for entries of the first release; cancels and adds timers |
//! | `returns` | puts back what was taken for a reply that has not arrived |
//! | `commands` | commands, transactions and WATCH |
//! | `full_disks` | refuses commands that add data while no majority has room on disk |
//! | `purposes` | what that means for an engine before contract 0.8 |
//! | `engines` | the active engine, and everything about a change of the engine |
//! | `access`, `subscribers`, `time_step` | members and tokens; counts of subscribers; the time |
//! | `effects` | watched keys, events, messages and wakes |
//! | `audit` | what an entry adds to the audit trail |
//! | `clients` | sessions, watchers and pipelines, by which a write runs once and in its turn; open returns |
//! | `published` | the state that other threads read |
//! | `snapshot_source`, `garbage` | the records of a snapshot; the deletion of unused tables |
//! | `replicated` | the applied state and the control state |
//! | `batch` | the results of a batch, and which part of an outcome enters the hash chain |
//! | `deferral` | writes that exceed the limits of their entries |
//! | `prefetch` | the entries whose lookups are prepared |

mod access;
mod audit;
mod batch;
mod clients;
mod commands;
mod deferral;
mod effects;
mod engines;
mod full_disks;
mod garbage;
mod level_zero;
mod prefetch;
mod published;
mod purposes;
mod replicated;
mod returns;
mod snapshot_source;
mod subscribers;
mod time_step;
mod timers;

use crate::awaited::AwaitedReplies;
use crate::changes::EncodedChanges;
use crate::command_costs::CommandCosts;
use crate::component_store::ComponentStore;
use crate::control::content::{RecordPosition, Slice};
use crate::control::overdraft::SESSION;
use crate::control::returns::OpenReturns;
use crate::control::{AppliedState, Chain, Control, InitialMembers, origin, pause, redis_users};
use crate::halt::Halt;
use crate::housekeeping::Steps;
use crate::reuse::emptied;
use crate::trial::Trial;
use crate::triggers;
use crate::usage::Usage;
use batch::{Batch, Decided, chained, outcome};
use bytes::Bytes;
use clients::Clients;
use commands::CommandEntry;
use engines::{Answer, ChangeError, EngineEntry, Engines, Runner, change, checks, copy, mirror};
use level_zero::FirstReleaseEntry;
use outboard_raft::{Entry, Index, Membership, Payload, Position, SnapshotMeta, SplitMix64};
use outboard_sandbox::Moment;
use outboard_store::{PREFETCHED_KEYS_MAX, RecordIter, Store, StoreError, Table};
use outboard_wire::client::Response;
use outboard_wire::command::{Command, EngineRecord, TimestampedCommand};
use outboard_wire::engine_change::LogMoment;
use outboard_wire::key_stats::KeyStats;
use outboard_wire::level::Feature;
use outboard_wire::returns::ReturnCounts;
use outboard_wire::slow_runs::SLOW_RUN_MIN;
use outboard_wire::status::StateHash;
use prefetch::Prefetcher;
use replicated::Replicated;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

pub use batch::Wake;
pub(crate) use commands::rejection_by_reply;
pub use deferral::{Cause, Deferred, Refused};
pub use engines::Stopwatch;
pub use published::Published;
pub use snapshot_source::SnapshotSource;
pub use timers::timer_tables;

#[cfg(test)]
mod tests;

/// The result of applying a batch.
#[derive(Default)]
pub struct Applied {
    /// Index of the last applied entry.
    pub index: Index,
    /// Hash chain values after the applied entries, in ascending order of index.
    pub state_hashes: Vec<StateHash>,
    /// The control state, if it has changed.
    pub control: Option<Arc<Control>>,
    /// Timestamp of the last command, in milliseconds since 1970.
    pub time_ms: u64,
    /// How far that timestamp was behind real time, in milliseconds.
    pub behind_ms: u64,
    /// Whether the log's time was stepped back, or a snapshot hides whether it was.
    pub may_have_stepped_back: bool,
    /// The engine whose component is missing, if the next entry can't be applied for that reason.
    pub missing_engine: Option<EngineRecord>,
    /// The response to each of the applied entries, in order.
    pub responses: Vec<Response>,
    /// What the commands have changed, in order; `None` if a snapshot has replaced the tables.
    pub changes: Option<EncodedChanges>,
    /// The wakes of the entries, each with its index.
    pub wakes: Vec<(u64, Wake)>,
    /// The slice of the tables whose hash the last entry asks for.
    pub slice: Option<Slice>,
    /// The writes that were deferred, in order.
    pub deferred: Vec<Deferred>,
    /// The writes that have failed at a limit.
    pub refused: Vec<Refused>,
    /// The entries that have taken at least [`SLOW_RUN_MIN`], each with its payload. Deferred ones run again later.
    pub slow: Vec<(Arc<[u8]>, Duration)>,
    /// The size of the replies that were left in [`AwaitedReplies`], in bytes, if any were.
    pub awaited_bytes: Option<usize>,
    /// What the successful commands have counted.
    pub key_stats: KeyStats,
    /// What has become of the returns that were due.
    pub returns: ReturnCounts,
    /// The number of returns that are open now.
    pub open_returns: usize,
    /// How many of them have failed.
    pub failing_returns: usize,
    /// The fuel that the engine has used on this node.
    pub fuel: u64,
}

/// The state machine of one node.
pub struct StateMachine {
    store: Arc<dyn Store>,
    /// Makes the random seeds of two clusters with equal logs different.
    salt: u64,
    /// The founding nodes: the directory if the tables don't contain one.
    initial_members: InitialMembers,
    /// The highest format level that this node supports.
    format_level_max: u8,
    state: Replicated,
    clients: Clients,
    engines: Engines,
    runner: Runner,
    prefetcher: Prefetcher,
    /// Index of the last snapshot that was installed since the node started.
    installed_at: Index,
}

impl StateMachine {
    /// Opens the state machine at the current state of the tables. If the tables are empty, the
    /// founders are the voters.
    pub fn open(
        store: Arc<dyn Store>,
        component_store: ComponentStore,
        initial_members: InitialMembers,
        salt: u64,
        format_level_max: u8,
        stopwatch: Stopwatch,
    ) -> Result<StateMachine, StoreError> {
        let view = store.view();
        let genesis = || AppliedState::genesis(Membership::of_voters(initial_members.keys().copied()));
        let applied = AppliedState::load(&*view)?.unwrap_or_else(genesis);
        let state = Replicated::load(&*view, applied, &initial_members, format_level_max)?;
        let clients = Clients::load(&view, state.applied.format_level, Arc::default(), Arc::default())?;
        let mut engines = Engines::new(component_store, store.clone(), stopwatch);
        engines.load(&state);
        let (runner, installed_at) = (Runner::default(), Index(0));
        Ok(StateMachine {
            store,
            salt,
            initial_members,
            format_level_max,
            state,
            clients,
            engines,
            runner,
            prefetcher: Prefetcher::default(),
            installed_at,
        })
    }

    /// The state of the tables after the last applied entry.
    pub fn applied_state(&self) -> &AppliedState {
        &self.state.applied
    }

    /// The index up to which the tables are durable.
    pub fn durable(&self) -> u64 {
        self.store.durable()
    }

    /// About how much longer the latest entries would take after a crash than they have taken.
    pub fn cold_start_time(&self) -> Duration {
        self.store.cold_start_time()
    }

    /// The engine components on this node's disk.
    pub fn component_store(&self) -> &ComponentStore {
        self.engines.components()
    }

    /// The highest format level that this node supports.
    pub fn format_level_max(&self) -> u8 {
        self.format_level_max
    }

    /// A copy of the control state.
    pub fn control(&self) -> Arc<Control> {
        Arc::new(self.state.control.clone())
    }

    /// The results of trying a new engine on this node.
    pub fn trial(&self) -> Arc<Trial> {
        self.engines.trial().clone()
    }

    /// When each command was last called on this node.
    pub fn usage(&self) -> Arc<Usage> {
        self.runner.usage.clone()
    }

    /// Where the core registers the requests whose replies it needs.
    pub fn awaited_replies(&self) -> Arc<AwaitedReplies> {
        self.clients.awaited()
    }

    /// The entries whose replies are not confirmed.
    pub fn open_returns(&self) -> Arc<OpenReturns> {
        self.clients.returns.shared()
    }

    /// The fuel that commands have used on this node.
    pub fn command_costs(&self) -> Arc<CommandCosts> {
        self.runner.costs.clone()
    }

    /// What the latest steps of the engine's background work have done.
    pub fn housekeeping_steps(&self) -> Arc<Steps> {
        self.runner.steps.clone()
    }

    /// The state that queries use from now on.
    pub fn publish(&self) -> Published {
        Published {
            view: self.store.view(),
            state: self.state.applied.clone(),
            component: self.engines.component().cloned(),
            fallback: self.engines.fallback(&self.state),
            candidate: self.engines.candidate(&self.state),
            trial: self.trial(),
            usage: self.usage(),
            newest_audit_record: self.state.newest_audit_record,
            generations: self.state.generations(),
        }
    }

    /// An engine that is in use and whose component is missing. Nothing can be applied until it
    /// arrives.
    pub fn missing(&self) -> Option<EngineRecord> {
        self.engines.missing(&self.state)
    }

    /// Instantiates the active engine if its component has arrived since the last call, and returns
    /// the state to publish.
    pub fn resume(&mut self) -> Option<Applied> {
        let wanted = self.missing()?;
        self.engines.load(&self.state);
        // During a change, the component of the standby engine may be missing as well.
        let (missing_engine, changes) = (self.missing(), Some(EncodedChanges::default()));
        (missing_engine.as_ref() != Some(&wanted)).then(|| Applied { missing_engine, changes, ..self.report(true) })
    }

    /// Applies entries until none are left, the batch is full, or an entry needs a missing
    /// component; then commits. `bytes_max` limits the total size of the entries, their writes and
    /// their replies. Only the last entry of a batch can exceed it.
    pub fn apply(&mut self, entries: &mut VecDeque<Entry>, bytes_max: usize) -> Result<Applied, Halt> {
        let mut batch = Batch::new(self.store.view(), entries.len());
        let mut chain = Chain::default();
        // The missing component may have arrived without a [`StateMachine::resume`]. The new state
        // then has to be published.
        batch.control_changed = self.missing().is_some() && self.engines.load(&self.state);
        while !batch.is_full(bytes_max.saturating_sub(self.clients.sessions.unsaved_bytes()))
            && let Some(next) = entries.front()
        {
            if let Some(missing) = self.engines.missing_for(&self.state, next) {
                batch.missing_engine = Some(missing);
                break;
            }
            if let Some(level) = self.newer_level(next) {
                if batch.responses.is_empty() {
                    let what = format!("entry {} of the log", next.index);
                    return Err(Halt::newer_format(&what, level, self.format_level_max));
                }
                // The entries before it are committed first. The next call returns the error.
                break;
            }
            // The replies before a long entry do not wait for it.
            if next.index.0 == self.state.applied.allowance.granted && !batch.responses.is_empty() {
                break;
            }
            if batch.responses.len().is_multiple_of(PREFETCHED_KEYS_MAX) {
                self.prefetch(entries, &batch);
                batch.entry_began_us = self.engines.now_us();
            }
            let Some(entry) = entries.pop_front() else { break };
            self.apply_entry(entry, &mut chain, &mut batch)?;
        }
        self.commit(batch)
    }

    /// Prepares the lookups of the single commands among the next entries.
    fn prefetch(&mut self, entries: &VecDeque<Entry>, batch: &Batch) {
        let Some(applier) = self.engines.active().filter(|_| entries.len() > 1) else { return };
        let due = self.prefetcher.due(entries[0].index, entries.len(), self.store.reads_ahead());
        for start in due.clone().step_by(PREFETCHED_KEYS_MAX) {
            let group = start..due.end.min(start + PREFETCHED_KEYS_MAX);
            applier.prefetch(&**batch.txn.base(), prefetch::first_arguments(entries, group));
        }
    }

    fn apply_entry(&mut self, entry: Entry, chain: &mut Chain, batch: &mut Batch) -> Result<(), Halt> {
        let Position { index, .. } = entry.position();
        assert!(index == self.state.applied.position.index.next(), "entries are applied in order, each once");
        let before = (self.state.applied.position.term, self.state.applied.format_level);
        self.state.applied.position = entry.position();
        let change = self.state.change().map(|change| change.id);
        let (outcome, response) = match &entry.payload {
            Payload::Noop => (outcome::EMPTY, Response::Done),
            Payload::Membership(membership) => {
                audit::on_membership(&self.state, membership, batch);
                access::on_membership(&mut self.state, membership, batch)?;
                (outcome::EMPTY, Response::Done)
            }
            Payload::Command(bytes) => self.apply_payload(bytes, batch)?,
        };
        self.state.note_milestone(&entry, before, batch);
        let ended_us = self.engines.now_us();
        let time = Duration::from_micros(ended_us - std::mem::replace(&mut batch.entry_began_us, ended_us));
        if let Payload::Command(payload) = &entry.payload {
            if let Some(cause) = self.state.cause_of_deferral(outcome) {
                batch.deferred.push(Deferred { index: index.0, payload: payload.clone(), cause });
            } else if time >= SLOW_RUN_MIN {
                batch.slow.push((payload.clone(), time));
            }
        }
        let text = chained(&response);
        batch.bytes += entry.bytes() + text.len();
        chain.begin(self.state.applied.format_level, &self.state.applied.chain, index.0, outcome, &text);
        chain.announced(&batch.announced);
        batch.announced.clear();
        let failure = self.runner.take_failure();
        mirror::keep_writes(&mut self.engine_entry(batch), failure, chain)?;
        if let Some(id) = change.filter(|_| self.state.change().is_none()) {
            audit::on_change_ended(&self.state, id, batch);
        }
        if !batch.audited.is_empty() || batch.notes.is_some() {
            audit::save(&mut self.state, batch)?;
        }
        // `control/level_zero.rs` explains why level 0 has no hash chain.
        self.state.applied.chain = if self.state.applied.has(Feature::Levels) { chain.end() } else { [0; 32] };
        batch.state_hashes.push(self.state_hash());
        batch.responses.push(response);
        Ok(())
    }

    /// The format level of an entry that this node must not apply because only newer releases can
    /// decode it.
    fn newer_level(&self, entry: &Entry) -> Option<u8> {
        let Payload::Command(bytes) = &entry.payload else { return None };
        Some(TimestampedCommand::level_of(bytes)).filter(|level| *level > self.format_level_max)
    }

    fn apply_payload(&mut self, bytes: &[u8], batch: &mut Batch) -> Result<Decided, Halt> {
        let stamped = match TimestampedCommand::decode_reusing(bytes, std::mem::take(&mut batch.spare.blobs)) {
            Ok(stamped) => stamped,
            // No release writes such an entry. All nodes treat it in the same way.
            Err(error) => return Ok((outcome::CONTROL, Response::Invalid(error.to_string()))),
        };
        let decided = self.apply_at(TimestampedCommand::level_of(bytes), &stamped, batch);
        if let Ok(decided) = &decided
            && !(stamped.claim.is_empty() && batch.audited.is_empty())
            && !audit::is_repetition(&self.state, decided)
        {
            audit::on_request(&stamped, decided, batch);
        }
        if let Command::Engine(arguments) = stamped.command {
            batch.spare.blobs = emptied(arguments);
        }
        decided
    }

    /// Advances the format level and the time, and applies the command by the rules of its level.
    fn apply_at(&mut self, level: u8, stamped: &TimestampedCommand<'_>, batch: &mut Batch) -> Result<Decided, Halt> {
        if level > self.state.applied.format_level {
            let had_named_losses = self.state.applied.has(Feature::NamedLoss);
            self.state.set_format_level(level, batch);
            self.clients.watchers.on_format_level(level);
            if !had_named_losses && Feature::NamedLoss.is_in(level) {
                checks::on_naming_losses(&mut self.engine_entry(batch))?;
            }
            tracing::info!(format_level = level, "the cluster has switched to a new format level");
        }
        let StateMachine { state, clients, engines, .. } = self;
        let time_ms = state.applied.time_ms.max(stamped.time_ms);
        (state.applied.time_ms, state.applied.behind_ms) = (time_ms, stamped.behind_ms);
        clients.sessions.expire(time_ms);
        clients.watchers.expire(time_ms);
        let at = Moment { index: state.index(), time_ms, seed: SplitMix64::mix(state.index() ^ self.salt) };
        let is_level_zero = !Feature::Levels.is_in(level);
        engines.active().into_iter().for_each(|applier| applier.set_format_level(level));
        if is_level_zero {
            // A node without tables learns only here that the log begins at level 0.
            state.set_format_level(level, batch);
            if (FirstReleaseEntry { at, clients, applier: engines.active(), batch }).apply(&stamped.command)? {
                return Ok((outcome::EMPTY, Response::Done));
            }
        } else {
            clients.level_zero.end(&mut clients.sessions);
        }
        self.dispatch(at, stamped, batch)
    }

    /// Passes a command to the part that applies it.
    fn dispatch(&mut self, at: Moment, stamped: &TimestampedCommand<'_>, batch: &mut Batch) -> Result<Decided, Halt> {
        let StateMachine { state, clients, engines, .. } = self;
        let Clients { sessions, watchers, .. } = clients;
        let control = |response| Ok((outcome::CONTROL, response));
        match &stamped.command {
            Command::Engine(arguments) | Command::SessionCommand { arguments, .. } => {
                self.write(at, stamped, batch, |entry| entry.command(arguments))
            }
            Command::Transaction { commands, watcher, owner, .. } => {
                self.write(at, stamped, batch, |entry| entry.transaction(commands, *watcher, owner))
            }
            Command::EditTimers { edit, .. } => self.write(at, stamped, batch, |entry| timers::edit(entry, edit)),
            Command::Rebuild(selection) => {
                if let Some(engine) = engines.component() {
                    triggers::rebuild(&mut batch.txn, engine, state.applied.generation, selection)?;
                }
                control(Response::Done)
            }
            Command::Refusal { watcher, owner, exceeded, .. } => {
                self.write(at, stamped, batch, |entry| Ok(entry.refusal(*watcher, owner, exceeded)))
            }
            Command::Watch { watcher, owner, keys } => self.own_entry(at, batch).watch(*watcher, owner, 0, keys),
            Command::WatchIn { database, watcher, owner, keys } => {
                self.own_entry(at, batch).watch(*watcher, owner, *database, keys)
            }
            Command::Unwatch { watcher, owner } => {
                watchers.consume(*watcher, owner, at.time_ms);
                control(Response::Done)
            }
            Command::SessionOpen { owner } => control(sessions.open(at.index, owner, at.time_ms)),
            Command::SessionClose { session, owner } => {
                sessions.close(*session, owner, at.time_ms);
                control(Response::Done)
            }
            Command::Limits(change) => state.change_limits(change, batch),
            Command::Grant => state.change_allowance(batch, |allowance| allowance.granted = at.index + 1),
            Command::Resume => state.change_allowance(batch, |allowance| allowance.is_deferring = false),
            Command::Access(command) => {
                access::apply(state, command, &mut batch.txn).map(|it| batch.changes_control(it))
            }
            Command::RedisUsers(change) => {
                let response = redis_users::change(&mut state.control.redis_users, change, &mut batch.txn)?;
                Ok(batch.changes_control(response))
            }
            Command::Archive(change) => {
                let at = LogMoment { index: at.index, time_ms: at.time_ms };
                let response = Arc::make_mut(&mut state.control.archives).change(change, at, &mut batch.txn)?;
                Ok(batch.changes_control(response))
            }
            Command::Audit(notes) => {
                batch.notes = Some(notes.clone());
                control(Response::Done)
            }
            Command::Subscribers { node, update } => control(subscribers::update(state, *node, update, batch)?),
            Command::FullDisks { nodes } => {
                clients.returns.job_ids.drop_index();
                full_disks::set(state, nodes, batch)
            }
            Command::ConsumerReserve { bytes } => Ok(full_disks::set_reserve(state, *bytes, batch)),
            Command::Delivered { entries } => {
                entries.iter().try_for_each(|entry| clients.returns.close(*entry, &mut batch.txn))?;
                control(Response::Done)
            }
            Command::Return { entry, number } => returns::run(&mut self.own_entry(at, batch), (*entry, *number)),
            Command::Queues(change) => returns::change(state, change, batch),
            Command::Pause(change) => {
                state.control.pause = state.control.pause.changed(*change, at.index, at.time_ms);
                pause::save(&state.control.pause, &mut batch.txn)?;
                Ok(batch.changes_control(Response::index(at.index)))
            }
            Command::StepTimeBack { to_ms } => {
                time_step::step_back(state, clients, *to_ms, batch).map(|it| batch.changes_control(it))
            }
            // The level is set already.
            Command::FormatLevel(_) => control(Response::Done),
            Command::CheckContent { table, key } => {
                batch.slice_start = Some(RecordPosition { table: Table(*table), key: Bytes::copy_from_slice(key.0) });
                control(Response::Done)
            }
            Command::EngineReadiness(readiness) => {
                state.control.set_readiness(readiness, &mut batch.txn)?;
                Ok(batch.changes_control(Response::Done))
            }
            Command::InitEngine(engine) => self.change(batch, |entry| change::first_engine(entry, engine)),
            Command::EngineStage(engine) => self.change(batch, |entry| change::stage(entry, engine)),
            Command::EngineRemove(digest) => self.change(batch, |entry| change::remove(entry, digest)),
            Command::Upgrade(upgrade) => self.change(batch, |entry| change::upgrade(entry, upgrade)),
            Command::EngineConvert(upgrade) => self.change(batch, |entry| change::begin(entry, upgrade)),
            Command::EngineConvertStep { change } => self.change(batch, |entry| copy::step(entry, *change)),
            Command::EngineChecked { change, census, losses } => {
                self.change(batch, |entry| checks::on_checked(entry, *change, census, losses))
            }
            Command::EngineAllowLoss { change, is_rollback, tables } => {
                self.change(batch, |entry| checks::allow_loss(entry, *change, *is_rollback, tables))
            }
            Command::EngineReturn(request) => self.change(batch, |entry| change::roll_back(entry, request)),
            Command::EngineChangeEnd { change, keeps_new, reason } => {
                self.change(batch, |entry| change::end(entry, *change, *keeps_new, reason.clone()))
            }
        }
    }

    /// Applies the write of a client, if its session and its pipeline let it run now.
    #[inline(never)] // Its code stays together, apart from that of the rare entries.
    fn write(
        &mut self,
        at: Moment,
        stamped: &TimestampedCommand<'_>,
        batch: &mut Batch,
        run: impl FnOnce(&mut CommandEntry<'_>) -> Result<Decided, Halt>,
    ) -> Result<Decided, Halt> {
        let StateMachine { state, clients, engines, runner, .. } = self;
        clients.write(stamped, state, batch, |watchers, returns, state, batch| {
            let (writer, expected_fuel) = (writer_of(stamped), u64::from(stamped.expected_kilofuel) * 1_000);
            let mut entry =
                CommandEntry { at, state, engines, runner, watchers, returns, batch, writer, expected_fuel };
            let decided = run(&mut entry)?;
            entry.count_overrun()?;
            Ok(decided)
        })
    }

    /// An entry that runs the engine, but is no write of a client.
    fn own_entry<'a>(&'a mut self, at: Moment, batch: &'a mut Batch) -> CommandEntry<'a> {
        let StateMachine { state, clients: Clients { watchers, returns, .. }, engines, runner, .. } = self;
        CommandEntry { at, state, engines, runner, watchers, returns, batch, writer: 0, expected_fuel: 0 }
    }

    /// Applies an entry about engines.
    fn change(&mut self, batch: &mut Batch, run: impl FnOnce(&mut EngineEntry<'_>) -> Answer) -> Result<Decided, Halt> {
        let response = match run(&mut self.engine_entry(batch)) {
            Ok(response) => response,
            Err(ChangeError::Refused(refusal)) => Response::UpgradeRefused(refusal.to_string()),
            Err(ChangeError::Halt(halt)) => return Err(halt),
        };
        Ok(batch.changes_control(response))
    }

    fn engine_entry<'a>(&'a mut self, batch: &'a mut Batch) -> EngineEntry<'a> {
        let at = LogMoment { index: self.state.index(), time_ms: self.state.applied.time_ms };
        EngineEntry { at, state: &mut self.state, engines: &mut self.engines, batch }
    }

    fn commit(&mut self, mut batch: Batch) -> Result<Applied, Halt> {
        if !batch.responses.is_empty() {
            self.clients.save(&mut batch.txn)?;
            if batch.has_milestone {
                self.state.control.milestones.save(&mut batch.txn)?;
            }
            self.state.applied.save(&mut batch.txn)?;
            self.store.commit(batch.txn.into_batch(self.state.index()))?;
        }
        returns::log(batch.returns, batch.has_failed_return);
        let awaited_bytes =
            batch.awaited.iter().map(|(_, response)| response.reply_bytes()).reduce(usize::saturating_add);
        batch.awaited.into_iter().for_each(|(awaited, response)| awaited.set(response));
        let slice = |start| {
            let view = self.store.view();
            let tables = garbage::used_tables(&*view, &self.state.generations());
            tables.map(|tables| Slice::of(&view, &tables, self.state_hash(), start))
        };
        Ok(Applied {
            state_hashes: batch.state_hashes,
            may_have_stepped_back: batch.has_stepped_back,
            missing_engine: batch.missing_engine,
            responses: batch.responses,
            changes: Some(batch.changes),
            wakes: batch.wakes,
            slice: batch.slice_start.map(slice).transpose()?,
            deferred: batch.deferred,
            refused: batch.refused,
            slow: batch.slow,
            awaited_bytes,
            key_stats: batch.key_stats,
            returns: batch.returns,
            fuel: batch.fuel,
            ..self.report(batch.control_changed)
        })
    }

    /// The position and the time, without the results of any entry.
    fn report(&self, with_control: bool) -> Applied {
        let AppliedState { position, time_ms, behind_ms, .. } = self.state.applied;
        let control = with_control.then(|| self.control());
        let (open_returns, failing_returns) = (self.clients.returns.len(), self.clients.returns.failing());
        Applied {
            index: position.index,
            control,
            time_ms,
            behind_ms,
            open_returns,
            failing_returns,
            ..Applied::default()
        }
    }

    fn state_hash(&self) -> StateHash {
        StateHash { index: self.state.index(), hash: self.state.applied.chain }
    }

    /// Has the store remove the tables that are no longer used. Returns false if there are none.
    pub fn remove_garbage(&mut self) -> Result<bool, Halt> {
        Ok(self.engines.take_garbage_hint() && garbage::remove(&*self.store, &self.state.generations())?)
    }

    /// All members had the same content as this node at the index `at`.
    pub fn confirm_copy(&mut self, at: Index) -> Result<(), Halt> {
        if at > self.installed_at {
            let mut batch = outboard_store::Batch::new(self.store.applied());
            origin::delete(&mut batch)?;
            self.store.commit(batch)?;
            self.state.control.copied_from = None;
        }
        Ok(())
    }

    /// The response to a request whose entry was not applied on this node because a snapshot
    /// replaced it: the reply that its session has kept, otherwise [`Response::Unknown`].
    pub fn answer_skipped(&self, entry: &Entry) -> Response {
        let unknown =
            || Response::Unknown("this node received the command's outcome in a snapshot, without the reply".into());
        let bytes = match &entry.payload {
            Payload::Noop | Payload::Membership(_) => return Response::Done,
            Payload::Command(bytes) => bytes,
        };
        let Ok(TimestampedCommand { command, .. }) = TimestampedCommand::decode(bytes) else { return unknown() };
        let kept = command
            .request_id()
            .and_then(|(id, owner)| self.clients.sessions.cached_reply(id, owner, self.state.applied.time_ms));
        kept.unwrap_or_else(unknown)
    }

    /// Lets the next entry have this index, however far ahead it is. This begins a new history, as
    /// after a restore.
    pub fn continue_at(&mut self, index: Index) {
        assert!(index > self.state.applied.position.index, "indexes never decrease");
        self.state.applied.position.index = Index(index.0 - 1);
    }

    /// Replaces the whole state with a snapshot.
    pub fn install(&mut self, meta: &SnapshotMeta, mut records: RecordIter) -> Result<Applied, Halt> {
        self.store.install(meta.position.index.0, &mut records)?;
        self.on_installed(meta)
    }

    /// Loads the whole state again, after a snapshot has replaced the tables.
    pub fn on_installed(&mut self, meta: &SnapshotMeta) -> Result<Applied, Halt> {
        let view = self.store.view();
        let state = AppliedState::load(&*view)?
            .ok_or(StoreError::Corrupt { what: "the snapshot does not contain the applied state".into() })?;
        assert!(state.position == meta.position, "the position in the metadata is that of the tables");
        self.state = Replicated::load(&*view, state, &self.initial_members, self.format_level_max)?;
        self.clients =
            Clients::load(&view, self.state.applied.format_level, self.clients.awaited(), self.open_returns())?;
        self.engines.reload(&self.state);
        self.installed_at = meta.position.index;
        let (state_hashes, wakes) = (vec![self.state_hash()], vec![(self.state.index(), Wake::All(None))]);
        Ok(Applied { state_hashes, wakes, may_have_stepped_back: true, ..self.report(true) })
    }
}

/// Identifies the connection that has sent a write: by its pipeline, or else by its session.
#[inline]
fn writer_of(stamped: &TimestampedCommand<'_>) -> u64 {
    let of_session = || stamped.command.request_id().map_or(0, |(id, _)| id.session | SESSION);
    stamped.order.map_or_else(of_session, |order| order.pipeline)
}
