//! Every limit of a node, in one place. There are two kinds:
//!
//! - Limits on requests and on log entries. They affect the outcome of an entry, so they are the
//!   same on all nodes of a cluster and count bytes, fuel and entries, never time or free memory.
//!   From format level 5 on, a setting replaces some of them ([`crate::entry_limits`]).
//! - Limits on what one node uses: memory, connections, time. [`MemoryBudget`] divides the memory.
//!   A node that reaches one of these limits rejects new work or disconnects a client; the log is
//!   not affected.

use std::time::Duration;

/// Maximum length of a key, in bytes: 64 KiB minus the prefix that the tables add. It equals
/// `outboard_store::KEY_BYTES_MAX`, which a test in the node crate checks.
pub const KEY_BYTES_MAX: usize = (64 << 10) - 9;
/// Maximum length of a value, and therefore of one command argument, in bytes, unless the engine
/// accepts long arguments.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
/// Maximum length of an argument for an engine that accepts long ones, in bytes: 16 MiB, and room
/// for what a library wraps around such a value. From format level 8 on, the limits can allow more.
pub const LONG_VALUE_BYTES_MAX: usize = 17 << 20;
/// Maximum length of an argument that an admin can allow, in bytes.
pub const RAISED_VALUE_BYTES_MAX: usize = 256 << 20;
/// Maximum number of arguments of a command, including its name, before format level 5.
pub const ARGUMENTS_MAX: usize = 1 << 16;
/// Maximum total size of the arguments of one command, in bytes, before format level 5.
pub const COMMAND_BYTES_MAX: usize = 8 << 20;
/// Maximum size of an engine component, in bytes.
pub const COMPONENT_BYTES_MAX: usize = 64 << 20;
/// Maximum memory of the process that compiles a component, in bytes. A component that needs more
/// is refused.
pub const COMPILER_MEMORY_BYTES_MAX: u64 = 2 << 30;
/// Maximum processor time for compiling a component. A component that needs more is refused.
pub const COMPILER_TIME_MAX: Duration = Duration::from_secs(300);
/// Maximum timeout of a request, in milliseconds.
pub const REQUEST_TIMEOUT_MS_MAX: u32 = 600_000;

/// Maximum size of a record in the tables, key and value together, in bytes. The other limits keep
/// every record below it. A larger record could not be sent in a snapshot, so a node halts before
/// it writes one.
pub const RECORD_BYTES_MAX: usize = 2 << 20;

/// Maximum number of engines that a cluster can register. Further ones are refused until others are
/// removed.
pub const ENGINES_MAX: usize = 256;
/// Number of past changes of the engine that a cluster remembers.
pub const ENGINE_CHANGES_MAX: usize = 64;
/// Maximum number of records that one log entry converts for a new engine. All nodes must use the
/// same number for a change, so another one needs a new format level.
pub const CONVERT_RECORDS_MAX: u32 = 128;
/// Size of the records, in bytes, after which one log entry converts no more of them.
pub const CONVERT_BYTES_MAX: usize = 256 << 10;

/// Maximum number of tables that the checks of a conversion name. Further ones are checked too, and
/// are counted together as `others`.
pub const CHECKED_TABLES_MAX: usize = 256;
/// Maximum length of the reason why a node cannot run an engine, or why a change of the engine has
/// ended, in bytes. Longer reasons are truncated.
pub const ENGINE_REFUSAL_BYTES_MAX: usize = 4 << 10;

/// Maximum number of client sessions in the cluster. When it is exceeded, the client with the most
/// sessions loses its least recently used one.
pub const SESSIONS_MAX: usize = 10_000;
/// Maximum number of sessions of one client. When it is exceeded, the client's least recently used
/// session is closed.
pub const SESSIONS_PER_CLIENT_MAX: usize = 1_000;
/// Maximum distance between the sequence of a request and its `acked_below`, which bounds the
/// unanswered requests of a session. Requests beyond it are rejected.
pub const SESSION_OUTSTANDING_MAX: u64 = 1_024;
/// Maximum total size of the replies that a session keeps for retries, in bytes. When it is
/// exceeded, the oldest replies are discarded.
pub const SESSION_REPLY_BYTES_MAX: usize = 1 << 20;
/// Maximum total size of the replies that all sessions keep, in bytes. When it is exceeded, the
/// client whose sessions keep the most loses its least recently used session.
pub const SESSIONS_REPLY_BYTES_MAX: usize = 32 << 20;
/// Time after which an unused session is closed, in milliseconds of log time.
pub const SESSION_IDLE_MS_MAX: u64 = 3_600_000;

