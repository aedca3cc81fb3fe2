//! The commands, and how they open a key.
//!
//! A command reports an event only if it has changed the key. RedisBloom reports none, but WATCH
//! and client-side caches depend on them here.

pub(crate) mod add;
pub(crate) mod exists;
pub(crate) mod inspect;
pub(crate) mod reserve;
pub(crate) mod transfer;

use outboard_sdk::{Error, Result, Store, View};
use redis_commands::key_types::{Entry, Parts};

use crate::FILTER;
use crate::filter::Filter;

const NOT_FOUND: Error = Error::constant("ERR not found");

/// Returns the filter of a key, and the parts that hold its bits.
fn read<'a>(store: &'a View, key: &[u8]) -> Result<Option<(Filter, Parts<'a>)>> {
    let Some((filter, parts)) = FILTER.read(store, key)? else { return Ok(None) };
    filter.check()?;
    Ok(Some((filter, parts)))
}

/// Opens a key for changes. The key need not exist.
fn edit<'a>(store: &'a mut Store, key: &'a [u8]) -> Result<Entry<'a, Filter>> {
    let entry = FILTER.edit(store, key)?;
    if let Some(filter) = &entry.value {
        filter.check()?;
    }
    Ok(entry)
}
