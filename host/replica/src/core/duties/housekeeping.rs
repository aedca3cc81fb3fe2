//! The engine's background work, which becomes due with time and which no client requests: its
//! housekeeping, such as removing expired keys, and its timers.
//!
//! The work has *parts*: the housekeeping of the base and of each extension, the timers, and those
//! timers that have failed. Each part has its own entries, so one that fails holds up no other.
//! `part.rs` decides what a part does next; this file turns that into tasks for the core.
//!
//! Once a second, the leader asks each part when it is due, with a read on its own tables. If that
//! time has come, it proposes a *step*, which does a little of the work, and repeats this until
//! nothing is due. If nothing is due, nothing is written to the log.
//!
//! Work that has become due during a step waits for the next tick, so a steady trickle causes few
//! entries. If a step has left work behind, the next ones follow at once, a few together so that
//! they share a commit. While clients write, the leader first pauses for as long as the last ones
//! took, which leaves them half of the time.
//!
//! Only the leader knows which parts have a fault. A new one finds that out by running them.

mod part;
mod progress;
mod replies;

use crate::core::node::NodeState;
use crate::event::Now;
use crate::jobs::Query;
use crate::reply::{OwnRequest, ReplyHandle};
use bytes::Bytes;
use outboard_raft::{Index, Term};
use outboard_sandbox::{Component, Digest};
use outboard_state::housekeeping::Steps;
use outboard_wire::client::Response;
use outboard_wire::hooks::{Hook, HookCall};
use outboard_wire::housekeeping::HousekeepingFault;
use part::{Next, Part, Work};
use std::sync::Arc;

/// Longest pause between two steps of a backlog, in microseconds. A step that takes longer has
/// mostly waited for the writes of clients.
const PAUSE_US_MAX: u64 = 50_000;
/// The id of requests whose answers do not matter. No part has it.
const UNANSWERED: u32 = 0;

/// The leader's state of the engine's background work.
pub(crate) struct Housekeeping {
    /// The term in which this node leads, and the engine to which the parts belong.
    of: Option<(Term, Digest)>,
    parts: Vec<Slot>,
    /// Parts never get the id of earlier ones, whose answers may still arrive.
    last_id: u32,
    steps: Arc<Steps>,
}

/// What the core has to do for a part.
pub(crate) enum Task {
    Ask(Box<Query>),
    /// Propose a step, and then call [`Housekeeping::on_proposed`]. If Raft refuses the step, the
    /// part asks again later.
    Step {
        id: u32,
        command: Vec<Bytes>,
    },
}

/// A part, and its request.
struct Slot {
    id: u32,
    part: Part,
    /// The request that is not answered yet.
    running: Option<Running>,
    /// When the next step of a backlog begins, in microseconds.
    resume_us: Option<u64>,
}

enum Running {
    Query,
    Step {
        command: Vec<Bytes>,
        /// The last entry of the log before it.
        after: Index,
        time_ms: u64,
        began_us: u64,
    },
}

impl Housekeeping {
    pub(crate) fn new(steps: Arc<Steps>) -> Housekeeping {
        Housekeeping { of: None, parts: Vec::new(), last_id: UNANSWERED, steps }
    }

    /// The parts that fail or do not advance.
    pub(crate) fn faults(&self) -> impl Iterator<Item = &HousekeepingFault> {
        self.parts.iter().filter_map(|slot| slot.part.fault())
    }

    /// Answers a request for the faults.
    pub(crate) fn report(&self, with_details: bool) -> Response {
        let shown = |fault: &HousekeepingFault| HousekeepingFault {
            detail: fault.detail.clone().filter(|_| with_details),
            ..fault.clone()
        };
        Response::HousekeepingFaults(self.faults().map(shown).collect())
    }

    /// Whether a reply belongs to a step of several timers. If that exceeds a limit, it gets no
    /// grant, because they can run one at a time.
    pub(crate) fn runs_several_timers(&self, reply: &ReplyHandle) -> bool {
        let ReplyHandle::Core(OwnRequest::Housekeeping(id)) = *reply else { return false };
        self.parts.iter().any(|slot| slot.id == id && slot.part.runs_several_timers())
    }

    /// Replaces the parts after a change of the engine or the term. Returns whether there are any.
    pub(crate) fn update_parts(&mut self, node: &NodeState) -> bool {
        let component = node.component.as_deref().filter(|_| node.is_leader());
        let of = component.map(|component| (node.raft.term(), component.digest()));
        if std::mem::replace(&mut self.of, of) != of {
            self.parts.clear();
            for part in component.map(parts).unwrap_or_default() {
                self.last_id = self.last_id.checked_add(1).unwrap_or(UNANSWERED + 1);
                self.parts.push(Slot { id: self.last_id, part, running: None, resume_us: None });
            }
        }
        !self.parts.is_empty()
    }

