//! Commands on keys of any type.

use outboard_sdk::{Command, Key, OneOrMore, Result, SimpleString, Store, View, command, commands};

use crate::keyspace::{self, Database};

pub(crate) const COMMANDS: &[Command] = commands![del, exists, r#type];

/// DEL key [key ...] -- removes the keys and returns how many existed.
#[command(write)]
fn del(store: &mut Store, keys: OneOrMore<Key>) -> Result<u64> {
    let mut database = Database::open(store);
    let mut removed = 0;
    for key in keys.iter() {
        let mut slot = database.find_existing(key);
        if database.remove(&mut slot).is_some() {
            database.notify("del", key);
            removed += 1;
        }
    }
    Ok(removed)
}

/// EXISTS key [key ...] -- how many of the keys exist.
#[command(read)]
fn exists(store: &View, keys: OneOrMore<Key>) -> Result<u64> {
    Ok(keys.iter().filter_map(|key| keyspace::live(store, key)).count() as u64)
}

/// TYPE key -- the type of the value, or `none`.
#[command(read)]
fn r#type(store: &View, key: Key) -> Result<SimpleString> {
    Ok(SimpleString(keyspace::live(store, &key).map_or("none", |record| record.kind.name())))
}
