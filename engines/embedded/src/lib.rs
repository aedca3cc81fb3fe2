//! The engines that are part of the Outboard program, as components. `build.rs` builds them from
//! source; no binary is committed.
//!
//! Users of this crate treat an engine as bytes. The sandbox reads its manifest, as with any other
//! component.

mod redis_only;

pub use redis_only::redis_only_commands;

/// What an author of engines needs from the checkout: the SDK, the engines that can be extended,
/// the templates, and the workspace's manifest and lock file. Each file has its path and its text.
pub static SOURCES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/sources.rs"));

/// A hash of [`SOURCES`] and [`IS_OPTIMIZED`], in hexadecimal digits.
pub const BUILD_ID: &str = env!("BUILD_ID");

/// Whether the engines were built with link-time optimization.
pub const IS_OPTIMIZED: bool = include!(concat!(env!("OUT_DIR"), "/is_optimized.rs"));

/// The directory below the target directory that has the compiled libraries of the engines.
pub const ENGINES_DIR: &str = env!("ENGINES_DIR");

/// The Redis commands for strings, counters and expiry.
pub const KV: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/kv.wasm"));

/// The default engine: the data commands of Redis 7.2, with scripts and blocking commands. A
/// cluster can be upgraded from [`KV`] to it.
pub const REDIS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/redis_engine.wasm"));

/// The example engine. A running cluster can be upgraded from it to [`KV`], which uses the same
/// tables.
pub const KV_BASIC: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/kv_basic.wasm"));

/// The commands of [`KV`] on the embedded database redb.
pub const REDB: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/redb_engine.wasm"));

/// The name and the version of each engine. Reading them from the manifests would mean compiling
/// the engines; `tests/processes/releases/engine_sources.rs` compares the two.
pub const VERSIONS: [(&str, &str); 4] = include!(concat!(env!("OUT_DIR"), "/versions.rs"));

/// Returns the version of the engine with this name.
pub fn version(name: &str) -> Option<&'static str> {
    VERSIONS.iter().find(|(known, _)| *known == name).map(|(_, version)| *version)
}

/// Returns an engine that users can select by name.
pub fn by_name(name: &str) -> Option<&'static [u8]> {
    match name {
        "redis" => Some(REDIS),
        "kv" => Some(KV),
        "kv-basic" => Some(KV_BASIC),
        "redb" => Some(REDB),
        _ => None,
    }
}
