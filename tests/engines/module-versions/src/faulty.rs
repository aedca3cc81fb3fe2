//! Two modules whose triggers write each other's keys.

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