/// Maximum number of watchers in the cluster. When it is exceeded, the client with the most
/// watchers loses its least recently used one.
pub const WATCHERS_MAX: usize = 65_536;
/// Maximum number of watchers of one client. The clients of a node's own listeners count as one
/// client. When it is exceeded, the client's least recently used watcher is invalidated.
pub const WATCHERS_PER_CLIENT_MAX: usize = 32_768;
/// Maximum number of keys of one watcher. Requests beyond it are rejected.
pub const WATCHER_KEYS_MAX: usize = 100_000;
/// Maximum number of keys of one watcher or blocked command before format level 8.
pub const FEW_KEYS_MAX: usize = 1_024;
/// Maximum number of keys of all watchers together. When it is exceeded, the client that watches
/// the most keys loses its least recently used watcher.
pub const WATCHED_KEYS_MAX: usize = 1 << 19;
/// Time after which an unused watcher is invalidated, in milliseconds of log time: a day.
pub const WATCHER_AGE_MS_MAX: u64 = 24 * 3_600_000;

/// Maximum number of commands in a transaction before format level 4.
pub const TRANSACTION_COMMANDS_MAX: usize = 1_024;
/// Maximum number of commands in a transaction at format level 4.
pub const LONG_TRANSACTION_COMMANDS_MAX: usize = 65_536;
/// Maximum total size of the arguments of all commands in a transaction, in bytes, before format
/// level 5.
pub const TRANSACTION_BYTES_MAX: usize = 8 << 20;

/// Maximum fuel for all commands of one log entry together before format level 5, and for one step
/// of a conversion. Fuel counts the instructions of the engine and the work that the host does for
/// it. When it is used up, the whole entry fails.
pub const ENTRY_FUEL_MAX: u64 = 200_000_000;
/// Factor by which the host's work costs more fuel from format level 5 on. A unit then takes about
/// as long in the host as in the engine.
pub const PRICE_FACTOR: u64 = 3;
/// Fuel that lasts for about a second on a free core, from format level 5 on.
pub const FUEL_PER_SECOND: u64 = 5_000_000_000;
/// Maximum fuel of an entry that was not granted the whole limit, and never more than an eighth of
/// that. A write that needs more is deferred, and then runs alone.
pub const SHORT_ENTRY_FUEL_MAX: u64 = PRICE_FACTOR * ENTRY_FUEL_MAX;
/// Maximum number of bytes that all commands of one log entry may write together before format
/// level 5: keys, values and 64 bytes per record.
pub const ENTRY_WRITE_BYTES_MAX: usize = 32 << 20;
/// Maximum total size of the replies to all commands of one log entry before format level 5, in
/// bytes.
pub const ENTRY_REPLY_BYTES_MAX: usize = 8 << 20;
/// Maximum size of the reply to a read command before format level 5, in bytes.
pub const QUERY_REPLY_BYTES_MAX: usize = 16 << 20;
/// Maximum fuel for an engine's `open` function, which fills its caches when an instance starts, at
/// the prices before format level 5. An engine that needs more cannot run.
pub const ENGINE_OPEN_FUEL_MAX: u64 = 50_000_000;
/// Maximum linear memory of one engine instance before format level 5, in bytes.
pub const ENGINE_MEMORY_BYTES_MAX: usize = 64 << 20;

/// Maximum number of state hashes that a node keeps for the newest entries, 40 bytes each. A
/// divergence that began before these entries is located only to the nearest multiple of 256.
pub const STATE_HASHES_RECENT_MAX: usize = 1 << 16;
/// Maximum number of state hashes that a node keeps at multiples of 256, 40 bytes each. Two states
/// without a common index among their hashes are not compared.
pub const STATE_HASHES_KEPT_MAX: usize = 1 << 12;

/// Minimum free disk space that a node reserves, in bytes, unless that is more than a quarter of
/// the disk or the operator has configured another reserve. Below the reserve, the disk counts as
/// full.
pub const DISK_RESERVE_BYTES_MIN: u64 = 1 << 30;
/// Maximum free disk space that a node reserves, in bytes, unless the operator has configured more.
/// Between minimum and maximum, the reserve is 5 % of the disk.
pub const DISK_RESERVE_BYTES_MAX: u64 = 4 << 30;
/// Maximum size of the ballast file, in bytes. It occupies a part of the reserve; a node deletes it
/// to be able to start on a full disk.
pub const DISK_BALLAST_BYTES_MAX: u64 = 256 << 20;
/// Growth of the tables that any command may cause while a voter's disk is full, in bytes. It is enough
/// for a counter that gains a digit, and less than any new record needs.
pub const FULL_DISK_COMMAND_GROWTH_MAX: u64 = 16;
/// Maximum growth of the tables by all such commands together, in bytes.
pub const FULL_DISK_GROWTH_MAX: u64 = 1 << 20;
/// Other writes may use one in this many bytes of a full disk's reserve, or of its free space if that
/// is less. This is the *overdraft*.
pub const CONSUMER_RESERVE_PART: u64 = 8;
/// No job is handed out once one in this many bytes of the overdraft is used. The commits of reads have
/// as much again.
pub const OVERDRAFT_FREE_PART: u64 = 4;
/// With an engine before contract 0.8, writes of one form with which workers record their state may use
/// one in this many bytes of the overdraft. Each job that is taken renews a part of this share.
pub const TRACKING_SHARE_PART: u64 = 16;
/// Maximum growth of the tables by such a write outside of a transaction or script, in bytes.
pub const TRACKING_COMMAND_GROWTH_MAX: u64 = 512;

