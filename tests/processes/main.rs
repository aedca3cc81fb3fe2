//! Tests of the program with real processes, used as a user would use it.
//!
//! This is a test target of `host/cli` (with the path `tests/processes/`), so that cargo builds the
//! program first and provides its path. The test harness is the crate `outboard-tests`. Only the
//! full tier runs it, or `cargo test --test processes`; `host/docs/internals/tests.md` has the
//! rules.

mod access;
mod archives;
mod audit;
mod authoring;
mod authority;
mod background;
mod catching_up;
mod clocks;
mod command_line;
mod crashes;
mod damaged_files;
mod demo;
mod deploying;
mod disks;
mod encryption;
mod engine_changes;
mod engine_logs;
mod engine_tests;
mod engine_versions;
mod engines;
mod extensions;
mod filters_and_series;
mod fixtures;
mod foreign_text;
mod guarantees;
mod import;
mod indexes;
mod interruptions;
mod maintenance;
mod membership;
mod mistakes;
mod modules;
mod monitoring;
mod moving;
mod nodes;
mod objects;
mod old_copies;
mod one_by_one;
mod operators;
mod owners;
mod peers;
mod positions;
mod readmes;
mod recovery;
mod redis;
mod regions;
mod releases;
mod repairs;
mod rows;
mod samples;
mod sdk_examples;
mod second_masters;
mod sessions;
mod sick_disks;
mod signals;
mod size;
mod space;
mod stack;
mod status_page;
mod table_changes;
mod takeover;
mod typed_input;
mod undeclared;
mod vectors;
mod versions;
mod watching;

use outboard_tests::title;
use stack::redis_stack;

/// The program under test.
const OUTBOARD: &str = env!("CARGO_BIN_EXE_outboard");
