//! The example of `host/docs/engines/triggers.md`.

use outboard_sdk::triggers::{self, Change};
use outboard_sdk::{Result, Store, Table, View, command};
use redis_commands as redis;

outboard_sdk::module! {
    name: "cities",
    version: "0.1.0",
    extends: redis::ENGINE,
    on_change: { "user:*" => count_user },
    commands: [residents],
}

/// Each database has two tables: the city of each user, and the number of users in each city.
fn tables(database: u32) -> (u32, u32) {
    (2 * database, 2 * database + 1)
}

fn count_user(store: &mut Store, change: &Change) -> Result<()> {
    let (cities, totals) = tables(change.database);
    if !change.event.is_about_key() {
        store.clear(cities);
        store.clear(totals);
        return Ok(());
    }
    // The key may be missing or have another type.
    let new: Option<Vec<u8>> = redis::hget(store, change.key, "city").unwrap_or(None);
    if new.as_ref().is_some_and(|city| city.len() > 100) {
        return Err("ERR a city has at most 100 bytes".into());
    }
    let totals = Table::<i64>::new(totals);
    for (city, by) in [(store.get(cities, change.key), -1), (new.clone(), 1)] {
        let Some(city) = city else { continue };
        totals.put(store, &city, &(totals.get(store, &city)?.unwrap_or(0) + by));
    }
    match new {
        Some(city) => store.put(cities, change.key, &city),
        None => drop(store.delete(cities, change.key)),
    }
    Ok(())
}

/// RESIDENTS city -- the number of users in a city.
#[command(read, waits)]
fn residents(store: &View, city: String) -> Result<Option<i64>> {
    let status = triggers::status(store, "user:*").ok_or("ERR no such watch")?;
    if status.is_catching_up() {
        store.wait(status.wait(5_000));
        return Ok(None);
    }
    if let Some(error) = status.error {
        return Err(format!("ERR {} users are not counted: {error}", status.failed).into());
    }
    let (_, totals) = tables(store.context().database);
    Ok(Some(Table::<i64>::new(totals).get(store, city.as_bytes())?.unwrap_or(0)))
}