/// Maximum number of returns whose replies are not confirmed. Beyond it, a write that declares one gets
/// `TRYAGAIN`.
pub const OPEN_RETURNS_MAX: usize = 1 << 19;
/// Maximum size of the returns that a node keeps in memory, in bytes. Further ones are only in its
/// tables.
pub const OPEN_RETURN_BYTES_MAX: usize = 8 << 20;
/// Time for which no node must have claimed a reply before its returns run, unless twice the election
/// timeout is more.
pub const RETURN_DELAY: Duration = Duration::from_secs(3);
/// Maximum number of patterns that exempt keys from returns.
pub const EXEMPT_PATTERNS_MAX: usize = 256;

/// Maximum number of nodes in a cluster. More nodes would make it slower, not safer.
pub const MEMBERS_MAX: usize = 15;
/// Maximum number of node ids that a cluster assigns in its lifetime. No id is assigned twice.
pub const NODE_NUMBERS_MAX: u64 = 10_000;
/// Maximum number of tokens in a cluster.
pub const TOKENS_MAX: usize = 1_000;
/// Maximum number of uses of one token.
pub const TOKEN_USES_MAX: u32 = 1_000;
/// Maximum number of uses of all tokens together. The record of a token lists each public key that
/// joined with it.
pub const TOKEN_USES_ALL_MAX: u64 = 10_000;
/// Maximum time for which a token is valid, in milliseconds: 30 days.
pub const TOKEN_TTL_MS_MAX: u64 = 30 * 24 * 3_600_000;
/// Time for which an expired token is kept, in milliseconds, so that an interrupted join can be
/// completed: 7 days.
pub const TOKEN_KEPT_MS: u64 = 7 * 24 * 3_600_000;
/// Maximum number of clients in a cluster, including revoked ones.
pub const CLIENTS_MAX: usize = 10_000;
/// Maximum length of the name of a node or client, in bytes.
pub const NAME_BYTES_MAX: usize = 64;
/// Maximum length of a node's address, in bytes: a DNS name, a colon and a port.
pub const ADDRESS_BYTES_MAX: usize = 260;

/// Maximum number of pending requests on one node, whatever they wait for. Further ones are
/// answered with `Overloaded`.
pub const PENDING_REQUESTS_MAX: usize = 131_072;
/// Maximum number of requests on one node that wait for a leader or for an engine. Further ones are
/// answered with `Overloaded`.
pub const PARKED_REQUESTS_MAX: usize = 16_384;
/// Maximum number of requests from this node's own listeners (Redis) that one iteration of the
/// event loop handles. The others wait for the next iteration.
pub const GATEWAY_TURN_REQUESTS: usize = 1_024;
/// Maximum total size of the arguments of such requests in one iteration of the event loop, in
/// bytes. The request that exceeds it is the last one of the iteration.
pub const GATEWAY_TURN_BYTES: usize = 256 << 10;

/// Maximum number of requests on one node that wait for changes of the data. Further ones are
/// answered with `Overloaded`.
pub const CHANGES_WAITING_MAX: usize = 32_768;
/// Maximum time for which a node lets a client wait for changes. After that, the client gets an
/// empty response and asks again, so that it notices when the node has lost its leader.
pub const CHANGES_WAIT_MAX: Duration = Duration::from_secs(10);
/// Size from which a response with changes is complete, in bytes. The client asks for the rest.
pub const CHANGES_REPLY_BYTES: usize = 1 << 20;

/// Maximum number of keys at which one blocked command waits. Beyond it, the command fails.
pub const WAIT_KEYS_MAX: usize = 100_000;
/// Maximum number of keys at which all blocked commands together wait. Further ones are answered
/// with `Overloaded`, and ask again. A command's keys beyond the first 1,024 count as 1/32 each.
pub const WAITED_KEYS_MAX: usize = 200_000;
/// Time within which a blocked command must use its turn. After that, the next one gets a turn too.
pub const TURN_TIME: Duration = Duration::from_millis(100);
/// Maximum total size of the messages that the commands of one log entry publish and of the keys
/// that they wake, in bytes, before format level 5.
pub const ENTRY_MESSAGE_BYTES_MAX: usize = 8 << 20;

