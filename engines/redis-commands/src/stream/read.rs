//! XREAD and XREADGROUP.

use outboard_sdk::reply::KeptError;
use outboard_sdk::{Args, Command, Error, ReadAccess, Result, Store, View, Wait, command, commands, stable_hash};

use super::group::{Consumer, Group};
use super::id::Id;
use super::pending::{Changes, Pending};
use super::{Stream, limit_of, no_key_or_group, reply_entry, reply_fields};
use crate::keyspace::{self, Database, Parts};
use crate::list::wait;
use crate::output::Output;
use crate::rest::Rest;
use crate::tree::{DequeFinder, End};

pub(super) const COMMANDS: &[Command] = commands![xread, xreadgroup];

/// The class of a waiting consumer has this much of its group's name, in bytes, and a hash of all.
const CLASS_NAME_BYTES_MAX: usize = 256;
/// A client that waits with CLAIM while nothing is pending tries again after its idle time, but not
/// sooner than this, in milliseconds. Each attempt is a write, and a new entry wakes it anyway.
const RECHECK_MS_MIN: u64 = 1000;

const STILL_INDEXING: Error = Error::constant(
    "ERR the group has too many pending entries to sort them for CLAIM in one call; send the command again, outside \
     of a transaction or script",
);

#[derive(Copy, Clone, Eq, PartialEq)]
enum Reading {
    Alone,
    InGroup,
}

#[derive(Default)]
struct Request {
    count: i64,
    timeout_ms: Option<u64>,
    /// The names of the group and the consumer.
    member: Option<(Vec<u8>, Vec<u8>)>,
    no_ack: bool,
    /// The value of CLAIM.
    idle_ms_min: Option<u64>,
    keys: Vec<Vec<u8>>,
    ids: Vec<Vec<u8>>,
}

impl Request {
    fn parse(mut args: Args, reading: Reading, view: View<'_>) -> Result<Request> {
        let only_in_group = |option: &str| match reading {
            Reading::InGroup => Ok(()),
            Reading::Alone => Err(Error::new(format!(
                "ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
            ))),
        };
        let mut request = Request::default();
        loop {
            match (&args.keyword().ok_or(Error::SYNTAX)?[..], args.len()) {
                (b"COUNT", 1..) => request.count = args.option()?,
                (b"BLOCK", 1..) => request.timeout_ms = Some(parse_timeout(&args.take()?, view.now_ms())?),
                (b"GROUP", 2..) => request.member = Some(only_in_group("GROUP").and_then(|()| args.option())?),
                (b"NOACK", _) => request.no_ack = only_in_group("NOACK").map(|()| true)?,
                (b"CLAIM", 1..) => {
                    request.idle_ms_min = Some(only_in_group("CLAIM").and_then(|()| parse_idle(&args.take()?))?)
                }
                (word, 1..) if word == Wait::AFTER.as_bytes() && view.context().has_waited => _ = args.take()?,
                (b"STREAMS", 1..) => break,
                _ => return Err(Error::SYNTAX),
            }
        }
        if args.len() % 2 == 1 {
            let (name, id) = if reading == Reading::Alone { ("xread", '$') } else { ("xreadgroup", '>') };
            return Err(Error::new(format!(
                "ERR Unbalanced '{name}' list of streams: for each stream key an ID or '{id}' must be specified."
            )));
        }
        request.keys = args.option()?;
        request.ids = request.keys.split_off(request.keys.len() / 2);
        Ok(request)
    }

