//! The engines of a node, and changes of the engine that the cluster can reverse.
//! `outboard_wire::engine_change` describes the replicated record of a change.
//!
//! While a change is in progress, one engine is active and the other is the *standby*. If they use
//! different tables, the changes of every entry are also converted for the standby (*mirrored*). So
//! the cluster can switch in either direction at any index.
//!
//! - Before the switch, the new engine is the standby. If a record cannot be converted or would not
//!   come back (`crate::conversion`), the change is cancelled, and clients notice nothing.
//! - After the switch, the old engine is the standby. If the new engine fails to run a command that
//!   the old one can run, the client gets the reply of the old one, which becomes active again with
//!   the same entry. The cluster never does that if it would lose anything.
//!
//! Invariant: until a change ends or cannot be reversed any more, the tables of the standby are
//! always those that a conversion of the active tables would yield.
//!
//! | module | job |
//! | --- | --- |
//! | `running` | runs commands on the active engine, and on the old one if that fails |
//! | `mirror`, `copy` | keeps and mirrors the writes of each entry; converts the existing records |
//! | `change` | the entries that begin a change, switch, and end it |
//! | `checks`, `tables` | what the next step would lose; compares the described tables |
//! | `keys` | lets both engines read the keys of modules' types, and has them converted where they cannot |
//! | `entry` | the steps that these entries share |
//! | `triggers` | which triggers start again at a switch |
//! | `loaded` | the instances of the active and the standby engine, and missing components |
//! | `trial` | tries writes on the new engine |
//! | `disagreement` | which differences between the writes of two engines matter |
//! | `typed_writes` | compares the values that they write to the keys of modules' types |
//! | `standby` | converts the changes of an entry for the standby engine, and checks the result |
//! | `error` | a refusal or a halt |

pub(super) mod change;
pub(super) mod checks;
pub(super) mod copy;
mod disagreement;
mod entry;
mod error;
mod keys;
mod loaded;
pub(super) mod mirror;
mod running;
mod standby;
mod tables;
mod trial;
mod triggers;
mod typed_writes;

pub(super) use entry::EngineEntry;
pub(super) use error::{Answer, ChangeError};
pub(super) use loaded::Engines;
pub(super) use running::Runner;
pub use trial::Stopwatch;
