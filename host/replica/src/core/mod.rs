//! The core of a node: Raft, and the requests that are waiting for it.
//!
//! The core is a pure state machine. It does no I/O, starts no threads and reads no clock: each
//! call passes the time. Its owner is the event loop of a node, or the simulator. The owner
//! passes every [`Event`] to [`Core::on_event`], calls [`Core::flush`] once after a batch of
//! events, and carries out the returned [`Action`]s in order.
//!
//! A request passes through these functions:
//!
//! - `on_request` rejects it if too many requests are pending, and sets its deadline.
//! - `route_in_order` numbers the writes of a connection, and holds them behind a retried one.
//! - `route_now` looks at its class. Requests that any node can answer are processed here. All
//!   others are processed here if this node leads, and otherwise forwarded to the leader or parked
//!   until there is one.
//! - `process_command` proposes a log entry for a write. For a read, it confirms the leadership of
//!   this node with a quorum.
//! - `on_ready` takes what Raft has decided. Committed entries go to the apply worker with their
//!   reply handles, and confirmed reads to the query worker. The workers send those replies. All
//!   that the core answers itself leaves in one [`Action::Replies`] per flush.
//!
//! | file | content |
//! | --- | --- |
//! | `requests` | routing: process here, forward to the leader, or park until there is one |
//! | `pipelines` | keeps the order of the requests of a listener's connection |
//! | `commands` | engine commands: checks them, starts reads |
//! | `writes` | queues writes, takes deferred ones back, grants long ones the whole fuel |
//! | `callers` | names the caller of a command, and decides whether its entry needs it |
//! | `updates` | requests that become one log entry, such as opening a session |
//! | `admin`, `members` | requests to manage the cluster; membership changes |
//! | `status` | requests that any node answers; gathers `status` from all nodes |
//! | `forwarding` | requests that were forwarded to the leader, and their retries when it is lost |
//! | `waiting` | requests of clients whose commands wait for data |
//! | `engines` | tests staged engines on this node, and reports the results |
//! | `engine_change` | upgrades, conversions of tables, returns to the old engine |
//! | `format_levels` | raises the cluster's format level when all members support a higher one |
//! | `limits` | fits the limits of entries to the members' memory, and reports what they refuse |
//! | `listeners` | which members serve Redis clients, and which of them clients should use |
//! | `subscribers` | stops counting the subscribers of listeners that are gone |
//! | `disks` | tracks which members' disks are full |
//! | `health` | keeps members with sick disks from stopping the others |
//! | `measurements` | durations, lag and events, for metrics and the status page |
//! | `log_retention`, `log_holds` | decide how much of the log this node keeps, and for whom |
//! | `snapshots`, `catch_up` | offers of snapshots, room for them, and the progress of a catch-up |
//! | `housekeeping` | engine work that no client requests: removing expired keys, timers |
//! | `time_step` | steps the log's time back |
//! | `positions` | refuses requests for changes from beyond the end of the log |
//! | `state_check` | compares this node's state with that of a majority, and isolates a wrong one |
//! | `content_check` | lets all nodes hash the content of their tables, slice by slice |
//!
//! To add a request, define it in `outboard_wire::client`, add its rule to `rules.rs`, and its code
//! to the file of its class: `updates`, `admin` or `status`.
//!
//! Invariants:
//!
//! - Every reply handle is used exactly once.
//! - A proposal is answered when its entry is applied, when its entry can no longer be applied
//!   here, or at its deadline.
//! - A request that was certainly never proposed is answered with an error that says so, never with
//!   `Unknown`.

mod admin;
mod callers;
mod catch_up;
mod commands;
mod content_check;
mod disks;
mod engine_change;
mod engines;
mod format_levels;
mod forwarding;
mod health;
mod housekeeping;
mod limits;
mod listeners;
mod log_holds;
mod log_retention;
mod measurements;
mod members;
mod pipelines;
mod positions;
mod report;
mod requests;
mod snapshots;
mod state_check;
mod status;
mod subscribers;
mod time_step;
mod updates;
mod waiting;
mod writes;

