//! The limits of a log entry, which are a replicated setting from format level 5 on.
//!
//! They decide the outcome of an entry, so they change only through an entry ([`LimitChange`]). Until
//! the first one, [`EntryLimits::FIXED`] applies, with the prices in fuel of format level 4.
//!
//! Each size is a share of a node's memory budget. The leader sets the defaults as far as the
//! smallest member can hold them, and raises them when the members grow. It never lowers a limit.

use crate::limits::{
    ARGUMENTS_MAX, COMMAND_BYTES_MAX, ENGINE_MEMORY_BYTES_MAX, ENTRY_FUEL_MAX, ENTRY_REPLY_BYTES_MAX,
    ENTRY_WRITE_BYTES_MAX, FUEL_PER_SECOND, LONG_VALUE_BYTES_MAX, MemoryBudget, SHORT_ENTRY_FUEL_MAX, VALUE_BYTES_MAX,
};
use crate::numbered;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;

const MIB: u64 = 1 << 20;
/// The memory budget that the defaults need, in bytes.
const DEFAULT_MEMORY: u64 = 1 << 30;
/// Budgets count in steps of this size, in bytes. The default budget is a part of the machine's
/// memory, which differs a little from one boot to the next.
const MEMORY_STEP: u64 = 128 * MIB;

/// One of the limits of an entry.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub enum Limit {
    /// The fuel of all its commands.
    Fuel,
    /// The arguments of a command, and the commands of a transaction.
    Arguments,
    /// The bytes of its arguments, and also of its messages.
    Command,
    /// The bytes that it writes: keys, values and 64 for each record.
    Writes,
    /// The bytes of its replies, and of the reply to a read.
    Replies,
    /// The bytes of memory of the engine's instance.
    Memory,
}

numbered!(Limit {
    0 => Fuel,
    1 => Arguments,
    2 => Command,
    3 => Writes,
    4 => Replies,
    5 => Memory,
});

impl Limit {
    /// All limits, in the order of their numbers.
    pub const ALL: [Limit; 6] =
        [Limit::Fuel, Limit::Arguments, Limit::Command, Limit::Writes, Limit::Replies, Limit::Memory];

    /// The name in commands, errors and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Limit::Fuel => "fuel",
            Limit::Arguments => "arguments",
            Limit::Command => "command",
            Limit::Writes => "writes",
            Limit::Replies => "replies",
            Limit::Memory => "memory",
        }
    }

    /// The value for nodes with [`DEFAULT_MEMORY`] or more.
    const fn default(self) -> u64 {
        match self {
            Limit::Fuel => 5 * FUEL_PER_SECOND,
            Limit::Arguments => 1 << 20,
            Limit::Command => 36 * MIB,
            Limit::Writes => 128 * MIB,
            Limit::Replies => 64 * MIB,
            Limit::Memory => 256 * MIB,
        }
    }

    /// The values that an admin may set. With the lowest sizes, the longest value can still be
    /// stored and read. The highest fit into a record of the log, and into 32 bits.
    pub fn range(self) -> RangeInclusive<u64> {
        match self {
            Limit::Fuel => 100_000_000..=3_600 * FUEL_PER_SECOND,
            Limit::Arguments => ARGUMENTS_MAX as u64..=1 << 21,
            Limit::Command => self.default() / 2..=56 * MIB,
            Limit::Writes | Limit::Replies => self.default() / 2..=2048 * MIB,
            Limit::Memory => self.default() / 2..=3072 * MIB,
        }
    }

    /// The memory budget that a node needs for this value, in bytes.
    pub fn memory_needed(self, value: u64) -> u64 {
        let share = u128::from(value) * u128::from(DEFAULT_MEMORY) / u128::from(self.default());
        let bytes = if self == Limit::Fuel { 0 } else { u64::try_from(share).unwrap_or(u64::MAX) };
        bytes.div_ceil(MEMORY_STEP).saturating_mul(MEMORY_STEP).max(MemoryBudget::MIN)
    }

    /// Formats a value for people.
    pub fn show(self, value: u64) -> String {
        match self {
            Limit::Fuel => format!("{value} units (about {})", fuel_as_time(value)),
            Limit::Arguments => value.to_string(),
            Limit::Command | Limit::Writes | Limit::Replies | Limit::Memory if value.is_multiple_of(MIB) => {
                format!("{} MiB", value / MIB)
            }
            Limit::Command | Limit::Writes | Limit::Replies | Limit::Memory => format!("{value} bytes"),
        }
    }

    /// Says how to get beyond the limit, which has this value.
    pub fn way_out(self, value: u64) -> String {
        let max = *self.range().end();
        let next = value.saturating_mul(if self == Limit::Fuel { 12 } else { 2 }).min(max);
        let next = match self {
            _ if value >= max => return "it cannot be raised, so divide the work".to_owned(),
            Limit::Fuel => format!("{}s", next.div_ceil(FUEL_PER_SECOND)),
            Limit::Arguments => next.to_string(),
            Limit::Command | Limit::Writes | Limit::Replies | Limit::Memory => format!("{}MiB", next / MIB),
        };
        format!("an admin can raise it with: outboard limits set {self} {next}")
    }

    /// The end of an error about this limit: its name, its value and the way out.
    pub fn explain(self, value: u64) -> String {
        format!("the limit '{self}' is {}; {}", self.show(value), self.way_out(value))
    }
}

