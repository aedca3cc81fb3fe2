//! The event loop of a node. It connects the network and the worker threads to the [`Core`], which
//! makes all decisions.
//!
//! Each turn of the loop has three steps:
//!
//! 1. Take all waiting input: peer messages, client requests, results of the worker threads and
//!    clock ticks.
//! 2. Pass every input to the core as an [`Event`], then call [`Core::flush`] once for all of them.
//! 3. Carry out each [`Action`] that the core returned: send a message, deliver replies, hand a job
//!    to a worker thread, or end the loop.
//!
//! Requests that arrive together are thus replicated and written to the log together. The loop
//! itself never waits for a disk. Long work runs in separate async tasks: snapshot and component
//! transfers, enrolment, and connecting to peers.
//!
//! # The path of a write
//!
//! 1. `on_request` decodes the client's request, checks its permission and passes it to the core,
//!    together with a `ReplyHandle`, the handle through which the client gets its response.
//! 2. The core of a follower forwards the request to the leader (`replica/src/core/handlers/forwarding.rs`).
//!    The core of the leader appends it to its Raft log as an entry
//!    (`replica/src/core/handlers/writes.rs`) and remembers the reply under the entry's position.
//! 3. The next `flush` returns `Action::Send`, which replicates the entry, and `Action::Log`, which
//!    hands it to the thread that writes the log. That thread reports `Event::Persisted` after the
//!    sync.
//! 4. Once a quorum has the entry, it is committed. `flush` returns `Action::Tables` with the entry
//!    and its reply.
//! 5. The apply thread runs the command in the engine, sends the response, and reports
//!    `Event::Applied`.
//!
//! # The path of a linearizable read
//!
//! 1. The request reaches the leader as above. Nothing is written to the log: the leader confirms
//!    with a quorum that it still leads, and takes its commit index as the read index.
//! 2. Once the tables have applied the entries up to the read index, the core returns
//!    `Action::Query`.
//! 3. The loop runs the command itself if its records are in memory (`workers/query/inline.rs`).
//!    Otherwise, the client's query thread runs it. That thread also sends the response.

use crate::assembly::Jobs;
use crate::audit;
use crate::backup::saving::save_tables;
use crate::clock::Clock;
use crate::data_dir::damaged_tables::DamagedTables;
use crate::data_dir::fence;
use crate::disk_watch::DiskWatch;
use crate::enrolment;
use crate::gateway::GatewayReceiver;
use crate::loop_sender::LoopMessage;
use crate::opening;
use crate::peers::connections;
use crate::protocols;
use crate::reply_sender::client_handle;
use crate::task_context::TaskContext;
use crate::transfer::{self, component, snapshot};
use crate::transport;
use crate::workers::apply::ApplyInput;
use bytes::Bytes;
use outboard_net::{ClientInfo, Counters, NetEvent, Responder, RevocationList};
use outboard_raft::{NodeId, SnapshotMeta};
use outboard_replica::action::{Action, OwnerAction, StopReason};
use outboard_replica::core::Core;
use outboard_replica::event::{Event, ListenerRequest};
use outboard_replica::jobs::join_groups;
use outboard_replica::pacing::Pacer;
use outboard_replica::permission;
use outboard_replica::relay::RelaySender;
use outboard_replica::reply::GatewayReply;
use outboard_replica::settings::TICK;
use outboard_state::control::Control;
use outboard_state::{Halt, HaltKind};
use outboard_wire::audit::{Actor, Outcome};
use outboard_wire::client::{LocalRequest, Owner, Request, RequestBody, Response, UpdateRequest};
use outboard_wire::gateway::{ReplyTo, Submission};
use outboard_wire::health::FaultCause;
use outboard_wire::lineage::Sightings;
use outboard_wire::peer::PeerMessage;
use outboard_wire::redis_users::AclRequest;
use outboard_wire::standby::HistoryOrder;
use outboard_wire::status::Divergence;
use outboard_wire::waiting::WaitRequest;
use std::path::Path;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{Interval, MissedTickBehavior, Sleep};

