//! All limits of an engine. The fixed ones are part of the interface (`wit/engine.wit`). The others
//! are in [`Limits`], whose defaults come from `outboard_wire::limits`.
//!
//! Limits that affect outcomes (fuel, memory, size of replies) must be the same on every node of a
//! cluster, so [`Sandbox::environment`] includes them. The others can differ between nodes. From
//! format level 5 on, the log sets most of the former ([`Limits::for_entries`]).
//!
//! [`Sandbox::environment`]: crate::Sandbox::environment

use std::time::Duration;

use outboard_wire::entry_limits::{EntryLimits, Limit};
use outboard_wire::limits::{
    COMPONENT_BYTES_MAX, ENGINE_MEMORY_BYTES_MAX, ENGINE_OPEN_FUEL_MAX, ENTRY_FUEL_MAX, ENTRY_MESSAGE_BYTES_MAX,
    ENTRY_REPLY_BYTES_MAX, ENTRY_WRITE_BYTES_MAX, FUEL_PER_SECOND, MemoryBudget, PRICE_FACTOR, QUERY_REPLY_BYTES_MAX,
};

/// Maximum length of a key that an engine writes, in bytes: 64 KiB minus the prefix that the table
/// store adds.
pub const KEY_BYTES_MAX: usize = outboard_store::KEY_BYTES_MAX;
/// Maximum length of a key in an indexed table, in bytes. The index adds the key's position to it.
pub const INDEXED_KEY_BYTES_MAX: usize = KEY_BYTES_MAX - crate::index::POSITION_BYTES;
/// Maximum length of a value that an engine writes, in bytes: the longest value of a client, plus
/// space for the engine's own header.
pub const VALUE_BYTES_MAX: usize = (1 << 20) + 256;
/// Maximum length of a rejection, in bytes. An error is one line of text, not a way to return data.
pub const REJECTION_BYTES_MAX: usize = 4 << 10;
/// Maximum length of the name of an event, in bytes.
pub(crate) const EVENT_BYTES_MAX: usize = 64;
/// Maximum length of the class of a waiting client, in bytes.
pub(crate) const WAIT_CLASS_BYTES_MAX: usize = 64 << 10;
/// Maximum size of the keys, the class and the next command of a waiting client, in bytes.
pub(crate) const WAIT_BYTES_MAX: usize = 64 << 20;
/// The same before format level 8.
pub(crate) const FEW_KEYS_WAIT_BYTES_MAX: usize = 1 << 20;
/// Maximum number of words of that command. It is enough for an argument beside each key.
pub(crate) const WAIT_RETRY_WORDS_MAX: usize = 1 << 18;
/// Maximum number of patterns that are tried to count the subscribers of a channel.
pub(crate) const PATTERNS_TRIED_MAX: usize = 1_000;
/// Maximum length of a log line, in bytes. Longer lines are truncated.
pub const LOG_LINE_BYTES_MAX: usize = 4 << 10;
/// Maximum stack size of a guest, in bytes. `config.rs` explains the value.
pub const GUEST_STACK_BYTES: usize = 1 << 20;
/// Minimum stack size of a thread that calls [`Applier`](crate::Applier),
/// [`Querier`](crate::Querier) or [`Sandbox::admit`](crate::Sandbox::admit), in bytes: the guest's
/// stack, and the same again for the host functions and the table store. This is the default of
/// `std`. With a smaller stack, an engine with a deep recursion could abort the process.
pub const THREAD_STACK_BYTES_MIN: usize = 2 * GUEST_STACK_BYTES;

/// Fuel prices of host calls, in addition to the guest's own instructions. A loop over large
/// records costs little in the guest but much in the host, so without a price it could block every
/// node for minutes. A unit is about one nanosecond on an idle machine with tables that are not in
/// memory, as measured by `examples/entry_cost.rs`. Prices depend only on the commands of the entry
/// and on the content of the tables, not on where a node stores it.
pub(crate) mod price {
    /// Reading a key that exists.
    pub(crate) const FOUND: u64 = 6_000;
    /// Looking up a key that does not exist.
    pub(crate) const ABSENT: u64 = 1_500;
    /// A new write or removal, including its commit to the tables.
    pub(crate) const WRITE: u64 = 2_500;
    /// Reading or changing a record that the same entry has already written.
    pub(crate) const WRITTEN: u64 = 300;
    /// Adding a key to an index or removing it, including the new count.
    pub(crate) const INDEX: u64 = 3_000;
    /// Finding the start of a range.
    pub(crate) const SCAN: u64 = 4_000;
    /// Each record that a scan returns, and each removed record that it skips.
    pub(crate) const RECORD: u64 = 800;
    /// An event, a message, a wake, or a word of a wait.
    pub(crate) const REPORT: u64 = 400;
    /// Changing the counts of lookups.
    pub(crate) const COUNT: u64 = 50;
    /// Each byte of the work of matching a pattern.
    pub(crate) const MATCHED_BYTE: u64 = 4;
    /// Each moved table, when a table is cleared or swapped.
    pub(crate) const MAPPED_TABLE: u64 = 100;
    /// Writing a log line.
    pub(crate) const LOG: u64 = 1_000;
    /// Number of bytes that are copied for one unit.
    pub(crate) const BYTES_PER_FUEL: u64 = 4;
}