/// Maximum number of connections from QUIC clients to one node. When it is exceeded, the client
/// with the most connections loses the one that has been idle for longest. A new connection is
/// refused if its client already has as many as that one. Connections from peers do not count.
pub const CLIENT_CONNECTIONS_MAX: usize = 4_096;
/// Maximum number of connections of one QUIC client, which is identified by the name in its
/// certificate. When it is exceeded, the connection that has been idle for longest is closed.
pub const CONNECTIONS_PER_CLIENT_MAX: usize = 1_024;
/// Maximum number of unanswered requests on one QUIC connection. A connection starts with
/// `REQUESTS_PER_CONNECTION_MIN`, and each fast reply allows one more. At the limit, the node stops
/// reading from the connection.
pub const REQUESTS_PER_CONNECTION_MAX: usize = 8_192;
/// Number of unanswered requests that every QUIC connection may have, however slow the replies are.
pub const REQUESTS_PER_CONNECTION_MIN: usize = 16;
/// A reply within this time is fast: its connection may have more requests in flight.
pub const REPLY_SOON: Duration = Duration::from_millis(100);
/// A reply after this time is slow: the number of requests that its connection may have in flight
/// is halved, so that one client's expensive requests do not delay those of others.
pub const REPLY_LATE: Duration = Duration::from_millis(250);
/// Maximum number of requests from all QUIC clients that wait for the node's event loop. Each 256
/// bytes of a long request count as one more. At the limit, the node stops reading from clients
/// until the event loop has handled some.
pub const REQUESTS_BEFORE_LOOP_MAX: usize = 1_024;
/// Time for which a QUIC client may read nothing while it has an unread reply, or send nothing in
/// the middle of a request. After that, its connection is closed.
pub const UNREAD_REPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of backups and exports that one node sends at the same time. Further ones are
/// refused.
pub const BACKUPS_MAX: usize = 2;
/// Maximum number of `backup follow` to which one node sends its log. Further ones are refused.
pub const LOG_STREAMS_MAX: usize = 4;
/// Maximum number of archives of a cluster. A further one is refused until `backup forget` makes room.
pub const ARCHIVES_MAX: usize = 64;
/// Maximum length of the name of an archive, and of each text in its report, in bytes. A longer name
/// is refused, and a longer text is cut.
pub const ARCHIVE_TEXT_BYTES_MAX: usize = 1 << 10;
/// Maximum number of public keys of an archive that the cluster shows and compares. Further ones still
/// get the data.
pub const ARCHIVE_KEYS_MAX: usize = 64;
/// Maximum number of clients that read declared tables from one node at the same time. Further ones
/// wait for a few seconds.
pub const TABLE_VIEWS_MAX: usize = 8;
/// Time for which the receiver of a backup or an export may accept nothing. After that, it is
/// cancelled. A longer `--timeout` extends the time for a backup.
pub const UNREAD_BACKUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time that a node spends on QUIC clients before it handles its peers and its internal
/// tasks again.
pub const CLIENT_TURN: Duration = Duration::from_micros(500);
/// Maximum number of QUIC handshakes in progress. When it is exceeded, the source address with the
/// most handshakes loses its oldest one.
pub const HANDSHAKES_MAX: usize = 512;
/// Maximum number of QUIC connections of joining nodes and clients that have not sent their request
/// yet. When it is exceeded, the source address with the most of them loses its oldest one.
pub const IDLE_JOINS_MAX: usize = 64;
/// Maximum number of join requests in progress. When it is exceeded, the oldest request from the
/// source address with the most of them is told to retry.
pub const JOINS_MAX: usize = 64;
/// Time within which a joining node or client must send its request. After that, its connection is
/// closed.
pub const JOIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum difference between a node's wall clock and those of the other voters, in milliseconds.
/// Beyond it, `status` and the node's log show a warning. Nothing else happens, because expiry does
/// not depend on the wall clock of one node.
pub const CLOCK_SKEW_MS_MAX: u64 = 1_000;

/// Maximum time by which a linearizable read is dated back, so that it precedes the writes in
/// progress, in milliseconds. It waits for writes that are older.
pub const READ_TIME_LAG_MS_MAX: u64 = 50;
/// Maximum lead of log time over the clocks of a majority of the voters, in milliseconds. Beyond
/// it, `status` exits with 10 and names the command that steps the time back.
pub const LOG_TIME_AHEAD_MS_MAX: u64 = 5_000;

/// The memory that a node may use, and how it is divided. Each part bounds one kind of data. Their
/// sum, together with the program itself and the memory of running engines, stays below the total.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct MemoryBudget {
    total: u64,
}

const MIB: u64 = 1 << 20;

impl MemoryBudget {
    /// The smallest budget that a node accepts, in bytes.
    pub const MIN: u64 = 512 * MIB;

    /// Creates a budget of `total` bytes, or of [`MemoryBudget::MIN`] if that is more.
    pub fn new(total: u64) -> MemoryBudget {
        MemoryBudget { total: total.max(MemoryBudget::MIN) }
    }

    /// The whole budget, in bytes.
    pub fn total(self) -> u64 {
        self.total
    }

    /// Memory for cached blocks and resident records of the tables, in bytes. Above 1 GiB, the
    /// program and its engines need a smaller share of the budget.
    pub fn table_cache(self) -> u64 {
        68 * MIB + (self.total - MemoryBudget::MIN) * 9 / 32 + self.total.saturating_sub(1 << 30) / 8
    }

    /// The part of [`Self::table_cache`] that is for blocks, in bytes.
    pub fn table_blocks(self) -> u64 {
        28 * MIB + (self.total - MemoryBudget::MIN) / 8
    }

    /// The part of [`Self::table_cache`] that is for records, in bytes.
    pub fn table_records(self) -> u64 {
        self.table_cache() - self.table_blocks()
    }

    /// Size of one write buffer of the tables, in bytes. Up to five wait for the disk. They grow
    /// into the part of [`Self::table_records`] that the data does not need.
    pub fn table_write_buffer(self) -> u64 {
        (self.total / 64).min(64 * MIB)
    }

