//! Faults that occur at intervals, and how they end. `network` injects the faults that have a
//! probability for each frame.
//!
//! Damage to durable data is limited to a minority of the voters (see `members`), because the
//! product guarantees nothing beyond that.

use crate::checks::Checked;
use crate::disk::SimDisk;
use crate::node::{Damage, Input, Misdirecting, SimNode};
use crate::plan::{Fault, MILLI, Rate, SECOND};
use crate::simulation::{Simulation, Step};
use crate::store::SimStore;
use std::sync::Arc;

/// The longest time that a whole cluster is off, in microseconds: 8 days, less than half of the
/// lifetime of a token.
const OFF_US_MAX: u64 = 8 * 24 * 3_600 * SECOND;

/// An action that ends a fault.
#[derive(Clone, Debug)]
pub(crate) enum FaultEnd {
    /// Lets frames pass again.
    Unblock { links: Vec<(usize, usize)>, breaks: bool },
    /// Frees disk space.
    DiskSpace(usize),
    /// Restores the speed of the log's disk.
    FastLog(usize),
    /// Restores the speed of the tables' disk.
    FastTables(usize),
    /// Cures all sick disks.
    HealthyDisks,
    /// Gives all disks room again.
    Room,
    /// Lets the operator drain the queues, although the disks have no room.
    Drain,
    /// Corrects the machine's clocks.
    CorrectClock(usize),
    /// Cuts the power although the disk has not reached the step at which it was to stop.
    PowerLoss { node: usize, epoch: u64 },
}

