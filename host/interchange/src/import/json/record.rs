//! Turns the fields of a JSON object into the pieces of a key.

use std::collections::BTreeMap;

use super::dump::{self, Content};
use super::etcd;
use super::parts::OpenKeys;
use super::scanner::{Fault, Raw, Scanner};
use super::{index, row, timer};
use crate::encoding::show;
use crate::ends;
use crate::import::collector::{ELEMENT_BYTES_MAX, Scope, is_full};
use crate::import::fields::{DATABASE_NAMES, Ignored, database, expiry, normalize, whole_number};
use crate::import::library;
use crate::import::sink::{Sink, check_lengths, long_value, weight};
use crate::loss::Losses;
use crate::piece::{self, HASH, Kind, LIBRARY, Piece, STRING};
use crate::rows::value_from_json;
use bytes::Bytes;
use outboard_tables::{Type, Value as Typed};
use outboard_wire::limits::RAISED_VALUE_BYTES_MAX;
use serde_json::{Map, Value};

/// Elements of up to this size, in bytes of JSON, are parsed once and held in memory together.
const HELD_BYTES_MAX: usize = 256 << 10;

/// The JSON of redis-rdb-tools and of librdb is an object from keys to values, in which a set looks
/// like a list.
const WITHOUT_TYPES: &str = "the field \"key\" is missing; if this is the JSON of redis-rdb-tools or rdb-cli, which \
    has neither types nor expiries, import the RDB file itself";

/// The fields of an object, by their names in lower case.
#[derive(Default)]
pub(super) struct Members(BTreeMap<String, Raw>);

impl Members {
    pub(super) fn insert(&mut self, name: String, value: Raw) -> Result<(), String> {
        if self.0.contains_key(&name) {
            return Err(format!("the field \"{}\" occurs twice", show(name.as_bytes())));
        }
        self.0.insert(name, value);
        Ok(())
    }

