//! An engine that keeps all its records in memory and answers only from there, for testing that a
//! cache never outlives the tables that it was filled from. It uses the tables of `chaos-2`.

use outboard_sdk::{Key, Result, Store, Value, View, command, indexed};
use std::cell::RefCell;
use std::collections::BTreeMap;

outboard_sdk::engine! {
    name: "chaos-cache",
    version: "0.1.0",
    layout: "chaos/2",
    caches: true,
    open: fill,
    commands: [set, get, del, dbsize, churn],
}

/// Key -> a byte for the type of the record, then the value.
const RECORDS: u32 = indexed(0);
const PLAIN: u8 = 0;

thread_local! {
    static CACHE: RefCell<BTreeMap<Vec<u8>, Vec<u8>>> = const { RefCell::new(BTreeMap::new()) };
}

fn fill(store: &View) {
    let records = store.pages(RECORDS, b"", None).map(|(key, record)| (key, record[1..].to_vec()));
    CACHE.set(records.collect());
}

/// SET key value -- stores the value.
#[command(write)]
fn set(store: &mut Store, key: Key, value: Value) -> Result<()> {
    store.put(RECORDS, &key, &[&[PLAIN], &value[..]].concat());
    CACHE.with_borrow_mut(|cache| cache.insert(key.to_vec(), value.to_vec()));
    Ok(())
}

/// GET key -- the value, or nil.
#[command(read)]
fn get(_store: &View, key: Key) -> Result<Option<Vec<u8>>> {
    Ok(CACHE.with_borrow(|cache| cache.get(&key[..]).cloned()))
}

/// DEL key -- removes the key; 1 if it existed, else 0.
#[command(write)]
fn del(store: &mut Store, key: Key) -> Result<i64> {
    store.delete(RECORDS, &key);
    Ok(CACHE.with_borrow_mut(|cache| cache.remove(&key[..])).is_some().into())
}

/// DBSIZE -- the number of keys.
#[command(read)]
fn dbsize(_store: &View) -> Result<u64> {
    Ok(CACHE.with_borrow(|cache| cache.len() as u64))
}

/// CHURN rounds -- computes for this many rounds, and adds a key if there are any; the number of keys.
#[command(write)]
fn churn(store: &mut Store, rounds: u64) -> Result<u64> {
    for round in 0..rounds {
        std::hint::black_box(round);
    }
    if rounds > 0 {
        let key = store.moment().index.to_be_bytes();
        store.put(RECORDS, &key, &[PLAIN]);
        CACHE.with_borrow_mut(|cache| cache.insert(key.to_vec(), Vec::new()));
    }
    Ok(CACHE.with_borrow(|cache| cache.len() as u64))
}
