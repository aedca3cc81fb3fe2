//! Commands for the expiry of keys.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Key, OneOrMore, Result, Store, Value, View, command};

use crate::keyspace::{Keyspace, live, next_removal_ms};
use crate::lifetime::{Unit, invalid_expiry};

/// EXPIRE key seconds [NX|XX|GT|LT] -- sets the time to live, in seconds; 1 if it was set, else 0.
#[command(write)]
pub(crate) fn expire(store: &mut Store, key: Key, seconds: Value, options: ExpireOptions) -> Result<i64> {
    set_expiry(store, "expire", &key, (Unit::Seconds, seconds), options)
}

/// PEXPIRE key ms [NX|XX|GT|LT] -- sets the time to live, in milliseconds; 1 if it was set, else 0.
#[command(write)]
pub(crate) fn pexpire(store: &mut Store, key: Key, ms: Value, options: ExpireOptions) -> Result<i64> {
    set_expiry(store, "pexpire", &key, (Unit::Ms, ms), options)
}

/// EXPIREAT key unix-seconds [NX|XX|GT|LT] -- sets when the key expires, in seconds since 1970; 1
/// if it was set, else 0.
#[command(write)]
pub(crate) fn expireat(store: &mut Store, key: Key, seconds: Value, options: ExpireOptions) -> Result<i64> {
    set_expiry(store, "expireat", &key, (Unit::UnixSeconds, seconds), options)
}

/// PEXPIREAT key unix-ms [NX|XX|GT|LT] -- sets when the key expires, in milliseconds since 1970; 1
/// if it was set, else 0.
#[command(write)]
pub(crate) fn pexpireat(store: &mut Store, key: Key, ms: Value, options: ExpireOptions) -> Result<i64> {
    set_expiry(store, "pexpireat", &key, (Unit::UnixMs, ms), options)
}

/// TTL key -- the seconds that the key has left; -1 if it does not expire, -2 if there is no such
/// key.
#[command(read)]
pub(crate) fn ttl(store: &View, key: Key) -> Result<i64> {
    pttl(store, key).map(to_seconds)
}

/// PTTL key -- the milliseconds that the key has left; -1 if it does not expire, -2 if there is no
/// such key.
#[command(read)]
pub(crate) fn pttl(store: &View, key: Key) -> Result<i64> {
    Ok(end_of(store, &key).map_or_else(Missing::reply, |expires_ms| expires_ms.saturating_sub_unsigned(store.now_ms())))
}

/// EXPIRETIME key -- when the key expires, in seconds since 1970; -1 if it does not expire, -2 if
/// there is no such key.
#[command(read)]
pub(crate) fn expiretime(store: &View, key: Key) -> Result<i64> {
    pexpiretime(store, key).map(to_seconds)
}

/// PEXPIRETIME key -- when the key expires, in milliseconds since 1970; -1 if it does not expire,
/// -2 if there is no such key.
#[command(read)]
pub(crate) fn pexpiretime(store: &View, key: Key) -> Result<i64> {
    Ok(end_of(store, &key).unwrap_or_else(Missing::reply))
}

/// PERSIST key -- removes the time to live; 1 if the key had one, else 0.
#[command(write)]
pub(crate) fn persist(store: &mut Store, key: Key) -> Result<i64> {
    let mut keyspace = Keyspace::open(store);
    let mut slot = keyspace.find(&key);
    let Some(record) = slot.record.clone().filter(|record| record.expires_ms().is_some()) else { return Ok(0) };
    keyspace.write(&mut slot, record.value(), None, "persist")?;
    Ok(1)
}

/// Maximum number of expired keys that one HOUSEKEEPING removes. With tables on disk this takes
/// about 10 ms, during which other writes wait.
const HOUSEKEEPING_KEYS_MAX: u32 = 500;

/// HOUSEKEEPING -- removes some expired keys; returns when there are more to remove, in
/// milliseconds since 1970, or nil.
#[command(write)]
pub(crate) fn housekeeping(store: &mut Store) -> Result<Option<u64>> {
    Keyspace::open(store).remove_expired(HOUSEKEEPING_KEYS_MAX);
    Ok(next_removal_ms(store))
}

/// HOUSEKEEPING-DUE -- when there are expired keys to remove, in milliseconds since 1970, or nil.
#[command(read, name = "HOUSEKEEPING-DUE")]
pub(crate) fn housekeeping_due(store: &View) -> Result<Option<u64>> {
    Ok(next_removal_ms(store))
}

