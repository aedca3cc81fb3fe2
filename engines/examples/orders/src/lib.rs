//! Orders beside the keys of `redis`, in a table that grows with its application.
//!
//! Two lines of [`Order`] are comments. Remove their slashes and run `outboard engine upgrade`: the
//! cluster gives every order the field and builds the index, and leaves the keys of `redis` alone.

use outboard_sdk::{Counter, Reply, Result, Row, Rows, Store, View, command};
use redis_commands as redis;

outboard_sdk::engine! {
    name: "orders",
    version: "0.1.0",
    extends: redis::ENGINE,
    tables: { ORDERS: Rows<Order> = 0, ORDER_IDS: Counter = 1 },
    commands: [place, latest],
}

#[derive(Row, Reply, Default)]
struct Order {
    #[key]
    id: u64,
    #[index]
    customer: String,
    // #[index]
    total: i64,
    // note: Option<String>,
}

/// ORDER PLACE customer total -- adds an order, queues its id in the list `to-ship`, and returns it.
#[command(write, name = "ORDER|PLACE")]
#[allow(clippy::needless_update, reason = "a new field needs no change here")]
fn place(store: &mut Store, customer: String, total: i64) -> Result<u64> {
    let id = ORDER_IDS.next(store);
    ORDERS.insert(store, &Order { id, customer, total, ..Order::default() })?;
    let _queued: u64 = redis::ENGINE.call(store, ("RPUSH", "to-ship", id))?;
    Ok(id)
}

/// ORDER LATEST customer -- the last ten orders.
#[command(read, name = "ORDER|LATEST")]
fn latest(store: &View, customer: &str) -> Result<Vec<Order>> {
    Ok(ORDERS.by_customer(store, customer).rev().take(10).collect())
}
