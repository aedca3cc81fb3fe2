//! Tests that check the consensus core with the models, and with another implementation.

mod differential;
mod mutations;
mod regressions;
mod worlds;