use crate::action::{Action, OwnerAction, StopReason};
use crate::clock::LogClock;
use crate::elections::{self, Elections};
use crate::event::{ApplyReport, Event, Now};
use crate::jobs::{AppendJob, ApplyJob, RunningReads};
use crate::lifecycle::{Lifecycle, RemainingWork};
use crate::node_session::NodeSession;
use crate::pending::PendingRequests;
use crate::pending::pipelines::Pipelines;
use crate::reply::{ForwardedAnswer, OwnRequest, PeerReply, Replies, ReplyHandle};
use crate::settings::{CoreSettings, STATE_HASH_TICKS};
use callers::NextEngines;
use catch_up::CatchingUp;
use content_check::ContentCheck;
use disks::Disks;
use engine_change::ChangeProgress;
use engines::Engines;
use format_levels::FormatLevels;
use health::Health;
use housekeeping::Housekeeping;
use limits::Capacities;
use listeners::Announcements;
use log_holds::LogHolds;
use log_retention::LogRetention;
use measurements::Measurements;
use outboard_raft::{Envelope, Index, NodeId, Position, Raft, Ready, RoleKind, Term};
use outboard_sandbox::Component;
use outboard_state::awaited::AwaitedReplies;
use outboard_state::command_costs::CommandCosts;
use outboard_state::component_store::ComponentStore;
use outboard_state::control::Control;
use outboard_state::state_machine::StateMachine;
use outboard_state::trial::Trial;
use outboard_state::usage::Usage;
use outboard_wire::client::{NodeAddress, Owner, Response};
use outboard_wire::peer::{PeerMessage, StateReport};
use outboard_wire::status::StateHash;
use snapshots::Installation;
use state_check::StateCheck;
use status::Status;
use std::collections::BTreeSet;
use std::sync::Arc;
use subscribers::Absences;
use writes::Gate;

/// The decision-making part of one node. See the [module documentation](self).
pub struct Core {
    raft: Raft,
    elections: Elections,
    now: Now,
    ticks: u32,
    clock: LogClock,
    /// Term and leader at the last flush, to detect changes.
    leader_before: (Term, Option<NodeId>),
    /// The control state as of the last applied entry.
    control: Arc<Control>,
    /// The component of the active engine, if this node has it.
    component: Option<Arc<Component>>,
    /// Estimated costs of commands, which the state machine keeps up to date.
    command_costs: Arc<CommandCosts>,
    /// All pending requests.
    pending: PendingRequests,
    gate: Gate,
    next_engines: NextEngines,
    capacities: Capacities,
    awaited: Arc<AwaitedReplies>,
    node_session: NodeSession,
    /// The last entry proposed by this node that may change which nodes are enrolled.
    access_proposed: Position,
    /// The last entry proposed by this node that steps the log's time back.
    step_proposed: Position,
    engines: Engines,
    change_progress: ChangeProgress,
    trial: Arc<Trial>,
    usage: Arc<Usage>,
    /// Only for the components that are in memory: loading one takes too long for the core.
    component_store: ComponentStore,
    housekeeping: Housekeeping,
    catching_up: CatchingUp,
    installation: Installation,
    log_holds: LogHolds,
    log: LogRetention,
    disks: Disks,
    health: Health,
    format_levels: FormatLevels,
    announcements: Announcements,
    absences: Absences,
    state_check: StateCheck,
    content_check: ContentCheck,
    status: Status,
    lifecycle: Lifecycle,
    measurements: Measurements,
    /// The peers that this node is connected to.
    connected_peers: BTreeSet<NodeId>,
    /// The answers since the last flush.
    replies: Replies,
    /// Address of this node, for the replies to forwarded requests.
    own_address: Arc<NodeAddress>,
}

