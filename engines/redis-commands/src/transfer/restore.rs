//! RESTORE, which creates a key from the payload of DUMP at Outboard, Redis or Valkey.
//!
//! The whole value is decoded and checked in memory before anything is written.

use std::io;

use outboard_sdk::{Args, Command, Error, Key, Result, Store, Value, command, commands};
use redis_rdb::read::{Fixed, Input, Item, Kind, Type, Word};
use redis_rdb::{payload, spool_in_memory};

use super::modules::{Arriving, Incoming};
use crate::keyspace::{self, Collection, Database, Open, PartsMut, Record, Slot};
use crate::numbers::integer;
use crate::rest::Rest;
use crate::set::Set;
use crate::sorted_set::{Scored, SortedSet};
use crate::stream::RestoredStream;
use crate::{hash, list, long_string};

pub(super) const COMMANDS: &[Command] = commands![restore, restore_asking];

pub(crate) const BAD_DATA: Error = Error::constant("ERR Bad data format");
pub(super) const TOO_LARGE: Error = Error::constant(
    "ERR the payload holds too large a value: RESTORE takes up to 512 MiB, and elements of up to 256 MiB; \
     use outboard import",
);

/// Maximum size of a decoded value, in bytes. Compression and the shared names of a stream's
/// entries let a short payload stand for any size. Usually the limit `memory` is reached first.
const DECODED_BYTES_MAX: usize = 512 << 20;
/// What a word takes in memory beside its bytes.
const WORD_OVERHEAD_BYTES: usize = 24;

/// RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency] -- creates a key
/// from the reply of DUMP. The ttl is in milliseconds, and 0 for none. IDLETIME and FREQ have no
/// effect.
#[command(write)]
fn restore(store: &mut Store, key: Key, ttl: Value, payload: Value, options: Rest<0>) -> Result<()> {
    let (options, now_ms) = (Options::parse(options.0)?, store.now_ms());
    keyspace::check_key(&key)?;
    if !options.replaces && keyspace::peek(store, &key).is_some() {
        return Err("BUSYKEY Target key name already exists.".into());
    }
    let expires_ms = match integer(&ttl)? {
        ..0 => return Err("ERR Invalid TTL value, must be >= 0".into()),
        0 => None,
        ttl if options.is_absolute => Some(ttl),
        ttl => Some(ttl.checked_add_unsigned(now_ms).ok_or("ERR invalid expire time in 'restore' command")?),
    };
    let (expires_ms, value) = (expires_ms.map(i64::cast_unsigned), Decoded::of(&payload)?);
    drop(payload);

    let mut database = Database::open(store);
    let mut slot = database.find_existing(&key);
    let was_there = database.remove(&mut slot).is_some();
    if expires_ms.is_none_or(|expires_ms| expires_ms > now_ms) {
        value.store(&mut database, slot)?;
    }
    let mut slot = database.find_existing(&key);
    let Some(record) = slot.record() else {
        if was_there {
            database.notify("del", &key);
        }
        return Ok(());
    };
    if expires_ms.is_some() {
        let record = record.with(expires_ms, record.owner);
        database.put(&mut slot, record);
    }
    database.notify("restore", &key);
    database.store.wake(&key, u64::MAX);
    Ok(())
}

/// RESTORE-ASKING key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency] -- the
/// same as RESTORE. MIGRATE at a node of a Redis Cluster sends it.
#[command(write, name = "RESTORE-ASKING")]
fn restore_asking(store: &mut Store, key: Key, ttl: Value, payload: Value, options: Rest<0>) -> Result<()> {
    restore(store, key, ttl, payload, options)
}

#[derive(Default)]
struct Options {
    replaces: bool,
    is_absolute: bool,
}