    /// Describes what a consumer waits for. With CLAIM, `next_ms` is when a pending entry gets idle.
    fn wait_in_group(&self, timeout_ms: u64, now_ms: u64, next_ms: Option<u64>) -> Wait {
        let (group, consumer) = self.member.clone().expect("XREADGROUP has a group");
        let class =
            [b"group ", &group[..group.len().min(CLASS_NAME_BYTES_MAX)], &stable_hash(&group).to_be_bytes()].concat();
        let Some(idle_ms_min) = self.idle_ms_min else { return Wait::on(&self.keys, timeout_ms).class(class) };
        let after_ms =
            next_ms.map_or(u64::MAX, |next_ms| next_ms.saturating_sub(now_ms)).min(idle_ms_min.max(RECHECK_MS_MIN));
        let no_ack = if self.no_ack { " NOACK" } else { "" };
        let options = format!(
            "XREADGROUP {} {after_ms} COUNT {} BLOCK {timeout_ms} CLAIM {idle_ms_min}{no_ack}",
            Wait::AFTER,
            self.count
        );
        let mut retry: Vec<Vec<u8>> = options.split(' ').map(Vec::from).collect();
        retry.extend([b"GROUP".to_vec(), group, consumer, b"STREAMS".to_vec()]);
        retry.extend(self.keys.iter().chain(&self.ids).cloned());
        // A consumer that finds nothing says nothing about those with other idle times.
        Wait::on(&self.keys, timeout_ms).class([&idle_ms_min.to_be_bytes()[..], &class].concat()).retry(retry)
    }
}

fn parse_idle(text: &[u8]) -> Result<u64> {
    let idle_ms = crate::numbers::integer(text).map_err(|_| "ERR min-idle-time is not an integer or out of range")?;
    u64::try_from(idle_ms).map_err(|_| "ERR min-idle-time must be a positive integer".into())
}

fn parse_timeout(text: &[u8], now_ms: u64) -> Result<u64> {
    let timeout_ms = crate::numbers::integer(text).map_err(|_| "ERR timeout is not an integer or out of range")?;
    if timeout_ms.checked_add_unsigned(now_ms).is_none() {
        return Err("ERR timeout is out of range".into());
    }
    u64::try_from(timeout_ms).map_err(|_| "ERR timeout is negative".into())
}

/// The streams that have something for the reply.
struct Found {
    streams: usize,
    body: Output,
}

impl Found {
    /// Begins a stream, whose array of entries must follow.
    fn stream(&mut self, key: &[u8]) -> &mut Output {
        self.streams += 1;
        if self.body.is_resp2() {
            self.body.array(2);
        }
        self.body.bulk(key)
    }

    fn reply(self, view: View<'_>) -> Output {
        let mut out = Output::new(&view);
        match self.streams {
            0 => out.nil_array(),
            streams if out.is_resp2() => out.array(streams),
            streams => out.map(streams),
        }
        .append(self.body)
        .done()
    }
}

/// XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...] -- the entries of
/// each stream after its id; $ is the last id, and + asks for the last entry. With BLOCK, waits for
/// an entry: forever if that is 0.
#[command(read, waits)]
fn xread(store: &View, rest: Rest<3>) -> Result<Output> {
    let request = Request::parse(rest.0, Reading::Alone, *store)?;
    let (mut found, mut ids) = (Found { streams: 0, body: Output::new(store) }, Vec::new());
    for (key, id) in request.keys.iter().zip(&request.ids) {
        let stream = match keyspace::read::<Stream>(*store, key) {
            Err(_) if store.context().has_waited => None,
            stream => stream?,
        };
        let after = match &id[..] {
            b"+" => None,
            b"$" => Some(stream.as_ref().map_or(Id::MIN, |(stream, _)| stream.last_id)),
            b">" => {
                return Err(Error::constant(
                    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> \
                     option.",
                ));
            }
            id => Some(Id::parse(id)?),
        };
        ids.push(after);
        if let Some((stream, parts)) = stream {
            let ranks = match after {
                Some(id) => stream.ranks_after(parts, id, limit_of(request.count)),
                None => stream.entries.ranks_at(End::Back, 1),
            };
            if !ranks.is_empty() {
                stream.reply(found.stream(key), parts, ranks, End::Front);
            }
        }
    }
    if let Some(timeout_ms) = request.timeout_ms.filter(|_| found.streams == 0) {
        let options = format!("XREAD COUNT {} BLOCK {timeout_ms} STREAMS", request.count);
        let mut retry: Vec<Vec<u8>> = options.split(' ').map(Vec::from).collect();
        retry.extend_from_slice(&request.keys);
        retry.extend(ids.iter().map(|id| id.map_or(b"+".to_vec(), |id| id.to_string().into_bytes())));
        wait(*store, Wait::on(request.keys, timeout_ms).class("stream").retry(retry))?;
    }
    Ok(found.reply(*store))
}

/// XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK]
/// STREAMS key [key ...] id [id ...] -- with the id >, delivers entries that no consumer of the
/// group has got, which are pending until XACK. CLAIM first delivers pending entries that are idle
/// for this many milliseconds. With another id, delivers the consumer's pending entries after it.
#[command(write, waits, takes)]
fn xreadgroup(store: &mut Store, rest: Rest<6>) -> Result<Output> {
    let now_ms = store.now_ms();
    let request = Request::parse(rest.0, Reading::InGroup, store.view())?;
    let (group_name, name) = request.member.as_ref().ok_or("ERR Missing GROUP option for XREADGROUP")?;
    Consumer::check_name(name)?;
    let mut database = Database::open(store);
    let open_group = |database: &mut Database<'_, '_>, key| {
        let open = database.collection::<Stream>(key)?;
        let (stream, parts) = open.read(database);
        let missing = || no_key_or_group(key, group_name, " in XREADGROUP with GROUP option");
        let group = stream.group(parts, group_name).ok_or_else(missing)?;
        Ok::<_, Error>((open, group))
    };
    // The first stream stays open. The others may be the same one, so they are opened again.
    let (mut first, mut ids) = (None, Vec::new());
    for (key, id) in request.keys.iter().zip(&request.ids) {
        first.get_or_insert(open_group(&mut database, key)?);
        ids.push(match &id[..] {
            b">" => Id::MAX,
            [sign @ (b'$' | b'+')] => {
                let sign = char::from(*sign);
                return Err(Error::new(format!(
                    "ERR The {sign} ID is meaningless in the context of XREADGROUP: you want to read the history of \
                     this consumer by specifying a proper ID, or use the > ID to get new messages. The {sign} ID \
                     would just return an empty result set."
                )));
            }
            id => Id::parse(id)?,
        });
    }
    let mut found = Found { streams: 0, body: Output::new(&database) };
    let (mut idle_ms_min, mut next_ms) = (request.idle_ms_min, None);
    let mut is_unfinished = false;
    for (key, id) in request.keys.iter().zip(ids) {
        let (mut open, mut group) = first.take().map_or_else(|| open_group(&mut database, key), Ok)?;
        let (stream, mut parts) = open.edit(&mut database);
        let (mut consumer, is_new) = group.meet(&mut parts, name, now_ms);
        // As in Redis, another id than > also ends CLAIM for the streams after it.
        idle_ms_min = idle_ms_min.filter(|_| id == Id::MAX);
        let idle =
            idle_ms_min.map(|idle_ms| stream.idle_entries(&mut parts, &mut group, idle_ms, limit_of(request.count)));
        next_ms = next_ms.into_iter().chain(idle.as_ref().and_then(|idle| idle.next_ms)).min();
        let mut delivery = Delivery { stream, parts: parts.read(), request: &request, changes: Changes::default() };
        match id.next() {
            Some(start) => delivery.again(found.stream(key), &group, &consumer, start),
            None if idle.as_ref().is_some_and(|idle| idle.is_unfinished) => is_unfinished = true,
            None => delivery.next(&mut found, key, &mut group, &mut consumer, idle.map(|idle| idle.entries)),
        }
        let changes = delivery.changes;
        group.save(&mut parts, Some(consumer), changes);
        database.save_silently(&mut open);
        if is_new {
            database.notify("xgroup-createconsumer", key);
        }
    }
    let may_wait = request.timeout_ms.is_some() && database.view().context().may_wait;
    if is_unfinished && found.streams == 0 && !may_wait {
        // The index keeps its progress.
        return Ok(Output::new(&database).value(KeptError(STILL_INDEXING)).done());
    }
    if let Some(timeout_ms) = request.timeout_ms.filter(|_| found.streams == 0) {
        wait(database.view(), request.wait_in_group(timeout_ms, now_ms, next_ms))?;
    }
    Ok(found.reply(database.view()))
}

