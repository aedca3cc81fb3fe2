//! The module bloom.

use redis_commands as redis;

outboard_sdk::module! { name: "bloom", version: "0.1.0", extends: redis::ENGINE }
