//! SET, GETEX, and the other commands that replace a whole value.

use kv_commands::options::{GetexOption, Lifetime, SetOptions, Unit};
use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, ArgumentSpec, Command, Error, FromArgs, Key, OneOrMore, ReadAccess, Reply, Result, Store};
use outboard_sdk::{Value, command, commands, reply};

use super::Text;
use super::conditions::Comparison;
use crate::keyspace::{self, Database, Slot, check_value};
use crate::rest::Rest;
use crate::{expiry, long_string};

pub(super) const COMMANDS: &[Command] = commands![set, setex, psetex, setnx, mset, msetnx, msetex, getset, getex];

/// Replaces the value of a key and its expiry.
#[inline(always)]
fn replace(database: &mut Database<'_, '_>, slot: &mut Slot<'_>, value: &[u8], expires_ms: Option<u64>) {
    let record = long_string::whole(database, value, expires_ms);
    database.put(slot, record);
    database.notify("set", slot.key);
    if expires_ms.is_some() {
        database.notify("expire", slot.key);
    }
}

/// The reply of SET.
enum Answer {
    Done,
    Old(Option<Text>),
}

impl Reply for Answer {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Answer::Done => ().write(out),
            Answer::Old(Some(text)) => text.write(out),
            Answer::Old(None) => reply::write_nil(out),
        }
    }

    fn bytes_hint(&self) -> usize {
        if let Answer::Old(Some(text)) = self { text.bytes_hint() } else { ().bytes_hint() }
    }
}

/// The options of SET, with the comparison that the old value must pass and its operand.
struct Options(SetOptions, Option<(Comparison, Vec<u8>)>);

impl FromArgs for Options {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    /// As in Redis, NX or XX may follow a comparison but not precede it.
    fn from_args(args: &mut Args) -> Result<Options> {
        let mut condition: Option<(Comparison, Vec<u8>)> = None;
        let options = SetOptions::parse_with(args, |name, follows_nx_or_xx, args| {
            let comparison = Comparison::named(name).ok_or(Error::SYNTAX)?;
            if follows_nx_or_xx || condition.as_ref().is_some_and(|(earlier, _)| *earlier != comparison) {
                return Err(Error::SYNTAX);
            }
            condition = Some((comparison, args.option()?));
            Ok(())
        })?;
        Ok(Options(options, condition))
    }
}

/// SET key value [NX|XX|IFEQ value|IFNE value|IFDEQ digest|IFDNE digest] [GET] [EX seconds|PX
/// ms|EXAT unix-seconds|PXAT unix-ms|KEEPTTL] -- stores the value under the key.
#[command(write)]
fn set(store: &mut Store, key: Key, value: Value, options: Options) -> Result<Answer> {
    let Options(options, condition) = options;
    let expires_ms = options.expires_ms(store.now_ms())?;
    check_value(&value)?;
    let mut database = Database::open(store);
    let uses_old = options.returns_old || condition.is_some();
    let mut slot = if uses_old { database.find(&key)? } else { database.find_head(&key)? };
    let old = if options.returns_old { Text::of_slot(database.view(), &slot)? } else { None };
    if options.must_exist.is_some_and(|must_exist| must_exist != slot.record().is_some()) {
        return Ok(Answer::Old(old));
    }
    if let Some((comparison, operand)) = &condition
        && !comparison.holds(database.view(), slot.record(), operand)?
    {
        return Ok(Answer::Old(old));
    }
    if condition.is_some() && expires_ms.is_some_and(|expires_ms| expires_ms <= database.store.now_ms()) {
        // Every Redis that has comparisons reports `del` here, and earlier ones report `set`.
        super::delete(&mut database, &mut slot);
    } else if options.lifetime == Lifetime::Keep {
        super::rewrite(&mut database, &mut slot, &value, "set");
    } else {
        replace(&mut database, &mut slot, &value, expires_ms);
    }
    Ok(if options.returns_old { Answer::Old(old) } else { Answer::Done })
}

/// SETEX key seconds value -- stores a value that expires.
#[command(write)]
fn setex(store: &mut Store, key: Key, seconds: Value, value: Value) -> Result<()> {
    let expires_ms = Unit::Seconds.positive_expires_ms(&seconds, store.now_ms(), "setex")?;
    set_expiring(store, &key, &value, expires_ms)
}

/// PSETEX key ms value -- stores a value that expires.
#[command(write)]
fn psetex(store: &mut Store, key: Key, ms: Value, value: Value) -> Result<()> {
    let expires_ms = Unit::Ms.positive_expires_ms(&ms, store.now_ms(), "psetex")?;
    set_expiring(store, &key, &value, expires_ms)
}

fn set_expiring(store: &mut Store, key: &[u8], value: &[u8], expires_ms: u64) -> Result<()> {
    check_value(value)?;
    let mut database = Database::open(store);
    let mut slot = database.find_head(key)?;
    replace(&mut database, &mut slot, value, Some(expires_ms));
    Ok(())
}

