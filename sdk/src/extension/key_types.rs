//! The types of keys that the modules of an engine declare in `key_types`. The base defines what
//! such a type is, and stores its keys: see `redis_commands::KeyType`.
//!
//! The description of an engine lists the forms that its types read, and a cluster compares them with
//! the stored keys. Besides, an engine opens only if it reads all keys of its types.

use std::any::Any;

use super::text::refuse;
use super::{Module, running};
use crate::store::View;

#[doc(hidden)]
pub use outboard_tables::keys as changes;

/// An entry of `key_types`.
pub struct Declared {
    /// The name that TYPE returns, and the name that it stores.
    pub names: [&'static str; 2],
    /// The rest, which the base knows.
    pub definition: &'static dyn Definition,
}

/// What a base provides for each of its key types.
pub trait Definition: Any + Sync {
    /// Whether the type reads values that were written with this encoding and hash of the fields.
    fn reads(&self, encoding: u32, hash: u32) -> bool;

    /// Appends the lines `keytype` and `keyshape` for each form that it reads.
    fn describe(&self, out: &mut String);

    /// Says which stored keys the type does not read, and what to do about that.
    fn refusal(&self, view: &View<'_>) -> Option<String>;

    /// Whether the selected database may have keys of the type. If not, a trigger needs no scan.
    fn has_keys(&self, _: &View<'_>) -> bool {
        true
    }

    /// Whether a record of the base's `key_table` may be that of a key of the type.
    fn owns(&self, _record: Vec<u8>) -> bool {
        true
    }
}

/// The types of the running engine.
pub fn declared() -> impl Iterator<Item = &'static Declared> {
    running::modules().iter().flat_map(|module| module.key_types)
}

/// Finds a type of the running engine by either of its names.
pub fn find(name: &str) -> Option<&'static Declared> {
    declared().find(|declared| declared.names.contains(&name))
}

/// Says why an engine with these types cannot use the stored keys.
pub(crate) fn refusal(types: &[Declared], view: &View<'_>) -> Option<String> {
    types.iter().find_map(|declared| declared.definition.refusal(view))
}

/// Refuses two types whose names SCAN could not tell apart. Runs at compile time.
pub(super) const fn assert_distinct(module: &Module, earlier: &[&Module]) {
    let mut types = module.key_types;
    while let [Declared { names, .. }, rest @ ..] = types {
        if let Some(name) = shared(rest, names) {
            refuse(&[module.name(), " has the key type ", name, " twice; list old encodings in its `reading`"]);
        }
        let mut others = earlier;
        while let [other, later @ ..] = others {
            if let Some(name) = shared(other.key_types, names) {
                refuse(&[other.name(), " and ", module.name(), " both have the key type ", name, "; keep only one"]);
            }
            others = later;
        }
        types = rest;
    }
}

const fn shared(types: &[Declared], &[shown, stored]: &[&'static str; 2]) -> Option<&'static str> {
    match (has(types, shown), has(types, stored)) {
        (true, _) => Some(shown),
        (false, true) => Some(stored),
        (false, false) => None,
    }
}

const fn has(mut types: &[Declared], name: &str) -> bool {
    while let [first, rest @ ..] = types
        && !first.names[0].eq_ignore_ascii_case(name)
        && !first.names[1].eq_ignore_ascii_case(name)
    {
        types = rest;
    }
    !types.is_empty()
}