impl Core {
    /// Creates the core of a node whose tables `machine` owns. `epoch` is the number of this run of
    /// the node, which is higher than in all earlier runs.
    pub fn new(raft: Raft, machine: &StateMachine, epoch: u64, settings: CoreSettings) -> Core {
        let CoreSettings { own, cluster, durability, now, .. } = settings;
        let id = raft.id();
        let applied = machine.applied_state();
        let state_hash = StateHash { index: applied.position.index.0, hash: applied.chain };
        let voters = raft.membership().voters.clone();
        let environment = machine.component_store().sandbox().environment();
        let mut core = Core {
            leader_before: (raft.term(), None),
            elections: Elections::new(&raft),
            raft,
            now,
            ticks: 0,
            clock: LogClock::new(id, voters, (applied.time_ms, applied.behind_ms), now),
            control: machine.control(),
            component: machine.publish().component,
            command_costs: machine.command_costs(),
            pending: PendingRequests::for_epoch(epoch),
            gate: Gate::new(Index(applied.allowance.granted)),
            next_engines: NextEngines::new(),
            capacities: Capacities::new(settings.memory.total(), settings.default_fuel),
            awaited: machine.awaited_replies(),
            node_session: NodeSession::default(),
            access_proposed: Position::new(0, 0),
            step_proposed: Position::new(0, 0),
            engines: Engines::new(settings.own_engine, machine.missing(), environment),
            change_progress: ChangeProgress::default(),
            trial: machine.trial(),
            usage: machine.usage(),
            component_store: machine.component_store().clone(),
            housekeeping: Housekeeping::new(machine.housekeeping_steps()),
            catching_up: CatchingUp::default(),
            installation: Installation::None,
            log_holds: LogHolds::default(),
            log: LogRetention::new(settings.log_keep_bytes, settings.log_unpersisted_bytes),
            disks: Disks::new(id),
            health: Health::default(),
            format_levels: FormatLevels::new(machine.format_level_max()),
            announcements: Announcements::default(),
            absences: Absences::default(),
            state_check: StateCheck::new(state_hash, settings.restoring, settings.table_damage, settings.repairs),
            content_check: ContentCheck::new(machine.control().copied_from, settings.compare_pause, now.mono_us),
            lifecycle: Lifecycle::default(),
            measurements: Measurements::new(settings.metrics, now),
            connected_peers: BTreeSet::new(),
            replies: Replies::default(),
            own_address: Arc::new(NodeAddress { node: id.0, address: own.address.clone() }),
            status: Status {
                own,
                cluster,
                durability,
                started: now,
                rejected: 0,
                queries: Vec::new(),
                report_queries: Vec::new(),
            },
        };
        // An older copy of a data directory repeats its epochs, but not at the same time.
        core.pending.pipelines = Pipelines::new([id.0, epoch, now.wall_ms]);
        core.update_own_address();
        core.pending.waiters.forget_wakes(applied.position.index.0, now.mono_us, &mut core.replies);
        core
    }

