//! Import and export: moves keys, rows and timers between a cluster and files or other programs.
//!
//! ```text
//! files, commands, or a running Redis  ──▶ import ──▶ pieces ──▶ writes of a client
//!                      JSON lines, RDB ◀── export ◀── pieces ◀── a node's view of its tables
//! ```
//!
//! The crate parses no arguments and prints nothing: it returns errors and counts, and reports its
//! progress to the caller. Each module uses only those below it in this table.
//!
//! | module | job |
//! | --- | --- |
//! | [`import`] | reads a file or a Redis server, and writes its keys to a cluster |
//! | [`export`] | writes the keys of a cluster as JSON lines or as an RDB file |
//! | [`ends`] | marks the first and the last line of a JSON export |
//! | [`unfinished`] | finds the keys that an earlier release has left half imported |
//! | [`rows`] | the rows of declared tables in JSON |
//! | [`search`] | the definitions of search indexes |
//! | [`timers`] | timers in JSON |
//! | [`parts`] | the base and the extensions of a cluster, with their layouts |
//! | [`types`] | asks an engine which types and databases it can export and import |
//! | [`piece`] | values of every type, in pieces of bounded size |
//! | [`loss`] | the kinds of data that may be left out only if the user names them |
//! | `spool` | temporary storage for streams in RDB files |
//! | [`packed`] | recognizes compressed files and archives |
//! | [`json`] | keys and values in JSON |
//! | [`encoding`] | hexadecimal, base64, and a readable form of bytes |
//! | [`text`] | reads text in any common encoding, with any line ends |
//!
//! Unit tests are in each file; tests with real processes are in `tests/processes`.

pub mod encoding;
pub mod ends;
pub mod export;
pub mod import;
pub mod json;
pub mod loss;
pub mod packed;
pub mod parts;
pub mod piece;
pub mod rows;
pub mod search;
mod spool;
pub mod text;
pub mod timers;
pub mod types;
pub mod unfinished;