fn fuel_as_time(fuel: u64) -> String {
    match fuel / (FUEL_PER_SECOND / 1_000) {
        ms @ ..2_000 => format!("{ms} ms"),
        ms => format!("{} s", (ms + 500) / 1_000),
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Formats a memory budget as the value of `--memory`.
pub fn memory_flag(bytes: u64) -> String {
    let mib = bytes.div_ceil(MIB);
    if mib.is_multiple_of(1024) { format!("--memory {}GiB", mib / 1024) } else { format!("--memory {mib}MiB") }
}

/// A value for each [`Limit`].
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct EntryLimits([u64; Limit::ALL.len()]);

impl EntryLimits {
    /// The limits of format levels 1 to 4, which last until an entry sets others.
    pub const FIXED: EntryLimits = EntryLimits([
        ENTRY_FUEL_MAX,
        ARGUMENTS_MAX as u64,
        COMMAND_BYTES_MAX as u64,
        ENTRY_WRITE_BYTES_MAX as u64,
        ENTRY_REPLY_BYTES_MAX as u64,
        ENGINE_MEMORY_BYTES_MAX as u64,
    ]);

    /// The defaults, as far as a node with this memory budget in bytes can hold them.
    pub fn fitting(memory: u64) -> EntryLimits {
        let steps = memory.clamp(MemoryBudget::MIN, DEFAULT_MEMORY) / MEMORY_STEP;
        let share = |limit: Limit| limit.default() * steps / (DEFAULT_MEMORY / MEMORY_STEP);
        EntryLimits(Limit::ALL.map(share)).with(Limit::Fuel, Limit::Fuel.default())
    }

    /// The value of one limit.
    pub fn get(&self, limit: Limit) -> u64 {
        self.0[limit as usize]
    }

    /// The value of a limit that counts bytes or arguments.
    pub fn size(&self, limit: Limit) -> usize {
        usize::try_from(self.get(limit)).unwrap_or(usize::MAX)
    }

    /// Returns these limits with another value for one of them.
    pub fn with(mut self, limit: Limit, value: u64) -> EntryLimits {
        self.0[limit as usize] = value;
        self
    }

    /// The memory budget that a node needs for these limits, in bytes.
    pub fn memory_needed(&self) -> u64 {
        Limit::ALL.iter().map(|limit| limit.memory_needed(self.get(*limit))).fold(0, u64::max)
    }

    /// Maximum total size of the arguments of all writes that wait at the leader, in bytes.
    pub fn waiting_bytes_max(&self) -> usize {
        crate::limits::writes::WAITING_BYTES_MAX.max(2 * self.size(Limit::Command))
    }

    /// The limits of an entry that was not granted the whole fuel.
    pub fn short(self) -> EntryLimits {
        self.with(Limit::Fuel, SHORT_ENTRY_FUEL_MAX.min(self.get(Limit::Fuel) / 8))
    }
}

impl Default for EntryLimits {
    /// Returns the limits of a cluster whose members have 1 GiB or more.
    fn default() -> EntryLimits {
        EntryLimits::fitting(DEFAULT_MEMORY)
    }
}

/// The limits that entries have set.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct LimitSetting {
    /// The values.
    pub limits: EntryLimits,
    /// The limits whose values an admin has chosen. The others follow the members' memory upwards.
    pub chosen: BTreeSet<Limit>,
}

/// The content of an entry that changes limits.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum LimitChange {
    /// The members can hold these defaults. Raises the limits that no admin has chosen.
    Fit(EntryLimits),
    /// An admin has chosen a value.
    Choose(Limit, u64),
    /// An admin returns a limit to its default, which is this value.
    Reset(Limit, u64),
}

