//! Counts the matching hashes of database 0 that have a city, with a trigger of the short form.

macro_rules! version {
    ($version:ident, [$($pattern:literal),*] $(, $homes:ident)?) => {
        pub mod $version {
            use outboard_sdk::triggers::{self, Change};
            use outboard_sdk::{Result, Store, Table, View, command};
            use redis_commands as redis;

            outboard_sdk::module! {
                name: "totals", version: "1.0.0", extends: redis::ENGINE,
                tables: { SEEN: Table<()> = 0, TOTAL: Table<i64> = 1, $($homes: Table<String> = 2)? },
                on_change: { $($pattern => count),* },
                commands: [total],
            }

            fn count(store: &mut Store, change: &Change) -> Result<()> {
                if change.database == 0 && !change.event.is_about_key() {
                    [0, 1, $($homes.number())?].into_iter().for_each(|table| store.clear(table));
                } else if change.database == 0 {
                    let city: Option<String> = redis::hget(store, change.key, "city").unwrap_or(None);
                    let more = i64::from(city.is_some()) - i64::from(SEEN.delete(store, change.key));
                    TOTAL.put(store, b"all", &(TOTAL.get(store, b"all")?.unwrap_or(0) + more));
                    city.iter().for_each(|_| SEEN.put(store, change.key, &()));
                    $(
                        $homes.delete(store, change.key);
                        city.iter().for_each(|city| $homes.put(store, change.key, city));
                    )?
                }
                Ok(())
            }

            /// TOTAL -- the number and, in version 3, the city of each.
            #[command(read)]
            fn total(store: &View) -> Result<String> {
                triggers::status(store, "user:*").filter(|it| it.is_caught_up()).ok_or("TRYAGAIN it is behind")?;
                let tables: &[u32] = &[$($homes.number())?];
                let homes = tables.iter().flat_map(|table| store.prefixed(*table, b""));
                let total = TOTAL.get(store, b"all")?.unwrap_or(0).to_string();
                Ok(homes.fold(total, |text, (_, city)| format!("{text} {}", city.escape_ascii())))
            }
        }
    };
}

version!(v1, ["user:*"]);
version!(v2, ["user:*", "admin:*"]);
version!(v3, ["user:*"], HOMES);
