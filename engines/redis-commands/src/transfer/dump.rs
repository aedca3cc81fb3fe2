//! DUMP, which writes the pieces of a value in the format of Redis.

use outboard_sdk::{Command, Key, Result, View, command, commands};
use redis_rdb::write::{self, EXPIRING_HASH, Value};
use redis_rdb::{Version, payload, spool_in_memory};

use super::export::fill;
use super::{Piece, Place, modules};
use crate::keyspace::{self, Kind, Parts};
use crate::stream;
use outboard_lua::codec::Reader;

pub(super) const COMMANDS: &[Command] = commands![dump];

const IS_KNOWN: &str = "the encoder knows every piece of this engine";

/// DUMP key -- the value in the format of Redis, for RESTORE; nil if there is no such key.
#[command(read)]
fn dump(store: &View, key: Key) -> Result<Option<Vec<u8>>> {
    let Some(record) = keyspace::live(store, &key) else { return Ok(None) };
    let (mut body, mut version) = (Vec::new(), Version::REDIS_7_2);
    if record.kind == Kind::Custom {
        return modules::dump(*store, &key, &record).map(Some);
    }
    if record.kind == Kind::Stream
        && stream::needs_redis_8_8(&mut Reader(record.body()), Parts::new(*store, record.owner))
    {
        version = Version::REDIS_8_8;
    }
    let (mut next, mut begun) = (Some(Place::default()), None);
    while let Some(place) = next {
        let mut piece = Piece { kept: Some(Vec::new()), ..Piece::new(*store, record.kind.name()) };
        next = fill(&mut piece, *store, &record, place);
        let words: Vec<&[u8]> = piece.kept.iter().flatten().map(Vec::as_slice).collect();
        let piece =
            write::Piece { kind: piece.kind.as_bytes(), length: piece.length, words: &words, more: next.is_some() };
        if piece.kind == EXPIRING_HASH {
            version = Version::REDIS_7_4;
        }
        let begin = || Value::begin(&mut body, None, piece, version, &spool_in_memory).expect(IS_KNOWN);
        begun = begun.unwrap_or_else(begin).add(&mut body, piece, &spool_in_memory).expect(IS_KNOWN);
    }
    payload::seal(&mut body, version);
    Ok(Some(body))
}
