//! Why a call of an engine has failed, for its author.
//!
//! A [`Failure`] is part of the replicated history, so it has few and fixed texts. A [`Reason`]
//! decides the failure and tells the rest. Its text goes only to logs and may change. It has sizes
//! and numbers, but never a key, a value or a text of the engine.

use std::fmt;

use outboard_store::StoreError;
use outboard_tables::misuse::{Excess, Measured, Misuse};
use wasmtime::Trap;

use crate::limits::{GUEST_STACK_BYTES, KEY_BYTES_MAX};
use crate::outcome::{Failure, NodeFault, Part};

/// Why an engine has failed.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum Reason {
    /// It has called the host in a way that native tests refuse too.
    Misuse(Misuse),
    /// It has broken another rule of the contract. The text says what it has done.
    Contract(&'static str),
    /// It has passed something too large.
    TooLarge(Part, Excess),
    /// It has cleared or swapped too many tables.
    TooManyTables,
    /// It has passed more than this many bytes at once.
    LongTransfer(usize),
    /// It has written where it may only read.
    ReadOnly,
    /// Its reply is not one value.
    MalformedReply,
    /// Its error is not one line.
    MalformedError,
    /// It has logged an error and aborted.
    Panic,
    /// One of its instructions has trapped.
    Instruction(Trap),
    /// It has passed an invalid string, list or variant. This is the text of wasmtime.
    InvalidData(String),
    /// Its own instructions or the prices of the host have used up its fuel.
    OutOfFuel,
    /// It has trapped after it was refused more than this many bytes of memory.
    OutOfMemory(usize),
    /// The host has interrupted it.
    TimedOut,
}

/// What ends a call in a host function. It cannot be made from a bare [`Failure`].
#[derive(Debug)]
pub(crate) enum Cause {
    /// It is boxed, because successful calls return this type too.
    Engine(Box<Reason>),
    Fault(NodeFault),
}

impl Reason {
    /// The outcome of the call.
    pub(crate) fn failure(&self) -> Failure {
        match self {
            // A stack overflow is not told from other traps, because it can depend on the machine.
            Reason::Misuse(_)
            | Reason::Contract(_)
            | Reason::Panic
            | Reason::Instruction(_)
            | Reason::InvalidData(_) => Failure::Trapped,
            Reason::TooLarge(part, _) => Failure::TooLarge(*part),
            Reason::TooManyTables => Failure::TooLarge(Part::Tables),
            Reason::LongTransfer(_) => Failure::TooLarge(Part::Replies),
            Reason::ReadOnly => Failure::ReadOnly,
            Reason::MalformedReply | Reason::MalformedError => Failure::MalformedReply,
            Reason::OutOfFuel => Failure::OutOfFuel,
            Reason::OutOfMemory(_) => Failure::OutOfMemory,
            Reason::TimedOut => Failure::TimedOut,
        }
    }
}

impl Part {
    /// The reason for a size of this part that is over its limit.
    #[cold]
    pub(crate) fn excess(self, of: Measured, size: usize, size_max: usize) -> Reason {
        Reason::TooLarge(self, Excess { of, size, size_max })
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Misuse(misuse) => misuse.fmt(f),
            Reason::Contract(text) => f.write_str(text),
            Reason::TooLarge(_, excess) => excess.fmt(f),
            Reason::TooManyTables => f.write_str("it has cleared or swapped too many different tables"),
            Reason::LongTransfer(bytes_max) => write!(f, "a reply or a call of more than {bytes_max} bytes"),
            Reason::ReadOnly => {
                f.write_str("only a command that is declared as a write can change tables, publish and wake")
            }
            Reason::MalformedReply => f.write_str("a reply must be one value of RESP3"),
            Reason::MalformedError => f.write_str("an error must be one line of text"),
            Reason::Panic => f.write_str("it panicked; `outboard engine logs` has the message"),
            Reason::Instruction(trap) => explain(*trap, f),
            Reason::InvalidData(text) => write!(f, "it passed invalid data to the host: {text}"),
            Reason::OutOfFuel => f.write_str("it ran out of fuel"),
            Reason::OutOfMemory(bytes_max) => write!(f, "it needs more than {} MiB of memory", bytes_max >> 20),
            Reason::TimedOut => f.write_str("it was still running when its time was up"),
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "wasmtime's own texts explain the rare traps")]
fn explain(trap: Trap, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match trap {
        Trap::StackOverflow => {
            write!(f, "its calls need more than {} MiB of stack; a recursion is too deep", GUEST_STACK_BYTES >> 20)
        }
        // Rust and C keep large variables on a second stack, which grows towards address 0.
        Trap::MemoryOutOfBounds => f.write_str(
            "an access outside of its memory; without unsafe code, its local variables have overflowed the stack",
        ),
        Trap::UnreachableCodeReached => f.write_str("it aborted without a message (the instruction `unreachable`)"),
        Trap::IntegerDivisionByZero => f.write_str("a division by zero"),
        other => write!(f, "{other}"),
    }
}

impl From<Reason> for Cause {
    #[cold]
    fn from(reason: Reason) -> Cause {
        Cause::Engine(Box::new(reason))
    }
}

impl From<Misuse> for Cause {
    fn from(misuse: Misuse) -> Cause {
        Reason::Misuse(misuse).into()
    }
}

impl From<NodeFault> for Cause {
    fn from(fault: NodeFault) -> Cause {
        Cause::Fault(fault)
    }
}

impl From<StoreError> for Cause {
    /// All errors of the store are faults of the node, except for a key that is too long. Its
    /// length was checked before, but if the store has a lower limit, this is the same on every
    /// node.
    fn from(error: StoreError) -> Cause {
        if let StoreError::KeyTooLong { bytes } = error {
            Part::Key.excess(Measured::Key, bytes, KEY_BYTES_MAX).into()
        } else {
            NodeFault::Store(error).into()
        }
    }
}
