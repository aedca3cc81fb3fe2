//! Conversions that `engine!` builds from rules, and the checks that `TestEngine` makes for them.

#![allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]

mod checks;
mod merging;

use outboard_sdk::{Command, Key, Result, Store, Value, command, commands};

/// Defines an engine with these conversions that can write any record, in a module of its own.
macro_rules! engine {
    ($module:ident, $layout:literal $(, $($converts:tt)*)?) => {
        mod $module {
            #[allow(unused_imports, reason = "not every engine has functions")]
            use super::*;
            outboard_sdk::engine! {
                name: "test", version: "0.1.0", layout: $layout, converts: [$($($converts)*)?],
                commands: crate::conversions::COMMANDS,
            }
        }
    };
}
use engine;

const COMMANDS: &[Command] = commands![put, del];

/// PUT table key value -- stores a record.
#[command(write)]
fn put(store: &mut Store, table: u64, key: Key, value: Value) -> Result<()> {
    store.put(table as u32, &key, &value);
    Ok(())
}

/// DEL table key -- removes a record.
#[command(write)]
fn del(store: &mut Store, table: u64, key: Key) -> Result<()> {
    store.delete(table as u32, &key);
    Ok(())
}