    /// Processes one event. Most of the resulting actions are returned by the next [`Core::flush`].
    pub fn on_event(&mut self, event: Event, now: Now, out: &mut Vec<Action>) {
        self.now = now;
        if self.lifecycle.has_ended() {
            if let Event::Request { reply, .. } = event {
                self.replies.push(reply, Response::NotDone("the node is stopping".into()));
            }
            return;
        }
        match event {
            Event::Tick { refused } => self.on_tick(refused, out),
            Event::Peer { from, message } => self.on_peer(from, message, out),
            // The flush that follows retries the requests that were waiting for this connection.
            Event::PeerUp(peer) => self.on_peer_up(peer, out),
            Event::PeerDown(peer) => self.on_peer_down(peer, out),
            Event::PeerStopped(peer) => {
                self.announcements.on_peer_stopped(peer);
                self.raft.on_peer_stopped(peer);
            }
            Event::Request { request, encoded, owner, reply } => self.on_request(request, encoded, owner, reply, out),
            Event::ReadBarrier { timeout_ms, reply } => self.await_read_index(timeout_ms, reply),
            Event::Persisted(id) => {
                self.measurements.on_persisted(id, now);
                self.raft.on_persisted(id);
            }
            Event::LogRead(answer) => self.raft.on_log_read(answer),
            Event::Applied(report) => self.on_applied(report, out),
            Event::TablesDurable { index, bytes } => {
                self.disks.tables_bytes = bytes;
                self.log.on_tables_durable(index);
                self.compact_log(out);
            }
            Event::LogBytes(bytes) => self.disks.log_bytes = bytes,
            Event::LogRoom(bytes) => self.log.on_room(bytes),
            Event::DiskSpace(space) => self.on_disk_space(space, out),
            Event::DiskWait(wait) => self.health.on_disk_wait(wait),
            Event::DiskError(error) => self.health.on_disk_error(error),
            Event::LogDamaged { what, upto } => self.on_log_damaged(what, upto, out),
            Event::TablesDamaged(what) => self.on_tables_damaged(what, out),
            Event::SliceHashed(slice) => self.on_slice_hashed(slice, out),
            Event::SnapshotSent { to, at, ok } => {
                self.log_holds.on_sent(to, at.index, ok, now.mono_us);
                self.raft.on_snapshot_sent(to, at, ok);
            }
            Event::SnapshotOffered(offer) => self.on_snapshot_offered(offer, out),
            Event::SnapshotArriving(reception) => self.on_reception(reception, out),
            Event::SnapshotStaged { from, term, meta } => self.on_snapshot_staged(from, term, meta, out),
            Event::SnapshotInstalled { meta, report } => self.on_snapshot_installed(&meta, report, out),
            // The flush that follows starts the next reads.
            Event::ReadsFinished => {}
            Event::ReadFailed { change, reason } => self.on_read_failed(change, reason, out),
            Event::EnginePrepared { digest, check } => self.on_engine_prepared(digest, check, out),
            Event::ConversionChecked { change, result } => self.on_conversion_checked(change, result),
            Event::DryRunEnded { ticket, verdict } => self.on_dry_run_ended(ticket, *verdict),
            Event::Answered { request: OwnRequest::Housekeeping(id), response } => {
                self.on_housekeeping_answer(id, response)
            }
            Event::Answered { request: OwnRequest::ChangeStep(step), .. } => {
                self.change_progress.on_step_ended(step, now)
            }
            Event::Stop => self.on_stop(),
        }
    }

    /// Returns the actions that result from all events since the last flush. Call it once per batch
    /// of events.
    pub fn flush(&mut self, now: Now, out: &mut Vec<Action>) {
        self.now = now;
        // After the end, the log or the state may be wrong, so the node only refuses requests.
        if !self.lifecycle.has_ended() {
            self.advance(out);
        }
        if !self.replies.is_empty() {
            // The owner carries out nothing after the end.
            let end = out.iter().position(|action| matches!(action, Action::Owner(OwnerAction::End(_))));
            out.insert(end.unwrap_or(out.len()), Action::Replies(self.take_replies()));
        }
    }

    /// Returns the answers since the last flush, for an owner that ends without another one.
    pub fn take_replies(&mut self) -> Replies {
        std::mem::take(&mut self.replies)
    }

    /// Continues everything that the latest events may have made possible.
    fn advance(&mut self, out: &mut Vec<Action>) {
        let now = self.now;
        self.submit_snapshot();
        if self.is_leader() {
            self.clock.on_leader(now)
        } else {
            self.clock.on_follower()
        }
        self.hand_over();
        if self.control.allowance.setting.is_none() {
            self.fit_limits();
        }
        self.propose_first_engine();
        self.continue_engine_change(out);
        self.check_subscribers_as_new_leader();
        self.on_leader_change(out);
        self.retry_parked(out);
        self.release_writes(out);
        self.release_waiters(out);
        self.resume_pipelines(out);
        self.resume_housekeeping();
        loop {
            // The end of earlier reads, in the last turn, can be what others wait for.
            self.start_reads(out);
            let ready = self.raft.ready();
            if ready.is_empty() {
                break;
            }
            self.on_ready(ready, out);
        }
        self.on_leader_change(out);
        self.discard_unneeded_snapshot(out);
        self.finish_transfer();
        self.maybe_end(out);
    }

