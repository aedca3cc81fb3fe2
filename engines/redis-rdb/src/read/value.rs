//! Reads the value of a key, in each encoding that Redis or Valkey has used for its type.

use std::io::{self, Read};

use super::input::{Fixed, Input, read_word};
use super::packed::{Packed, Packing};
use super::stream::{self, Since};
use super::{Item, Visitor, Word, module};
use crate::{Dialect, NewSpool, code, damaged, parse};

/// Maximum length of an [`Item::String`], in bytes.
const STRING_BYTES_MAX: u64 = 1 << 20;
/// Length of a range of a longer string, in bytes.
const RANGE_BYTES: u64 = 512 << 10;

/// A data type, as TYPE names it.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Kind {
    /// `string`
    String,
    /// `list`
    List,
    /// `set`
    Set,
    /// `zset`
    SortedSet,
    /// `hash`
    Hash,
    /// `stream`
    Stream,
    /// A type of a module, which its value names.
    Module,
}

/// How a value is stored.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Encoding {
    String,
    /// A count, and a string for each word of each element.
    Plain,
    /// A count, and each member with its score as a text.
    TextScores,
    /// A count, and each member with its score in eight bytes.
    BinaryScores,
    Packed(Packing),
    /// A count of ziplists.
    Ziplists,
    /// A count of nodes, each a listpack or one large element.
    Quicklist,
    Stream(Since),
    /// A hash whose fields can expire. Release candidates of Redis 7.4 store no earliest expiry.
    ExpiringFields {
        has_earliest: bool,
    },
    ExpiringPackedFields {
        has_earliest: bool,
    },
    /// The same in Valkey.
    ValkeyFields,
    Module,
}

/// What the code before a value stands for.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Type {
    /// The data type.
    pub kind: Kind,
    encoding: Encoding,
}

impl Type {
    /// Returns `None` for a code that is unknown, or that of a type which Outboard does not have.
    pub fn of(code: u8, dialect: Dialect) -> Option<Type> {
        let (kind, encoding) = match (code, dialect) {
            (code::STRING, _) => (Kind::String, Encoding::String),
            (code::LIST, _) => (Kind::List, Encoding::Plain),
            (code::SET, _) => (Kind::Set, Encoding::Plain),
            (3, _) => (Kind::SortedSet, Encoding::TextScores),
            (code::HASH, _) => (Kind::Hash, Encoding::Plain),
            (code::SORTED_SET, _) => (Kind::SortedSet, Encoding::BinaryScores),
            (code::MODULE_VALUE, _) => (Kind::Module, Encoding::Module),
            (9, _) => (Kind::Hash, Encoding::Packed(Packing::Zipmap)),
            (10, _) => (Kind::List, Encoding::Packed(Packing::Ziplist)),
            (11, _) => (Kind::Set, Encoding::Packed(Packing::Intset)),
            (12, _) => (Kind::SortedSet, Encoding::Packed(Packing::Ziplist)),
            (13, _) => (Kind::Hash, Encoding::Packed(Packing::Ziplist)),
            (14, _) => (Kind::List, Encoding::Ziplists),
            (15, _) => (Kind::Stream, Encoding::Stream(Since::Redis5)),
            (16, _) => (Kind::Hash, Encoding::Packed(Packing::Listpack)),
            (17, _) => (Kind::SortedSet, Encoding::Packed(Packing::Listpack)),
            (18, _) => (Kind::List, Encoding::Quicklist),
            (19, _) => (Kind::Stream, Encoding::Stream(Since::Redis7)),
            (20, _) => (Kind::Set, Encoding::Packed(Packing::Listpack)),
            (code::STREAM, _) => (Kind::Stream, Encoding::Stream(Since::Redis72)),
            (code::VALKEY_EXPIRING_HASH, Dialect::Valkey) => (Kind::Hash, Encoding::ValkeyFields),
            (22 | code::REDIS_EXPIRING_HASH, Dialect::Redis) => {
                (Kind::Hash, Encoding::ExpiringFields { has_earliest: code != 22 })
            }
            (23 | 25, Dialect::Redis) => (Kind::Hash, Encoding::ExpiringPackedFields { has_earliest: code == 25 }),
            (26, Dialect::Redis) => (Kind::Stream, Encoding::Stream(Since::Redis86)),
            (code::REDIS_STREAM_WITH_PRODUCERS, Dialect::Redis) => (Kind::Stream, Encoding::Stream(Since::Redis88)),
            _ => return None,
        };
        Some(Type { kind, encoding })
    }

