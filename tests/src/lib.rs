//! Test harness for whole processes: runs the program and clusters of real nodes, and injects
//! faults. The tests are in `tests/stories/` and `tests/processes/`, test targets of `host/cli`, so
//! that cargo builds the program first.
//!
//! `tests/layers.rs` checks the dependencies between crates and modules, and `tests/versus/`
//! compares the performance with etcd, Redis, Valkey and Kvrocks.
//!
//! - `program.rs` runs command lines and checks how they end. `cluster.rs` runs nodes as processes,
//!   `status.rs` reads their status, and `demo.rs` controls the shell of `outboard demo`.
//! - `cluster/engines.rs` gives nodes their engines already compiled. `cluster/waiting.rs` waits
//!   for a leader or for equal states.
//! - `redis.rs` is a Redis client that can also send malformed input. `redis_tools.rs` runs
//!   redis-cli and redis-benchmark.
//! - `damage.rs` damages files. `tmpfs.rs` provides small and read-only disks, `wall_clock.rs`
//!   wrong clocks, `sick_disk.rs` slow and hung disks, and `unauthorized.rs` unauthorized clients.
//! - `writer.rs` checks that acknowledged writes survive, and `counter.rs` that each increment is
//!   applied once. Loads under seeded faults are in `tests/processes/guarantees/`.
//! - `hostile.rs` tries to exhaust a cluster. `memory.rs` measures the peak memory use of each
//!   node.
//! - `proxy.rs` degrades the network between nodes.
//!
//! Invariants: no process outlives its test, even if the test panics. Tests run in parallel, each
//! with its own ports and directories. Tests never sleep for a fixed time: they wait for a
//! condition, at most for [`TEST_TIMEOUT`].
//!
//! # Avoiding flaky tests
//!
//! A failed test prints the end of each node's log, and the directory that keeps its logs and data.
//!
//! - **Control elections.** Except in demos and benchmarks, test nodes have a ten-second election
//!   timeout. The leader changes only when the test kills it, stops it or transfers leadership. If
//!   your test pauses or partitions a leader, call `with_default_election_timeout`, and list the
//!   test in `tests/nextest.toml` so that it runs alone. A test that tolerates further elections
//!   can set a shorter timeout instead.
//! - **Expect nodes to lag.** Do not assume any order between nodes. To be sure that a node has
//!   seen an event, write a marker after the event and wait for the marker.
//! - **Stop the writers before you compare states.** `Cluster::settled` needs a moment in which
//!   every node has applied the whole log, and that may never come under load. While clients write,
//!   use `Cluster::caught_up`.
//! - **Expect entries that no client wrote.** Once a minute, a leader with peers adds an entry to
//!   compare their tables. To count entries exactly, use a single node.
//! - **Assert counts and fuel, not durations.** To fill a disk, write until a write is refused. A
//!   test that has to measure time or memory must run alone.
//! - **Do not rely on a lucky seed.** Script the situation that you need, or let the test search
//!   seeds until it occurs.
//! - **Rule out the client library.** Libraries have their own races, so first make a new scenario
//!   pass 20 times against redis-server.
//! - **Test under load.** A new test with real processes must pass 20 times while two busy loops
//!   are running. Use `tests/full NAME --stress-count 20`.
//!
//! # Engines for tests
//!
//! `tests/engines` contains engines that misbehave on purpose. Get your sandbox from
//! `outboard_test_engines`, which shares compiled engines between tests. Add single-file engines to
//! `tests/engines/samples`. If a test needs many versions of an engine, let one engine read its
//! version from a constant, as `shop-versions` does. Such variants share one compilation.

#![allow(clippy::print_stderr, reason = "a failed test prints the logs of its nodes")]

mod cluster;
mod counter;
mod damage;
mod demo;
mod hostile;
mod load;
mod memory;
mod program;
mod proxy;
mod redis;
mod redis_tools;
mod sick_disk;
mod status;
mod tmpfs;
mod unauthorized;
mod usage;
mod wall_clock;
mod writer;

pub use cluster::{Cluster, copy_folder};
pub use counter::{Counted, Counter};
pub use damage::Log;
pub use demo::{Demo, occupy_default_port};
pub use hostile::{ATTACKS, Attack, Attacks, Hostile};
pub use memory::MemoryWatch;
pub use outboard_test_support::*;
pub use program::{CommandResult, Program, Running};
pub use proxy::{LinkConditions, Proxy};
pub use redis::{Redis, Reply};
pub use redis_tools::RedisTools;
pub use sick_disk::{SickDisks, Sickness};
pub use status::{NodeView, Status};
pub use tmpfs::Tmpfs;
pub use unauthorized::{is_disconnected_for, is_rejected, is_rejected_without_certificate};
pub use usage::resident_kib;
pub use wall_clock::WrongClocks;
pub use writer::Writer;

use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

/// Timeout for every wait in a test. It is long enough that only a defect can exceed it.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(120);
/// The election timeout of nodes in tests that are not about elections, so that no stall of a busy
/// machine deposes their leader. A leader that is killed or stopped is still replaced at once.
pub const PATIENT_ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Polls until `poll` returns a value.
pub fn wait_for<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Creates a runtime that runs all its tasks on the calling thread.
pub fn runtime() -> Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime can be created")
}

/// Returns whether this process runs as root, so that file modes do not restrict it.
pub fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt;
    // A new file belongs to the user who creates it.
    tempfile::tempfile().and_then(|file| file.metadata()).expect("a temporary file can be created").uid() == 0
}

/// Returns the name and the version of an embedded engine, as the program prints them.
pub fn title(engine: &str) -> String {
    format!("{engine} {}", outboard_embedded::version(engine).expect("the engine is embedded"))
}
