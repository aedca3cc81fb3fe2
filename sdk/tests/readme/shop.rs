//! The example of tables in `host/docs/engines/first-engine.md`.

use outboard_sdk::{Counter, Options, Reply, Result, Row, Rows, Store, View, command};

outboard_sdk::engine! {
    name: "shop", version: "0.1.0", layout: "shop/1",
    tables: { ORDERS: Rows<Order> = 0, ORDER_IDS: Counter = 1 },
    commands: [order, orders],
}

#[derive(Row, Reply)]
struct Order {
    #[key]
    id: u64,
    #[index]
    customer: String,
    #[unique]
    coupon: Option<String>,
}

#[derive(Options)]
struct Paging {
    #[option("BEFORE id", default = u64::MAX)]
    before: u64,
}

/// ORDER customer [coupon] -- places an order and returns its id. A coupon is valid once.
#[command(write)]
fn order(store: &mut Store, customer: String, coupon: Option<String>) -> Result<u64> {
    let id = ORDER_IDS.next(store);
    ORDERS.insert(store, &Order { id, customer, coupon })?;
    Ok(id)
}

/// ORDERS customer -- the last ten orders.
#[command(read)]
fn orders(store: &View, customer: &str, paging: Paging) -> Result<Vec<Order>> {
    Ok(ORDERS.by_customer(store, (customer, ..paging.before)).rev().take(10).collect())
}
