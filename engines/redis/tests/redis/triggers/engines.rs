//! Engines with the module `mirror`, and modules whose triggers write keys.

use outboard_sdk::triggers::Change;
use outboard_sdk::{Result, Store};
use redis_commands as redis;

use super::mirror;

/// Counts the changes of a key in another one.
fn count_in(store: &mut Store, prefix: &str, change: &Change) -> Result<()> {
    if change.event.is_about_key() {
        redis::incr_by(store, [prefix.as_bytes(), &change.key[2..]].concat(), 1)?;
    }
    Ok(())
}

/// A change of `e:1` changes `p:1`. It comes before `mirror` in an engine.
pub mod echo {
    use super::{count_in, redis};
    outboard_sdk::module! { name: "echo", version: "0.1.0", extends: redis::ENGINE, on_change: { "[eq]:*" => echo } }

    fn echo(store: &mut super::Store, change: &super::Change) -> super::Result<()> {
        count_in(store, if change.key.starts_with(b"e") { "p:" } else { "e:" }, change)
    }
}

/// A change of `p:1` changes `q:1`. It comes after `mirror` in an engine.
pub mod relay {
    use super::{count_in, redis};
    outboard_sdk::module! { name: "relay", version: "0.1.0", extends: redis::ENGINE, on_change: { "p:*" => relay } }

    fn relay(store: &mut super::Store, change: &super::Change) -> super::Result<()> {
        count_in(store, "q:", change)
    }
}

pub mod alone {
    use super::{mirror, redis};
    outboard_sdk::engine! { name: "alone", version: "0.1.0", extends: redis::ENGINE, modules: [mirror::MODULE] }
}

pub mod all {
    use super::{echo, mirror, redis, relay};
    outboard_sdk::engine! {
        name: "all", version: "0.1.0", extends: redis::ENGINE, modules: [mirror::MODULE, echo::MODULE, relay::MODULE],
    }
}

/// An engine with a command that calls one of the base, and returns its error.
pub mod calling {
    use super::{Result, Store, mirror, redis};
    use outboard_sdk::{Key, command};

    outboard_sdk::engine! {
        name: "calling", version: "0.1.0", extends: redis::ENGINE, modules: [mirror::MODULE], commands: [blank],
    }

    /// BLANK key -- empties the first element of a list.
    #[command(write)]
    fn blank(store: &mut Store, key: Key) -> Result<()> {
        redis::ENGINE.call(store, ("LSET", key, 0, ""))
    }
}

/// An extension of `kv`, which has no `key_table`. It keeps the set of its keys.
pub mod on_kv {
    use outboard_sdk::triggers::{self, Change};
    use outboard_sdk::{Result, Store, View, command, indexed};

    outboard_sdk::engine! {
        name: "census", version: "0.1.0", extends: kv::ENGINE, on_change: { "k*" => note }, commands: [census],
    }

    fn note(store: &mut Store, change: &Change) -> Result<()> {
        if !change.event.is_about_key() {
            store.clear(indexed(0));
        } else if kv::ENGINE.read(store, ("EXISTS", change.key))? {
            store.put(indexed(0), change.key, b"");
        } else {
            store.delete(indexed(0), change.key);
        }
        Ok(())
    }

    /// CENSUS -- the number of keys, or nil while it is not known.
    #[command(read)]
    fn census(store: &View) -> Result<Option<u64>> {
        Ok(triggers::status(store, "k*").filter(|status| status.is_caught_up()).map(|_| store.count(indexed(0))))
    }

    /// An earlier version, which has the same tables but no trigger.
    pub mod earlier {
        outboard_sdk::engine! { name: "census", version: "0.0.1", extends: kv::ENGINE, commands: [super::census] }
    }
}
