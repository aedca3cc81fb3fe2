//! Single commands, scripts and transactions on much data. Each scenario builds its data with small
//! commands, runs the large one, and checks the reply and what is left.

use outboard_tests::{Redis, Reply, command};
use serde_json::{Value, json};
use std::ops::Range;
use std::time::{Duration, Instant};

/// The time of the large command, or the error with which the server has refused it.
pub(super) type Outcome = Result<Duration, String>;
/// Takes a client with an empty database, and a size.
pub(super) type Scenario = fn(&mut Redis, usize) -> Outcome;

/// Number of elements that one command adds.
const BATCH: usize = 500;
/// Size from which a pipeline waits for its replies, in bytes.
const PIPELINE_BYTES: usize = 64 << 10;
const ELEMENT_BYTES: usize = 1_000;

/// Removes `size` members, the lower half of a sorted set.
pub(super) fn zremrangebyscore(client: &mut Redis, size: usize) -> Outcome {
    add(client, &["ZADD", "set"], 0..2 * size, |number| [number.to_string(), name(number)]);
    let (reply, took) = timed(client, ["ZREMRANGEBYSCORE", "set", "-inf", &format!("({size}")])?;
    assert_eq!([reply, client.call(["ZCARD", "set"])], [integer(size), integer(size)]);
    assert_eq!(client.call(["ZSCORE", "set", &name(size - 1)]), Reply::Nil);
    assert_eq!(client.call(["ZRANK", "set", &name(size)]), integer(0));
    Ok(took)
}

/// Stores a union with `size` members, a fifth of which are in both sets.
pub(super) fn zunionstore(client: &mut Redis, size: usize) -> Outcome {
    let both = size * 2 / 5..size * 3 / 5;
    add(client, &["ZADD", "one"], 0..both.end, |number| ["1".to_owned(), name(number)]);
    add(client, &["ZADD", "other"], both.start..size, |number| ["2".to_owned(), name(number)]);
    let (reply, took) = timed(client, ["ZUNIONSTORE", "union", "2", "one", "other"])?;
    assert_eq!(reply, integer(size));
    let counts = ["1", "2", "3"].map(|score| client.call(["ZCOUNT", "union", score, score]));
    assert_eq!(counts, [both.start, size - both.end, both.len()].map(integer));
    Ok(took)
}

/// Removes `size` elements of 1 KB from a list. The rest is a tenth of that, and too long to copy.
pub(super) fn ltrim(client: &mut Redis, size: usize) -> Outcome {
    let kept = size / 10;
    add(client, &["RPUSH", "list"], 0..size + kept, |number| [element(number)]);
    let (reply, took) = timed(client, ["LTRIM", "list", &size.to_string(), "-1"])?;
    assert_eq!([reply, client.call(["LLEN", "list"])], [Reply::ok(), integer(kept)]);
    for index in [0, kept / 2, kept - 1] {
        assert_eq!(client.call(["LINDEX", "list", &index.to_string()]), Reply::bulk(element(size + index)));
    }
    Ok(took)
}

/// Searches `size` elements of 1 KB for one that is in the middle and at the end.
pub(super) fn lrem(client: &mut Redis, size: usize) -> Outcome {
    let middle = size / 2;
    add(client, &["RPUSH", "list"], 0..size, |number| [element(if number == size - 1 { middle } else { number })]);
    let (reply, took) = timed(client, ["LREM", "list", "0", &element(middle)])?;
    assert_eq!([reply, client.call(["LLEN", "list"])], [integer(2), integer(size - 2)]);
    assert_eq!(client.call(["LINDEX", "list", &middle.to_string()]), Reply::bulk(element(middle + 1)));
    assert_eq!(client.call(["LINDEX", "list", "-1"]), Reply::bulk(element(size - 2)));
    Ok(took)
}

/// Delivers `size` entries of a stream to one consumer, without COUNT.
pub(super) fn xreadgroup(client: &mut Redis, size: usize) -> Outcome {
    let id = |number: usize| format!("{}-0", 1_700_000_000_000 + number);
    assert_eq!(client.call(["XGROUP", "CREATE", "stream", "group", "0", "MKSTREAM"]), Reply::ok());
    let entries = (0..size).map(|number| command(["XADD", "stream", &id(number), "job", &name(number)]));
    pipeline(client, entries).expect("the entries are added");
    let (reply, took) = timed(client, ["XREADGROUP", "GROUP", "group", "ana", "STREAMS", "stream", ">"])?;
    let pair = |first: &str, second| Reply::Array(vec![Reply::bulk(first), second]);
    let entries = (0..size).map(|number| pair(&id(number), pair("job", Reply::bulk(name(number)))));
    assert!(reply == Reply::Array(vec![pair("stream", Reply::Array(entries.collect()))]), "other entries arrived");
    let consumers = Reply::Array(vec![pair("ana", Reply::bulk(size.to_string()))]);
    let pending = vec![integer(size), Reply::bulk(id(0)), Reply::bulk(id(size - 1)), consumers];
    assert_eq!(client.call(["XPENDING", "stream", "group"]), Reply::Array(pending));
    Ok(took)
}