/// HOUSEKEEPING-WATCH key [key ...] -- removes the keys that have expired, and returns the first
/// expiry of the others, or nil. WATCH runs it.
#[command(write, name = "HOUSEKEEPING-WATCH")]
pub(crate) fn housekeeping_watch(store: &mut Store, keys: OneOrMore<Key>) -> Result<Option<u64>> {
    let mut keyspace = Keyspace::open(store);
    Ok(keys.iter().filter_map(|key| keyspace.find(key).record?.expires_ms()).min())
}

/// Returns the last millisecond in which the key exists, or why there is none.
fn end_of(store: &View, key: &[u8]) -> std::result::Result<i64, Missing> {
    let record = live(store, key).ok_or(Missing::Key)?;
    let expires_ms = record.expires_ms().ok_or(Missing::End)?;
    Ok(i64::try_from(expires_ms).unwrap_or(i64::MAX))
}

enum Missing {
    Key,
    End,
}

impl Missing {
    fn reply(self) -> i64 {
        match self {
            Missing::Key => -2,
            Missing::End => -1,
        }
    }
}

/// Rounds to the nearest second. Negative numbers stand for a missing time and don't change.
fn to_seconds(ms: i64) -> i64 {
    if ms < 0 { ms } else { ms / 1000 + i64::from(ms % 1000 >= 500) }
}

/// Sets when a key expires. Parses the number here, after the options that follow it: like Redis,
/// it reports a wrong option before a wrong number.
fn set_expiry(
    store: &mut Store,
    command: &str,
    key: &[u8],
    (unit, number): (Unit, Value),
    options: ExpireOptions,
) -> Result<i64> {
    let number = parse_i64(&number).ok_or(Error::NOT_AN_INTEGER)?;
    let mut keyspace = Keyspace::open(store);
    let now_ms = keyspace.now_ms();
    let expires_ms = unit.point_ms(number, now_ms).ok_or_else(|| invalid_expiry(command))?;

    let mut slot = keyspace.find(key);
    let Some(record) = slot.record.clone() else { return Ok(0) };
    if !options.allow(record.expires_ms(), expires_ms) {
        return Ok(0);
    }
    // A time that is not in the future removes the key at once.
    match u64::try_from(expires_ms) {
        Ok(at_ms) if at_ms > now_ms => keyspace.write(&mut slot, record.value(), Some(at_ms), "expire")?,
        Ok(_) | Err(_) => _ = keyspace.remove(&mut slot, "del"),
    }
    Ok(1)
}

/// The conditions for setting an expiry.
#[derive(Default)]
pub(crate) struct ExpireOptions {
    if_none: bool,
    if_any: bool,
    if_later: bool,
    if_earlier: bool,
}

impl FromArgs for ExpireOptions {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<ExpireOptions> {
        let mut options = ExpireOptions::default();
        while let Some(given) = args.peek().map(<[u8]>::to_vec) {
            let word = args.keyword().expect("what was peeked at is there");
            match word.as_slice() {
                b"NX" => options.if_none = true,
                b"XX" => options.if_any = true,
                b"GT" => options.if_later = true,
                b"LT" => options.if_earlier = true,
                _ => return Err(Error::unsupported_option(&given)),
            }
        }
        if options.if_none && (options.if_any || options.if_later || options.if_earlier) {
            return Err("ERR NX and XX, GT or LT options at the same time are not compatible".into());
        }
        if options.if_later && options.if_earlier {
            return Err("ERR GT and LT options at the same time are not compatible".into());
        }
        Ok(options)
    }
}

impl ExpireOptions {
    /// Whether the conditions allow the new expiry. A key that does not expire counts as one that
    /// expires later than any other.
    fn allow(&self, before_ms: Option<u64>, after_ms: i64) -> bool {
        let before_ms = before_ms.map(|before_ms| i64::try_from(before_ms).unwrap_or(i64::MAX));
        let none = !self.if_none || before_ms.is_none();
        let any = !self.if_any || before_ms.is_some();
        let later = !self.if_later || before_ms.is_some_and(|before_ms| after_ms > before_ms);
        let earlier = !self.if_earlier || before_ms.is_none_or(|before_ms| after_ms < before_ms);
        none && any && later && earlier
    }
}