/// Delivers entries of one stream to a consumer that has just been seen.
struct Delivery<'a> {
    stream: &'a Stream,
    parts: Parts<'a>,
    request: &'a Request,
    changes: Changes,
}

impl Delivery<'_> {
    /// Delivers the idle entries that CLAIM has found, and then new ones.
    fn next(
        &mut self,
        found: &mut Found,
        key: &[u8],
        group: &mut Group,
        consumer: &mut Consumer,
        idle: Option<Vec<(Id, Pending)>>,
    ) {
        let Delivery { stream, parts, .. } = *self;
        let claimed = idle.as_ref().map_or(0, Vec::len);
        let ranks = stream.ranks_after(parts, group.last_id, limit_of(self.request.count) - claimed as u64);
        if ranks.is_empty() && claimed == 0 {
            return;
        }
        let out = found.stream(key);
        let ids = match idle {
            None => stream.reply(out, parts, ranks, End::Front),
            Some(idle) => {
                self.claim(out.array(claimed + (ranks.end - ranks.start) as usize), consumer, idle);
                let mut ids = Vec::new();
                stream.entries.visit(parts, ranks, End::Front, &mut |key, fields| {
                    ids.push(Id::from_key(key));
                    reply_fields(out.array(4).value(Id::from_key(key)), fields).value(0).value(0);
                    true
                });
                ids
            }
        };
        if !ids.is_empty() {
            self.first_time(group, consumer, ids);
        }
    }

    fn claim(&mut self, out: &mut Output, consumer: &mut Consumer, idle: Vec<(Id, Pending)>) {
        let (now_ms, mut entries) = (consumer.seen_ms, DequeFinder::new(&self.stream.entries, self.parts));
        for (id, old) in idle {
            let fields = entries.get(&id.key()).expect("the stream has every idle entry");
            reply_fields(out.array(4).value(id), &fields).value(old.idle_ms(now_ms)).value(old.deliveries);
            self.changes.set(id, Some(old), Some(old.delivered_again(consumer.part, now_ms)));
            consumer.active_ms = Some(now_ms);
        }
    }

    fn first_time(&mut self, group: &mut Group, consumer: &mut Consumer, ids: Vec<Id>) {
        let Delivery { stream, parts, .. } = *self;
        for &id in &ids {
            let counted =
                group.entries_read.filter(|_| group.last_id >= stream.first_id && !stream.has_gap_from(group.last_id));
            group.entries_read = counted.map_or_else(|| stream.added_until(id), |read| Some(read + 1));
            group.last_id = id;
        }
        if self.request.no_ack {
            return;
        }
        consumer.active_ms = Some(consumer.seen_ms);
        let new = Pending::delivered(consumer.part, consumer.seen_ms, 1);
        // XGROUP SETID and XCLAIM can make entries pending that the group has yet to deliver.
        for (id, old) in group.pending_in(parts, None, ids[0]..=group.last_id) {
            self.changes.set(id, Some(old), Some(old));
        }
        ids.into_iter().for_each(|id| self.changes.set(id, None, Some(new)));
    }

    fn again(&mut self, out: &mut Output, group: &Group, consumer: &Consumer, start: Id) {
        let later = consumer.pending.len() - consumer.pending.rank(&self.parts, &start.key());
        let count = later.min(limit_of(self.request.count)) as usize;
        out.array(count);
        let mut entries = DequeFinder::new(&self.stream.entries, self.parts);
        for (id, old) in group.pending_in(self.parts, Some(consumer), start..=Id::MAX).take(count) {
            let Some(fields) = entries.get(&id.key()) else {
                out.array(2).value(id).nil_array();
                continue;
            };
            reply_entry(out, id, &fields);
            self.changes.set(id, Some(old), Some(old.delivered_again(consumer.part, consumer.seen_ms)));
        }
    }
}
