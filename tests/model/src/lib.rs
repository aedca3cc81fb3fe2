//! Tests of the consensus core. All of them run the real core (`host/raft`), not a separate model
//! of it.
//!
//! - [`models`] defines small models that are searched completely. [`bounded_model`], [`node`] and
//!   [`hashed`] implement them. `cargo run --release -p outboard-model -- worlds` searches the full
//!   versions.
//! - [`mutations`] disables the checks of the core one by one and records which tests fail. It runs
//!   with `cargo run --release -p outboard-model -- mutations`.
//! - [`regressions`] lists known bugs of other systems, each with a test.
//! - `tests/checks/differential.rs` compares the core with another implementation on the same
//!   schedules.
//!
//! `cargo test --test checks` searches small versions of the models, runs three mutations,
//! checks `mutation-tests.md` against the source, and runs the last two items.

pub mod bounded_model;
pub mod hashed;
pub mod models;
pub mod mutations;
pub mod node;
pub mod regressions;
