//! Later versions of `cities`, whose tables come from a function in `derives`. A user with the field
//! `leaves_ms` is deleted at that time.

use outboard_sdk::Row;

#[derive(Row)]
struct Resident {
    #[key]
    key: Vec<u8>,
    #[index]
    city: String,
}

macro_rules! version {
    ($version:ident, $spelling:path) => {
        pub mod $version {
            use super::*;
            use outboard_sdk::triggers::{KeyView, Output};
            use outboard_sdk::{Result, Rows, Sums, View, command};
            use redis_commands as redis;

            outboard_sdk::module! {
                name: "cities", version: "1.0.0", extends: redis::ENGINE,
                derives: { locate: { keys: "user:*", tables: { SIZES: Sums<String>, RESIDENTS: Rows<Resident> } } },
                commands: [sizes],
            }

            fn locate(key: &KeyView, out: &mut Output) -> Result<()> {
                if let Some(city) = key.read::<Option<String>>(("HGET", "city"))?.as_deref().map($spelling) {
                    SIZES.add(out, &city, 1);
                    RESIDENTS.put(out, &Resident { key: key.name().to_vec(), city });
                }
                if let Some(leaves_ms) = key.read(("HGET", "leaves_ms"))? {
                    out.schedule(leaves_ms, ("DEL", key.name()));
                }
                Ok(())
            }

            /// SIZES -- each city and its number of residents.
            #[command(read, waits)]
            fn sizes(store: &View) -> Result<String> {
                let (residents, mut all) = (RESIDENTS.current(store)?, Vec::new());
                for sum in SIZES.current(store)?.range(store, ..) {
                    assert_eq!(residents.by_city(store, &sum.key).count() as i64, sum.total);
                    all.push(format!("{}={}", sum.key, sum.total));
                }
                Ok(all.join(" "))
            }
        }
    };
}

version!(v6, str::to_owned);
version!(v7, str::to_uppercase);
