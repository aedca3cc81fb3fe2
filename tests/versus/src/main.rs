//! Benchmarks Outboard against other systems: the same load on the same machine, alternating within
//! one run.
//!
//! | first argument | benchmark | described in |
//! | --- | --- | --- |
//! | `redis` | servers for Redis clients | `speed.md`, `redis/` |
//! | `draw` | none: it makes the table and the picture of a saved run of `redis` | `speed.md` |
//! | `modules` | JSON and search in the engine `redis-stack` | `measurements.md`, `redis/modules/` |
//! | `search` | vectors beside pgvector, and changes of indexed text | `measurements.md`, `search/` |
//! | `distant` | the same servers with a slower network and disk | `latency.md`, `distant/` |
//! | `large` | Kvrocks, with more data than memory | `large-data.md`, `large/` |
//! | a flag, or none | etcd | `etcd/` |
//!
//! An unknown flag prints the flags of a benchmark. These need an explanation:
//!
//! - `--outboard` measures a given binary, and each `--against` adds another build.
//! - `--peers` limits the other servers to `lease`, `valkey`, `kvrocks`, `raft-kv`, `redis`,
//!   `redis-sync` or the names of builds. An unnamed build is `earlier`; `outboard` selects none.
//! - `--valkey` also makes `valkey-benchmark` the client, which `redis --kvrocks` requires.
//! - `--tests set:1,get:16` selects loads and the lengths of their pipelines.
//! - `--other-seconds` shortens the measurements without a goal, and marks them with †.
//! - `--requests` runs a number of requests, scaled to each load and server, instead of a time.
//! - `--publish` writes the results into the manual, under the commit or the name from `--build`.

#[cfg(feature = "etcd")]
mod baseline;
#[cfg(target_os = "linux")]
mod distant;
#[cfg(feature = "etcd")]
mod etcd;
mod figures;
#[cfg(target_os = "linux")]
mod generator;
#[cfg(target_os = "linux")]
mod large;
mod outboard;
mod pages;
#[cfg(target_os = "linux")]
mod poller;
mod process;
mod random;
mod redis;
mod search;
mod site;

fn main() -> anyhow::Result<()> {
    let mut args = std::env::args().skip(1).peekable();
    match args.peek().map(String::as_str) {
        Some("redis") => redis::compare(args.skip(1)),
        Some("modules") => redis::modules::compare(args.skip(1)),
        Some("search") => search::compare(args.skip(1)),
        Some("draw") => redis::draw(args.skip(1)),
        #[cfg(target_os = "linux")]
        Some("distant") => distant::compare(args.skip(1)),
        #[cfg(target_os = "linux")]
        Some("large") => large::compare(args.skip(1)),
        #[cfg(feature = "etcd")]
        _ => etcd::run(args),
        #[cfg(not(feature = "etcd"))]
        _ => anyhow::bail!(
            "this build lacks the feature `etcd`; choose `redis`, `modules`, `search`, `distant`, `large` or `draw`"
        ),
    }
}
