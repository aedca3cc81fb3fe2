//! The engine `redis-stack`: `redis` with the modules for JSON and search.
//!
//! The program does not contain it. `outboard engine build redis-stack` builds it, and packages
//! install it beside the program.

use redis_commands as redis;

outboard_sdk::engine! {
    name: "redis-stack",
    version: "0.2.1",
    extends: redis::ENGINE,
    modules: [outboard_json::MODULE, outboard_search::MODULE],
}
