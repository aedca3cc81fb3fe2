//! Values of every type, in pieces of bounded size: as an engine lists them, and as JSON lines.
//!
//! A piece is a list of words: a header, and then its elements. `kind` names the words, and is
//! all that this program knows about types. `wit/engine.wit` describes the engine's side.

mod kind;

use crate::encoding;
use crate::json;
use bytes::Bytes;
pub use kind::{BITMAP, EXPIRING_HASH, HASH, Kind, LIBRARY, MODULE_VALUE, RDB_VALUE, SORTED_SET, STREAM, STRING};
use kind::{Codec, FORM, Fields, KINDS};
pub(crate) use kind::{LIST, SET, STREAM_GROUP, STREAM_PENDING, STREAM_PRODUCERS};
use outboard_client::Reply;
use redis_rdb::module::Field;
use serde_json::{Value, json};

/// Encodes a word as JSON.
type Spelling = fn(&[u8]) -> Value;

/// In a piece with more bytes than this, text that needs many escapes is written as base64. An
/// escape has up to six bytes, and an import bounds the length of a line.
const ESCAPED_BYTES_MAX: usize = 3 << 20;

impl Kind {
    pub(crate) fn named(name: &[u8]) -> Option<&'static Kind> {
        KINDS.iter().copied().find(|kind| kind.name.as_bytes() == name)
    }

    /// Whether its pieces have elements.
    pub(crate) fn has_elements(&self) -> bool {
        !self.element.is_empty()
    }

    /// The names of the fields of an element.
    pub(crate) fn element_fields(&self) -> impl Iterator<Item = &'static str> {
        self.element.iter().map(|(name, _)| *name)
    }

    /// Reads the words of an element from a line of an export.
    pub(crate) fn element_from_json(&self, mut element: Value) -> Result<Vec<Bytes>, String> {
        match self.element {
            [_] => bytes(element).map(|word| vec![word]),
            fields => decode(fields, &mut element),
        }
    }
}

/// A whole value, or a part of it.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Piece {
    /// `None` stands for database 0 in an export, and for that of `--database` in an import.
    pub database: Option<u8>,
    /// The key that holds the value.
    pub key: Bytes,
    /// What the words of this piece mean.
    pub kind: &'static Kind,
    /// The last millisecond in which the key exists, since 1970; `None` if it does not expire.
    pub expires_ms: Option<u64>,
    /// The number of the key's pieces before this one.
    pub part: u64,
    /// Whether the key has further pieces.
    pub more: bool,
    /// The words before the elements. A string has its value here.
    pub header: Vec<Bytes>,
    /// The words of each element.
    pub elements: Vec<Vec<Bytes>>,
}

/// A reply of the engine's command for exports.
pub struct Page {
    /// The cursor of the next page; `None` after the last one.
    pub next: Option<Bytes>,
    /// Each piece with the length of its whole value: its elements, or the bytes of a string.
    pub pieces: Vec<(Piece, u64)>,
}

/// A reply of the engine's command for exports is not a [`Page`].
#[derive(Copy, Clone, Eq, PartialEq, Debug, thiserror::Error)]
#[error("the engine lists a value in a form that this program does not know")]
pub struct UnknownForm;

impl Page {
    /// Reads a reply of the engine.
    pub fn parse(reply: Reply) -> Result<Page, UnknownForm> {
        let parse = || {
            let [next, pieces] = <[Reply; 2]>::try_from(reply.into_array()?).ok()?;
            let pieces = pieces.into_array()?.into_iter().map(Piece::from_reply).collect::<Option<_>>()?;
            Some(Page { next: next.into_bytes(), pieces })
        };
        parse().ok_or(UnknownForm)
    }
}

impl Piece {
    /// An empty first piece.
    pub(crate) fn new(key: Bytes, kind: &'static Kind, expires_ms: Option<u64>) -> Piece {
        Piece { database: None, key, kind, expires_ms, part: 0, more: false, header: Vec::new(), elements: Vec::new() }
    }