    /// Reads a value of this type.
    pub fn read(self, input: &mut Input, spool: NewSpool, visit: Visitor) -> io::Result<()> {
        match self.encoding {
            Encoding::String => read_string(input, visit),
            Encoding::Module => module::read_value(input, visit),
            Encoding::Plain if self.kind == Kind::Hash => {
                each(input, &mut |input| visit(Item::Field(input.word()?, input.word()?, None)))
            }
            Encoding::Plain => each(input, &mut |input| visit(Item::Element(input.word()?))),
            Encoding::TextScores => each(input, &mut |input| visit(scored(input.word()?, read_text_score(input)?)?)),
            Encoding::BinaryScores => {
                each(input, &mut |input| visit(scored(input.word()?, f64::from_le_bytes(input.array()?))?))
            }
            Encoding::Packed(packing) => self.read_packed(input, packing, visit),
            Encoding::Ziplists => each(input, &mut |input| self.read_packed(input, Packing::Ziplist, visit)),
            Encoding::Quicklist => each(input, &mut |input| match input.length()? {
                1 => visit(Item::Element(input.word()?)),
                2 => self.read_packed(input, Packing::Listpack, visit),
                _ => Err(damaged("a node of a list is invalid")),
            }),
            Encoding::Stream(since) => stream::read(input, since, spool, visit),
            Encoding::ExpiringFields { has_earliest } => {
                let base_ms = if has_earliest { input.signed(8)?.wrapping_sub(1) } else { 0 };
                each(input, &mut |input| {
                    let offset_ms = Some(input.length()?).filter(|offset_ms| *offset_ms != 0);
                    let expires_ms = offset_ms.map_or(0, |offset_ms| base_ms.saturating_add_unsigned(offset_ms));
                    visit(field(input.word()?, input.word()?, expires_ms))
                })
            }
            Encoding::ExpiringPackedFields { has_earliest } => {
                if has_earliest {
                    input.signed(8)?;
                }
                let mut items = Packed::open(input, Packing::Listpack)?;
                while let Some(name) = items.next()? {
                    visit(field(name, items.item()?, items.number()?))?;
                }
                items.finish()
            }
            Encoding::ValkeyFields => {
                each(input, &mut |input| visit(field(input.word()?, input.word()?, input.signed(8)?)))
            }
        }
    }

    fn read_packed(self, input: &mut Input, packing: Packing, visit: Visitor) -> io::Result<()> {
        let mut items = Packed::open(input, packing)?;
        while let Some(first) = items.next()? {
            visit(match self.kind {
                Kind::Hash => Item::Field(first, items.item()?, None),
                Kind::SortedSet => scored(first, parse_score(items.item()?))?,
                Kind::String | Kind::List | Kind::Set | Kind::Stream | Kind::Module => Item::Element(first),
            })?;
        }
        items.finish()
    }
}

/// Reads a count, and then that many things.
fn each(input: &mut Input, read: &mut dyn FnMut(&mut Input) -> io::Result<()>) -> io::Result<()> {
    (0..input.length()?).try_for_each(|_| read(input))
}

fn read_string(input: &mut Input, visit: Visitor) -> io::Result<()> {
    let mut content = input.string()?;
    let length = content.left();
    if length <= STRING_BYTES_MAX {
        return visit(Item::String(content.into_word()?.expect("a word can be longer than such a string")));
    }
    visit(Item::LongString(length))?;
    while content.left() > 0 {
        let (offset, mut range) = (length - content.left(), vec![0; content.left().min(RANGE_BYTES) as usize]);
        content.read_exact(&mut range)?;
        let (words, rest) = range.as_chunks::<16>();
        if words.iter().any(|word| u128::from_ne_bytes(*word) != 0) || rest.iter().any(|byte| *byte != 0) {
            visit(Item::Range(offset, range))?;
        }
    }
    content.finish()
}

fn read_text_score(input: &mut Input) -> io::Result<f64> {
    Ok(match input.byte()? {
        253 => f64::NAN,
        254 => f64::INFINITY,
        255 => f64::NEG_INFINITY,
        length => parse_score(read_word(input, length.into())?),
    })
}

fn parse_score(text: Word) -> f64 {
    text.ok().and_then(|text| parse(&text)).unwrap_or(f64::NAN)
}

fn scored(member: Word, score: f64) -> io::Result<Item> {
    if score.is_nan() { Err(damaged("a score is not a number")) } else { Ok(Item::Scored(member, score)) }
}

/// A time of 0 or less means that the field never expires.
fn field(name: Word, value: Word, expires_ms: i64) -> Item {
    Item::Field(name, value, (expires_ms > 0).then_some(expires_ms.cast_unsigned().min(crate::FIELD_EXPIRES_MS_MAX)))
}
