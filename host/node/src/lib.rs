//! One node of a cluster as a process: the event loop, the threads, and the files around the
//! decisions of [`outboard_replica`] and the state of [`outboard_state`].
//!
//! ```text
//!           Event    Action
//! net ──▶ run ──▶ core ──▶ run ─┬─▶ workers/append ──▶ wal
//!          ▲                    ├─▶ workers/apply ───▶ state machine ─┐
//!          │                    ├─▶ workers/query ───▶ tables ────────┼─▶ reply_sender
//!          │                    └─────────────────────────────────────┘
//!          └─── events of the workers
//! ```
//!
//! Start with `run.rs`, which follows a write and a read through these parts. Each module uses
//! only those below it in this table.
//!
//! | module | job |
//! | --- | --- |
//! | `node` | opens a data directory, starts all parts, and ends them |
//! | [`stepped`] | the same node without threads, for the simulator |
//! | `run` | the event loop: passes all input to the core, and carries out what it decides |
//! | `assembly` | creates the core and the workers, and the queues between them |
//! | `archiver` | keeps the archive of `--archive`, whenever it is this node's turn |
//! | `transfer` | what is too long for one message: snapshots, components, backups, exports |
//! | `subscribers` | hands the Redis listener the subscribers of the other nodes |
//! | `opening` | checks for `status` that the engine can open its tables |
//! | [`enrolment`] | joining with a token, and issuing and renewing certificates |
//! | `peers` | connections to the other nodes |
//! | `orders` | promotes a standby, or lets a node with outdated data start again without them |
//! | [`backup`] | creates a new cluster from a backup; writes and replays archives |
//! | `recovery` | opens, migrates and repairs the log and the tables at startup |
//! | [`audit`] | passes this node's events to the audit trail, and the trail to a file |
//! | `gateway` | where listeners for other protocols, such as Redis, submit requests |
//! | `task_context` | the handles that async tasks beside the event loop need |
//! | `listener_calls` | carries requests between the Redis listeners of two nodes |
//! | `workers` | the threads that write the log, apply entries, run reads and check files |
//! | `reply_sender` | delivers answers to clients, listeners and other nodes |
//! | [`formation`] | the public functions for data directories |
//! | `data_dir` | the files of a node |
//! | `history` | where the log of a restored, recovered or promoted cluster begins |
//! | `protocols` | decodes the requests of clients of every release |
//! | `signer` | the certificate authority, if this node has its key |
//! | `transport` | sends messages to other nodes |
//! | `loop_sender` | sends messages to the event loop |
//! | `published` | the latest state of the tables, for all threads |
//! | `disk_watch` | measures for how long threads have been waiting for the disk |
//! | `clock` | the clocks of this machine |
//! | `threads` | starts threads, and lowers their priority |
//! | `files` | replaces, syncs and deletes files |
//! | `settings` | settings, and internal limits |
//! | `error` | why a node does not start |
//!
//! Invariants:
//!
//! - Every change goes through the same steps: propose, append, replicate, commit, apply.
//! - The handle for a client's reply travels with the log entry.
//! - A failed write or sync, a damaged log, or a fault beneath the engine (of the tables or of
//!   memory) halts the node ([`Halt`]). The node never retries such an operation. If other voters
//!   exist, it replaces damaged tables instead.
//!
//! Unit tests are next to the code, and `tests/running` starts nodes in the test's process. The
//! workspace's `tests/` runs whole clusters: step by step (`sim`), and as processes.

mod archiver;
mod assembly;
pub mod audit;
pub mod backup;
mod clock;
mod data_dir;
mod disk_watch;
pub mod enrolment;
mod error;
mod files;
pub mod formation;
mod gateway;
mod history;
mod listener_calls;
mod loop_sender;
mod node;
mod opening;
mod orders;
mod peers;
mod protocols;
mod published;
mod recovery;
mod reply_sender;
mod run;
mod settings;
mod signer;
#[doc(hidden)]
pub mod stepped;
mod subscribers;
mod task_context;
mod threads;
mod transfer;
mod transport;
mod workers;

pub use error::StartError;
pub use gateway::Gateway;
pub use node::Node;
pub use outboard_replica::settings::{Durability, ELECTION_TIMEOUT, ELECTION_TIMEOUTS};
pub use outboard_state::inspect::{AdmittedEngine, Inspection, inspect};
pub use outboard_state::{Halt, HaltKind, described, losses, rehearsal};
pub use outboard_wire::gateway::{GatewayRequest, NodeSummary};
pub use recovery::offline::{RecoverError, RecoveryPlan, Survivor};
pub use settings::{LogOptions, NodeSettings};
