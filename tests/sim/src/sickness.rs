//! Slow, hung and full disks on a minority. If a schedule has no other fault, the other nodes must
//! serve every request quickly from ten seconds on, under one healthy leader, and name the faults.

use crate::checks::{Checked, violation};
use crate::clients::{Purpose, command};
use crate::plan::{Fault, MILLI, SECOND};
use crate::queues::NO_ROOM_FREE_BYTES;
use crate::simulation::{Simulation, Step};
use outboard_node::stepped::DiskWait;
use outboard_raft::{Index, Term};
use outboard_wire::client::{Consistency, Request, Response};
use outboard_wire::health::FaultCause;
use outboard_wire::status::DiskSpace;
use std::collections::BTreeMap;

/// Time that a cluster gets to work around sick disks, in microseconds.
const GRACE_US: u64 = 10 * SECOND;
/// Duration of an operation on a slow disk, in microseconds.
const SLOW_US: u64 = 700 * MILLI;
/// Time in which the other nodes must answer, and between two checks, in microseconds.
const ANSWER_US: u64 = 300 * MILLI;

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Sickness {
    Slow(Part),
    Hung(Part),
    Full,
}

/// What a sickness affects.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Part {
    Log,
    Tables,
    Reads,
    All,
}

/// The disks that are sick now.
#[derive(Default)]
pub(crate) struct SickDisks {
    /// By node, with the time at which its probe first meets the sickness.
    nodes: BTreeMap<usize, (Sickness, u64)>,
    /// The term and the commit index at the first check.
    settled: Option<(Term, Index)>,
}

impl SickDisks {
    fn has(&self, node: usize, kind: fn(Part) -> Sickness, part: Part) -> bool {
        self.nodes.get(&node).is_some_and(|(sickness, _)| [kind(part), kind(Part::All)].contains(sickness))
    }

    /// How much longer an operation takes, in microseconds.
    pub(crate) fn delay_us(&self, node: usize, part: Part) -> u64 {
        if self.has(node, Sickness::Slow, part) { SLOW_US } else { 0 }
    }

    /// Whether this step of a worker has to wait for a hung disk.
    pub(crate) fn holds_up(&self, step: &Step) -> bool {
        let hangs = |node: &usize, part| self.has(*node, Sickness::Hung, part);
        matches!(step, Step::LogEnd { node, .. } if hangs(node, Part::Log))
            || matches!(step, Step::Tables { node, .. } | Step::Persist { node, .. } if hangs(node, Part::Tables))
            || matches!(step, Step::Queries { node, .. } if hangs(node, Part::Reads))
    }
}

