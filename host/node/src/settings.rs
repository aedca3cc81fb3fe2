//! The settings with which a node is started, and its internal timeouts and limits, each with its
//! unit.

use outboard_replica::settings::Durability;
use outboard_wire::limits::MemoryBudget;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The settings of a node. Everything else is stored in its data directory.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    /// The node's directory (see `data_dir.rs`).
    pub data_dir: PathBuf,
    /// The engine component that the cluster starts with if it has none yet. Later, the log
    /// determines which engine is active.
    pub engine: Arc<[u8]>,
    /// When a write is acknowledged.
    pub durability: Durability,
    /// How long the leader may be silent before another node takes over. It must be within
    /// [`ELECTION_TIMEOUTS`](outboard_replica::settings::ELECTION_TIMEOUTS).
    pub election_timeout: Duration,
    /// Whether the node takes part in read leases, with which a leader serves linearizable reads
    /// without asking the other nodes. Reads then depend on the clocks of the machines.
    pub read_lease: bool,
    /// Address to listen on, instead of the one in the data directory.
    pub listen: Option<SocketAddr>,
    /// The address as `host:port` at which others reach the node, if it is not the one that it
    /// listens on. If it is not the registered one, the node tells the cluster.
    pub advertise: Option<String>,
    /// The current address of some member as `host:port`, from which the node finds peers that are
    /// not at their registered addresses.
    pub seed: Option<String>,
    /// The memory budget of the node.
    pub memory: MemoryBudget,
    /// Segment size of the log, and how the log and the tables are checked for damage.
    pub log: LogOptions,
    /// Free disk space to keep, in bytes. If a voter has less, the cluster rejects writes that add
    /// data.
    ///
    /// The default is 5 % of the disk, but at least 1 GiB, at most 4 GiB, and never more than a
    /// quarter of the disk. It is higher while merging the tables' files needs more space.
    pub disk_reserve: Option<u64>,
    /// Number of threads for short reads. The default depends on the cores and the memory budget.
    pub read_threads: Option<usize>,
    /// The file that gets the audit trail as JSON lines, or `-` for stdout. The default is in the data
    /// directory.
    pub audit_log: Option<PathBuf>,
    /// Whether engines are compiled in a process of their own. The program must support this: see
    /// [`outboard_sandbox::run_as_compiler`].
    pub compiles_apart: bool,
    /// The highest format level that the node supports. Always [`outboard_wire::FORMAT_LEVEL`],
    /// except in tests of upgrades.
    pub format_level: u8,
}

/// Segment size of the log, and how fast the log and the tables are read again to detect damage.
#[derive(Clone, Debug)]
pub struct LogOptions {
    /// Size of a log segment, in bytes.
    pub segment_bytes: u64,
    /// Rate at which closed segments and the tables are checked, in bytes per second. Large tables
    /// are checked faster.
    pub scrub_bytes_per_second: u64,
    /// Pause between two checks of all segments, and the longest one for the tables.
    pub scrub_pause: Duration,
    /// Pause between two comparisons of the whole content of the tables with that of the peers.
    pub compare_pause: Duration,
}

impl Default for LogOptions {
    fn default() -> LogOptions {
        LogOptions {
            segment_bytes: outboard_wal::Options::default().segment_bytes,
            scrub_bytes_per_second: 8 << 20,
            scrub_pause: Duration::from_secs(600),
            compare_pause: Duration::from_secs(60),
        }
    }
}

/// How often the tables are made durable if at least [`PERSIST_ENTRIES_MIN`] entries were applied
/// since the last time.
///
/// The tables also become durable when much is written, and before too much of the log depends on
/// it (`disk_space.rs`). After a restart, the node reapplies the entries that were not durable.
pub(crate) const PERSIST_EVERY: Duration = Duration::from_secs(60);
/// The tables are made durable when a restart after a crash would need this much processor time to
/// apply the entries again. It also reapplies those that were applied during the flush, and has ten
/// seconds for everything.
pub(crate) const REPLAY_TIME_MAX: Duration = Duration::from_secs(5);
/// Fewer entries are not worth a separate file, until [`PERSIST_FEW_EVERY`] has passed.
pub(crate) const PERSIST_ENTRIES_MIN: u64 = 1_000;
/// How often the tables are made durable if anything was applied, so that the log is not the only
/// copy for long.
pub(crate) const PERSIST_FEW_EVERY: Duration = Duration::from_secs(600);
/// Size of the batches in which entries are written to the store, in bytes of commands.
pub(crate) const APPLY_BATCH_BYTES: usize = 4 << 20;
/// Size of the log entries that are loaded into memory at startup, in bytes. The core reads older
/// entries from disk when it needs them.
pub(crate) const START_TAIL_BYTES: usize = 16 << 20;
/// Maximum size of the applied entries that stay in memory, in bytes. Followers that lag further
/// get theirs from disk.
pub(crate) const APPLIED_ENTRIES_BYTES_MAX: usize = 16 << 20;
/// Maximum number of requests that the query worker takes at once. In between, it switches to the
/// latest published state.
pub(crate) const QUERY_BATCH: usize = 256;
