//! One simulated node: its disks, its pending input and its faults. `lifecycle` starts and ends its
//! processes, and `steps` runs them.

use crate::checks::DurableLog;
use crate::clients::Ticket;
use crate::clocks::Clocks;
use crate::disk::SimDisk;
use crate::engines::Engines;
use crate::plan::{MILLI, Plan};
use crate::random::Random;
use crate::store::SimStore;
use bytes::Bytes;
use outboard_node::stepped::{ListenerClient, Now, SteppedNode, Waiting};
use outboard_raft::{NodeId, Position};
use outboard_store::View;
use outboard_wal::MemDisk;
use outboard_wire::client::{Owner, Request};
use outboard_wire::command::Digest;
use outboard_wire::lineage::Sightings;
use outboard_wire::standby::Rejoining;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// Pending input for a node's event loop.
#[derive(Debug)]
pub(crate) enum Input {
    Frame { from: usize, bytes: Bytes },
    PeerUp(usize),
    PeerDown(usize),
    PeerStopped(NodeId),
    Disowned(bool),
    Request { ticket: Ticket, owner: Owner, request: Request },
    ListenerRequest { ticket: Ticket, client: ListenerClient, request: Request },
    SnapshotSent { to: NodeId, at: Position, ok: bool },
    Component { digest: Digest, is_found: bool },
    Stop,
}

/// Damage to a log that the next start must detect.
#[derive(Clone, Debug)]
pub(crate) enum Damage {
    /// A flipped bit. Flipping it again repairs it.
    Bit { file: String, offset: u64, bit: u8 },
    /// A misdirected write that was followed by synced ones.
    Misdirected,
}

/// Progress of a misdirected write. The log can't detect it before a later batch is written.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Misdirecting {
    No,
    Armed,
    /// The write has happened.
    Landed,
}

/// A simulated node, running or not.
pub(crate) struct SimNode {
    pub(crate) id: NodeId,
    pub(crate) disk: SimDisk,
    pub(crate) store: Arc<SimStore>,
    /// Peers that the node knew when it joined. It connects to them before it has an address book.
    pub(crate) known: BTreeSet<NodeId>,
    /// Peers in the address book when it was last read.
    pub(crate) directory: BTreeSet<NodeId>,
    /// Peers that have rejected the node in this epoch because it was removed.
    pub(crate) rejected_by: BTreeSet<NodeId>,
    /// Components on the node's disk.
    pub(crate) components: BTreeSet<Digest>,
    pub(crate) live: Option<SteppedNode>,
    /// Number of starts and ends of the process. Identifies one run of it.
    pub(crate) epoch: u64,
    /// The node has started before, so its directory records that a log exists.
    pub(crate) begun: bool,
    /// The last data loss that the log has recorded.
    pub(crate) last_loss: u64,
    /// What its directory records about the peers.
    pub(crate) sightings: Sightings,
    /// The node has returned from a copy at some time.
    pub(crate) was_copy: bool,
    /// The node has run with the read lease turned on, which its directory records.
    pub(crate) had_read_lease: bool,
    /// The reads that the lease of the running process has confirmed.
    pub(crate) lease_reads: u64,
    pub(crate) paused_until: u64,
    /// The index of the last long write in its log.
    pub(crate) granted: u64,
    pub(crate) durable_log: DurableLog,
    pub(crate) damage: Option<Damage>,
    pub(crate) misdirecting: Misdirecting,
    /// The node had lost data at its last start.
    pub(crate) lost: bool,
    /// The node has removed wrong or damaged tables and has not installed a snapshot yet.
    pub(crate) diverged: bool,
    /// The order to give up its data, which the next start carries out.
    pub(crate) order: Option<Rejoining>,
    /// The node refused to start and stays down until the faults have ended.
    pub(crate) refused: bool,
    /// The node does not come back, because its data is lost for good or it was removed.
    pub(crate) is_removed: bool,
    /// The power fails as soon as the node's disk stops.
    pub(crate) loses_power: bool,
    pub(crate) full: bool,
    /// Factor by which the disks are slower.
    pub(crate) slow_log: u64,
    pub(crate) slow_tables: u64,
    pub(crate) clocks: Clocks,
    pub(crate) tick_us: u64,
    /// Log and tables before the last batches, for mutations that restore them.
    pub(crate) past: VecDeque<(MemDisk, Arc<dyn View>)>,
    pub(crate) inbox: Vec<Input>,
    pub(crate) waiting: Vec<(Ticket, Waiting, u64)>,
    pub(crate) wake_planned: bool,
    pub(crate) log_planned: bool,
    pub(crate) tables_planned: bool,
    pub(crate) queries_planned: bool,
}