impl Simulation<'_> {
    /// Makes the disks of a minority sick, most often that of the leader too.
    pub(crate) fn sicken(&mut self) -> bool {
        let (count, minority) = (self.nodes.len() as u64, (self.plan.nodes - 1) / 2);
        if !self.sick_disks.nodes.is_empty() || minority == 0 {
            return false;
        }
        let mut leader =
            self.nodes.iter().position(|it| it.live.as_ref().is_some_and(|live| live.raft().leader() == Some(it.id)));
        for _ in 0..minority {
            let random = self.fault_random(Fault::SickDisk);
            let node = leader.take().filter(|_| random.percent(70)).unwrap_or(random.below(count) as usize);
            let part = *random.pick(&[Part::Log, Part::Tables, Part::Reads, Part::All]);
            let sickness = *random.pick(&[Sickness::Slow(part), Sickness::Hung(part), Sickness::Full]);
            let noticed_us = random.below(SECOND) + self.now;
            self.trace.line(self.now, || format!("the disk of n{} is sick: {sickness:?}", node + 1));
            self.sick_disks.nodes.insert(node, (sickness, noticed_us));
        }
        if self.plan.checks_service {
            self.plan_in(GRACE_US, Step::ServiceCheck);
        } else {
            let lasts = self.fault_random(Fault::SickDisk).between(SECOND, 8 * SECOND);
            self.plan_in(lasts, Step::FaultEnd(crate::faults::FaultEnd::HealthyDisks));
        }
        true
    }

    /// Tells a node before its tick what the watch of a real node would measure.
    pub(crate) fn watch_disk(&mut self, number: usize) {
        if self.plan.rate(Fault::SickDisk).or(self.plan.rate(Fault::NoRoom)).is_none() || !self.plan.watches_disks {
            return;
        }
        let now = self.nodes[number].clock(self.now);
        let Some(live) = &mut self.nodes[number].live else { return };
        let sick = self.sick_disks.nodes.get(&number).map(|(it, since)| (*it, self.now.saturating_sub(*since)));
        let (free, waited_us) = match sick {
            None => (1 << 30, 0),
            Some((Sickness::Full, _)) => (1 << 16, 0),
            Some((Sickness::Hung(_), for_us)) => (1 << 30, for_us),
            Some((Sickness::Slow(_), for_us)) => (1 << 30, for_us % SLOW_US),
        };
        let free = if self.queues.has_room { free } else { NO_ROOM_FREE_BYTES };
        live.on_disk_space(DiskSpace { total: 1 << 31, free, reserve: 1 << 20 }, now);
        live.on_disk_wait(DiskWait { what: "a simulated operation", ms: (waited_us / MILLI) as u32 }, now);
    }

    /// Checks what each node knows, and sends the healthy ones a write that adds data and a read.
    pub(crate) fn check_service(&mut self) -> Checked {
        if self.heal.is_some() {
            return Ok(());
        }
        for number in 0..self.nodes.len() {
            if self.plan.watches_disks {
                self.check_knowledge(number)?;
            }
            if !self.sick_disks.nodes.contains_key(&number) {
                let key = format!("served-{number}-{}", self.now);
                for arguments in [vec!["SET".into(), key.clone(), "v".repeat(200)], vec!["GET".into(), key]] {
                    let request =
                        Request { timeout_ms: 1_000, body: command(arguments, Consistency::Linearizable, None) };
                    self.send_request(number, request, Purpose::Service { asked_us: self.now });
                }
            }
        }
        self.plan_in(ANSWER_US, Step::ServiceCheck);
        Ok(())
    }

    fn check_knowledge(&mut self, number: usize) -> Checked {
        let live = self.nodes[number].live.as_ref().expect("no fault ends a process");
        let (raft, faults) = (live.raft(), live.member_faults());
        let (term, commit) = *self.sick_disks.settled.get_or_insert((raft.term(), self.checks.last_committed()));
        let sickness = |node: u64| self.sick_disks.nodes.get(&(node as usize - 1)).map(|(sickness, _)| *sickness);
        if raft.term() != term || raft.leader().is_none_or(|leader| sickness(leader.0).is_some()) {
            return violation(
                "service",
                format!("{} has the leader {:?} in term {}", raft.id(), raft.leader(), raft.term()),
            );
        }
        if sickness(raft.id().0) == Some(Sickness::Full) && raft.last().index > commit.max(raft.base().index) {
            return violation("service", format!("{} keeps writing to its full disk", raft.id()));
        }
        let is_named = |node| {
            let mut causes = faults.iter().filter(|fault| fault.node == node).map(|fault| fault.cause);
            match sickness(node) {
                None => causes.next().is_none(),
                Some(Sickness::Slow(_)) => causes.any(|cause| cause == FaultCause::DiskSlow),
                Some(Sickness::Hung(_)) => causes.any(|cause| cause == FaultCause::DiskHung),
                Some(Sickness::Full) => causes.any(|cause| cause == FaultCause::DiskFull),
            }
        };
        if (1..=self.plan.nodes).all(is_named) {
            Ok(())
        } else {
            violation("service", format!("{} reports {faults:?}", raft.id()))
        }
    }

    pub(crate) fn on_service_response(&self, asked_us: u64, response: &Response) -> Checked {
        let took_us = self.now - asked_us;
        if matches!(response, Response::Reply(_)) && took_us <= ANSWER_US || self.heal.is_some() {
            return Ok(());
        }
        violation(
            "service",
            format!("with {:?}, a healthy node answers {response:?} after {took_us} us", self.sick_disks.nodes),
        )
    }
}
