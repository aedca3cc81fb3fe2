//! The core of a node: Raft, and the requests that are waiting for it.
//!
//! The core is a pure state machine. It does no I/O, starts no threads and reads no clock: each
//! call passes the time. Its owner is the event loop of a node, or the simulator. The owner
//! passes every [`Event`] to [`Core::on_event`], and the requests of its listeners to
//! [`Core::on_listener_requests`]. After a batch of them, it calls [`Core::flush`] once, and
//! carries out the returned [`Action`]s in order.
//!
//! Only this file knows [`Core`]. It passes each event to the parts that need it, and these take
//! what they may touch as arguments. Each module uses only those below it in this table.
//!
//! | module | job |
//! | --- | --- |
//! | `router` | decides whether a request is processed here, forwarded or parked |
//! | `upkeep` | calls the duties, and carries out what they return |
//! | `shutdown` | ends the node |
//! | `handlers` | process the requests, and keep those that wait |
//! | `status` | reads the node and its duties for reports |
//! | `planned` | hands over leadership, and prepares the removal of a member |
//! | `server` | proposes entries, and parks and answers requests |
//! | `users` | judges a command again if its Redis user has changed |
//! | `duties` | decide the work that no request causes |
//! | `node` | Raft, the time and the control state, which all parts may read |
//! | `format_levels`, `write_times` | the levels that the peers support; the latency of writes |
//!
//! `on_ready` takes what Raft has decided. Committed entries go to the apply worker with their
//! reply handles, and confirmed reads to the query worker. The workers send those replies. All that
//! the core answers itself leaves in one [`Action::Replies`] per flush.
//!
//! To add a request, define it in `outboard_wire::client`, add its rule to `rules.rs`, and its code
//! to the handler of its class: `updates`, `admin` or `local`.
//!
//! Invariants:
//!
//! - Every reply handle is used exactly once.
//! - A proposal is answered when its entry is applied, when its entry can no longer be applied
//!   here, or at its deadline.
//! - A request that was certainly never proposed is answered with an error that says so, never with
//!   `Unknown`.

mod duties;
mod format_levels;
mod handlers;
mod node;
mod planned;
mod router;
mod server;
mod shutdown;
mod status;
mod upkeep;
mod users;
mod write_times;

use crate::action::{Action, OwnerAction};
use crate::elections::{self, Elections};
use crate::event::{ApplyReport, Event, ListenerRequest, Now};
use crate::jobs::{AppendJob, ApplyJob, RunningReads};
use crate::relay::RelayRoute;
use crate::reply::{ForwardedAnswer, OwnRequest, PeerReply, Replies, ReplyHandle};
use crate::settings::{CoreSettings, STATE_HASH_TICKS};
use duties::Duties;
use duties::observations::note_control_change;
use duties::returns::CLAIM_TICKS;
use duties::snapshots::cluster_state;
use duties::succession;
use handlers::{Handlers, members, time_step, writes};
use node::NodeState;
use outboard_raft::{Envelope, Index, NodeId, Raft, Ready};
use outboard_sandbox::Component;
use outboard_state::control::Control;
use outboard_state::state_machine::StateMachine;
use outboard_wire::catch_up::ClusterState;
use outboard_wire::client::{NodeAddress, Response};
use outboard_wire::gateway::{NodeSummary, Service};
use outboard_wire::health::{FaultCause, MemberFault};
use outboard_wire::level::Feature;
use outboard_wire::listeners::{Advertised, FurtherPorts};
use outboard_wire::metrics::NodeReport;
use outboard_wire::peer::{PeerMessage, StateReport};
use outboard_wire::redis_users::RedisUsers;
use outboard_wire::returns::Receipts;
use outboard_wire::status::NodeStatus;
use outboard_wire::succession::SuccessionMessage;
use router::{Router, STOPPING};
use server::Server;
use status::StatusFacts;
use std::sync::Arc;

/// The decision-making part of one node. See the [module documentation](self).
pub struct Core {
    server: Server,
    handlers: Handlers,
    duties: Duties,
    elections: Elections,
    ticks: u32,
}

