//! The commands that add and list the entries of a stream.

use outboard_sdk::{Args, Command, Error, Key, Result, Store, Value, View, command, commands};

use super::id::{Id, NewId};
use super::idempotence::Sender;
use super::order::Order;
use super::producers::Producers;
use super::trim::Trim;
use super::{Stream, existing};
use crate::keyspace::{self, Database, VALUE_BYTES_MAX};
use crate::output::Output;
use crate::rest::Rest;
use crate::tree::End;
use outboard_lua::codec::{put_bytes, put_number};

pub(super) const COMMANDS: &[Command] = commands![xadd, xlen, xrange, xrevrange, xsetid];

/// Maximum size of the encoded fields of an entry, in bytes: the longest value, and room for
/// some short fields beside it.
const FIELDS_BYTES_MAX: usize = VALUE_BYTES_MAX + (64 << 10);
/// Maximum number of fields and values of an entry. An import holds them all in memory.
const WORDS_MAX: usize = 1 << 16;
/// After a longer value than this, the buffer for the fields has only this much room, in bytes.
const SPARE_BYTES: usize = 256 << 10;

/// Encodes the next `count` arguments as the fields and values of an entry.
pub(super) fn encode_fields(args: &mut Args, count: usize) -> Result<Vec<u8>> {
    if count == 0 || count % 2 == 1 {
        return Err(Error::wrong_count("xadd"));
    }
    if count > WORDS_MAX {
        return Err("ERR Elements are too large to be stored: an entry of a stream has at most 32768 fields".into());
    }
    let mut fields = Vec::with_capacity(128);
    put_number(&mut fields, count as u64);
    for _ in 0..count {
        let word = args.take()?;
        if fields.len() + word.len() > FIELDS_BYTES_MAX {
            return Err("ERR Elements are too large to be stored: an entry of a stream has at most 256 MiB".into());
        }
        if word.len() > SPARE_BYTES {
            fields.reserve_exact(word.len() + SPARE_BYTES);
        }
        put_bytes(&mut fields, &word);
    }
    Ok(fields)
}

/// The options of XADD, and its id.
#[derive(Default)]
struct Addition {
    must_exist: bool,
    trim: Trim,
    sender: Option<Sender>,
    /// `outboard import --follow` puts REPLICATED before IDMP, which then allows an id. The source
    /// has found that the message is new.
    is_replicated: bool,
    id: Option<NewId>,
}

impl Addition {
    fn parse(args: &mut Args) -> Result<Addition> {
        let mut new = Addition::default();
        while new.id.is_none() && !args.is_empty() {
            let word = args.take()?;
            if word == b"*" {
                new.id = Some(NewId::Now);
            } else if word.eq_ignore_ascii_case(b"NOMKSTREAM") {
                new.must_exist = true;
            } else if word == b"REPLICATED" {
                new.is_replicated = true;
            } else if !new.trim.parse_option(&word, args)? && !Sender::parse_option(&mut new.sender, &word, args)? {
                new.id = Some(NewId::parse(&word)?);
                if new.sender.is_some() && !new.is_replicated {
                    return Err("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs".into());
                }
            }
        }
        new.trim.check().map(|()| new)
    }
}

/// XADD key [NOMKSTREAM] [KEEPREF|DELREF|ACKED] [IDMP producer name|IDMPAUTO producer] [MAXLEN|MINID
/// [=|~] threshold [LIMIT count]] *|id field value [field value ...] -- appends an entry to a stream,
/// trims it like XTRIM, and returns the entry's id. If the producer has recently sent a message with
/// this name, or with these fields, it only returns the id of that entry.
#[command(write)]
fn xadd(store: &mut Store, key: Key, rest: Rest<3>) -> Result<Option<Id>> {
    let mut args = rest.0;
    let Addition { must_exist, trim, mut sender, id, .. } = Addition::parse(&mut args)?;
    let count = args.len();
    let fields = encode_fields(&mut args, count)?;
    let wanted = id.filter(|wanted| *wanted != NewId::Given(Id::MIN));
    let wanted = wanted.ok_or(Error::constant("ERR The ID specified in XADD must be greater than 0-0"))?;
    let message = sender.as_mut().map(|sender| sender.message(&fields)).transpose()?;

    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    if !open.exists() && must_exist {
        return Ok(None);
    }
    let (stream, mut parts) = open.edit(&mut database);
    let mut sent = message.map(|message| (message, Producers::load(parts.read()).unwrap_or_default()));
    if let Some((message, producers)) = sent.as_mut().filter(|_| wanted == NewId::Now)
        && let known @ Some(_) = producers.find(parts.read(), *message)
    {
        producers.duplicates = producers.duplicates.wrapping_add(1);
        producers.save(&mut parts);
        return Ok(known);
    }
    let id = wanted.resolve(stream.last_id, parts.read().now_ms())?;
    if stream.len() == 0 {
        stream.first_id = id;
    }
    stream.entries.push(&mut parts, End::Back, &[(&id.key(), &fields)]);
    stream.last_id = id;
    stream.added += 1;
    if let Some((message, mut producers)) = sent {
        producers.remember(&mut parts, message, id);
        producers.save(&mut parts);
    }
    let trimmed = trim.apply(stream, &mut parts);
    database.save(&mut open, "xadd");
    if trimmed > 0 {
        database.notify("xtrim", &key);
    }
    database.store.wake(&key, u64::MAX);
    Ok(Some(id))
}

