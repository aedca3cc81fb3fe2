//! Compares `kv` with redis-server 7.0, reply by reply, including error texts. The tests use
//! thousands of random sequences of commands, each generated from a seed, and scripts for corner
//! cases.
//!
//! `KV_SEEDS=0..100000 cargo test -p kv -- --ignored outside_` sets the range of seeds. If the
//! replies to a sequence differ, the test shortens it as far as possible and prints it with its
//! seed.
//!
//! - `generate.rs` generates a `sequence.rs` from a seed. It uses the syntax of each command from
//!   the engine's manifest (`usage.rs`) and random arguments (`vocabulary.rs`).
//! - `real.rs` runs sequences on a redis-server, and `native.rs` runs them on the engine.
//! - `compare.rs` compares the replies. `search.rs` iterates over the seeds and shortens sequences.
//! - `tolerated.rs` defines the intended differences that occur in random sequences. `meant.rs`
//!   tests the others.
//! - `stories.rs` has scripts for corner cases that random sequences rarely reach, and for former
//!   bugs.

mod compare;
mod generate;
mod meant;
mod native;
mod real;
mod search;
mod sequence;
mod stories;
mod tolerated;
mod usage;
mod vocabulary;

use outboard_sdk::Protocol;

#[test]
#[ignore = "needs outside programs"]
fn outside_random_sequences_are_answered_as_redis_answers_them() {
    search::compare_seeds(Protocol::Resp2);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_sequences_are_answered_as_redis_answers_them_in_resp3() {
    search::compare_seeds(Protocol::Resp3);
}