impl Core {
    /// Creates the core of a node whose tables `machine` owns. `epoch` is the number of this run of
    /// the node, which is higher than in all earlier runs.
    pub fn new(raft: Raft, machine: &StateMachine, epoch: u64, settings: CoreSettings) -> Core {
        let elections = Elections::new(&raft);
        let mut node = NodeState::new(raft, machine, &settings);
        let duties = Duties::new(&node, machine, &settings);
        upkeep::check_fit_to_lead(&mut node, &duties);
        let CoreSettings { cluster, durability, .. } = settings;
        let facts = StatusFacts { cluster, durability, usage: machine.usage(), rejected: 0 };
        let mut server = Server::new(node, machine, epoch);
        let handlers = Handlers::new(&mut server, machine, epoch, facts);
        Core { server, handlers, duties, elections, ticks: 0 }
    }

    /// Processes one event. Most of the resulting actions are returned by the next [`Core::flush`].
    pub fn on_event(&mut self, event: Event, now: Now, out: &mut Vec<Action>) {
        let Core { server, duties, handlers, .. } = self;
        let node = &mut server.node;
        node.now = now;
        if node.lifecycle.has_ended() {
            if let Event::Request { reply, .. } = event {
                server.replies.push(reply, Response::NotDone(STOPPING.into()));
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
                duties.listeners.on_peer_stopped(peer);
                node.raft.on_peer_stopped(peer);
            }
            Event::Disowned(is_disowned) => {
                duties.lineage.is_disowned = is_disowned;
                upkeep::check_lineage(server, handlers, duties, out);
            }
            Event::Superseded => {
                duties.lineage.on_superseded(node);
                upkeep::check_lineage(server, handlers, duties, out);
            }
            Event::Request { request, encoded, owner, actor, reply } => {
                self.router(out).on_request(request, encoded, (owner, actor), reply)
            }
            Event::ReadBarrier { reply, .. } if duties.health.own().is_withdrawn => {
                server.replies.push(reply, Response::NotDone(duties.health.withdrawal()))
            }
            Event::ReadBarrier { timeout_ms, reply } => {
                handlers.reads.await_read_index(node, timeout_ms, reply, &mut server.replies)
            }
            Event::Persisted(id) => {
                server.write_times.on_persisted(id, now, &node.metrics);
                node.raft.on_persisted(id);
            }
            Event::LogRead(answer) => node.raft.on_log_read(answer),
            Event::Applied(report) => self.on_applied(report, out),
            Event::TablesDurable { index, bytes } => {
                duties.disks.tables_bytes = bytes;
                duties.log.on_tables_durable(index);
                node.read_lease.on_tables_durable(index);
                upkeep::compact_log(node, duties, out);
            }
            Event::LiveBytes { bytes, bytes_max } => {
                duties.disks.live_bytes = bytes;
                duties.disks.live_bytes_max = bytes_max;
            }
            Event::LogBytes(bytes) => duties.disks.log_bytes = bytes,
            Event::LogRoom(bytes) => duties.log.on_room(bytes),
            Event::DiskSpace(space) => duties.disks.on_disk_space(node, space, out),
            Event::DiskWait(wait) => duties.health.on_disk_wait(wait),
            Event::DiskError(error) => duties.health.on_disk_error(error),
            Event::LogDamaged { what, upto } => {
                // The damaged part can be dropped once the durable tables contain its entries.
                out.extend(duties.log.on_damaged(what, upto).then_some(Action::PersistTables));
                upkeep::compact_log(node, duties, out);
            }
            Event::TablesSaved(upto) => duties.rescue.on_tables_saved(node, upto),
            Event::TablesDamaged(what) => {
                shutdown::remedy(server, handlers, duties.state_check.on_tables_damaged(&server.node, what), out)
            }
            Event::SliceHashed(slice) => {
                shutdown::remedy(server, handlers, duties.state_check.on_slice_hashed(&server.node, slice, out), out)
            }
            Event::SnapshotSent { to, at, ok } => {
                duties.log.holds.on_sent(to, at.index, ok, now.mono_us);
                node.raft.on_snapshot_sent(to, at, ok);
            }
            Event::SnapshotOffered(offer) => upkeep::answer_offer(server, handlers, duties, offer, out),
            Event::SnapshotArriving(reception) => duties.snapshots.on_reception(node, reception, out),
            Event::SnapshotStaged { from, meta, .. } if duties.lineage.has_forked_from(from) => {
                out.push(Action::Owner(OwnerAction::DiscardSnapshot(meta.position)))
            }
            Event::SnapshotStaged { from, term, meta } => duties.snapshots.on_staged(from, term, meta, out),
            Event::SnapshotInstalled { meta, report } => {
                duties.snapshots.on_installed(node, meta.position, duties.observations.peers_applied());
                node.raft.on_snapshot_installed(&meta);
                duties.state_check.on_replaced();
                duties.rescue.on_safe(node, meta.position.index);
                self.on_applied(report, out);
                self.duties.state_check.content.on_replaced(meta.position.index, self.server.node.control.copied_from);
            }
            // The flush that follows starts the next reads.
            Event::ReadsFinished => {}
            Event::ReadFailed { change, reason } => {
                let report = duties.engine_change.on_read_failed(node, change, reason);
                self.router(out).submit(report);
            }
            Event::EnginePrepared { digest, check } => {
                duties.engines.on_prepared(node, digest, check, out);
                self.send_readiness(out);
            }
            Event::ConversionChecked { change, result } => duties.engine_change.on_conversion_checked(change, result),
            Event::DryRunEnded { ticket, verdict } => handlers.writes.on_dry_run_ended(ticket, *verdict, now.mono_us),
            Event::Answered { request: OwnRequest::Housekeeping(id), response } => {
                duties.housekeeping.on_answer(node, id, response)
            }
            Event::Answered { request: OwnRequest::ChangeStep(step), .. } => {
                duties.engine_change.on_step_ended(step, now)
            }
            Event::Answered { request: OwnRequest::Delivered(number), response } => {
                duties.deliveries.on_answer(number, &response)
            }
            Event::HasClients(has_clients) => node.lifecycle.has_clients = has_clients,
            Event::Stop => node.lifecycle.stop(now),
        }
    }