/// XLEN key -- the number of entries of a stream.
#[command(read)]
fn xlen(store: &View, key: Key) -> Result<u64> {
    Ok(keyspace::read::<Stream>(*store, &key)?.map_or(0, |(stream, _)| stream.len()))
}

fn range(view: View<'_>, key: &[u8], start: &[u8], end: &[u8], mut args: Args, from: End) -> Result<Output> {
    let (ids, mut count) = (Id::parse_range(start, end)?, u64::MAX);
    while let Some(word) = args.keyword() {
        if word != b"COUNT" {
            return Err(Error::SYNTAX);
        }
        count = args.option::<i64>()?.max(0) as u64;
    }
    let mut out = Output::new(&view);
    let Some((stream, parts)) = keyspace::read::<Stream>(view, key)? else { return Ok(out.array(0).done()) };
    if count == 0 {
        return Ok(out.nil_array().done());
    }
    let all = stream.ranks(parts, &ids);
    let count = count.min(all.end - all.start);
    let start = if from == End::Front { all.start } else { all.end - count };
    stream.reply(&mut out, parts, start..start + count, from);
    Ok(out)
}

/// XRANGE key start end [COUNT count] -- the entries with ids from start to end. - and + are the
/// least and the greatest id, and ( before an id excludes it.
#[command(read)]
fn xrange(store: &View, key: Key, start: Value, end: Value, rest: Rest<0>) -> Result<Output> {
    range(*store, &key, &start, &end, rest.0, End::Front)
}

/// XREVRANGE key end start [COUNT count] -- like XRANGE, but the newest entry first.
#[command(read)]
fn xrevrange(store: &View, key: Key, end: Value, start: Value, rest: Rest<0>) -> Result<Output> {
    range(*store, &key, &start, &end, rest.0, End::Back)
}

/// XSETID key id [ENTRIESADDED count] [MAXDELETEDID id] -- sets the last id of a stream, and the
/// counters from which the lag of its groups follows.
#[command(write)]
fn xsetid(store: &mut Store, key: Key, id: Id, rest: Rest<0>) -> Result<()> {
    let smaller = |than: &str| Err(Error::new(format!("ERR The ID specified in XSETID is smaller than {than}")));
    let (mut args, mut added, mut max_deleted_id) = (rest.0, None, Id::MIN);
    while let Some(word) = args.keyword() {
        match &word[..] {
            b"ENTRIESADDED" => {
                added = Some(u64::try_from(args.option::<i64>()?).map_err(|_| "ERR entries_added must be positive")?);
            }
            b"MAXDELETEDID" => max_deleted_id = args.option()?,
            _ => return Err(Error::SYNTAX),
        }
        if id < max_deleted_id {
            return smaller("the provided max_deleted_entry_id");
        }
    }
    let mut database = Database::open(store);
    let mut open = existing(&mut database, &key)?;
    let (stream, mut parts) = open.edit(&mut database);
    if id < stream.max_deleted_id {
        return smaller("current max_deleted_entry_id");
    }
    if stream.rank_after(parts.read(), id) < stream.len() {
        return smaller("the target stream top item");
    }
    if added.is_some_and(|added| added < stream.len()) {
        return Err("ERR The entries_added specified in XSETID is smaller than the target stream length".into());
    }
    if id < stream.last_id {
        // A pending id that has lost its entry can get a new one now.
        stream.groups(parts.read()).iter().for_each(|group| Order::discard(&mut parts, group));
    }
    stream.last_id = id;
    stream.added = added.unwrap_or(stream.added);
    if max_deleted_id != Id::MIN {
        stream.max_deleted_id = max_deleted_id;
    }
    database.save(&mut open, "xsetid");
    database.store.wake(&key, u64::MAX);
    Ok(())
}
