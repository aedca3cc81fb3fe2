//! `watch`: prints every change of keys, one line for each, until it is interrupted.

use std::ffi::OsString;

use crate::error::{CliError, Code};
use crate::input::Encoding;
use crate::input::global::Global;
use crate::output::{Output, json};
use crate::remote::session;
use crate::remote::value::{self, Found};
use crate::units;
use bytes::Bytes;
use clap::Args;
use outboard_client::{Change, ChangeFilter, ClientError, Effect, KeyEvent, KeyFilter};
use outboard_interchange::encoding::show;
use outboard_wire::changes::FLUSHED;
use serde_json::{Value, json};

/// Flags of `watch`.
#[derive(Args, Debug)]
pub(crate) struct WatchArgs {
    /// Key; without it, changes of all keys are printed
    key: Option<OsString>,
    /// Watch all keys that start with KEY
    #[arg(long, requires = "key")]
    prefix: bool,
    /// Begin with the changes of this log entry instead of the next one; to continue after an
    /// interruption, use the last printed index plus 1
    #[arg(long, value_name = "INDEX")]
    from: Option<u64>,
    /// Refuse --from unless this is the id of the cluster, as `status` and `-o json` print it
    #[arg(long, value_name = "ID", requires = "from")]
    cluster: Option<String>,
    /// Also print the value of each key; it is read after the change, so it may be a later one
    #[arg(long)]
    values: bool,
    #[command(flatten)]
    encoding: Encoding,
}

pub(crate) async fn run(global: &Global, args: WatchArgs, out: &mut Output) -> Result<(), CliError> {
    let keys = match &args.key {
        Some(key) if args.prefix => KeyFilter::Prefix(args.encoding.read(key)?.into()),
        Some(key) => KeyFilter::Key(args.encoding.key(key)?.into()),
        None => KeyFilter::Prefix(Bytes::new()),
    };
    let cluster = session::context(global)?.credentials.cluster().to_string();
    if let Some(other) = args.cluster.as_ref().filter(|other| **other != cluster) {
        return Err(CliError::new(
            Code::ChangesGone,
            format!("the index is from cluster {other}, and this is {cluster}"),
        )
        .help("read the data again, then watch without --from"));
    }
    let client = session::client(global).await?;
    let mut changes = client.events(ChangeFilter { keys, messages: false }, args.from);
    loop {
        let change = changes.next().await?;
        if global.database.zip(database_of(&change)).is_some_and(|(wanted, database)| wanted != database) {
            out.flush()?;
            continue;
        }
        let mut lines = line(&change);
        let mut document = document(&change);
        document["cluster"] = cluster.as_str().into();
        if let (true, Some((database, keys))) = (args.values, changed_keys(&change)) {
            let mut values = Vec::new();
            for (place, (key, line)) in keys.iter().zip(&mut lines).enumerate() {
                let (text, value) = match value::read_listed(&client.select(database), key).await {
                    Ok(Found::Plain(ref reply)) if let Some(value) = reply.as_bytes() => {
                        (show(value), json::bytes(value))
                    }
                    Ok(Found::Collection(collection)) => (collection.summary(), collection.document()),
                    // The key is gone, or holds something that the engine does not list.
                    Ok(Found::Plain(_)) | Err(ClientError::Rejected(_)) => ("(nil)".to_owned(), Value::Null),
                    Err(error) => return Err(error.into()),
                };
                *line = format!("{line}  {text}");
                values.extend(is_listed(&change, place).then_some(value));
            }
            document["values"] = values.into();
        }
        out.event(lines, &document)?;
        if !changes.has_next() {
            out.flush()?;
        }
    }
}

/// The database of a change, unless it may concern any.
fn database_of(change: &Change) -> Option<u8> {
    match &change.effect {
        Effect::Events { database, .. } | Effect::Database(database) => Some(*database),
        Effect::Keys(_) => Some(0),
        Effect::AnyKey | Effect::Message { .. } => None,
    }
}

/// The database and the keys of a change, unless it may concern any key.
fn changed_keys(change: &Change) -> Option<(u8, Vec<&Bytes>)> {
    match &change.effect {
        Effect::Keys(keys) => Some((0, keys.iter().collect())),
        Effect::Events { database, events } => Some((*database, events.iter().map(|event| &event.key).collect())),
        Effect::AnyKey | Effect::Database(_) | Effect::Message { .. } => None,
    }
}

