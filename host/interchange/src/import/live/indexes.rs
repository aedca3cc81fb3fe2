//! Reads the definitions of the search indexes of a server that gives no snapshot.

use std::io;

use super::server::{Server, Value};
use crate::import::collector::Scope;
use crate::import::sink::{Event, Omission, Sink};
use crate::loss::Loss;
use crate::search::{self, Definition};
use outboard_client::Reply;

/// Visits the databases on a new connection. A database without keys can have indexes too.
pub(super) fn read(mut server: Server, scope: Scope, sink: &Sink) -> io::Result<()> {
    for number in (0..=u8::MAX).filter(|number| !scope.ignores((*number).into())) {
        if number > 0 && matches!(server.ask(["SELECT", &number.to_string()])?, Value::Error(_)) {
            break;
        }
        let names = server.ask(["FT._LIST"])?;
        // A server without a module for searches refuses the command, and `unseen` reports a denial.
        let Some(names) = names.into_array() else { break };
        let mut is_redisearch = false;
        for name in names.into_iter().filter_map(Value::into_bytes) {
            let info = into_reply(server.ask([&b"FT.INFO"[..], &name])?);
            is_redisearch |= search::is_of_redisearch(&info);
            if is_redisearch && number > 0 {
                return Ok(());
            }
            offer(&name, &info, number, scope, sink);
        }
        if is_redisearch {
            break;
        }
    }
    Ok(())
}

fn offer(name: &[u8], info: &Reply, number: u8, scope: Scope, sink: &Sink) {
    let title = search::title(name, Some(number));
    if let Reply::Error(why) = info {
        return sink.leave_out(Loss::Indexes, format!("{title}: {}", String::from_utf8_lossy(why)));
    }
    match (Definition::from_info(info), scope.database(number.into())) {
        (Ok(definition), Some(database)) => sink.index(0, definition.into_index(database)),
        (Ok(definition), None) => sink.send(Event::LeftOut(Omission::Index {
            what: format!("{title}, because that database is not imported"),
            script: definition.into_index(Some(number)).script(),
        })),
        (Err(why), _) => sink.leave_out(Loss::Indexes, format!("{title}: {why}; run its FT.CREATE in the cluster")),
    }
}

pub(super) fn into_reply(value: Value) -> Reply {
    match value {
        Value::Bytes(bytes) => Reply::Bytes(bytes),
        Value::Integer(number) => Reply::Integer(number),
        Value::Error(text) => Reply::Error(text.into()),
        Value::Array(values) if !values.contains(&Value::TooLong) => {
            Reply::Array(values.into_iter().map(into_reply).collect())
        }
        Value::Array(_) | Value::Nil | Value::TooLong => Reply::Nil,
    }
}
