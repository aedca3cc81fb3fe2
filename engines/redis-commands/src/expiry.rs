//! Commands for the expiry of keys.

use outboard_sdk::{Args, Command, Error, Key, Result, Store, Value, View, command, commands};

use crate::keyspace::{self, Database, Slot};
use crate::numbers::integer;
use crate::rest::Rest;

pub(crate) const COMMANDS: &[Command] =
    commands![expire, pexpire, expireat, pexpireat, ttl, pttl, expiretime, pexpiretime, persist];

/// The unit of an expiry, and whether it is relative to the current time or to 1970.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Unit {
    Seconds,
    Ms,
    UnixSeconds,
    UnixMs,
}

impl Unit {
    /// Returns the unit of an option of SET, whose name is in capitals.
    pub(crate) fn named(word: &[u8]) -> Option<Unit> {
        match word {
            b"EX" => Some(Unit::Seconds),
            b"PX" => Some(Unit::Ms),
            b"EXAT" => Some(Unit::UnixSeconds),
            b"PXAT" => Some(Unit::UnixMs),
            _ => None,
        }
    }

    /// Converts a number of this unit to milliseconds since 1970, unless that overflows.
    pub(crate) fn point_ms(self, number: i64, now_ms: u64) -> Option<i64> {
        let (unit_ms, start_ms) = self.scale(now_ms);
        number.checked_mul(unit_ms.into())?.checked_add_unsigned(start_ms)
    }

    /// The length of the unit and the time from which it counts, in milliseconds.
    fn scale(self, now_ms: u64) -> (u32, u64) {
        match self {
            Unit::Seconds => (1000, now_ms),
            Unit::Ms => (1, now_ms),
            Unit::UnixSeconds => (1000, 0),
            Unit::UnixMs => (1, 0),
        }
    }
}

/// The error for an expiry that is out of range.
pub(crate) fn invalid(command: &str) -> Error {
    Error::new(format!("ERR invalid expire time in '{command}' command"))
}

/// Sets the expiry of a key, if it exists. A time that is not in the future removes the key.
pub(crate) fn set(database: &mut Database<'_, '_>, slot: &mut Slot<'_>, expires_ms: u64) {
    let Some(record) = slot.record() else { return };
    if expires_ms > database.store.now_ms() {
        let record = record.with(Some(expires_ms), record.owner);
        database.put(slot, record);
        database.notify("expire", slot.key);
    } else {
        database.remove(slot);
        database.notify("del", slot.key);
    }
}

/// Removes the expiry of a key. Returns whether it had one.
pub(crate) fn remove(database: &mut Database<'_, '_>, slot: &mut Slot<'_>) -> bool {
    let Some(record) = slot.record().filter(|record| record.expires_ms.is_some()) else { return false };
    let record = record.with(None, record.owner);
    database.put(slot, record);
    database.notify("persist", slot.key);
    true
}

/// EXPIRE key seconds [NX|XX|GT|LT] -- sets the time to live, in seconds; 1 if it was set, else 0.
#[command(write)]
fn expire(store: &mut Store, key: Key, seconds: Value, options: Rest<0>) -> Result<i64> {
    set_if(store, "expire", &key, Unit::Seconds, &seconds, options.0)
}

/// PEXPIRE key ms [NX|XX|GT|LT] -- sets the time to live, in milliseconds; 1 if it was set, else 0.
#[command(write)]
fn pexpire(store: &mut Store, key: Key, ms: Value, options: Rest<0>) -> Result<i64> {
    set_if(store, "pexpire", &key, Unit::Ms, &ms, options.0)
}

/// EXPIREAT key unix-seconds [NX|XX|GT|LT] -- sets when the key expires, in seconds since 1970; 1
/// if it was set, else 0.
#[command(write)]
fn expireat(store: &mut Store, key: Key, seconds: Value, options: Rest<0>) -> Result<i64> {
    set_if(store, "expireat", &key, Unit::UnixSeconds, &seconds, options.0)
}

