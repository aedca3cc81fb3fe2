//! What all nodes of a cluster agree on, and how an entry of the log changes it.
//!
//! ```text
//! committed entries ─▶ state_machine ─┬─▶ engine, in the sandbox ─▶ its tables
//!                            │        └─▶ control ────────────────▶ the host's tables
//!                            └─▶ a response for each entry, changes, wakes, the hash chain
//! ```
//!
//! This crate knows no roles of Raft, threads, sockets or reply handles. Start with
//! [`state_machine`]. Each module uses only those below it in this table.
//!
//! | module | job |
//! | --- | --- |
//! | [`rehearsal`] | runs commands as a node does, but without a cluster, for the tests of engines |
//! | [`dry_run`] | runs a write on a view, to learn whether it stays within the limits |
//! | [`state_machine`] | applies committed entries in batches |
//! | [`inspect`] | checks a component without a node |
//! | [`conversion`] | checks that a conversion of the tables loses no record |
//! | [`losses`] | names what a change of the engine would lose |
//! | `key_types` | finds the keys of modules' types that the other engine of a change would not read |
//! | `triggers` | reads how far the triggers of modules are, and lets them start again |
//! | [`stranded`] | finds the timers that the other engine of a change would not run |
//! | [`fallback`] | decides when the old engine answers in place of the new one |
//! | [`described`] | keeps the description of the tables, and compares it with a new engine's |
//! | [`trial`] | results of trying a new engine beside the old one |
//! | [`admission`] | checks commands against the limits and the engine's manifest |
//! | [`inventory`] | sorts the tables by what they mean for a copy of the keys |
//! | [`backup`] | the format of backups |
//! | [`control`] | replicated state besides the engine's data: engines, members, sessions, roles |
//! | [`component_store`] | the engine components of a node |
//! | [`snapshot`] | the format of snapshots |
//! | [`command_costs`] | the fuel that commands have used on this node |
//! | [`housekeeping`] | what the latest steps of background work have done on this node |
//! | [`awaited`] | the replies that this node keeps for its own clients |
//! | [`usage`] | when each command was last called on this node |
//! | [`reuse`] | keeps the memory of lists from one command to the next |
//! | `changes` | what the commands of a batch have changed |
//! | `keys` | which arguments of a command are keys |
//! | `halt` | errors that halt a node |
//!
//! Invariant: the effect of an entry depends only on the entry, the tables and the control state.

pub mod admission;
pub mod awaited;
pub mod backup;
mod changes;
pub mod command_costs;
pub mod component_store;
pub mod control;
pub mod conversion;
pub mod described;
pub mod dry_run;
pub mod fallback;
mod halt;
pub mod housekeeping;
pub mod inspect;
pub mod inventory;
mod key_types;
mod keys;
pub mod losses;
pub mod rehearsal;
pub mod reuse;
pub mod snapshot;
pub mod state_machine;
pub mod stranded;
pub mod trial;
mod triggers;
pub mod usage;

pub use changes::EncodedChanges;
pub use halt::{Halt, HaltKind};