numbered!(LimitChange {
    0 => Fit(limits),
    1 => Choose(limit, value),
    2 => Reset(limit, value),
});

impl LimitChange {
    /// The setting after this change.
    pub fn applied_to(&self, before: Option<&LimitSetting>) -> LimitSetting {
        let first = if let LimitChange::Fit(limits) = self { *limits } else { EntryLimits::fitting(0) };
        let LimitSetting { mut limits, mut chosen } =
            before.cloned().unwrap_or(LimitSetting { limits: first, chosen: BTreeSet::new() });
        match *self {
            LimitChange::Fit(fitting) => {
                for limit in Limit::ALL.into_iter().filter(|limit| !chosen.contains(limit)) {
                    limits = limits.with(limit, limits.get(limit).max(fitting.get(limit)));
                }
            }
            LimitChange::Choose(limit, value) => {
                limits = limits.with(limit, value);
                chosen.insert(limit);
            }
            LimitChange::Reset(limit, value) => {
                limits = limits.with(limit, value);
                chosen.remove(&limit);
            }
        }
        LimitSetting { limits, chosen }
    }
}

/// The limits that a request must meet before it reaches the log.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct RequestLimits {
    /// The cluster's limits; `None` until an entry has set them.
    pub entry: Option<EntryLimits>,
    /// Whether the active engine accepts long arguments.
    pub long_arguments: bool,
}

/// How a request exceeds its [`RequestLimits`].
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Oversize {
    /// One argument is too long.
    Value,
    /// A command has too many arguments.
    Arguments,
    /// The arguments of a command are too long together.
    Command,
    /// A transaction has too many commands.
    Commands,
    /// The arguments of a transaction are too long together.
    Transaction,
}

impl Oversize {
    /// The limit that an admin can raise for such a request.
    pub fn limit(self) -> Option<Limit> {
        match self {
            Oversize::Value => None,
            Oversize::Arguments | Oversize::Commands => Some(Limit::Arguments),
            Oversize::Command | Oversize::Transaction => Some(Limit::Command),
        }
    }
}

impl RequestLimits {
    /// Maximum length of one argument, in bytes.
    pub fn value_bytes(&self) -> usize {
        if self.long_arguments && self.entry.is_some() { LONG_VALUE_BYTES_MAX } else { VALUE_BYTES_MAX }
    }

    /// Maximum number of arguments of a command with its name, and of commands in a transaction.
    pub fn arguments(&self) -> usize {
        self.entry.unwrap_or(EntryLimits::FIXED).size(Limit::Arguments)
    }

    /// Maximum total size of the arguments of a command or transaction, in bytes.
    pub fn command_bytes(&self) -> usize {
        self.entry.unwrap_or(EntryLimits::FIXED).size(Limit::Command)
    }

    /// The error for the client, without the way out.
    pub fn excess(&self, oversize: Oversize) -> String {
        match oversize {
            Oversize::Value => format!("ERR a value is longer than {} bytes", self.value_bytes()),
            Oversize::Arguments => format!("ERR a command has at most {} arguments", self.arguments()),
            Oversize::Command => format!("ERR a command is longer than {} bytes", self.command_bytes()),
            Oversize::Commands => format!("ERR a transaction has at most {} commands", self.arguments()),
            Oversize::Transaction => format!("ERR a transaction is longer than {} bytes", self.command_bytes()),
        }
    }

