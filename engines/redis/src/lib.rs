//! The engine `redis`: the data commands of Redis 7.2, which `engines/redis-commands` defines.

use redis_commands::{EXPIRY_TABLES, TABLES_THAT_KV_LACKS, from_kv, to_kv};

outboard_sdk::engine! {
    name: "redis",
    version: "0.1.0",
    layout: "redis/1",
    converts: [
        "kv/1" => {
            forward: { _ => from_kv },
            back: { EXPIRY_TABLES => rebuilt, TABLES_THAT_KV_LACKS => dropped, _ => to_kv },
        },
        "kv-basic/1" => {
            forward: { _ => from_kv },
            back: { EXPIRY_TABLES => rebuilt, TABLES_THAT_KV_LACKS => dropped, _ => to_kv },
        },
    ],
    databases: redis_commands::DATABASES,
    reports_keys: true,
    commands: redis_commands::COMMANDS,
}
