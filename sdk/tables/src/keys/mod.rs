//! Changes of the types of modules' keys. Nodes, the SDK's tests and the engine `redis` share this
//! code. It is not meant for other programs.
//!
//! An upgrade migrates no key. Instead, the cluster and the engine keep a [`Ledger`]:
//!
//! - The cluster records the [`Lineage`] of each stored form, so that an engine can [`Reshape`] a
//!   value that another version has written whenever it reads that value.
//! - While a rollback is possible, a [`Way`] tells the new engine the form of the old one. It
//!   writes each value in that form if the value comes back from it. Otherwise it writes its own
//!   form, and a [`Misfit`] that says what a rollback would lose.
//! - If the other engine cannot read some keys, the cluster waits with the switch, and gives the
//!   running engine an [`Order`] to convert them in its housekeeping.
//!
//! | module | job |
//! | --- | --- |
//! | `shape` | a type with its earlier names and its defaults |
//! | `values` | walks through encoded values, and compares them |
//! | `reshape` | compares two shapes, and converts values between them |
//! | `ledger` | the stored records |
//! | `readers` | what a description says about a key type |
//! | `verdict` | how the keys of one form get to another engine, and what they lose |
//! | `steps` | what each step of a change writes to the ledger |

mod ledger;
mod readers;
mod reshape;
mod shape;
mod steps;
mod values;
mod verdict;

pub use crate::key_form::{KeyRecord, StoredValue};
pub use ledger::{Cursor, Harm, LEDGER_TABLE, Ledger, Lineage, Misfit, Order, Way};
pub use reshape::Reshape;
pub use shape::Shape;
pub use steps::Progress;
pub use values::Difference;
pub use verdict::{Concern, KeyChange, KeyLoss};

/// The path of a whole value, in a [`Misfit`] and in `--allow-loss`.
pub const WHOLE_VALUE: &str = "value";

/// A path, and the path of each member that encloses it: `a`, `a.b` and `a.b.c`.
pub fn enclosing(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('.').map(|(end, _)| &path[..end]).chain([path])
}
