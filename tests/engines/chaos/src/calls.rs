//! Commands that make the host calls which a test dictates, with and without the SDK's buffer.

use outboard_sdk::bindings::outboard::engine::{buffer, changes, tables};
use outboard_sdk::{Command, Error, Result, Store, Value, command, commands};

use crate::TAGS;

pub(crate) const COMMANDS: &[Command] = commands![calls, lend];

/// CALLS [function key length]... -- what the functions return. A value has this many bytes, which
/// count up from its length.
#[command(write)]
fn calls(store: &mut Store, words: Vec<Value>) -> Result<Vec<Option<Vec<u8>>>> {
    let mut results = Vec::new();
    for [function, key, length] in words.as_chunks().0 {
        let length = length.iter().fold(0, |number, digit| 10 * number + u32::from(digit - b'0'));
        let value: Vec<u8> = (length..2 * length).map(|byte| byte as u8).collect();
        match &function[..] {
            b"put" => store.put(TAGS, key, &value),
            b"raw-put" => tables::put(TAGS, key, &value),
            b"remove" => store.remove(TAGS, key),
            b"clear" => store.clear(TAGS),
            b"notify" => store.notify("queued", key),
            b"raw-notify" => changes::report(0, key, "direct"),
            b"wake" => store.wake(&key[..], length.into()),
            b"get" => results.push(store.get(TAGS, key)),
            b"raw-get" => results.push(tables::get(TAGS, key)),
            b"head" => results.push(store.head(TAGS, key).map(|head| shown(head.value_len() as u32, head.bytes()))),
            b"raw-head" => results.push(tables::head(TAGS, key).map(|(length, bytes)| shown(length, &bytes))),
            b"delete" => results.push(store.delete(TAGS, key).then(Vec::new)),
            b"count" => results.push(Some(vec![tables::count(TAGS) as u8])),
            b"scan" => results.push(store.scan(TAGS, key, None, 1).pop().map(|(_, value)| value)),
            _ => return Err(Error::SYNTAX),
        }
    }
    Ok(results)
}

/// The head of a value as a result of CALLS.
fn shown(length: u32, first: &[u8]) -> Vec<u8> {
    [&length.to_le_bytes(), first].concat()
}

/// LEND bytes offset queue [function...] -- lends a buffer with this size and this queue, whose
/// address is wrong by the offset, and calls functions of `buffer`. The instance is useless afterwards.
#[command(write)]
fn lend(_: &mut Store, bytes: u32, offset: u32, queue: Value, functions: Vec<Value>) -> Result<()> {
    let mut lent = b"+OK\r\n".to_vec();
    lent.resize(4 << 10, 0);
    lent.extend_from_slice(&queue);
    lent.resize(bytes as usize, 0);
    buffer::lend((lent.as_ptr() as u32).wrapping_add(offset), lent.leak());
    for function in functions {
        match &function[..] {
            b"get" => _ = buffer::get(0, b"k", false),
            b"head" => _ = buffer::head(0, b"k"),
            b"long-value" => _ = buffer::long_value(),
            _ => buffer::long_reply(b":1\r\n"),
        }
    }
    Ok(())
}