    /// A whole string.
    pub fn string(key: Bytes, value: Bytes, expires_ms: Option<u64>) -> Piece {
        Piece { header: vec![value], ..Piece::new(key, STRING, expires_ms) }
    }

    /// A library of functions.
    pub fn library(name: Bytes, code: Bytes) -> Piece {
        Piece { header: vec![code], ..Piece::new(name, LIBRARY, None) }
    }

    fn from_reply(reply: Reply) -> Option<(Piece, u64)> {
        let [database, key, kind, expires_ms, length, part, more, words] = reply.into_array()?.try_into().ok()?;
        let number = |reply: Reply| u64::try_from(reply.as_integer()?).ok();
        let mut piece = Piece::new(key.into_bytes()?, Kind::named(kind.as_bytes()?)?, number(expires_ms));
        piece.database = Some(u8::try_from(number(database)?).ok()?).filter(|database| *database != 0);
        (piece.part, piece.more) = (number(part)?, number(more)? == 1);
        let mut words = words.into_array()?.into_iter();
        piece.header = take(piece.kind.header, &mut words)?;
        while words.len() > 0 {
            piece.elements.push(take(piece.kind.element, &mut words).filter(|element| !element.is_empty())?);
        }
        Some((piece, number(length)?))
    }

    /// The name of the key's type, if it is that of a module.
    pub fn module_type(&self) -> Option<&str> {
        str::from_utf8(self.header.first().filter(|_| self.kind.header.first() == FORM.first())?).ok()
    }

    /// The value of a module's type if it is a single string, such as the text of a document.
    pub fn module_text(&self) -> Option<Bytes> {
        let fields = self.header.last().filter(|_| self.kind == RDB_VALUE)?;
        Field::only_string(fields).map(|text| fields.slice_ref(text))
    }

    pub(crate) fn words(&self) -> impl Iterator<Item = &Bytes> {
        self.header.iter().chain(self.elements.iter().flatten())
    }

    /// The line of an export.
    pub fn to_json(&self) -> Value {
        let spell = self.spelling();
        let mut line = match (&self.header[..], self.database) {
            ([code], _) if self.kind == LIBRARY => {
                let name = String::from_utf8_lossy(&self.key);
                return json!({ "$type": LIBRARY.name, "name": name, "code": spell(code) });
            }
            ([value], None) if self.kind == STRING => {
                let mut line = json!({ "$type": "record" });
                line["value"] = spell(value);
                line
            }
            _ => {
                let mut line = encode(self.kind.header, &self.header, spell);
                line["$type"] = self.kind.name.into();
                line
            }
        };
        line["key"] = json::bytes(&self.key);
        if self.kind.has_elements() {
            line["elements"] = self.elements_to_json();
        }
        let part = Some(self.part).filter(|part| *part > 0);
        for (name, number) in
            [("database", self.database.map(u64::from)), ("expires_ms", self.expires_ms), ("part", part)]
        {
            if let Some(number) = number {
                line[name] = number.into();
            }
        }
        if self.more {
            line["more"] = true.into();
        }
        line
    }

    /// The field `elements` of the line of an export.
    pub fn elements_to_json(&self) -> Value {
        let spell = self.spelling();
        let element = |words: &Vec<Bytes>| match (self.kind.element, &words[..]) {
            ([_], [word]) => spell(word),
            (fields, words) => encode(fields, words, spell),
        };
        self.elements.iter().map(element).collect()
    }

    fn spelling(&self) -> Spelling {
        if self.words().map(Bytes::len).sum::<usize>() > ESCAPED_BYTES_MAX { json::compact_bytes } else { json::bytes }
    }

    /// Whether [`Piece::from_json`] reads this field.
    pub(crate) fn has_field(kind: Option<&Kind>, name: &str) -> bool {
        let Some(kind) = kind else { return ["key", "value"].contains(&name) };
        name == "key"
            || kind.header.iter().any(|(field, _)| *field == name)
            || (kind != STRING && ["part", "more"].contains(&name))
    }