    /// Memory for log entries that are uncommitted, not yet applied, or recent, in bytes.
    pub fn entries(self) -> u64 {
        self.total / 8
    }

    /// Maximum size of the machine code of one component, in bytes. A node does not run an engine
    /// that needs more.
    pub fn machine_code(self) -> u64 {
        self.total / 8
    }

    /// Memory for the latest changes of the data, in bytes. A client that has missed older ones has
    /// to read the data again.
    pub fn changes(self) -> u64 {
        self.total / 32
    }

    /// Memory for replies that clients have not read yet, over all clients and protocols, in bytes.
    pub fn replies(self) -> u64 {
        self.total / 8
    }

    /// Memory for requests that are incomplete or have no outcome yet, over all clients and
    /// protocols, in bytes.
    pub fn requests(self) -> u64 {
        self.total / 8
    }

    /// Memory for the subscriptions of Redis clients, in bytes. Beyond it, new ones are refused.
    pub fn subscriptions(self) -> u64 {
        self.total / 32
    }

    /// Memory for the keys that Redis clients have cached, in bytes. Beyond it, the client with the
    /// most is told to empty its cache.
    pub fn tracked_keys(self) -> u64 {
        self.total / 64
    }

    /// Memory for the entries and the parts that the writer of an archive uploads, in bytes.
    pub fn archive(self) -> u64 {
        (self.total / 16).min(160 * MIB)
    }

    /// Memory for the requests and unread replies of QUIC clients, in bytes: half of
    /// [`Self::requests`] and [`Self::replies`]. The other half is for Redis clients.
    pub fn quic_clients(self) -> u64 {
        (self.requests() + self.replies()) / 2
    }
}

impl Default for MemoryBudget {
    /// Returns a budget of 1 GiB.
    fn default() -> MemoryBudget {
        MemoryBudget::new(1 << 30)
    }
}

/// Limits on the writes that are in the log and not applied yet. Others wait at the leader, where their
/// clients take turns.
pub mod writes {
    use std::time::Duration;

    use super::{ENTRY_FUEL_MAX, FUEL_PER_SECOND};

    /// Fuel up to which a write is cheap. The estimate for a write is what the same command has used
    /// recently.
    pub const CHEAP_FUEL_MAX: u64 = 100_000;
    /// Maximum fuel of the cheap writes in the log that are not applied yet, and of the expensive ones; a
    /// single write may use more. Each counts as at least [`CHEAP_FUEL_MAX`].
    pub const UNAPPLIED_FUEL_MAX: u64 = ENTRY_FUEL_MAX / 2;
    /// The same for both kinds together. Writes that stay just below an overrun take nine times what they
    /// count for, because they are measured. So this lasts for less than a quarter of a second.
    pub const UNAPPLIED_TOTAL_FUEL_MAX: u64 = FUEL_PER_SECOND / 40;
    /// Maximum number of the cheap writes in the log that are not applied yet, and of the expensive ones, if
    /// the engine declares `caches`. No overrun cuts a burst of its writes short.
    pub const UNAPPLIED_UNCHECKED_MAX: usize = 32;
    /// Fuel up to which the estimate of a write covers its rare expensive calls too.
    pub const HEADROOM_FUEL_MAX: u64 = 2_000_000;
    /// A write may need this many times its estimate without an overrun.
    pub const OVERRUN_FACTOR: u64 = 3;
    /// Any write may need this much fuel without an overrun.
    pub const OVERRUN_FUEL_MIN: u64 = 6 * CHEAP_FUEL_MAX;
    /// Each write may need a random part of this fuel on top. Small overruns are so found by samples, and
    /// each of them counts for this much.
    pub const OVERRUN_SPREAD: u64 = 32_000_000;
    /// A write whose seed is a multiple of this may do upkeep for its engine, such as removing expired keys.
    /// It has no overrun, and does not count in the estimates.
    pub const UPKEEP_ONE_IN: u64 = 32;
    /// Fuel that overruns may take in a burst, about 30 ms. Beyond it, the writes behind them in the log
    /// are deferred, and take turns again with new estimates.
    pub const OVERRUN_FUEL_MAX: u64 = FUEL_PER_SECOND / 32;
    /// Fuel that overruns may take in each millisecond without that, about a quarter of the time.
    pub const OVERRUN_FUEL_PER_MS: u64 = FUEL_PER_SECOND / 4_000;
    /// Fuel that one byte of a write's arguments counts for, because replicating and storing a byte
    /// costs more than running the command on it.
    pub const FUEL_PER_ARGUMENT_BYTE: u64 = 10;
    /// Maximum total size of the arguments of all writes that wait at the leader, in bytes. Beyond
    /// it, and beyond twice the limit `command`, the newest write is answered with `Overloaded`.
    pub const WAITING_BYTES_MAX: usize = 32 << 20;
    /// Fuel with which the leader first tries a suspect write on a view, about 2 ms, unless its
    /// command usually needs more. If that is enough, it is proposed like any other.
    pub const SCREENING_FUEL: u64 = 12_500_000;
    /// Time for which a command or script is suspect after it has exhausted a limit.
    pub const SUSPECT_TIME: Duration = Duration::from_secs(60);
    /// Maximum number of suspect commands and scripts. A further one replaces the oldest.
    pub const SUSPECTS_MAX: usize = 4_096;
}

