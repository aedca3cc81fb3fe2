//! Tests of the engine on tables in memory. `redis` compares it with a real redis-server.

mod events;
mod expiry;
mod extending;
mod keys;
mod model;
mod redis;
mod strings;
mod upgrade;
