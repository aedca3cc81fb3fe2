//! Names that earlier releases have, and that programs may still use.

use crate::command::EngineRecord;
use crate::status::{ClusterStatus, StateComparison};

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

/// Defines a constant for the level of a [`Feature`](crate::level::Feature).
macro_rules! level {
    ($name:ident = $feature:ident) => {
        #[doc = concat!("The format level of [`crate::level::Feature::", stringify!($feature), "`].")]
        #[deprecated(note = "use `level::Feature`")]
        pub const $name: u8 = crate::level::Feature::$feature.level();
    };
}
pub(crate) use level;