/// Limits on the reads of a node.
pub mod reads {
    /// Maximum fuel of a read on a thread for short reads, about a millisecond. A read that needs
    /// more moves to the threads for long reads.
    pub const SHORT_READ_FUEL_MAX: u64 = 1_000_000;
    /// Maximum number of threads for short reads (`--read-threads`).
    pub const SHORT_READ_THREADS_MAX: usize = 8;
    /// By default, a node has one thread for short reads for this many cores.
    pub const CORES_PER_SHORT_READ_THREAD: usize = 2;
    /// By default, a node has at most one thread for short reads for this many bytes of its memory
    /// budget, because each has an instance of the engine.
    pub const MEMORY_PER_SHORT_READ_THREAD: u64 = 512 << 20;
    /// Number of threads that run long reads, at a low priority.
    pub const LONG_READ_THREADS: usize = 2;
    /// Maximum total size of the long reads that wait for a thread, in bytes: their arguments, and
    /// [`LONG_READ_BYTES_MIN`] for each. Beyond it, the client with the most of them is answered
    /// with `Overloaded`.
    pub const LONG_READS_BYTES_MAX: usize = 8 << 20;
    /// Size that a waiting long read counts for in addition to its arguments, in bytes.
    pub const LONG_READ_BYTES_MIN: usize = 1 << 10;
    /// Maximum size of a reply to a read that the leader sends to the node that forwarded the read,
    /// in bytes. Beyond it, that node reads its own tables instead.
    pub const FORWARDED_REPLY_BYTES_MAX: usize = 64 << 10;
}

/// Limits of a node's Redis listener.
pub mod redis {
    use std::time::Duration;

    /// Maximum number of connections without `--redis-maxclients`. At the limit, a new connection
    /// replaces an unverified one: one that has not logged in or, on a listener without users, has not
    /// sent a valid command. If there is none, the new connection is refused.
    pub const CONNECTIONS_MAX: usize = 16_384;
    /// The part of a node's memory budget that `--redis-maxclients` needs for each connection, in
    /// bytes. A higher number of connections is refused.
    pub const MEMORY_PER_CONNECTION: u64 = 32 << 10;
    /// Maximum number of unverified connections from one source address. At the limit, a new
    /// connection replaces the one that has been idle for longest.
    pub const NEWCOMERS_PER_SOURCE_MAX: usize = 8_192;
    /// Number of open files that the node reserves for its tables, log and QUIC. If the system
    /// allows too few files for all Redis connections as well, the node accepts fewer and logs a
    /// warning.
    pub const FILES_RESERVED: u64 = 1_024;
    /// Maximum number of threads of the listener. A higher `--redis-threads` is refused.
    pub const THREADS_MAX: usize = 64;
    /// Maximum number of threads without `--redis-threads`, however many cores the node has.
    pub const THREADS_DEFAULT_MAX: usize = 8;

    /// Maximum length of an inline command or of a line that contains a length, in bytes. A longer
    /// one closes the connection.
    pub const INLINE_BYTES_MAX: usize = 64 << 10;
    /// Maximum size of an argument that is too long but can be skipped, in bytes. The command is
    /// rejected. A longer argument closes the connection.
    pub const SKIPPED_ARGUMENT_BYTES_MAX: usize = 512 << 20;
    /// Maximum number of arguments of a command that has too many but can be skipped. The command
    /// is rejected. More arguments close the connection.
    pub const SKIPPED_ARGUMENTS_MAX: usize = 1 << 24;
    /// Maximum number of arguments of a command before login. More arguments close the connection.
    pub const LOGIN_ARGUMENTS_MAX: usize = 10;
    /// Maximum size of a request before login, in bytes. A longer one closes the connection.
    pub const LOGIN_REQUEST_BYTES_MAX: usize = 1 << 10;

    /// Size of the requests, and also of the replies, that every connection may hold, in bytes.
    /// Beyond it, the memory budget decides.
    pub const SMALL_BYTES: usize = 1 << 10;
    /// Maximum number of bytes in one read from a socket. The rest is read in the next turn.
    pub const READ_BYTES: usize = 64 << 10;
    /// Maximum number of reads from one connection in one turn. After that, the other connections
    /// are served.
    pub const READS_PER_TURN: usize = 4;
    /// Maximum number of bytes that are written to one socket in one turn. After that, the other
    /// connections are served.
    pub const WRITE_BYTES_PER_TURN: usize = 128 << 10;
    /// Maximum time in one turn for starting commands of one connection. After that, the other
    /// connections are served.
    pub const TURN_TIME: Duration = Duration::from_micros(200);

