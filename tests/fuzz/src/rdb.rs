//! Targets for the RDB format: the payloads of RESTORE, and the files that import reads.

use crate::engine::call;
use bytes::Bytes;
use outboard_client::Reply;
use outboard_interchange::search::{Definition, read_saved};
use outboard_sdk::testing::TestEngine;
use redis_rdb::module::{Field, TypeId};
use redis_rdb::read::{File, Item, Record};
use redis_rdb::{Version, payload, spool_in_memory};
use std::io;

/// Commands that read and change a value of some type. On other types they fail.
const COMMANDS: &str = "STRLEN k; LRANGE k 0 -1; RPOP k; SMEMBERS k; SPOP k; ZRANGE k 0 -1 WITHSCORES; ZPOPMIN k; \
    HGETALL k; HDEL k a; XINFO STREAM k FULL; XINFO GROUPS k; XREADGROUP GROUP g ana STREAMS k 0; \
    XREADGROUP GROUP g ben STREAMS k >; XAUTOCLAIM k g ben 0 0; XADD k * a b; XTRIM k MAXLEN 1; \
    XGROUP DELCONSUMER k g ana; XGROUP DESTROY k g; DUMP k; COPY k l; MEMORY USAGE k; DEL k";
/// The test bench refuses longer replies and arguments than a mebibyte.
const STRING_BYTES_MAX: usize = 256 << 10;

/// Restores the bytes after the first one, which is `V` for a payload of Valkey. They get a right
/// checksum. A value that is accepted must survive a dump, and work with the commands of its type.
pub fn restore(bytes: &[u8]) -> bool {
    let Some((dialect, body)) = bytes.split_first() else { return false };
    let mut given = body.to_vec();
    payload::seal(&mut given, if *dialect == b'V' { Version::VALKEY_9 } else { Version::REDIS_8_8 });
    let engine = &mut TestEngine::new(&redis_engine::ENGINE);
    if call(engine, &[b"RESTORE", b"k", b"0", &given]).is_none() {
        assert_eq!(engine.tables().records().count(), 0, "a refused payload leaves nothing");
        return false;
    }
    let stored: usize = engine.tables().records().map(|(_, _, value)| value.len()).sum();
    let length = call(engine, &[b"STRLEN", b"k"]).and_then(|reply| parse(reply).as_integer()).unwrap_or(0);
    if stored.max(length as usize) > STRING_BYTES_MAX {
        return true;
    }
    let dump = |engine: &mut TestEngine, key: &[u8]| parse(call(engine, &[b"DUMP", key])?).into_bytes();
    // All fields of a hash may have expired.
    if let Some(dumped) = dump(engine, b"k") {
        call(engine, &[b"RESTORE", b"copy", b"0", &dumped]).expect("the engine accepts its own payload");
        assert_eq!(dump(engine, b"copy"), Some(dumped), "a copy has the same payload");
    }
    for line in COMMANDS.split("; ") {
        call(engine, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    }
    true
}

fn parse(reply: Vec<u8>) -> Reply {
    Reply::parse(&Bytes::from(reply)).expect("the reply was checked")
}

/// The pieces of a module's value must add up to fields that are written as they were read.
fn check(fields: &mut Vec<u8>, item: Item) -> io::Result<()> {
    let Item::Module { id, fields: piece, more } = item else { return Ok(()) };
    assert_eq!(TypeId::new(id.name().as_bytes(), id.version().into()), Some(id));
    fields.extend(piece);
    if !more {
        let (mut rest, mut again) = (&fields[..], Vec::new());
        std::iter::from_fn(|| Field::take(&mut rest)).for_each(|field| field.append(&mut again));
        assert_eq!(again, std::mem::take(fields));
    }
    Ok(())
}

/// Reads the definitions of search indexes: a reply to FT.INFO, or the number of an encoding and the
/// fields that RediSearch saves. Each command must be one line of printable text.
pub fn indexes(bytes: &[u8]) -> bool {
    let mut check = |definition: Definition| {
        let index = definition.into_index(None);
        assert!(index.script().concat().bytes().all(|byte| (b' '..=b'~').contains(&byte)));
        assert_eq!(index.to_json()["arguments"].as_array().map(Vec::len), Some(index.arguments.len()));
    };
    match (Reply::parse(&Bytes::copy_from_slice(bytes)), bytes.split_first()) {
        (Ok(info), _) => Definition::from_info(&info).map(check).is_ok(),
        (Err(_), Some((encoding, fields))) => read_saved((*encoding).into(), fields, &mut check).is_ok(),
        (Err(_), None) => false,
    }
}

/// Reads a file with all its values.
pub fn file(mut bytes: &[u8]) -> bool {
    let mut read = || -> io::Result<()> {
        let mut file = File::open(&mut bytes)?;
        let mut fields = Vec::new();
        loop {
            match file.record()? {
                Record::Key { value, .. } => {
                    file.value(value, &spool_in_memory, &mut |item| check(&mut fields, item))?
                }
                Record::End(_) => return Ok(()),
                Record::Foreign(..) | Record::Library(_) | Record::ModuleData(..) | Record::KeyMetadata => {}
            }
        }
    };
    read().is_ok()
}
