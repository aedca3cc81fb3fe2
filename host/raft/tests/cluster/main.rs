//! Tests of the core in a cluster: scripts with expected events, and a simulation with random
//! faults.
#![allow(clippy::disallowed_methods, reason = "the scripts are files; the core under test still does no I/O")]
#![allow(missing_docs, unreachable_pub, reason = "a test has no public interface")]
#![allow(clippy::print_stdout, reason = "a failing test prints its events")]

mod harness;
mod reports;
mod scripts;
mod simulation;
