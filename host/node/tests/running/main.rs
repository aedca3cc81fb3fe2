//! Tests that need a running node inside their own process: for its gateway, for faults in its
//! threads, or for options that the program does not have. Everything else about whole nodes is
//! tested in the workspace's `tests/sim` and `tests/processes`.

mod fixture;
mod gateway;
mod scrubbing;
