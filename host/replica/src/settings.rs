//! The settings of the core, and its timeouts, each with its unit.

use crate::event::Now;
use outboard_state::control::Member;
use outboard_wire::command::EngineRecord;
use outboard_wire::limits::MemoryBudget;
use outboard_wire::lineage::Sightings;
use outboard_wire::metrics::Metrics;
use outboard_wire::report::Repair;
use outboard_wire::status::Divergence;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// The settings of the core.
pub struct CoreSettings {
    /// Name and address of this node. The replicated directory may not list the node yet.
    pub own: Member,
    /// The id of the cluster.
    pub cluster: String,
    /// How often the cluster was recovered or promoted.
    pub incarnation: u64,
    /// Whether a promoted standby has taken the place of the cluster.
    pub is_superseded: bool,
    /// How long the node waits before it stands for election: [`CALL_WAIT`], or zero at its first start.
    pub call_wait: Duration,
    /// What earlier runs have seen of the peers, and which entries were safe.
    pub sightings: Sightings,
    /// When a write is acknowledged.
    pub durability: Durability,
    /// Whether this node takes part in read leases.
    pub read_lease: LeaseSetting,
    /// The engine that this node proposes if the cluster does not have one yet.
    pub own_engine: EngineRecord,
    /// The name of the archive that this node is told to keep.
    pub own_archive: Option<String>,
    /// Set if the tables were discarded because they differed from a majority's, and no snapshot
    /// has replaced them yet.
    pub restoring: Option<Divergence>,
    /// What is damaged, if the tables were set aside and the data is not restored yet.
    pub table_damage: Option<String>,
    /// When the tables were discarded because they had diverged, oldest first.
    pub repairs: Vec<Repair>,
    /// Pause between two comparisons of the whole content of the tables with that of the peers.
    pub compare_pause: Duration,
    /// How much log to keep although the durable tables contain it, in bytes. Followers that lag
    /// read it.
    pub log_keep_bytes: u64,
    /// Size of the entries that may be applied before the tables must be made durable, in bytes.
    pub log_unpersisted_bytes: u64,
    /// The memory budget of the node.
    pub memory: MemoryBudget,
    /// The fuel that this node proposes for an entry unless an admin has chosen it.
    pub default_fuel: u64,
    /// What the node measures. It outlives the core.
    pub metrics: Arc<Metrics>,
    /// The time at which the core starts.
    pub now: Now,
}

/// Whether a node takes part in read leases, now and in its earlier runs.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum LeaseSetting {
    /// It never has.
    NeverOn,
    /// It asks for promises while it leads, and gives them while it follows.
    On,
    /// It no longer does, but a leader may still rely on a promise of an earlier run.
    TurnedOff,
}

impl LeaseSetting {
    /// The setting of a run with the lease on or off, given whether it `was_on` in any earlier run.
    pub fn new(is_on: bool, was_on: bool) -> LeaseSetting {
        match (is_on, was_on) {
            (true, _) => LeaseSetting::On,
            (false, true) => LeaseSetting::TurnedOff,
            (false, false) => LeaseSetting::NeverOn,
        }
    }
}

/// When a write is acknowledged.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Durability {
    /// When it is on the disks of a majority.
    Sync,
    /// When it is in the memory of a majority. A power failure of several nodes at once may lose
    /// it. For temporary clusters only.
    None,
}

impl Durability {
    /// The name that `status` shows.
    pub fn name(self) -> &'static str {
        match self {
            Durability::Sync => "sync",
            Durability::None => "none",
        }
    }
}

/// The lowest format level of a release that can be in one cluster with this version.
pub const RELEASED_LEVEL_MIN: u8 = 3;

/// Interval between two ticks of the core. All values in ticks refer to it.
pub const TICK: Duration = Duration::from_millis(50);

/// Converts a time to ticks, rounding up.
pub const fn ticks(time: Duration) -> u32 {
    time.as_micros().div_ceil(TICK.as_micros()) as u32
}

/// The default election timeout. A follower starts an election after one to two timeouts without a
/// message from the leader. With 300 ms, pauses of a fully loaded machine depose a leader within
/// minutes.
pub const ELECTION_TIMEOUT: Duration = Duration::from_millis(600);

/// The election timeouts that a node accepts. The shortest lasts three heartbeats.
pub const ELECTION_TIMEOUTS: RangeInclusive<Duration> = Duration::from_millis(300)..=Duration::from_secs(60);

/// How long a node that restarts waits for the calls of members that it may never have heard of,
/// before it stands for election. Each of them calls at least once a second.
pub const CALL_WAIT: Duration = Duration::from_millis(1_500);

/// A leader sends a heartbeat every 2 ticks (100 ms).
pub const HEARTBEAT_TICKS: u32 = 2;

/// Interval at which nodes exchange state hashes and clock readings, and check for staged engines:
/// 20 ticks (1 s).
pub(crate) const STATE_HASH_TICKS: u32 = 20;

/// How long a node that is stopping tries to transfer leadership. No single attempt of any node
/// takes longer either.
pub(crate) const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a leader that is stopping waits for a voter that could serve at once. It then takes any.
pub(crate) const SUCCESSOR_TIMEOUT: Duration = Duration::from_millis(2_500);

/// How long a node that stops or is removed still admits Redis clients after it has told its peers.
/// Each peer tells its listener at its next tick, and a client with the old answer has yet to connect.
pub(crate) const NOTICE_TIME: Duration = Duration::from_millis(250);

/// How long a node that stops or is removed has to finish the commands of its Redis clients.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a node that has sent its clients away waits for the confirmation of replies to pops. If all nodes
/// stop together, the leader sends its clients away [`TRANSFER_TIMEOUT`] after the others.
pub(crate) const DELIVERIES_TIMEOUT: Duration = Duration::from_secs(4);

/// How long `status` waits for the answers of other nodes, in milliseconds.
pub(crate) const STATUS_TIMEOUT_MS: u64 = 1_000;
