//! Lets the keys of a type move between Outboard and a Redis that has a module for the same type.
//!
//! Such a module saves a value as a sequence of numbers and strings. A type that can write and read
//! those declares it with [`KeyType::with_rdb`].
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

use outboard_sdk::{Error, Result};
use redis_rdb::module::{Field, TypeId};

use super::{KeyType, KeyValue};

const MISMATCH: Error = Error::constant("ERR Bad data format: the value does not have the fields of its type");

/// Collects the fields of a value, as the functions `RedisModule_Save*` do.
#[derive(Default)]
pub struct Writer(Vec<u8>);

impl Writer {
    /// Adds an unsigned integer.
    pub fn unsigned(&mut self, number: u64) {
        Field::Integer(number).append(&mut self.0);
    }

    /// Adds a signed integer.
    pub fn signed(&mut self, number: i64) {
        self.unsigned(number.cast_unsigned());
    }

    /// Adds a floating-point number of 32 bits.
    pub fn float(&mut self, number: f32) {
        Field::Float(number).append(&mut self.0);
    }

    /// Adds a floating-point number of 64 bits.
    pub fn double(&mut self, number: f64) {
        Field::Double(number).append(&mut self.0);
    }

    /// Adds a string.
    pub fn string(&mut self, bytes: &[u8]) {
        Field::String(bytes).append(&mut self.0);
    }
}

/// Takes the fields of a value in turn, as the functions `RedisModule_Load*` do. Each method fails
/// if the next field is missing or of another kind.
pub struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// Takes an unsigned integer.
    pub fn unsigned(&mut self) -> Result<u64> {
        if let Some(Field::Integer(number)) = Field::take(&mut self.0) { Ok(number) } else { Err(MISMATCH) }
    }

    /// Takes a signed integer.
    pub fn signed(&mut self) -> Result<i64> {
        self.unsigned().map(u64::cast_signed)
    }

    /// Takes a floating-point number of 32 bits.
    pub fn float(&mut self) -> Result<f32> {
        if let Some(Field::Float(number)) = Field::take(&mut self.0) { Ok(number) } else { Err(MISMATCH) }
    }

    /// Takes a floating-point number of 64 bits.
    pub fn double(&mut self) -> Result<f64> {
        if let Some(Field::Double(number)) = Field::take(&mut self.0) { Ok(number) } else { Err(MISMATCH) }
    }

    /// Takes a string.
    pub fn string(&mut self) -> Result<&'a [u8]> {
        if let Some(Field::String(bytes)) = Field::take(&mut self.0) { Ok(bytes) } else { Err(MISMATCH) }
    }
}

/// How a module of Redis saves the values of a type.
pub(super) struct Saving<T> {
    pub(super) id: TypeId,
    save: fn(&T, &mut Writer),
    load: fn(u16, &mut Reader<'_>) -> Result<T>,
}

impl<T> Copy for Saving<T> {}

impl<T> Clone for Saving<T> {
    fn clone(&self) -> Saving<T> {
        *self
    }
}

impl<T> Saving<T> {
    pub(super) fn save(self, value: &T) -> Vec<u8> {
        let mut fields = Writer::default();
        (self.save)(value, &mut fields);
        fields.0
    }

    pub(super) fn load(self, version: u16, fields: &[u8]) -> Result<T> {
        let mut fields = Reader(fields);
        let value = (self.load)(version, &mut fields)?;
        if fields.0.is_empty() { Ok(value) } else { Err(MISMATCH) }
    }
}

impl<T: KeyValue> Saving<T> {
    /// Returns the fields of a value, unless `save` or `load` would lose a part of it.
    pub(super) fn save_whole(self, value: &T) -> Option<Vec<u8>> {
        let (fields, stored) = (self.save(value), value.encode());
        // An exact copy is whole, and parsing a long document would take much longer than the export.
        let comes_back = || self.load(self.id.version(), &fields).is_ok_and(|again| again.encode() == stored);
        (Self::is_copy(&fields, &stored) || comes_back()).then_some(fields)
    }

    /// Validates a value with `load`. A value that `save` cannot write as a whole is still valid.
    pub(super) fn accepts(self, value: &T) -> Result<bool> {
        let (fields, stored) = (self.save(value), value.encode());
        match self.load(self.id.version(), &fields) {
            Ok(again) => Ok(!Self::is_copy(&fields, &stored) || again.encode() == stored),
            Err(error) if error.text() == MISMATCH.text() => Ok(true),
            Err(error) => Err(error),
        }
    }

    fn is_copy(fields: &[u8], stored: &[u8]) -> bool {
        T::NOTATION.is_none() && Reader(fields).string().is_ok_and(|first| *first == *stored)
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
        let Some(id) = TypeId::new(self.name.as_bytes(), version as u64) else {
            panic!("in Redis, the name of a module's type has nine characters, and its version is below 1,024")
        };
        KeyType { saving: Some(Saving { id, save, load }), ..self }
    }
}
