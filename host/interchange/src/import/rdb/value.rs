//! Reads the value of a key, in each encoding that Redis or Valkey has used for its type.

use std::io::{self, Read};

use super::input::{Fixed, Input, damaged};
use super::packed::{Packed, Packing};
use super::stream::{self, Since};
use crate::encoding::show;
use crate::import::collector::{Collector, RANGE_BYTES, Word, now_ms, read_word};
use crate::piece::{HASH, Kind, LIST, SET, SORTED_SET, STREAM, STRING};
use crate::types::Types;
use outboard_wire::limits::VALUE_BYTES_MAX;

/// The program that wrote a file. Since their fork, the two give some codes different meanings.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Dialect {
    Redis,
    Valkey,
}

/// How a value is stored.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Encoding {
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
}

/// Returns what the code before a key stands for.
pub(super) fn type_of(code: u8, dialect: Dialect) -> Option<(&'static Kind, Encoding)> {
    Some(match (code, dialect) {
        (0, _) => (STRING, Encoding::String),
        (1, _) => (LIST, Encoding::Plain),
        (2, _) => (SET, Encoding::Plain),
        (3, _) => (SORTED_SET, Encoding::TextScores),
        (4, _) => (HASH, Encoding::Plain),
        (5, _) => (SORTED_SET, Encoding::BinaryScores),
        (9, _) => (HASH, Encoding::Packed(Packing::Zipmap)),
        (10, _) => (LIST, Encoding::Packed(Packing::Ziplist)),
        (11, _) => (SET, Encoding::Packed(Packing::Intset)),
        (12, _) => (SORTED_SET, Encoding::Packed(Packing::Ziplist)),
        (13, _) => (HASH, Encoding::Packed(Packing::Ziplist)),
        (14, _) => (LIST, Encoding::Ziplists),
        (15, _) => (STREAM, Encoding::Stream(Since::Redis5)),
        (16, _) => (HASH, Encoding::Packed(Packing::Listpack)),
        (17, _) => (SORTED_SET, Encoding::Packed(Packing::Listpack)),
        (18, _) => (LIST, Encoding::Quicklist),
        (19, _) => (STREAM, Encoding::Stream(Since::Redis7)),
        (20, _) => (SET, Encoding::Packed(Packing::Listpack)),
        (21, _) => (STREAM, Encoding::Stream(Since::Redis72)),
        (22, Dialect::Valkey) => (HASH, Encoding::ValkeyFields),
        (22 | 24, Dialect::Redis) => (HASH, Encoding::ExpiringFields { has_earliest: code == 24 }),
        (23 | 25, Dialect::Redis) => (HASH, Encoding::ExpiringPackedFields { has_earliest: code == 25 }),
        _ => return None,
    })
}