/// SETNX key value -- stores the value if the key does not exist; 1 if it was stored, else 0.
#[command(write)]
fn setnx(store: &mut Store, key: Key, value: Value) -> Result<i64> {
    check_value(&value)?;
    let mut database = Database::open(store);
    let mut slot = database.find_head(&key)?;
    if slot.record().is_some() {
        return Ok(0);
    }
    replace(&mut database, &mut slot, &value, None);
    Ok(1)
}

/// GETSET key value -- stores the value and returns the previous one, or nil.
#[command(write)]
fn getset(store: &mut Store, key: Key, value: Value) -> Result<Option<Text>> {
    check_value(&value)?;
    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    let old = Text::of_slot(database.view(), &slot)?;
    replace(&mut database, &mut slot, &value, None);
    Ok(old)
}

/// MSET key value [key value ...] -- stores all values in one step.
#[command(write)]
fn mset(store: &mut Store, pairs: OneOrMore<(Key, Value)>) -> Result<()> {
    check_pairs(&pairs)?;
    let mut database = Database::open(store);
    for (key, value) in pairs {
        let mut slot = database.find_head(&key)?;
        replace(&mut database, &mut slot, &value, None);
    }
    Ok(())
}

/// MSETNX key value [key value ...] -- stores all values if none of the keys exists; 1 if they were
/// stored, else 0.
#[command(write)]
fn msetnx(store: &mut Store, pairs: OneOrMore<(Key, Value)>) -> Result<i64> {
    if pairs.iter().any(|(key, _)| keyspace::peek_head(store, key).is_some()) {
        return Ok(0);
    }
    mset(store, pairs).map(|()| 1)
}

/// MSETEX numkeys key value [key value ...] [NX|XX] [EX seconds|PX ms|EXAT unix-seconds|PXAT
/// unix-ms|KEEPTTL] -- stores all values with one expiry, with NX only if none of the keys exists
/// and with XX only if all do; 1 if they were stored, else 0.
#[command(write)]
fn msetex(store: &mut Store, count: Value, rest: Rest<2>) -> Result<i64> {
    let Rest(mut args) = rest;
    let count = parse_i64(&count).filter(|count| (1..=i32::MAX.into()).contains(count));
    let count = count.ok_or("ERR invalid numkeys value")? as usize;
    if count > args.len() / 2 {
        return Err("ERR wrong number of key-value pairs".into());
    }
    let pairs = (0..count).map(|_| FromArgs::from_args(&mut args)).collect::<Result<Vec<(Key, Value)>>>()?;
    let SetOptions { must_exist, returns_old, lifetime, .. } = SetOptions::from_args(&mut args)?;
    let expires_ms = match &lifetime {
        _ if returns_old => return Err(Error::SYNTAX),
        Lifetime::Until(unit, number) => Some(unit.positive_expires_ms(number, store.now_ms(), "msetex")?),
        Lifetime::Keep | Lifetime::Forever => None,
    };
    check_pairs(&pairs)?;
    if must_exist.is_some_and(|must| pairs.iter().any(|(key, _)| keyspace::peek_head(store, key).is_some() != must)) {
        return Ok(0);
    }
    let mut database = Database::open(store);
    for (key, value) in pairs {
        let mut slot = database.find_head(&key)?;
        let kept_ms = slot.record().filter(|_| lifetime == Lifetime::Keep).and_then(|old| old.expires_ms);
        let record = long_string::whole(&mut database, &value, expires_ms.or(kept_ms));
        database.put(&mut slot, record);
        // Redis reports these events in the opposite order for SET.
        if expires_ms.is_some() {
            database.notify("expire", &key);
        }
        database.notify("set", &key);
    }
    Ok(1)
}

fn check_pairs(pairs: &[(Key, Value)]) -> Result<()> {
    pairs.iter().try_for_each(|(key, value)| keyspace::check_key(key).and(check_value(value)))
}

/// GETEX key [EX seconds|PX ms|EXAT unix-seconds|PXAT unix-ms|PERSIST] -- returns the value, or
/// nil, and sets or removes its time to live.
#[command(write, frees)]
fn getex(store: &mut Store, key: Key, option: GetexOption) -> Result<Option<Text>> {
    let now_ms = store.now_ms();
    let mut database = Database::open(store);
    let mut slot = database.find_existing(&key);
    let Some(text) = Text::of_slot(database.view(), &slot)? else { return Ok(None) };
    match option.0 {
        Lifetime::Until(unit, number) => {
            expiry::set(&mut database, &mut slot, unit.positive_expires_ms(&number, now_ms, "getex")?);
        }
        Lifetime::Forever => _ = expiry::remove(&mut database, &mut slot),
        Lifetime::Keep => {}
    }
    Ok(Some(text))
}