    /// Maximum number of commands of one connection that are in flight. A connection starts with
    /// `PIPELINE_MIN`, and each fast reply allows one more. At the limit, nothing more is read from
    /// the socket.
    pub const PIPELINE_MAX: usize = 256;
    /// Number of commands that every connection may have in flight, except that its first read
    /// command runs alone.
    pub const PIPELINE_MIN: usize = 4;
    /// Maximum total size of the arguments of one connection's commands in flight, in bytes; a
    /// single command may be larger. At the limit, nothing more is read from the socket.
    pub const PIPELINE_BYTES_MAX: usize = 2 << 20;
    /// Maximum size of one client's unread replies and of the expected replies to its commands in
    /// flight, in bytes. At the limit, no more of its commands are started. Replies to its reads
    /// are discarded, and computed again when the client has read the others.
    pub const UNREAD_BYTES_MAX: usize = 8 << 20;
    /// Time for which a client may send without reading, once its waiting commands fill the memory
    /// for requests. After that, these commands are refused.
    pub const UNREAD_PIPELINE_TIMEOUT: Duration = Duration::from_secs(2);
    /// Time for which a client must have sent nothing before it gets an error that it may retry.
    /// Commands that arrive until then get the same error.
    pub const REFUSAL_QUIET_TIME: Duration = Duration::from_millis(10);
    /// Time after which such an error is sent at the end of a command, even if more follow.
    pub const REFUSAL_TIME_MAX: Duration = Duration::from_millis(250);
    /// Maximum size of the names of a connection's subscriptions, with 400 bytes for each, in
    /// bytes, unless half of the memory for subscriptions is more. Further ones are refused.
    pub const SUBSCRIPTION_BYTES_MAX: usize = 8 << 20;
    /// Maximum length of a pattern of `PSUBSCRIBE` or `PUBSUB`, and of a prefix of `CLIENT
    /// TRACKING`, in bytes. A longer one is refused.
    pub const PATTERN_BYTES_MAX: usize = 256;
    const _: () = assert!(PATTERN_BYTES_MAX == outboard_access::glob::PATTERN_BYTES_MAX);
    /// Maximum size of the key patterns of one user together, in bytes. They are part of each of
    /// its commands. Longer ones are refused.
    pub const USER_PATTERNS_BYTES_MAX: usize = 1_024;
    /// Maximum size of the rules for the commands of one user, in bytes. They are part of each of
    /// its scripts. Longer ones are refused.
    pub const USER_RULES_BYTES_MAX: usize = 4_096;
    /// Maximum number of users in a users file, and of those that the cluster stores. Further ones
    /// are refused.
    pub const USERS_MAX: usize = 10_000;
    /// Maximum number of passwords of one user. Further ones are refused.
    pub const USER_PASSWORDS_MAX: usize = 8;
    /// Maximum length of a new password, in bytes. It must fit into a request before login, beside the
    /// names of the user and the connection. A longer one is refused.
    pub const PASSWORD_BYTES_MAX: usize = 800;
    /// Maximum size of the name and the definition of a user that the cluster stores, in bytes. A
    /// larger one is refused.
    pub const STORED_USER_BYTES_MAX: usize = 16 << 10;
    /// Maximum size of all users that the cluster stores, in bytes. A change that exceeds it is
    /// refused.
    pub const STORED_USERS_BYTES_MAX: usize = 4 << 20;
    /// Maximum number of names in one `ACL DELUSER`. A command with more is refused.
    pub const USERS_DELETED_MAX: usize = 1_000;
    /// Maximum number of entries that `ACL LOG` keeps on each node. The oldest ones are dropped.
    pub const ACL_LOG_ENTRIES_MAX: usize = 128;
    /// Maximum length of an argument that `MONITOR` shows, in bytes. A longer one is cut.
    pub const MONITOR_ARGUMENT_BYTES_MAX: usize = 1_024;
    /// Length from which a line of `MONITOR` shows no further arguments, in bytes.
    pub const MONITOR_LINE_BYTES_MAX: usize = 16 << 10;
    /// Maximum size of the lines of `MONITOR` that wait for the threads of their clients, in bytes.
    /// Beyond it, the oldest are skipped.
    pub const MONITOR_BACKLOG_BYTES_MAX: usize = 4 << 20;
    /// Maximum number of commands that `SLOWLOG` keeps. A higher `slowlog-max-len` is refused.
    pub const SLOWLOG_ENTRIES_MAX: usize = 512;
    /// Expected size of a connection's first replies, in bytes, until some have been measured.
    pub const REPLY_BYTES_EXPECTED: usize = 64 << 10;
    /// Size from which a reply is written without being copied, and converted to RESP2 in parts of
    /// this size, in bytes.
    pub const REPLY_BYTES_COPIED: usize = 16 << 10;

    /// Maximum number of command names in one `COMMAND INFO` or `COMMAND DOCS`, and of patterns in
    /// one `CONFIG GET`. More are rejected.
    pub const NAMES_MAX: usize = 128;
    /// Maximum number of commands in a transaction that describe the server, such as `INFO` and
    /// `COMMAND DOCS`. More are rejected.
    pub const TRANSACTION_DESCRIPTIONS_MAX: usize = 32;
    /// Maximum number of connection ids in one `CLIENT LIST ID`. More are rejected.
    pub const CLIENT_IDS_MAX: usize = 1_024;
    /// Maximum length of the name that a client sets for its connection, in bytes. A longer one is
    /// rejected.
    pub const CLIENT_NAME_BYTES_MAX: usize = 256;

