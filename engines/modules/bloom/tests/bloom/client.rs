//! Sends binary commands to a native engine, and decodes their replies.

use outboard_sdk::testing::{TestEngine, run_script};
use redis_rdb::module::{Field, TypeId};
use redis_rdb::payload;

/// The cursor and the bytes of a chunk.
pub(crate) type Chunk = (i64, Vec<u8>);

/// An engine with the default limits of a cluster.
pub(crate) fn engine() -> TestEngine {
    run_script(&outboard_bloom::ENGINE, ".limits full")
}

/// Sends the words of a text, and then further arguments.
pub(crate) fn send(engine: &mut TestEngine, text: &str, more: &[Vec<u8>]) -> Result<Vec<u8>, String> {
    let words = text.split_whitespace().map(|word| word.as_bytes().to_vec());
    engine.call_owned(words.chain(more.iter().cloned()).collect())
}

/// Returns how many of the answers of a command are true.
pub(crate) fn count(engine: &mut TestEngine, text: &str, items: &[Vec<u8>]) -> usize {
    let reply = send(engine, text, items).expect(text);
    reply.windows(2).filter(|pair| pair == b"#t").count()
}

pub(crate) fn items(prefix: &str, count: usize) -> Vec<Vec<u8>> {
    (0..count).map(|number| format!("{prefix}{number}").into_bytes()).collect()
}

pub(crate) fn scan_chunk(engine: &mut TestEngine, key: &str, cursor: i64) -> Result<Chunk, String> {
    let reply = send(engine, &format!("BF.SCANDUMP {key} {cursor}"), &[])?;
    let (cursor, rest) = split_number(reply.strip_prefix(b"*2\r\n").expect("a pair"));
    Ok((cursor, bulk(rest)))
}

/// Returns all chunks of a filter, beginning with its header.
pub(crate) fn scan(engine: &mut TestEngine, key: &str) -> Vec<Chunk> {
    let mut chunks: Vec<Chunk> = Vec::new();
    loop {
        let cursor = chunks.last().map_or(0, |(cursor, _)| *cursor);
        match scan_chunk(engine, key, cursor).expect("the key has a filter") {
            (0, _) => return chunks,
            chunk => chunks.push(chunk),
        }
    }
}

pub(crate) fn load_chunk(engine: &mut TestEngine, key: &str, (cursor, bytes): &Chunk) -> Result<(), String> {
    send(engine, &format!("BF.LOADCHUNK {key} {cursor}"), std::slice::from_ref(bytes)).map(drop)
}

pub(crate) fn dump(engine: &mut TestEngine, key: &str) -> Vec<u8> {
    bulk(&engine.call(&["DUMP", key]).expect("the key can be dumped"))
}

pub(crate) fn restore(engine: &mut TestEngine, key: &str, payload: &[u8]) -> Result<(), String> {
    engine.call(&[b"RESTORE", key.as_bytes(), b"0", payload, b"REPLACE"]).map(drop)
}

/// Returns a payload for RESTORE.
pub(crate) fn payload_of(version: u64, fields: &[Field<'_>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for field in fields {
        field.append(&mut bytes);
    }
    payload::of_module(TypeId::new(b"MBbloom--", version).expect("a valid name"), &bytes)
}

/// Runs a function while the module is removed. Like a restart, this leaves it only its keys.
pub(crate) fn without_module<T>(engine: &mut TestEngine, run: impl FnOnce(&mut TestEngine) -> T) -> T {
    engine.upgrade(&redis_commands::ENGINE);
    let result = run(engine);
    engine.upgrade(&outboard_bloom::ENGINE);
    result
}

/// Splits a reply after its first line, which has a sign and a number.
fn split_number(reply: &[u8]) -> (i64, &[u8]) {
    let end = reply.iter().position(|byte| *byte == b'\r').expect("a line");
    (String::from_utf8_lossy(&reply[1..end]).parse().expect("a number"), &reply[end + 2..])
}

fn bulk(reply: &[u8]) -> Vec<u8> {
    let (length, rest) = split_number(reply);
    rest[..length as usize].to_vec()
}