    /// Has the effect of an [`Event::Request`] for each request, but takes less time.
    pub fn on_listener_requests(
        &mut self,
        requests: impl IntoIterator<Item = ListenerRequest>,
        now: Now,
        out: &mut Vec<Action>,
    ) {
        self.server.node.now = now;
        self.router(out).on_listener_requests(requests);
    }

    /// Returns the actions that result from all events since the last flush. Call it once per batch
    /// of events.
    pub fn flush(&mut self, now: Now, out: &mut Vec<Action>) {
        self.server.node.now = now;
        // After the end, the log or the state may be wrong, so the node only refuses requests.
        if !self.server.node.lifecycle.has_ended() {
            self.advance(out);
        }
        self.server.write_times.publish(&self.server.node.metrics);
        if !self.server.replies.is_empty() {
            // The owner carries out nothing after the end.
            let end = out.iter().position(|action| matches!(action, Action::Owner(OwnerAction::End(_))));
            out.insert(end.unwrap_or(out.len()), Action::Replies(self.take_replies()));
        }
    }

    /// Returns the answers since the last flush, for an owner that ends without another one.
    pub fn take_replies(&mut self) -> Replies {
        std::mem::take(&mut self.server.replies)
    }

    fn router<'a>(&'a mut self, out: &'a mut Vec<Action>) -> Router<'a> {
        Router { server: &mut self.server, handlers: &mut self.handlers, duties: &mut self.duties, out }
    }

    /// Continues everything that the latest events may have made possible.
    fn advance(&mut self, out: &mut Vec<Action>) {
        let node = &mut self.server.node;
        let may_replace = || self.duties.rescue.releases_tables(node, &self.duties.disks, out);
        if let Some((from, term, meta)) = self.duties.snapshots.submit(&node.raft, may_replace) {
            node.raft.on_snapshot_received(from, term, meta);
        }
        if node.is_leader() {
            node.clock.on_leader(node.now)
        } else {
            node.clock.on_follower()
        }
        upkeep::on_flush(&mut self.server, &mut self.duties, out);
        self.router(out).release();
        // An entry of its own would take a sync of the log, so a confirmation waits for company until the
        // next tick.
        let has_company = |core: &Core| core.server.proposals.len() + core.handlers.forwarder.len() > 0;
        if self.duties.deliveries.receipts().has_delivered()
            && (has_company(self) || self.server.node.lifecycle.is_stopping())
        {
            self.router(out).confirm_deliveries(false);
        }
        let Core { server, duties, handlers, .. } = self;
        let steps = duties.housekeeping.resume(&server.node);
        upkeep::run_housekeeping(server, &mut handlers.reads, steps, &mut duties.housekeeping, out);
        planned::advance(&mut server.node, duties, &mut handlers.transfer, &mut server.replies, out);
        loop {
            // The end of earlier reads, in the last turn, can be what others wait for.
            let lost = self.handlers.reads.start_group(&mut self.server.node, &mut self.server.replies);
            self.router(out).route(lost);
            let ready = self.handlers.reads.next_ready(&mut self.server.node, out);
            if ready.is_empty() {
                break;
            }
            self.on_ready(ready, out);
        }
        self.router(out).on_leader_change();
        self.duties.snapshots.discard_unneeded(out);
        self.handlers.transfer.finish(&self.server.node, &mut self.server.replies);
        shutdown::maybe_end(&mut self.server, &mut self.handlers, &self.duties, out);
    }

