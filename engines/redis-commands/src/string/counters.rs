//! Counters: strings that are numbers in decimal digits.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Command, Error, Key, ReadAccess, Result, Store, Value, View, command, commands};

use super::{bytes, length, rewrite};
use crate::keyspace::{Database, Slot};
use crate::long_double::LongDouble;

pub(super) const COMMANDS: &[Command] = commands![incr, incrby, decr, decrby, incrbyfloat];

/// No number has more bytes than this, so a longer string is not read.
const NUMBER_BYTES_MAX: u64 = 16 << 10;

/// INCR key -- adds 1 to the number and returns the result; a missing key counts as 0.
#[command(write)]
fn incr(store: &mut Store, key: Key) -> Result<i64> {
    incrby(store, key, 1)
}

/// DECR key -- subtracts 1 from the number and returns the result; a missing key counts as 0.
#[command(write)]
fn decr(store: &mut Store, key: Key) -> Result<i64> {
    incrby(store, key, -1)
}

/// DECRBY key number -- subtracts from the number and returns the result; a missing key counts
/// as 0.
#[command(write)]
fn decrby(store: &mut Store, key: Key, by: i64) -> Result<i64> {
    incrby(store, key, by.checked_neg().ok_or(Error::constant("ERR decrement would overflow"))?)
}

/// INCRBY key number -- adds to the number and returns the result; a missing key counts as 0.
#[command(write)]
fn incrby(store: &mut Store, key: Key, by: i64) -> Result<i64> {
    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    let number = number(database.view(), &slot, parse_i64)?.ok_or(Error::NOT_AN_INTEGER)?;
    let sum = number.checked_add(by).ok_or(Error::OVERFLOW)?;
    rewrite(&mut database, &mut slot, sum.to_string().as_bytes(), "incrby");
    Ok(sum)
}

/// INCRBYFLOAT key number -- adds a number that may have a fraction, and returns the result; a
/// missing key counts as 0.
#[command(write)]
fn incrbyfloat(store: &mut Store, key: Key, by: Value) -> Result<String> {
    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    let number = number(database.view(), &slot, LongDouble::parse)?;
    let (number, by) = number.zip(LongDouble::parse(&by)).ok_or(Error::NOT_A_FLOAT)?;
    let sum = number.checked_add(by).ok_or(Error::constant("ERR increment would produce NaN or Infinity"))?.to_text();
    rewrite(&mut database, &mut slot, sum.as_bytes(), "incrbyfloat");
    Ok(sum)
}

/// Parses the value of a key; a missing one is 0. Fails if it is not a string.
pub(super) fn number<T: Default>(view: View<'_>, slot: &Slot<'_>, parse: fn(&[u8]) -> Option<T>) -> Result<Option<T>> {
    let Some(record) = slot.record() else { return Ok(Some(T::default())) };
    if length(Some(record))? > NUMBER_BYTES_MAX {
        return Ok(None);
    }
    Ok(parse(&bytes(view, record)?))
}
