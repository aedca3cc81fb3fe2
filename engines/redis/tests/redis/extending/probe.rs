//! An extension of an extension, with commands for the corner cases.

use outboard_sdk::call::AnyReply;
use outboard_sdk::{Key, Map, OneOrMore, Result, Store, Value, View, command};
use redis_commands as redis;

outboard_sdk::engine! {
    name: "probe",
    version: "0.1.0",
    extends: crate::extending::visits::ENGINE,
    commands: [run, evaluate, mark, marked, refuse, regret, functions, draws, later, housekeeping, housekeeping_due],
}

/// RUN word [word ...] -- calls a command of the base.
#[command(write)]
fn run(store: &mut Store, words: OneOrMore<Value>) -> Result<AnyReply> {
    crate::extending::visits::ENGINE.call(store, words)
}

/// EVALUATE key -- the number in a key.
#[command(read)]
fn evaluate(store: &View, key: Key) -> Result<Option<i64>> {
    redis::get(store, key)
}

/// MARK key value [key value ...] -- marks keys for a second.
#[command(write)]
fn mark(store: &mut Store, pairs: OneOrMore<(Key, Value)>) -> Result<()> {
    pairs.iter().for_each(|(key, value)| store.put(0, key, value));
    store.put(1, b"due", &(store.now_ms() + 1000).to_le_bytes());
    Ok(())
}

/// MARKED key -- whether it is marked.
#[command(read)]
fn marked(store: &View, key: Key) -> Result<bool> {
    Ok(store.get(0, &key).is_some())
}

/// REFUSE [key] -- fails, after it has counted in the key.
#[command(write)]
fn refuse(store: &mut Store, key: Option<Key>) -> Result<()> {
    key.map(|key| redis::incr_by(store, key, 1)).transpose()?;
    Err("REFUSED on purpose".into())
}

/// REGRET word [word ...] -- fails, after it has called a command of the base.
#[command(write)]
fn regret(store: &mut Store, words: OneOrMore<Value>) -> Result<()> {
    redis::ENGINE.call::<AnyReply>(store, words)?;
    Err("REFUSED on purpose".into())
}

/// DRAWS key -- the number of different members in twenty draws from a set.
#[command(read)]
fn draws(store: &View, key: Key) -> Result<u64> {
    let drawn = (0..20).map(|_| redis::ENGINE.read::<String>(store, ("SRANDMEMBER", &key)));
    Ok(drawn.collect::<Result<outboard_sdk::Set<_>>>()?.len() as u64)
}

/// LATER word [word ...] -- schedules a command for the next millisecond.
#[command(write)]
fn later(store: &mut Store, words: OneOrMore<Value>) -> Result<()> {
    store.schedule(store.now_ms() + 1, words)
}

/// HOUSEKEEPING -- removes the marks.
#[command(write)]
fn housekeeping(store: &mut Store) -> Result<Option<u64>> {
    let due_ms = due_ms(store.get(1, b"due"));
    if due_ms.is_some_and(|due_ms| due_ms <= store.now_ms()) {
        [0, 1].into_iter().for_each(|table| store.clear(table));
        return Ok(None);
    }
    Ok(due_ms)
}

/// HOUSEKEEPING-DUE -- when the marks end.
#[command(read, name = "HOUSEKEEPING-DUE")]
fn housekeeping_due(store: &View) -> Result<Option<u64>> {
    Ok(due_ms(store.get(1, b"due")))
}

fn due_ms(record: Option<Vec<u8>>) -> Option<u64> {
    record.and_then(outboard_sdk::TableValue::unpack)
}

