//! What data costs one node: the bytes that it writes, its disk space and memory, a restart, and
//! `FLUSHALL`. The temporary directory has to be on a real disk of at least 16 GiB.

use super::{Load, SETS, await_idle, documents, program, setting};
use crate::space::bytes_in;
use outboard_tests::{Cluster, Reply, ThreadTimes, resident_kib, wait_for};
use std::time::Instant;

/// `DATA_MEMORY` has the values of `--memory`, such as `512MiB,4GiB`.
#[test]
#[ignore = "a measurement: the bytes written and the disk space for DATA_MB megabytes of JSON"]
fn data_cost_manually() {
    let keys = setting("DATA_MB", 3_000) * 1_000_000 / documents::VALUE_BYTES as u64;
    let per_byte =
        |bytes: u64| bytes as f64 / (keys * (documents::key(0).len() + documents::VALUE_BYTES) as u64) as f64;
    for memory in std::env::var("DATA_MEMORY").unwrap_or_else(|_| "512MiB,4GiB".into()).split(',') {
        let cluster = Cluster::create(&program(), 1).with_engine("redis").with_redis();
        let mut cluster = cluster.with_arguments(["--memory", memory]).started();
        cluster.leader();
        let (pid, tables) = (cluster.pid(1), cluster.dir(1).join("tables"));
        let line = |key, random: &mut _| format!("SET {} {}", documents::key(key), documents::value(random));
        let load = Load { from_key: Some(0), pipeline: 50, line: Some(line), ..SETS };

        let (written, times, began) = (written_bytes(pid), ThreadTimes::of(pid), Instant::now());
        let slowest = load.run(&cluster, 1, keys).pop().expect("there are keys");
        println!("--memory {memory}: {keys} values in {:.0?}, slowest pipeline {slowest:.0?}", began.elapsed());
        await_idle(&cluster);
        let times = ThreadTimes::of(pid).per_operation(&times, keys);
        println!("  {:.2} bytes written per byte, log included", per_byte(written_bytes(pid) - written));
        println!("  tables of {:.2} times the data's size", per_byte(bytes_in(&tables)));
        println!("  {:.1} µs of CPU time per value, {:.1} µs for flushes and merges", times.total(), times.0["tables"]);
        println!("  {} MiB of memory at the peak", resident_kib(pid, "VmHWM") >> 10);

        // The node is killed with full write buffers.
        load.run(&cluster, 1, keys.min(100_000));
        cluster.kill(1);
        let began = Instant::now();
        cluster.start_node(1);
        wait_for("a write", || (cluster.run(["put", "key", "value"]).code == Some(0)).then_some(()));
        println!("  first write {:.1?} after kill -9", began.elapsed());

        let (full, began) = (bytes_in(&tables), Instant::now());
        assert_eq!(cluster.redis_client(1).call(["FLUSHALL"]), Reply::ok());
        wait_for("the space of the tables", || (bytes_in(&tables) <= full / 100).then_some(()));
        println!("  99 % of the space is free {:.1?} after FLUSHALL", began.elapsed());
    }
}

/// Returns how much the threads of a process have written to disks, in bytes.
fn written_bytes(pid: u32) -> u64 {
    let of_thread = |thread: std::fs::DirEntry| {
        let counters = std::fs::read_to_string(thread.path().join("io")).ok()?;
        let counter = |name| counters.lines().find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok());
        // `write_bytes` counts a whole folio of the page cache, up to 2 MiB, of which the disk gets
        // only the changed blocks. On average, a call changes one block more than its own size.
        Some(counter("write_bytes: ")?.min(counter("wchar: ")? + 4_096 * counter("syscw: ")?))
    };
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).expect("the process is running");
    threads.flatten().filter_map(of_thread).sum()
}