/// PEXPIREAT key unix-ms [NX|XX|GT|LT] -- sets when the key expires, in milliseconds since 1970; 1
/// if it was set, else 0.
#[command(write)]
fn pexpireat(store: &mut Store, key: Key, ms: Value, options: Rest<0>) -> Result<i64> {
    set_if(store, "pexpireat", &key, Unit::UnixMs, &ms, options.0)
}

fn set_if(store: &mut Store, command: &str, key: &[u8], unit: Unit, number: &[u8], options: Args) -> Result<i64> {
    let conditions = Conditions::parse(options)?;
    let expires_ms = unit.point_ms(integer(number)?, store.now_ms()).ok_or_else(|| invalid(command))?;
    let expires_ms = expires_ms.max(0).unsigned_abs();
    let mut database = Database::open(store);
    let mut slot = database.find_existing(key);
    if !slot.record().is_some_and(|record| conditions.allow(record.expires_ms, expires_ms)) {
        return Ok(0);
    }
    set(&mut database, &mut slot, expires_ms);
    Ok(1)
}

/// The conditions for setting an expiry.
#[derive(Default)]
struct Conditions {
    if_none: bool,
    if_any: bool,
    if_later: bool,
    if_earlier: bool,
}

impl Conditions {
    fn parse(mut args: Args) -> Result<Conditions> {
        let mut conditions = Conditions::default();
        while let Some(given) = args.peek().map(<[u8]>::to_vec) {
            match &args.keyword().unwrap_or_default()[..] {
                b"NX" => conditions.if_none = true,
                b"XX" => conditions.if_any = true,
                b"GT" => conditions.if_later = true,
                b"LT" => conditions.if_earlier = true,
                _ => return Err(Error::unsupported_option(&given)),
            }
        }
        if conditions.if_none && (conditions.if_any || conditions.if_later || conditions.if_earlier) {
            return Err(Error::constant("ERR NX and XX, GT or LT options at the same time are not compatible"));
        }
        if conditions.if_later && conditions.if_earlier {
            return Err(Error::constant("ERR GT and LT options at the same time are not compatible"));
        }
        Ok(conditions)
    }

    /// A key that does not expire counts as one that expires later than any other.
    fn allow(&self, old_ms: Option<u64>, new_ms: u64) -> bool {
        let Some(old_ms) = old_ms else { return !self.if_any && !self.if_later };
        !self.if_none && (!self.if_later || new_ms > old_ms) && (!self.if_earlier || new_ms < old_ms)
    }
}

/// PERSIST key -- removes the time to live; 1 if the key had one, else 0.
#[command(write)]
fn persist(store: &mut Store, key: Key) -> Result<i64> {
    let mut database = Database::open(store);
    let mut slot = database.find_existing(&key);
    Ok(remove(&mut database, &mut slot).into())
}

/// TTL key -- the seconds that the key has left; -1 if it does not expire, -2 if there is no such
/// key.
#[command(read)]
fn ttl(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::Seconds))
}

/// PTTL key -- the milliseconds that the key has left; -1 if it does not expire, -2 if there is no
/// such key.
#[command(read)]
fn pttl(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::Ms))
}

/// EXPIRETIME key -- when the key expires, in seconds since 1970; -1 if it does not expire, -2 if
/// there is no such key.
#[command(read)]
fn expiretime(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::UnixSeconds))
}

/// PEXPIRETIME key -- when the key expires, in milliseconds since 1970; -1 if it does not expire,
/// -2 if there is no such key.
#[command(read)]
fn pexpiretime(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::UnixMs))
}

/// Returns the expiry of a key, rounded to the nearest unit.
fn report(view: &View, key: &[u8], unit: Unit) -> i64 {
    let Some(record) = keyspace::live(view, key) else { return -2 };
    let Some(expires_ms) = record.expires_ms else { return -1 };
    let (unit_ms, start_ms) = unit.scale(view.now_ms());
    ((expires_ms - start_ms + u64::from(unit_ms / 2)) / u64::from(unit_ms)) as i64
}
