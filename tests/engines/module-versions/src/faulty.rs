//! Modules whose triggers are wrong: two that write each other's keys, and one that miscounts.

macro_rules! echo {
    ($module:ident, $name:literal, $other:literal) => {
        pub mod $module {
            use outboard_sdk::{Result, Store, triggers::Change};
            use redis_commands as redis;

            outboard_sdk::module! {
                name: $name, version: "1.0.0", extends: redis::ENGINE, on_change: { $name => echo },
            }

            fn echo(store: &mut Store, change: &Change) -> Result<()> {
                if change.event.is_about_key() { redis::incr_by(store, $other, 1).map(drop) } else { Ok(()) }
            }
        }
    };
}

echo!(ping, "ping", "pong");
echo!(pong, "pong", "ping");

/// Counts each change of a key, although it should count each key.
pub mod careless {
    use outboard_sdk::{Result, Store, Table, triggers::Change};

    outboard_sdk::module! {
        name: "careless", version: "1.0.0", extends: redis_commands::ENGINE,
        on_change: { count: { keys: "user:*", derives: { USERS: Table<i64> } } },
    }

    fn count(store: &mut Store, change: &Change) -> Result<()> {
        let users = USERS.of(change);
        users.put(store, b"all", &(users.get(store, b"all")?.unwrap_or(0) + 1));
        Ok(())
    }
}
