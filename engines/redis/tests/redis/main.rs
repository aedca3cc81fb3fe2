//! The tests of the engine, with a file for each data type. Most compare random commands with a
//! real redis-server: see `harness`.
//!
//! The comparisons need version 7.2, on the PATH or in `REDIS_SERVER`, and run with
//! `cargo test -p redis-engine -- --ignored outside_`. `REDIS_SEEDS=0..10000` sets their seeds.
//! Those of later commands need version 8.8 in `NEWER_REDIS_SERVER`, or Valkey 9.1 in
//! `VALKEY_SERVER`. The module `kv` compares the engine `kv` with version 7.0.

mod batches;
mod bitmap;
mod conditions;
mod dump;
mod elements;
mod errors;
mod expiry;
mod extending;
mod field_expiry;
mod geo;
mod harness;
mod hash;
mod hash_order;
mod hyperloglog;
mod increx;
mod key_types;
mod keys;
mod kv;
mod list;
mod long_values;
mod memory_usage;
mod module_settings;
mod patterns;
mod queues;
mod returns;
mod scripts;
mod set;
mod sort;
mod sorted_set;
mod stream;
mod string;
mod sweeps;
mod transfer;
mod triggers;
mod trims;
mod upgrade;
