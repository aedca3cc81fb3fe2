//! The limits of a log entry, which are a replicated setting from format level 5 on.
//!
//! They decide the outcome of an entry, so they change only through an entry ([`LimitChange`]). Until
//! the first one, [`EntryLimits::FIXED`] applies, with the prices in fuel of format level 4.
//!
//! Each size is a share of a node's memory budget. The leader sets the defaults as far as the
//! smallest member can hold them, and raises them when the members grow. It never lowers a limit.
//!
//! The length of one value is not a limit of its own. From format level 8 on, it follows `command`
//! and `replies`, so that a node accepts no value that it cannot return.

use crate::level::{FORMAT_LEVEL, Feature};
use crate::limits::{
    ARGUMENTS_MAX, COMMAND_BYTES_MAX, ENGINE_MEMORY_BYTES_MAX, ENTRY_FUEL_MAX, ENTRY_REPLY_BYTES_MAX,
    ENTRY_WRITE_BYTES_MAX, FUEL_PER_SECOND, LONG_VALUE_BYTES_MAX, MemoryBudget, RAISED_VALUE_BYTES_MAX,
    SHORT_ENTRY_FUEL_MAX, VALUE_BYTES_MAX,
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
/// Room in a command or a reply beside the longest value, in bytes: for its key and other words.
const BESIDE_VALUE_BYTES: u64 = MIB;
/// The highest value of the limit `command` before [`Feature::LongerValues`], in bytes. A longer
/// entry would not fit into the log of an older node.
const OLD_COMMAND_BYTES_MAX: u64 = 56 * MIB;

/// The lengths of the longest value that an admin may allow, in bytes.
pub const VALUE_RANGE: RangeInclusive<u64> = LONG_VALUE_BYTES_MAX as u64..=RAISED_VALUE_BYTES_MAX as u64;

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

    /// The values that an admin may set. With the lowest sizes, a value of 17 MiB can still be
    /// stored and read. The highest fit into a record of the log, and into 32 bits.
    pub fn range(self) -> RangeInclusive<u64> {
        match self {
            Limit::Fuel => 100_000_000..=3_600 * FUEL_PER_SECOND,
            Limit::Arguments => ARGUMENTS_MAX as u64..=1 << 21,
            Limit::Command => self.default() / 2..=*VALUE_RANGE.end() + BESIDE_VALUE_BYTES,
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
        self.way_out_at(value, FORMAT_LEVEL)
    }

    fn way_out_at(self, value: u64, format_level: u8) -> String {
        let is_old_command = self == Limit::Command && !Feature::LongerValues.is_in(format_level);
        let max = if is_old_command { OLD_COMMAND_BYTES_MAX } else { *self.range().end() };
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
        self.explain_at(value, FORMAT_LEVEL)
    }

    /// The same in a cluster with this format level. Sessions store this text, so it never changes
    /// for a released level.
    pub fn explain_at(self, value: u64, format_level: u8) -> String {
        format!("the limit '{self}' is {}; {}", self.show(value), self.way_out_at(value, format_level))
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

    /// Returns these limits with room for a value of this many bytes: `command` holds just that
    /// value, and the other sizes rise in proportion, unless they are higher already. The length is
    /// rounded up to whole MiB, within what an admin may allow.
    pub fn with_value_bytes(self, bytes: u64) -> EntryLimits {
        let value = bytes.clamp(*VALUE_RANGE.start(), *VALUE_RANGE.end()).next_multiple_of(MIB);
        let command = value + BESIDE_VALUE_BYTES;
        let mut limits = self.with(Limit::Command, command);
        for limit in [Limit::Writes, Limit::Replies, Limit::Memory] {
            // Rounded down, so that it needs no more memory than `command` does.
            let share = limit.default() * command / Limit::Command.default() / MIB * MIB;
            limits = limits.with(limit, share.max(self.get(limit)));
        }
        limits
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
    /// What all members must support for this change.
    pub fn feature(&self) -> Feature {
        let is_long = matches!(*self, LimitChange::Choose(Limit::Command, bytes) if bytes > OLD_COMMAND_BYTES_MAX);
        if is_long { Feature::LongerValues } else { Feature::EntryLimits }
    }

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
    /// The cluster's format level.
    pub format_level: u8,
}

/// How a request exceeds its [`RequestLimits`].
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Oversize {
    /// One argument is too long. It has this many bytes.
    Value(u32),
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
    /// An argument of this many bytes is too long.
    pub fn value(bytes: usize) -> Oversize {
        Oversize::Value(u32::try_from(bytes).unwrap_or(u32::MAX))
    }

    /// The limit that an admin can raise for such a request.
    pub fn limit(self) -> Option<Limit> {
        match self {
            Oversize::Value(_) => None,
            Oversize::Arguments | Oversize::Commands => Some(Limit::Arguments),
            Oversize::Command | Oversize::Transaction => Some(Limit::Command),
        }
    }
}

impl RequestLimits {
    /// The limits before an entry has set any.
    pub const FIXED: RequestLimits = RequestLimits { entry: None, long_arguments: false, format_level: 0 };

    /// Maximum length of one argument, in bytes.
    pub fn value_bytes(&self) -> usize {
        match &self.entry {
            Some(limits) if self.long_arguments && Feature::LongerValues.is_in(self.format_level) => {
                let room = limits.size(Limit::Command).min(limits.size(Limit::Replies));
                room.saturating_sub(BESIDE_VALUE_BYTES as usize)
            }
            Some(_) if self.long_arguments => LONG_VALUE_BYTES_MAX,
            Some(_) | None => VALUE_BYTES_MAX,
        }
    }

    /// Maximum number of arguments of a command with its name, and of commands in a transaction.
    pub fn arguments(&self) -> usize {
        self.entry.unwrap_or(EntryLimits::FIXED).size(Limit::Arguments)
    }

    /// Maximum total size of the arguments of a command or transaction, in bytes.
    pub fn command_bytes(&self) -> usize {
        self.entry.unwrap_or(EntryLimits::FIXED).size(Limit::Command)
    }

    /// Returns how a command with arguments of these lengths exceeds the limits, if it does.
    pub fn oversize(&self, lengths: impl ExactSizeIterator<Item = usize> + Clone) -> Option<Oversize> {
        let longest = lengths.clone().max().unwrap_or(0);
        if lengths.len() > self.arguments() {
            Some(Oversize::Arguments)
        } else if longest > self.value_bytes() {
            Some(Oversize::value(longest))
        } else {
            (lengths.sum::<usize>() > self.command_bytes()).then_some(Oversize::Command)
        }
    }

    /// The error for the client, without the way out.
    pub fn excess(&self, oversize: Oversize) -> String {
        match oversize {
            Oversize::Value(_) => format!("ERR a value is longer than {} bytes", self.value_bytes()),
            Oversize::Arguments => format!("ERR a command has at most {} arguments", self.arguments()),
            Oversize::Command => format!("ERR a command is longer than {} bytes", self.command_bytes()),
            Oversize::Commands => format!("ERR a transaction has at most {} commands", self.arguments()),
            Oversize::Transaction => format!("ERR a transaction is longer than {} bytes", self.command_bytes()),
        }
    }

    /// The error for the client.
    pub fn refusal(&self, oversize: Oversize) -> String {
        let Some(limits) = self.entry else { return self.excess(oversize) };
        let explain = |limit: Limit| limit.explain_at(limits.get(limit), self.format_level);
        let way_out = match oversize {
            Oversize::Value(bytes) => self.way_out_for_value(limits, bytes.into()),
            Oversize::Arguments | Oversize::Commands => explain(Limit::Arguments),
            Oversize::Command | Oversize::Transaction => explain(Limit::Command),
        };
        format!("{}; {way_out}", self.excess(oversize))
    }

    /// Says how to store a value of this many bytes.
    fn way_out_for_value(&self, limits: EntryLimits, bytes: u64) -> String {
        let max = *VALUE_RANGE.end();
        if bytes > max {
            return format!("no cluster takes more than {} MiB, so divide the value", max / MIB);
        }
        if !self.long_arguments {
            return "the running engine takes no more; `outboard engine upgrade redis` installs one that takes \
                    longer values, as do extensions that are built on it"
                .to_owned();
        }
        if !Feature::LongerValues.is_in(self.format_level) {
            let level = Feature::LongerValues.level();
            return format!("this limit is fixed until all nodes support format level {level}");
        }
        // A little more than the value, so that its DUMP can be restored.
        let allowed = (bytes + 1024).next_multiple_of(MIB).min(max);
        format!(
            "with {} on every node, an admin can raise it with: outboard limits set value {}MiB",
            memory_flag(limits.with_value_bytes(allowed).memory_needed()),
            allowed / MIB
        )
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
    /// The limits of a request that hold at every format level. From level 8 on, an argument can be
    /// longer; see [`LimitsReport::request_limits_at`].
    pub fn request_limits(&self) -> RequestLimits {
        self.request_limits_at(Feature::LongerValues.level() - 1)
    }

    /// The limits of a request, if the cluster has this format level.
    pub fn request_limits_at(&self, format_level: u8) -> RequestLimits {
        let entry = self.setting.as_ref().map(|setting| setting.limits);
        RequestLimits { entry, long_arguments: self.long_arguments, format_level }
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
        assert!(Limit::Command.explain(56 * MIB).ends_with("set command 112MiB"));
        assert!(Limit::Command.explain(257 * MIB).ends_with("cannot be raised, so divide the work"));
    }

    const OLD_LEVEL: u8 = Feature::LongerValues.level() - 1;

    fn request_limits(limits: EntryLimits, format_level: u8) -> RequestLimits {
        RequestLimits { entry: Some(limits), long_arguments: true, format_level }
    }

    #[test]
    fn an_older_format_level_keeps_its_sizes_and_its_errors() {
        assert!(Limit::Command.explain_at(36 * MIB, OLD_LEVEL).ends_with("set command 56MiB"));
        assert!(Limit::Command.explain_at(56 * MIB, OLD_LEVEL).ends_with("cannot be raised, so divide the work"));
        assert_eq!(request_limits(EntryLimits::default(), OLD_LEVEL).value_bytes(), 17 << 20);
        assert_eq!(LimitChange::Choose(Limit::Command, 56 * MIB).feature(), Feature::EntryLimits);
        assert_eq!(LimitChange::Choose(Limit::Command, 56 * MIB + 1).feature(), Feature::LongerValues);
    }

    #[test]
    fn the_longest_value_fits_into_a_command_and_into_a_reply() {
        let value_mib = |limits| request_limits(limits, FORMAT_LEVEL).value_bytes() >> 20;
        assert_eq!(value_mib(EntryLimits::fitting(0)), 17);
        assert_eq!(value_mib(EntryLimits::default()), 35);
        assert_eq!(value_mib(EntryLimits::default().with(Limit::Command, 200 * MIB)), 63);
        for mib in 17..=256 {
            let limits = EntryLimits::fitting(0).with_value_bytes(mib * MIB);
            assert_eq!(value_mib(limits) as u64, mib);
            assert!(Limit::ALL.iter().all(|limit| limit.range().contains(&limits.get(*limit))), "{mib}");
            assert_eq!(limits.memory_needed(), Limit::Command.memory_needed(limits.get(Limit::Command)), "{mib}");
        }
        let generous = EntryLimits::default().with(Limit::Writes, 1024 * MIB);
        assert_eq!(generous.with_value_bytes(100 * MIB).get(Limit::Writes), 1024 * MIB);
    }

    #[test]
    fn the_refusal_of_a_value_names_the_memory_and_the_command_for_its_length() {
        let refusal = |level, bytes| request_limits(EntryLimits::default(), level).refusal(Oversize::value(bytes));
        assert_eq!(
            refusal(FORMAT_LEVEL, 128 << 20),
            "ERR a value is longer than 36700160 bytes; with --memory 3712MiB on every node, an admin can raise it \
             with: outboard limits set value 129MiB"
        );
        assert!(refusal(FORMAT_LEVEL, 256 << 20).ends_with("set value 256MiB"));
        assert!(refusal(FORMAT_LEVEL, (256 << 20) + 1).ends_with("more than 256 MiB, so divide the value"));
        assert!(refusal(OLD_LEVEL, 20 << 20).ends_with("until all nodes support format level 8"));
    }
}
