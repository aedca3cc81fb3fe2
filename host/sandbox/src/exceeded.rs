//! Names the limit that an engine has hit: for clients, and for the author of a refused engine.
//!
//! Sessions keep the errors of clients and count their bytes. So another wording of
//! [`Failure::error`] needs a new format level. The tests are in `tests/sandbox/admission.rs` and
//! in the state machine's `tests/allowance.rs`.

use outboard_wire::entry_limits::{EntryLimits, Limit};
use outboard_wire::limits::{FEW_KEYS_MAX, WAIT_KEYS_MAX};
use wasmtime::Trap;

use crate::host::Host;
use crate::limits::{
    CORE_INSTANCES_MAX, FEW_KEYS_WAIT_BYTES_MAX, FUNCTION_TABLES_MAX, GUEST_STACK_BYTES, KEY_BYTES_MAX, Limits,
    MEMORIES_MAX, REJECTION_BYTES_MAX, TABLE_ELEMENTS_MAX, VALUE_BYTES_MAX, WAIT_BYTES_MAX,
};
use crate::outcome::{Failure, Part};

impl Failure {
    /// The limit behind this failure, if an admin can raise it.
    pub fn limit(self) -> Option<Limit> {
        match self {
            Failure::OutOfFuel | Failure::TimedOut => Some(Limit::Fuel),
            Failure::OutOfMemory => Some(Limit::Memory),
            Failure::TooLarge(Part::Writes) => Some(Limit::Writes),
            Failure::TooLarge(Part::Replies) => Some(Limit::Replies),
            Failure::TooLarge(Part::Messages) => Some(Limit::Command),
            Failure::TooLarge(
                Part::Key | Part::Value | Part::Wait | Part::FewKeysWait | Part::Rejection | Part::Tables,
            )
            | Failure::Trapped
            | Failure::MalformedReply
            | Failure::ReadOnly
            | Failure::Open => None,
        }
    }

    /// The error for a client of a cluster that has set these limits.
    pub fn error(self, limits: Option<EntryLimits>) -> String {
        self.error_at(limits, outboard_wire::level::FORMAT_LEVEL)
    }

    /// The same as the outcome of an entry, in a cluster with this format level.
    pub fn error_at(self, limits: Option<EntryLimits>, format_level: u8) -> String {
        let Some(limits) = limits else { return self.to_string() };
        let what = if let Failure::TooLarge(part) = self { part.error() } else { self.short().to_owned() };
        match self.limit() {
            Some(limit) => {
                format!("ENGINE {what} and changed nothing: {}", limit.explain_at(limits.get(limit), format_level))
            }
            None => format!("ENGINE {what}"),
        }
    }
}

impl Part {
    fn error(self) -> String {
        match self {
            Part::Key => format!("wrote a key of more than {KEY_BYTES_MAX} bytes, a fixed limit; use a shorter one"),
            Part::Value => format!(
                "wrote a record of more than {VALUE_BYTES_MAX} bytes, a fixed limit; use a shorter value, or an \
                 engine that divides it"
            ),
            Part::Wait => format!(
                "waited at more than {WAIT_KEYS_MAX} keys or with more than {WAIT_BYTES_MAX} bytes, a fixed limit; \
                 wait at fewer keys"
            ),
            Part::FewKeysWait => format!(
                "waited at more than {FEW_KEYS_MAX} keys or with more than {FEW_KEYS_WAIT_BYTES_MAX} bytes, a fixed \
                 limit; wait at fewer keys"
            ),
            Part::Rejection => format!("returned an error of more than {REJECTION_BYTES_MAX} bytes, a fixed limit"),
            Part::Tables => "has cleared or swapped too many different tables, a fixed limit".to_owned(),
            Part::Writes => "wrote too much".to_owned(),
            Part::Replies => "gave too long a reply".to_owned(),
            Part::Messages => "published too much".to_owned(),
        }
    }
}

/// What wasmtime counts, with its limit and our name for it. Wasmtime has no error type for these
/// limits, so a test checks its texts.
const COUNTS: [(&str, usize, &str); 3] = [
    ("instance count too high", CORE_INSTANCES_MAX, "core instances"),
    ("memory count too high", MEMORIES_MAX, "linear memories"),
    ("table count too high", FUNCTION_TABLES_MAX, "function tables"),
];

/// The limit behind an error, if it is one for which there is no [`Failure`] of its own.
pub(crate) fn at_admission(host: &Host, error: &wasmtime::Error) -> Option<String> {
    let cause = error.root_cause().to_string();
    if let Some((_, max, parts)) = COUNTS.iter().find(|(text, ..)| cause.contains(text)) {
        return Some(format!("it has more than {max} {parts}"));
    }
    match error.downcast_ref::<Trap>() {
        Some(Trap::StackOverflow) => Some(format!("it needs more than {} MiB of stack", GUEST_STACK_BYTES >> 20)),
        Some(Trap::OutOfFuel) => None,
        Some(_) | None => (host.memory.refused && host.memory.refused_elements)
            .then(|| format!("it needs a function table with more than {TABLE_ELEMENTS_MAX} elements")),
    }
}

/// The limit behind the failure of a call that had this much `fuel`.
pub(crate) fn limit(failure: Failure, limits: &Limits, fuel: u64) -> Option<String> {
    match failure {
        Failure::OutOfFuel => Some(format!("it may use {fuel} units of fuel")),
        Failure::OutOfMemory => Some(format!("an instance may use {} MiB of memory", limits.memory_bytes_max >> 20)),
        Failure::TooLarge(_) => Some(format!("a call may return {} bytes", limits.transfer_bytes_max())),
        Failure::Trapped | Failure::MalformedReply | Failure::ReadOnly | Failure::Open | Failure::TimedOut => None,
    }
}

/// A failure followed by its limit, if it has one.
pub(crate) fn explain(failure: Failure, limits: &Limits, fuel: u64) -> Option<String> {
    limit(failure, limits, fuel).map(|limit| format!("{}: {limit}", failure.short()))
}
