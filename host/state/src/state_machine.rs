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
//! | file | content |
//! | --- | --- |
//! | `commands` | engine commands: single, or in a transaction |
//! | `writes` | lets a write run only once, and only in its turn |
//! | `running` | runs commands on the active engine, and on the old one if that fails |
//! | `deferral` | the limits of entries, and writes that exceed them |
//! | `layouts` | records of a later layout, which end the way back |
//! | `effects` | watched keys, events, messages and wakes |
//! | `subscribers` | the subscribers of each node, which engines can count |
//! | `garbage` | the tables that are in use, and the deletion of all others |
//! | `engines` | the active engine: activation of the first one, missing components |
//! | `engine_change` | switches, and returns to the old engine |
//! | `mirror` | the tables of the standby engine |
//! | `trial` | tries writes on the new engine |
//! | `access` | members, tokens and clients |
//! | `full_disks` | refuses commands that add data while no majority has room on disk |
//! | `level_zero` | the rules for entries of the first release |
//! | `time_step` | steps the log's time back |
//! | `timers` | cancels and adds timers for an operator |
//! | `copies` | the records of a snapshot, and the confirmation of an installed one |
//! | `batch` | the results of a batch, and which part of an outcome enters the hash chain |

mod access;
mod batch;
mod checks;
mod commands;
mod copies;
mod deferral;
mod effects;
mod engine_change;
mod engines;
mod full_disks;
mod garbage;
mod layouts;
mod level_zero;
mod mirror;
mod running;
mod subscribers;
mod tables;
mod time_step;
mod timers;
mod trial;
mod triggers;
mod writes;

use crate::awaited::AwaitedReplies;
use crate::changes::EncodedChanges;
use crate::command_costs::CommandCosts;
use crate::component_store::ComponentStore;
use crate::control::content::{RecordPosition, Slice};
use crate::control::level_zero::LevelZero;
use crate::control::{AppliedState, Chain, Control, InitialMembers, Pipelines, Sessions, Watchers, redis_users};
use crate::halt::Halt;
use crate::housekeeping::Steps;
use crate::reuse::emptied;
use crate::trial::{Trial, TrialTime};
use crate::usage::Usage;
use batch::{Batch, chained, outcome};
use bytes::Bytes;
use engine_change::Standby;
use outboard_raft::{Entry, Index, Membership, Payload, Position, SnapshotMeta, SplitMix64};
use outboard_sandbox::{Applier, Component, Moment};
use outboard_store::{PREFETCHED_KEYS_MAX, RecordIter, Store, StoreError, Table, View};
use outboard_wire::client::Response;
use outboard_wire::command::{Command, EngineRecord, TimestampedCommand};
use outboard_wire::engine_change::LogMoment;
use outboard_wire::entry_limits::EntryLimits;
use outboard_wire::key_stats::KeyStats;
use outboard_wire::level::Feature;
use outboard_wire::status::StateHash;
use std::collections::VecDeque;
use std::sync::Arc;
use trial::TrialInstance;

pub(crate) use commands::rejection_by_reply;
pub use copies::SnapshotSource;
pub use deferral::{Cause, Deferred, Refused};
pub use effects::Wake;
pub use timers::timer_tables;

#[cfg(test)]
mod tests;

/// The tables and the matching engine as of one commit, for queries and snapshots.
#[derive(Clone)]
pub struct Published {
    /// The tables.
    pub view: Arc<dyn View>,
    /// The position, time and engine of the last applied entry.
    pub state: AppliedState,
    /// The active engine, if this node has it.
    pub component: Option<Arc<Component>>,
    /// The old engine, if the cluster can return to it: the change, the component, and the
    /// generation of its tables.
    pub fallback: Option<(u64, Arc<Component>, u32)>,
    /// The new engine of a change, if it can be tried: the change, the component, and the
    /// generation of its tables.
    pub candidate: Option<(u64, Arc<Component>, u32)>,
    /// Where reads record how the new engine has done.
    pub trial: Arc<Trial>,
    /// Where reads record which commands were called.
    pub usage: Arc<Usage>,
    /// The generations of the tables that are in use.
    generations: Vec<u32>,
}

impl Published {
    /// The limits of entries and reads; `None` until an entry has set them.
    pub fn limits(&self) -> Option<EntryLimits> {
        self.state.allowance.limits()
    }
}

/// The result of applying a batch.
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
    /// The size of the replies that were left in [`AwaitedReplies`], in bytes, if any were.
    pub awaited_bytes: Option<usize>,
    /// What the successful commands have counted.
    pub key_stats: KeyStats,
}

