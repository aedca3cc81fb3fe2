//! The wire and log formats: messages between nodes ([`peer`]), client requests and responses
//! ([`client`]), headers of bulk transfers ([`bulk`]), commands in log entries ([`command`]), and
//! the members and clients of a cluster ([`access`]). Everything is encoded with serde and
//! postcard.
//!
//! Every message starts with the protocol version, [`VERSION`]. A message with another version is
//! rejected with an error that names it, except for the requests that [`protocol_1`] translates.
//! Decoding handles untrusted bytes: it returns errors, never panics, and allocates no more than
//! the length of the message justifies. This crate does no I/O and defines only the shape of
//! messages, not what they do.
//!
//! Tests are beside the code; `codec.rs` tests the decoding of damaged messages.

pub mod access;
pub mod adapter;
pub mod archives;
pub mod audit;
pub mod backup_times;
pub mod bulk;
pub mod catch_up;
pub mod changes;
pub mod client;
mod codec;
pub mod command;
mod command_arguments;
pub mod command_outline;
pub mod commit;
pub mod condition;
pub mod context;
pub mod conversion_check;
mod deprecated;
pub mod engine_change;
pub mod engine_log;
pub mod engine_version;
pub mod entry_limits;
pub mod extension;
pub mod failure;
pub mod gateway;
pub mod health;
pub mod hooks;
pub mod housekeeping;
pub mod invocation;
pub mod key_stats;
pub mod level;
pub mod level_zero;
pub mod limits;
pub mod lineage;
pub mod listeners;
pub mod manifest;
pub mod metrics;
pub mod modules;
mod numbered;
pub mod packed;
pub mod passwords;
pub mod pause;
pub mod peer;
pub mod permission;
pub mod pipeline;
pub mod protocol_1;
pub mod redis_users;
pub mod report;
pub mod returns;
pub mod script_reads;
pub mod script_writes;
pub mod sender;
pub mod slow_runs;
pub mod standby;
pub mod status;
pub mod subscribers;
pub mod succession;
pub mod table_change;
pub mod tables;
pub mod timers;
pub mod waiting;
pub mod wakeups;
pub mod window;
pub mod workload;

pub use codec::{Blob, CodecError, PROGRAM_VERSION, Parts, VERSION, version_text};
pub use level::FORMAT_LEVEL;
pub use outboard_access::glob;