    /// Reads a line of an export, without its database, its expiry and its elements. A line without
    /// a kind is a string with the field `value`.
    pub(crate) fn from_json(kind: Option<&'static Kind>, mut line: Value) -> Result<Piece, String> {
        let key = decode(&[("key", Codec::Bytes)], &mut line)?.swap_remove(0);
        let header = decode(kind.map_or(&[("value", Codec::Bytes)], |kind| kind.header), &mut line)?;
        let part = line.get("part").map_or(Some(0), Value::as_u64).ok_or("the field \"part\" is not a number")?;
        let more =
            line.get("more").map_or(Some(false), Value::as_bool).ok_or("the field \"more\" is not true or false")?;
        Ok(Piece { part, more, header, ..Piece::new(key, kind.unwrap_or(STRING), None) })
    }
}

fn number(word: &[u8]) -> Option<u64> {
    std::str::from_utf8(word).ok()?.parse().ok()
}

/// Takes the words of these fields from a reply.
fn take(fields: Fields, words: &mut impl Iterator<Item = Reply>) -> Option<Vec<Bytes>> {
    let mut taken = Vec::with_capacity(fields.len());
    for (_, codec) in fields {
        let word = words.next()?.into_bytes()?;
        let further = if *codec == Codec::Words { number(&word)? } else { 0 };
        taken.push(word);
        for _ in 0..further {
            taken.push(words.next()?.into_bytes()?);
        }
    }
    Some(taken)
}

/// Builds an object from the words of its fields. [`Codec::Words`] can only be the last.
fn encode(fields: Fields, words: &[Bytes], spell: Spelling) -> Value {
    let field = |(at, ((name, codec), word)): (usize, (&(&str, Codec), &Bytes))| {
        let value = match codec {
            Codec::Bytes => spell(word),
            Codec::Number | Codec::Optional => number(word).into(),
            Codec::Score | Codec::Id | Codec::Name => String::from_utf8_lossy(word).into(),
            Codec::Saved => {
                let text = Field::only_string(word).and_then(|text| spell(text).get_mut("utf8").map(Value::take));
                text.unwrap_or_else(|| json::base64(word))
            }
            Codec::Words => words[at + 1..].iter().map(|word| spell(word)).collect(),
        };
        ((*name).to_owned(), value)
    };
    Value::Object(fields.iter().zip(words).enumerate().map(field).collect())
}

/// Takes the words of an object's fields, so that a long one is not in memory twice.
fn decode(fields: Fields, object: &mut Value) -> Result<Vec<Bytes>, String> {
    let mut words = Vec::with_capacity(fields.len());
    for (name, codec) in fields {
        let value = object.get_mut(name).map(Value::take).or((*codec == Codec::Optional).then_some(Value::Null));
        let value = value.ok_or_else(|| format!("the field {name:?} is missing"))?;
        decode_field(*codec, value, &mut words).map_err(|what| format!("the field {name:?} is invalid: {what}"))?;
    }
    Ok(words)
}

fn decode_field(codec: Codec, mut value: Value, words: &mut Vec<Bytes>) -> Result<(), String> {
    let text = match codec {
        Codec::Saved if value.is_string() => {
            let mut fields = Vec::new();
            Field::String(&bytes(value)?).append(&mut fields);
            words.push(fields.into());
            return Ok(());
        }
        Codec::Bytes | Codec::Saved => return bytes(value).map(|word| words.push(word)),
        Codec::Name => value.as_str().ok_or("expected the name of a type")?.to_owned(),
        Codec::Optional if value.is_null() => String::new(),
        Codec::Number | Codec::Optional => value.as_u64().ok_or("expected a whole number, at least 0")?.to_string(),
        Codec::Score => {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            text.parse::<f64>().ok().filter(|score| !score.is_nan()).ok_or("expected a score, such as \"1.5\"")?;
            text
        }
        Codec::Id => {
            let text = value.as_str().filter(|text| stream_id(text.as_bytes()).is_some());
            text.ok_or("expected an id, such as \"1700000000000-0\"")?.to_owned()
        }
        Codec::Words => {
            let items = value.as_array_mut().filter(|items| !items.is_empty() && items.len() % 2 == 0);
            let items = items.ok_or("expected an array of names and values")?;
            words.push(items.len().to_string().into());
            return items.drain(..).try_for_each(|item| bytes(item).map(|word| words.push(word)));
        }
    };
    words.push(text.into());
    Ok(())
}