    /// Turns the output of Raft into actions. Committed entries and confirmed reads are matched
    /// with the requests that wait for them.
    fn on_ready(&mut self, mut ready: Ready, out: &mut Vec<Action>) {
        let Core { server, duties, handlers, .. } = self;
        if duties.state_check.is_isolated() {
            ready = shutdown::without_state(server, handlers, ready);
        }
        // Messages go first, so that the followers write to their disks while this node writes to
        // its own.
        let renewal = server.node.read_lease.renew(&server.node.raft, &ready.send, server.node.now.mono_us);
        out.extend(ready.send.into_iter().filter(|envelope| duties.health.may_send(envelope)).map(Action::Send));
        out.extend(renewal);
        if let Some(persist) = ready.persist {
            if server.node.is_leader() {
                server.write_times.on_persisting(persist.id, persist.entries.len(), server.node.now);
            }
            duties.health.on_appended(&persist.entries);
            out.push(Action::Log(AppendJob::Persist(persist)));
        }
        if !ready.apply.is_empty() {
            let mut replies = Vec::with_capacity(ready.apply.len().min(server.proposals.len()));
            for entry in &ready.apply {
                duties.log.on_committed(entry.bytes());
                handlers.writes.on_committed(entry);
                server.write_times.on_committed(entry.position(), server.node.now);
                let reply = server.proposals.take_reply(entry.position(), &mut server.replies);
                replies.extend(reply.map(|reply| (entry.index, reply)));
            }
            out.push(Action::Tables(ApplyJob::Entries { entries: ready.apply, replies }));
            for (payload, proposer) in server.proposals.take_overwritten() {
                writes::send_again(server, payload, proposer, "a new leader overwrote the entry before it committed");
            }
        }
        out.extend(ready.reads.into_iter().map(|request| Action::Log(AppendJob::Read(request))));
        for barrier in ready.barriers {
            handlers.reads.on_barrier(&mut server.node, barrier, &mut server.replies, out);
        }
        for id in ready.barriers_lost {
            let lost = handlers.reads.on_lost(&server.node, id, &mut server.replies);
            Router { server, handlers, duties, out }.route(lost);
        }
        for request in ready.snapshots {
            duties.log.holds.on_sending(request.to, server.node.raft.applied(), server.node.now.mono_us);
            out.push(Action::Owner(OwnerAction::SendSnapshot(request)));
        }
        if let Some(meta) = ready.install {
            duties.snapshots.on_installing();
            out.push(Action::Log(AppendJob::BeforeInstall { meta, safe: duties.rescue.safe() }));
        }
        if let Some(at) = ready.removed {
            server.node.lifecycle.on_removed(at, server.node.now);
        }
        if let Some(loss_id) = ready.readmitted {
            tracing::info!(loss_id, "peers restored the lost data; this node's acknowledgements count again");
            if duties.state_check.on_readmitted().is_some() {
                server.node.add_event("a snapshot has replaced the damaged tables");
            }
            out.push(Action::Owner(OwnerAction::DeleteDamagedTables));
            out.push(Action::Log(AppendJob::ClearLoss));
        }
    }