    /// The error for the client.
    pub fn refusal(&self, oversize: Oversize) -> String {
        let way_out = match (self.entry, oversize.limit()) {
            (None, _) => return self.excess(oversize),
            (Some(limits), Some(limit)) => limit.explain(limits.get(limit)),
            (Some(_), None) if self.long_arguments => "this limit is fixed, so divide the value".to_owned(),
            (Some(_), None) => "the running engine takes no more; `outboard engine upgrade redis` installs one \
                                that takes 16 MiB, as do extensions that are built on it"
                .to_owned(),
        };
        format!("{}; {way_out}", self.excess(oversize))
    }
}

/// The commands that one limit has refused on one node.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Refusals {
    /// The limit.
    pub limit: Limit,
    /// Their number since the node started.
    pub count: u64,
    /// The name of the last one, with the SHA of its script.
    pub command: String,
    /// Time since the last one, in milliseconds.
    pub ago_ms: u64,
}

/// What a node tells its peers every second.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Capacity {
    /// Its memory budget, in bytes.
    pub memory: u64,
    /// If it leads: the budget that the cluster's limits need, in bytes.
    pub memory_needed: Option<u64>,
    /// What the limits with their current values have refused.
    pub refusals: Vec<Refusals>,
}

/// The limits of a cluster, and how its members cope with them.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct LimitsReport {
    /// The limits; `None` until an entry has set them.
    pub setting: Option<LimitSetting>,
    /// Whether the active engine accepts long arguments.
    pub long_arguments: bool,
    /// The members, each with its name and, if it is connected, its capacity.
    pub members: Vec<(String, Option<Capacity>)>,
}

impl LimitsReport {
    /// The limits of a request.
    pub fn request_limits(&self) -> RequestLimits {
        RequestLimits {
            entry: self.setting.as_ref().map(|setting| setting.limits),
            long_arguments: self.long_arguments,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_can_hold_the_limits_that_are_fitted_to_it_and_each_holds_the_longest_value() {
        for mib in [512, 513, 700, 1023, 1024, 16 << 10] {
            let limits = EntryLimits::fitting(mib * MIB);
            assert!(limits.memory_needed() <= mib * MIB, "{mib}");
            assert!(Limit::ALL.iter().all(|limit| limit.range().contains(&limits.get(*limit))), "{mib}");
            assert!(limits.size(Limit::Command) > LONG_VALUE_BYTES_MAX + crate::limits::KEY_BYTES_MAX);
            assert_eq!(limits.get(Limit::Fuel), Limit::Fuel.default());
        }
        assert_eq!(memory_flag(EntryLimits::default().memory_needed()), "--memory 1GiB");
        assert_eq!(memory_flag(Limit::Replies.memory_needed(70 * MIB)), "--memory 1152MiB");
    }

    #[test]
    fn limits_rise_with_the_members_but_never_fall_and_a_choice_stays() {
        let (small, large) = (EntryLimits::fitting(0), EntryLimits::default());
        let setting = LimitChange::Fit(small).applied_to(None);
        assert_eq!(setting.limits, small);
        let setting = LimitChange::Choose(Limit::Writes, 70 * MIB).applied_to(Some(&setting));
        let setting = LimitChange::Fit(large).applied_to(Some(&setting));
        assert_eq!(setting.limits, large.with(Limit::Writes, 70 * MIB));
        assert_eq!(LimitChange::Fit(small).applied_to(Some(&setting)), setting);
        let setting = LimitChange::Reset(Limit::Writes, small.get(Limit::Writes)).applied_to(Some(&setting));
        assert_eq!(LimitChange::Fit(large).applied_to(Some(&setting)).limits, large);
    }

    #[test]
    fn an_error_names_the_limit_its_value_and_a_command_that_raises_it() {
        assert_eq!(
            Limit::Replies.explain(64 * MIB),
            "the limit 'replies' is 64 MiB; an admin can raise it with: outboard limits set replies 128MiB"
        );
        assert!(Limit::Fuel.explain(Limit::Fuel.default()).contains("(about 5 s); an admin can raise it with"));
        assert!(Limit::Fuel.explain(Limit::Fuel.default()).ends_with("outboard limits set fuel 60s"));
        assert!(Limit::Command.explain(56 * MIB).ends_with("cannot be raised, so divide the work"));
    }
}
