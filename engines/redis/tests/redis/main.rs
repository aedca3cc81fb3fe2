//! The tests of the engine, with a file for each data type. Most compare random commands with a
//! real redis-server: see `harness`.
//!
//! `REDIS_SERVER` names the program, if it is not the `redis-server` on the PATH. Without version
//! 7.2, the comparisons print a message and pass. `REDIS_SEEDS=0..10000` sets their seeds.

mod batches;
mod bitmap;
mod elements;
mod expiry;
mod extending;
mod geo;
mod harness;
mod hash;
mod hyperloglog;
mod keys;
mod list;
mod long_values;
mod scripts;
mod set;
mod sort;
mod sorted_set;
mod stream;
mod string;
mod transfer;
mod trims;
mod upgrade;
