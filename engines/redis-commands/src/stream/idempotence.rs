//! The options by which XADD ignores repeated messages, and the commands that belong to them.

use outboard_sdk::{Args, Command, Error, Key, Result, Store, Value, command, commands};
use xxhash_rust::xxh3::Xxh3Default;

use super::existing;
use super::id::Id;
use super::producers::{DURATIONS_S, Message, Producers, SIZES, Settings};
use crate::keyspace::Database;
use crate::rest::Rest;
use outboard_lua::codec::Reader;

pub(super) const COMMANDS: &[Command] = commands![xcfgset, xidmprecord];

/// `IDMP producer name` or `IDMPAUTO producer`
pub(super) struct Sender {
    producer: Vec<u8>,
    /// Empty until it is derived from the fields.
    name: Vec<u8>,
}

impl Sender {
    /// Takes the values of an option. Returns false if the word is no such option.
    pub(super) fn parse_option(sender: &mut Option<Sender>, word: &[u8], args: &mut Args) -> Result<bool> {
        let is_given =
            |(name, values): &(&str, usize)| word.eq_ignore_ascii_case(name.as_bytes()) && args.len() >= *values;
        let Some((option, values)) = [("IDMP", 2), ("IDMPAUTO", 1)].into_iter().find(is_given) else {
            return Ok(false);
        };
        if sender.is_some() {
            return Err("ERR syntax error, IDMP/IDMPAUTO specified multiple times".into());
        }
        let mut take = |what: &str| match args.take()? {
            word if word.is_empty() => {
                Err(Error::new(format!("ERR syntax error, {option} requires a non-empty {what} ID")))
            }
            word => Ok(word),
        };
        *sender = Some(Sender {
            producer: take("producer")?,
            name: if values == 2 { take("idempotent")? } else { Vec::new() },
        });
        Ok(true)
    }

    /// Returns the message that has these encoded fields.
    pub(super) fn message(&mut self, fields: &[u8]) -> Result<Message<'_>> {
        if self.name.is_empty() {
            self.name = name_of(fields);
        }
        let message = Message { producer: &self.producer, name: &self.name };
        message.check().map(|()| message)
    }
}

/// A hash of the fields and values that does not depend on their order. It is the one of Redis, so
/// that a repetition is also found after an import.
fn name_of(fields: &[u8]) -> Vec<u8> {
    let (mut reader, mut sums, mut parities) = (Reader(fields), [0u64; 2], [0u64; 2]);
    for _ in 0..reader.number() / 2 {
        let (field, value, mut hasher) = (reader.bytes(), reader.bytes(), Xxh3Default::new());
        [field, &(field.len() as u64).to_le_bytes(), value].into_iter().for_each(|bytes| hasher.update(bytes));
        let hash = hasher.digest128();
        for (at, half) in [hash as u64, (hash >> 64) as u64].into_iter().enumerate() {
            (sums[at], parities[at]) = (sums[at].wrapping_add(half), parities[at] ^ half);
        }
    }
    [0, 1].map(|at| (sums[at] ^ parities[1 - at].rotate_left(1)).to_le_bytes()).concat()
}

/// XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE count] -- sets for how long XADD IDMP remembers
/// messages, and how many of each producer. Both are 100 at first. A change forgets all messages.
#[command(write, frees)]
fn xcfgset(store: &mut Store, key: Key, rest: Rest<0>) -> Result<()> {
    let mut database = Database::open(store);
    let mut open = existing(&mut database, &key)?;
    let (mut args, mut duration_s, mut size_max) = (rest.0, None, None);
    while let Some(word) = args.keyword() {
        let (name, setting, allowed, unit) = match (&word[..], args.len()) {
            (b"IDMP-DURATION", 1..) => ("IDMP-DURATION", &mut duration_s, DURATIONS_S, "seconds"),
            (b"IDMP-MAXSIZE", 1..) => ("IDMP-MAXSIZE", &mut size_max, SIZES, "entries"),
            _ => return Err(Error::SYNTAX),
        };
        if setting.is_some() {
            return Err(format!("ERR {name} specified multiple times").into());
        }
        *setting = u64::try_from(args.option::<i64>()?).ok().filter(|value| allowed.contains(value));
        if setting.is_none() {
            return Err(format!("ERR {name} must be between {} and {} {unit}", allowed.start(), allowed.end()).into());
        }
    }
    if duration_s.or(size_max).is_none() {
        return Err("ERR At least one parameter must be specified".into());
    }
    let (_, mut parts) = open.edit(&mut database);
    let mut producers = Producers::load(parts.read()).unwrap_or_default();
    let old = producers.settings();
    let new = Settings { duration_s: duration_s.unwrap_or(old.duration_s), size_max: size_max.unwrap_or(old.size_max) };
    if producers.configure(&mut parts, new) {
        producers.save(&mut parts);
        database.save_silently(&mut open);
    }
    Ok(())
}

/// XIDMPRECORD key producer name id -- remembers that a message has added an existing entry, as
/// XADD IDMP does. Redis writes it to its append-only file.
#[command(write)]
fn xidmprecord(store: &mut Store, key: Key, producer: Value, name: Value, id: Id) -> Result<()> {
    let message = Message { producer: &producer, name: &name };
    message.check()?;
    let mut database = Database::open(store);
    let mut open = existing(&mut database, &key)?;
    let (stream, mut parts) = open.edit(&mut database);
    stream.entries.search(parts.read(), &id.key()).or(Err("ERR No such message in stream"))?;
    let mut producers = Producers::load(parts.read()).unwrap_or_default();
    match producers.find(parts.read(), message) {
        Some(known) if known == id => {}
        Some(_) => return Err("ERR IID already exists for this producer with a different stream ID".into()),
        None => {
            producers.remember(&mut parts, message, id);
            producers.save(&mut parts);
            database.save_silently(&mut open);
        }
    }
    Ok(())
}
