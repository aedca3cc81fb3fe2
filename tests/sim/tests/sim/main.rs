//! Tests that run whole nodes in the simulator.

mod recovery;
mod stepped;
mod worlds;
