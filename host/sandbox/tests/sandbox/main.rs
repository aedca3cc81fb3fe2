//! Tests of the sandbox with real engines and with small hand-written components.

mod admission;
mod buffer;
mod cache;
mod chaos;
mod common;
mod determinism;
mod diagnosis;
mod exceptions;
mod heads;
mod hooks;
mod indexes;
mod kv;
mod outcomes;
mod profile;
mod queries;
mod recompile;
mod redis;
mod redis_costs;
mod scripts;
mod transactions;
