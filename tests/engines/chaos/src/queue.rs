//! Queues at which clients wait, for the simulator. `chaos-2` includes this file too.
//!
//! A queue is a string with one word for each element, so GET reads it and conversions keep it.
//! Replies have the command's log index, from which a test learns the order of all commands. For the
//! same reason, a word that goes back gets the log indexes of its DEQUEUE and of its return.

use outboard_sdk::{Command, Key, OneOrMore, ReadAccess, Result, Store, View, Wait, command, commands};

use crate::{PLAIN, RECORDS, put};

/// More than a session keeps of its replies.
const LARGE_BYTES: usize = 1_100_000;

pub(crate) const COMMANDS: &[Command] = commands![enqueue, dequeue, requeue, peek];

/// ENQUEUE key word flaw -- appends a word, and returns the log index. Flaws: none, silent (wakes
/// no client), front (prepends the word).
#[command(write)]
fn enqueue(store: &mut Store, key: Key, word: String, flaw: &str) -> Result<u64> {
    let mut words = load(&store.view(), &key);
    words.insert(if flaw == "front" { 0 } else { words.len() }, word);
    put(store, &key, words.join(" ").as_bytes())?;
    if flaw != "silent" {
        store.wake(&key, words.len() as u64);
    }
    Ok(store.moment().index)
}

/// DEQUEUE milliseconds flaw key [key ...] -- takes the first word of the first queue that has one,
/// or waits. Returns the word and the log index. A word that begins with 00 stands for a large
/// element, and gets more zeros in the reply. Flaws: none, final (declares no return).
#[command(write, waits)]
fn dequeue(store: &mut Store, timeout_ms: u64, flaw: &str, keys: OneOrMore<Key>) -> Result<Option<String>> {
    let Some((key, words)) = first_filled(&store.view(), timeout_ms, &keys) else { return Ok(None) };
    put(store, key, words[1..].join(" ").as_bytes())?;
    store.wake(key, words.len() as u64 - 1);

    let index = store.moment().index;
    if flaw != "final" {
        store.return_if_undelivered(key, ("REQUEUE", key, format!("{}/{index}", words[0])));
    }

    let zeros = if words[0].starts_with("00") { LARGE_BYTES } else { 0 };
    Ok(Some(["0".repeat(zeros), format!("{} {index}", words[0])].concat()))
}

/// REQUEUE key word -- undoes a DEQUEUE: prepends the word, with a hyphen and the log index.
#[command(write)]
fn requeue(store: &mut Store, key: Key, word: &str) -> Result<u64> {
    let mut words = load(&store.view(), &key);
    words.insert(0, format!("{word}-{}", store.moment().index));
    put(store, &key, words.join(" ").as_bytes())?;
    store.wake(&key, words.len() as u64);
    Ok(store.moment().index)
}

/// PEEK milliseconds key [key ...] -- is like DEQUEUE, but leaves the word in its queue.
#[command(read, waits)]
fn peek(store: &View, timeout_ms: u64, keys: OneOrMore<Key>) -> Result<Option<String>> {
    Ok(first_filled(store, timeout_ms, &keys).map(|(_, words)| format!("{} {}", words[0], store.moment().index)))
}

/// Returns the first queue that has words. If there is none, the client waits.
fn first_filled<'a>(store: &View, timeout_ms: u64, keys: &'a [Key]) -> Option<(&'a Key, Vec<String>)> {
    let found = keys.iter().map(|key| (key, load(store, key))).find(|(_, words)| !words.is_empty());
    if found.is_none() {
        store.wait(Wait::on(keys, timeout_ms));
    }
    found
}

fn load(store: &View, key: &[u8]) -> Vec<String> {
    let record = store.get(RECORDS, key).unwrap_or_default();
    let text = String::from_utf8_lossy(record.strip_prefix(&[PLAIN]).unwrap_or_default());
    text.split_ascii_whitespace().map(str::to_owned).collect()
}