pub(super) fn read(input: &mut Input, encoding: Encoding, types: Types, key: &mut Collector) -> io::Result<()> {
    match encoding {
        Encoding::String => read_string(input, types, key),
        Encoding::Plain if key.kind() == HASH => each(input, |input| {
            key.push([input.word()?, input.word()?]);
            Ok(())
        }),
        Encoding::Plain => each(input, |input| input.word().map(|element| key.push([element]))),
        Encoding::TextScores | Encoding::BinaryScores => each(input, |input| {
            let member = input.word()?;
            let is_text = encoding == Encoding::TextScores;
            let score = if is_text { read_text_score(input)? } else { f64::from_le_bytes(input.array()?) };
            score_word(score).map(|score| key.push([score, member]))
        }),
        Encoding::Packed(packing) => read_packed(input, packing, key),
        Encoding::Ziplists => each(input, |input| read_packed(input, Packing::Ziplist, key)),
        Encoding::Quicklist => each(input, |input| match input.length()? {
            1 => input.word().map(|element| key.push([element])),
            2 => read_packed(input, Packing::Listpack, key),
            _ => Err(damaged("a node of a list is invalid")),
        }),
        Encoding::Stream(since) => stream::read(input, since, key),
        Encoding::ExpiringFields { has_earliest } => {
            let base_ms = if has_earliest { input.signed(8)?.wrapping_sub(1) } else { 0 };
            let mut hash = ExpiringHash::new(key);
            each(input, |input| {
                let expires_ms = Some(input.length()?).filter(|time| *time != 0);
                let expires_ms = expires_ms.map_or(0, |time| base_ms.saturating_add_unsigned(time));
                hash.push(input.word()?, input.word()?, expires_ms);
                Ok(())
            })
            .map(|()| hash.finish())
        }
        Encoding::ExpiringPackedFields { has_earliest } => {
            if has_earliest {
                input.signed(8)?;
            }
            let (mut items, mut hash) = (Packed::open(input, Packing::Listpack)?, ExpiringHash::new(key));
            while let Some(field) = items.next()? {
                hash.push(field, items.item()?, items.number()?);
            }
            items.finish().map(|()| hash.finish())
        }
        Encoding::ValkeyFields => {
            let mut hash = ExpiringHash::new(key);
            each(input, |input| {
                hash.push(input.word()?, input.word()?, input.signed(8)?);
                Ok(())
            })
            .map(|()| hash.finish())
        }
    }
}

/// Reads a count, and then that many things.
fn each(input: &mut Input, mut read: impl FnMut(&mut Input) -> io::Result<()>) -> io::Result<()> {
    (0..input.length()?).try_for_each(|_| read(input))
}

fn read_string(input: &mut Input, types: Types, key: &mut Collector) -> io::Result<()> {
    let mut content = input.string()?;
    let length = content.left();
    if length <= VALUE_BYTES_MAX as u64 {
        key.set_header(content.into_word()?.into_iter().collect());
        return Ok(());
    }
    key.begin_long_string(length, types);
    while content.left() > 0 && !key.is_ignored() {
        let (offset, mut range) = (length - content.left(), vec![0; content.left().min(RANGE_BYTES) as usize]);
        content.read_exact(&mut range)?;
        key.push_range(offset, range.into());
    }
    content.skip_rest()
}

fn read_packed(input: &mut Input, packing: Packing, key: &mut Collector) -> io::Result<()> {
    let (mut items, is_hash, is_sorted) = (Packed::open(input, packing)?, key.kind() == HASH, key.kind() == SORTED_SET);
    while let Some(first) = items.next()? {
        if is_hash {
            key.push([first, items.item()?]);
        } else if is_sorted {
            key.push([score_word(parse_score(items.item()?))?, first]);
        } else {
            key.push([first]);
        }
    }
    items.finish()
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
    text.ok().and_then(|text| std::str::from_utf8(&text).ok()?.parse().ok()).unwrap_or(f64::NAN)
}

/// Writes a score with the fewest digits that give the same number.
fn score_word(score: f64) -> io::Result<Word> {
    if score.is_nan() { Err(damaged("a score is not a number")) } else { Ok(Ok(format!("{score:?}").into())) }
}

/// A hash whose fields can expire, which they cannot in Outboard.
struct ExpiringHash<'a> {
    key: &'a mut Collector,
    now_ms: i64,
    has_expiries: bool,
}

impl ExpiringHash<'_> {
    fn new(key: &mut Collector) -> ExpiringHash<'_> {
        ExpiringHash { key, now_ms: now_ms().cast_signed(), has_expiries: false }
    }

    /// Adds a field unless it has expired. A time of 0 or less means that it never does.
    fn push(&mut self, field: Word, value: Word, expires_ms: i64) {
        if !(1..self.now_ms).contains(&expires_ms) {
            self.has_expiries |= expires_ms > 0;
            self.key.push([field, value]);
        }
    }

    fn finish(self) {
        if self.has_expiries {
            let key = show(self.key.key());
            self.key.sink().leave_out(format!("the expiries of fields of the hash {key}; those fields stay"));
        }
    }
}