    /// Turns the output of Raft into actions. Committed entries and confirmed reads are matched
    /// with the requests that wait for them.
    fn on_ready(&mut self, mut ready: Ready, out: &mut Vec<Action>) {
        if self.state_check.is_isolated() {
            ready = self.without_state(ready);
        }
        // Messages go first, so that the followers write to their disks while this node writes to
        // its own.
        out.extend(ready.send.into_iter().filter(|envelope| self.health.may_send(envelope)).map(Action::Send));
        if let Some(persist) = ready.persist {
            if self.is_leader() {
                self.measurements.on_persisting(persist.id, persist.entries.len(), self.now);
            }
            self.health.on_appended(&persist.entries);
            out.push(Action::Log(AppendJob::Persist(persist)));
        }
        if !ready.apply.is_empty() {
            let mut replies = Vec::new();
            for entry in &ready.apply {
                self.log.on_committed(entry.bytes());
                self.gate.on_committed(entry);
                self.measurements.on_committed(entry.position(), self.now);
                let reply = self.pending.proposals.take_reply(entry.position(), &mut self.replies);
                replies.extend(reply.map(|reply| (entry.index, reply)));
            }
            out.push(Action::Tables(ApplyJob::Entries { entries: ready.apply, replies }));
            for (payload, proposer) in self.pending.proposals.take_overwritten() {
                self.send_again(payload, proposer, "a new leader overwrote the entry before it committed");
            }
        }
        out.extend(ready.reads.into_iter().map(|request| Action::Log(AppendJob::Read(request))));
        for barrier in ready.barriers {
            self.on_log_end_known(&barrier, out);
            self.on_barrier(barrier, out);
        }
        for id in ready.barriers_lost {
            self.pending.positions.on_lost(id, &mut self.replies);
            self.on_reads_lost(id, out);
        }
        for request in ready.snapshots {
            self.log_holds.on_sending(request.to, self.raft.applied(), self.now.mono_us);
            out.push(Action::Owner(OwnerAction::SendSnapshot(request)));
        }
        if let Some(meta) = ready.install {
            self.installation = Installation::Running;
            out.push(Action::Log(AppendJob::BeforeInstall(meta)));
        }
        if let Some(at) = ready.removed {
            self.lifecycle.on_removed(at, self.now);
        }
        if let Some(loss_id) = ready.readmitted {
            tracing::info!(loss_id, "peers restored the lost data; this node's acknowledgements count again");
            if self.state_check.on_readmitted().is_some() {
                self.add_event("a snapshot has replaced the damaged tables");
            }
            out.push(Action::Owner(OwnerAction::DeleteDamagedTables));
            out.push(Action::Log(AppendJob::ClearLoss));
        }
    }

    /// Runs the periodic work: at every tick (50 ms), and at every `STATE_HASH_TICKS` (1 s).
    fn on_tick(&mut self, refused: u64, out: &mut Vec<Action>) {
        self.status.rejected = refused;
        if self.health.passes_tick() {
            self.raft.tick();
            self.elections.on_tick(&mut self.raft);
        }
        out.extend(self.raft.silent_leader().map(|leader| Action::Owner(OwnerAction::ProbePeer(leader))));
        self.clock.on_tick(&self.raft.membership().voters, self.now);
        self.check_log_readable();
        let pulse = self.ticks.is_multiple_of(STATE_HASH_TICKS);
        self.tend_long_writes(pulse, out);
        self.pending.expire(self.now, self.raft.leader().is_some(), &mut self.replies);
        self.expire_status_queries();
        self.resume_postponed(out);
        self.admit_enrolled_nodes();
        self.tend_health(out);
        self.measure_lag();
        self.run_housekeeping(out);
        self.track_catch_up();
        self.check_subscribers();
        self.raise_format_level();
        self.propose_content_check();
        self.tend_limits(pulse, out);
        self.ticks = self.ticks.wrapping_add(1);
        if pulse {
            self.send_state_hashes(out);
            self.check_state(out);
            self.compact_log(out);
            for to in self.peers() {
                out.push(self.send_clock(to));
            }
            self.clock.check_own_wall(self.now);
            if !self.awaits_time_step() {
                self.clock.check_lead(self.now);
            }
            self.report_disk_space(out);
            self.check_engines(out);
        }
        self.maybe_discard_state(out);
    }

