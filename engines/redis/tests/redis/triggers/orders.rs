//! Versions of a module that adds up the amounts of orders by customer: right ones, and wrong ones as
//! authors write them. All have the same name, and none has a revision.

use outboard_sdk::triggers::{Change, Event, KeyView, Output};
use outboard_sdk::{ReadAccess, Result, Row, Rows, Store, Sums, Table, View, command};
use redis_commands as redis;

/// The customer and the amount of an order. The amount of a key without a customer does not count.
fn order(store: &impl ReadAccess, key: &[u8]) -> Result<Option<(String, i64)>> {
    let customer: Option<String> = redis::hget(store, key, "customer")?;
    Ok(customer.zip(redis::hget(store, key, "amount")?))
}

/// What a version makes of an amount.
pub type Price = fn(i64) -> i64;
pub const PLAIN: Price = |amount| amount;
pub const DOUBLED: Price = |amount| 2 * amount;
/// It differs from [`PLAIN`] only for large orders.
pub const CAPPED: Price = |amount| amount.min(99);

#[derive(Row)]
struct Order {
    #[key]
    key: Vec<u8>,
    #[index]
    amount: i64,
}

/// A version with a function in `derives`, which can also look at the key `rate`.
macro_rules! derived {
    ($module:ident, $price:expr, reads_rate: $reads_rate:literal) => {
        pub mod $module {
            use super::*;

            outboard_sdk::module! {
                name: "orders", version: "1.0.0", extends: redis::ENGINE, commands: [totals],
                derives: { add: { keys: "order:*", tables: { TOTALS: Sums<String>, ORDERS: Rows<Order> } } },
            }

            fn add(key: &KeyView, out: &mut Output) -> Result<()> {
                let Some((customer, amount)) = order(key, key.name())? else { return Ok(()) };
                let rate = if $reads_rate { redis::get(key, "rate").unwrap_or(None).unwrap_or(1) } else { 1 };
                TOTALS.add(out, &customer, rate * $price(amount));
                ORDERS.put(out, &Order { key: key.name().to_vec(), amount: rate * $price(amount) });
                Ok(())
            }

            /// TOTALS -- each customer with the sum of the orders.
            #[command(read)]
            fn totals(store: &View) -> Result<String> {
                let sums: Vec<_> = TOTALS.current(store)?.range(store, ..).collect();
                let of_rows: i64 = ORDERS.current(store)?.by_amount(store, ..).map(|order| order.amount).sum();
                assert_eq!(of_rows, sums.iter().map(|sum| sum.total).sum::<i64>());
                Ok(sums.iter().map(|sum| format!("{}={}", sum.key, sum.total)).collect::<Vec<_>>().join(" "))
            }
        }
    };
}

derived!(plain, PLAIN, reads_rate: false);
derived!(plain_again, PLAIN, reads_rate: false);
derived!(doubled, DOUBLED, reads_rate: false);
derived!(capped, CAPPED, reads_rate: false);
derived!(with_rate, PLAIN, reads_rate: true);

/// What else a version in `on_change` does.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Habit {
    None,
    /// It adds the difference to the key `total`.
    TotalInKey,
    /// It adds the difference to a table that is not derived.
    TotalInTable,
    /// It multiplies the amounts with the key `rate`.
    ReadsKey,
    /// It multiplies them with a setting in a table.
    ReadsTable,
    /// It does not take back the amount of an order that is gone.
    Forgets,
    /// It has effects that a rebuild does not repeat, and checks a second key at its end.
    Harmless,
}

#[derive(Row)]
struct Record {
    #[key]
    key: Vec<u8>,
    customer: String,
    amount: i64,
}