/// Splits the id of a stream's entry into milliseconds and sequence number.
pub(crate) fn stream_id(id: &[u8]) -> Option<(u64, u64)> {
    let dash = id.iter().position(|byte| *byte == b'-')?;
    number(&id[..dash]).zip(number(&id[dash + 1..]))
}

/// Decodes a string, or the encodings that this program writes: `{"utf8": …}` and `{"base64": …}`.
pub(crate) fn bytes(mut value: Value) -> Result<Bytes, String> {
    if value.as_object().is_some_and(|object| object.len() > 1) {
        return Err("expected an object with only the field \"utf8\" or \"base64\"".to_owned());
    }
    let text = if value.is_string() { Some(&mut value) } else { value.get_mut("utf8") };
    if let Some(Value::String(text)) = text {
        return Ok(std::mem::take(text).into());
    }
    match value.get("base64").and_then(Value::as_str) {
        Some(base64) => encoding::from_base64(base64.as_bytes()).map(Bytes::from),
        None => Err("expected a string, {\"utf8\": …} or {\"base64\": …}".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_with_many_escapes_is_written_as_base64() {
        let spelling = |value: Vec<u8>| {
            let piece = Piece { elements: vec![vec![value.into()]], ..Piece::new("k".into(), LIST, None) };
            let line = piece.to_json();
            assert!(LIST.element_from_json(line["elements"][0].clone()).as_ref() == Ok(&piece.elements[0]));
            line["elements"][0].as_object().and_then(|object| object.keys().next().cloned()).expect("an object")
        };
        assert_eq!(spelling(vec![0; 100]), "utf8");
        assert_eq!(spelling(vec![0; ESCAPED_BYTES_MAX + 1]), "base64");
        assert_eq!(spelling(br#"{"name":"Ana Silva"}"#.repeat(ESCAPED_BYTES_MAX / 16)), "utf8");
    }

    #[test]
    fn what_a_module_of_redis_has_saved_is_a_text_if_it_can_be() {
        for (fields, content) in [
            (&b"\x05\x02[]"[..], json!("[]")),
            (b"\x05\x01\xff", json!({ "base64": "BQH/" })),
            (b"\x05\x01a\x02\x00", json!({ "base64": "BQFhAgA=" })),
        ] {
            let header = vec!["ReJSON-RL".into(), "3".into(), fields.into()];
            let piece = Piece { header, ..Piece::new("k".into(), RDB_VALUE, None) };
            let line = piece.to_json();
            assert_eq!((&line["type"], &line["content"]), (&json!("ReJSON-RL"), &content));
            assert_eq!(Piece::from_json(Some(RDB_VALUE), line), Ok(piece));
        }
    }

    #[test]
    fn only_a_string_of_database_0_has_the_field_value() {
        let string = Piece::string("k".into(), "v".into(), Some(7));
        let line = r#"{"$type":"record","expires_ms":7,"key":{"utf8":"k"},"value":{"utf8":"v"}}"#;
        assert_eq!(string.to_json().to_string(), line);
        let other = Piece { database: Some(3), ..string };
        assert!(other.to_json().get("value").is_none());
        assert_eq!(
            Piece::from_json(Some(STRING), other.to_json()),
            Ok(Piece { database: None, expires_ms: None, ..other })
        );
    }
}
