//! Tests of the engine on tables in memory. `engines/redis/tests/redis/kv` compares it with a real
//! redis-server.

mod events;
mod expiry;
mod extending;
mod keys;
mod model;
mod strings;
mod upgrade;