    /// Runs the periodic work: at every tick (50 ms), and at every `STATE_HASH_TICKS` (1 s).
    fn on_tick(&mut self, refused: u64, out: &mut Vec<Action>) {
        let is_pulse = self.ticks.is_multiple_of(STATE_HASH_TICKS);
        self.ticks = self.ticks.wrapping_add(1);
        let Core { server, duties, handlers, elections, .. } = self;
        duties.rescue.on_safe(&server.node, duties.state_check.safe_up_to(&server.node));
        if duties.lineage.on_tick(&server.node, duties.rescue.safe(), is_pulse, out) {
            elections.reset_delay();
        }
        upkeep::check_lineage(server, handlers, duties, out);
        let node = &mut server.node;
        if node.lifecycle.has_ended() {
            return;
        }
        handlers.local.facts.rejected = refused;
        if duties.health.passes_tick() && duties.limits.passes_tick(node) {
            node.raft.tick();
            elections.on_tick(&mut node.raft);
        }
        out.extend(node.raft.silent_leader().map(|leader| Action::Owner(OwnerAction::ProbePeer(leader))));
        node.clock.on_tick(&node.raft.membership().voters, node.now);
        node.lifecycle.on_tick(node.now, !node.connected_peers.is_empty());
        handlers.on_tick(server, is_pulse, out);
        handlers.local.finish(&server.node, duties, true, &mut server.replies);
        Router { server, handlers, duties, out }.resume_postponed();
        Router { server, handlers, duties, out }.confirm_deliveries(true);
        if self.ticks.is_multiple_of(CLAIM_TICKS) {
            upkeep::claim_replies(&server.node, duties, out);
        }
        members::admit_enrolled_nodes(server);
        upkeep::on_tick(server, &mut handlers.reads, duties, is_pulse, out);
        if is_pulse {
            upkeep::on_pulse(server, handlers, duties, out);
            self.send_readiness(out);
        }
        let (node, Duties { state_check, rescue, disks, .. }) = (&self.server.node, &mut self.duties);
        let remedy = state_check.maybe_discard_state(node, || rescue.releases_tables(node, disks, out));
        shutdown::remedy(&mut self.server, &mut self.handlers, remedy, out);
    }

    /// Passes a message of a peer to the module that processes it.
    fn on_peer(&mut self, from: NodeId, message: PeerMessage, out: &mut Vec<Action>) {
        let Core { server, duties, handlers, .. } = self;
        let node = &mut server.node;
        match message {
            // The log of a node that is about to be promoted must stay as the plan has seen it.
            _ if duties.standbys.order.is_some() || !duties.lineage.admits(node, from, &message) => {}
            PeerMessage::Raft(_) if duties.limits.may_be_too_small_to_join(node, from) => {}
            PeerMessage::Raft(envelope) if !duties.health.may_receive(&envelope, node.raft.persist_waited_ticks()) => {}
            PeerMessage::Raft(envelope) => {
                duties.lineage.note_ignored_loss(node, &envelope);
                on_envelope(node, envelope, out);
            }
            PeerMessage::Forward { ticket, owner, client, order, actor, request } => {
                let own_address = node.own_address.clone();
                let follows_log = duties.health.follows_log(from);
                let reply = ReplyHandle::Peer(PeerReply { to: from, client, ticket, order, follows_log, own_address });
                self.router(out).on_forwarded(request, (owner, actor), reply);
            }
            PeerMessage::ForwardReply { ticket, outcome, seen, response } => {
                self.router(out).on_forward_reply(from, ticket, ForwardedAnswer { encoded: response, outcome, seen });
            }
            PeerMessage::DiskSpace(space) => _ = duties.disks.on_report(from, space, &node.control),
            PeerMessage::Health(health) => {
                duties.log.holds.on_health(from, &health);
                duties.health.on_report(from, health);
            }
            PeerMessage::ReadLease(message) => {
                out.extend(node.read_lease.on_message(&node.raft, from, message, node.now.mono_us))
            }
            PeerMessage::Succession(SuccessionMessage::Ask { applied, is_retired }) => {
                if is_retired && node.raft.leader() == Some(from) {
                    node.lifecycle.retire(node.now);
                }
                let answer = succession::answer(node, Index(applied), duties.state_check.is_isolated());
                out.push(Action::SendPeer { to: from, message: PeerMessage::Succession(answer) });
            }
            PeerMessage::Succession(SuccessionMessage::Answer { obstacle, has_clients }) => {
                duties.succession.on_answer(from, obstacle, has_clients)
            }
            PeerMessage::ReadLocally { ticket, index, time_ms } => {
                handlers.on_read_locally(server, ticket, (index, time_ms), out)
            }
            PeerMessage::StateHashes(chain) => {
                self.on_peer(from, PeerMessage::StateReport(StateReport { chain, ..StateReport::default() }), out);
            }
            PeerMessage::StateReport(report) => {
                shutdown::remedy(server, handlers, duties.on_state_report(&server.node, from, report, out), out)
            }
            PeerMessage::Clock(reading) => {
                node.clock.on_reading(from, reading, node.raft.leader() == Some(from), node.now);
            }
            PeerMessage::Program(program) => {
                node.format_levels.on_program(from, &program);
                duties.listeners.on_program(from, &program);
                duties.lineage.send_report(node, from, out);
                duties.limits.send_capacity(node, from, out);
            }
            PeerMessage::Capacity(capacity) => {
                if node.connected_peers.contains(&from) {
                    node.format_levels.on_message_with(from, Feature::EntryLimits);
                }
                if let Some(reason) = duties.limits.on_capacity(node, from, capacity) {
                    shutdown::end(server, handlers, reason, out);
                }
            }
            PeerMessage::Lineage(report) => {
                duties.lineage.on_report(node, from, report, out);
                upkeep::check_lineage(server, handlers, duties, out);
            }
            PeerMessage::Standby(news) => duties.standbys.on_news(node, from, news),
            PeerMessage::Relay { after, append } => match duties.standbys.relay.complete(after, append) {
                Some(append) if append.to == node.raft.id() => self.on_peer(from, PeerMessage::Raft(append), out),
                Some(append) => out.push(Action::SendPeer { to: append.to, message: PeerMessage::Relayed(append) }),
                None => {}
            },
            PeerMessage::Relayed(append) => self.on_peer(append.from, PeerMessage::Raft(append), out),
            PeerMessage::Claims(entries) => duties.due_returns.on_claims(&entries),
            PeerMessage::ReceivingSnapshot(index) => duties.log.holds.on_receiving(from, index, node.now.mono_us),
            PeerMessage::StillWorking { client } => handlers.on_still_working(server, client),
            PeerMessage::Ports(ports) => duties.listeners.on_ports(from, ports),
            PeerMessage::Listener(announcement) => {
                duties.listeners.on_announcement(from, announcement, node.now.mono_us)
            }
        }
    }