    /// Passes a message of a peer to the module that processes it.
    fn on_peer(&mut self, from: NodeId, message: PeerMessage, out: &mut Vec<Action>) {
        match message {
            PeerMessage::Raft(_) if self.may_be_too_small_to_join(from) => {}
            PeerMessage::Raft(envelope) if !self.health.may_receive(&envelope, self.raft.persist_waited_ticks()) => {}
            PeerMessage::Raft(envelope) => self.on_envelope(envelope, out),
            PeerMessage::Forward { ticket, owner, client, order, request } => {
                let own_address = self.own_address.clone();
                let follows_log = self.health.follows_log(from);
                let reply = ReplyHandle::Peer(PeerReply { to: from, client, ticket, order, follows_log, own_address });
                self.on_forwarded(request, owner, reply, out);
            }
            PeerMessage::ForwardReply { ticket, outcome, seen, response } => {
                self.on_forward_reply(from, ticket, ForwardedAnswer { encoded: response, outcome, seen }, out);
            }
            PeerMessage::DiskSpace(space) => _ = self.disks.on_report(from, space, &self.control),
            PeerMessage::Health(health) => {
                self.log_holds.on_health(from, &health);
                self.health.on_report(from, health);
            }
            PeerMessage::ReadLocally { ticket, index, time_ms } => self.on_read_locally(ticket, index, time_ms, out),
            PeerMessage::StateHashes(chain) => {
                self.on_state_report(from, StateReport { chain, ..StateReport::default() }, out);
            }
            PeerMessage::StateReport(report) => self.on_state_report(from, report, out),
            PeerMessage::Clock(reading) => {
                self.clock.on_reading(from, reading, self.raft.leader() == Some(from), self.now);
            }
            PeerMessage::Program(program) => {
                self.format_levels.on_program(from, &program);
                self.announcements.on_program(from, &program);
                self.send_capacity(from, out);
            }
            PeerMessage::Capacity(capacity) => self.on_capacity(from, capacity, out),
            PeerMessage::ReceivingSnapshot(index) => self.log_holds.on_receiving(from, index, self.now.mono_us),
            PeerMessage::StillWorking { client } => self.on_still_working(client),
            PeerMessage::Ports(ports) => self.announcements.on_ports(from, ports),
            PeerMessage::Listener(announcement) => {
                self.announcements.on_announcement(from, announcement, self.now.mono_us)
            }
        }
    }

    /// The message that tells a peer this node's clock reading.
    fn send_clock(&self, to: NodeId) -> Action {
        let mut reading = self.clock.reading(self.now);
        if self.is_leader() && !self.knows_log_time() {
            // Followers adopt the leader's time, but a new leader must first compare its own with
            // theirs.
            reading.log_us = None;
        }
        Action::SendPeer { to, message: PeerMessage::Clock(reading) }
    }

    /// Passes a Raft message to Raft, unless it shows that this node has lost a part of its log.
    /// The node then records the loss and halts.
    fn on_envelope(&mut self, envelope: Envelope, out: &mut Vec<Action>) {
        // Messages of removed nodes are ignored. Messages of unknown nodes are not: the sender may
        // be the leader, added by entries that this node has not received yet.
        if self.control.directory.is_removed(envelope.from) {
            return;
        }
        if self.raft.detects_log_loss(&envelope) {
            self.lifecycle.end();
            let reason = format!(
                "the log ends at {}, but this node has acknowledged later entries to the leader, {}: the data \
                 directory is an older copy, or was emptied. Start the node again; its acknowledgements do not count \
                 until peers restore the lost data",
                self.raft.last(),
                envelope.from
            );
            return out.push(Action::Log(AppendJob::RecordLoss { reason, at_ms: self.now.wall_ms }));
        }
        elections::notice_resignation(&mut self.raft, &envelope);
        self.raft.step(envelope);
    }

    /// A peer has connected. Messages that were sent over the previous connection may be lost,
    /// including those of a snapshot transfer.
    fn on_peer_up(&mut self, peer: NodeId, out: &mut Vec<Action>) {
        if self.connected_peers.insert(peer) {
            self.add_event(format!("connected to {}", self.name_of(peer)));
        }
        self.raft.on_unreachable(peer);
        self.elections.reset_delay();
        self.health.on_peer_up(peer);
        self.announcements.on_peer_up(peer, self.now.mono_us);
        out.push(self.send_clock(peer));
        out.push(Action::SendPeer { to: peer, message: PeerMessage::Program(self.format_levels.own_program()) });
        // The peer's program may have arrived before this node could answer.
        self.send_capacity(peer, out);
    }

