//! Tests of the program with real processes, used as a user would use it.
//!
//! This is a test target of `host/cli` (with the path `tests/processes/`), so that cargo builds the
//! program first and provides its path. The test harness is the crate `outboard-tests`. Long
//! measurements are marked `#[ignore]`; each one documents its command. So are the tests that need
//! outside programs, whose names begin with `outside_`.

mod access;
mod authoring;
mod authority;
mod backups;
mod clocks;
mod command_line;
mod crashes;
mod damaged_files;
mod demo;
mod deploying;
mod disks;
mod engine_changes;
mod engine_tests;
mod engines;
mod extensions;
mod fixtures;
mod foreign_text;
mod import;
mod membership;
mod mistakes;
mod monitoring;
mod moving;
mod nemesis;
mod opening;
mod operators;
mod positions;
mod readmes;
mod redis;
mod releases;
mod repairs;
mod sdk_examples;
mod sessions;
mod signals;
mod size;
mod space;
mod speed;
mod typed_input;
mod unauthorized;
mod upgrades;
mod versions;
mod watching;

/// The program under test.
const OUTBOARD: &str = env!("CARGO_BIN_EXE_outboard");