    /// A peer has connected. Messages that were sent over the previous connection may be lost,
    /// including those of a snapshot transfer.
    fn on_peer_up(&mut self, peer: NodeId, out: &mut Vec<Action>) {
        let (node, duties) = (&mut self.server.node, &mut self.duties);
        if node.connected_peers.insert(peer) {
            node.add_event(format!("connected to {}", node.name_of(peer)));
        }
        node.raft.on_unreachable(peer);
        self.elections.reset_delay();
        duties.health.on_peer_up(peer);
        duties.listeners.on_peer_up(peer, node.now.mono_us);
        out.push(node.send_clock(peer));
        out.push(Action::SendPeer { to: peer, message: PeerMessage::Program(node.format_levels.own_program()) });
        duties.lineage.send_report(node, peer, out);
        // The peer's program may have arrived before this node could answer.
        duties.limits.send_capacity(node, peer, out);
    }

    /// The connection to a peer was lost. Retries or answers the requests that were forwarded to
    /// it.
    fn on_peer_down(&mut self, peer: NodeId, out: &mut Vec<Action>) {
        let Core { server, duties, handlers, .. } = self;
        let node = &mut server.node;
        if node.connected_peers.remove(&peer) {
            node.add_event(format!("lost the connection to {}", node.name_of(peer)));
        }
        node.format_levels.on_peer_down(peer);
        duties.limits.on_peer_down(peer);
        duties.lineage.on_peer_down(peer);
        node.raft.on_unreachable(peer);
        elections::notice_disconnection(&mut node.raft, peer);
        handlers.on_peer_lost(server, peer);
        self.router(out).reroute_forwarded();
    }

