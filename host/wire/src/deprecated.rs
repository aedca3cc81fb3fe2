//! Names that earlier releases have, and that programs may still use.

use crate::command::EngineRecord;
use crate::invocation::{Invocation, OwnedInvocation};
use crate::sender::{Caller, Sender};
use crate::status::{ClusterStatus, StateComparison};
use bytes::Bytes;

// The variants of an enum cannot be imported through a type alias.
#[deprecated(note = "use `MemberState`")]
pub use crate::access::MemberState as Standing;
#[deprecated(note = "use `NodeRole`")]
pub use crate::access::NodeRole as Wish;
#[deprecated(note = "use `TokenPurpose`")]
pub use crate::access::TokenPurpose as Enrols;
#[deprecated(note = "use `StateComparison`")]
pub use crate::status::StateComparison as Agreement;

/// The same as [`StateHash`](crate::status::StateHash).
#[deprecated(note = "use `StateHash`")]
pub type ChainMark = crate::status::StateHash;

impl StateComparison {
    /// The same as [`StateComparison::NoCommonIndex`], also in patterns.
    #[deprecated(note = "use `StateComparison::NoCommonIndex`")]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const NoCommonMark: StateComparison = StateComparison::NoCommonIndex;
}

impl ClusterStatus {
    /// The same as [`ClusterStatus::comparison`].
    #[deprecated(note = "use `comparison`")]
    pub fn agreement(&self) -> StateComparison {
        self.comparison()
    }
}

impl EngineRecord {
    /// Whether the engine can use a layout with this number as it is.
    #[deprecated(note = "use `can_use`")]
    pub fn takes_over(&self, schema: u32) -> bool {
        self.layout.number == schema || self.reads.iter().any(|layout| layout.number == schema)
    }
}

/// The name and the arguments of an encoded command.
#[deprecated(note = "use `Invocation`")]
pub fn words<A: AsRef<[u8]>>(command: &[A]) -> &[A] {
    Invocation::decode(command).words
}

/// The name of an encoded command.
#[deprecated(note = "use `Invocation`")]
pub fn name<A: AsRef<[u8]>>(command: &[A]) -> &[u8] {
    Invocation::decode(command).name()
}

/// Whether an encoded command begins with a context word.
#[deprecated(note = "use `Invocation`")]
pub fn has_context<A: AsRef<[u8]>>(command: &[A]) -> bool {
    Invocation::decode(command).has_context()
}

/// The sender of an encoded command.
#[deprecated(note = "use `Invocation`")]
pub fn sender<A: AsRef<[u8]>>(command: &[A]) -> Option<Sender<'_>> {
    Invocation::decode(command).sender()
}

/// Replaces the caller of an encoded command. Returns whether that has changed it.
#[deprecated(note = "use `OwnedInvocation`")]
pub fn set_caller(command: &mut Vec<Bytes>, caller: Option<Caller<'_>>) -> bool {
    let mut decoded = OwnedInvocation::decode(std::mem::take(command));
    let has_changed = decoded.set_caller(caller);
    *command = decoded.encode();
    has_changed
}

/// Splits an encoded command into its context word without the caller, and the other words.
#[deprecated(note = "use `Invocation::to_entry`")]
pub fn without_caller<A: AsRef<[u8]>>(command: &[A]) -> (Option<&[u8]>, &[A]) {
    let (command, entry) = (Invocation::decode(command), Invocation::decode(command).to_entry(false));
    ((entry.len() > command.words.len()).then(|| entry[0].0), command.words)
}

/// Defines a constant for the level of a [`Feature`](crate::level::Feature).
macro_rules! level {
    ($name:ident = $feature:ident) => {
        #[doc = concat!("The format level of [`crate::level::Feature::", stringify!($feature), "`].")]
        #[deprecated(note = "use `level::Feature`")]
        pub const $name: u8 = crate::level::Feature::$feature.level();
    };
}
pub(crate) use level;
