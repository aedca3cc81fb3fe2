//! Reads the records of tools that dump a Redis as JSON. Each has a `key` and its `type`.
//!
//! | Tool        | Value                                             | Expiry                      |
//! |-------------|---------------------------------------------------|-----------------------------|
//! | HDT3213/rdb | `value`, `values`, `members`, `hash` or `entries` | `expiration`, as a date     |
//! | redis-dump  | `value`                                           | `ttl`, in seconds from now  |
//! | RIOT        | `value`                                           | `ttl`, as a Unix time in ms |

mod stream;
mod values;

use std::collections::HashMap;

use super::record::Members;
use crate::encoding::show;
use crate::import::collector::{Collector, Scope, check_key, now_ms};
use crate::import::fields::expiry;
use crate::import::library;
use crate::import::sink::{Event, Omission, Sink};
use crate::piece::{HASH, Kind, LIST, Piece, RDB_VALUE, SET, SORTED_SET, STREAM, STRING};
use bytes::Bytes;
use redis_rdb::module::Field;
use values::{Visited, bytes, each_item, each_member, members, number};

/// The fields that can hold the value of a key.
const VALUES: [&str; 5] = ["value", "values", "members", "hash", "entries"];
/// The fields that every record can have. The last ones describe how the server has stored the key.
const MEMBERS: [&str; 14] = [
    "key",
    "type",
    "db",
    "database",
    "ttl",
    "expiration",
    "expires_ms",
    "functionslua",
    "size",
    "lru",
    "lfu",
    "mem",
    "memoryusage",
    "timestamp",
];

/// A shorter `ttl` counts seconds from now. This is more than 30 years.
const TTL_SECONDS_MAX: i64 = 1_000_000_000;
/// From here on, a `ttl` counts milliseconds since 1970.
const TTL_UNIX_MS_MIN: i64 = 100_000_000_000;

/// What a record holds.
#[derive(Copy, Clone)]
pub(super) enum Content {
    Key(&'static Kind),
    /// A key of which the dump has too little, or nothing.
    Foreign,
    Library,
    /// A fact about the server, or a key that was gone when the tool read it.
    Nothing,
}

impl Content {
    /// Returns `None` unless a record is one of a dump.
    pub(super) fn of(record: &Members) -> Option<Content> {
        let name = record.text("type").filter(|_| record.get("key").is_some() && record.get("$type").is_none())?;
        let has_encoding = record.get("encoding").is_some() && record.get("size").is_some();
        Some(match name.trim().to_ascii_lowercase().as_str() {
            "string" => Content::Key(STRING),
            "list" => Content::Key(LIST),
            "set" => Content::Key(SET),
            "hash" => Content::Key(HASH),
            "zset" => Content::Key(SORTED_SET),
            "stream" => Content::Key(STREAM),
            "json" | "rejson-rl" => Content::Key(RDB_VALUE),
            "timeseries" | "tsdb-type" => Content::Foreign,
            "functions" if has_encoding => Content::Library,
            "aux" | "dbsize" if has_encoding => Content::Nothing,
            "none" if record.text("value").is_none_or(|value| ["", "null"].contains(&&*value)) => Content::Nothing,
            _ if record.get("moduletype").is_some() => Content::Foreign,
            _ => return None,
        })
    }

    /// Whether a record with this content loses nothing by a field.
    pub(super) fn knows(self, record: &Members, name: &str) -> bool {
        let Content::Key(kind) = self else { return true };
        match name {
            // Other programs say here how they have spelled the value.
            "encoding" => record.get("size").is_some() && record.text(name).is_none_or(|it| !it.contains("base64")),
            "expire" => kind == HASH && record.get(name).is_some_and(|raw| raw.text.starts_with(b"{")),
            _ if stream::MEMBERS.contains(&name) => kind == STREAM,
            _ => MEMBERS.contains(&name) || value_field(record) == Some(name),
        }
    }
}

fn value_field(record: &Members) -> Option<&'static str> {
    VALUES.into_iter().find(|name| record.get(name).is_some())
}

/// Passes a record on. Like the keys of an RDB file, those of database 0 go to that of `--database`.
pub(super) fn add(line: u64, content: Content, record: &Members, scope: Scope, sink: &Sink) -> Visited {
    let field = |name: &str| {
        let raw = record.get(name).ok_or_else(|| format!("the field {name:?} is missing"))?;
        bytes(&raw.text).map_err(|what| format!("the field {name:?} is invalid: {what}"))
    };
    let kind = match content {
        Content::Key(kind) => kind,
        Content::Foreign => {
            let name = record.text("moduletype").or(record.text("type")).unwrap_or_default();
            return Err(format!(
                "{}: the dump lacks a part of its type {}; import the RDB file itself, or use --from",
                show(&field("key")?),
                show(name.as_bytes())
            ));
        }
        Content::Library => return field("functionslua").map(|code| library::offer(sink, line, Ok(code))),
        Content::Nothing => return Ok(()),
    };

    let number = u64::from(record.database()?.unwrap_or(0));
    let Some(database) = scope.database(number) else {
        sink.send(Event::LeftOut(Omission::Database { number, keys: 1 }));
        return Ok(());
    };
    let piece = Piece { database, ..Piece::new(check_key(Ok(field("key")?))?, kind, expires_ms(record)?) };

    let mut key = Collector::new(sink, line, piece);
    match read_value(&mut key, record) {
        Ok(()) => key.finish(),
        Err(what) => key.refuse(&format!("its {} is invalid: {what}", record.text("type").unwrap_or_default())),
    }
    Ok(())
}

