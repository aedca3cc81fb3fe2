//! REPLCONF and SYNC, as far as `redis-cli --rdb` uses them. `tasks/rdb.rs` sends the file.

use crate::access::categories::Categories;
use crate::access::rules::Described;
use crate::commands::context::call::Call;
use crate::commands::context::errors::SYNTAX;
use crate::commands::context::expected::ReplyKind;
use crate::replies::admission::Concurrency;
use bytes::Bytes;

const NO_REPLICAS: &[u8] = b"ERR Outboard has no Redis replicas; redis-cli --rdb FILE gets a snapshot";
const NOT_EVERYTHING: &[u8] = b"NOPERM an RDB file has all keys, so its user must be allowed to run DUMP";
const NOT_ALL_KEYS: &[u8] = b"NOPERM an RDB file has all keys, so its user must not have key patterns";

/// REPLCONF option value [option value ...]
pub(crate) fn configure(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let (options, []) = arguments[1..].as_chunks() else { return call.reply_error(SYNTAX.as_bytes()) };
    for [option, value] in options {
        match &option.to_ascii_lowercase()[..] {
            b"capa" => {}
            b"rdb-only" => call.session.wants_only_rdb = value == "1",
            _ => return call.reply_error(NO_REPLICAS),
        }
    }
    call.reply(|writer| writer.ok());
}

/// SYNC. A replica is refused, because it would wait for changes and serve old data meanwhile.
pub(crate) fn sync(call: &mut Call<'_>, _: Vec<Bytes>) {
    let categories = Categories::of_command("dump").expect("Redis has it");
    let dump = Described { name: "dump", categories, classes: Categories::READ, module: None };
    if call.session.patterns().is_some() {
        call.reply_error(NOT_ALL_KEYS);
    } else if call.session.user.as_ref().is_some_and(|user| !user.rights.rules.allow(&dump)) {
        call.reply_error(NOT_EVERYTHING);
    } else if !call.session.wants_only_rdb {
        call.reply_error(NO_REPLICAS);
    } else if !call.is_muted {
        call.listener.rdb_files.push(call.expect(ReplyKind::RdbFile, Concurrency::Alone, 0));
    }
}
