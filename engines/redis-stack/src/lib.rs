//! The engine `redis-stack`: `redis` with the modules for JSON, search, Bloom filters and time series.
//!
//! The program does not contain it. `outboard engine build redis-stack` builds it, and packages
//! install it beside the program.

use redis_commands as redis;

outboard_sdk::engine! {
    name: "redis-stack",
    version: "0.2.2",
    extends: redis::ENGINE,
    modules: [outboard_bloom::MODULE, outboard_json::MODULE, outboard_search::MODULE, outboard_timeseries::MODULE],
}
