//! Memory use and restart time with five million values. The test takes minutes and writes
//! gigabytes:
//!
//! ```text
//! cargo test --release -p outboard --test processes -- --ignored --nocapture size
//! ```

use crate::OUTBOARD;
use outboard_tests::{Cluster, resident_kib, wait_for};
use std::time::{Duration, Instant};

const VALUES: u64 = 5_000_000;
const RESIDENT_KIB_MAX: u64 = 1 << 20;
const RESTART_MAX: Duration = Duration::from_secs(3);

#[test]
#[ignore = "writes gigabytes and takes minutes"]
fn five_million_values_fit_into_a_gigabyte_of_memory_and_a_clean_restart_takes_at_most_three_seconds_manually() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let values = VALUES.to_string();
    let began = Instant::now();
    let load = ["bench", "put", "--clients", "256", "--pipeline", "8", "--distribution", "sequential"];
    let amount = ["--keys", &values, "--requests", &values, "--value-size", "256", "--timeout", "60s", "-o", "json"];
    // Takes much longer than other commands, so only the test's own limit applies.
    let load = cluster.spawn(load.into_iter().chain(amount)).finish_within(Duration::from_secs(3_600)).ok();
    println!("{VALUES} values in {:?}: {}/s", began.elapsed(), load.document()["requests_per_second"]);
    assert_eq!(load.document()["errors"], serde_json::json!({}));
    cluster.settled();
    for n in cluster.all() {
        let now = resident_kib(cluster.pid(n), "VmRSS");
        let peak = resident_kib(cluster.pid(n), "VmHWM");
        println!("n{n}: {} MiB of resident memory, {} MiB at the peak", now >> 10, peak >> 10);
        assert!(peak < RESIDENT_KIB_MAX, "n{n} had {peak} KiB of resident memory");
    }
    for n in cluster.all() {
        assert_eq!(cluster.terminate(n), Some(0));
    }
    let began = Instant::now();
    cluster.start_all();
    wait_for("a value after the restart", || {
        (cluster.run(["get", "key:000000000042", "--timeout", "1s"]).code == Some(0)).then_some(())
    });
    let took = began.elapsed();
    println!("first read {took:?} after a clean restart");
    assert!(took < RESTART_MAX, "the first read succeeded only {took:?} after the restart");
    cluster.settled();
}
