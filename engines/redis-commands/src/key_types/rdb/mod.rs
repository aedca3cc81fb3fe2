//! Lets the keys of a type move between Outboard and a Redis that has a module for the same type.
//!
//! Such a module saves a value as a sequence of numbers and strings. A type that can write and read
//! those declares it with [`KeyType::with_rdb`], or with [`KeyType::with_rdb_steps`] if its keys have
//! parts.
//!
//! ```
//! use outboard_sdk::Result;
//! use redis_commands::{KeyType, rdb};
//!
//! const COUNTER: KeyType<u64> = KeyType::new("counter-1", 1).with_rdb(0, save, load);
//!
//! fn save(count: &u64, fields: &mut rdb::Writer) {
//!     fields.unsigned(*count);
//! }
//!
//! fn load(version: u16, fields: &mut rdb::Reader) -> Result<u64> {
//!     if version == 0 { fields.unsigned() } else { Err("ERR the version is unknown".into()) }
//! }
//! ```

mod fields;
mod load;
mod save;

use outboard_sdk::Result;
use redis_rdb::module::TypeId;

use super::{KeyType, KeyValue};
use fields::MISMATCH;
pub use fields::{Reader, Writer};
pub(crate) use load::Loading;
pub use load::{Load, NewParts};
pub use save::Save;
pub(crate) use save::Saver;

/// How a module of Redis saves the values of a type.
pub(super) struct Saving<T> {
    pub(super) id: TypeId,
    method: Method<T>,
}

enum Method<T> {
    Whole(Whole<T>),
    /// Each function begins, or continues from an encoded state unless that is invalid.
    Steps {
        saver: NewSaver<T>,
        loading: fn(u16, Option<&[u8]>) -> Option<Loading>,
    },
}

type NewSaver<T> = fn(T, Option<&[u8]>) -> Option<Box<dyn Saver>>;

/// The functions of a type that is saved and loaded at once.
struct Whole<T> {
    save: fn(&T, &mut Writer),
    load: fn(u16, &mut Reader<'_>) -> Result<T>,
}

/// Implements `Copy` whatever `T` is.
macro_rules! copy {
    ($($type:ident),*) => {$(
        impl<T> Copy for $type<T> {}

        impl<T> Clone for $type<T> {
            fn clone(&self) -> $type<T> {
                *self
            }
        }
    )*};
}

copy!(Saving, Method, Whole);

impl<T> Whole<T> {
    fn save(self, value: &T) -> Vec<u8> {
        let mut fields = Writer::default();
        (self.save)(value, &mut fields);
        fields.take()
    }

    fn load(self, version: u16, fields: &[u8]) -> Result<T> {
        let mut fields = Reader::new(fields);
        let value = (self.load)(version, &mut fields)?;
        if fields.rest().is_empty() { Ok(value) } else { Err(MISMATCH) }
    }
}

impl<T: KeyValue> Saving<T> {
    pub(super) fn has_steps(self) -> bool {
        matches!(self.method, Method::Steps { .. })
    }

    /// Begins or continues to save a value in steps.
    pub(super) fn saver(self, value: T, state: Option<&[u8]>) -> Option<Box<dyn Saver>> {
        let Method::Steps { saver, .. } = self.method else { return None };
        saver(value, state)
    }

    /// Begins or continues to load a value of any type.
    pub(super) fn loading(self, version: u16, state: Option<&[u8]>) -> Option<Loading> {
        match self.method {
            Method::Whole(whole) => Loading::of_whole(whole, version, state),
            Method::Steps { loading, .. } => loading(version, state),
        }
    }

    /// Returns the fields of a value at once, unless `save` or `load` would lose a part of it.
    pub(super) fn save_whole(self, value: &T) -> Option<Vec<u8>> {
        let Method::Whole(whole) = self.method else { return None };
        let (fields, stored) = (whole.save(value), value.encode());
        // An exact copy is whole, and parsing a long document would take much longer than the export.
        let comes_back = || whole.load(self.id.version(), &fields).is_ok_and(|again| again.encode() == stored);
        (Self::is_copy(&fields, &stored) || comes_back()).then_some(fields)
    }

    /// Validates a value with `load`. A value that `save` cannot write as a whole is still valid.
    pub(super) fn accepts(self, value: &T) -> Result<bool> {
        let Method::Whole(whole) = self.method else { return Ok(true) };
        let (fields, stored) = (whole.save(value), value.encode());
        match whole.load(self.id.version(), &fields) {
            Ok(again) => Ok(!Self::is_copy(&fields, &stored) || again.encode() == stored),
            Err(error) if error.text() == MISMATCH.text() => Ok(true),
            Err(error) => Err(error),
        }
    }

    fn is_copy(fields: &[u8], stored: &[u8]) -> bool {
        T::NOTATION.is_none() && Reader::new(fields).string().is_ok_and(|first| *first == *stored)
    }
}

impl<T: KeyValue> KeyType<T> {
    /// Gives the type the form that a module of Redis has for it. DUMP and exports then write that
    /// form for each key without parts, and RESTORE and imports accept it.
    ///
    /// A value that `load` would not restore exactly travels in Outboard's own form instead.
    ///
    /// `save` writes all of a value, in the given `version`. `load` gets the version of its input,
    /// which any client can have made up, so it must check everything that commands rely on.
    pub const fn with_rdb(
        self,
        version: u16,
        save: fn(&T, &mut Writer),
        load: fn(u16, &mut Reader<'_>) -> Result<T>,
    ) -> KeyType<T> {
        self.with_method(version, Method::Whole(Whole { save, load }))
    }

    /// Like [`KeyType::with_rdb`], for keys with parts and of any size. `S` writes the fields of
    /// the given `version` and `L` reads them, both in steps that can span many commands.
    ///
    /// DUMP and RDB exports write that form. JSON exports keep Outboard's own form.
    pub const fn with_rdb_steps<S: Save<T> + 'static, L: Load<T> + 'static>(self, version: u16) -> KeyType<T> {
        self.with_method(version, Method::Steps { saver: save::saver::<T, S>, loading: Loading::of_steps::<T, L> })
    }

    const fn with_method(self, version: u16, method: Method<T>) -> KeyType<T> {
        let Some(id) = TypeId::new(self.name.as_bytes(), version as u64) else {
            panic!("in Redis, the name of a module's type has nine characters, and its version is below 1,024")
        };
        KeyType { saving: Some(Saving { id, method }), ..self }
    }
}
