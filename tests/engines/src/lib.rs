//! Engines that exist only for tests, as components. `build.rs` builds them from the directories
//! beside it; the program does not contain them. `compiled.rs` lets all tests share the machine code
//! of any engine.

mod compiled;

use compiled::variant;
pub use compiled::{CACHE, add_compiled, admit, compiled_file, sandbox, sandbox_with};

/// The engine that misbehaves on command.
pub const CHAOS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/chaos.wasm"));

/// The engine with a layout of its own, to which the tables of `kv` can be converted.
pub const CHAOS_2: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/chaos_2.wasm"));

/// The engine that answers from a cache of the tables of [`CHAOS_2`].
pub const CHAOS_CACHE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/chaos_cache.wasm"));

/// The engine whose commands ask for their callers.
pub const NOTARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/notary.wasm"));

/// The commands of [`NOTARY`] as an extension of `redis`.
pub const NOTARY_REDIS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/notary_redis.wasm"));

/// Returns [`NOTARY`] or [`NOTARY_REDIS`] with the commands RESET and SUBSCRIBE NOW, which the
/// Redis listener answers itself.
pub fn with_names_of_listener(notary: &[u8]) -> Vec<u8> {
    let mut component = notary.to_vec();
    for (old, new) in [(&b"QZQZQ"[..], &b"RESET"[..]), (b"QXQXQXQXQ|", b"SUBSCRIBE|")] {
        let at = component.windows(old.len()).position(|part| part == old).expect("the source has this name");
        component[at..][..new.len()].copy_from_slice(new);
    }
    component
}

/// The engine with timers, whose housekeeping fails on command.
pub const CHORES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/chores.wasm"));

/// The same commands as an extension of an extension of `kv`.
pub const CHORES_KV: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/chores_kv.wasm"));

/// The extension of `redis` that has timers, and does not ask for its callers.
pub const RELAY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/relay.wasm"));

/// The engine with every kind of declared table.
pub const STOCK: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/stock.wasm"));

/// The extension of `kv` that has the tables of [`STOCK`].
pub const STOCK_KV: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/stock_kv.wasm"));

/// Returns [`CHAOS_2`] with another misbehaviour, which must be one of those that its source lists.
pub fn misbehaving(misbehaviour: &[u8; 6]) -> Vec<u8> {
    variant(CHAOS_2, "misbehaviour: ", misbehaviour)
}

/// Returns a version of the shop in `shop-versions`, such as `plain::first`.
pub fn shop(version: &str) -> Vec<u8> {
    let component = include_bytes!(concat!(env!("OUT_DIR"), "/shop_versions.wasm"));
    variant(component, "the chosen shop: ", format!("{version:47}").as_bytes())
}

/// Returns an engine of `module-lists`, such as `l120`.
pub fn module_list(name: &str) -> Vec<u8> {
    let component = include_bytes!(concat!(env!("OUT_DIR"), "/module_lists.wasm"));
    variant(component, "the chosen list: ", format!("{name:15}").as_bytes())
}

/// Returns an engine of `module-versions`, such as `v120`.
pub fn module_versions(name: &str) -> Vec<u8> {
    variant(include_bytes!(concat!(env!("OUT_DIR"), "/module_versions.wasm")), "the chosen versions: ", name.as_bytes())
}

/// Returns `any-tables` with the fields of a declaration, which its source lists.
pub fn declaring(fields: [&dyn std::fmt::Display; 7]) -> Vec<u8> {
    let text = fields.map(|field| format!("{field};")).concat();
    assert!(text.len() < 16_000, "the engine has no room for this declaration");
    variant(include_bytes!(concat!(env!("OUT_DIR"), "/any_tables.wasm")), "the declaration: ", text.as_bytes())
}