    /// The connection to a peer was lost. Retries or answers the requests that were forwarded to
    /// it.
    fn on_peer_down(&mut self, peer: NodeId, out: &mut Vec<Action>) {
        if self.connected_peers.remove(&peer) {
            self.add_event(format!("lost the connection to {}", self.name_of(peer)));
        }
        self.format_levels.on_peer_down(peer);
        self.capacities.on_peer_down(peer);
        self.raft.on_unreachable(peer);
        elections::notice_disconnection(&mut self.raft, peer);
        self.pending.on_peer_lost(peer, &mut self.replies);
        self.pending.waiters.on_peer_lost(peer, self.now.mono_us, &mut self.replies);
        self.reroute(out);
    }

    /// Entries were applied. Updates everything that depends on the tables, and releases the reads
    /// that were waiting for these entries.
    fn on_applied(&mut self, mut report: ApplyReport, out: &mut Vec<Action>) {
        self.raft.on_applied(report.index);
        self.measurements.on_applied(report.index, self.now);
        self.on_writes_applied(&mut report);
        if report.has_awaited {
            self.answer_awaited();
        }
        self.clock.on_applied(report.time_ms, report.behind_ms, self.now);
        if report.may_have_stepped_back {
            self.on_time_step(out);
        }
        self.state_check.on_applied(&report.state_hashes);
        if self.log.on_applied(report.index) {
            out.push(Action::PersistTables);
        }
        self.pending.waiters.on_applied(report.index.0, &report.wakes, self.now.mono_us, &mut self.replies);
        if let Some((control, component)) = report.control {
            if component.as_ref().map(|new| new.digest()) != self.component.as_ref().map(|old| old.digest()) {
                self.pending.waiters.forget_wakes(report.index.0, self.now.mono_us, &mut self.replies);
            }
            self.log_own_role(&control);
            self.note_control_change(&control);
            self.note_limits_change(&control);
            self.control = control;
            self.component = component;
            self.update_own_address();
            self.check_engines(out);
            self.admit_enrolled_nodes();
        } else {
            self.send_readiness(out);
        }
        self.engines.on_applied(report.missing_engine.map(|engine| *engine), out);
        let due = self.pending.reads.due(report.index);
        if !due.is_empty() {
            self.run_queries(due, out);
        }
    }

    /// Logs when this node's role in the cluster changes. Operators wait for this after adding a
    /// node.
    fn log_own_role(&self, after: &Control) {
        let me = self.raft.id();
        let standing = |control: &Control| (control.voters.contains(&me), control.membership.learners.contains(&me));
        match standing(after) {
            now if now == standing(&self.control) => {}
            (true, _) => tracing::info!("this node is now a voter"),
            (false, true) => tracing::info!("this node is now a learner"),
            (false, false) => tracing::info!("this node is no longer a member"),
        }
    }

    /// A part of the log is damaged. It can be dropped once the durable tables contain its entries.
    fn on_log_damaged(&mut self, what: String, upto: Index, out: &mut Vec<Action>) {
        if self.log.on_damaged(what, upto) {
            out.push(Action::PersistTables);
        }
        self.compact_log(out);
    }

    /// Steps down if this node cannot supply the log or the state that followers need.
    ///
    /// Damaged entries that are committed are dropped once the tables contain them. Later entries
    /// may be needed by followers, and this node cannot send them. A node with a wrong state also
    /// steps down, after it has tried to transfer leadership.
    fn check_log_readable(&mut self) {
        let is_damaged = self.log.damage().is_some_and(|damage| damage.upto > self.raft.commit());
        if is_damaged && self.is_leader() {
            tracing::warn!("stepping down: the damaged part of the log contains uncommitted entries");
        }
        self.raft.on_log_unreadable(is_damaged || self.state_check.is_isolated() && !self.raft.is_transferring());
    }