impl SimNode {
    pub(crate) fn new(number: usize, plan: &Plan, engines: &Engines) -> SimNode {
        let mut random = Random::of(plan.seed ^ number as u64, "node");
        SimNode {
            id: NodeId(number as u64 + 1),
            disk: SimDisk::new(plan.mutation),
            store: Arc::new(SimStore::new(plan.mutation.filter(|_| number == 0))),
            known: (1..=plan.nodes).map(NodeId).collect(),
            directory: BTreeSet::new(),
            rejected_by: BTreeSet::new(),
            components: BTreeSet::from([Digest(engines.all()[plan.engine].digest().0)]),
            live: None,
            epoch: 0,
            begun: false,
            last_loss: 0,
            sightings: Sightings::default(),
            was_copy: false,
            had_read_lease: false,
            lease_reads: 0,
            paused_until: 0,
            granted: 0,
            durable_log: DurableLog::default(),
            damage: None,
            misdirecting: Misdirecting::No,
            lost: false,
            diverged: false,
            order: None,
            refused: false,
            is_removed: false,
            loses_power: false,
            full: false,
            slow_log: 1,
            slow_tables: 1,
            clocks: Clocks::new(random.number()),
            tick_us: 50 * MILLI * random.between(90, 110) / 100,
            past: VecDeque::new(),
            inbox: Vec::new(),
            waiting: Vec::new(),
            wake_planned: false,
            log_planned: false,
            tables_planned: false,
            queries_planned: false,
        }
    }

    pub(crate) fn clock(&self, now_us: u64) -> Now {
        self.clocks.read(now_us)
    }

    /// Returns the running node if it is still in this epoch.
    pub(crate) fn of_epoch(&mut self, epoch: u64) -> Option<&mut SteppedNode> {
        if self.epoch == epoch { self.live.as_mut() } else { None }
    }

    /// Returns whether the log has a misdirected write that it can't detect yet.
    pub(crate) fn has_lost_write(&self) -> bool {
        match self.misdirecting {
            Misdirecting::No => false,
            Misdirecting::Armed => self.disk.has_misdirected(),
            Misdirecting::Landed => true,
        }
    }

    /// Returns whether the node has lost data that its peers have not restored yet.
    pub(crate) fn is_suspended(&self) -> bool {
        // A node whose data is complete again remains suspended after a restart until its log says
        // so.
        self.lost && self.live.as_ref().is_none_or(|live| live.raft().is_suspended() || live.records_data_loss())
    }

    /// Returns whether the node's disks lack durable data, or may turn out to.
    pub(crate) fn is_missing_data(&self) -> bool {
        self.damage.is_some()
            || self.store.was_damaged()
            || self.is_suspended()
            || self.misdirecting != Misdirecting::No
            || self.is_removed
    }

    /// Returns whether the disks have no pending fault that must not be combined with another.
    pub(crate) fn is_sound(&self) -> bool {
        self.live.is_some()
            && self.damage.is_none()
            && !self.store.was_damaged()
            && !self.is_suspended()
            && self.misdirecting == Misdirecting::No
            && !self.loses_power
            && !self.full
            && !self.refused
            && !self.is_removed
    }
}