impl Simulation<'_> {
    pub(crate) fn on_fault(&mut self, fault: Fault) -> Checked {
        if self.heal.is_some() {
            return Ok(());
        }
        if let Some(Rate::EveryUs(mean)) = self.plan.rate(fault) {
            self.plan_fault(fault, mean);
        }
        self.trace.note(&[15, self.now, fault as u64]);
        if self.inject(fault)? {
            self.figures.count(fault);
        }
        Ok(())
    }

    /// Injects a fault. Returns whether that was possible.
    fn inject(&mut self, fault: Fault) -> Result<bool, crate::checks::Violation> {
        let nodes = self.nodes.len();
        let node = self.fault_random(fault).below(nodes as u64) as usize;
        match fault {
            Fault::Partition => return Ok(self.partition()),
            Fault::PartialPartition => return Ok(self.partial_partition()),
            Fault::OneWay => return Ok(self.one_way(node)),
            Fault::LinkFlap => return Ok(self.link_flap(node)),
            Fault::Kill => {
                let back = self.fault_random(fault).scale(5 * MILLI, 4 * SECOND);
                let possible = self.can_end(node);
                if possible {
                    self.kill(node, back);
                }
                return Ok(possible);
            }
            Fault::PowerLoss => {
                let back = self.fault_random(fault).scale(20 * MILLI, 4 * SECOND);
                let possible = self.can_end(node);
                if possible {
                    self.lose_power(node, back);
                }
                return Ok(possible);
            }
            Fault::PowerLossInStep => return Ok(self.power_loss_in_step(node)),
            Fault::Blackout => return Ok(self.blackout()),
            Fault::Stop => {
                let possible = self.can_end(node);
                if possible {
                    self.trace.line(self.now, || format!("n{} receives a stop request", node + 1));
                    self.push_input(node, Input::Stop);
                }
                return Ok(possible);
            }
            Fault::Pause => {
                let lasts = self.fault_random(fault).scale(50 * MILLI, 5 * SECOND);
                let possible = self.nodes[node].live.is_some();
                if possible {
                    self.trace.line(self.now, || format!("n{} is paused for {lasts} us", node + 1));
                    let until = self.now + lasts;
                    self.nodes[node].paused_until = self.nodes[node].paused_until.max(until);
                }
                return Ok(possible);
            }
            Fault::Misdirection => return Ok(self.misdirect(node)),
            Fault::BitFlip => return Ok(self.flip_bit(node)),
            Fault::DiskFull => return Ok(self.fill_disk(node)),
            Fault::SlowDisk => {
                let random = self.fault_random(fault);
                let factor = random.scale(5, 100);
                let lasts = random.scale(100 * MILLI, 6 * SECOND);
                self.trace.line(self.now, || format!("the log disk of n{} is {factor} times slower", node + 1));
                self.nodes[node].slow_log = factor;
                self.plan_in(lasts, Step::FaultEnd(FaultEnd::FastLog(node)));
            }
            Fault::SlowTables => {
                let random = self.fault_random(fault);
                let factor = random.scale(5, 100);
                let lasts = random.scale(100 * MILLI, 6 * SECOND);
                self.nodes[node].slow_tables = factor;
                self.plan_in(lasts, Step::FaultEnd(FaultEnd::FastTables(node)));
            }
            Fault::FailedSync => {
                let possible = self.nodes[node].is_sound();
                if possible {
                    self.trace.line(self.now, || format!("the next log sync of n{} will fail", node + 1));
                    self.nodes[node].disk.memory().fail_next_sync();
                }
                return Ok(possible);
            }
            Fault::FailedPersist => {
                let possible = self.can_end(node);
                if possible {
                    self.trace.line(self.now, || format!("n{} will fail to persist its tables", node + 1));
                    self.nodes[node].store.fail_next_persist();
                }
                return Ok(possible);
            }
            Fault::ClockJump => return Ok(self.jump_clock(node)),
            Fault::ClockPace => return Ok(self.pace_clocks(node)),
            Fault::Sleep => return Ok(self.sleep(node)),
            Fault::Membership => return Ok(self.begin_task()),
            Fault::Wipe => return Ok(self.wipe(node)),
            Fault::Emptied => return self.empty(node),
            Fault::SilentCorruption => return Ok(self.corrupt(node)),
            Fault::TableDamage => return Ok(self.damage_tables(node)),
            Fault::SickDisk => return Ok(self.sicken()),
            Fault::NoRoom => return Ok(self.take_room()),
            Fault::OldCopy => return Ok(self.return_old_copy()),
            Fault::Upgrade => self.push_engine(),
            Fault::Transfer => self.transfer(),
            Fault::Loss
            | Fault::Duplication
            | Fault::Reordering
            | Fault::Delay
            | Fault::EnginesLost
            | Fault::Trap
            | Fault::SnapshotCut => {
                unreachable!("these faults have a probability, not an interval")
            }
        }
        Ok(true)
    }

    /// Returns whether a process may end now: it runs, and it has no misdirected write that
    /// recovery could not detect.
    fn can_end(&self, node: usize) -> bool {
        let node = &self.nodes[node];
        node.live.is_some() && !node.has_lost_write()
    }

    fn partition(&mut self) -> bool {
        let count = self.nodes.len();
        if count == 1 {
            return false;
        }
        let random = self.fault_random(Fault::Partition);
        let halves = random.between(1, (1 << count) - 2);
        let lasts = random.scale(100 * MILLI, 8 * SECOND);
        let apart = |one: usize, other: usize| (halves >> one & 1) != (halves >> other & 1);
        let pairs = pairs(count).filter(|(one, other)| apart(*one, *other)).collect();
        self.trace.line(self.now, || {
            let half = names((0..count).filter(|node| apart(*node, 0)));
            format!("{half} can't reach the other nodes for {lasts} us")
        });
        self.block(pairs, lasts, true);
        true
    }

    fn partial_partition(&mut self) -> bool {
        let count = self.nodes.len();
        let random = self.fault_random(Fault::PartialPartition);
        let lasts = random.scale(100 * MILLI, 8 * SECOND);
        let share = *random.pick(&[20, 40, 60]);
        let cut: Vec<(usize, usize)> =
            pairs(count).filter(|(one, other)| one < other && random.percent(share)).collect();
        if cut.is_empty() {
            return false;
        }
        self.trace.line(self.now, || {
            let links: Vec<String> = cut.iter().map(|(one, other)| format!("n{}-n{}", one + 1, other + 1)).collect();
            format!("the links {} are cut for {lasts} us", links.join(", "))
        });
        let both = cut.iter().flat_map(|(one, other)| [(*one, *other), (*other, *one)]).collect();
        self.block(both, lasts, true);
        true
    }

    fn one_way(&mut self, node: usize) -> bool {
        let count = self.nodes.len();
        let random = self.fault_random(Fault::OneWay);
        let lasts = random.scale(100 * MILLI, 6 * SECOND);
        let outgoing = random.percent(50);
        let all = random.percent(50);
        // A connection may survive the loss of all frames in one direction for long, or break soon.
        let survives = random.percent(50);
        let peers: Vec<usize> = (0..count).filter(|peer| *peer != node && (all || random.percent(40))).collect();
        if peers.is_empty() {
            return false;
        }
        self.trace.line(self.now, || {
            let direction = if outgoing { "to" } else { "from" };
            format!("n{} loses all frames {direction} {} for {lasts} us", node + 1, names(peers.iter().copied()))
        });
        let links = peers.iter().map(|peer| if outgoing { (node, *peer) } else { (*peer, node) }).collect();
        self.block(links, lasts, !survives);
        true
    }

    pub(crate) fn block(&mut self, links: Vec<(usize, usize)>, lasts: u64, breaks: bool) {
        for (from, to) in &links {
            self.links.block(*from, *to, breaks);
            self.schedule_link_check(*from, *to, 4 * SECOND);
        }
        self.plan_in(lasts, Step::FaultEnd(FaultEnd::Unblock { links, breaks }));
    }

    fn link_flap(&mut self, node: usize) -> bool {
        let count = self.nodes.len() as u64;
        let peer = self.fault_random(Fault::LinkFlap).below(count) as usize;
        if peer == node || !self.links.is_up(node, peer) {
            return false;
        }
        self.links.cut(node, peer);
        self.push_input(node, Input::PeerDown(peer));
        self.schedule_link_check(node, peer, 500 * MILLI);
        true
    }

    /// Stops the disk at one of its next steps, then cuts the power.
    fn power_loss_in_step(&mut self, number: usize) -> bool {
        let random = self.fault_random(Fault::PowerLossInStep);
        let steps = random.below(8);
        let bytes = random.below(300) as usize;
        let node = &mut self.nodes[number];
        if !node.is_sound() {
            return false;
        }
        let disk = node.disk.memory();
        disk.stop_at(disk.steps() + steps, bytes);
        node.loses_power = true;
        let epoch = node.epoch;
        self.trace.line(self.now, || format!("n{} will lose power during a disk operation", number + 1));
        self.plan_in(SECOND, Step::FaultEnd(FaultEnd::PowerLoss { node: number, epoch }));
        true
    }

    fn blackout(&mut self) -> bool {
        if self.nodes.iter().any(SimNode::has_lost_write) {
            return false;
        }
        for node in 0..self.nodes.len() {
            let back = self.fault_random(Fault::Blackout).scale(10 * MILLI, 3 * SECOND);
            if self.nodes[node].live.is_some() {
                self.lose_power(node, back);
            }
        }
        let random = self.fault_random(Fault::Blackout);
        let is_long = random.percent(50);
        let off_us = random.scale(SECOND, OFF_US_MAX);
        if is_long && self.real_time.off_us < OFF_US_MAX {
            self.advance_real_time(off_us);
        }
        true
    }

    fn misdirect(&mut self, number: usize) -> bool {
        let back = self.fault_random(Fault::Misdirection).between(1, 40) * 8 + 128;
        if !self.may_damage() || !self.nodes[number].is_sound() || self.plan.rate(Fault::FailedSync).is_some() {
            return false;
        }
        self.trace.line(self.now, || format!("n{} will write {back} bytes before the correct offset", number + 1));
        let node = &mut self.nodes[number];
        node.disk.misdirect_next(back);
        node.misdirecting = Misdirecting::Armed;
        true
    }

    /// Flips a bit in a closed segment. In the newest batches, recovery can't distinguish a flipped
    /// bit from a torn write.
    fn flip_bit(&mut self, number: usize) -> bool {
        let node = &self.nodes[number];
        if !self.may_damage() || node.damage.is_some() || node.misdirecting != Misdirecting::No || node.loses_power {
            return false;
        }
        let disk = node.disk.memory();
        let mut files = outboard_wal::Disk::list(disk).unwrap_or_default();
        files.retain(|file| file.ends_with(".wal"));
        files.sort();
        // Excludes the last files: damage in the last batch looks like a torn write, and the last
        // file may be an unused, preallocated one.
        files.truncate(files.len().saturating_sub(2));
        if files.is_empty() {
            return false;
        }
        let random = self.fault_streams.get_mut(&Fault::BitFlip).expect("every fault has a stream");
        let file = random.pick(&files).clone();
        let bytes = disk.bytes_of(&file).map_or(0, |bytes| bytes.len() as u64);
        let offset = random.below(bytes.max(1));
        let bit = random.below(8) as u8;
        if !disk.flip_bit(&file, offset, bit) {
            return false;
        }
        self.trace.line(self.now, || format!("n{}: bit {bit} of byte {offset} in {file} is flipped", number + 1));
        self.nodes[number].damage = Some(Damage::Bit { file, offset, bit });
        true
    }

    /// Deletes the log and the tables of a node but keeps its directory and identity, as a careless
    /// operator might.
    fn empty(&mut self, number: usize) -> Result<bool, crate::checks::Violation> {
        let back = self.fault_random(Fault::Emptied).scale(20 * MILLI, 4 * SECOND);
        // The first node of a one-node cluster has no initial peers. Without its data, it correctly
        // refuses to start.
        let has_no_peers = self.plan.nodes == 1 && number == 0;
        if has_no_peers || !self.nodes[number].is_sound() || !self.may_damage() {
            return Ok(false);
        }
        self.settle(number)?;
        self.trace.line(self.now, || format!("the log and the tables of n{} are deleted", number + 1));
        self.end_process(number);
        let plan = self.plan;
        let node = &mut self.nodes[number];
        node.disk = SimDisk::new(plan.mutation);
        node.store = Arc::new(SimStore::new(plan.mutation.filter(|_| number == 0)));
        node.past.clear();
        node.lost = true;
        self.plan_in(back, Step::Start { node: number });
        Ok(true)
    }

    fn fill_disk(&mut self, number: usize) -> bool {
        let lasts = self.fault_random(Fault::DiskFull).scale(200 * MILLI, 5 * SECOND);
        let node = &mut self.nodes[number];
        if !node.is_sound() {
            return false;
        }
        node.disk.memory().limit_bytes(Some(0));
        node.full = true;
        self.trace.line(self.now, || format!("the log disk of n{} is full", number + 1));
        self.plan_in(lasts, Step::FaultEnd(FaultEnd::DiskSpace(number)));
        true
    }

    pub(crate) fn on_fault_end(&mut self, end: FaultEnd) -> Checked {
        if self.heal.is_some() {
            return Ok(());
        }
        match end {
            FaultEnd::Unblock { links, breaks } => {
                for (from, to) in links {
                    self.links.unblock(from, to, breaks);
                    self.schedule_link_check(from, to, SECOND);
                }
            }
            FaultEnd::DiskSpace(number) => self.free_disk_space(number),
            FaultEnd::FastLog(number) => self.nodes[number].slow_log = 1,
            FaultEnd::FastTables(number) => self.nodes[number].slow_tables = 1,
            FaultEnd::HealthyDisks => self.sick_disks = Default::default(),
            FaultEnd::Room => self.queues.has_room = true,
            FaultEnd::Drain => self.drain_queues(),
            FaultEnd::CorrectClock(number) => self.correct_clock(number),
            FaultEnd::PowerLoss { node, epoch } => {
                if self.nodes[node].epoch == epoch && self.nodes[node].loses_power {
                    self.lose_power(node, 50 * MILLI);
                }
            }
        }
        Ok(())
    }

    pub(crate) fn free_disk_space(&mut self, number: usize) {
        self.nodes[number].disk.memory().limit_bytes(None);
        self.nodes[number].full = false;
    }
}

/// Returns the names of these nodes for the trace.
fn names(nodes: impl Iterator<Item = usize>) -> String {
    nodes.map(|node| format!("n{}", node + 1)).collect::<Vec<_>>().join(", ")
}

/// Returns all directed pairs of different nodes.
fn pairs(count: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..count).flat_map(move |one| (0..count).filter(move |other| *other != one).map(move |other| (one, other)))
}
