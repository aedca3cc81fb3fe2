//! The tables of a node: ordered maps from bytes to bytes that hold the engine's data and the
//! node's own control state.
//!
//! A [`Store`] holds all tables of a node. It changes only through [`Store::commit`], which applies
//! one [`Batch`] atomically (the writes of some log entries and the index of the last of them), and
//! through [`Store::install`], which replaces everything with a snapshot. Reads go through a
//! [`View`], which is an immutable state of the tables. Writes start in a [`Transaction`]. It
//! collects the writes of one command, which are kept or discarded as a whole, on top of the batch
//! so far, on top of a view.
//!
//! There are two implementations: [`DiskStore`], with sorted files of `lsm-tree`, and
//! [`MemoryStore`] for tests, the simulator and throw-away clusters. Only the module `disk`
//! uses the library. `FORMAT.md` describes the files on disk.
//!
//! ```text
//! writes of a command ─keep─▶ writes of the batch ─into_batch─▶ Store::commit ─▶ Store::view
//! ```
//!
//! The view is the base of the next transaction. From time to time, the node calls
//! [`Store::persist`], and can then compact its log up to the returned index.
//!
//! Invariants:
//! - The tables in a view are those at its applied index.
//! - A commit is visible completely or not at all, even after a crash.
//! - A commit is durable only after `persist` has confirmed it. A crash can lose only the newest
//!   commits.
//! - After a failed write, the store is halted; it does not retry. The exception is a full disk,
//!   for which it waits.
//! - Damaged files give [`StoreError::Corrupt`], never other records. Opening them changes nothing.
//!
//! The store does not interpret values, does not know about engines, and uses no network. Tests:
//! `tests/store`, most of which compare the store with a plain map.

mod activity;
mod disk;
mod error;
mod key;
mod memory;
mod merge;
mod nested;
mod order;
mod page;
mod pieces;
mod scan_cache;
mod sort;
mod store;
mod transaction;
mod writes;

pub use activity::{Activity, ActivityMark, Operation};
pub use disk::{
    DiskStore, FilePosition, FjallTables, IncomingFiles, Options, OutgoingFiles, Replacement, StagedTables, Staging,
};
pub use error::StoreError;
pub use key::{Hashed, KEY_BYTES_MAX};
pub use memory::MemoryStore;
pub use page::{SCAN_PAGE_BYTES_MAX, SCAN_RECORD_BYTES};
pub use store::{Batch, HEAD_BYTES, PREFETCHED_KEYS_MAX, RangeIter, RecordIter, Store, Table, View};
pub use transaction::{Change, RECORD_BYTES, Transaction};
