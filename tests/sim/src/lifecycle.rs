//! Starts and ends the processes of a simulated node: recovery, refused starts, stops, halts, kills
//! and power losses.

use crate::checks::{Checked, violation};
use crate::disk::SimDisk;
use crate::faults::FaultEnd;
use crate::mutation::Mutation;
use crate::node::{Damage, Input, Misdirecting};
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use crate::store::SimStore;
use outboard_node::stepped::{CALL_WAIT, Settings, SteppedNode};
use outboard_node::{Durability, Halt, HaltKind, StartError};
use outboard_raft::{Config, NodeId};
use outboard_wal::{CrashOutcome, Options};
use outboard_wire::command::Digest;
use outboard_wire::entry_limits::{EntryLimits, Limit};
use outboard_wire::limits::reads::SHORT_READ_FUEL_MAX;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Cluster ID. All simulations share it.
const CLUSTER: u128 = 0x5eed;

impl Simulation<'_> {
    /// Starts a node, for the first time or again.
    pub(crate) fn on_start(&mut self, number: usize) -> Checked {
        let node = &mut self.nodes[number];
        if node.live.is_some() || node.refused || node.is_removed {
            return Ok(());
        }
        node.epoch += 1;
        if self.should_inject(Fault::EnginesLost) {
            self.lose_engines(number);
        }
        self.maybe_lose_power_during_start(number);
        let mut settings = self.settings(number);
        let node = &mut self.nodes[number];
        node.clocks.on_start(self.now);
        let now = node.clock(self.now);
        node.components.insert(Digest(settings.engine.digest().0));

        if let Some(order) = &node.order {
            match SteppedNode::give_up_log(&settings, Box::new(node.disk.clone()), order, now) {
                Ok(loss) => settings.last_loss = loss,
                Err(error) => return self.on_start_refused(number, error),
            }
            self.on_history_given_up(number);
        }

        let node = &self.nodes[number];
        let opened = SteppedNode::open(settings, Box::new(node.disk.clone()), node.store.clone(), now);
        self.trace.note(&[1, self.now, number as u64, u64::from(opened.is_ok())]);
        match opened {
            Ok(live) => self.on_started(number, live),
            Err(StartError::DamagedTables(what)) => self.on_damage_found(number, &what),
            Err(error) => self.on_start_refused(number, error),
        }
    }

    /// Deletes components of a node, but only those that enough other nodes have.
    fn lose_engines(&mut self, number: usize) {
        self.trace.line(self.now, || format!("n{} loses components of its engines", number + 1));
        let others = self.nodes.iter().enumerate().filter(|(other, node)| *other != number && !node.is_removed);
        let held: Vec<BTreeSet<Digest>> = others.map(|(_, node)| node.components.clone()).collect();
        let minority = (self.nodes.len() - 1) / 2;
        let is_rare = |digest: &Digest| held.iter().filter(|held| held.contains(digest)).count() <= minority;
        self.nodes[number].components.retain(is_rare);
    }

    /// May cut the power while a node recovers.
    fn maybe_lose_power_during_start(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        if self.heal.is_some() || self.plan.rate(Fault::PowerLossInStep).is_none() || node.damage.is_some() || node.full
        {
            return;
        }
        let random = self.fault_streams.get_mut(&Fault::PowerLossInStep).expect("every fault has a stream");
        if random.percent(20) {
            let disk = node.disk.memory();
            disk.stop_at(disk.steps() + random.below(10), random.below(200) as usize);
            node.loses_power = true;
            self.figures.count(Fault::PowerLossInStep);
            let epoch = node.epoch;
            self.plan_in(SECOND, Step::FaultEnd(FaultEnd::PowerLoss { node: number, epoch }));
        }
    }

    fn settings(&mut self, number: usize) -> Settings {
        let (read_lease, election_timeout) = self.draw_lease_settings(number);
        let node = &self.nodes[number];
        let components = node.components.iter().filter_map(|digest| self.engines.find(digest)).cloned();
        let lacks_engine = self.maintenance.lacks_engine(number);
        let waits_for_calls = node.begun && self.plan.mutation != Some(Mutation::CallsNotAwaited);
        Settings {
            node: node.id,
            voters: (1..=self.plan.nodes).map(NodeId).collect(),
            cluster: CLUSTER,
            begun: node.begun,
            call_wait: if waits_for_calls { CALL_WAIT } else { Duration::ZERO },
            sightings: node.sightings.clone(),
            dir: None,
            diverged: node.diverged,
            compare_pause: Duration::from_micros(self.plan.compare_us),
            last_loss: node.last_loss,
            seed: self.plan.seed.wrapping_mul(0x9e37_79b9).wrapping_add(node.epoch << 8 | node.id.0),
            election_timeout,
            read_lease,
            limits: if self.plan.narrow { narrow } else { |config| config },
            wal: Options { segment_bytes: self.plan.segment_bytes, sync: true },
            log_keep_bytes: self.plan.log_keep_bytes,
            format_level: self.plan.format_level(),
            entry_fuel: if self.plan.has_greedy_clients { EntryLimits::default().get(Limit::Fuel) } else { 16_000_000 },
            durability: Durability::Sync,
            // Some seeds treat every read as a long one.
            short_read_fuel: if self.plan.seed.is_multiple_of(4) { 1 } else { SHORT_READ_FUEL_MAX },
            sandbox: self.engines.sandbox.clone(),
            engine: self.engines.all()[self.plan.engine + usize::from(lacks_engine)].clone(),
            components: components.filter(|_| !lacks_engine).collect(),
        }
    }

    fn on_started(&mut self, number: usize, live: SteppedNode) -> Checked {
        let node = &mut self.nodes[number];
        node.begun = true;
        node.lease_reads = 0;
        node.last_loss = node.last_loss.max(live.wal().data_loss().map_or(0, |loss| loss.loss_id));
        let last = live.raft().last();
        let commit = live.raft().commit();
        self.trace.line(self.now, || format!("{} starts; its log ends at {last}, its tables at {commit}", node.id));
        self.trace.note(&[2, live.raft().term().0, last.index.0, commit.0]);
        // The node has detected that it lost data. If its votes or acknowledgements still count,
        // the checks must find that.
        node.lost = live.raft().is_suspended();
        node.diverged &= node.lost;
        if !tolerates_data_loss(self.plan.mutation) && !node.lost {
            self.checks.on_recovered(&live, &node.durable_log)?;
        }
        if let Some(Damage::Misdirected) = node.damage {
            // The damaged part had been compacted or freed.
            self.figures.damage_harmless += 1;
            node.damage = None;
        }
        if let Some(Damage::Bit { file, .. }) = &node.damage
            && node.disk.memory().bytes_of(file).is_none()
        {
            // The damaged log was abandoned.
            self.figures.damage_reported += 1;
            node.damage = None;
        }
        node.durable_log.hard_state = live.wal().hard_state();
        node.durable_log.last = live.wal().last();
        node.live = Some(live);
        let epoch = node.epoch;
        let tick_us = node.tick_us;
        let phase = self.streams.times.below(tick_us);
        self.plan_in(phase, Step::Tick { node: number, epoch });
        let persist = self.streams.times.between(self.plan.persist_us / 2, self.plan.persist_us);
        self.plan_in(persist, Step::Persist { node: number, epoch });
        self.check_links(number, 500 * MILLI);
        self.watch_if_stray(number)?;
        self.settle(number)
    }

    fn on_start_refused(&mut self, number: usize, error: StartError) -> Checked {
        let node = &mut self.nodes[number];
        self.trace.line(self.now, || format!("{} does not start: {error}", node.id));
        let failing = self.plan.rate(Fault::FailedSync).is_some();
        if matches!(error, StartError::Corrupt(_)) && node.damage.is_some() {
            self.figures.damage_reported += 1;
            node.refused = true;
            node.is_removed = matches!(node.damage, Some(Damage::Misdirected));
            if self.heal.is_some() {
                self.repair(number);
                self.plan_in(100 * MILLI, Step::Start { node: number });
            }
        } else if node.loses_power {
            self.lose_power(number, 50 * MILLI);
        } else if matches!(error, StartError::Full(_)) && node.full
            || matches!(error, StartError::Folder { .. }) && (failing || self.plan.rate(Fault::FailedPersist).is_some())
        {
            let after = self.streams.times.scale(100 * MILLI, SECOND);
            self.plan_in(after, Step::Start { node: number });
        } else {
            return violation("start", format!("{} does not start: {error}", node.id));
        }
        Ok(())
    }

    /// Handles the end of a process that the operator stopped.
    pub(crate) fn on_stopped(&mut self, number: usize) -> Checked {
        self.settle(number)?;
        self.cancel_misdirection(number);
        let node = &mut self.nodes[number];
        let Some(live) = node.live.take() else { return Ok(()) };
        let closed = live.close();
        self.trace.line(self.now, || format!("{} stops cleanly", node.id));
        if closed.is_err() && node.loses_power {
            self.lose_power(number, 50 * MILLI);
            return Ok(());
        }
        self.close_process(number);
        let after = self.streams.times.scale(10 * MILLI, 3 * SECOND);
        self.plan_in(after, Step::Start { node: number });
        Ok(())
    }

    /// Handles a node that halts, and checks that it had a reason.
    pub(crate) fn on_halt(&mut self, number: usize, halt: Halt) -> Checked {
        let is_old_copy = self.is_old_copy(number);
        let node = &mut self.nodes[number];
        self.trace.line(self.now, || format!("{} halts: {}", node.id, halt.reason));
        self.trace.note(&[9, self.now, number as u64]);
        if node.loses_power {
            self.lose_power(number, 50 * MILLI);
            return Ok(());
        }
        let explained = match halt.kind {
            HaltKind::Full => node.full,
            HaltKind::Disk => {
                [Fault::FailedSync, Fault::FailedPersist].iter().any(|fault| self.plan.rate(*fault).is_some())
            }
            HaltKind::Corruption => node.damage.is_some() || node.misdirecting == Misdirecting::Landed || is_old_copy,
            HaltKind::DamagedTables
            | HaltKind::Machine
            | HaltKind::NewerFormat
            | HaltKind::Removed
            | HaltKind::TooLittleMemory
            | HaltKind::Fenced => false,
        };
        if !explained {
            return violation("halts", format!("{} halts although no fault explains it: {}", node.id, halt.reason));
        }
        self.end_process(number);
        let node = &mut self.nodes[number];
        node.store = Arc::new(node.store.after_kill());
        let after = self.streams.times.scale(10 * MILLI, 3 * SECOND);
        self.plan_in(after, Step::Start { node: number });
        Ok(())
    }

    /// Restarts a node with empty tables, which a snapshot has to fill.
    pub(crate) fn restart_without_tables(&mut self, number: usize) {
        self.end_process(number);
        let plan = self.plan;
        let node = &mut self.nodes[number];
        node.store = Arc::new(SimStore::new(plan.mutation.filter(|_| number == 0)));
        node.past.clear();
        node.diverged = true;
        node.lost = true;
        let after = self.streams.times.scale(10 * MILLI, SECOND);
        self.plan_in(after, Step::Start { node: number });
    }

    /// Ends the process; its disks keep everything that was written.
    pub(crate) fn kill(&mut self, number: usize, back_after_us: u64) {
        self.trace.line(self.now, || format!("n{} is killed", number + 1));
        self.end_process(number);
        let node = &mut self.nodes[number];
        node.store = Arc::new(node.store.after_kill());
        self.plan_in(back_after_us, Step::Start { node: number });
    }

    /// Cuts the power: each write that was not synced is kept, lost or torn at random.
    pub(crate) fn lose_power(&mut self, number: usize, back_after_us: u64) {
        self.trace.line(self.now, || format!("n{} loses power", number + 1));
        self.end_process(number);
        let random = &mut self.streams.disk;
        let mode = random.below(4);
        let node = &mut self.nodes[number];
        node.disk.memory().crash_with(|_, bytes| match (mode, random.below(3)) {
            (0, _) | (1 | 2, 0) => CrashOutcome::Lost,
            (1, 1) => CrashOutcome::Torn(random.below(bytes as u64 + 1) as usize),
            (1 | 2, _) | (3.., _) => CrashOutcome::Kept,
        });
        node.store = Arc::new(node.store.after_power_loss(random));
        self.restore_past_state(number);
        let node = &mut self.nodes[number];
        node.loses_power = false;
        if node.full {
            // The crash has reset this limit.
            node.disk.memory().limit_bytes(Some(0));
        }
        self.plan_in(back_after_us, Step::Start { node: number });
    }

    /// Restores an earlier state of the disks, a mutation that the checks must find.
    fn restore_past_state(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        if let Some((log, tables)) = node.past.drain(..).next() {
            node.disk = SimDisk::over(log, self.plan.mutation);
            if self.plan.mutation == Some(Mutation::DiskGoesBack) {
                node.store = Arc::new(node.store.restored_to(&tables));
            }
        }
    }

    /// Cancels a misdirected write when a node ends before it happens or before recovery could
    /// detect it, because the loss would look like a torn write.
    pub(crate) fn cancel_misdirection(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        match node.misdirecting {
            Misdirecting::No => {}
            Misdirecting::Armed if !node.disk.has_misdirected() => node.disk.cancel_misdirection(),
            Misdirecting::Armed | Misdirecting::Landed => {
                node.is_removed = true;
                node.damage = Some(Damage::Misdirected);
            }
        }
        node.misdirecting = Misdirecting::No;
    }

    /// Ends a process that has failed.
    pub(crate) fn end_process(&mut self, number: usize) {
        self.queues.outages.on_failure(number, self.now);
        self.close_process(number);
    }

    /// Ends a process, and its connections with it.
    fn close_process(&mut self, number: usize) {
        self.cancel_misdirection(number);
        self.real_time.ended_us = Some(self.real_us());
        let node = &mut self.nodes[number];
        node.live = None;
        node.epoch += 1;
        node.paused_until = 0;
        node.rejected_by.clear();
        node.wake_planned = false;
        node.log_planned = false;
        node.tables_planned = false;
        node.queries_planned = false;
        let inbox = std::mem::take(&mut node.inbox);
        let waiting = std::mem::take(&mut node.waiting);
        let unprocessed = inbox.into_iter().filter_map(|input| match input {
            Input::Request { ticket, .. } | Input::ListenerRequest { ticket, .. } => Some(ticket),
            Input::Frame { .. }
            | Input::PeerUp(_)
            | Input::PeerDown(_)
            | Input::PeerStopped(_)
            | Input::Disowned(_)
            | Input::SnapshotSent { .. }
            | Input::Component { .. }
            | Input::Stop => None,
        });
        for ticket in unprocessed.chain(waiting.into_iter().map(|(ticket, ..)| ticket)) {
            self.send_response(ticket, None);
        }
        for peer in 0..self.nodes.len() {
            self.links.cut(number, peer);
        }
        self.check_links(number, 3 * SECOND);
    }
}

