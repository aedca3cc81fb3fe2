//! FUNCTION DUMP and FUNCTION RESTORE. Their payload is that of Redis 7.2: the source of each
//! library as in an RDB file, and the footer of DUMP.

use outboard_sdk::{ReadAccess, Result, Store, Value, View, command};
use redis_rdb::read::{Fixed, Input};
use redis_rdb::{Version, code, payload};

use super::change::{Change, Policy};
use super::{stored, too_many_arguments};

/// FUNCTION DUMP -- all libraries, for FUNCTION RESTORE here or at a Redis.
#[command(read, name = "FUNCTION|DUMP")]
pub(super) fn function_dump(store: &View) -> Result<Vec<u8>> {
    let mut dump = Vec::new();
    for name in stored::visible(store) {
        dump.push(code::LIBRARY);
        redis_rdb::write::string(&mut dump, &stored::source(store, &name)).expect("a vector takes all bytes");
    }
    payload::seal(&mut dump, Version::REDIS_7_2);
    Ok(dump)
}

/// FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE] -- loads all libraries of a dump, or none.
#[command(write, name = "FUNCTION|RESTORE")]
pub(super) fn function_restore(store: &mut Store, dump: Value, options: Vec<Value>) -> Result<()> {
    restoring(&store.view(), &dump, &options)?.apply(store)
}

/// Returns the change that FUNCTION RESTORE makes.
pub(super) fn restoring(store: &View, dump: &[u8], options: &[Value]) -> Result<Change> {
    let mut change = Change::new(policy(options)?);
    let (mut body, _) = payload::open(dump).ok_or("ERR DUMP payload version or checksum are wrong")?;
    let length = body.len() as u64;
    let mut input = Input::of_payload(&mut body);
    while input.offset() < length {
        if input.byte().ok() != Some(code::LIBRARY) {
            return Err("ERR given type is not a function".into());
        }
        let source = input.word().ok().and_then(|word| word.ok()).ok_or("ERR Failed loading library payload")?;
        change.add(store, source)?;
    }
    Ok(change)
}

fn policy(options: &[Value]) -> Result<Policy> {
    match options {
        [] => Ok(Policy::Append),
        [word] if word.eq_ignore_ascii_case(b"APPEND") => Ok(Policy::Append),
        [word] if word.eq_ignore_ascii_case(b"REPLACE") => Ok(Policy::Replace),
        [word] if word.eq_ignore_ascii_case(b"FLUSH") => Ok(Policy::Flush),
        [_] => Err("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.".into()),
        _ => Err(too_many_arguments("restore")),
    }
}
