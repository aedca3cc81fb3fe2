//! The write-ahead log of a node: Raft entries and hard state, stored in preallocated segment files
//! that are reused.
//!
//! [`LockedLog::open`] locks the directory and [`LockedLog::recover`] reads and checks its files.
//! The resulting [`Wal`] appends, syncs, reads, compacts and resets. It has one owner, starts no
//! threads, reads no clock and never retries. After the first I/O error, every further call returns
//! [`WalError::Halted`], because after a failed write or sync the content of the disk is unknown.
//!
//! Guarantees:
//! - Once [`Wal::sync`] has returned, everything that was appended before survives a crash,
//!   whatever the order of the disk's writes. Of the later entries, a prefix may survive, but never
//!   with a gap.
//! - Recovery distinguishes a torn tail from durable data that was damaged later
//!   ([`LockedLog::inspect`]). It never modifies a damaged log. The caller decides what happens to
//!   it, because only the caller knows which entries its tables already hold
//!   ([`DamagedLog::repair`]).
//! - A [`Scrubber`] can re-read closed segments while the log is running, to find damage early.
//!
//! `FORMAT.md` specifies the file format and the recovery rules. The modules:
//! - `wal`: the running log; `reader` reads its entries.
//! - `recover`: opens a directory as a running log. `replay` checks the batches and finds the end
//!   of the log; `window` reads a segment.
//! - `repair`: replaces a damaged log with a new one. `salvage` finds what is still readable, and
//!   `data_loss` records that data was lost.
//! - `scrub`: re-reads closed segments.
//! - `catalog`: the in-memory index of the log.
//! - `segment`: creates, reuses and frees the segment files.
//! - `record`: encodes and decodes the file format.
//! - `disk`: the interface to the file system, with the implementations `file_disk` and `mem_disk`.
//!
//! Tests: `tests/wal/crash.rs` (a crash at every step and every byte), `tests/wal/history.rs`
//! (random histories compared with a model), `tests/wal/damage.rs` (flipped bits, lost files),
//! `tests/wal/mending.rs` (repair of damaged logs), `tests/wal/scrubbing.rs`, `tests/wal/files.rs`
//! (real files).

mod catalog;
mod data_loss;
mod disk;
mod error;
mod file_disk;
mod mem_disk;
mod reader;
mod record;
mod recover;
mod repair;
mod replay;
mod salvage;
mod scrub;
mod segment;
mod wal;
mod window;

pub use data_loss::DataLoss;
pub use disk::{Disk, DiskFile};
pub use error::WalError;
pub use file_disk::FileDisk;
pub use mem_disk::{CrashOutcome, MemDisk};
pub use record::ENTRY_BYTES_MAX;
pub use recover::{Inspection, IntactLog, LockedLog, Recovered};
pub use repair::{DamagedLog, IntactTail};
pub use scrub::{ScrubStep, Scrubber, SuspectSegment};
pub use segment::{Options, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
pub use wal::Wal;
