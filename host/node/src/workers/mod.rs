//! The worker threads, for each kind of blocking work: appending to the log, applying entries,
//! running queries, telling clients about changes, making the tables durable, hashing their
//! content, checking conversions and the files of the log and the tables, and watching the disk.
//! Each thread takes jobs from a queue, reports results to the core, and ends when the sender of
//! the queue is dropped.
//!
//! The queues have no limits of their own, because their input is limited: the core hands out
//! entries within the limits of `outboard_raft::Config`, and requests within
//! `PENDING_REQUESTS_MAX`.

pub(crate) mod append;
pub(crate) mod apply;
pub(crate) mod backlog;
pub(crate) mod census;
pub(crate) mod changes;
pub(crate) mod content;
pub(crate) mod dry_run;
mod live_size;
pub(crate) mod persist;
pub(crate) mod probe;
pub(crate) mod query;
pub(crate) mod scrub;
mod slow_runs;
pub(crate) mod space;
