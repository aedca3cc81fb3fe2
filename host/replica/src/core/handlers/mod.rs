//! The handlers of requests, one for each class. Each owns the requests that wait for it.
//!
//! A handler takes what it needs of the others as arguments. Only this file, and handlers that
//! propose entries, get the `Server`. A handler never calls the router: if requests have to be
//! routed again, it returns them.
//!
//! | module | requests |
//! | --- | --- |
//! | `admin` | those that manage the cluster |
//! | `members`, `upgrades`, `time_step` | changes of the members, the engine and the log's time |
//! | `region_switch` | the steps of a planned switch to the standbys |
//! | `updates` | those that become one log entry, such as opening a session |
//! | `local` | those that any node answers, such as `status` |
//! | `forwarding` | those that were sent to the leader, and their retries when it is lost |
//! | `waiting` | those of clients whose commands wait for data |
//! | `writes` | writes at the leader, from their admission to the log |
//! | `reads` | commands that only read |
//! | `positions` | those for changes from an index that may be beyond the log |
//! | `commit_index` | those for the index at which a subscription begins |
//! | `admission` | checks commands, and answers those that do not pass |
//! | `callers` | names the caller of a command, and decides whether its entry needs it |

pub(crate) mod admin;
mod admission;
mod callers;
mod commit_index;
pub(crate) mod forwarding;
mod local;
pub(crate) mod members;
mod positions;
pub(crate) mod reads;
mod region_switch;
pub(crate) mod time_step;
pub(crate) mod updates;
mod upgrades;
pub(crate) mod waiting;
pub(crate) mod writes;

use crate::action::Action;
use crate::core::planned::RequestedTransfer;
use crate::core::server::Server;
use crate::core::status::StatusFacts;
use crate::pending::waiters::Waiters;
use crate::pending::write::WriteCommands;
use crate::pending::{PendingRequest, RequestContext};
use admission::{admit_transaction, refuse};
use forwarding::Forwarder;
use local::LocalRequests;
use outboard_raft::{Index, NodeId};
use outboard_state::admission::{Access, admit};
use outboard_state::command_costs::title;
use outboard_state::state_machine::StateMachine;
use outboard_wire::client::{CommandRequest, RequestBody, RequestId, Response, TransactionRequest};
use outboard_wire::metrics::PendingCounts;
use reads::Reads;
use writes::{FORWARDER_PATIENCE_US, LEADER_PATIENCE_US, Writes};

/// The handlers that have state of their own, and the steps that concern several handlers.
pub(crate) struct Handlers {
    pub(crate) writes: Writes,
    pub(crate) reads: Reads,
    /// On the leader: clients that wait for their turn.
    pub(crate) waiters: Waiters,
    pub(crate) forwarder: Forwarder,
    pub(crate) local: LocalRequests,
    pub(crate) transfer: RequestedTransfer,
}

impl Handlers {
    pub(crate) fn new(server: &mut Server, machine: &StateMachine, epoch: u64, facts: StatusFacts) -> Handlers {
        let mut waiters = Waiters::default();
        waiters.forget_wakes(machine.applied_state().position.index.0, server.node.now.mono_us, &mut server.replies);
        let (writes, forwarder, local) = (Writes::new(machine), Forwarder::new(epoch), LocalRequests::new(facts));
        Handlers { writes, reads: Reads::default(), waiters, forwarder, local, transfer: RequestedTransfer::default() }
    }

    /// The number of pending requests, by what they wait for, without those of waiting clients.
    pub(crate) fn counts(&self, server: &Server) -> PendingCounts {
        let (commit, leader) = (server.proposals.len(), server.parked.len());
        let forwarded = self.forwarder.len();
        PendingCounts { commit, write_queue: self.writes.len(), reads: self.reads.len(), forwarded, leader }
    }

    /// The number of all pending requests.
    pub(crate) fn len(&self, server: &Server) -> usize {
        let PendingCounts { commit, write_queue, reads, forwarded, leader } = self.counts(server);
        commit + write_queue + reads + forwarded + leader + self.forwarder.forwarded.waits.len() + self.waiters.held
    }

    /// On the leader: checks a command, and then proposes a write or starts a read.
    pub(crate) fn process_command(&mut self, server: &mut Server, request: CommandRequest, context: RequestContext) {
        let Some(component) = &server.node.component else {
            return server.queue_until_leader(RequestBody::Command(request), context);
        };
        match admit(component, &*server.node.control, request.command().words, request.id) {
            Err(refusal) => refuse(&server.node, refusal, || title(request.command()), context, &mut server.replies),
            Ok(Access::Write) if request.id == Some(RequestId::READ_ONLY) => {
                server.replies.push(context.reply, Response::SessionExpired)
            }
            Ok(Access::Write) => {
                let mut write = WriteCommands::from(request);
                self.writes.name_caller(&server.node, &mut write, &context);
                self.writes.start(server, &mut self.waiters, write, context);
            }
            Ok(Access::Read) => self.reads.collect(&mut server.node, request, context),
        }
    }

