//! The commands that add, remove and list the entries of a stream.

use outboard_sdk::{Args, Command, Error, Key, OneOrMore, Result, Store, Value, View, command, commands};

use super::id::{Id, NewId};
use super::{NO_SUCH_KEY, RUN_ENTRIES, Stream};
use crate::codec::{put_bytes, put_number};
use crate::keyspace::{self, Database, Parts, PartsMut, VALUE_BYTES_MAX};
use crate::output::Output;
use crate::rest::Rest;
use crate::tree::{CopyBudget, DequeFinder, End};

pub(super) const COMMANDS: &[Command] = commands![xadd, xtrim, xlen, xrange, xrevrange, xdel, xsetid];

/// Maximum size of the encoded fields of an entry, in bytes: the longest value, and room for
/// some short fields beside it.
const FIELDS_BYTES_MAX: usize = VALUE_BYTES_MAX + (64 << 10);
/// Maximum number of fields and values of an entry. An import holds them all in memory.
const WORDS_MAX: usize = 1 << 16;
/// After a longer value than this, the buffer for the fields has only this much room, in bytes.
const SPARE_BYTES: usize = 256 << 10;
/// The number of entries that approximate trimming removes at most, unless LIMIT says otherwise.
const DEFAULT_LIMIT: u64 = 100 * RUN_ENTRIES;

#[derive(Copy, Clone)]
enum Threshold {
    Length(u64),
    Id(Id),
}

/// `[MAXLEN|MINID [=|~] threshold] [LIMIT count]`
#[derive(Default)]
struct Trim {
    threshold: Option<Threshold>,
    is_approximate: bool,
    limit: Option<u64>,
}

impl Trim {
    /// Takes the values of an option. Returns false if the word is no such option.
    fn parse_option(&mut self, word: &[u8], args: &mut Args) -> Result<bool> {
        let is = |name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        let count = |args: &mut Args, error| u64::try_from(args.option::<i64>()?).map_err(|_| Error::constant(error));
        if args.is_empty() || !(is("MAXLEN") || is("MINID") || is("LIMIT")) {
            return Ok(false);
        }
        if is("LIMIT") {
            self.limit = Some(count(args, "ERR The LIMIT argument must be >= 0.")?);
            return Ok(true);
        }
        if self.threshold.is_some() {
            return Err("ERR syntax error, MAXLEN and MINID options at the same time are not compatible".into());
        }
        if args.len() > 1 && matches!(args.peek(), Some(b"~" | b"=")) {
            self.is_approximate = args.take()? == b"~";
        }
        self.threshold = Some(match is("MINID") {
            true => Threshold::Id(args.option()?),
            false => Threshold::Length(count(args, "ERR The MAXLEN argument must be >= 0.")?),
        });
        Ok(true)
    }

    fn check(&self) -> Result<()> {
        match self.limit {
            Some(1..) if self.threshold.is_none() => {
                Err("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy".into())
            }
            Some(_) if !self.is_approximate => {
                Err("ERR syntax error, LIMIT cannot be used without the special ~ option".into())
            }
            _ => Ok(()),
        }
    }

    /// The number of entries to remove.
    fn count(&self, stream: &Stream, parts: Parts<'_>) -> u64 {
        let excess = match self.threshold {
            None => 0,
            Some(Threshold::Length(length)) => stream.len().saturating_sub(length),
            Some(Threshold::Id(id)) => stream.rank(parts, id),
        };
        if !self.is_approximate {
            return excess;
        }
        let allowed = match self.limit.unwrap_or(DEFAULT_LIMIT) {
            0 => excess,
            limit => excess.min(limit),
        };
        // The last run may be short.
        if allowed == stream.len() {
            allowed
        } else {
            allowed.saturating_sub((allowed + stream.run_gone) % RUN_ENTRIES)
        }
    }
}

impl Stream {
    fn remove_first(&mut self, parts: &mut PartsMut<'_, '_>, count: u64) {
        let kept = count..self.len();
        let group_parts = CopyBudget::new(self.len() - count, count).and_then(|mut budget| {
            let fits = self.entries.fits(parts.read(), kept.clone(), &mut budget);
            fits.then(|| self.group_parts(parts.read(), &mut budget))?
        });
        if let Some(group_parts) = group_parts {
            let old = parts.abandon();
            self.adopt_groups(parts, old, &group_parts);
            self.entries.keep_copy(parts, old, kept);
        } else {
            self.entries.pop(parts, End::Front, count, None);
        }
        self.on_first_removed(parts.read(), count);
    }
}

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
            return Err("ERR Elements are too large to be stored: an entry of a stream has at most 17 MiB".into());
        }
        if word.len() > SPARE_BYTES {
            fields.reserve_exact(word.len() + SPARE_BYTES);
        }
        put_bytes(&mut fields, &word);
    }
    Ok(fields)
}

