//! Commands that move a filter of any size in chunks.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Command, Key, Result, Store, Value, View, command, commands};

use super::{NOT_FOUND, edit, read};
use crate::chunks::{self, HEADER_CURSOR};

pub(crate) const COMMANDS: &[Command] = commands![scandump, loadchunk];

/// BF.SCANDUMP key cursor -- returns the next cursor and chunk. The first and the last cursor are
/// 0.
#[command(read, name = "BF.SCANDUMP")]
fn scandump(store: &View, key: Key, cursor: Value) -> Result<(i64, Vec<u8>)> {
    let (filter, parts) = read(store, &key)?.ok_or(NOT_FOUND)?;
    Ok(match parse_i64(&cursor).ok_or("Second argument must be numeric")? {
        0 => (HEADER_CURSOR, chunks::header(&filter)),
        cursor => chunks::next(&filter, &parts, cursor).unwrap_or((0, Vec::new())),
    })
}

/// BF.LOADCHUNK key cursor chunk -- restores a chunk that BF.SCANDUMP has returned with this
/// cursor.
#[command(write, name = "BF.LOADCHUNK")]
fn loadchunk(store: &mut Store, key: Key, cursor: Value, chunk: Value) -> Result<()> {
    let cursor = parse_i64(&cursor).ok_or("ERR Second argument must be numeric")?;
    let mut entry = edit(store, &key)?;
    match &mut entry.value {
        Some(filter) => chunks::load(filter, &mut entry.parts, cursor, &chunk)?,
        None if cursor == HEADER_CURSOR => entry.value = Some(chunks::from_header(&chunk)?),
        None => return Err(NOT_FOUND),
    }
    entry.save("bf.loadchunk")
}
