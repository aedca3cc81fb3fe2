//! The wasmtime configuration, with the reason for each setting, and a number that identifies it.

use std::num::NonZeroUsize;

use wasmtime::{Config, Engine, OptLevel, WasmFeatures};

use crate::limits::{GUEST_STACK_BYTES, Limits};

/// Stands for everything that can affect the outcome of a command: a setting below that a guest can
/// observe, the fuel prices of host calls, the stack size, the limits for the writes and replies of
/// an entry, and the rules for replies. Existing logs need all of that as it is (`metering.rs`), so
/// a change applies only to the entries of a new format level.
const ENVIRONMENT_REVISION: u32 = 5;
/// The major version of wasmtime whose fuel costs apply, also if a later one runs.
const WASMTIME_LINE: u32 = 48;
/// Release 654df0a hashed the name of its architecture. All architectures use this one, so that its
/// nodes on x86 have the same environment as newer nodes.
const ARCHITECTURE: &str = "x86_64";

/// Maximum number of frames of a backtrace, from the innermost on.
const BACKTRACE_FRAMES_MAX: usize = 100;

/// A number that is the same on two nodes if they count the same fuel and have the same limits.
///
/// It does not depend on the architecture. A guest can observe that only in the depth at which the
/// native stack overflows, which also changes with the compiler's version. An engine must not rely
/// on that depth; if one does, the comparison of state hashes finds the node that differs.
pub(crate) fn environment(limits: &Limits) -> u32 {
    let Limits {
        apply_fuel,
        open_fuel,
        memory_bytes_max,
        reply_bytes_max,
        // `ENVIRONMENT_REVISION` stands for these.
        entry_reply_bytes_max: _,
        write_bytes_max: _,
        message_bytes_max: _,
        price_factor: _,
        // These may differ between nodes: they limit what is admitted, answered or logged, but
        // don't affect the outcome of a command.
        component_bytes_max: _,
        machine_code_bytes_max: _,
        query_timeout: _,
        log_lines_max: _,
    } = limits;
    let text = format!(
        "{WASMTIME_LINE} {ENVIRONMENT_REVISION} {ARCHITECTURE} {apply_fuel} {open_fuel} {memory_bytes_max} \
         {reply_bytes_max}"
    );
    let hash = blake3::hash(text.as_bytes());
    u32::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"))
}

/// The wasmtime engine that compiles and runs all components of this node.
pub(crate) fn engine() -> wasmtime::Result<Engine> {
    Engine::new(&config()?)
}

pub(crate) fn config() -> wasmtime::Result<Config> {
    let mut config = Config::new();

    // Fuel limits the cost of commands, because it is the same on every node. `watch.rs` also uses it
    // to limit the time of queries.
    config.consume_fuel(true);

    // Compile for the baseline of the architecture instead of the processor of this machine. The
    // machine code then depends only on the component, so stack frames have the same size on all
    // nodes of an architecture, and a recursion ends at the same depth. There is no measurable loss
    // of speed for engines.
    if let Some(target) = target() {
        config.target(target)?;
    }
    // The bits of a NaN are the only result of arithmetic that can differ between processors.
    config.cranelift_nan_canonicalization(true);
    // Allow the features that compilers of engines use, and none whose results can differ between
    // machines or runs.
    config.wasm_relaxed_simd(false);
    config.wasm_memory64(false);
    config.wasm_features(WasmFeatures::THREADS | WasmFeatures::SHARED_EVERYTHING_THREADS, false);
    config.wasm_features(WasmFeatures::GC | WasmFeatures::EXCEPTIONS | WasmFeatures::FUNCTION_REFERENCES, false);
    config.wasm_features(WasmFeatures::TAIL_CALL | WasmFeatures::STACK_SWITCHING, false);
    // Disable the component model's own async support, because engines only need simple calls.
    // Leaving it enabled costs 0.35 µs for each call.
    config.concurrency_support(false);

    // This is twice wasmtime's default. Rust keeps values whose address is taken on a separate
    // stack in linear memory (1 MiB), which overflows at the same depth everywhere. With a larger
    // native stack, more recursions end there. The other half of a `std` thread's stack remains for
    // host functions; see `THREAD_STACK_BYTES_MIN`.
    config.max_wasm_stack(GUEST_STACK_BYTES);

    // Reserve 4 GiB of address space (not memory) for each instance, which makes bounds checks
    // free. A process has 128 TiB of addresses, enough for 30,000 instances, and needs only a few.
    // Reserving less would make a fresh instance 5 µs cheaper (of 37 µs), but every memory access
    // more expensive. The guard region has wasmtime's default size, 32 MiB, for the offsets in
    // instructions.
    config.memory_reservation(4 << 30);
    config.memory_may_move(false);
    // Map the initial memory of a component into a fresh instance instead of copying it, which
    // takes only microseconds.
    config.memory_init_cow(true);

    // Compile on one core only, so that commands are not slowed down. (Wasmtime is built without
    // the feature for parallel compilation, so there is no setting to disable.)
    config.cranelift_opt_level(OptLevel::Speed);
    // Only a trap walks the frames, by their frame pointers, so a backtrace costs a successful call
    // nothing. It has the names of functions. The positions of instructions would make the compiled
    // form much larger, so only the tools of an author have them (`recompile.rs`).
    config.wasm_backtrace_max_frames(NonZeroUsize::new(BACKTRACE_FRAMES_MAX));
    config.native_unwind_info(false);
    config.generate_address_map(false);
    Ok(config)
}

/// The name of this machine's target. If it is set explicitly, wasmtime does not use special
/// features of the processor.
fn target() -> Option<&'static str> {
    let gnu = cfg!(target_env = "gnu");
    match (std::env::consts::ARCH, std::env::consts::OS) {
        ("x86_64", "linux") if gnu => Some("x86_64-unknown-linux-gnu"),
        ("x86_64", "linux") => Some("x86_64-unknown-linux-musl"),
        ("aarch64", "linux") if gnu => Some("aarch64-unknown-linux-gnu"),
        ("aarch64", "linux") => Some("aarch64-unknown-linux-musl"),
        ("aarch64", "macos") => Some("aarch64-apple-darwin"),
        ("x86_64", "macos") => Some("x86_64-apple-darwin"),
        // An untested platform: it works, but uses the features of this machine's processor.
        _ => None,
    }
}
