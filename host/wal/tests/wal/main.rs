//! Tests of the log through its public interface, on simulated and real disks.

mod crash;
mod damage;
mod files;
mod history;
mod long;
mod mending;
mod scrubbing;
mod support;
