//! Writes and reads the numbers and strings of a value.

use outboard_sdk::{Error, Result};
use redis_rdb::module::{self, Field};

pub(super) const MISMATCH: Error =
    Error::constant("ERR Bad data format: the value does not have the fields of its type");

/// Collects the fields of a value, as the functions `RedisModule_Save*` do.
#[derive(Default)]
pub struct Writer {
    fields: Vec<u8>,
    /// The length that the fields have at the end of the last long string, in bytes.
    announced_bytes: u64,
    key: Vec<u8>,
    is_snapshot: bool,
}

impl Writer {
    /// For DUMP, and for the comparison with its payload.
    pub(crate) fn of_dump(key: &[u8]) -> Writer {
        Writer { key: key.to_vec(), ..Writer::default() }
    }

    /// For an RDB file.
    pub(crate) fn of_snapshot(key: &[u8]) -> Writer {
        Writer { is_snapshot: true, ..Writer::of_dump(key) }
    }

    /// The name of the key that [`Save::step`](super::Save::step) saves. Some modules of Redis
    /// repeat it in the value.
    pub fn key(&self) -> &[u8] {
        &self.key
    }

    /// Whether [`Save::step`](super::Save::step) writes into an RDB file, along with other keys.
    /// Otherwise the key travels alone, as with DUMP, and some modules of Redis then leave out its
    /// links to other keys. A live migration compares keys as they are dumped.
    pub fn is_snapshot(&self) -> bool {
        self.is_snapshot
    }

    /// Adds an unsigned integer.
    pub fn unsigned(&mut self, number: u64) {
        Field::Integer(number).append(&mut self.fields);
    }

    /// Adds a signed integer.
    pub fn signed(&mut self, number: i64) {
        self.unsigned(number.cast_unsigned());
    }

    /// Adds a floating-point number of 32 bits.
    pub fn float(&mut self, number: f32) {
        Field::Float(number).append(&mut self.fields);
    }

    /// Adds a floating-point number of 64 bits.
    pub fn double(&mut self, number: f64) {
        Field::Double(number).append(&mut self.fields);
    }

    /// Adds a string.
    pub fn string(&mut self, bytes: &[u8]) {
        Field::String(bytes).append(&mut self.fields);
    }

    /// Begins a long string. [`Writer::bytes`] must then add exactly `length` bytes, in this step
    /// or in later ones.
    pub fn begin_string(&mut self, length: u64) {
        module::begin_string(&mut self.fields, length);
        self.announced_bytes = length.saturating_add(self.fields.len() as u64);
    }

    /// Adds bytes to the string that [`Writer::begin_string`] has begun.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.fields.extend_from_slice(bytes);
    }

    /// The length of the fields so far, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.fields.len()
    }

    /// The least length that the fields will have, in bytes.
    pub(crate) fn least_bytes(&self) -> u64 {
        self.announced_bytes.max(self.fields.len() as u64)
    }

    /// Makes room for this length in all.
    pub(crate) fn reserve(&mut self, bytes: usize) {
        if bytes > self.fields.capacity() {
            // Doubling would need too much memory, and exact sizes too many copies.
            self.fields.reserve_exact(bytes.max(self.fields.capacity() / 4 * 5) - self.fields.len());
        }
    }

    /// Takes the fields so far.
    pub(crate) fn take(&mut self) -> Vec<u8> {
        self.announced_bytes = 0;
        std::mem::take(&mut self.fields)
    }
}

/// Takes the fields of a value in turn, as the functions `RedisModule_Load*` do. Each method fails
/// if the next field is missing or of another kind.
pub struct Reader<'a> {
    rest: &'a [u8],
    is_exhausted: bool,
}

impl<'a> Reader<'a> {
    pub(super) fn new(fields: &'a [u8]) -> Reader<'a> {
        Reader { rest: fields, is_exhausted: false }
    }

    /// What was not read yet.
    pub(super) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Whether a method has failed that further input might satisfy.
    pub(super) fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    /// Takes an unsigned integer.
    pub fn unsigned(&mut self) -> Result<u64> {
        if let Field::Integer(number) = self.field()? { Ok(number) } else { Err(MISMATCH) }
    }

    /// Takes a signed integer.
    pub fn signed(&mut self) -> Result<i64> {
        self.unsigned().map(u64::cast_signed)
    }

    /// Takes a floating-point number of 32 bits.
    pub fn float(&mut self) -> Result<f32> {
        if let Field::Float(number) = self.field()? { Ok(number) } else { Err(MISMATCH) }
    }

    /// Takes a floating-point number of 64 bits.
    pub fn double(&mut self) -> Result<f64> {
        if let Field::Double(number) = self.field()? { Ok(number) } else { Err(MISMATCH) }
    }

    /// Takes a string.
    pub fn string(&mut self) -> Result<&'a [u8]> {
        if let Field::String(bytes) = self.field()? { Ok(bytes) } else { Err(MISMATCH) }
    }

    /// Begins a long string, and returns the length that it claims. [`Reader::bytes`] must then
    /// take exactly that many bytes, in this step or in later ones.
    pub fn begin_string(&mut self) -> Result<u64> {
        module::take_string_length(&mut self.rest).ok_or_else(|| self.field().err().unwrap_or(MISMATCH))
    }

    /// Takes bytes of the string that [`Reader::begin_string`] has begun.
    pub fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        self.rest.split_off(..count).ok_or_else(|| self.exhaust())
    }

    fn field(&mut self) -> Result<Field<'a>> {
        Field::take(&mut self.rest).ok_or_else(|| self.exhaust())
    }

    fn exhaust(&mut self) -> Error {
        self.is_exhausted = true;
        MISMATCH
    }
}
