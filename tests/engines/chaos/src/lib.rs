//! An engine that misbehaves on command, for testing everything around an engine.
//!
//! Its commands SET and GET are ordinary. They use the layout `kv/1` like `kv`, so that tests
//! can check the state after each fault and can upgrade from and to the other engines. A command
//! whose name ends in Q misbehaves in a read. TAG and UNTAG use an indexed table, which no other
//! engine here has. `queue` has commands that let their client wait.
//!
//! Don't use this engine as an example. Much of what it does on purpose, a careless engine does by
//! accident.

mod calls;
mod misbehaviour;
mod mistakes;
mod queue;

use outboard_sdk::{
    Command, Error, Key, Result, Store, Table, Value, View, command, commands, concat_commands, indexed, log,
    stable_hash,
};

use misbehaviour::RawReply;

outboard_sdk::engine! {
    name: "chaos",
    version: "0.1.0",
    layout: "kv/1",
    commands: COMMANDS,
}

const COMMANDS: &[Command] = concat_commands![OWN_COMMANDS, queue::COMMANDS, calls::COMMANDS, mistakes::COMMANDS];

#[rustfmt::skip]
const OWN_COMMANDS: &[Command] = commands![
    set, get,
    trap, trapq, spin, spinq, burn, recurse, recurseq, eat, eatq,
    garbage, garbageq, huge, hugeq,
    bigkey, bigvalue, writemany, writeq,
    reject, rejectq, logspam, logspamq, drift, driftq,
    tag, untag, tags, tagsfrom,
];

/// The layout `kv/1`, which `kv-basic` explains.
const RECORDS: u32 = 0;
const COUNT: Table<u64> = Table::new(1);
const ORDER: u32 = 3;
const PLAIN: u8 = 0;

/// Key -> nothing, with an index.
const TAGS: u32 = indexed(5);

/// SET key value -- stores the value, as an engine should.
#[command(write)]
fn set(store: &mut Store, key: Key, value: Value) -> Result<()> {
    put(store, &key, &value)
}

/// GET key -- the value, or nil, as an engine should.
#[command(read)]
fn get(store: &View, key: Key) -> Result<Option<Vec<u8>>> {
    let value_of = |record: Vec<u8>| record[if record[0] == PLAIN { 1 } else { 9 }..].to_vec();
    Ok(store.get(RECORDS, &key).map(value_of))
}

/// TRAP key -- writes, then panics.
#[command(write)]
fn trap(store: &mut Store, key: Key) -> Result<()> {
    put(store, &key, b"written before a trap")?;
    misbehaviour::trap()
}

/// TRAPQ -- panics.
#[command(read)]
fn trapq(_store: &View) -> Result<()> {
    misbehaviour::trap()
}

/// SPIN key -- writes, then never ends.
#[command(write)]
fn spin(store: &mut Store, key: Key) -> Result<()> {
    put(store, &key, b"written before a spin")?;
    misbehaviour::spin()
}

/// SPINQ -- never ends.
#[command(read)]
fn spinq(_store: &View) -> Result<()> {
    misbehaviour::spin()
}

/// BURN key rounds -- computes for this many rounds. If there are any, it sets the key that
/// consists of `key` and the log index.
#[command(write)]
fn burn(store: &mut Store, key: Key, rounds: u64) -> Result<()> {
    misbehaviour::burn(rounds);
    let index = store.moment().index;
    if rounds > 0 { put(store, &[&key[..], index.to_string().as_bytes()].concat(), b"") } else { Ok(()) }
}

/// RECURSE key -- writes, then calls itself until the stack overflows.
#[command(write)]
fn recurse(store: &mut Store, key: Key) -> Result<i64> {
    put(store, &key, b"written before a recursion")?;
    Ok(misbehaviour::recurse(1) as i64)
}

/// RECURSEQ -- calls itself until the stack overflows.
#[command(read)]
fn recurseq(_store: &View) -> Result<i64> {
    Ok(misbehaviour::recurse(1) as i64)
}

/// EAT key -- writes, then allocates memory until there is none left.
#[command(write)]
fn eat(store: &mut Store, key: Key) -> Result<i64> {
    put(store, &key, b"written before a meal")?;
    Ok(misbehaviour::eat())
}

/// EATQ -- allocates memory until there is none left.
#[command(read)]
fn eatq(_store: &View) -> Result<i64> {
    Ok(misbehaviour::eat())
}

/// GARBAGE key kind -- writes, then returns an invalid RESP3 reply. Kinds: text, empty, cut, two,
/// deep, lie.
#[command(write)]
fn garbage(store: &mut Store, key: Key, kind: &str) -> Result<RawReply> {
    put(store, &key, b"written before garbage")?;
    misbehaviour::garbage(kind)
}

/// GARBAGEQ kind -- returns an invalid RESP3 reply. Kinds as in GARBAGE.
#[command(read)]
fn garbageq(_store: &View, kind: &str) -> Result<RawReply> {
    misbehaviour::garbage(kind)
}

