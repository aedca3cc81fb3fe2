//! Tests of the client against fake nodes.

mod asking;
mod fake_nodes;
mod sessions;
