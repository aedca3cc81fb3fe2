//! Backups in object storage, against SeaweedFS behind a proxy that injects faults.
//!
//! - `client.rs` and `answers.rs` test the crate `outboard-objects`.
//! - `story.rs` loses a cluster after a FLUSHALL, and `seeded.rs` restores after random faults.
//! - `commands.rs` has large objects and the errors of the command line.
//! - `outages.rs` has stores that are full or slow, or refuse stale keys.
//! - `resuming.rs` restores a cluster that continues the archive of the lost one.
//! - `cost.rs` measures the requests and the lag of an archive.
//! - `seaweed.rs`, `proxy.rs`, `faults.rs` and `site.rs` are the fixtures.

mod answers;
mod client;
mod commands;
mod cost;
mod faults;
mod outages;
mod proxy;
mod resuming;
pub(crate) mod seaweed;
mod seeded;
mod site;
mod story;
