//! Tests of whole nodes that run step by step: time, disks and network only change when the test
//! changes them.

#[path = "stepped/divergence.rs"]
mod divergence;
#[path = "stepped/engine_changes.rs"]
mod engine_changes;
#[path = "stepped/harness.rs"]
mod harness;
#[path = "stepped/positions.rs"]
mod positions;
#[path = "stepped/readiness.rs"]
mod readiness;
#[path = "stepped/reads.rs"]
mod reads;
#[path = "stepped/stalled.rs"]
mod stalled;
#[path = "stepped/start.rs"]
mod start;
#[path = "stepped/stopping.rs"]
mod stopping;
#[path = "stepped/time_step.rs"]
mod time_step;
