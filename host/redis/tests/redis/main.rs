//! Tests the listener with a fake node that keeps a map. The clients are well-behaved, fast, slow,
//! malformed, or speak another protocol.

#![allow(clippy::wildcard_enum_match_arm, clippy::print_stderr)]

mod blocking;
mod bounds;
mod by_hand;
mod certificates;
mod commands;
mod contexts;
mod damage;
mod fake;
mod foreign_protocols;
mod guards;
mod harness;
mod lasting;
mod operators;
mod order;
mod patterns;
mod pipelines;
mod security;
mod sentinel;
mod sentinel_options;
mod settings;
mod starting;
mod subscribers;
mod threads;
mod tools;
mod transactions;
mod versus;