impl Options {
    fn parse(mut args: Args) -> Result<Options> {
        let (mut options, mut has_idle_time, mut has_frequency) = (Options::default(), false, false);
        while let Some(word) = args.keyword() {
            match &word[..] {
                b"REPLACE" => options.replaces = true,
                b"ABSTTL" => options.is_absolute = true,
                b"IDLETIME" if !has_frequency => match args.option::<i64>()? {
                    0.. => has_idle_time = true,
                    _ => return Err("ERR Invalid IDLETIME value, must be >= 0".into()),
                },
                b"FREQ" if !has_idle_time => match args.option::<i64>()? {
                    0..=255 => has_frequency = true,
                    _ => return Err("ERR Invalid FREQ value, must be >= 0 and <= 255".into()),
                },
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(options)
    }
}

/// A value from a payload.
enum Decoded {
    String(Vec<u8>),
    /// The length, and the offsets and bytes of ranges.
    LongString(u64, Vec<(u64, Vec<u8>)>),
    List(Vec<Vec<u8>>),
    Set(Vec<Vec<u8>>),
    SortedSet(Vec<Scored>),
    /// Each field with its value and its expiry.
    Hash(Vec<(Vec<u8>, Vec<u8>, Option<u64>)>),
    Stream(RestoredStream),
    /// The value of a module's type before its last piece.
    Arriving(Arriving),
    Module(Incoming),
}

/// Decodes and checks a payload that must have the type of a module.
pub(super) fn module_value(payload: &[u8]) -> Result<Incoming> {
    if let Decoded::Module(value) = Decoded::of(payload)? { Ok(value) } else { Err(BAD_DATA) }
}

impl Decoded {
    /// Decodes and checks a payload.
    fn of(payload: &[u8]) -> Result<Decoded> {
        let (mut body, version) = payload::open(payload).ok_or("ERR DUMP payload version or checksum are wrong")?;
        let body_bytes = body.len() as u64;
        let mut input = Input::of_payload(&mut body);
        let encoded = input.byte().ok().and_then(|code| Type::of(code, version.dialect)).ok_or(BAD_DATA)?;
        let mut value = match encoded.kind {
            Kind::String => Decoded::String(Vec::new()),
            Kind::List => Decoded::List(Vec::new()),
            Kind::Set => Decoded::Set(Vec::new()),
            Kind::SortedSet => Decoded::SortedSet(Vec::new()),
            Kind::Hash => Decoded::Hash(Vec::new()),
            Kind::Stream => Decoded::Stream(RestoredStream::default()),
            Kind::Module => Decoded::Arriving(Arriving::default()),
        };
        let (mut budget, mut refusal) = (Budget::default(), None);
        let read = encoded.read(&mut input, &spool_in_memory, &mut |item| {
            refusal = value.add(item, &mut budget).err();
            if refusal.is_some() { Err(io::ErrorKind::InvalidData.into()) } else { Ok(()) }
        });
        let is_valid = read.is_ok() && input.offset() == body_bytes && value.is_valid();
        if is_valid { Ok(value) } else { Err(refusal.unwrap_or(BAD_DATA)) }
    }

    fn add(&mut self, item: Item, budget: &mut Budget) -> Result<()> {
        match (&mut *self, item) {
            (Decoded::String(value), Item::String(bytes)) => *value = bytes,
            (value, Item::LongString(length)) => {
                long_string::check_length(length)?;
                *value = Decoded::LongString(length, Vec::new());
            }
            (Decoded::LongString(_, ranges), Item::Range(at, bytes)) => ranges.push((at, budget.take(Ok(bytes))?)),
            (Decoded::List(elements), Item::Element(element)) => {
                let element = budget.take(element)?;
                list::check_element(&element).map(|()| elements.push(element))?;
            }
            (Decoded::Set(members), Item::Element(member)) => members.push(budget.take(member)?),
            (Decoded::SortedSet(members), Item::Scored(member, score)) => members.push((budget.take(member)?, score)),
            (Decoded::Hash(fields), Item::Field(field, value, expires_ms)) => {
                fields.push((budget.take(field)?, budget.take(value)?, expires_ms));
            }
            (Decoded::Stream(stream), item) => stream.add(item, budget)?,
            (Decoded::Arriving(arriving), Item::Module { id, fields, more }) => {
                if let Some(value) = arriving.add(id, budget.take(Ok(fields))?, !more, budget)? {
                    *self = Decoded::Module(value);
                }
            }
            _ => return Err(BAD_DATA),
        }
        Ok(())
    }

    fn is_valid(&self) -> bool {
        match self {
            Decoded::String(_) | Decoded::LongString(..) | Decoded::Module(_) => true,
            Decoded::Arriving(_) => false,
            Decoded::List(elements) => !elements.is_empty(),
            Decoded::Set(members) => !members.is_empty() && differ(members.iter().map(|member| &member[..]).collect()),
            Decoded::SortedSet(members) => !members.is_empty() && differ(members.iter().map(|it| &it.0[..]).collect()),
            Decoded::Hash(fields) => !fields.is_empty() && differ(fields.iter().map(|it| &it.0[..]).collect()),
            Decoded::Stream(stream) => stream.is_valid(),
        }
    }

    /// Stores the value under a key that does not exist.
    fn store(self, database: &mut Database<'_, '_>, mut slot: Slot<'_>) -> Result<()> {
        match self {
            Decoded::String(value) => database.put(&mut slot, Record::string(&value, None)),
            Decoded::LongString(length, ranges) => {
                database.make_room(ranges.iter().map(|(_, bytes)| bytes.len()).sum());
                let mut string = long_string::Builder::new(length);
                ranges.into_iter().for_each(|(offset, bytes)| string.add(database, offset, &bytes));
                database.put(&mut slot, string.finish());
            }
            Decoded::List(elements) => list::replace(database, slot, &elements),
            Decoded::Set(members) => create(database, slot, |parts| Set::build(parts, members)),
            Decoded::SortedSet(members) => create(database, slot, |parts| SortedSet::build(parts, members)),
            Decoded::Hash(fields) => hash::restore(database, slot, fields),
            Decoded::Stream(stream) => create(database, slot, |parts| stream.build(parts)),
            Decoded::Arriving(_) => return Err(BAD_DATA),
            Decoded::Module(value) => value.store(database, &mut slot)?,
        }
        Ok(())
    }
}

fn create<C: Collection>(
    database: &mut Database<'_, '_>,
    slot: Slot<'_>,
    build: impl FnOnce(&mut PartsMut<'_, '_>) -> C,
) {
    let mut open = Open::<C>::replacing(slot);
    let (value, mut parts) = open.edit(database);
    *value = build(&mut parts);
    database.save_silently(&mut open);
}

/// Returns whether no name occurs twice.
pub(crate) fn differ(mut names: Vec<&[u8]>) -> bool {
    names.sort_unstable();
    names.is_sorted_by(|one, next| one != next)
}

/// The number of bytes by which a decoded value may still grow.
pub(crate) struct Budget(usize);

impl Default for Budget {
    fn default() -> Budget {
        Budget(DECODED_BYTES_MAX)
    }
}

impl Budget {
    /// Pays for a word.
    pub(crate) fn take(&mut self, word: Word) -> Result<Vec<u8>> {
        let word = word.or(Err(TOO_LARGE))?;
        self.0 = self.0.checked_sub(word.len() + WORD_OVERHEAD_BYTES).ok_or(TOO_LARGE)?;
        Ok(word)
    }
}