/// Returns whether the mutation makes disks lose durable data; then the other checks must find
/// that.
fn tolerates_data_loss(mutation: Option<Mutation>) -> bool {
    match mutation {
        Some(Mutation::SyncsDropped | Mutation::AckBeforeSync | Mutation::DiskGoesBack | Mutation::VotesForgotten) => {
            true
        }
        Some(
            Mutation::TablesForgotten
            | Mutation::StaleReads
            | Mutation::EntriesAltered
            | Mutation::WritesInvented
            | Mutation::TableWritesLost
            | Mutation::WakesDropped
            | Mutation::ElementsOvertake
            | Mutation::IdsRenewed
            | Mutation::LeftWaitersTake
            | Mutation::WaitersPoll
            | Mutation::ReturnsOmitted
            | Mutation::ReceiptsDropped
            | Mutation::LossesAllowed
            | Mutation::OrderIgnored
            | Mutation::OverrunsIgnored
            | Mutation::CallsNotAwaited
            | Mutation::ReportsDropped,
        )
        | None => false,
    }
}

/// Returns windows so small that they are always full.
fn narrow(config: Config) -> Config {
    Config {
        append_bytes_max: 400,
        inflight_messages_max: 3,
        inflight_bytes_max: 1_000,
        uncommitted_bytes_max: 4_000,
        cache_bytes_max: 1_500,
        apply_bytes_max: 600,
        ..config
    }
}