    /// Maximum duration of a TLS handshake. After that, the connection is closed.
    pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
    /// Time for which a client may send nothing in the middle of a command. After that, the
    /// connection is closed.
    pub const HALF_COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
    /// Maximum number of replies with returns that a client has not acknowledged. Beyond it, its next
    /// commands wait.
    pub const UNACKNOWLEDGED_POPS_MAX: usize = 1_024;
    /// Time for which a client may read nothing while it has unread replies. After that, the
    /// connection is closed.
    pub const STUCK_READER_TIMEOUT: Duration = Duration::from_secs(60);
    /// Time for which a client's input is discarded after its last reply, so that it can read that
    /// reply. After that, the connection is closed.
    pub const LINGER: Duration = Duration::from_secs(1);
    /// Interval at which connections are checked for these timeouts.
    pub const SWEEP_EVERY: Duration = Duration::from_millis(500);
    /// Time for which a connection waits for memory before the connections that hold the most have
    /// to release theirs.
    pub const MEMORY_WAIT_TIMEOUT: Duration = Duration::from_millis(100);
    /// Time for which an incomplete request may keep its memory while other connections wait for
    /// memory. After that, the largest requests are rejected.
    pub const UNFINISHED_TIMEOUT: Duration = Duration::from_secs(1);
    /// The same time for an incomplete request that itself waits for memory, unless a small request
    /// waits too.
    pub const UNFINISHED_MEMORY_WAIT_TIMEOUT: Duration = Duration::from_secs(10);
    /// Idle time after which TCP checks whether a client is still connected.
    pub const KEEPALIVE: Duration = Duration::from_secs(300);
    /// Time for which the node stops accepting connections when the system refuses one because too
    /// many files are open.
    pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

    /// Time for which a node may reach no leader before it closes its Redis connections, so that
    /// their clients look for another node. It does so only if clients use Sentinel or Cluster.
    pub const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(5);
    /// Maximum number of master names that a node remembers for the message `+switch-master`. At
    /// the limit, it forgets the one that was least recently asked for.
    pub const MASTER_NAMES_MAX: usize = 64;
    /// Maximum length of a master name. A longer name is that of no master.
    pub const MASTER_NAME_BYTES_MAX: usize = 128;
    /// Maximum number of subscriptions of one connection to the Sentinel port. Further ones are
    /// refused.
    pub const SENTINEL_SUBSCRIPTIONS_MAX: usize = 64;
    /// Maximum length of their names together, in bytes. It is so small that they need no budget.
    pub const SENTINEL_SUBSCRIPTION_BYTES_MAX: usize = SMALL_BYTES;

    /// Maximum number of passwords that wait to be checked. At the limit, the oldest one from the
    /// source address with the most is answered with `-TRYAGAIN`.
    pub const LOGINS_WAITING_MAX: usize = 1_024;
    /// Maximum factor of the delay after a wrong password. Its name and its connection wait
    /// for the duration of the check, times the failures of their address up to this factor.
    pub const LOGIN_PAUSE_FACTOR_MAX: u32 = 32;
}

/// Limits of a node's HTTP listener, which serves metrics, health checks and the status page.
pub mod http {
    use std::time::Duration;

    /// Maximum number of connections. A new one replaces the oldest.
    pub const CONNECTIONS_MAX: usize = 64;
    /// Maximum size of the request line and the headers, in bytes. A longer request is refused.
    pub const REQUEST_BYTES_MAX: usize = 16 << 10;
    /// Time within which a client must send a complete request. After that, its connection is
    /// closed.
    pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
    /// Time after which a connection accepts no more requests. The client then opens a new one.
    pub const CONNECTION_TIME: Duration = Duration::from_secs(300);
    /// Time for which the status of the cluster is shown again, so that many viewers cause no more
    /// requests to the other nodes than one.
    pub const STATUS_AGE_MAX: Duration = Duration::from_secs(1);
    /// Time without a sign of life from the event loop after which a node counts as not alive.
    pub const SILENCE_MAX: Duration = Duration::from_secs(30);
    /// Time for which a node may be behind the others and still count as ready, in milliseconds.
    pub const BEHIND_MS_MAX: u64 = 10_000;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_budget_leave_room_for_the_program_and_its_engines() {
        for total in [0, MemoryBudget::MIN, 1 << 30, 2 << 30, 4 << 30, 16 << 30, 1 << 40] {
            let budget = MemoryBudget::new(total);
            let buffers = 6 * budget.table_write_buffer();
            let parts = budget.table_cache() + buffers + budget.entries() + budget.replies() + budget.requests();
            let parts = parts + budget.changes() + budget.subscriptions() + budget.tracked_keys();
            assert!(parts + 160 * MIB <= budget.total(), "{total}: {parts} of {}", budget.total());
        }
    }
}