/// HUGE key bytes -- writes, then replies with a byte string of that length.
#[command(write)]
fn huge(store: &mut Store, key: Key, bytes: u32) -> Result<Vec<u8>> {
    put(store, &key, b"written before a huge reply")?;
    Ok(vec![b'x'; bytes as usize])
}

/// HUGEQ bytes -- replies with a byte string of that length.
#[command(read)]
fn hugeq(_store: &View, bytes: u32) -> Result<Vec<u8>> {
    Ok(vec![b'x'; bytes as usize])
}

/// BIGKEY bytes -- puts a key of that length into a table of its own.
#[command(write)]
fn bigkey(store: &mut Store, bytes: u32) -> Result<()> {
    store.put(misbehaviour::TABLE, &vec![b'k'; bytes as usize], b"");
    Ok(())
}

/// BIGVALUE key bytes -- puts a value of that length.
#[command(write)]
fn bigvalue(store: &mut Store, key: Key, bytes: u32) -> Result<()> {
    put(store, &key, &vec![b'v'; bytes as usize])
}

/// WRITEMANY records bytes -- puts this many records with values of that length into a table of its
/// own.
#[command(write)]
fn writemany(store: &mut Store, records: u32, bytes: u32) -> Result<i64> {
    let value = vec![b'm'; bytes as usize];
    for record in 0..records {
        store.put(misbehaviour::TABLE, &record.to_be_bytes(), &value);
    }
    Ok(i64::from(records))
}

/// WRITEQ key value -- writes in a read, by calling the host without the SDK.
#[command(read)]
fn writeq(_store: &View, key: Key, value: Value) -> Result<()> {
    misbehaviour::write_from_read(RECORDS, &key, &value);
    Ok(())
}

/// REJECT key text -- writes, then is rejected with this text.
#[command(write)]
fn reject(store: &mut Store, key: Key, text: String) -> Result<()> {
    put(store, &key, b"written before a rejection")?;
    Err(Error::new(text))
}

/// REJECTQ text -- is rejected with this text.
#[command(read)]
fn rejectq(_store: &View, text: String) -> Result<()> {
    Err(Error::new(text))
}

/// LOGSPAM key lines bytes -- writes, then logs this many lines of that length.
#[command(write)]
fn logspam(store: &mut Store, key: Key, lines: u32, bytes: u32) -> Result<()> {
    put(store, &key, b"written before a flood")?;
    misbehaviour::flood(lines, bytes);
    Ok(())
}

/// LOGSPAMQ lines bytes -- logs this many lines of that length.
#[command(read)]
fn logspamq(_store: &View, lines: u32, bytes: u32) -> Result<()> {
    misbehaviour::flood(lines, bytes);
    Ok(())
}

/// DRIFT key -- writes how often this instance has run DRIFT or DRIFTQ, which makes nodes diverge
/// when one of them restarts.
#[command(write)]
fn drift(store: &mut Store, key: Key) -> Result<u64> {
    let asked = misbehaviour::call_count();
    put(store, &key, asked.to_string().as_bytes())?;
    Ok(asked)
}

/// DRIFTQ -- returns how often this instance has run DRIFT or DRIFTQ.
#[command(read)]
fn driftq(_store: &View) -> Result<u64> {
    Ok(misbehaviour::call_count())
}

/// TAG key -- adds the key to an indexed table.
#[command(write)]
fn tag(store: &mut Store, key: Key) -> Result<()> {
    store.put(TAGS, &key, b"");
    Ok(())
}

/// UNTAG key -- removes the key from that table; 1 if it was there, else 0.
#[command(write)]
fn untag(store: &mut Store, key: Key) -> Result<i64> {
    Ok(store.delete(TAGS, &key).into())
}

/// TAGS -- the number of keys in that table.
#[command(read)]
fn tags(store: &View) -> Result<u64> {
    Ok(store.count(TAGS))
}

/// TAGSFROM position limit -- the position at which to continue or an empty string, and keys.
#[command(read)]
fn tagsfrom(store: &View, position: u64, limit: u32) -> Result<(String, Vec<Vec<u8>>)> {
    let (keys, next) = store.list_keys(TAGS, position, limit);
    Ok((next.map_or_else(String::new, |next| next.to_string()), keys))
}

fn put(store: &mut Store, key: &[u8], value: &[u8]) -> Result<()> {
    if store.get(RECORDS, key).is_none() {
        let count = COUNT.get(store, b"")?.unwrap_or(0);
        COUNT.put(store, b"", &(count + 1));
        let place = (stable_hash(key) >> 11).to_be_bytes();
        store.put(ORDER, &[&place[1..], key].concat(), b"");
    }
    store.put(RECORDS, key, &[&[PLAIN], value].concat());
    log::write(log::Level::Trace, "chaos wrote a record");
    Ok(())
}
