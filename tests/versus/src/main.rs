//! Benchmarks Outboard against other systems: the same load on the same machine, alternating within
//! one run. It needs Linux.
//!
//! | first argument | benchmark | described in |
//! | --- | --- | --- |
//! | `redis` | servers for Redis clients | `speed.md`, `redis/` |
//! | `draw` | none: it publishes the saved runs in the given files | `results/` |
//! | `modules` | the modules of the engine `redis-stack` | `measurements.md`, `redis/modules/` |
//! | `search` | vectors beside pgvector, and changes of indexed text | `measurements.md`, `search/` |
//! | `distant` | the same servers with a slower network and disk | `latency.md`, `distant/` |
//! | `large` | Kvrocks, with more data than memory | `large-data.md`, `large/` |
//! | `costs` | Outboard alone: much data, pauses, restarts, changes | `measurements.md`, `costs/` |
//! | a flag, or none | etcd | `etcd/` |
//!
//! An unknown flag prints the flags of a benchmark. These need an explanation:
//!
//! - `--outboard` measures a given binary, and each `--against` adds another build.
//! - `--peers` limits the other servers to `lease`, `valkey`, `kvrocks`, `raft-kv`, `redis`,
//!   `redis-sync` or the names of builds. An unnamed build is `earlier`; `outboard` selects none.
//! - `--valkey` adds Valkey in several variants, of which the fastest counts for each load.
//! - `--tests set:1,get:16` selects loads and the lengths of their pipelines. `set-3m` has
//!   3 million keys, and `set-1kb` values of 1 KB.
//! - `--other-seconds` shortens the loads without a goal; 0 leaves them out.
//! - `--publish` writes the results into the manual, under the commit or the name from `--build`.
//!   It leaves out the build `earlier`. Every run is also saved in `runs/` beside this program.

mod costs;
mod distant;
#[path = "../../processes/space/documents.rs"]
mod documents;
#[cfg(feature = "etcd")]
mod etcd;
mod figures;
mod files;
mod flags;
mod generator;
mod large;
mod outboard;
mod pages;
mod poller;
mod process;
mod random;
mod redis;
mod results;
mod search;
mod site;
mod usage;

fn main() -> anyhow::Result<()> {
    let mut args = std::env::args().skip(1).peekable();
    match args.peek().map(String::as_str) {
        Some("redis") => redis::compare(args.skip(1)),
        Some("modules") => redis::modules::compare(args.skip(1)),
        Some("search") => search::compare(args.skip(1)),
        Some("draw") => results::draw(args.skip(1)),
        Some("distant") => distant::compare(args.skip(1)),
        Some("costs") => costs::measure(args.skip(1)),
        Some("large") => large::compare(args.skip(1)),
        #[cfg(feature = "etcd")]
        _ => etcd::run(args),
        #[cfg(not(feature = "etcd"))]
        _ => anyhow::bail!(
            "this build lacks the feature `etcd`; choose redis, modules, search, distant, large, costs or draw"
        ),
    }
}
