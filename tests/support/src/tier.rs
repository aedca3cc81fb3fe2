//! Tests that do more work in the full tier than in the quick tier.

/// The tier in which a function of [`both_tiers!`](crate::both_tiers) runs.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Tier {
    /// `cargo test`
    Quick,
    /// `tests/full`
    Full,
}

impl Tier {
    /// Returns the value for this tier, such as a number of seeds.
    pub fn pick<T>(self, quick: T, full: T) -> T {
        if self == Tier::Quick { quick } else { full }
    }
}

/// Declares the tests `NAME::quick` and `NAME::full`, which call the function `NAME` with their
/// [`Tier`].
#[macro_export]
macro_rules! both_tiers {
    ($name:ident) => {
        mod $name {
            #[::core::prelude::v1::test]
            fn quick() {
                super::$name($crate::Tier::Quick);
            }

            #[::core::prelude::v1::test]
            #[ignore = "slow"]
            fn full() {
                super::$name($crate::Tier::Full);
            }
        }
    };
}