/// FUNCTIONS -- checks the result of every typed function.
#[command(write)]
fn functions(store: &mut Store) -> Result<()> {
    let text = str::to_owned;
    redis::set(store, "s", 5)?;
    assert_eq!((redis::incr_by(store, b"s", -2)?, redis::append(store, "s", "0")?), (3, 2));
    assert_eq!(redis::incr_by_float(store, "s", 0.5)?, 30.5);
    assert_eq!(redis::mget(store, ["s", "none"])?, [Some(30.5), None]);
    assert!(!redis::set_nx(store, "s", 1)? && redis::pexpire(store, "s", 50)?);
    assert_eq!((redis::pttl(store, "s")?, redis::persist(store, "s")?), (Some(50), true));
    assert_eq!((redis::pttl(store, "s")?, redis::get_del(store, "s")?), (None, Some(text("30.5"))));
    redis::set_px(store, "s", b"\xff", 70)?;
    assert_eq!((redis::get(store, "s")?, redis::pttl(store, "s")?), (Some(b"\xff".to_vec()), Some(70)));
    assert!(redis::del(store, ["s", "none"])? == 1 && !redis::exists(store, "s")?);
    assert!(!redis::set_bit(store, "b", 9, true)? && redis::get_bit(store, "b", 9)?);
    assert_eq!(redis::bit_count(store, "b")?, 1);

    assert!(redis::hset(store, "h", "a", 1)? && redis::hexists(store, "h", "a")?);
    assert_eq!((redis::hincr_by(store, "h", "b", 2)?, redis::hget(store, "h", "a")?), (2, Some(1)));
    assert_eq!(redis::hget_all(store, "h")?, Map::from([(text("a"), 1), (text("b"), 2)]));
    assert_eq!((redis::hdel(store, "h", "a")?, redis::hlen(store, "h")?), (1, 1));

    assert_eq!((redis::rpush(store, "l", [2, 3, 4, 5])?, redis::lpush(store, "l", 1)?), (4, 5));
    assert_eq!((redis::lpop(store, "l")?, redis::rpop(store, "l")?), (Some(1), Some(5)));
    redis::ltrim(store, "l", 1, -1)?;
    assert_eq!((redis::lrange(store, "l", 0, -1)?, redis::llen(store, "l")?), (vec![3, 4], 2));

    assert_eq!((redis::sadd(store, "m", ["a", "b"])?, redis::srem(store, "m", "a")?), (2, 1));
    assert!(redis::sismember(store, "m", "b")? && redis::scard(store, "m")? == 1);
    assert_eq!(redis::smembers::<String>(store, "m")?, ["b"]);

    assert!(redis::zadd(store, "z", 1.0, "a")? && redis::zadd(store, "z", f64::INFINITY, "c")?);
    assert_eq!((redis::zincr_by(store, "z", 2.5, "b")?, redis::zscore(store, "z", "a")?), (2.5, Some(1.0)));
    assert_eq!((redis::zrank(store, "z", "b")?, redis::zcount(store, "z", 1.0..2.5)?), (Some(1), 1));
    assert_eq!(redis::zrange(store, "z", -1, -1)?, [(text("c"), f64::INFINITY)]);
    assert_eq!(redis::zrange_by_score(store, "z", 2.0.., 1)?, [(text("b"), 2.5)]);
    assert_eq!((redis::zrem_range_by_score(store, "z", ..=2.5)?, redis::zrem(store, "z", "c")?), (2, 1));
    assert_eq!(redis::zcard(store, "z")?, 0);

    redis::xadd(store, "x", ("n", 1))?;
    let id = redis::xadd(store, "x", [("n", 2), ("m", 3)])?;
    assert_eq!((redis::xtrim(store, "x", 1)?, redis::xlen(store, "x")?), (1, 1));
    assert_eq!(redis::xrange(store, "x", "-", "+", 5)?, [(id, vec![(text("n"), 2), (text("m"), 3)])]);
    assert_eq!(redis::xrange::<i64>(store, "x", "-", "+", 0)?, []);

    assert!(redis::pfadd(store, "p", ["a", "b"])? && redis::pfcount(store, "p")? == 2);
    assert!(redis::geoadd(store, "g", 0.0, 0.0, "a")? && redis::geoadd(store, "g", 1.0, 0.0, "b")?);
    assert_eq!(redis::geodist(store, "g", "a", "b")?.map(|metres| metres as u32 / 1000), Some(111));
    Ok(())
}