    pub(super) fn get(&self, name: &str) -> Option<&Raw> {
        self.0.get(name)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub(super) fn has_type(&self, kind: &str) -> bool {
        self.text("$type").is_some_and(|own| own.trim().eq_ignore_ascii_case(kind))
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<u32>, String> {
        let Some(text) = self.text(name).filter(|text| text != "null") else { return Ok(None) };
        let number = whole_number(&text).and_then(|number| u32::try_from(number).ok());
        number
            .map(Some)
            .ok_or_else(|| format!("the field {name:?} is {}; expected a whole number", show(text.as_bytes())))
    }

    /// Reads a field with one word, or with a list of words. The caller bounds its length.
    pub(super) fn words(&self, name: &str, kind: &Type) -> Result<Option<Vec<Vec<u8>>>, String> {
        let Some(raw) = self.get(name).filter(|raw| raw.text != b"null") else { return Ok(None) };
        let text = str::from_utf8(&raw.text)
            .map_err(|_| format!("the field {name:?} is not UTF-8; save the file as UTF-8"))?;
        let value = value_from_json(kind, text, |_, _| None).map_err(|invalid| invalid.within(name).to_string())?;
        let words = if let Typed::List(words) = value { words } else { vec![value] };
        Ok(words.into_iter().map(|word| if let Typed::Bytes(bytes) = word { Some(bytes) } else { None }).collect())
    }

    /// Reads the fields that select a database.
    pub(super) fn database(&self) -> Result<Option<u8>, String> {
        let [long, short] = DATABASE_NAMES.map(|name| database(name, &self.text(name).unwrap_or_default()));
        match (long?, short?) {
            (Some(long), Some(short)) if long != short => Err("the fields \"database\" and \"db\" differ".to_owned()),
            (long, short) => Ok(long.or(short)),
        }
    }

    /// Whether a field has a name such as `users`. Files of other programs have such a `database`,
    /// which means something else.
    fn has_word(&self, name: &str) -> bool {
        let is_word = |text: &str| !text.is_empty() && text.chars().all(|it| it.is_alphabetic() || it == '_');
        self.get(name).is_some_and(|raw| raw.parse().is_ok_and(|value| value.as_str().is_some_and(is_word)))
    }

    /// A short value as it is written, without quotes.
    pub(super) fn text(&self, name: &str) -> Option<String> {
        self.get(name).map(|raw| String::from_utf8_lossy(unquoted(raw)).into_owned())
    }
}

fn unquoted(raw: &Raw) -> &[u8] {
    let text = raw.text.strip_prefix(b"\"").and_then(|text| text.strip_suffix(b"\"")).unwrap_or(&raw.text);
    &text[..text.len().min(256)]
}

pub(super) struct Records<'a> {
    sink: &'a Sink,
    scope: Scope,
    open: OpenKeys,
    ignored: Ignored,
    /// The number of exports whose first line has come, less those whose last line has.
    open_exports: i64,
}

impl<'a> Records<'a> {
    pub(super) fn new(scope: Scope, allowed: Losses, sink: &'a Sink) -> Records<'a> {
        Records { sink, scope, open: OpenKeys::default(), ignored: Ignored::new(allowed), open_exports: 0 }
    }

    pub(super) fn finish(self, last_line: u64) {
        self.open.finish(self.sink);
        if self.open_exports > 0 {
            self.sink.refuse(last_line, "the export is cut off: its last line is missing");
        }
    }

    /// Passes a record on, or nothing of it if it is invalid.
    pub(super) fn add(&mut self, line: u64, mut members: Members) -> Result<(), String> {
        if let Some(mark @ (ends::FIRST | ends::LAST)) = members.text(ends::FIELD).as_deref() {
            self.open_exports += if mark == ends::FIRST { 1 } else { -1 };
            members.0.remove(ends::FIELD);
        }
        if members.get("value").is_some() {
            for name in DATABASE_NAMES.into_iter().filter(|name| members.has_word(name)).collect::<Vec<_>>() {
                self.ignored.add(self.sink, line, name, members.text(name).unwrap_or_default().as_bytes())?;
                members.0.remove(name);
            }
        }
        self.dispatch(line, &members)
    }

    fn dispatch(&mut self, line: u64, members: &Members) -> Result<(), String> {
        if let Some(content) = Content::of(members) {
            let known: Vec<&str> = members.names().filter(|name| content.knows(members, name)).collect();
            self.ignore_others(line, members, &known)?;
            return dump::add(line, content, members, self.scope, self.sink);
        }
        if timer::is_timer(members) {
            return timer::read(members).map(|timer| self.sink.timer(line, timer));
        }
        if index::is_index(members) {
            let index = index::read(members)?;
            self.ignore_others(line, members, &index::MEMBERS)?;
            self.sink.index(line, index);
            return Ok(());
        }
        if row::is_row(members) {
            let row = row::read(members)?;
            self.ignore_others(line, members, &row::MEMBERS)?;
            self.sink.row(line, row);
            return Ok(());
        }
        if members.text("$type").is_some_and(|kind| kind == LIBRARY.name) && members.get("value").is_none() {
            return self.add_library(line, members);
        }
        let mut piece =
            if etcd::is_record(members) { etcd::record(members, self.sink)? } else { self.head(line, members)? };
        piece.expires_ms = expiry(&members.text("expires_ms").unwrap_or_default())?;
        piece.database = members.database()?;
        check_lengths(&piece)?;
        let mut long = None;
        if piece.kind.has_elements() {
            let elements = members.get("elements").filter(|raw| raw.text.starts_with(b"["));
            let elements = elements.ok_or("the field \"elements\" is missing, or is not an array")?;
            long = Some(elements).filter(|elements| elements.length > HELD_BYTES_MAX);
            self.each_element(line, piece.kind, elements, |element| {
                piece.elements.extend(long.is_none().then_some(element));
            })?;
        }
        if !self.open.admit(line, &piece, self.sink) {
            return Ok(());
        }
        if let Some(elements) = long {
            let (mut bytes, sink) = (0, self.sink);
            self.each_element(line, piece.kind, elements, |element| {
                bytes += weight(&element);
                piece.elements.push(element);
                if is_full(piece.elements.len(), bytes) {
                    let elements = std::mem::take(&mut piece.elements);
                    sink.piece(line, Piece { elements, more: true, ..piece.clone() });
                    (piece.part, bytes) = (piece.part + 1, 0);
                }
            })?;
        }
        self.sink.piece(line, piece);
        Ok(())
    }

    /// The field `name` is for readers of the file; the name in the code counts.
    fn add_library(&mut self, line: u64, members: &Members) -> Result<(), String> {
        let code = members.get("code").ok_or("the field \"code\" is missing")?;
        let code = parse_field("code", code).and_then(piece::bytes);
        let code = code.map_err(|what| format!("the field \"code\" is invalid: {what}"))?;
        self.ignore_others(line, members, &["$type", "name", "code"])?;
        library::offer(self.sink, line, Ok(code));
        Ok(())
    }

    fn ignore_others(&mut self, line: u64, members: &Members, known: &[&str]) -> Result<(), String> {
        let mut others = members.0.iter().filter(|(name, _)| !known.contains(&name.as_str()));
        others.try_for_each(|(name, raw)| self.ignored.add(self.sink, line, name, unquoted(raw)))
    }

    /// Reads everything but the database, the expiry and the elements.
    fn head(&mut self, line: u64, members: &Members) -> Result<Piece, String> {
        if members.get("key").is_none() && members.get("value").is_none() && members.get("$type").is_none() {
            return Err(WITHOUT_TYPES.to_owned());
        }

        // A record with the field `value` is a string. The output of other commands has other `$type`s.
        let named = members.text("$type").and_then(|name| Kind::named(name.as_bytes()));
        let kind = named.filter(|_| members.get("value").is_none());
        if let Some(named) = named.filter(|named| kind.is_none() && *named != STRING) {
            return Err(format!("a {} has no field \"value\"", named.name));
        }
        if kind.is_none() && members.get("value").is_none() && members.get("elements").is_some() {
            return Err("the field \"$type\" names no type of collection, such as \"list\" or \"hash\"".to_owned());
        }
        let (mut known, mut unknown) = (Map::new(), Vec::new());
        for (name, raw) in &members.0 {
            match name.as_str() {
                "$type" | "expires_ms" | "database" | "db" => {}
                "elements" if kind.is_some_and(Kind::has_elements) => {}
                "part" | "more" if raw.text == b"null" => {}
                "value" if raw.has_long_string => {
                    let key = known.remove("key").and_then(|key| piece::bytes(key).ok()).unwrap_or_default();
                    return Err(long_value(&key));
                }
                _ if Piece::has_field(kind, name) => {
                    let value = parse_field(name, raw).map_err(|what| format!("the field {name:?} is invalid: {what}"));
                    known.insert(name.clone(), value?);
                }
                _ => unknown.push((name, raw)),
            }
        }
        let piece = Piece::from_json(kind, Value::Object(known))?;
        unknown.into_iter().try_for_each(|(name, raw)| self.ignored.add(self.sink, line, name, unquoted(raw)))?;
        Ok(piece)
    }

    /// Parses the elements one by one, up to the first that is invalid.
    fn each_element(
        &mut self,
        line: u64,
        kind: &Kind,
        elements: &Raw,
        mut add: impl FnMut(Vec<Bytes>),
    ) -> Result<(), String> {
        let (mut scanner, mut count, mut problem) = (Scanner::new(&elements.text[1..]), 0u64, None);
        let read = scanner.items(b']', |scanner| {
            count += 1;
            let element = scanner.parsed_value()?.and_then(|element| self.element(line, kind, element));
            match element {
                Ok(words) if words.iter().map(Bytes::len).sum::<usize>() > ELEMENT_BYTES_MAX => {
                    problem = Some(format!("it is longer than {ELEMENT_BYTES_MAX} bytes"));
                }
                Ok(words) if words.iter().all(|word| word.len() <= RAISED_VALUE_BYTES_MAX) => add(words),
                Ok(_) => problem = Some(format!("a value is longer than {RAISED_VALUE_BYTES_MAX} bytes")),
                Err(what) => problem = Some(what),
            }
            if problem.is_none() { Ok(()) } else { Err(Fault::Syntax("an element is invalid")) }
        });
        read.map_err(|fault| match (problem, fault) {
            (Some(what), _) => format!("element {count}: {what}"),
            (None, Fault::Syntax(what)) => format!("element {count}: invalid JSON: {what}"),
            (None, Fault::Io(error)) => error.to_string(),
        })
    }

    /// Reads an element. Its fields follow the same rules as those of a record.
    fn element(&mut self, line: u64, kind: &Kind, element: Value) -> Result<Vec<Bytes>, String> {
        let fields = match element {
            Value::Object(fields) if kind.element_fields().count() > 1 => fields,
            Value::Object(_) | Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
                return kind.element_from_json(element);
            }
        };
        let (mut known, text) =
            (Map::new(), |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        for (name, mut value) in fields {
            let name = if kind.element_fields().any(|own| own == name) { name } else { normalize(name.as_bytes()) };
            if name == "expires_ms" {
                value = expiry(&text(&value))?.into();
                if kind == HASH && !value.is_null() {
                    return Err("a field with \"expires_ms\" needs the \"$type\" \"expiring_hash\"".to_owned());
                }
            }
            if !kind.element_fields().any(|own| own == name) {
                self.ignored.add(self.sink, line, &name, text(&value).as_bytes())?;
            } else if known.contains_key(&name) {
                return Err(format!("the field {name:?} occurs twice"));
            } else {
                known.insert(name, value);
            }
        }
        kind.element_from_json(known.into())
    }
}

/// Parses a field, which is at most an object with one string.
fn parse_field(name: &str, raw: &Raw) -> Result<Value, String> {
    let value = raw.parse()?;
    if name == "part" {
        return Ok(whole_number(&String::from_utf8_lossy(unquoted(raw))).into());
    }
    Ok(match value {
        // As a key or a value, a number keeps the digits with which it is written.
        Value::Number(_) | Value::Bool(_) if ["key", "value"].contains(&name) => {
            String::from_utf8_lossy(&raw.text).into()
        }
        Value::Object(object) if object.len() == 1 && object.values().all(Value::is_string) => object.into(),
        // No field takes these, and keeping them would take memory.
        Value::Object(_) | Value::Array(_) => Value::Array(Vec::new()),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value,
    })
}
