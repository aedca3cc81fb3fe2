//! A deterministic simulator that runs whole clusters in one thread. The node's real core, log,
//! control state and sandboxed engine ([`outboard_node::stepped`]) run with simulated network,
//! disks and time. The same seed always produces exactly the same run. The seed determines the
//! faults, checks follow every step, and at the end the cluster must recover.
//!
//! ```text
//! plan (drawn from the seed)
//!   │
//!   ▼
//! simulation ─┬─ node                         steps, disks and restarts of one node
//!             ├─ network                      frames and connections
//!             ├─ clients, operator, members   requests
//!             ├─ queues                       producers and waiting clients
//!             ├─ pipelines                    connections that do not wait for replies
//!             ├─ greed                        expensive pipelines: no other client may wait long
//!             ├─ faults, clocks               injected faults
//!             ├─ sickness                     sick disks: the other nodes must keep serving
//!             ├─ maintenance                  planned changes: no client may notice them
//!             ├─ old_copies, strays           nodes return from old copies: never two clusters
//!             ├─ read_leases                  changing settings; no lease outlasts an election
//!             └─ heal                         after the faults: every node must serve requests
//!   │
//!   ▼
//! checks (after every step), history and linear (at the end), trace (a hash, optionally text)
//!
//! campaign: runs many seeds on all cores      shrink: finds the smallest plan that still fails
//! ```
//!
//! A simulation never uses a real clock, threads, randomness from outside the seed, or the
//! iteration order of a hash map. Some parts are simplified models: the transfer of components and
//! snapshots (tasks in the product), the choice of peers to connect to, and the authentication of a
//! joining node. TLS, QUIC and files have other tests.
//!
//! A failing run is repeated with its trace enabled; before that, no text is formatted.

mod answers;
pub mod campaign;
pub mod checks;
mod clients;
mod clocks;
mod corruption;
pub mod disk;
pub mod engines;
mod expiry;
mod faults;
mod greed;
mod heal;
pub mod history;
mod lifecycle;
pub mod linear;
mod maintenance;
mod members;
pub mod mutation;
mod network;
mod node;
mod old_copies;
mod operator;
mod pipelines;
pub mod plan;
mod queues;
pub mod random;
mod read_leases;
pub mod report;
pub mod shrink;
mod sickness;
pub mod simulation;
mod steps;
pub mod store;
mod strays;
mod table_damage;
pub mod trace;