/// One line for each key: index, time, command, key, and the event unless it is named like the
/// command.
fn line(change: &Change) -> Vec<String> {
    let command = String::from_utf8_lossy(&change.command);
    let start = format!("{}  {}  {command}", change.index, units::time_of_day(change.time_ms));
    let place = |database: u8| if database == 0 { String::new() } else { format!("  (database {database})") };
    match &change.effect {
        Effect::Keys(keys) => keys.iter().map(|key| format!("{start}  {}", show(key))).collect(),
        Effect::Events { database, events } => {
            let line = |KeyEvent { event, key }: &KeyEvent| {
                let is_plain = event.is_empty() || event == FLUSHED || event.eq_ignore_ascii_case(&change.command);
                let event = if is_plain { String::new() } else { format!("  ({})", show(event)) };
                format!("{start}  {}{event}{}", show(key), place(*database))
            };
            events.iter().map(line).collect()
        }
        Effect::AnyKey => vec![format!("{start}  (any key)")],
        Effect::Database(database) => vec![format!("{start}  (any key){}", place(*database))],
        Effect::Message { .. } => Vec::new(),
    }
}

/// Whether `keys` has the key at this place of a change. A command that stores a value with an
/// expiry reports `set` and `expire` for one write, so its key is listed once. In a script, these
/// events can be those of two commands.
fn is_listed(change: &Change, place: usize) -> bool {
    let Effect::Events { events, .. } = &change.effect else { return true };
    let [.., before, last] = &events[..=place] else { return true };
    let is_script = change.command.starts_with(b"EVAL") || change.command.starts_with(b"FCALL");
    is_script || !(before.event == "set" && last.event == "expire" && before.key == last.key)
}

/// `events` has the event of each of the `keys`, and `all_events` each event with its key. Both are
/// null if the engine reports none.
fn document(change: &Change) -> Value {
    let listed = |all: Vec<Value>| {
        Value::from_iter(all.into_iter().enumerate().filter(|(place, _)| is_listed(change, *place)).map(|(_, it)| it))
    };
    let keys = changed_keys(change).map(|(_, keys)| listed(keys.into_iter().map(|key| json::bytes(key)).collect()));
    let reported = if let Effect::Events { events, .. } = &change.effect { Some(events) } else { None };
    let name = |event: &KeyEvent| Value::from(String::from_utf8_lossy(&event.event));
    let events = reported.map(|events| listed(events.iter().map(name).collect()));
    let with_key = |event: &KeyEvent| json!({ "event": name(event), "key": json::bytes(&event.key) });
    let all_events = reported.map(|events| Value::from_iter(events.iter().map(with_key)));
    json!({
        "$type": "change",
        "index": change.index,
        "time_ms": change.time_ms,
        "command": String::from_utf8_lossy(&change.command),
        "database": database_of(change),
        "keys": keys,
        "events": events,
        "all_events": all_events,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_changed_key_gets_a_line_and_a_document_lists_all_of_them() {
        let effect = Effect::Keys(vec!["a".into(), Bytes::from_static(b"b\n\xff")]);
        let change = Change { index: 42, time_ms: 1_700_000_123_045, command: "MSET".into(), effect };
        let lines = line(&change);
        assert_eq!(lines.len(), 2);
        assert_eq!(lines[0], "42  22:15:23.045Z  MSET  a");
        assert!(!lines[1].contains('\n'), "{lines:?}");
        assert_eq!(document(&change)["keys"][1], json!({ "base64": "Ygr/" }));
        let events = vec![KeyEvent { event: "expired".into(), key: "a".into() }];
        let expired = Change { effect: Effect::Events { database: 3, events }, ..change.clone() };
        assert_eq!(line(&expired), ["42  22:15:23.045Z  MSET  a  (expired)  (database 3)"]);
        assert_eq!((&document(&expired)["events"], &document(&expired)["database"]), (&json!(["expired"]), &json!(3)));
        let any = Change { effect: Effect::AnyKey, ..change };
        assert_eq!((line(&any).len(), &document(&any)["keys"]), (1, &Value::Null));
    }
}
