//! What Outboard is for, in short stories with real processes: the part of `tests/processes` that
//! every `cargo test` runs. A story takes a few seconds, and needs no other program.
//!
//! This is a test target of `host/cli`, so that cargo builds the program first.

mod backups;
mod command_line;
mod failover;
mod import;
mod redis;
mod reference;
mod upgrades;

/// The program under test.
const OUTBOARD: &str = env!("CARGO_BIN_EXE_outboard");
