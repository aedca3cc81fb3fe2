//! The keys of Redis' modules. This program carries their fields without understanding them, and
//! only an engine with a module for their type can take them.

use std::collections::BTreeSet;
use std::time::Duration;

use super::collector::{Collector, word};
use outboard_client::{Client, ClientError};
use outboard_wire::limits::LONG_VALUE_BYTES_MAX;
use redis_rdb::module::TypeId;
use redis_rdb::read::{Fixed, Input, Item, Kind, Type, Word};

/// Names of types, as TYPE returns them.
pub(super) type TypeNames = BTreeSet<String>;

/// What an import says about search indexes.
pub(super) const INDEXES: &str = "the search indexes; FT.CREATE builds them again from the imported keys";

/// Maximum number of types that are named before an import.
const NAMES_MAX: usize = 100;
/// The types under which RediSearch and valkey-search save the definitions of their indexes.
const OF_INDEXES: [&str; 2] = ["ft_index0", "Vk-Search"];
/// The type under which RediSearch saves its dictionaries.
const OF_DICTIONARIES: &str = "scdtype00";

/// Asks which of Redis' module types the engine can read.
pub(super) async fn readable(client: &Client, timeout: Duration) -> Result<TypeNames, ClientError> {
    let names = match client.select(0).command(["RDB.TYPES"]).idempotent(true).incidental(true).timeout(timeout).await {
        Ok(reply) => reply.into_array().unwrap_or_default(),
        Err(ClientError::Rejected(_)) => Vec::new(),
        Err(error) => return Err(error),
    };
    Ok(names.iter().filter_map(|name| Some(String::from_utf8_lossy(name.as_bytes()?).into_owned())).collect())
}

pub(super) fn remember(names: &mut TypeNames, id: TypeId) {
    names.extend((names.len() < NAMES_MAX).then(|| id.name()));
}

/// Gives a key its value, or refuses the key.
pub(super) fn set_value(key: &mut Collector, id: TypeId, fields: Word) {
    match fields {
        Ok(fields) => key.set_header(vec![id.name().into(), word(id.version()), fields.into()]),
        Err(_) => key.refuse(&format!("its value of type {} is longer than {LONG_VALUE_BYTES_MAX} bytes", id.name())),
    }
}

/// Reads the reply of DUMP. Returns `None` unless it is a value of a module.
pub(super) fn read_payload(payload: &[u8]) -> Option<(TypeId, Word)> {
    // These values are the same in every version of the format, also in later ones.
    let mut body = redis_rdb::payload::checked(payload)?.0;
    let (mut input, mut found) = (Input::of_payload(&mut body), None);
    let value = Type::of(input.byte().ok()?, redis_rdb::Dialect::Redis).filter(|value| value.kind == Kind::Module)?;
    let read = value.read(&mut input, &redis_rdb::spool_in_memory, &mut |item| {
        if let Item::Module(id, fields) = item {
            found = Some((id, fields));
        }
        Ok(())
    });
    read.ok().and(found)
}

/// Describes the data of a module that belongs to no key, unless nothing is lost with it.
/// `is_blank` says that it has only zeros, which RediSearch saves if it has nothing.
pub(super) fn describe_data(name: &str, is_blank: bool) -> Option<String> {
    match OF_INDEXES.contains(&name) {
        _ if is_blank && [OF_INDEXES[0], OF_DICTIONARIES].contains(&name) => None,
        true => Some(INDEXES.to_owned()),
        false => Some(format!("the data of the module {name}")),
    }
}