    /// On the leader: checks a transaction, and proposes it as one write.
    pub(crate) fn process_transaction(
        &mut self,
        server: &mut Server,
        request: TransactionRequest,
        context: RequestContext,
    ) {
        if server.node.component.is_none() {
            return server.queue_until_leader(RequestBody::Transaction(request), context);
        }
        let mut write = WriteCommands::from(request);
        self.writes.name_caller(&server.node, &mut write, &context);
        match admit_transaction(&server.node, &write) {
            Ok(()) => self.writes.start(server, &mut self.waiters, write, context),
            Err(refusal) => refuse(&server.node, refusal, || "EXEC".to_owned(), context, &mut server.replies),
        }
    }

    /// Continues with the first attempts that have let waiting clients go first. Returns the
    /// requests that need another leader.
    #[must_use]
    pub(crate) fn release_waiters(&mut self, server: &mut Server) -> Vec<PendingRequest> {
        let (mut again, is_leader) = (Vec::new(), server.node.is_leader());
        let can_propose = is_leader && server.node.knows_log_time();
        for (command, context) in
            self.waiters.take_newcomers(if is_leader { server.node.now.mono_us } else { u64::MAX })
        {
            if can_propose {
                self.process_command(server, command, context);
            } else {
                again.push(PendingRequest { body: RequestBody::Command(command), context });
            }
        }
        if !is_leader && !self.waiters.is_empty() {
            waiting::hand_back(&mut self.waiters, &mut again, &mut server.replies);
        }
        again
    }

    /// The leader has confirmed a read that takes long, and leaves it to this node to run it.
    pub(crate) fn on_read_locally(
        &mut self,
        Server { node, replies, .. }: &mut Server,
        ticket: u64,
        (index, time_ms): (Index, u64),
        out: &mut Vec<Action>,
    ) {
        if let Some((command, context)) = self.forwarder.take_read(ticket, replies) {
            self.reads.run_at(node, index, vec![reads::query(node, command, context, Some(time_ms))], replies, out);
        }
    }

    /// The leader works on a long write of the client with this number.
    pub(crate) fn on_still_working(&mut self, server: &mut Server, client: u64) {
        self.extend(server, FORWARDER_PATIENCE_US, |context| context.reply.client().number() == client);
    }

    /// Lets the requests that were passed on, or wait to be, wait at least `patience_us` from now
    /// if `applies` says so.
    fn extend(&mut self, server: &mut Server, patience_us: u64, applies: impl Fn(&RequestContext) -> bool) {
        let all = self.forwarder.forwarded.contexts().chain(server.parked.contexts());
        all.filter(|it| applies(it)).for_each(|it| it.extend(server.node.now.mono_us + patience_us));
    }

    /// The connection to this peer was lost. The router then retries what may be sent again.
    pub(crate) fn on_peer_lost(&mut self, Server { node, replies, .. }: &mut Server, peer: NodeId) {
        self.forwarder.forwarded.on_peer_lost(peer, replies);
        self.waiters.on_peer_lost(peer, node.now.mono_us, replies);
    }

    /// Extends the deadlines of clients that wait for a long write, and answers all requests whose
    /// deadline has passed. `is_pulse` is set once a second.
    pub(crate) fn on_tick(&mut self, server: &mut Server, is_pulse: bool, out: &mut Vec<Action>) {
        if let Some(awaits_long_write) = self.writes.on_tick(&server.node, is_pulse, &mut server.replies, out) {
            self.extend(server, LEADER_PATIENCE_US, awaits_long_write);
        }
        let (now_us, replies) = (server.node.now.mono_us, &mut server.replies);
        server.proposals.expire(now_us, replies);
        self.reads.expire(now_us, replies);
        self.forwarder.forwarded.expire(now_us, replies);
        self.waiters.expire(now_us, replies);
        server.parked.expire(now_us, server.node.raft.leader().is_some(), replies);
        server.parked.pipelines.reclaim(&server.node.control.full_disks, server.node.now.wall_ms);
        self.transfer.end_due(now_us, "the leadership transfer timed out", replies);
    }

    /// The node is stopping. Tells the clients whose requests were never proposed that nothing was
    /// changed.
    pub(crate) fn end(&mut self, Server { parked, replies, .. }: &mut Server, why: &str) {
        self.transfer.end_due(u64::MAX, why, replies);
        self.reads.end(why, replies);
        self.forwarder.forwarded.end(why, replies);
        parked.end(why, replies);
        self.waiters.drain().chain(self.writes.drain()).for_each(|request| request.context.end(why, replies));
    }
}
