//! Commands that look for items.

use outboard_sdk::{Command, Error, Key, OneOrMore, Result, Value, View, command, commands};
use redis_commands::key_types::Parts;

use super::read;
use crate::filter::Filter;

pub(crate) const COMMANDS: &[Command] = commands![exists, mexists];

/// BF.EXISTS key item -- returns true if an item was probably added, and false if it was not.
#[command(read, name = "BF.EXISTS")]
fn exists(store: &View, key: Key, item: Value) -> Result<bool> {
    let Some((filter, parts)) = find(store, &key)? else { return Ok(false) };
    Ok(filter.contains(&parts, &item))
}

/// BF.MEXISTS key item [item ...] -- returns for each item whether it was probably added.
#[command(read, name = "BF.MEXISTS")]
fn mexists(store: &View, key: Key, items: OneOrMore<Value>) -> Result<Vec<bool>> {
    let Some((filter, parts)) = find(store, &key)? else { return Ok(vec![false; items.len()]) };
    Ok(items.iter().map(|item| filter.contains(&parts, item)).collect())
}

/// As in RedisBloom, a key of another type has no items.
fn find<'a>(store: &'a View, key: &[u8]) -> Result<Option<(Filter, Parts<'a>)>> {
    match read(store, key) {
        Err(error) if error == Error::WRONG_TYPE => Ok(None),
        found => found,
    }
}
