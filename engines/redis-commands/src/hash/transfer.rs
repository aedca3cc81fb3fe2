//! Adds the pieces of an export to a hash (`transfer/mod.rs`).

use outboard_sdk::{Args, Result};

use super::Hash;
use crate::keyspace::{Database, Record, check_value};
use crate::transfer::{Added, edited, optional_number};

/// Adds a piece of the kind `hash`.
pub(crate) fn import(database: &mut Database<'_, '_>, old: Option<&Record>, words: Args) -> Added {
    add(database, old, words, |_| Ok(None))
}

/// Adds a piece of the kind `expiring_hash`.
pub(crate) fn import_expiring(database: &mut Database<'_, '_>, old: Option<&Record>, words: Args) -> Added {
    // Valkey has later times. Redis refuses a whole RDB file that holds one.
    add(database, old, words, |words| Ok(optional_number(words)?.map(|ms| ms.min(redis_rdb::FIELD_EXPIRES_MS_MAX))))
}

fn add(
    database: &mut Database<'_, '_>,
    old: Option<&Record>,
    mut words: Args,
    take_expiry: fn(&mut Args) -> Result<Option<u64>>,
) -> Added {
    let mut elements = Vec::with_capacity(words.len() / 2);
    while !words.is_empty() {
        let (field, value) = (words.take()?, words.take()?);
        check_value(&field).and(check_value(&value))?;
        elements.push((field, value, take_expiry(&mut words)?));
    }

    edited(database, old, |hash: &mut Hash, parts| {
        for (field, value, expires_ms) in elements {
            if expires_ms.is_some() || hash.stored_expiries() > 0 {
                hash.put(parts, &field, &value, expires_ms);
            } else {
                hash.insert(parts, &field, &value);
            }
        }
        Ok(())
    })
}
