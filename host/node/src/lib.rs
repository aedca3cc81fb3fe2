//! One node of a cluster: the part between the network and the disks that makes the decisions.
//!
//! ```text
//!           Event    Action
//! net ──▶ run ──▶ core ──▶ run ─┬─▶ workers/append ──▶ wal
//!          ▲                    ├─▶ workers/apply ───▶ machine
//!          │                    └─▶ workers/query ───▶ tables
//!          │                              │
//!          └─── events of the workers ◀───┘
//! ```
//!
//! Start with `run.rs`, which follows a write and a read through these parts.
//!
//! - [`run`]: the event loop. It passes all input to the core and carries out what the core
//!   decides.
//! - [`core`]: consensus and pending requests. It has no I/O, clock or threads, so the simulator
//!   runs the same code.
//! - [`state_machine`]: the state machine. It applies committed entries: commands of the engine in
//!   the sandbox, all others to the control state.
//! - [`control`]: replicated state besides the engine's tables: which engines exist, which nodes
//!   can run them, which one is active, and the hash chain by which nodes check that they have
//!   applied the same entries.
//! - [`component_store`]: the engine components on this node's disk.
//! - [`disk_space`]: how much disk space a node keeps free.
//! - [`assembly`]: creates the core and the workers, and the queues between them.
//! - [`workers`]: the threads that write the log, apply entries, run queries, make the tables
//!   durable, and re-read the log and the tables in search of damage.
//! - [`task_context`]: the handles that async tasks beside the event loop need.
//! - [`transfer`]: transfers that are too long for one message: snapshots and engine components.
//! - [`gateway`]: the interface through which listeners for other protocols, such as Redis, send
//!   requests.
//! - [`recovery`]: opens the log and the tables at startup and repairs what it can.
//!   [`damaged_tables`] sets tables aside for a snapshot, if [`last_voters`] knows another voter.
//!   [`repairs`] remembers when the tables were discarded because they had diverged.
//! - [`migration`]: converts the tables of the first release at startup.
//! - [`stepped`]: the same node without threads, for the simulator.
//! - [`rehearsal`]: runs commands as a node does, but without a cluster, for the tests of engines.
//! - [`backup`]: the format of backups, and the creation of a new cluster from one.
//! - [`formation`]: the layout of the data directory, and the creation of the directories of a new
//!   cluster.
//! - [`enrolment`]: joining with a token, and issuing and renewing certificates.
//! - [`peer_connections`]: which nodes this node connects to and accepts, and [`peer_address`]:
//!   where. [`own_address`]: tells the cluster when this node moves. [`permission`]: which requests
//!   a client may make.
//!
//! Invariants:
//!
//! - Every change goes through the same steps: propose, append, replicate, commit, apply.
//! - The handle for a client's reply travels with the log entry.
//! - A failed write or sync, a damaged log, or a fault beneath the engine (of the tables or of
//!   memory) halts the node ([`Halt`]). The node never retries such an operation. If other voters
//!   exist, it replaces damaged tables instead.
//!
//! Unit tests are next to the code. Tests of whole nodes are in this crate's `tests/`, tests with
//! real processes in the workspace's `tests/`.

mod assembly;
pub mod backup;
mod clock;
mod damaged_tables;
mod disk_space;
pub mod enrolment;
mod error;
pub mod formation;
mod gateway;
mod history;
mod last_voters;
mod loop_sender;
mod migration;
mod node;
mod own_address;
mod peer_address;
mod peer_connections;
mod peers;
mod private_folder;
mod protocols;
mod published;
mod recovery;
mod repairs;
mod reply_sender;
mod run;
mod settings;
mod signer;
#[doc(hidden)]
pub mod stepped;
mod task_context;
mod transfer;
mod workers;

pub use error::StartError;
pub use gateway::Gateway;
pub use node::Node;
pub use outboard_replica::settings::Durability;
pub use outboard_state::inspect::{AdmittedEngine, Inspection, inspect};
pub use outboard_state::{Halt, HaltKind, rehearsal};
pub use outboard_wire::gateway::{GatewayRequest, NodeSummary};
pub use recovery::offline::{RecoverError, RecoveryPlan, Survivor};
pub use settings::{LogOptions, NodeSettings};
