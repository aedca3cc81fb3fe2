//! One simulation: virtual time, a queue of steps ordered by time and then by age, and all
//! participants.
//!
//! Invariants: a step changes nothing before its time; two steps at the same time keep the order in
//! which they were scheduled; a step for an earlier epoch of a node does nothing. Every start and
//! every end of a node's process begins a new epoch.

use crate::checks::{Checked, Checks, FAILED_ASSERTION, Violation};
use crate::clients::{Client, Ticket};
use crate::clocks::RealTime;
use crate::engines::Engines;
use crate::expiry::TimedKey;
use crate::faults::FaultEnd;
use crate::greed::{Greed, GreedStep};
use crate::heal::Heal;
use crate::history::Operation;
use crate::linear;
use crate::maintenance::Maintenance;
use crate::members::OperatorState;
use crate::network::Links;
use crate::node::SimNode;
use crate::old_copies::OldCopies;
use crate::pipelines::{PipelineStep, Pipelines};
use crate::plan::{Fault, MILLI, Plan, Rate};
use crate::queues::{QueueStep, Queues};
use crate::random::Random;
use crate::report::{Failure, Figures, Report};
use crate::sickness::SickDisks;
use crate::trace::Trace;
use bytes::Bytes;
use outboard_raft::{NodeId, Position, SnapshotMeta, Term};
use outboard_wire::client::Response;
use outboard_wire::command::Digest;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A scheduled step.
#[derive(Debug)]
pub(crate) enum Step {
    Tick {
        node: usize,
        epoch: u64,
    },
    /// The event loop of a node takes its pending input and processes it.
    Wake {
        node: usize,
        epoch: u64,
    },
    LogBegin {
        node: usize,
        epoch: u64,
    },
    LogEnd {
        node: usize,
        epoch: u64,
    },
    /// A disk performs its deferred syncs.
    DeferredSyncs {
        node: usize,
        epoch: u64,
    },
    Tables {
        node: usize,
        epoch: u64,
    },
    Queries {
        node: usize,
        epoch: u64,
    },
    Persist {
        node: usize,
        epoch: u64,
    },
    Start {
        node: usize,
    },
    /// A frame arrives.
    Arrive {
        from: usize,
        from_epoch: u64,
        to: usize,
        /// The receiver's epoch to which the connection leads.
        epoch: u64,
        bytes: Bytes,
    },
    /// A node detects a change of its connection to another one.
    LinkCheck {
        node: usize,
        peer: usize,
    },
    SnapshotArrive(Box<SnapshotInTransit>),
    SnapshotEnd {
        node: usize,
        epoch: u64,
        to: NodeId,
        at: Position,
        ok: bool,
    },
    /// The fetch of a component ends, successfully or not.
    Fetch {
        node: usize,
        epoch: u64,
        digest: Digest,
    },
    ClientRequest {
        client: usize,
    },
    RequestArrive {
        ticket: Ticket,
        node: usize,
    },
    /// A response arrives; `None` means that the connection broke.
    ResponseArrive {
        ticket: Ticket,
        response: Option<Box<Response>>,
    },
    RequestTimeout {
        ticket: Ticket,
    },
    Queue(QueueStep),
    Pipeline(PipelineStep),
    Greed(GreedStep),
    /// The operator registers an engine again.
    Stage {
        digest: Digest,
    },
    /// The operator upgrades to the registered engine.
    Upgrade {
        digest: Digest,
    },
    /// The operator returns to the old engine, or cancels a change.
    Rollback,
    /// The operator sends the next request about the membership.
    OperatorTask,
    /// The operator increments the counter.
    Count,
    Fault(Fault),
    FaultEnd(FaultEnd),
    /// Checks that the nodes with healthy disks serve.
    ServiceCheck,
    /// Advances the planned changes, and checks them.
    Maintenance,
    /// Copies the disks of some node.
    TakeCopy,
    /// Writes to an old copy that could lead alone, and notes whom it can reach.
    WatchStray {
        node: usize,
        epoch: u64,
    },
    Heal,
    /// Checks whether the cluster has recovered.
    Probe,
}

