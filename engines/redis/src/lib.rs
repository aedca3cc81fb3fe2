//! The default engine: the data commands of Redis 7.2, which `engines/redis-commands` defines.

outboard_sdk::engine! {
    name: "redis",
    version: "0.1.0",
    layout: "redis/1",
    databases: redis_commands::DATABASES,
    reports_keys: true,
    commands: redis_commands::COMMANDS,
}
