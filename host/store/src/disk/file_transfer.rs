//! Copies the tables to another node as sorted files, so that neither node has to merge, encode or
//! compress their records. `FORMAT.md` describes the frames.
//!
//! | module | job |
//! | --- | --- |
//! | `outgoing` | reads the files of a view, below a new run with its write buffers |
//! | `incoming` | stores the files in an incomplete database, and lists them |
//! | `inspect` | checks that the store can use a file from another node |
//! | `frame` | the frames between the two |
//!
//! A file keeps its number and its sequence numbers. An opened database continues after the highest
//! of each, as it does after a restart.
//!
//! Invariants:
//! - The copy has exactly the records of the view in the tables that were asked for. Other tables
//!   can have any of their earlier records.
//! - Both nodes compare each file with its checksum. The receiver lists only files that match.
//!
//! Tests: `tests/store/file_transfer.rs`.

mod frame;
mod incoming;
mod inspect;
mod outgoing;

pub use frame::FilePosition;
pub use incoming::IncomingFiles;
pub use outgoing::OutgoingFiles;
