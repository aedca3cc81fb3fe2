//! The settings of Redis that have an effect here. CONFIG SET and CONFIG GET reach them through the
//! two hooks of this file.
//!
//! Table 70 has a record for each setting that has been set: its name, and its value as a decimal
//! number. The table is part of the layout `redis/1`, because an engine that ignores it misreads
//! nothing.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Command, OneOrMore, Result, Store, View, commands, hook};

use crate::keyspace::FIRST_SHARED_TABLE;

pub(crate) const COMMANDS: &[Command] = commands![config, config_ro];

pub(crate) const TABLE: u32 = FIRST_SHARED_TABLE + 6;

/// The name of a setting in Redis 7.
#[derive(Copy, Clone)]
pub(crate) struct Setting(&'static str);

pub(crate) const HASH_ENTRIES: Setting = Setting("hash-max-listpack-entries");
pub(crate) const HASH_VALUE: Setting = Setting("hash-max-listpack-value");
const ALL: [Setting; 2] = [HASH_ENTRIES, HASH_VALUE];

impl Setting {
    /// Returns the value, if it has been set. A negative one counts as 0.
    pub(crate) fn get(self, view: View<'_>) -> Option<u64> {
        let number = parse_i64(&view.get(TABLE, self.0.as_bytes())?).expect("a setting is a number");
        Some(number.max(0).unsigned_abs())
    }
}

/// Stores settings. CONFIG SET runs it.
#[hook(set_settings)]
fn config(store: &mut Store, settings: OneOrMore<(String, i64)>) -> Result<()> {
    if !settings.iter().all(|(name, _)| ALL.iter().any(|known| known.0 == name)) {
        return Err(format!("ERR the engine has only the settings {}", ALL.map(|known| known.0).join(", ")).into());
    }
    settings.iter().for_each(|(name, value)| store.put(TABLE, name.as_bytes(), value.to_string().as_bytes()));
    Ok(())
}

/// The name and the value of each setting that has been set. CONFIG GET
/// runs it.
#[hook(get_settings)]
fn config_ro(store: &View) -> Result<Vec<(String, i64)>> {
    let stored = |Setting(name)| Some((name.to_owned(), parse_i64(&store.get(TABLE, name.as_bytes())?)?));
    Ok(ALL.into_iter().filter_map(stored).collect())
}
