//! REPLCONF and SYNC, as far as `redis-cli --rdb` uses them. `tasks/rdb.rs` sends the file.

use crate::commands::context::call::Call;
use crate::commands::context::errors::SYNTAX;
use crate::commands::context::expected::ReplyKind;
use crate::replies::admission::Concurrency;
use bytes::Bytes;

const NO_REPLICAS: &[u8] = b"ERR Outboard has no Redis replicas; redis-cli --rdb FILE gets a snapshot";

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
    if !call.session.wants_only_rdb {
        call.reply_error(NO_REPLICAS);
    } else if !call.is_muted {
        call.listener.jobs.rdb_files.push((call.expect(ReplyKind::RdbFile, Concurrency::Alone, 0), call.actor()));
    }
}