    /// If the leader has changed, resends the requests that were waiting for the previous one.
    fn on_leader_change(&mut self, out: &mut Vec<Action>) {
        let now = (self.raft.term(), self.raft.leader());
        if now == self.leader_before {
            return;
        }
        let (term, leader) = now;
        match leader {
            Some(leader) => {
                tracing::info!(%term, leader = %self.name_of(leader), role = %self.raft.role(), "leader changed");
            }
            None => tracing::info!(%term, role = %self.raft.role(), "there is no leader"),
        }
        self.measure_leader_change(leader);
        self.leader_before = now;
        self.pending.pipelines.interrupt_all();
        if leader.is_some() {
            self.reroute(out);
            self.resume_postponed(out);
        }
    }

    /// The Raft state of this node.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The control state as of the last applied entry.
    pub fn control(&self) -> &Control {
        &self.control
    }

    /// The reads that the query worker is running.
    pub fn running_reads(&self) -> RunningReads {
        self.pending.reads.running.clone()
    }

    /// Whether this leader has applied all entries of earlier leaders.
    fn has_applied_earlier_terms(&self) -> bool {
        self.raft.term_at(self.raft.applied()) == Some(self.raft.term())
    }

    /// The owner of requests that this node makes itself, and of those made by clients of its own
    /// listeners.
    fn as_owner(&self) -> Owner {
        Owner::Node(self.raft.id().0)
    }

    /// Real time according to the wall clocks of a majority, in microseconds since 1970.
    pub fn real_us(&self) -> Option<u64> {
        self.clock.real_us(self.now)
    }

    /// All other nodes in the directory.
    fn peers(&self) -> Vec<NodeId> {
        self.control.directory.nodes().filter(|peer| *peer != self.raft.id()).collect()
    }

    fn is_leader(&self) -> bool {
        self.raft.role() == RoleKind::Leader
    }

    /// Whether this node leads, and its time is the log's time.
    fn knows_log_time(&self) -> bool {
        self.clock.is_leading() && !self.awaits_time_step()
    }

    /// The log's time for a new entry or a read, in milliseconds since 1970.
    fn log_time_ms(&mut self) -> u64 {
        self.clock.now_ms(self.now)
    }

    /// The operator asked the node to stop.
    fn on_stop(&mut self) {
        self.lifecycle.stop(self.now);
        self.hand_over();
    }

    /// Transfers the leadership of a node that is stopping. Raft gives up a transfer that takes
    /// long. Another one follows as long as a voter responds.
    fn hand_over(&mut self) {
        if !self.lifecycle.is_stopping() || !self.is_leader() {
            return;
        }
        let has_candidate = || self.raft.progress().iter().any(|peer| peer.voter && peer.is_live && !peer.suspended);
        if self.lifecycle.has_tried_transfer() && (self.raft.is_transferring() || !has_candidate()) {
            return;
        }
        self.lifecycle.on_transfer(self.raft.term());
        match self.raft.transfer(None) {
            Ok(to) => tracing::info!(to = %self.name_of(to), "stopping: transferring leadership"),
            Err(refusal) => tracing::debug!(?refusal, "stopping: no other node can take over leadership"),
        }
    }

    /// Ends a node that is stopping or was removed, once it has finished its work.
    fn maybe_end(&mut self, out: &mut Vec<Action>) {
        let work = RemainingWork {
            applied: self.raft.applied(),
            commit: self.raft.commit(),
            is_transferring: self.is_leader() && self.raft.is_transferring(),
            election: (self.raft.leader().is_none() && !self.connected_peers.is_empty()).then(|| self.raft.term()),
            has_proposals: !self.pending.proposals.are_answered(self.raft.applied()),
            has_forwarded: !self.pending.forwarded.is_empty()
                || self.pending.pipelines.len() > 0 && self.reaches_leader(),
        };
        let Some(ending) = self.lifecycle.poll(self.now, work) else { return };
        self.pending.end(
            match ending {
                StopReason::Removed(_) => "this node was removed from the cluster",
                StopReason::Stopped
                | StopReason::Diverged(_)
                | StopReason::Damaged(_)
                | StopReason::TooLittleMemory(_)
                | StopReason::LastCopyDamaged(_) => "the node is stopping",
            },
            &mut self.replies,
        );
        out.push(Action::Owner(OwnerAction::End(ending)));
    }
}