    /// Entries were applied. Updates everything that depends on the tables, and releases the reads
    /// that were waiting for these entries.
    fn on_applied(&mut self, mut report: ApplyReport, out: &mut Vec<Action>) {
        let Core { server, duties, handlers, .. } = self;
        server.node.raft.on_applied(report.index);
        server.write_times.on_applied(report.index, server.node.now);
        handlers.writes.on_applied(server, &duties.housekeeping, &mut report);
        if report.has_awaited {
            handlers.forwarder.answer_awaited(&server.node, &mut server.replies);
        }
        server.node.clock.on_applied(report.time_ms, report.behind_ms, server.node.now);
        duties.standbys.applied_ms = report.time_ms;
        if report.may_have_stepped_back {
            time_step::on_time_step(&mut server.node, &mut handlers.reads, out);
        }
        duties.state_check.on_applied(&report.state_hashes);
        if duties.log.on_applied(report.index) {
            out.push(Action::PersistTables);
        }
        handlers.waiters.on_applied(report.index.0, &report.wakes, server.node.now.mono_us, &mut server.replies);
        if let Some((control, component)) = report.control {
            if component.as_ref().map(|new| new.digest()) != server.node.component.as_ref().map(|old| old.digest()) {
                handlers.waiters.forget_wakes(report.index.0, server.node.now.mono_us, &mut server.replies);
            }
            // A node that restarts without a leader has only the users and the members in its tables.
            let known = server.node.control.directory.iter().map(|it| &it.1.address);
            let has_moved = control.directory.iter().map(|it| &it.1.address).ne(known);
            let has_other_members = control.directory.changes() != server.node.control.directory.changes();
            let has_other_users = control.redis_users.revision != server.node.control.redis_users.revision;
            // Below this level, it also takes messages from peers that have not shown their history.
            let gains_lineage = control.has(Feature::Lineage) && !server.node.control.has(Feature::Lineage);
            if has_moved || has_other_members || has_other_users || gains_lineage {
                out.push(Action::PersistTables);
            }
            if server.node.read_lease.on_format_level(control.format_level, report.index) {
                out.push(Action::PersistTables);
            }
            note_control_change(&server.node, &control);
            if duties.limits.note_limits_change(&server.node, &control) {
                handlers.writes.on_limits_changed();
            }
            server.node.control = control;
            server.node.component = component;
            server.node.update_own_address();
            duties.engines.check(&server.node, out);
            self.send_readiness(out);
            members::admit_enrolled_nodes(&mut self.server);
        } else {
            self.send_readiness(out);
        }
        self.duties.engines.on_applied(report.missing_engine.map(|engine| *engine), out);
        self.handlers.reads.on_applied(&self.server.node, report.index, &mut self.server.replies, out);
    }

    /// Tells the leader which of the staged engines this node can run.
    fn send_readiness(&mut self, out: &mut Vec<Action>) {
        let reports = self.duties.engines.due_reports(&self.server.node);
        self.router(out).submit(reports);
    }

    /// Counts the entries that the log and the durable tables hold at the start. `sizes` has the
    /// last index and the bytes of consecutive parts of them.
    pub fn on_log_opened(&mut self, sizes: &[(Index, u64)]) {
        self.duties.log.on_opened(sizes);
    }

    /// Announces this node's listener to the peers if that is due. The owner calls it at every tick.
    pub fn announce_listener(
        &mut self,
        address: Option<Advertised>,
        ports: FurtherPorts,
        has_lookups: bool,
        out: &mut Vec<Action>,
    ) {
        let (node, duties) = (&self.server.node, &mut self.duties);
        let takes_clients = node.lifecycle.service(node.now) == Service::Open
            && !duties.state_check.is_isolated()
            && !duties.health.own().is_withdrawn;
        if !node.lifecycle.has_ended() {
            duties.listeners.announce(node, address.filter(|_| takes_clients), ports, has_lookups, out);
        }
    }

    /// The Raft state of this node.
    pub fn raft(&self) -> &Raft {
        &self.server.node.raft
    }

    /// The way on which this leader sends entries to the standbys, if it is not the direct one.
    pub fn relay_route(&self) -> Option<RelayRoute> {
        self.duties.standbys.relay_route(&self.server.node)
    }

    /// Whether this node would confirm a read with its read lease at this time.
    pub fn has_read_lease(&self, now: Now) -> bool {
        self.server.node.read_lease.is_valid(self.raft(), now.mono_us)
    }

    /// The factor by which a command may take longer, because the limits allow very long entries.
    pub fn slowdown(&self) -> u32 {
        duties::limits::slowdown(self.server.node.control.allowance.limits())
    }

    /// The control state as of the last applied entry.
    pub fn control(&self) -> &Control {
        &self.server.node.control
    }

    /// The Redis users, unless this node has never learnt them: it has applied nothing, or not even the
    /// entry by which it has joined.
    pub fn redis_users(&self) -> Option<&Arc<RedisUsers>> {
        let NodeState { control, raft, .. } = &self.server.node;
        (raft.applied() > Index(0) && control.directory.get(raft.id()).is_some()).then_some(&control.redis_users)
    }

    /// The component of the active engine, if this node has it.
    pub fn component(&self) -> Option<&Arc<Component>> {
        self.server.node.component.as_ref()
    }

