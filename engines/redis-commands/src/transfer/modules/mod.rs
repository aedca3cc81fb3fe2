//! The keys of modules' types in exports, imports and payloads.
//!
//! A key travels as Redis saves it if the engine has a module that can write all of it so. Otherwise
//! it travels as it is stored, which needs no module. The payload of DUMP is then a value of the
//! type [`STORED`], with these fields: name, encoding, hash, value, and each part's name and bytes.
//!
//! An export lists a type with steps as it is stored, unless it is asked for the form of Redis.

mod equals;
mod incoming;
mod load;
mod outgoing;

use outboard_sdk::{Command, Error, Result, Value, View, command, commands, concat_commands};
use redis_rdb::module::TypeId;

use crate::key_types;
pub(super) use incoming::{Arriving, Incoming, finished, import_parts, import_saved, import_value};
pub(super) use load::{import_piece, is_loading};
pub(super) use outgoing::{Position, Wanted, dump, fill};

pub(super) const COMMANDS: &[Command] = concat_commands![commands![types], equals::COMMANDS, load::COMMANDS];

/// The type of a payload that holds a key as it is stored.
const STORED: TypeId = TypeId::new(b"Outboard_", 1).expect("it has nine characters");

/// RDB.TYPES [STEPS] -- the types of Redis' modules whose keys RESTORE and `outboard import` accept.
/// With STEPS, only those that are loaded in pieces.
#[command(read, name = "RDB.TYPES")]
fn types(_: &View, option: Option<Value>) -> Result<Vec<Vec<u8>>> {
    if option.as_ref().is_some_and(|option| !option.eq_ignore_ascii_case(b"STEPS")) {
        return Err(Error::SYNTAX);
    }
    let is_wanted = |name: &&str| option.is_none() || with_steps(name).is_some();
    Ok(key_types::rdb_types().filter(is_wanted).map(Vec::from).collect())
}

/// Finds a type that is saved and loaded in steps.
fn with_steps(name: &str) -> Option<&'static dyn key_types::AnyKeyType> {
    key_types::declared(name).filter(|key_type| key_type.has_rdb_steps())
}
