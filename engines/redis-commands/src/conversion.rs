//! Converts between the layout `kv/1` (`engines/kv-commands/src/record.rs`) and database 0 of
//! `redis/1`. The record of a string has the same bytes in both. Each direction converts only the
//! records of keys, and derives the other tables from them.

use outboard_sdk::{Converted, Error, Record, Result, stable_hash};

use crate::keyspace::{self, DATABASES, DatabaseTables, Kind, expiry_key};
use crate::{long_string, scripts, settings};

/// The tables of `kv/1`.
const KV_RECORDS: u32 = 0;
const KV_COUNT: u32 = 1;
const KV_EXPIRIES: u32 = 2;
const KV_ORDER: u32 = 3;

/// The tables of expiries, which [`to_kv`] ignores and [`from_kv`] derives again.
pub const EXPIRY_TABLES: [u32; DATABASES as usize] = {
    let mut tables = [0; _];
    let mut database = 0;
    while database < DATABASES {
        tables[database as usize] = DatabaseTables::of(database).expiries;
        database += 1;
    }
    tables
};

/// The tables that [`to_kv`] gives up: the scripts, and the state and parts of each database.
/// It fails for a key that has parts, so only garbage is lost with them.
pub const TABLES_THAT_KV_LACKS: [u32; 2 * DATABASES as usize + scripts::TABLES.len()] = {
    let mut tables = [0; _];
    let (of_scripts, of_databases) = tables.split_at_mut(scripts::TABLES.len());
    of_scripts.copy_from_slice(&scripts::TABLES);
    let mut database = 0;
    while database < DATABASES {
        let DatabaseTables { parts, state, .. } = DatabaseTables::of(database);
        of_databases[2 * database as usize] = parts;
        of_databases[2 * database as usize + 1] = state;
        database += 1;
    }
    tables
};

/// The table of the settings from CONFIG SET, which [`to_kv`] gives up too.
pub const SETTINGS_TABLE: u32 = settings::TABLE;

/// An error quotes this many bytes of a key.
const QUOTED_BYTES_MAX: usize = 64;

/// Converts a record of `kv/1` to `redis/1`.
pub fn from_kv(Record { table, key, value }: Record, converted: &mut Converted) -> Result<()> {
    if table != KV_RECORDS {
        return Ok(());
    }
    let tables = DatabaseTables::of(0);
    let record = keyspace::Record::decode(value);
    if let Some(expires_ms) = record.expires_ms {
        converted.put(tables.expiries, expiry_key(expires_ms, &key), []);
    }
    converted.put(tables.keys, key, record.into_bytes());
    Ok(())
}

/// Converts a record of `redis/1` to `kv/1`. Fails for a key that is not a string of database 0,
/// and for a library of functions.
pub fn to_kv(Record { table, key, value }: Record, converted: &mut Converted) -> Result<()> {
    if table == scripts::libraries::LIBRARIES {
        let name = key[..key.len().min(QUOTED_BYTES_MAX)].escape_ascii();
        let advice = "remove it with FUNCTION DELETE";
        return Err(Error::new(format!("ERR the layout kv/1 cannot hold the function library \"{name}\"; {advice}")));
    }
    let Some(database) = (0..DATABASES).find(|database| DatabaseTables::of(*database).keys == table) else {
        return Ok(());
    };
    let refuse = |reason: &str| {
        let key = key[..key.len().min(QUOTED_BYTES_MAX)].escape_ascii();
        Err(Error::new(format!("ERR the layout kv/1 cannot hold the key \"{key}\", which {reason}")))
    };
    let record = keyspace::Record::decode(value);
    if database != 0 {
        return refuse(&format!("is in database {database}"));
    }
    if record.kind == Kind::LongString {
        return refuse(if long_string::len(&record) > long_string::WHOLE_BYTES_MAX {
            "is a string of more than 1 MiB"
        } else {
            "is a large bitmap"
        });
    }
    if record.kind != Kind::String {
        return refuse(&format!("has the type {}", record.type_name()));
    }
    if let Some(expires_ms) = record.expires_ms {
        converted.put(KV_EXPIRIES, expiry_key(expires_ms, &key), []);
    }
    let position = (stable_hash(&key) >> 11).to_be_bytes();
    converted.put(KV_ORDER, [&position[1..], &key].concat(), []);
    converted.count(KV_COUNT, [], 1);
    converted.put(KV_RECORDS, key, record.into_bytes());
    Ok(())
}