/// A monotonic clock in microseconds, to measure how long an upgrade takes. A simulator provides
/// one that stands still.
pub type Stopwatch = fn() -> u64;

/// The state machine of one node.
pub struct StateMachine {
    store: Arc<dyn Store>,
    component_store: ComponentStore,
    stopwatch: Stopwatch,
    /// Makes the random seeds of two clusters with equal logs different.
    salt: u64,
    /// The founding nodes: the directory if the tables don't contain one.
    initial_members: InitialMembers,
    /// The highest format level that this node supports.
    format_level_max: u8,
    applied_state: AppliedState,
    control: Control,
    sessions: Sessions,
    watchers: Watchers,
    pipelines: Pipelines,
    level_zero: LevelZero,
    /// What commands cost on this node, for the core.
    command_costs: Arc<CommandCosts>,
    housekeeping_steps: Arc<Steps>,
    usage: Arc<Usage>,
    awaited: Arc<AwaitedReplies>,
    /// The running instance of the engine; `None` while its component is missing, and before the
    /// first engine is activated.
    applier: Option<Applier>,
    /// The other engine of a change that is in progress.
    standby: Option<Standby>,
    /// How the new engine has failed to run the current entry, which the old one has run instead.
    engine_failure: Option<String>,
    trial: Arc<Trial>,
    trial_instance: Option<TrialInstance>,
    trial_time: TrialTime,
    /// Whether there may be tables that are no longer used and were not discarded yet.
    may_have_garbage: bool,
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
        let state = AppliedState::load(&*view)?.unwrap_or_else(genesis);
        check_level(&state, format_level_max)?;
        let control = Control::load(&*view, &state, &initial_members)?;
        let sessions = Sessions::load(&*view)?;
        let watchers = Watchers::load(&*view)?;
        let mut machine = StateMachine {
            store,
            component_store,
            stopwatch,
            salt,
            initial_members,
            format_level_max,
            applied_state: state,
            control,
            sessions,
            watchers,
            pipelines: Pipelines::load(&*view)?,
            level_zero: LevelZero::load(&*view)?,
            command_costs: Arc::default(),
            housekeeping_steps: Arc::default(),
            usage: Arc::default(),
            awaited: Arc::default(),
            applier: None,
            standby: None,
            engine_failure: None,
            trial: Arc::default(),
            trial_instance: None,
            trial_time: TrialTime::default(),
            may_have_garbage: true,
            installed_at: Index(0),
        };
        machine.try_load();
        Ok(machine)
    }

    /// The state of the tables after the last applied entry.
    pub fn applied_state(&self) -> &AppliedState {
        &self.applied_state
    }

    /// The index up to which the tables are durable.
    pub fn durable(&self) -> u64 {
        self.store.durable()
    }

    /// The engine components on this node's disk.
    pub fn component_store(&self) -> &ComponentStore {
        &self.component_store
    }

    /// The highest format level that this node supports.
    pub fn format_level_max(&self) -> u8 {
        self.format_level_max
    }

    /// A copy of the control state.
    pub fn control(&self) -> Arc<Control> {
        Arc::new(self.control.clone())
    }

    /// The results of trying a new engine on this node.
    pub fn trial(&self) -> Arc<Trial> {
        self.trial.clone()
    }

    /// When each command was last called on this node.
    pub fn usage(&self) -> Arc<Usage> {
        self.usage.clone()
    }

    /// Where the core registers the requests whose replies it needs.
    pub fn awaited_replies(&self) -> Arc<AwaitedReplies> {
        self.awaited.clone()
    }

    /// The fuel that commands have used on this node.
    pub fn command_costs(&self) -> Arc<CommandCosts> {
        self.command_costs.clone()
    }

    /// What the latest steps of the engine's background work have done.
    pub fn housekeeping_steps(&self) -> Arc<Steps> {
        self.housekeeping_steps.clone()
    }

    /// The state that queries use from now on.
    pub fn publish(&self) -> Published {
        let component = self.applier.as_ref().map(|applier| applier.component().clone());
        Published {
            view: self.store.view(),
            state: self.applied_state.clone(),
            component,
            fallback: self.fallback(),
            candidate: self.candidate(),
            trial: self.trial.clone(),
            usage: self.usage.clone(),
            generations: self.generations(),
        }
    }

    /// Applies entries until none are left, the batch is full, or an entry needs a missing
    /// component; then commits. `bytes_max` limits the total size of the entries, their writes and
    /// their replies. Only the last entry of a batch can exceed it.
    pub fn apply(&mut self, entries: &mut VecDeque<Entry>, bytes_max: usize) -> Result<Applied, Halt> {
        let mut batch = Batch::new(self.store.view(), entries.len());
        let mut chain = Chain::default();
        // The missing component may have arrived without a [`StateMachine::resume`]. The new state
        // then has to be published.
        batch.control_changed = self.missing().is_some() && self.try_load();
        while !batch.is_full(bytes_max.saturating_sub(self.sessions.unsaved_bytes()))
            && let Some(next) = entries.front()
        {
            if let Some(missing) = self.missing_for(next) {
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
            if next.index.0 == self.applied_state.allowance.granted && !batch.responses.is_empty() {
                break;
            }
            if batch.responses.len().is_multiple_of(PREFETCHED_KEYS_MAX) {
                self.prefetch(entries, &batch);
            }
            let Some(entry) = entries.pop_front() else { break };
            self.apply_entry(entry, &mut chain, &mut batch)?;
        }
        self.commit(batch)
    }

    fn apply_entry(&mut self, entry: Entry, chain: &mut Chain, batch: &mut Batch) -> Result<(), Halt> {
        let Position { index, .. } = entry.position();
        assert!(index == self.applied_state.position.index.next(), "entries are applied in order, each once");
        self.applied_state.position = entry.position();
        let (outcome, response) = match &entry.payload {
            Payload::Noop => (outcome::EMPTY, Response::Done),
            Payload::Membership(membership) => {
                self.on_membership(membership, batch)?;
                (outcome::EMPTY, Response::Done)
            }
            Payload::Command(bytes) => self.command(index, bytes, batch)?,
        };
        if let (Some(cause), Payload::Command(payload)) = (self.cause_of_deferral(outcome), &entry.payload) {
            batch.deferred.push(Deferred { index: index.0, payload: payload.clone(), cause });
        }
        let text = chained(&response);
        batch.bytes += entry.bytes() + text.len();
        chain.begin(self.applied_state.format_level, &self.applied_state.chain, index.0, outcome, &text);
        chain.announced(&batch.announced);
        batch.announced.clear();
        let moment = LogMoment { index: index.0, time_ms: self.applied_state.time_ms };
        self.after_command(moment, chain, batch)?;
        // `control/level_zero.rs` explains why level 0 has no hash chain.
        self.applied_state.chain = if self.applied_state.has(Feature::Levels) { chain.end() } else { [0; 32] };
        batch.state_hashes.push(StateHash { index: index.0, hash: self.applied_state.chain });
        batch.responses.push(response);
        Ok(())
    }

    /// The format level of an entry that this node must not apply because only newer releases can
    /// decode it.
    fn newer_level(&self, entry: &Entry) -> Option<u8> {
        let Payload::Command(bytes) = &entry.payload else { return None };
        Some(TimestampedCommand::level_of(bytes)).filter(|level| *level > self.format_level_max)
    }

    fn command(&mut self, index: Index, bytes: &[u8], batch: &mut Batch) -> Result<(u8, Response), Halt> {
        let stamped = match TimestampedCommand::decode_reusing(bytes, std::mem::take(&mut batch.spare.blobs)) {
            Ok(stamped) => stamped,
            // No release writes such an entry. All nodes treat it in the same way.
            Err(error) => return Ok((outcome::CONTROL, Response::Invalid(error.to_string()))),
        };
        let decided = self.decoded(index, TimestampedCommand::level_of(bytes), &stamped, batch);
        if let Command::Engine(arguments) = stamped.command {
            batch.spare.blobs = emptied(arguments);
        }
        decided
    }

    fn decoded(
        &mut self,
        index: Index,
        level: u8,
        stamped: &TimestampedCommand<'_>,
        batch: &mut Batch,
    ) -> Result<(u8, Response), Halt> {
        if level > self.applied_state.format_level {
            let before = std::mem::replace(&mut self.applied_state.format_level, level);
            if !Feature::NamedLoss.is_in(before) && Feature::NamedLoss.is_in(level) {
                self.on_naming_losses(batch)?;
            }
            self.control.format_level = level;
            batch.control_changed = true;
            tracing::info!(format_level = level, "the cluster has switched to a new format level");
        }
        self.applied_state.time_ms = self.applied_state.time_ms.max(stamped.time_ms);
        self.applied_state.behind_ms = stamped.behind_ms;
        self.sessions.expire(self.applied_state.time_ms);
        self.watchers.expire(self.applied_state.time_ms);
        let at =
            Moment { index: index.0, time_ms: self.applied_state.time_ms, seed: SplitMix64::mix(index.0 ^ self.salt) };
        if self.apply_level_zero(level, at, &stamped.command, batch)? {
            return Ok((outcome::EMPTY, Response::Done));
        }
        match &stamped.command {
            Command::Engine(arguments) | Command::SessionCommand { arguments, .. } => {
                self.write(stamped, batch, |machine, batch| machine.engine_command(at, arguments, batch))
            }
            Command::Transaction { commands, watcher, owner, .. } => {
                self.write(stamped, batch, |machine, batch| machine.transaction(at, commands, *watcher, owner, batch))
            }
            Command::EditTimers { edit, .. } => {
                self.write(stamped, batch, |machine, batch| machine.edit_timers(index.0, edit, batch))
            }
            Command::Limits(change) => self.change_allowance(batch, |allowance| {
                allowance.setting = Some(change.applied_to(allowance.setting.as_ref()));
            }),
            Command::Grant => self.change_allowance(batch, |allowance| allowance.granted = index.0 + 1),
            Command::Resume => self.change_allowance(batch, |allowance| allowance.is_deferring = false),
            Command::Refusal { watcher, owner, exceeded, .. } => self.write(stamped, batch, |machine, batch| {
                watcher.inspect(|watcher| _ = machine.watchers.consume(*watcher, owner, at.time_ms));
                Ok(deferral::refusal(at, exceeded, batch))
            }),
            Command::Watch { watcher, owner, keys } => self.watch(at, (*watcher, owner), 0, keys, batch),
            Command::WatchIn { database, watcher, owner, keys } => {
                self.watch(at, (*watcher, owner), *database, keys, batch)
            }
            Command::Unwatch { watcher, owner } => {
                self.watchers.consume(*watcher, owner, self.applied_state.time_ms);
                Ok((outcome::CONTROL, Response::Done))
            }
            Command::SessionOpen { owner } => {
                Ok((outcome::CONTROL, self.sessions.open(index.0, owner, self.applied_state.time_ms)))
            }
            Command::SessionClose { session, owner } => {
                self.sessions.close(*session, owner, self.applied_state.time_ms);
                Ok((outcome::CONTROL, Response::Done))
            }
            Command::Access(command) => {
                batch.control_changed = true;
                Ok((outcome::CONTROL, self.access_command(command, &mut batch.txn)?))
            }
            Command::RedisUsers(change) => {
                batch.control_changed = true;
                Ok((outcome::CONTROL, redis_users::change(&mut self.control.redis_users, change, &mut batch.txn)?))
            }
            Command::Subscribers { node, update } => {
                Ok((outcome::CONTROL, self.update_subscribers(*node, update, batch)?))
            }
            Command::FullDisks { nodes } => {
                self.set_full_disks(nodes);
                batch.control_changed = true;
                Ok((outcome::CONTROL, Response::Done))
            }
            Command::StepTimeBack { to_ms } => self.changed(batch, |machine, batch| machine.step_back(*to_ms, batch)),
            // The level was set above.
            Command::FormatLevel(_) => Ok((outcome::CONTROL, Response::Done)),
            Command::CheckContent { table, key } => {
                batch.slice_start = Some(RecordPosition { table: Table(*table), key: Bytes::copy_from_slice(key.0) });
                Ok((outcome::CONTROL, Response::Done))
            }
            Command::InitEngine(engine) => {
                self.changed(batch, |machine, batch| machine.first_engine(at, engine, batch))
            }
            Command::EngineStage(engine) => self.changed(batch, |machine, batch| machine.stage(engine, batch)),
            Command::EngineReadiness(readiness) => self.changed(batch, |machine, batch| {
                machine.control.set_readiness(readiness, &mut batch.txn)?;
                Ok(Response::Done)
            }),
            Command::EngineRemove(digest) => self.changed(batch, |machine, batch| machine.remove(digest, batch)),
            Command::Upgrade(upgrade) => {
                self.changed(batch, |machine, batch| machine.upgrade(at, upgrade, &mut batch.txn))
            }
            Command::EngineConvert(upgrade) => {
                self.changed(batch, |machine, batch| machine.begin_change(at, upgrade, &mut batch.txn))
            }
            Command::EngineConvertStep { change } => {
                self.changed(batch, |machine, batch| machine.convert_step(at, *change, batch))
            }
            Command::EngineChecked { change, census, losses } => {
                self.changed(batch, |machine, batch| machine.on_checked(*change, census, losses, &mut batch.txn))
            }
            Command::EngineAllowLoss { change, is_rollback, tables } => {
                self.changed(batch, |machine, batch| machine.allow_loss(*change, *is_rollback, tables, &mut batch.txn))
            }
            Command::EngineReturn(request) => {
                self.changed(batch, |machine, batch| machine.return_to_old(at, request, &mut batch.txn))
            }
            Command::EngineChangeEnd { change, keeps_new, reason } => self.changed(batch, |machine, batch| {
                machine.end_change(at, *change, *keeps_new, reason.clone(), &mut batch.txn)
            }),
        }
    }

    /// Runs a command that changes the control state.
    fn changed(
        &mut self,
        batch: &mut Batch,
        run: impl FnOnce(&mut StateMachine, &mut Batch) -> Result<Response, Halt>,
    ) -> Result<(u8, Response), Halt> {
        batch.control_changed = true;
        Ok((outcome::CONTROL, run(self, batch)?))
    }

    fn commit(&mut self, mut batch: Batch) -> Result<Applied, Halt> {
        let index = self.applied_state.position.index;
        if !batch.responses.is_empty() {
            self.sessions.save(&mut batch.txn)?;
            self.watchers.save(&mut batch.txn)?;
            self.pipelines.save(&mut batch.txn)?;
            self.level_zero.save(&mut batch.txn)?;
            self.applied_state.save(&mut batch.txn)?;
            self.store.commit(batch.txn.into_batch(index.0))?;
        }
        let awaited_bytes =
            batch.awaited.iter().map(|(_, response)| response.reply_bytes()).reduce(usize::saturating_add);
        batch.awaited.into_iter().for_each(|(awaited, response)| awaited.set(response));
        let chain = StateHash { index: index.0, hash: self.applied_state.chain };
        let slice = match batch.slice_start {
            Some(start) => {
                let view = self.store.view();
                Some(Slice::of(&view, &garbage::used_tables(&*view, &self.generations())?, chain, start))
            }
            None => None,
        };
        Ok(Applied {
            index,
            state_hashes: batch.state_hashes,
            control: batch.control_changed.then(|| self.control()),
            time_ms: self.applied_state.time_ms,
            behind_ms: self.applied_state.behind_ms,
            may_have_stepped_back: batch.has_stepped_back,
            missing_engine: batch.missing_engine,
            responses: batch.responses,
            changes: Some(batch.changes),
            wakes: batch.wakes,
            slice,
            deferred: batch.deferred,
            refused: batch.refused,
            awaited_bytes,
            key_stats: batch.key_stats,
        })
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
            .and_then(|(id, owner)| self.sessions.cached_reply(id, owner, self.applied_state.time_ms));
        kept.unwrap_or_else(unknown)
    }

    /// Lets the next entry have this index, however far ahead it is. This begins a new history, as after
    /// a restore.
    pub fn continue_at(&mut self, index: Index) {
        assert!(index > self.applied_state.position.index, "indexes never decrease");
        self.applied_state.position.index = Index(index.0 - 1);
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
        check_level(&state, self.format_level_max)?;
        self.control = Control::load(&*view, &state, &self.initial_members)?;
        self.sessions = Sessions::load(&*view)?;
        self.watchers = Watchers::load(&*view)?;
        self.pipelines = Pipelines::load(&*view)?;
        self.level_zero = LevelZero::load(&*view)?;
        self.applied_state = state;
        self.applier = None;
        self.standby = None;
        self.may_have_garbage = true;
        self.installed_at = meta.position.index;
        self.try_load();
        Ok(Applied {
            index: meta.position.index,
            state_hashes: vec![StateHash { index: meta.position.index.0, hash: self.applied_state.chain }],
            control: Some(self.control()),
            time_ms: self.applied_state.time_ms,
            behind_ms: self.applied_state.behind_ms,
            may_have_stepped_back: true,
            missing_engine: None,
            responses: Vec::new(),
            changes: None,
            wakes: vec![(meta.position.index.0, Wake::All(None))],
            slice: None,
            deferred: Vec::new(),
            refused: Vec::new(),
            awaited_bytes: None,
            key_stats: KeyStats::default(),
        })
    }
}

/// Returns an error if the tables have a higher format level than this release supports.
fn check_level(state: &AppliedState, level_max: u8) -> Result<(), StoreError> {
    if state.format_level > level_max {
        return Err(StoreError::Format { found: state.format_level.to_string(), known: level_max.to_string() });
    }
    Ok(())
}