/// A warm instance gets this fraction of an entry's fuel. If an entry needs more, it runs again on
/// a fresh instance. A warm instance must never succeed where a fresh one would run out of fuel.
pub(crate) const WARM_FUEL_PART: u64 = 16;
/// Maximum fuel of a warm instance, which bounds the work that is done twice.
pub(crate) const WARM_FUEL_MAX: u64 = outboard_wire::limits::SHORT_ENTRY_FUEL_MAX / WARM_FUEL_PART;
/// A warm instance that uses more memory than this, in bytes, is replaced, unless the engine has
/// caches.
pub(crate) const WARM_MEMORY_BYTES_MAX: usize = 16 << 20;
/// A buffer that an instance reuses shrinks to this size after a command that needed more, in
/// bytes.
pub(crate) const REUSED_BYTES_MAX: usize = 64 << 10;

/// Maximum number of elements in each function table of a component.
pub(crate) const TABLE_ELEMENTS_MAX: usize = 100_000;
/// Maximum number of core instances of a component. Python needs about 40, and more for each native
/// module.
///
/// This limit and the next two count what a component creates when it starts, so they decide only
/// whether it is admitted, never the outcome of an entry. Raising them needs no format level.
pub(crate) const CORE_INSTANCES_MAX: usize = 256;
/// Maximum number of linear memories of a component.
pub(crate) const MEMORIES_MAX: usize = 32;
/// Maximum number of function tables of a component.
pub(crate) const FUNCTION_TABLES_MAX: usize = 32;

/// The configurable limits of a sandbox.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Limits {
    /// Fuel for all commands of an entry: one unit for each Wasm instruction, plus the prices of
    /// host calls.
    pub apply_fuel: u64,
    /// Fuel for `open`, which fills caches.
    pub open_fuel: u64,
    /// Maximum linear memory of an instance, in bytes.
    pub memory_bytes_max: usize,
    /// Maximum length of a reply, in bytes.
    pub reply_bytes_max: usize,
    /// Maximum total size of the replies of an entry, in bytes.
    pub entry_reply_bytes_max: usize,
    /// Maximum size of the writes of an entry, in bytes.
    pub write_bytes_max: usize,
    /// Maximum size of the messages and wakes of an entry, in bytes.
    pub message_bytes_max: usize,
    /// Factor for the prices of host calls.
    pub price_factor: u64,
    /// Maximum size of a component, in bytes.
    pub component_bytes_max: usize,
    /// Maximum size of the machine code of a component, in bytes.
    pub machine_code_bytes_max: u64,
    /// Maximum processor time of a query. It is checked every 10 ms.
    pub query_timeout: Duration,
    /// Maximum number of log lines of one command. The others are counted and dropped.
    pub log_lines_max: u32,
}

impl Limits {
    /// Returns these limits with the values that a cluster has set, and the prices that go with them.
    pub(crate) fn for_entries(&self, set: Option<EntryLimits>) -> Limits {
        let Some(set) = set else { return self.clone() };
        Limits {
            apply_fuel: set.get(Limit::Fuel),
            open_fuel: self.open_fuel.saturating_mul(PRICE_FACTOR),
            memory_bytes_max: set.size(Limit::Memory),
            reply_bytes_max: set.size(Limit::Replies),
            entry_reply_bytes_max: set.size(Limit::Replies),
            write_bytes_max: set.size(Limit::Writes),
            message_bytes_max: set.size(Limit::Command),
            price_factor: PRICE_FACTOR,
            ..self.clone()
        }
    }

    /// The same for reads, which get as much time as the fuel lasts. Their fuel only tells short
    /// reads from long ones, so its prices stay.
    pub(crate) fn for_reads(&self, set: Option<EntryLimits>) -> Limits {
        let time = set.map_or(Duration::ZERO, |set| Duration::from_secs(set.get(Limit::Fuel) / FUEL_PER_SECOND));
        Limits { price_factor: self.price_factor, query_timeout: time.max(self.query_timeout), ..self.for_entries(set) }
    }

    /// Maximum size of the data that the host copies from the guest at once, in bytes: a reply, or
    /// a key with its value.
    pub(crate) fn transfer_bytes_max(&self) -> usize {
        self.reply_bytes_max.max(2 * VALUE_BYTES_MAX)
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            apply_fuel: ENTRY_FUEL_MAX,
            open_fuel: ENGINE_OPEN_FUEL_MAX,
            memory_bytes_max: ENGINE_MEMORY_BYTES_MAX,
            reply_bytes_max: QUERY_REPLY_BYTES_MAX,
            entry_reply_bytes_max: ENTRY_REPLY_BYTES_MAX,
            write_bytes_max: ENTRY_WRITE_BYTES_MAX,
            message_bytes_max: ENTRY_MESSAGE_BYTES_MAX,
            price_factor: 1,
            component_bytes_max: COMPONENT_BYTES_MAX,
            machine_code_bytes_max: MemoryBudget::default().machine_code(),
            query_timeout: Duration::from_secs(2),
            log_lines_max: 16,
        }
    }
}
