//! The engine's background work, which becomes due with time and which no client requests: its
//! housekeeping, such as removing expired keys, and its timers.
//!
//! The work has *parts*: the housekeeping of the base and of each extension, the timers, and those
//! timers that have failed. Each part has its own entries, so one that fails holds up no other.
//! `part.rs` decides what a part does next; this file carries that out.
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

use super::Core;
use crate::action::Action;
use crate::jobs::Query;
use crate::pending::write::{Length, Write, blobs};
use crate::reply::{OwnRequest, ReplyHandle};
use bytes::Bytes;
use outboard_raft::{Index, Term};
use outboard_sandbox::{Component, Digest};
use outboard_state::housekeeping::Steps;
use outboard_wire::client::Response;
use outboard_wire::command::Command;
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
pub(super) struct Housekeeping {
    /// The term in which this node leads, and the engine to which the parts belong.
    of: Option<(Term, Digest)>,
    parts: Vec<Slot>,
    /// Parts never get the id of earlier ones, whose answers may still arrive.
    last_id: u32,
    steps: Arc<Steps>,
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
    pub(super) fn new(steps: Arc<Steps>) -> Housekeeping {
        Housekeeping { of: None, parts: Vec::new(), last_id: UNANSWERED, steps }
    }

    /// The parts that fail or do not advance.
    pub(super) fn faults(&self) -> impl Iterator<Item = &HousekeepingFault> {
        self.parts.iter().filter_map(|slot| slot.part.fault())
    }

    /// Answers a request for the faults.
    pub(super) fn report(&self, with_details: bool) -> Response {
        let shown = |fault: &HousekeepingFault| HousekeepingFault {
            detail: fault.detail.clone().filter(|_| with_details),
            ..fault.clone()
        };
        Response::HousekeepingFaults(self.faults().map(shown).collect())
    }

    /// Whether a write is a step of several timers that has exceeded a limit. It gets no grant,
    /// because they can run one at a time.
    pub(super) fn is_too_long(&self, write: &Write) -> bool {
        let ReplyHandle::Core(OwnRequest::Housekeeping(id)) = write.context.reply else { return false };
        write.length == Length::Long && self.parts.iter().any(|slot| slot.id == id && slot.part.runs_several_timers())
    }

    fn replace_parts(&mut self, component: Option<&Component>) {
        self.parts.clear();
        for part in component.map(parts).unwrap_or_default() {
            self.last_id = self.last_id.checked_add(1).unwrap_or(UNANSWERED + 1);
            self.parts.push(Slot { id: self.last_id, part, running: None, resume_us: None });
        }
    }
}

/// The parts of an engine's background work.
fn parts(component: &Component) -> Vec<Part> {
    let manifest = component.manifest();
    // Only its layout tells what a base is called.
    let mut names: Vec<String> = manifest.layout.parts().map(|layout| layout.name).collect();
    names.pop();
    names.push(manifest.name.clone());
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

impl Core {
    /// Lets each part ask when it is due, or run its next step. Called at every tick.
    pub(super) fn run_housekeeping(&mut self, out: &mut Vec<Action>) {
        let component = self.component.as_deref().filter(|_| self.is_leader());
        let of = component.map(|component| (self.raft.term(), component.digest()));
        if of != self.housekeeping.of {
            self.housekeeping.of = of;
            self.housekeeping.replace_parts(component);
        }
        for at in 0..self.housekeeping.parts.len() {
            let now_ms = self.log_time_ms();
            let slot = &mut self.housekeeping.parts[at];
            if slot.running.is_some() || slot.resume_us.is_some() {
                continue;
            }
            match slot.part.on_tick(now_ms) {
                Next::Wait => {}
                Next::Step => self.start_step(at),
                Next::Ask => {
                    slot.running = Some(Running::Query);
                    let query = Query {
                        arguments: slot.part.question().words(),
                        time_ms: Some(now_ms),
                        reply: ReplyHandle::Core(OwnRequest::Housekeeping(slot.id)),
                        received_us: self.now.mono_us,
                        deadline_us: u64::MAX,
                        is_incidental: true,
                    };
                    self.run_queries(vec![query], out);
                }
            }
        }
    }

    /// A request of a part was answered. Unless there is a backlog, the next tick acts on that.
    pub(super) fn on_housekeeping_answer(&mut self, id: u32, response: Response) {
        let Housekeeping { parts, steps, .. } = &mut self.housekeeping;
        let Some(slot) = parts.iter_mut().find(|slot| slot.id == id) else { return };
        match slot.running.take() {
            None => {}
            Some(Running::Query) => slot.part.on_answer(response),
            Some(Running::Step { command, after, time_ms, began_us }) => {
                let words: Vec<&[u8]> = command.iter().map(|word| &word[..]).collect();
                let step = steps.last(&words).filter(|step| step.index > after.0).unwrap_or_default();
                if slot.part.on_step(response, &step, time_ms) == Next::Step {
                    let is_alone = self.raft.last().index == after.next();
                    let pause_us = if is_alone { 0 } else { (self.now.mono_us - began_us).min(PAUSE_US_MAX) };
                    slot.resume_us = Some(self.now.mono_us + pause_us);
                }
            }
        }
    }

    /// Runs the next steps of a backlog when the pause is over. Called at every flush.
    pub(super) fn resume_housekeeping(&mut self) {
        for at in 0..self.housekeeping.parts.len() {
            let slot = &mut self.housekeeping.parts[at];
            if slot.resume_us.take_if(|resume_us| *resume_us <= self.now.mono_us).is_none() {
                continue;
            }
            let (command, together) = (slot.part.step().words(), slot.part.steps_together());
            if self.is_leader() && !self.lifecycle.is_stopping() {
                // The last step tells whether more is due.
                for _ in 1..together {
                    let reply = ReplyHandle::Core(OwnRequest::Housekeeping(UNANSWERED));
                    self.propose_own(Command::Engine(blobs(&command)), reply);
                }
                self.start_step(at);
            }
        }
    }

    /// Proposes the next step of a part. If Raft refuses it, the part asks again later.
    fn start_step(&mut self, at: usize) {
        let slot = &self.housekeeping.parts[at];
        let (command, reply) = (slot.part.step().words(), ReplyHandle::Core(OwnRequest::Housekeeping(slot.id)));
        let (after, began_us) = (self.raft.last().index, self.now.mono_us);
        if self.propose_own(Command::Engine(blobs(&command)), reply) {
            let time_ms = self.log_time_ms();
            self.housekeeping.parts[at].running = Some(Running::Step { command, after, time_ms, began_us });
        }
    }
}