    /// Returns the next task of each idle part. `time_ms` is the log's time.
    pub(crate) fn on_tick(&mut self, now: Now, time_ms: u64) -> Vec<Task> {
        let task = |slot: &mut Slot| match slot.part.on_tick(time_ms) {
            Next::Wait => None,
            Next::Step => Some(Task::Step { id: slot.id, command: slot.part.step().words() }),
            Next::Ask => {
                slot.running = Some(Running::Query);
                Some(Task::Ask(Box::new(Query {
                    command: slot.part.question().words().into(),
                    time_ms: Some(time_ms),
                    reply: ReplyHandle::Core(OwnRequest::Housekeeping(slot.id)),
                    received_us: now.mono_us,
                    deadline_us: u64::MAX,
                    is_incidental: true,
                })))
            }
        };
        self.parts
            .iter_mut()
            .filter(|slot| slot.running.is_none() && slot.resume_us.is_none())
            .filter_map(task)
            .collect()
    }

    /// Returns the next steps of a backlog when the pause is over. Called at every flush.
    pub(crate) fn resume(&mut self, node: &NodeState) -> Vec<Task> {
        let mut tasks = Vec::new();
        for slot in &mut self.parts {
            let is_due = slot.resume_us.take_if(|resume_us| *resume_us <= node.now.mono_us).is_some();
            if is_due && node.is_leader() && !node.lifecycle.is_stopping() {
                // The last step tells whether more is due.
                let ids = (1..slot.part.steps_together()).map(|_| UNANSWERED).chain([slot.id]);
                tasks.extend(ids.map(|id| Task::Step { id, command: slot.part.step().words() }));
            }
        }
        tasks
    }

    /// A step has become the last entry of the log, with the time `time_ms`.
    pub(crate) fn on_proposed(&mut self, node: &NodeState, id: u32, command: Vec<Bytes>, time_ms: u64) {
        if let Some(slot) = self.parts.iter_mut().find(|slot| slot.id == id) {
            let after = Index(node.raft.last().index.0 - 1);
            slot.running = Some(Running::Step { command, after, time_ms, began_us: node.now.mono_us });
        }
    }

    /// A request of a part was answered. Unless there is a backlog, the next tick acts on that.
    pub(crate) fn on_answer(&mut self, node: &NodeState, id: u32, response: Response) {
        let Housekeeping { parts, steps, .. } = self;
        let Some(slot) = parts.iter_mut().find(|slot| slot.id == id) else { return };
        match slot.running.take() {
            None => {}
            Some(Running::Query) => slot.part.on_answer(response),
            Some(Running::Step { command, after, time_ms, began_us }) => {
                let words: Vec<&[u8]> = command.iter().map(|word| &word[..]).collect();
                let step = steps.last(&words).filter(|step| step.index > after.0).unwrap_or_default();
                if slot.part.on_step(response, &step, time_ms) == Next::Step {
                    let is_alone = node.raft.last().index == after.next();
                    let pause_us = if is_alone { 0 } else { (node.now.mono_us - began_us).min(PAUSE_US_MAX) };
                    slot.resume_us = Some(node.now.mono_us + pause_us);
                }
            }
        }
    }
}

/// The parts of an engine's background work.
fn parts(component: &Component) -> Vec<Part> {
    let manifest = component.manifest();
    // Only its layout tells what a base is called.
    let mut names: Vec<String> = manifest.layout.parts().map(|layout| layout.name).collect();
    if let Some(own) = names.last_mut().filter(|last| manifest.modules.iter().all(|it| it.layout != **last)) {
        own.clone_from(&manifest.name);
    }
    let has_part =
        |(level, _): &(u32, String)| component.leader_command(&HookCall::Run { part: Some(*level) }.words()).is_some();
    let mut levels: Vec<(u32, String)> = (0..).zip(names).filter(has_part).collect();
    let has = |hook, writes| component.hook(hook).is_some_and(|spec| spec.writes == writes && spec.arguments_min == 0);
    let part = |work, name| Part::new(work, name, manifest.reports_keys);
    let mut parts = Vec::new();
    if levels.len() > 1 {
        parts.extend(levels.into_iter().map(|(level, name)| part(Work::Level(level), name)));
    } else if has(Hook::Due, false) && has(Hook::Run, true) {
        parts.push(part(Work::All, levels.pop().map_or_else(|| manifest.name.clone(), |(_, name)| name)));
    }
    if component.hook(Hook::RunTimers).is_some() {
        parts.extend([Work::Timers, Work::FailedTimers].map(|work| part(work, manifest.name.clone())));
    }
    parts
}
