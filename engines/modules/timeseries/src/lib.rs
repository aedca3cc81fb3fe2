//! The module timeseries.

use redis_commands as redis;

outboard_sdk::module! { name: "timeseries", version: "0.1.0", extends: redis::ENGINE }