/// Maximum number of network events, and of worker messages, that one turn of the loop takes.
const MESSAGES_PER_TURN_MAX: usize = 1_024;
/// Maximum time for which the loop runs before it yields to the other tasks on its thread, in
/// microseconds.
const YIELD_EVERY_US: u64 = 500;
/// Time that the network gets to send the last report of a node that halts.
const LAST_REPORT_TIME: Duration = Duration::from_millis(50);

/// Why the loop ended.
pub(crate) enum LoopExit {
    /// The operator stopped the node. Leadership was handed over, if possible.
    Stopped,
    /// This node was removed from the cluster, for the given reason.
    Removed(String),
    /// The owner killed the node. It ends without any cleanup, as after `kill -9`.
    Killed,
    /// This node's state differs from that of a majority. The node discards its tables and
    /// restarts.
    Diverged(Divergence),
    /// This node's tables are damaged, as this text says. The node sets them aside and restarts.
    Damaged(String),
    /// The log lacks entries that this node has acknowledged, and has recorded that. The node restarts.
    LostEntries,
    /// The node restarts with another history. An admin has ordered that, or it has found its data outdated.
    Ordered(HistoryOrder, Option<Arc<Actor>>),
    /// The node cannot continue safely.
    Halted(Halt),
}

/// The state of the event loop.
pub(crate) struct EventLoop<'a> {
    pub(crate) core: Core,
    pub(crate) id: NodeId,
    pub(crate) clock: Clock,
    /// The context for async tasks that the loop starts.
    pub(crate) context: TaskContext,
    pub(crate) pacer: Pacer,
    pub(crate) relay: RelaySender,
    pub(crate) jobs: Jobs,
    /// Input from the network.
    pub(crate) net_events: mpsc::Receiver<NetEvent>,
    /// Input from the worker threads, the async tasks and the owner.
    pub(crate) messages: &'a mut mpsc::UnboundedReceiver<LoopMessage>,
    /// Publishes the latest control state to the async tasks.
    pub(crate) control: watch::Sender<Arc<Control>>,
    /// Hands the latest sightings to the task that stores them.
    pub(crate) sightings: watch::Sender<Sightings>,
    /// Input from the listeners of other protocols.
    pub(crate) gateway: &'a mut GatewayReceiver,
    /// The access rules that the network layer enforces now.
    pub(crate) access: RevocationList,
    pub(crate) damaged_tables: DamagedTables,
    pub(crate) disk_watch: DiskWatch,
}

/// The input of one turn.
#[derive(Default)]
struct TurnInput {
    net: Vec<NetEvent>,
    messages: Vec<LoopMessage>,
    gateway_requests: Vec<Submission>,
}