/// Keeps a record of each order. `sum` is applied only to the totals, so the records do not show it.
fn apply_difference(
    store: &mut Store,
    change: &Change,
    (records, totals, own): (Rows<Record>, Table<i64>, &Table<i64>),
    (price, sum, habit): (Price, Price, Habit),
) -> Result<()> {
    let rate = match habit {
        Habit::ReadsKey => redis::get(store, "rate")?,
        Habit::ReadsTable => own.get(store, b"rate")?,
        Habit::None | Habit::TotalInKey | Habit::TotalInTable | Habit::Forgets | Habit::Harmless => None,
    };
    let new = order(store, change.key).unwrap_or(None).map(|(who, amount)| (who, rate.unwrap_or(1) * price(amount)));
    let old = records.remove(store, change.key).filter(|_| habit != Habit::Forgets || new.is_some());
    let mut difference = 0;
    for (customer, amount) in old
        .map(|old| (old.customer, -sum(old.amount)))
        .into_iter()
        .chain(new.clone().map(|(who, amount)| (who, sum(amount))))
    {
        totals.put(store, customer.as_bytes(), &(totals.get(store, customer.as_bytes())?.unwrap_or(0) + amount));
        difference += amount;
    }
    if let Some((customer, amount)) = new.clone() {
        records.put(store, &Record { key: change.key.to_vec(), customer, amount })?;
    }
    match habit {
        Habit::TotalInKey if difference != 0 => drop(redis::incr_by(store, "total", difference)?),
        Habit::TotalInTable => own.put(store, b"total", &(own.get(store, b"total")?.unwrap_or(0) + difference)),
        Habit::Harmless if new.is_some() => {
            store.call::<()>(("SADD", "seen", change.key))?;
            store.publish("orders", change.key);
            if change.event != Event::Existing {
                redis::incr_by(store, "writes", 1)?;
            }
            if redis::exists(store, "closed")? {
                return Err("ERR the shop is closed".into());
            }
        }
        Habit::None | Habit::TotalInKey | Habit::ReadsKey | Habit::ReadsTable | Habit::Forgets | Habit::Harmless => {}
    }
    Ok(())
}

/// A version with a trigger in `on_change`.
macro_rules! by_difference {
    ($module:ident, $price:expr, $sum:expr, $habit:ident) => {
        pub mod $module {
            use super::*;

            outboard_sdk::module! {
                name: "orders", version: "1.0.0", extends: redis::ENGINE, commands: [totals, credit],
                tables: { OWN: Table<i64> = 0 },
                on_change: { add: { keys: "order:*", derives: { RECORDS: Rows<Record>, TOTALS: Table<i64> } } },
            }

            fn add(store: &mut Store, change: &Change) -> Result<()> {
                let tables = (RECORDS.of(change), TOTALS.of(change), &OWN);
                apply_difference(store, change, tables, ($price, $sum, Habit::$habit))
            }

            /// TOTALS -- each customer with the sum of the orders.
            #[command(read)]
            fn totals(store: &View) -> Result<String> {
                let (totals, mut all) = (TOTALS.current(store)?, Vec::new());
                for (customer, total) in store.prefixed(totals.number(), b"") {
                    let total = totals.unpack(total)?;
                    all.extend((total != 0).then(|| format!("{}={total}", customer.escape_ascii())));
                }
                Ok(all.join(" "))
            }

            /// CREDIT customer -- writes to a derived table.
            #[command(write)]
            fn credit(store: &mut Store, customer: String) -> Result<()> {
                TOTALS.current(store)?.put(store, customer.as_bytes(), &-1);
                Ok(())
            }
        }
    };
}

by_difference!(old_plain, PLAIN, PLAIN, None);
by_difference!(old_plain_again, PLAIN, PLAIN, None);
by_difference!(old_doubled_totals, PLAIN, DOUBLED, None);
by_difference!(old_capped, CAPPED, PLAIN, None);
by_difference!(total_in_key, PLAIN, PLAIN, TotalInKey);
by_difference!(total_in_table, PLAIN, PLAIN, TotalInTable);
by_difference!(reads_key, PLAIN, PLAIN, ReadsKey);
by_difference!(reads_table, PLAIN, PLAIN, ReadsTable);
by_difference!(forgets, PLAIN, PLAIN, Forgets);
by_difference!(harmless, PLAIN, PLAIN, Harmless);
