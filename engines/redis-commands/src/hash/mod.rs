//! Hashes. `encoding.rs` describes how they are stored, and `expire.rs` has the commands for the
//! expiry of fields.

mod encoding;
mod expire;
mod expiries;
mod options;
mod small;
pub(crate) mod sweep;
mod transfer;

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Command, Error, Key, OneOrMore, Result, Store, Value, View, command, commands, concat_commands};

use crate::elements::{Cursor, Rest, Sample, Scan, read};
use crate::keyspace::{Database, Open, Slot, check_value};
use crate::long_double::LongDouble;
use crate::output::Output;
pub(crate) use encoding::Hash;
pub(crate) use expiries::is_live;
pub(crate) use transfer::{import, import_expiring};

pub(crate) const COMMANDS: &[Command] = concat_commands![FIELDS, expire::COMMANDS];
const FIELDS: &[Command] = commands![
    hset,
    hget,
    hmset,
    hmget,
    hgetall,
    hdel,
    hincrby,
    hexists,
    hsetnx,
    hlen,
    hkeys,
    hvals,
    hincrbyfloat,
    hstrlen,
    hscan,
    hrandfield,
];

/// Returns the value of a field. There is none if the key has another type.
pub(crate) fn field_of(view: View<'_>, key: &[u8], field: &[u8]) -> Option<Vec<u8>> {
    lookup(view, key, field).ok()?
}

/// Creates a hash of fields that differ from each other. Reports no event.
pub(crate) fn restore(database: &mut Database<'_, '_>, slot: Slot<'_>, fields: Vec<(Vec<u8>, Vec<u8>, Option<u64>)>) {
    let mut open = Open::<Hash>::replacing(slot);
    let (hash, mut parts) = open.edit(database);
    fields.iter().for_each(|(field, value, expires_ms)| hash.put(&mut parts, field, value, *expires_ms));
    database.save_silently(&mut open);
}

fn lookup(view: View<'_>, key: &[u8], field: &[u8]) -> Result<Option<Vec<u8>>> {
    let (hash, parts) = read::<Hash>(view, key)?;
    Ok(hash.get(&parts, field))
}

/// Sets the values of fields and reports the event. Returns how many of them are new.
fn set_fields(
    database: &mut Database<'_, '_>,
    open: &mut Open<'_, Hash>,
    fields: &[(Value, Value)],
    event: &str,
) -> u64 {
    let (hash, mut parts) = open.edit(database);
    let was_large = hash.is_large();
    let added = fields.iter().map(|(field, value)| u64::from(hash.insert(&mut parts, field, value))).sum();
    if was_large && added == 0 && !open.has_new_parts() {
        database.notify(event, open.slot.key);
    } else {
        database.save(open, event);
    }
    added
}

fn check_pair((field, value): &(Value, Value)) -> Result<()> {
    check_value(field).and(check_value(value))
}

fn set(store: &mut Store<'_>, key: &[u8], fields: &[(Value, Value)]) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = database.collection::<Hash>(key)?;
    fields.iter().try_for_each(check_pair)?;
    if open.value.stored_expiries() > 0 {
        return Ok(set_without_expiries(&mut database, &mut open, fields));
    }
    Ok(set_fields(&mut database, &mut open, fields, "hset"))
}

/// Sets fields of a hash that has expiries, and removes theirs. Returns how many of them are new.
#[inline(never)]
fn set_without_expiries(database: &mut Database<'_, '_>, open: &mut Open<'_, Hash>, fields: &[(Value, Value)]) -> u64 {
    sweep::before_write(database, open, fields.iter().map(|(field, _)| &field[..]));
    let (hash, mut parts) = open.edit(database);
    let before = hash.stored_fields();
    fields.iter().for_each(|(field, value)| hash.put(&mut parts, field, value, None));
    let added = hash.stored_fields() - before;
    database.save(open, "hset");
    added
}

