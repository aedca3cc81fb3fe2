//! The engine `redis`: the data commands of Redis 7.2, which `engines/redis-commands` defines.

outboard_sdk::engine! {
    name: "redis",
    version: "0.1.0",
    layout: "redis/1",
    converts: [
        "kv/1" => (redis_commands::from_kv, redis_commands::to_kv),
        "kv-basic/1" => (redis_commands::from_kv, redis_commands::to_kv),
    ],
    databases: redis_commands::DATABASES,
    reports_keys: true,
    commands: redis_commands::COMMANDS,
}
