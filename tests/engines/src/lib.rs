//! Engines that exist only for tests, as components. `build.rs` builds them from the directories
//! beside it; the program does not contain them. `compiled.rs` lets all tests share the machine code
//! of any engine.

mod compiled;

pub use compiled::{add_compiled, sandbox, sandbox_with};

/// The engine that misbehaves on command.
pub const CHAOS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/chaos.wasm"));

/// The engine with a layout of its own, to which the tables of `kv` can be converted.
pub const CHAOS_2: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/chaos_2.wasm"));

/// The engine that answers from a cache of the tables of [`CHAOS_2`].
pub const CHAOS_CACHE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/chaos_cache.wasm"));

/// Returns [`CHAOS_2`] with another misbehaviour, which must be one of those that its source lists.
pub fn misbehaving(misbehaviour: &[u8; 6]) -> Vec<u8> {
    const MARKER: &[u8] = b"misbehaviour: ";
    let mut component = CHAOS_2.to_vec();
    let marker = component.windows(MARKER.len()).position(|part| part == MARKER).expect("the source has this text");
    component[marker + MARKER.len()..][..misbehaviour.len()].copy_from_slice(misbehaviour);
    component
}
