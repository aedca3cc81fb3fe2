//! Saves a key with parts in steps.

use outboard_sdk::Result;
use outboard_sdk::rows::{Encoding, Field};
use redis_rdb::module::TypeId;

use super::Writer;
use crate::key_types::{KeyValue, Parts};

/// Writes a key as a module of Redis saves it: see
/// [`KeyType::with_rdb_steps`](crate::KeyType::with_rdb_steps).
///
/// `self` says where the saving stands, and begins as the default. Between two commands it travels
/// in a cursor, so a client can have made it up, and the parts can have changed.
///
/// The fields must be canonical: keys with the same content give the same fields, however they are
/// stored, and so does a key that was loaded from those fields. A live migration compares them.
pub trait Save<T>: Field + Default {
    /// Writes the next fields, up to about 64 KiB. Returns whether more follow.
    ///
    /// The first step may fail for a key that Redis cannot represent, which then travels in
    /// Outboard's own form. The error of a later step ends an export.
    fn step(&mut self, value: &T, parts: Parts<'_>, fields: &mut Writer) -> Result<bool>;

    /// The version that `step` writes for this value, if it is not always that of the type. An older
    /// version lets older servers load the key.
    fn version(_value: &T, _fields: &Writer) -> Option<u16> {
        None
    }
}

/// A [`Save`] with its value, of any type.
pub(crate) trait Saver {
    /// See [`Save::step`].
    fn step(&mut self, parts: Parts<'_>, fields: &mut Writer) -> Result<bool>;

    /// Gives the type's ID the version of these fields.
    fn id(&self, of_type: TypeId, fields: &Writer) -> TypeId;

    /// Encodes where the saving stands.
    fn state(&self) -> Vec<u8>;

    /// Takes steps until the fields have at least this many bytes. Returns whether more follow.
    fn fill(&mut self, parts: Parts<'_>, fields: &mut Writer, bytes: usize) -> Result<bool> {
        while self.step(parts, fields)? {
            if fields.len() >= bytes {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

struct Steps<T, S> {
    value: T,
    save: S,
}

impl<T, S: Save<T>> Saver for Steps<T, S> {
    fn step(&mut self, parts: Parts<'_>, fields: &mut Writer) -> Result<bool> {
        self.save.step(&self.value, parts, fields)
    }

    fn id(&self, of_type: TypeId, fields: &Writer) -> TypeId {
        let Some(version) = S::version(&self.value, fields) else { return of_type };
        TypeId::new(of_type.name().as_bytes(), version.into()).expect("a version is below 1,024")
    }

    fn state(&self) -> Vec<u8> {
        let mut state = Vec::new();
        self.save.write(&mut state, Encoding::Compact);
        state
    }
}

/// Begins to save a value, or continues from a state unless that is invalid.
pub(super) fn saver<T: KeyValue, S: Save<T> + 'static>(value: T, state: Option<&[u8]>) -> Option<Box<dyn Saver>> {
    let save = match state {
        Some(state) => S::decode(state.to_vec().into())?,
        None => S::default(),
    };
    Some(Box::new(Steps { value, save }))
}