impl EventLoop<'_> {
    /// Runs until the node stops, is killed, or halts.
    pub(crate) async fn run(mut self) -> LoopExit {
        let mut ticker = tokio::time::interval(TICK);
        // After the process was suspended, ticking resumes at the normal rate: a burst of ticks
        // would only trigger an election.
        ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut delay = pin!(tokio::time::sleep(Duration::ZERO));
        let mut input = TurnInput::default();
        let mut actions = Vec::new();
        self.gateway.set_changes(self.jobs.changes.clone());
        self.publish_engine();
        let mut yielded_us = self.clock.now().mono_us;
        loop {
            // The network tasks run on this thread, too. While input is always available, `take`
            // never waits, so without this yield neither heartbeats nor their answers would be
            // sent.
            let now_us = self.clock.now().mono_us;
            if now_us - yielded_us >= YIELD_EVERY_US {
                tokio::task::yield_now().await;
                yielded_us = now_us;
            }
            self.take(&mut ticker, delay.as_mut(), &mut input, &mut actions).await;
            self.update_access(&input.messages);
            for event in input.net.drain(..) {
                self.on_net(event, &mut actions);
            }
            self.on_gateway_requests(&mut input.gateway_requests, &mut actions);
            for message in input.messages.drain(..) {
                match message {
                    LoopMessage::Event(event) => self.on_message(event, &mut actions),
                    LoopMessage::Install(meta) => self.install(meta),
                    LoopMessage::Halt(halt) | LoopMessage::Panicked(halt) => {
                        self.report_halt(halt.kind).await;
                        return self.end_at_once(LoopExit::Halted(halt));
                    }
                    LoopMessage::Removed(reason) => return self.end_at_once(LoopExit::Removed(reason)),
                    LoopMessage::LostEntries(reason) => {
                        tracing::error!("{reason}");
                        return self.end_at_once(LoopExit::LostEntries);
                    }
                    LoopMessage::Kill => return LoopExit::Killed,
                }
            }
            self.core.flush(self.clock.now(), &mut actions);
            self.gateway.set_loads_until(self.core.loads_until());
            self.pacer.configure(self.id, self.core.raft().term(), self.core.raft().membership());
            let mut reads = Vec::new();
            let ending = actions.drain(..).find_map(|action| {
                let Action::Query(queries) = action else { return self.execute(action) };
                join_groups(&mut reads, queries);
                None
            });
            let due_us = if ending.is_some() { u64::MAX } else { self.clock.mono_us() };
            let peers = &*self.jobs.replies.transport;
            self.pacer.send_due(due_us, |envelope| transport::send_with(peers, &mut self.relay, envelope));
            // Reads come last, so that the other threads have their jobs.
            if !reads.is_empty() {
                self.jobs.run_reads(reads, || self.clock.mono_us());
            }
            if let Some(ending) = ending {
                return ending;
            }
        }
    }

    /// Tells the peers if the disk is why this node halts, so that `status` can name the cause.
    async fn report_halt(&mut self, kind: HaltKind) {
        if matches!(kind, HaltKind::Disk | HaltKind::Full) {
            let cause = if kind == HaltKind::Full { FaultCause::DiskFull } else { FaultCause::DiskFailing };
            for message in self.core.report_halt(cause) {
                self.execute(message);
            }
            tokio::time::sleep(LAST_REPORT_TIME).await;
        }
    }

    /// Ends in the middle of a turn. Only the answers that are already known still leave.
    fn end_at_once(&mut self, exit: LoopExit) -> LoopExit {
        self.jobs.replies.send_answers(self.core.take_replies());
        exit
    }

    /// Waits for the first input, then takes everything else that is already waiting.
    async fn take(
        &mut self,
        ticker: &mut Interval,
        mut delay: Pin<&mut Sleep>,
        input: &mut TurnInput,
        actions: &mut Vec<Action>,
    ) {
        // The timer is set only after it has fired, because that costs a system call. Later
        // messages are never due earlier.
        let due_us = self.pacer.due_us();
        if let Some(due_us) = due_us.filter(|_| delay.is_elapsed()) {
            delay.as_mut().reset(self.clock.instant(due_us).into());
        }
        tokio::select! {
            biased;
            _ = ticker.tick() => self.on_tick(actions),
            _ = self.messages.recv_many(&mut input.messages, MESSAGES_PER_TURN_MAX) => {}
            _ = self.net_events.recv_many(&mut input.net, MESSAGES_PER_TURN_MAX) => {}
            true = self.gateway.wait() => {}
            () = delay, if due_us.is_some() => {}
        }
        while input.net.len() < MESSAGES_PER_TURN_MAX
            && let Ok(event) = self.net_events.try_recv()
        {
            input.net.push(event);
        }
        self.gateway.take(&mut input.gateway_requests);
        // Take worker messages after requests. A wake or a permission change that was applied
        // before a request arrived is then part of the same turn, and `update_access` applies the
        // change before the request is checked.
        while input.messages.len() < MESSAGES_PER_TURN_MAX
            && let Ok(message) = self.messages.try_recv()
        {
            input.messages.push(message);
        }
    }

    /// Passes a clock tick to the core, and publishes the time and a summary of this node.
    fn on_tick(&mut self, actions: &mut Vec<Action>) {
        let counters = self.context.net.counters();
        let refused = rejected_count(&counters);
        let now = self.clock.now();
        if let Some(wait) = self.disk_watch.on_tick() {
            self.core.on_event(Event::DiskWait(wait), now, actions);
        }
        self.core.on_event(Event::HasClients(self.gateway.has_clients()), now, actions);
        self.core.on_event(Event::Tick { refused }, now, actions);
        self.relay.configure(self.core.relay_route());
        let (address, ports, has_lookups) = self.gateway.listener();
        self.core.announce_listener(address, ports, has_lookups, actions);
        self.context.raft.has_leader.store(self.core.raft().leader().is_some(), Ordering::Relaxed);
        self.context.raft.follows.store(self.core.raft().leader().is_some_and(|it| it != self.id), Ordering::Relaxed);
        self.context.raft.redirects.store(self.core.redirection().is_some(), Ordering::Relaxed);
        self.context.raft.withdrawn.send_replace(self.core.withdrawn_peers());
        self.gateway.set_leader_bytes(self.core.leader_tables_bytes());
        self.context.raft.log_base.store(self.core.raft().base().index.0, Ordering::Relaxed);
        self.context.real_time.set(self.core.real_us(), now.mono_us);
        self.gateway.set_summary(self.core.node_summary());
        self.gateway.set_report(self.core.node_report(), counters);
    }

    /// Passes the requests of listeners on this node to the core.
    fn on_gateway_requests(&mut self, requests: &mut Vec<Submission>, actions: &mut Vec<Action>) {
        if requests.is_empty() {
            return;
        }
        let slowdown = self.core.slowdown();
        if slowdown > 1 {
            // A command may have a very long value, or wait behind one.
            for request in requests.iter_mut() {
                if matches!(request.body, RequestBody::Command(_) | RequestBody::Transaction(_)) {
                    request.timeout_ms = request.timeout_ms.saturating_mul(slowdown);
                }
            }
        }
        let requests = requests.drain(..).map(|Submission { body, timeout_ms, client, reply, actor }| {
            ListenerRequest { request: Request { timeout_ms, body }, actor, reply: GatewayReply::new(client, reply) }
        });
        self.core.on_listener_requests(requests, self.clock.now(), actions);
    }

    /// Processes one network event: messages of a peer, requests of a client, or a new connection
    /// or stream.
    fn on_net(&mut self, event: NetEvent, actions: &mut Vec<Action>) {
        let now = self.clock.now();
        match event {
            NetEvent::Peer { from, frames } => {
                for frame in frames {
                    match PeerMessage::decode_shared(&frame, from, self.id) {
                        Ok(message) => {
                            if let PeerMessage::Raft(envelope) = &message {
                                self.pacer.on_received(envelope);
                            }
                            self.core.on_event(Event::Peer { from, message }, now, actions);
                        }
                        Err(error) => {
                            let from = self.context.name_of(from);
                            tracing::warn!(%from, %error, "dropped a peer message that cannot be decoded");
                        }
                    }
                }
            }
            NetEvent::Client { from, requests, permits: _places } => {
                for (encoded, responder) in requests {
                    self.on_request(&from, encoded, responder, actions);
                }
            }
            NetEvent::PeerUp(peer) => self.core.on_event(Event::PeerUp(peer), now, actions),
            NetEvent::PeerDown(peer) => self.core.on_event(Event::PeerDown(peer), now, actions),
            NetEvent::Bulk(stream) => drop(tokio::spawn(transfer::serve(self.context.clone(), stream))),
        }
    }

    /// Decodes a client's request, checks its permission, and passes it to the core with a reply
    /// handle.
    fn on_request(&mut self, from: &ClientInfo, frame: Bytes, mut responder: Responder, actions: &mut Vec<Action>) {
        let (principal, actor) = (&from.principal, || audit::actor_of(&from.principal).at(from.address));
        let answer = |responder, response| self.jobs.replies.send(client_handle(responder), response);
        match protocols::decode_request(frame, &mut responder) {
            Ok((mut request, encoded)) => {
                let component = self.core.component().map(Arc::as_ref);
                let may_open_sessions = || {
                    let open = RequestBody::Update(UpdateRequest::SessionOpen);
                    permission::denial_reason(&self.control.borrow(), component, principal, &open).is_none()
                };
                // Only a request of protocol 1 has no encoding to pass on.
                if encoded.is_none()
                    && let Some(response) = protocols::pretend_session(&mut request.body, may_open_sessions)
                {
                    return answer(responder, response);
                }
                let denial = permission::denial_reason(&self.control.borrow(), component, principal, &request.body);
                // A node that has withdrawn does not know the current roles.
                let depends_on_roles = denial.is_some()
                    || matches!(
                        request.body,
                        RequestBody::Local(LocalRequest::Renew { .. } | LocalRequest::CheckPermission { .. })
                    );
                if depends_on_roles && let Some((response, leader)) = self.core.redirection() {
                    return self.jobs.replies.redirect(client_handle(responder), response, leader);
                }
                if let Some(why) = denial {
                    if !enrolment::is_unknown_client(&self.context, principal) {
                        let action = outboard_replica::audit::of_request(&request.body, &self.control.borrow());
                        action.into_iter().for_each(|it| self.context.notes.add(it.by(actor(), Outcome::Denied)));
                        return answer(responder, Response::Forbidden(why));
                    }
                    let (context, replies) = (self.context.clone(), self.jobs.replies.clone());
                    let principal = principal.clone();
                    return drop(tokio::spawn(async move {
                        let response = enrolment::answer_unknown_client(&context, &principal, why).await;
                        replies.send(client_handle(responder), response);
                    }));
                }
                if let RequestBody::Local(LocalRequest::Renew { request }) = request.body {
                    let context = self.context.clone();
                    let principal = principal.clone();
                    return drop(tokio::spawn(enrolment::renew_client(context, principal, request, responder)));
                }
                if matches!(request.body, RequestBody::Local(LocalRequest::EngineOpens)) {
                    let (context, replies) = (self.context.clone(), self.jobs.replies.clone());
                    let check = async move { replies.send(client_handle(responder), opening::check(&context).await) };
                    return drop(tokio::spawn(check));
                }
                if let RequestBody::Local(LocalRequest::RedisAcl(command)) = request.body {
                    let replies = self.jobs.replies.clone();
                    let reply = ReplyTo::callback(Box::new(move |it| replies.send(client_handle(responder), it)));
                    return self.gateway.pass_acl_request(AclRequest { command, actor: actor(), reply });
                }
                if let RequestBody::Local(LocalRequest::CheckPermission { request }) = &request.body {
                    let response = match Request::decode(request) {
                        Ok(asked) => {
                            permission::denial_reason(&self.control.borrow(), component, principal, &asked.body)
                                .map_or(Response::Done, Response::Forbidden)
                        }
                        Err(error) => Response::Invalid(error.to_string()),
                    };
                    return answer(responder, response);
                }
                if matches!(request.body, RequestBody::Wait(WaitRequest::Turn { .. })) {
                    responder.expect_no_reply_soon();
                }
                let owner = Owner::from(principal.clone());
                let actor = request.body.needs_actor().then(|| Arc::new(actor()));
                let event = Event::Request { request, encoded, owner, actor, reply: client_handle(responder) };
                self.core.on_event(event, self.clock.now(), actions);
            }
            Err(why) => answer(responder, Response::Invalid(why)),
        }
    }

    /// Applies the latest change of permissions before the requests of the same turn are checked.
    fn update_access(&mut self, messages: &[LoopMessage]) {
        let newest = messages.iter().rev().find_map(|message| {
            let LoopMessage::Event(Event::Applied(report) | Event::SnapshotInstalled { report, .. }) = message else {
                return None;
            };
            report.control.as_ref()
        });
        if let Some((control, _)) = newest {
            self.control.send_replace(control.clone());
            self.set_access(control);
        }
    }

    /// Passes an event of a worker thread to the core.
    fn on_message(&mut self, event: Event, actions: &mut Vec<Action>) {
        let newest = if let Event::Applied(report) | Event::SnapshotInstalled { report, .. } = &event {
            report.control.is_some()
        } else {
            false
        };
        self.core.on_event(event, self.clock.now(), actions);
        if newest {
            self.publish_engine();
        }
    }

    /// Passes removed nodes and revoked clients to the network layer, which closes their
    /// connections at once.
    fn set_access(&mut self, control: &Control) {
        let access = connections::revocations(control);
        if access != self.access {
            self.access = access.clone();
            self.context.net.set_access(access);
        }
    }

    /// Publishes the active engine's manifest, the limits and the users to the listeners on this node.
    fn publish_engine(&self) {
        self.core.redis_users().into_iter().for_each(|users| self.gateway.set_users(users));
        self.gateway.set_summary(self.core.node_summary());
        self.gateway.set_engine(self.core.component(), self.core.control().allowance.limits());
    }

    /// Replaces the tables with a staged snapshot. All earlier batches of the log are durable now.
    fn install(&self, meta: SnapshotMeta) {
        let staged = self.context.incoming.staged.take().expect("the core only installs staged snapshots");
        // An error means that the node is stopping.
        self.jobs.apply.send(ApplyInput::Install { meta, staged }).ok();
    }

    /// Tells the core if the process of this peer has ended.
    fn probe(&self, peer: NodeId) {
        let has_stopped = self.context.net.has_peer_stopped(peer);
        let loop_sender = self.context.loop_sender.clone();
        let name = self.context.name_of(peer);
        tokio::spawn(async move {
            if has_stopped.await {
                tracing::info!(peer = %name, "the leader is silent, and its machine reports that its port is closed");
                loop_sender.event(Event::PeerStopped(peer));
            }
        });
    }

    /// Carries out one action. Returns how the loop ends, if the action ends it.
    fn execute(&mut self, action: Action) -> Option<LoopExit> {
        if let Action::Send(envelope) = action {
            self.pacer.send(envelope, self.clock.mono_us(), |envelope| {
                transport::send_with(&*self.jobs.replies.transport, &mut self.relay, envelope)
            });
            return None;
        }
        match self.jobs.execute(action)? {
            OwnerAction::SendSnapshot(request) => {
                tokio::spawn(snapshot::send(self.context.clone(), request, self.core.cluster_state(request.to)));
            }
            // An error means that the transfer has ended.
            OwnerAction::AnswerOffer(answer) => _ = self.context.incoming.answer.take()?.send(answer),
            OwnerAction::DiscardSnapshot(_) => snapshot::discard(self.context.incoming.clone()),
            OwnerAction::PrepareEngine(engine) => drop(tokio::spawn(component::prepare(self.context.clone(), engine))),
            OwnerAction::ProbePeer(peer) => self.probe(peer),
            OwnerAction::DeleteDamagedTables => {
                let damaged_tables = self.damaged_tables.clone();
                tokio::task::spawn_blocking(move || damaged_tables.delete());
            }
            OwnerAction::SaveSightings(sightings) => _ = self.sightings.send_replace(sightings),
            OwnerAction::SaveTables { bytes, reserve } => {
                let context = self.context.clone();
                tokio::task::spawn_blocking(move || save_tables(&context, bytes, reserve));
            }
            OwnerAction::End(ending) => return Some(LoopExit::of(ending, &self.context.dir)),
        }
        None
    }
}

impl LoopExit {
    fn of(reason: StopReason, dir: &Path) -> LoopExit {
        match reason {
            StopReason::Stopped => LoopExit::Stopped,
            StopReason::Removed(at) => LoopExit::Removed(format!("it is no longer a member, as of log entry {at}")),
            StopReason::Diverged(found) => LoopExit::Diverged(found),
            StopReason::Damaged(what) => LoopExit::Damaged(what),
            StopReason::TooLittleMemory(needed) => LoopExit::Halted(Halt::too_little_memory(needed)),
            StopReason::LastCopyDamaged(what) => LoopExit::Halted(Halt::last_copy_damaged(&what)),
            StopReason::Ordered { order, actor } => LoopExit::Ordered(order, actor),
            StopReason::Fenced(why) => {
                LoopExit::Halted(Halt { kind: HaltKind::Fenced, reason: fence::raise(dir, &why) })
            }
        }
    }
}

/// Total number of connections, handshakes and messages that the network layer rejected.
fn rejected_count(counters: &Counters) -> u64 {
    counters.refused_protocol
        + counters.refused_foreign
        + counters.refused_certificate
        + counters.refused_role
        + counters.refused_busy
        + counters.handshakes_failed
        + counters.malformed
}