/// A snapshot that a leader is sending to a peer.
#[derive(Debug)]
pub(crate) struct SnapshotInTransit {
    pub(crate) from: usize,
    pub(crate) from_epoch: u64,
    pub(crate) to: usize,
    pub(crate) term: Term,
    pub(crate) meta: SnapshotMeta,
    pub(crate) frames: Vec<Bytes>,
}

struct Planned {
    at: u64,
    sequence: u64,
    step: Step,
}

impl PartialEq for Planned {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.sequence) == (other.at, other.sequence)
    }
}

impl Eq for Planned {}

impl PartialOrd for Planned {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Planned {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at, self.sequence).cmp(&(other.at, other.sequence))
    }
}

/// Streams of random numbers, one for each purpose.
pub(crate) struct RandomStreams {
    pub(crate) net: Random,
    pub(crate) disk: Random,
    pub(crate) times: Random,
    pub(crate) clients: Random,
    pub(crate) transfers: Random,
}

/// All participants of a simulation.
pub(crate) struct Simulation<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) engines: &'a Engines,
    pub(crate) now: u64,
    sequence: u64,
    queue: BinaryHeap<Reverse<Planned>>,
    pub(crate) nodes: Vec<SimNode>,
    pub(crate) links: Links,
    pub(crate) clients: Vec<Client>,
    pub(crate) tickets: BTreeMap<Ticket, crate::clients::PendingRequest>,
    pub(crate) operator: OperatorState,
    /// Keys with a time to live that clients have set.
    pub(crate) timed: Vec<TimedKey>,
    pub(crate) queues: Queues,
    pub(crate) pipelines: Pipelines,
    pub(crate) greed: Greed,
    pub(crate) sick_disks: SickDisks,
    pub(crate) maintenance: Maintenance,
    pub(crate) old_copies: OldCopies,
    pub(crate) real_time: RealTime,
    pub(crate) operations: Vec<Operation>,
    /// Number of timestamps that the history has used.
    pub(crate) timestamps: u64,
    pub(crate) streams: RandomStreams,
    pub(crate) fault_streams: BTreeMap<Fault, Random>,
    pub(crate) checks: Checks,
    pub(crate) trace: Trace,
    pub(crate) figures: Figures,
    /// Set when the faults have ended.
    pub(crate) heal: Option<Heal>,
    pub(crate) done: bool,
}

/// Runs a plan until it ends or an invariant is violated. With `record_text`, the report contains
/// the trace as text.
pub fn run(plan: &Plan, engines: &Engines, record_text: bool) -> Report {
    let mut simulation = Simulation::new(plan, engines, record_text);
    let ended = catch_unwind(AssertUnwindSafe(|| simulation.run()));
    let violation = match ended {
        Ok(Ok(())) => None,
        Ok(Err(violation)) => Some(violation),
        Err(panic) => {
            let what = panic.downcast_ref::<String>().cloned();
            let what = what.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            Some(Violation { check: FAILED_ASSERTION, what: what.unwrap_or_else(|| "panic without a message".into()) })
        }
    };
    let Simulation { now, trace, mut figures, checks, .. } = simulation;
    figures.terms = checks.terms() as u64;
    figures.schedules = 1;
    figures.traces = trace.hash();
    figures.simulated_us = now;
    Report {
        trace_hash: trace.hash(),
        failure: violation.map(|violation| Failure { violation, at_us: now }),
        figures,
        lines: trace.into_lines(),
    }
}

