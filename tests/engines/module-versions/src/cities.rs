//! Counts the matching hashes by their city, in derived tables. Its carts are not derived.

use outboard_sdk::{Field, Result, Row, Store};

#[derive(Row)]
struct Resident {
    #[key]
    key: Vec<u8>,
    #[index]
    city: String,
}

#[derive(Field, Eq, PartialEq, Ord, PartialOrd)]
struct Item {
    name: String,
}

#[derive(Field, Eq, PartialEq, Ord, PartialOrd)]
struct SizedItem {
    size: Option<u32>,
    name: String,
}

impl From<SizedItem> for Item {
    fn from(SizedItem { name, .. }: SizedItem) -> Item {
        Item { name }
    }
}

/// What a version does before it counts a resident.
type Habit = fn(&mut Store) -> Result<()>;
const NOTHING: Habit = |_| Ok(());
const COUNTS_IN_KEY: Habit = |store| redis_commands::incr_by(store, "residents", 1).map(drop);
const READS_KEY: Habit = |store| redis_commands::exists(store, "holiday").map(drop);

macro_rules! version {
    ($version:ident, $keys:tt, $revision:literal, $spelling:path, $habit:ident, $item:ident $(, $residents:ident)?) => {
        pub mod $version {
            use super::*;
            use outboard_sdk::triggers::Change;
            use outboard_sdk::{Map, Rows, Table, View, command};
            use redis_commands as redis;

            outboard_sdk::module! {
                name: "cities", version: "1.0.0", extends: redis::ENGINE,
                tables: { CARTS: Rows<Cart> = 0 },
                on_change: {
                    locate: {
                        keys: $keys, revision: $revision,
                        derives: { CITIES: Table<String>, SIZES: Table<i64>, $($residents: Rows<Resident>)? },
                    },
                },
                commands: [sizes, buy, settle],
            }

            #[derive(Row)]
            struct Cart {
                #[key]
                id: u32,
                #[index]
                items: Map<$item, u32>,
            }

            fn locate(store: &mut Store, change: &Change) -> Result<()> {
                let (cities, sizes) = (CITIES.of(change), SIZES.of(change));
                let new: Option<String> = redis::hget(store, change.key, "city").unwrap_or(None);
                if let Some(old) = cities.get(store, change.key)? {
                    sizes.put(store, old.as_bytes(), &(sizes.get(store, old.as_bytes())?.unwrap_or(0) - 1));
                    cities.delete(store, change.key);
                    $($residents.of(change).remove(store, change.key.to_vec());)?
                }
                let Some(city) = new.as_deref().map($spelling) else { return Ok(()) };
                if city.is_empty() {
                    return Err("ERR a city needs a name".into());
                }
                $habit(store)?;
                sizes.put(store, city.as_bytes(), &(sizes.get(store, city.as_bytes())?.unwrap_or(0) + 1));
                cities.put(store, change.key, &city);
                $($residents.of(change).insert(store, &Resident { key: change.key.to_vec(), city })?;)?
                Ok(())
            }

            /// SIZES -- each city and its number of residents.
            #[command(read, waits)]
            fn sizes(store: &View) -> Result<String> {
                let (sizes, mut all) = (SIZES.current(store)?, Vec::new());
                for (city, size) in store.prefixed(sizes.number(), b"") {
                    let (city, size) = (city.escape_ascii().to_string(), sizes.unpack(size)?);
                    $(assert_eq!($residents.current(store)?.by_city(store, &city).count() as i64, size);)?
                    all.extend((size != 0).then(|| format!("{city}={size}")));
                }
                Ok(all.join(" "))
            }

            /// SETTLE city -- writes to a derived table.
            #[command(write)]
            fn settle(store: &mut Store, city: String) -> Result<()> {
                SIZES.current(store)?.put(store, city.as_bytes(), &9);
                Ok(())
            }

            /// BUY count name [size] -- adds to the cart. Returns the number of items in its index.
            #[command(write)]
            #[allow(clippy::useless_conversion)]
            fn buy(store: &mut Store, count: u32, name: String, size: Option<u32>) -> Result<u32> {
                let mut items = CARTS.get(store, 1).map(|cart| cart.items).unwrap_or_default();
                *items.entry(SizedItem { size, name }.into()).or_default() += count;
                CARTS.put(store, &Cart { id: 1, items })?;
                Ok(CARTS.by_items(store, ..).flat_map(|cart| cart.items.into_values()).sum())
            }
        }
    };
}

version!(v1, ["user:*"], 1, str::to_owned, NOTHING, Item);
version!(v2, ["user:*", "admin:*", "*:1"], 1, str::to_owned, NOTHING, Item);
version!(v3, ["user:*"], 1, str::to_owned, NOTHING, SizedItem, RESIDENTS);
version!(v4, ["user:*"], 2, str::to_uppercase, NOTHING, Item);
// Its author has forgotten the revision.
version!(v5, ["user:*"], 1, str::to_uppercase, NOTHING, Item);
// These break the rule of derived data.
version!(v8, ["user:*"], 1, str::to_owned, COUNTS_IN_KEY, Item);
version!(v9, ["user:*"], 1, str::to_owned, READS_KEY, Item);
