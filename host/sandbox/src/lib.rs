//! The sandbox runs engines: it turns the bytes of a component into an engine that executes
//! commands on the tables. This is the only crate that uses wasmtime.
//!
//! ```text
//! bytes ─ Sandbox::admit ─▶ Component ─┬─ Applier::apply(transaction, moment, command) ─▶ Outcome
//!          or AdmissionError           └─ Querier::query(view, moment, command) ────────▶ Outcome
//! ```
//!
//! A guest has no access to a clock, to randomness, files or the network. While a command runs, it
//! can access the tables of its generation and write to the log. [`Limits`] bounds the cost of a
//! command. The result is an [`Outcome`], which is the same on every node, or a [`NodeFault`], a
//! problem of this machine that is never recorded.
//!
//! | file | content |
//! | --- | --- |
//! | `sandbox` `admit` `manifest` `component` | checks and compiles components |
//! | `compile` `container` `cache` | runs the compiler within the free memory, saves compiled components |
//! | `recompile` | compiles only the functions that an author has changed |
//! | `installed` | finds the engines of a package |
//! | `config` `limits` | settings and limits |
//! | `metering` | checks that this build counts the same fuel as all others |
//! | `watch` | ends reads and dry runs that take too long |
//! | `contract` `index` `host` `instance` `spares` | the guest interface, and instances |
//! | `large_turns` | lets one command at a time use much memory |
//! | `engine_log` | the latest messages of engines |
//! | `reason` `diagnosis` | why and where an engine has failed, and where it uses its fuel |
//! | `exceeded` | names the limit that an engine has hit |
//! | `prefetch` | guesses the records that the next commands look up |
//! | `subscribers` | the table with the subscribers of all nodes |
//! | `table_map` | where cleared and swapped tables are stored |
//! | `applier` `querier` `converter` `outcome` `effects` | commands, conversions and their outcomes |
//!
//! Invariants: the outcome of an applied command is that of a fresh instance (see `applier`). It
//! never depends on the memory, disk or speed of the host. This crate opens no tables, sends
//! nothing and prints nothing.
//!
//! The tests in `tests/` use the engine `chaos` and hand-written components.
//! `examples/entry_cost.rs` measures the time that a unit of fuel buys.

mod admit;
mod applier;
mod cache;
mod compile;
mod component;
mod config;
mod container;
mod contract;
mod converter;
mod diagnosis;
mod effects;
mod engine_log;
mod exceeded;
mod host;
mod index;
mod installed;
mod instance;
mod large_turns;
mod level_zero;
mod limits;
mod manifest;
mod metering;
mod outcome;
mod prefetch;
mod querier;
mod reason;
mod recompile;
mod sandbox;
mod spares;
mod subscribers;
mod table_map;
mod watch;

pub use admit::AdmissionError;
pub use applier::Applier;
pub use compile::{Offer, run_as_compiler};
pub use component::{Component, Digest, Fate};
pub use container::Container;
pub use converter::{Converter, copy_changes};
pub use diagnosis::{Diagnosis, Frame, FunctionFuel, Profiler};
pub use effects::{Effects, Report, queue_key};
pub use engine_log::{EngineLog, Messages};
pub use host::key_hash;
pub use index::{is_index, is_indexed};
pub use installed::Installation;
pub use large_turns::release_freed_memory_with;
pub use limits::{
    GUEST_STACK_BYTES, INDEXED_KEY_BYTES_MAX, KEY_BYTES_MAX, LOG_LINE_BYTES_MAX, Limits, REJECTION_BYTES_MAX,
    THREAD_STACK_BYTES_MIN, VALUE_BYTES_MAX,
};
pub use outboard_wire::manifest::{CommandSpec, KeyPositions, Manifest};
pub use outcome::{Call, Done, Failure, Moment, NodeFault, Outcome, Part, TransactionOutcome};
pub use querier::{Querier, processor_time};
pub use sandbox::{Sandbox, SandboxError};
pub use subscribers::{OtherLists, SubscriberList, count_receivers};
pub use table_map::{TableMap, merged};