/// Deletes `size` keys with one command.
pub(super) fn del(client: &mut Redis, size: usize) -> Outcome {
    add(client, &["MSET"], 0..size + 1, |number| [name(number), "value".to_owned()]);
    let (reply, took) = timed(client, ["DEL".to_owned()].into_iter().chain((0..size).map(name)))?;
    assert_eq!(reply, integer(size));
    assert_eq!(client.call(["KEYS", "*"]), Reply::Array(vec![Reply::bulk(name(size))]));
    Ok(took)
}

/// A script decodes an array of small objects with `size` bytes, and encodes it again.
pub(super) fn cjson(client: &mut Redis, size: usize) -> Outcome {
    let object = |id: usize| json!({"id": 1_000_000 + id, "name": name(id), "tags": ["mail", "urgent"], "done": false});
    let document: Value = (0..size / (object(0).to_string().len() + 1)).map(object).collect();
    let script = "return cjson.encode(cjson.decode(ARGV[1]))";
    let (reply, took) = timed(client, ["EVAL", script, "0", &document.to_string()])?;
    let Reply::Bulk(text) = reply else { panic!("{reply:?}") };
    assert!(serde_json::from_slice::<Value>(&text).expect("the reply is JSON") == document, "the document differs");
    Ok(took)
}

/// A script sets `size` keys.
pub(super) fn script_of_sets(client: &mut Redis, size: usize) -> Outcome {
    let script = "for i = 1, tonumber(ARGV[1]) do redis.call('set', 'job:' .. i, 'value') end";
    let (reply, took) = timed(client, ["EVAL", script, "0", &size.to_string()])?;
    assert_eq!([reply, client.call(["DBSIZE"])], [Reply::Nil, integer(size)]);
    Ok(took)
}

/// A transaction sets `size` keys.
pub(super) fn multi_of_sets(client: &mut Redis, size: usize) -> Outcome {
    assert_eq!(client.call(["MULTI"]), Reply::ok());
    pipeline(client, (0..size).map(|number| command(["SET", &name(number), "value"])))?;
    let (reply, took) = timed(client, ["EXEC"])?;
    assert!(reply == Reply::Array(vec![Reply::ok(); size]), "a command has failed");
    assert_eq!(client.call(["DBSIZE"]), integer(size));
    Ok(took)
}

/// A key or member of 12 bytes.
fn name(number: usize) -> String {
    format!("job:{number:08}")
}

fn element(number: usize) -> String {
    let name = name(number);
    ".".repeat(ELEMENT_BYTES - name.len()) + &name
}

fn integer(number: usize) -> Reply {
    Reply::Integer(number as i64)
}

/// Sends commands that begin with `head` and go on with the words of some of the numbers.
fn add<const N: usize>(client: &mut Redis, head: &[&str], numbers: Range<usize>, words: impl Fn(usize) -> [String; N]) {
    let batches = numbers.clone().step_by(BATCH).map(|first| first..numbers.end.min(first + BATCH));
    let head = || head.iter().map(|word| word.to_string());
    pipeline(client, batches.map(|batch| command(head().chain(batch.flat_map(&words))))).expect("the data is added");
}

/// Sends encoded commands, and returns the first error.
fn pipeline(client: &mut Redis, commands: impl Iterator<Item = Vec<u8>>) -> Result<(), String> {
    let mut commands = commands.peekable();
    while commands.peek().is_some() {
        let (mut bytes, mut count) = (Vec::new(), 0);
        while let Some(command) = commands.next_if(|_| bytes.len() < PIPELINE_BYTES) {
            bytes.extend(command);
            count += 1;
        }
        client.send(&bytes).expect("the server is reachable");
        (0..count).try_for_each(|_| accepted(client).map(drop))?;
    }
    Ok(())
}

fn timed<A: AsRef<[u8]>>(client: &mut Redis, words: impl IntoIterator<Item = A>) -> Result<(Reply, Duration), String> {
    let request = command(words);
    let began = Instant::now();
    // A server may refuse a request and close the connection before it has read all of it.
    client.send(&request).ok();
    Ok((accepted(client)?, began.elapsed()))
}

/// Reads a reply that is not an error.
fn accepted(client: &mut Redis) -> Result<Reply, String> {
    let reply = client.reply().map_err(|error| format!("no reply: {error}"))?;
    if let Reply::Error(text) = reply { Err(text) } else { Ok(reply) }
}
