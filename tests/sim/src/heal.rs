//! The end of a simulation: all faults stop. Within a limit of simulated time, every node must
//! serve a write and a read, and all nodes must agree.

use crate::checks::{Checked, violation};
use crate::history::Kind;
use crate::node::Damage;
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use outboard_wire::status::DivergenceStage;

/// The limit, in microseconds. It allows for several elections, an undetected dead connection and a
/// failed snapshot.
const HEAL_MAX_US: u64 = 20 * SECOND;
/// Interval between checks for agreement, in microseconds.
const CHECK_INTERVAL_US: u64 = 200 * MILLI;

/// Progress of the recovery.
pub(crate) struct Heal {
    /// Time at which the faults stopped, in microseconds.
    since_us: u64,
    /// For each node, whether it has served a write; then the same for a read.
    written: Vec<bool>,
    read: Vec<bool>,
    /// For each node, whether a request is pending.
    asking: Vec<bool>,
}

impl Simulation<'_> {
    /// Stops all faults.
    pub(crate) fn on_heal(&mut self) -> Checked {
        let count = self.nodes.len();
        self.trace.line(self.now, || "all faults have ended".into());
        let none = || vec![false; count];
        self.heal = Some(Heal { since_us: self.now, written: none(), read: none(), asking: none() });
        self.links.unblock_all();
        self.sick_disks = Default::default();
        self.queues.has_room = true;
        for number in 0..count {
            self.correct_clock(number);
            let node = &mut self.nodes[number];
            node.slow_log = 1;
            node.slow_tables = 1;
            self.free_disk_space(number);
            if self.nodes[number].loses_power && self.nodes[number].live.is_some() {
                // A disk failure that is still scheduled happens now, so that no fault outlives the
                // others.
                self.lose_power(number, 50 * MILLI);
            }
            self.repair(number);
            self.check_links(number, SECOND);
            let after = self.streams.times.scale(MILLI, 500 * MILLI);
            self.plan_in(after, Step::Start { node: number });
        }
        self.plan_in(SECOND, Step::Probe);
        Ok(())
    }

    /// Restores a flipped bit. The node must not have changed the file since it reported the
    /// damage.
    pub(crate) fn repair(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        if !node.refused {
            return;
        }
        if let Some(Damage::Bit { file, offset, bit }) = &node.damage {
            node.disk.memory().flip_bit(file, *offset, *bit);
            node.damage = None;
            node.refused = false;
        }
    }

    /// Sends requests to the nodes that have not served any yet. The cluster has recovered when all
    /// have, and all agree.
    pub(crate) fn on_probe(&mut self) -> Checked {
        let Some(heal) = &self.heal else { return Ok(()) };
        let since = heal.since_us;
        let members = self.members();
        if members.iter().all(|node| heal.read[*node]) && self.agree(&members)? {
            self.figures.on_healed(self.now - since);
            self.compare_logs(&members)?;
            self.end_with_queues();
            return Ok(());
        }
        if self.now - since > HEAL_MAX_US {
            return violation("recovery", self.describe_unrecovered(&members));
        }
        self.decide_on_states();
        for node in members {
            let heal = self.heal.as_ref().expect("the faults have ended");
            if heal.asking[node] || heal.read[node] {
                continue;
            }
            let key = 900 + node as u64;
            let kind = if heal.written[node] { Kind::Get } else { Kind::Set(node as i64 + 1) };
            self.set_asking(node, true);
            self.probe(node, key, kind);
        }
        self.plan_in(CHECK_INTERVAL_US, Step::Probe);
        Ok(())
    }

    /// Returns the members that are not lost for good.
    pub(crate) fn members(&self) -> Vec<usize> {
        let membership = self.checks.membership().members();
        let is_member = |node: &usize| !self.nodes[*node].is_removed && membership.contains(&self.nodes[*node].id);
        (0..self.nodes.len()).filter(is_member).collect()
    }

    fn set_asking(&mut self, node: usize, asking: bool) {
        if let Some(heal) = &mut self.heal {
            heal.asking[node] = asking;
        }
    }

    pub(crate) fn on_probe_response(&mut self, node: usize, operation: usize) -> Checked {
        self.set_asking(node, false);
        let operation = &self.operations[operation];
        if let Some(heal) = &mut self.heal
            && operation.answered.is_some()
        {
            match operation.kind {
                Kind::Get => heal.read[node] = true,
                Kind::Set(_) | Kind::Add(_) | Kind::Cas(..) | Kind::Del => heal.written[node] = true,
            }
        }
        Ok(())
    }

    /// Returns whether all nodes have the same position and state, and none has detected a
    /// difference.
    fn agree(&mut self, members: &[usize]) -> Result<bool, crate::checks::Violation> {
        let mut places = Vec::new();
        for number in members {
            let node = &self.nodes[*number];
            let Some(live) = node.live.as_ref().filter(|_| !node.store.is_damaged()) else { return Ok(false) };
            let status = live.status();
            match status.diverged {
                Some(found) if self.figures.of(Fault::SilentCorruption) == 0 => {
                    return violation("hash chains", format!("{} has detected a divergence: {found:?}", node.id));
                }
                Some(found) if found.stage != DivergenceStage::Restored => return Ok(false),
                Some(_) | None => {}
            }
            places.push((live.running(), live.raft().last(), status.state_hashes.first().copied()));
        }
        let first = &places[0];
        let behind = first.0.0.index < self.checks.last_committed();
        Ok(!behind && places.iter().all(|place| place == first) && self.have_equal_tables(members)?)
    }

    /// Returns whether the tables are equal. Equal hashes at equal positions imply that, except for
    /// a corrupted value that no command has used yet.
    fn have_equal_tables(&self, members: &[usize]) -> Result<bool, crate::checks::Violation> {
        let Some((first, others)) = members.split_first() else { return Ok(true) };
        let differs =
            |other: &&usize| !self.nodes[*first].store.engine_records().eq(self.nodes[**other].store.engine_records());
        match others.iter().find(differs) {
            Some(other) if self.figures.of(Fault::SilentCorruption) == 0 => {
                violation("tables", format!("n{} and n{} have different tables", first + 1, other + 1))
            }
            found => Ok(found.is_none()),
        }
    }

    /// Checks that the logs contain the entries that were appended to them.
    fn compare_logs(&mut self, members: &[usize]) -> Checked {
        for number in members {
            let node = &mut self.nodes[*number];
            let Some(live) = &mut node.live else { continue };
            match live.log_entries() {
                Ok(entries) => self.checks.on_read_back(node.id, &entries)?,
                Err(halt) if node.damage.is_none() && !node.has_lost_write() => {
                    return violation("logs", format!("{}: {halt}", node.id));
                }
                Err(_) => {}
            }
        }
        Ok(())
    }

    fn describe_unrecovered(&self, members: &[usize]) -> String {
        let limit = HEAL_MAX_US / SECOND;
        let mut text = format!("the cluster {} did not recover within {limit} s:", self.checks.membership());
        let heal = self.heal.as_ref().expect("the faults have ended");
        for number in members {
            let node = &self.nodes[*number];
            let state = match &node.live {
                None => "is down".to_owned(),
                Some(live) => {
                    let raft = live.raft();
                    let role = format!("is {} in term {}, leader {:?}", raft.role(), raft.term(), raft.leader());
                    let log = format!("log ends at {}, commit index {}", raft.last(), raft.commit());
                    let tables = live.running().0;
                    let served = format!("served a write: {}, a read: {}", heal.written[*number], heal.read[*number]);
                    format!("{role}, {log}, tables at {tables}, {served}")
                }
            };
            text += &format!(" {} {state};", node.id);
        }
        text
    }
}
