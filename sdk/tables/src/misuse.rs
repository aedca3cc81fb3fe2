//! The mistakes for which a node ends an engine's command. The sandbox and the SDK's native tests
//! both explain them with these texts.
//!
//! The texts go to the log of a node, so they have sizes and numbers, but never a key or a value.
//! They are no part of a reply or of the replicated state, and may change.

use std::fmt;

use crate::first_of;

const INDEXED: u32 = 1 << 31;

/// A call of the host that breaks a rule of the contract.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Misuse {
    /// The name of an event is too long.
    EventName(Excess),
    /// The indexed table with this number lacks the key that is removed.
    MissingKey(u32),
    /// The table with this number is counted or listed, but has no index.
    NotIndexed(u32),
    /// This number belongs to a table of the host.
    ReservedTable(u32),
    /// Only one of these swapped tables is indexed.
    MixedSwap(u32, u32),
    /// The engine does not declare the database with this number.
    UnknownDatabase(u32),
    /// An entry for the audit log has no words.
    EmptyAudit,
}

/// A size over its limit.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Excess {
    /// What was measured.
    pub of: Measured,
    /// Its size, in the unit of [`Measured`].
    pub size: usize,
    /// The limit, in the same unit.
    pub size_max: usize,
}

/// What has a limit. The unit is bytes, unless the name has another one.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
#[expect(missing_docs, reason = "the texts of `Excess` explain them")]
pub enum Measured {
    EventName,
    Key,
    Value,
    Writes,
    Messages,
    Reply,
    Error,
    Wait,
    WaitClass,
    WaitKeys,
    RetryWords,
}

impl Measured {
    /// Compares a size with its limit.
    pub fn check(self, size: usize, size_max: usize) -> Result<(), Excess> {
        if size <= size_max { Ok(()) } else { Err(Excess { of: self, size, size_max }) }
    }
}

impl fmt::Display for Excess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, unit) = match self.of {
            Measured::EventName => ("an event name of", "bytes"),
            Measured::Key => ("a key of", "bytes"),
            Measured::Value => ("a value of", "bytes"),
            Measured::Writes => ("a command that writes", "bytes"),
            Measured::Messages => ("messages and wakes of", "bytes"),
            Measured::Reply => ("a reply of", "bytes"),
            Measured::Error => ("an error of", "bytes"),
            Measured::Wait => ("a wait of", "bytes"),
            Measured::WaitClass => ("a class of", "bytes"),
            Measured::WaitKeys => ("a wait for", "keys"),
            Measured::RetryWords => ("a retry of", "words"),
        };
        write!(f, "{what} {} {unit}; the limit is {}", self.size, self.size_max)
    }
}

impl fmt::Display for Misuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Misuse::EventName(excess) => excess.fmt(f),
            Misuse::MissingKey(table) => write!(
                f,
                "`remove` of a key that table {} does not have; use `delete` for a key that may be missing",
                name(table)
            ),
            Misuse::NotIndexed(table) => {
                let table = name(table);
                write!(f, "table {table} is not indexed, so it can't be counted or listed; use `indexed({table})`")
            }
            Misuse::ReservedTable(table) => {
                write!(f, "an engine can't use table {}; numbers from 2^30 on belong to the node", name(table))
            }
            Misuse::MixedSwap(one, other) => {
                write!(f, "only one of the swapped tables is indexed: {} and {}", name(one), name(other))
            }
            Misuse::UnknownDatabase(database) => {
                write!(f, "an event or a wake in database {database}, which the engine does not have; see `databases`")
            }
            Misuse::EmptyAudit => f.write_str("an entry for the audit log without any word"),
        }
    }
}

/// The number of a table, as the author of an engine or an extension writes it.
fn name(table: u32) -> String {
    let number = (table & !INDEXED) - first_of(table);
    if table & INDEXED == 0 { number.to_string() } else { format!("indexed({number})") }
}
