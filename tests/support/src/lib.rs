//! What the tests of several crates share. It depends on no crate of the workspace.
//!
//! - `outside.rs` finds outside programs, and explains how the tests that need them are marked.
//! - `folder.rs` keeps the files of a failed test. `files.rs` finds, reads and copies files.
//! - `pages.rs` checks links, and keeps the generated reference up to date.
//! - `records.rs` writes and reads fixtures of records.
//! - `tier.rs` runs a random test with a few seeds in the quick tier, and with all in the full tier.
//! - `value.rs` reads replies in RESP and encodes commands.
//! - `redis_server.rs` runs a real redis-server, on one of the free ports of `ports.rs`.

mod files;
mod folder;
mod outside;
mod pages;
mod ports;
mod records;
mod redis_server;
mod tier;
mod value;

pub use files::{copy_files, files_below, files_of_type, read, read_bytes, root, temp_dir, utf8, write_file};
pub use folder::TestFolder;
pub use outside::{is_installed, require, require_program};
pub use pages::{assert_generated, assert_no_dead_link, links, table};
pub use ports::free_addresses;
pub use records::{load_records, save_records};
pub use redis_server::{Connection, RedisServer};
pub use tier::Tier;
pub use value::{Value, command, quoted};

use std::io::Write;

/// Reports that a test was skipped because its build or its process lacks `requirement`, which no
/// package provides. In CI, the test fails instead.
pub fn skip(requirement: &str) {
    assert!(std::env::var_os("CI").is_none(), "CI skips no test, but this one requires {requirement}");
    let thread = std::thread::current();
    print_line(&format!("SKIPPED {}: it requires {requirement}", thread.name().unwrap_or("a test")));
}

/// Writes to stderr directly, because the test runner hides the output of `eprintln!` if a test
/// passes. Uses a single write, because tests run in parallel.
pub fn print_line(text: &str) {
    std::io::stderr().write_all(format!("\n*** {text} ***\n").as_bytes()).expect("stderr is writable");
}

/// Ends a process and waits for it. An error only means that it has ended already.
pub fn end_process(process: &mut std::process::Child) {
    process.kill().and_then(|()| process.wait()).ok();
}
