//! Tests that run whole nodes in the simulator.

mod recovery;
mod stepped;
mod worlds;

/// The allocator of nodes, with which simulations are faster too.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