/// Sets a field to what `change` makes of its value, unless that is `None`. It keeps its expiry.
fn update(
    store: &mut Store<'_>,
    key: &[u8],
    field: Value,
    event: &str,
    change: &mut dyn FnMut(Option<Vec<u8>>) -> Result<Option<Vec<u8>>>,
) -> Result<()> {
    let mut database = Database::open(store);
    let mut open = database.collection::<Hash>(key)?;
    sweep::before_write(&mut database, &mut open, std::iter::once(&field[..]));
    let (hash, parts) = open.read(&database);
    if let Some(value) = change(hash.get(&parts, &field))? {
        let pair = (field, Value(value));
        check_pair(&pair)?;
        set_fields(&mut database, &mut open, &[pair], event);
    }
    Ok(())
}

/// HSET key field value [field value ...] -- sets the fields, and returns how many are new.
#[command(write)]
fn hset(store: &mut Store, key: Key, fields: OneOrMore<(Value, Value)>) -> Result<u64> {
    set(store, &key, &fields)
}

/// HMSET key field value [field value ...] -- sets the fields.
#[command(write)]
fn hmset(store: &mut Store, key: Key, fields: OneOrMore<(Value, Value)>) -> Result<()> {
    set(store, &key, &fields).map(drop)
}

/// HSETNX key field value -- sets the field unless it exists. Returns 1 if it is new, or 0.
#[command(write)]
fn hsetnx(store: &mut Store, key: Key, field: Value, value: Value) -> Result<u64> {
    let mut unused = Some(value.0);
    update(store, &key, field, "hset", &mut |old| Ok(unused.take_if(|_| old.is_none())))?;
    Ok(unused.is_none().into())
}

/// HINCRBY key field increment -- adds an integer to the field, and returns the sum.
#[command(write)]
fn hincrby(store: &mut Store, key: Key, field: Value, increment: i64) -> Result<i64> {
    let mut sum = 0;
    update(store, &key, field, "hincrby", &mut |old| {
        let old = old.map_or(Some(0), |old| parse_i64(&old)).ok_or("ERR hash value is not an integer")?;
        sum = old.checked_add(increment).ok_or(Error::OVERFLOW)?;
        Ok(Some(sum.to_string().into_bytes()))
    })?;
    Ok(sum)
}

/// HINCRBYFLOAT key field increment -- adds a number to the field, and returns the sum.
#[command(write)]
fn hincrbyfloat(store: &mut Store, key: Key, field: Value, increment: Value) -> Result<String> {
    let increment = LongDouble::parse(&increment).ok_or(Error::NOT_A_FLOAT)?;
    if !increment.is_finite() {
        return Err(Error::constant("ERR value is NaN or Infinity"));
    }
    let mut sum = String::new();
    update(store, &key, field, "hincrbyfloat", &mut |old| {
        let old = LongDouble::parse(old.as_deref().unwrap_or(b"0")).ok_or("ERR hash value is not a float")?;
        let finite = old.checked_add(increment).filter(|sum| sum.is_finite());
        sum = finite.ok_or("ERR increment would produce NaN or Infinity")?.to_text();
        Ok(Some(sum.clone().into_bytes()))
    })?;
    Ok(sum)
}

/// HDEL key field [field ...] -- removes the fields, and returns how many existed.
#[command(write, frees)]
fn hdel(store: &mut Store, key: Key, fields: OneOrMore<Value>) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = database.collection::<Hash>(&key)?;
    sweep::before_write(&mut database, &mut open, fields.iter().map(|field| &field[..]));
    let (hash, mut parts) = open.edit(&mut database);
    let removed = fields.iter().map(|field| u64::from(hash.remove(&mut parts, field))).sum();
    if removed > 0 {
        database.save(&mut open, "hdel");
    }
    Ok(removed)
}

/// HGET key field -- the value of the field, or nil.
#[command(read)]
fn hget(store: &View, key: Key, field: Value) -> Result<Option<Vec<u8>>> {
    lookup(*store, &key, &field)
}

