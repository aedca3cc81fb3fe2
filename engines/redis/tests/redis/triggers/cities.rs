//! The first example of `host/docs/engines/triggers.md`.

use outboard_sdk::triggers::{KeyView, Output};
use outboard_sdk::{Result, Row, Rows, Sums, View, command};
use redis_commands as redis;

outboard_sdk::module! {
    name: "cities",
    version: "0.1.0",
    extends: redis::ENGINE,
    derives: {
        locate: { keys: ["user:*", "admin:*"], tables: { HOMES: Rows<Home>, TOTALS: Sums<String> } },
    },
    commands: [residents],
}

#[derive(Row)]
struct Home {
    #[key]
    city: String,
    #[key]
    user: Vec<u8>,
}

fn locate(key: &KeyView, out: &mut Output) -> Result<()> {
    if let Some(city) = key.read::<Option<String>>(("HGET", "city"))? {
        TOTALS.add(out, &city, 1);
        HOMES.put(out, &Home { city, user: key.name().to_vec() });
    }
    Ok(())
}

/// RESIDENTS city -- the number of users in a city, and the first ten of them.
#[command(read, waits)]
fn residents(store: &View, city: String) -> Result<(i64, Vec<Vec<u8>>)> {
    let users = HOMES.current(store)?.range(store, &city).take(10).map(|home| home.user);
    Ok((TOTALS.current(store)?.get(store, &city), users.collect()))
}