impl<'a> Simulation<'a> {
    fn new(plan: &'a Plan, engines: &'a Engines, record_text: bool) -> Simulation<'a> {
        let of = |label| Random::of(plan.seed, label);
        let nodes = (0..plan.nodes as usize).map(|number| SimNode::new(number, plan, engines)).collect();
        let fault_streams = Fault::ALL.into_iter().map(|fault| (fault, of(fault.name()))).collect();
        Simulation {
            plan,
            engines,
            now: 0,
            sequence: 0,
            queue: BinaryHeap::new(),
            nodes,
            links: Links::new(plan.nodes_max() as usize),
            clients: (0..plan.clients).map(Client::new).collect(),
            tickets: BTreeMap::new(),
            operator: OperatorState::default(),
            timed: Vec::new(),
            queues: Queues::new(plan),
            pipelines: Pipelines::new(plan),
            greed: Greed::default(),
            sick_disks: SickDisks::default(),
            maintenance: Maintenance::default(),
            old_copies: OldCopies::default(),
            real_time: RealTime::default(),
            operations: Vec::new(),
            timestamps: 0,
            streams: RandomStreams {
                net: of("net"),
                disk: of("disk"),
                times: of("times"),
                clients: of("clients"),
                transfers: of("transfers"),
            },
            fault_streams,
            checks: Checks::of_initial_members((1..=plan.nodes).map(NodeId)),
            trace: Trace::new(record_text),
            figures: Figures::default(),
            heal: None,
            done: false,
        }
    }

    fn run(&mut self) -> Checked {
        for node in 0..self.nodes.len() {
            let after = self.streams.times.below(50_000);
            self.plan_in(after, Step::Start { node });
        }
        for client in 0..self.clients.len() {
            let after = self.streams.clients.below(2_000_000);
            self.plan_in(after, Step::ClientRequest { client });
        }
        self.start_queue_clients();
        self.start_pipelines();
        if self.plan.is_maintenance {
            self.plan_in(0, Step::Maintenance);
        }
        if self.plan.has_greedy_clients {
            self.plan_in(0, Step::Greed(GreedStep::Connect));
        }
        if self.plan.has_old_copies() {
            self.plan_in(0, Step::TakeCopy);
        }
        for (fault, rate) in &self.plan.rates {
            if let Rate::EveryUs(mean) = rate {
                self.plan_fault(*fault, *mean);
            }
        }
        self.plan_in(self.plan.faults_us, Step::Heal);
        while !self.done {
            let Some(Reverse(planned)) = self.queue.pop() else { break };
            self.now = planned.at;
            self.figures.steps += 1;
            self.step(planned.step)?;
        }
        self.check_history()
    }

    /// Schedules the next occurrence of a fault, using the fault's own random numbers.
    pub(crate) fn plan_fault(&mut self, fault: Fault, mean_us: u64) {
        let after = self.fault_random(fault).between(mean_us / 2, mean_us + mean_us / 2);
        self.plan_in(after, Step::Fault(fault));
    }

    pub(crate) fn fault_random(&mut self, fault: Fault) -> &mut Random {
        self.fault_streams.get_mut(&fault).expect("every fault has a stream")
    }

    pub(crate) fn plan_in(&mut self, after_us: u64, step: Step) {
        self.plan_at(self.now + after_us, step);
    }

    pub(crate) fn plan_at(&mut self, at: u64, step: Step) {
        self.sequence += 1;
        self.queue.push(Reverse(Planned { at, sequence: self.sequence, step }));
    }

    fn step(&mut self, step: Step) -> Checked {
        let Some(step) = self.postpone_if_paused(step) else { return Ok(()) };
        if self.sick_disks.holds_up(&step) || self.maintenance.holds_up(&step) {
            self.plan_in(100 * MILLI, step);
            return Ok(());
        }
        match step {
            Step::Tick { node, epoch } => self.on_tick(node, epoch),
            Step::Wake { node, epoch } => self.on_wake(node, epoch),
            Step::LogBegin { node, epoch } => self.on_log_begin(node, epoch),
            Step::LogEnd { node, epoch } => self.on_log_end(node, epoch),
            Step::DeferredSyncs { node, epoch } => self.on_deferred_syncs(node, epoch),
            Step::Tables { node, epoch } => self.on_tables(node, epoch),
            Step::Queries { node, epoch } => self.on_queries(node, epoch),
            Step::Persist { node, epoch } => self.on_persist(node, epoch),
            Step::Start { node } => self.on_start(node),
            Step::Arrive { from, from_epoch, to, epoch, bytes } => self.on_arrive(from, from_epoch, to, epoch, bytes),
            Step::LinkCheck { node, peer } => self.on_link_check(node, peer),
            Step::SnapshotArrive(snapshot) => self.on_snapshot_arrive(*snapshot),
            Step::SnapshotEnd { node, epoch, to, at, ok } => self.on_snapshot_end(node, epoch, to, at, ok),
            Step::Fetch { node, epoch, digest } => self.on_fetch(node, epoch, digest),
            Step::ClientRequest { client } => self.on_client_request(client),
            Step::RequestArrive { ticket, node } => self.on_request_arrive(ticket, node),
            Step::ResponseArrive { ticket, response } => {
                self.on_response_arrive(ticket, response.map(|response| *response))
            }
            Step::RequestTimeout { ticket } => self.on_request_timeout(ticket),
            Step::Queue(step) => self.on_queue_step(step),
            Step::Pipeline(step) => self.on_pipeline_step(step),
            Step::Greed(step) => self.on_greed_step(step),
            Step::Stage { digest } => self.on_stage(digest),
            Step::Upgrade { digest } => self.on_upgrade(digest),
            Step::Rollback => self.on_rollback(),
            Step::OperatorTask => self.on_task(),
            Step::Count => self.on_count(),
            Step::Fault(fault) => self.on_fault(fault),
            Step::FaultEnd(end) => self.on_fault_end(end),
            Step::ServiceCheck => self.check_service(),
            Step::Maintenance => self.on_maintenance(),
            Step::TakeCopy => self.on_take_copy(),
            Step::WatchStray { node, epoch } => self.on_watch_stray(node, epoch),
            Step::Heal => self.on_heal(),
            Step::Probe => self.on_probe(),
        }
    }

    /// Postpones the steps of a paused process until it resumes, in their order.
    fn postpone_if_paused(&mut self, step: Step) -> Option<Step> {
        let node = match &step {
            Step::Tick { node, .. }
            | Step::Wake { node, .. }
            | Step::LogBegin { node, .. }
            | Step::LogEnd { node, .. }
            | Step::DeferredSyncs { node, .. }
            | Step::Tables { node, .. }
            | Step::Queries { node, .. }
            | Step::Persist { node, .. }
            | Step::LinkCheck { node, .. }
            | Step::SnapshotEnd { node, .. }
            | Step::Fetch { node, .. }
            | Step::Arrive { to: node, .. }
            | Step::RequestArrive { node, .. } => *node,
            Step::SnapshotArrive(snapshot) => snapshot.to,
            Step::Start { .. }
            | Step::ClientRequest { .. }
            | Step::ResponseArrive { .. }
            | Step::RequestTimeout { .. }
            | Step::Queue(_)
            | Step::Pipeline(_)
            | Step::Greed(_)
            | Step::Stage { .. }
            | Step::Upgrade { .. }
            | Step::Rollback
            | Step::OperatorTask
            | Step::Count
            | Step::Fault(_)
            | Step::FaultEnd(_)
            | Step::ServiceCheck
            | Step::Maintenance
            | Step::TakeCopy
            | Step::WatchStray { .. }
            | Step::Heal
            | Step::Probe => return Some(step),
        };
        let until = self.nodes[node].paused_until;
        if until <= self.now {
            return Some(step);
        }
        self.plan_at(until, step);
        None
    }

    fn check_history(&mut self) -> Checked {
        let checked = self.operations.iter().filter(|operation| operation.is_checked());
        let history: Vec<Operation> = checked.cloned().collect();
        match linear::check(&history) {
            linear::Linearizability::Linearizable => Ok(()),
            linear::Linearizability::Undecided { key, stuck } => {
                self.figures.undecided += 1;
                self.trace.line(self.now, || {
                    format!("the linearizability check of k{key} reached its step limit at {stuck}")
                });
                Ok(())
            }
            linear::Linearizability::Not { key, history: operations, stuck } => {
                for line in &operations {
                    self.trace.line(self.now, || format!("history {line}"));
                }
                crate::checks::violation(
                    "linearizability",
                    format!("no valid order of the operations on k{key} explains {stuck}"),
                )
            }
        }
    }
}
