//! A trigger in `on_change` that keeps derived tables by the difference of each change.

use outboard_sdk::triggers::Change;
use outboard_sdk::{Result, Store, Table, View, command};
use redis_commands as redis;

outboard_sdk::module! {
    name: "cities",
    version: "0.1.0",
    extends: redis::ENGINE,
    on_change: {
        count_user: { keys: ["user:*", "admin:*"], derives: { CITIES: Table<Vec<u8>>, TOTALS: Table<i64> } },
    },
    commands: [residents],
}

fn count_user(store: &mut Store, change: &Change) -> Result<()> {
    let (cities, totals) = (CITIES.of(change), TOTALS.of(change));
    // The key may be missing or have another type.
    let new: Option<Vec<u8>> = redis::hget(store, change.key, "city").unwrap_or(None);
    if new.as_ref().is_some_and(|city| city.len() > 100) {
        return Err("ERR a city has at most 100 bytes".into());
    }
    for (city, by) in [(cities.get(store, change.key)?, -1), (new.clone(), 1)] {
        let Some(city) = city else { continue };
        totals.put(store, &city, &(totals.get(store, &city)?.unwrap_or(0) + by));
    }
    match new {
        Some(city) => cities.put(store, change.key, &city),
        None => drop(cities.delete(store, change.key)),
    }
    Ok(())
}

/// RESIDENTS city -- the number of users in a city.
#[command(read, waits)]
fn residents(store: &View, city: String) -> Result<i64> {
    Ok(TOTALS.current(store)?.get(store, city.as_bytes())?.unwrap_or(0))
}