fn expires_ms(record: &Members) -> Result<Option<u64>, String> {
    let text = |name| record.text(name).filter(|text| !["", "null"].contains(&text.as_str()));
    if let Some(ms) = text("expires_ms") {
        return expiry(&ms);
    }
    if let Some(date) = text("expiration") {
        let invalid = |_| format!("\"expiration\" is {}; expected 2030-01-31T12:00:00Z", show(date.as_bytes()));
        return Ok(Some(date.parse::<jiff::Timestamp>().map_err(invalid)?.as_millisecond().max(1).cast_unsigned()));
    }

    let Some(ttl) = text("ttl") else { return Ok(None) };
    match ttl.trim().trim_end_matches(".0").parse::<i64>() {
        Ok(-2..=0) => Ok(None),
        Ok(seconds @ 1..TTL_SECONDS_MAX) => Ok(Some(now_ms() + 1_000 * seconds.cast_unsigned())),
        Ok(ms @ TTL_UNIX_MS_MIN..) => Ok(Some(ms.cast_unsigned())),
        Ok(_) | Err(_) => {
            Err(format!("\"ttl\" is {}; expected seconds from now, or milliseconds since 1970", show(ttl.as_bytes())))
        }
    }
}

fn read_value(key: &mut Collector, record: &Members) -> Visited {
    let kind = key.kind();
    if kind == STREAM && record.get("lastid").is_some() {
        return stream::read_nodes(key, record);
    }

    let value = value_field(record).and_then(|name| record.get(name)).filter(|raw| raw.text != b"null");
    let value = &value.ok_or("the field \"value\" is missing")?.text[..];
    if kind == STRING {
        key.set_header(vec![bytes(value)?]);
        Ok(())
    } else if kind == RDB_VALUE {
        read_document(key, value)
    } else if kind == HASH {
        read_hash(key, value, record.get("expire").map(|raw| &raw.text[..]).filter(|text| text.starts_with(b"{")))
    } else if kind == SORTED_SET {
        read_sorted_set(key, value)
    } else if kind == STREAM {
        stream::read_messages(key, value)
    } else {
        each_item(value, |element| bytes(element).map(|element| key.push([Ok(element)])))
    }
}

/// Reads a JSON document, or a string with its text.
fn read_document(key: &mut Collector, value: &[u8]) -> Visited {
    let text = if value.starts_with(b"\"") { bytes(value)? } else { Bytes::copy_from_slice(value) };
    let mut fields = Vec::new();
    Field::String(&text).append(&mut fields);
    key.set_header(vec!["ReJSON-RL".into(), "3".into(), fields.into()]);
    Ok(())
}

/// `expiries` has the milliseconds since 1970 for each field, or 0.
fn read_hash(key: &mut Collector, value: &[u8], expiries: Option<&[u8]>) -> Visited {
    let mut times = HashMap::new();
    each_member(expiries.unwrap_or(b"null"), |field, time| {
        let time = if time.starts_with(b"-") { None } else { number(time)? };
        times.extend(time.filter(|ms| *ms > 0).map(|ms| (field, ms)));
        Ok(())
    })?;

    each_member(value, |field, value| {
        let expires_ms = times.get(&field).copied();
        bytes(value).map(|value| key.push_field(Ok(field), Ok(value), expires_ms))
    })
}

/// Reads pairs of a member and a score, objects with both, or one object from members to scores.
fn read_sorted_set(key: &mut Collector, value: &[u8]) -> Visited {
    let mut add = |member: Bytes, score: &[u8]| {
        let is_score =
            |score: &Bytes| str::from_utf8(score).is_ok_and(|it| it.parse::<f64>().is_ok_and(|it| !it.is_nan()));
        let score = bytes(score).ok().filter(is_score).ok_or("expected a score, such as 1.5")?;
        key.push([Ok(score), Ok(member)]);
        Ok(())
    };
    if value.starts_with(b"{") {
        return each_member(value, add);
    }

    each_item(value, |item| {
        if item.starts_with(b"{") {
            let [member, value, score] = members(item, ["member", "value", "score"])?;
            return add(bytes(if member == b"null" { value } else { member })?, score);
        }
        let mut pair = Vec::new();
        each_item(item, |text| {
            pair.push(text);
            if pair.len() <= 2 { Ok(()) } else { Err("expected a member and a score".to_owned()) }
        })?;
        let [member, score] = pair[..] else { return Err("expected a member and a score".to_owned()) };
        add(bytes(member)?, score)
    })
}
