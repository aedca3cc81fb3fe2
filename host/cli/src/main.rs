//! The binary `outboard`. All of its code is in the library, so that tests can use it.

/// A node allocates and frees many small blocks on several threads at once. With the allocator of
/// the system, this took a tenth of the time that a node spends on applying entries.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    outboard_sandbox::release_freed_memory_with(|| mimalloc::collect(true));
    outboard_cli::main()
}