    /// The index up to which this node is loading its engine or its own log. A node that has
    /// withdrawn applies nothing, and forwards its requests.
    pub fn loads_until(&self) -> Option<u64> {
        self.server.node.loads_until().filter(|_| !self.duties.health.own().is_withdrawn)
    }

    /// The number of writes that wait at this leader before they are proposed.
    pub fn queued_writes(&self) -> usize {
        self.handlers.writes.len()
    }

    /// Where the node keeps track of the replies with returns that it delivers.
    pub fn receipts(&self) -> Arc<Receipts> {
        self.duties.deliveries.receipts().clone()
    }

    /// The reads that the query worker is running.
    pub fn running_reads(&self) -> RunningReads {
        self.handlers.reads.running()
    }

    /// Real time according to the wall clocks of a majority, in microseconds since 1970.
    pub fn real_us(&self) -> Option<u64> {
        self.server.node.clock.real_us(self.server.node.now)
    }

    /// The response to native clients and the leader, if this node has withdrawn and knows one.
    pub fn redirection(&self) -> Option<(Response, NodeAddress)> {
        let leader = self.duties.health.own().is_withdrawn.then(|| self.server.node.leader_hint())??;
        Some((Response::NotDone(self.duties.health.withdrawal()), leader))
    }

    /// The status of this node. The reasons why an engine has failed can contain keys and values.
    pub fn node_status(&self, with_reasons: bool) -> NodeStatus {
        self.handlers.local.facts.with(&self.server.node, &self.duties).node_status(with_reasons)
    }

    /// A summary of this node for the listeners of other protocols.
    pub fn node_summary(&self) -> NodeSummary {
        self.handlers.local.facts.with(&self.server.node, &self.duties).node_summary()
    }

    /// The state of this node, for the listeners that show it.
    pub fn node_report(&self) -> NodeReport {
        let status = self.handlers.local.facts.with(&self.server.node, &self.duties);
        status.node_report(self.handlers.counts(&self.server), self.handlers.writes.bytes())
    }

    /// The faults of this node and of the other members.
    pub fn member_faults(&self) -> Vec<MemberFault> {
        self.duties.health.member_faults(&self.server.node)
    }

    /// Whether a peer has proven that this node is an old copy, and it has not caught up yet.
    pub fn is_proven_copy(&self) -> bool {
        self.duties.lineage.is_proven_copy()
    }

    /// The peers that have withdrawn.
    pub fn withdrawn_peers(&self) -> Vec<NodeId> {
        self.server.node.connected_peers.iter().copied().filter(|it| self.duties.health.has_withdrawn(*it)).collect()
    }

    /// The size of the leader's tables in bytes, while this node has withdrawn and its own are stale.
    pub fn leader_tables_bytes(&self) -> Option<u64> {
        self.duties.health.leader_tables_bytes(&self.server.node)
    }

    /// The messages that tell the peers that this node halts because its disk is full or has failed.
    pub fn report_halt(&self, cause: FaultCause) -> Vec<Action> {
        self.duties.health.report_halt(&self.server.node, cause)
    }

    /// What this leader tells `receiver` about the cluster when it offers a snapshot.
    pub fn cluster_state(&self, receiver: NodeId) -> ClusterState {
        cluster_state(&self.server.node, receiver, self.duties.state_check.is_in_doubt())
    }
}

/// Passes a Raft message to Raft, unless it shows that this node has lost a part of its log.
/// The node then records the loss and restarts.
fn on_envelope(node: &mut NodeState, envelope: Envelope, out: &mut Vec<Action>) {
    // Messages of removed nodes are ignored. Messages of unknown nodes are not: the sender may
    // be the leader, added by entries that this node has not received yet.
    if node.control.directory.is_removed(envelope.from) {
        return;
    }
    if node.raft.detects_log_loss(&envelope) {
        node.lifecycle.end();
        let reason = format!(
            "the log ends at {}, but this node has acknowledged later entries to the leader, {}: the data \
             directory is an older copy, or was emptied. The node restarts; its acknowledgements do not count \
             until peers restore the lost data",
            node.raft.last(),
            envelope.from
        );
        return out.push(Action::Log(AppendJob::RecordLoss { reason, at_ms: node.now.wall_ms }));
    }
    elections::notice_resignation(&mut node.raft, &envelope);
    node.read_lease.step(&mut node.raft, envelope, node.now.mono_us);
}