/// XADD key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id field value [field value
/// ...] -- appends an entry to a stream, trims it like XTRIM, and returns the entry's id.
#[command(write)]
fn xadd(store: &mut Store, key: Key, rest: Rest<3>) -> Result<Option<Id>> {
    let (mut args, mut trim, mut may_create, mut wanted) = (rest.0, Trim::default(), true, None);
    while wanted.is_none() && !args.is_empty() {
        let word = args.take()?;
        if word.eq_ignore_ascii_case(b"NOMKSTREAM") {
            may_create = false;
        } else if !trim.parse_option(&word, &mut args)? {
            wanted = Some(NewId::parse(&word)?);
        }
    }
    trim.check()?;
    let count = args.len();
    let fields = encode_fields(&mut args, count)?;
    let wanted = wanted.filter(|wanted| *wanted != NewId::Given(Id::MIN));
    let wanted = wanted.ok_or(Error::constant("ERR The ID specified in XADD must be greater than 0-0"))?;

    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    if !open.exists() && !may_create {
        return Ok(None);
    }
    let id = wanted.resolve(open.value.last_id, database.store.now_ms())?;
    let (stream, mut parts) = open.edit(&mut database);
    if stream.len() == 0 {
        stream.first_id = id;
    }
    stream.entries.push(&mut parts, End::Back, &[(&id.key(), &fields)]);
    stream.last_id = id;
    stream.added += 1;
    let trimmed = trim.count(stream, parts.read());
    if trimmed > 0 {
        stream.remove_first(&mut parts, trimmed);
    }
    database.save(&mut open, "xadd");
    if trimmed > 0 {
        database.notify("xtrim", &key);
    }
    database.store.wake(&key, u64::MAX);
    Ok(Some(id))
}

/// XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count] -- removes the oldest entries, down to a
/// length or up to an id, and returns their number. With ~, it removes only whole runs of 100
/// entries, and at most 10,000 or count.
#[command(write)]
fn xtrim(store: &mut Store, key: Key, rest: Rest<2>) -> Result<u64> {
    let (mut args, mut trim) = (rest.0, Trim::default());
    while let Some(word) = args.keyword() {
        if !trim.parse_option(&word, &mut args)? {
            return Err(Error::SYNTAX);
        }
    }
    if trim.threshold.is_none() && trim.limit.unwrap_or(0) == 0 {
        return Err("ERR syntax error, XTRIM must be called with a trimming strategy".into());
    }
    trim.check()?;
    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    let (stream, mut parts) = open.edit(&mut database);
    let count = trim.count(stream, parts.read());
    if count > 0 {
        stream.remove_first(&mut parts, count);
        database.save(&mut open, "xtrim");
    }
    Ok(count)
}

/// XDEL key id [id ...] -- removes entries, and returns how many of them existed.
#[command(write)]
fn xdel(store: &mut Store, key: Key, ids: OneOrMore<Value>) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    if !open.exists() {
        return Ok(0);
    }
    let ids = ids.iter().map(|id| Id::parse(id)).collect::<Result<Vec<Id>>>()?;
    let (stream, mut parts) = open.edit(&mut database);
    let (mut ranks, mut finder) = (Vec::new(), DequeFinder::new(&stream.entries, parts.read()));
    for id in ids {
        if let Some(rank) = finder.rank(&id.key()) {
            ranks.push(rank);
            stream.max_deleted_id = stream.max_deleted_id.max(id);
        }
    }
    ranks.sort_unstable();
    ranks.dedup();
    if !ranks.is_empty() {
        stream.entries.remove_ranks(&mut parts, &ranks);
        let leading = ranks.iter().zip(0..).take_while(|(rank, place)| *rank == place).count();
        if leading > 0 {
            stream.on_first_removed(parts.read(), leading as u64);
        }
        database.save(&mut open, "xdel");
    }
    Ok(ranks.len() as u64)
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
    let mut open = database.collection::<Stream>(&key)?;
    if !open.exists() {
        return Err(NO_SUCH_KEY);
    }
    let (stream, parts) = open.edit(&mut database);
    if id < stream.max_deleted_id {
        return smaller("current max_deleted_entry_id");
    }
    if stream.rank_after(parts.read(), id) < stream.len() {
        return smaller("the target stream top item");
    }
    if added.is_some_and(|added| added < stream.len()) {
        return Err("ERR The entries_added specified in XSETID is smaller than the target stream length".into());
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