/// HMGET key field [field ...] -- the value of each field, or nil.
#[command(read)]
fn hmget(store: &View, key: Key, fields: OneOrMore<Value>) -> Result<Vec<Option<Vec<u8>>>> {
    let (hash, parts) = read::<Hash>(*store, &key)?;
    Ok(fields.iter().map(|field| hash.get(&parts, field)).collect())
}

/// HEXISTS key field -- 1 if the field exists, or 0.
#[command(read)]
fn hexists(store: &View, key: Key, field: Value) -> Result<u64> {
    let (hash, parts) = read::<Hash>(*store, &key)?;
    Ok(hash.contains(&parts, &field).into())
}

/// HSTRLEN key field -- the length of the field's value in bytes, or 0.
#[command(read)]
fn hstrlen(store: &View, key: Key, field: Value) -> Result<u64> {
    Ok(lookup(*store, &key, &field)?.map_or(0, |value| value.len() as u64))
}

/// HLEN key -- the number of fields.
#[command(read)]
fn hlen(store: &View, key: Key) -> Result<u64> {
    let (hash, parts) = read::<Hash>(*store, &key)?;
    Ok(hash.len(&parts))
}

/// Replies with a header and with what `show` appends for each field and its value.
fn list(
    view: View<'_>,
    key: &[u8],
    header: fn(&mut Output, usize) -> &mut Output,
    show: for<'o> fn(&'o mut Output, &[u8], &[u8]) -> &'o mut Output,
) -> Result<Output> {
    let (hash, parts) = read::<Hash>(view, key)?;
    let mut out = Output::new(&view);
    header(&mut out, hash.len(&parts) as usize);
    hash.for_each(parts, &mut |field, value| _ = show(&mut out, field, value));
    Ok(out)
}

/// HGETALL key -- all fields and their values.
#[command(read)]
fn hgetall(store: &View, key: Key) -> Result<Output> {
    list(*store, &key, Output::map, |out, field, value| out.bulk(field).bulk(value))
}

/// HKEYS key -- all fields.
#[command(read)]
fn hkeys(store: &View, key: Key) -> Result<Output> {
    let (hash, parts) = read::<Hash>(*store, &key)?;
    let mut out = Output::new(store);
    out.array(hash.len(&parts) as usize);
    hash.for_each_field(parts, &mut |field| _ = out.bulk(field));
    Ok(out)
}

/// HVALS key -- the values of all fields.
#[command(read)]
fn hvals(store: &View, key: Key) -> Result<Output> {
    list(*store, &key, Output::array, |out, _, value| out.bulk(value))
}

/// HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES] -- the next cursor, and some fields
/// with their values. A scan begins and ends with the cursor 0.
#[command(read)]
fn hscan(store: &View, key: Key, cursor: Cursor, options: Rest<0>) -> Result<Output> {
    let (hash, parts) = read::<Hash>(*store, &key)?;
    let mut scan = Scan::parse_for_hash(options.0, hash.stored_fields() > 0)?;
    if hash.is_large() {
        scan.step_in_dictionary(parts, cursor.0, |value| value);
        if hash.stored_expiries() > 0 {
            scan.retain_fields(&|field| !hash.has_expired(&parts, field));
        }
    } else {
        hash.for_each(parts, &mut |field, value| scan.offer(field.to_vec(), Some(value.to_vec())));
    }
    Ok(scan.reply(*store))
}

/// HRANDFIELD key [count [WITHVALUES]] -- a random field, or up to `count` different ones. With a
/// negative count, fields may repeat.
#[command(read)]
fn hrandfield(store: &View, key: Key, options: Rest<0>) -> Result<Output> {
    let sample = Sample::parse(options.0, Some(b"WITHVALUES"))?;
    let (hash, parts) = read::<Hash>(*store, &key)?;
    let mut out = sample.begin_reply(*store, hash.len(&parts))?;
    hash.sample(parts, &sample, &mut store.random(), &mut |field, value| {
        if sample.with_values {
            out.pair().bulk(field).bulk(value);
        } else {
            out.bulk(field);
        }
    })?;
    Ok(out)
}
