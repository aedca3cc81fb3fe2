//! Reads the snapshot files of Redis and Valkey (`dump.rdb`), with bounded memory.
//!
//! A file is a name with a version, a sequence of items, and a checksum. Each item begins with a
//! code: the type of a key, or one of the constants below.

mod input;
mod packed;
mod stream;
mod value;

use std::io::{self, Read};

use super::collector::{Collector, Scope, check_key, now_ms, skip};
use super::sink::{Event, Omission, Sink};
use crate::encoding::show;
use crate::piece::{Piece, STRING};
use crate::types::Types;
use bytes::Bytes;
use input::{Fixed, Input, damaged};
use value::Dialect;

/// A value of a module, in the form of Redis 4's release candidates. Only the module can skip it.
const OPAQUE_MODULE_VALUE: u8 = 6;
const MODULE_VALUE: u8 = 7;
const VALKEY_SLOT_IMPORT: u8 = 243;
const SLOT_INFO: u8 = 244;
const FUNCTIONS: u8 = 245;
const MODULE_DATA: u8 = 247;
const IDLE_TIME: u8 = 248;
const FREQUENCY: u8 = 249;
const METADATA: u8 = 250;
const TABLE_SIZES: u8 = 251;
const EXPIRY_MS: u8 = 252;
const EXPIRY_SECONDS: u8 = 253;
const DATABASE: u8 = 254;
const END: u8 = 255;

const HEADER_BYTES: usize = 9;
/// The first version with a checksum.
const CHECKSUM_VERSION: u32 = 5;
/// Length of the random mark that `redis-cli --rdb -` leaves after a file, in bytes.
const MARK_BYTES: usize = 40;

/// Returns whether a file that begins with these bytes is an RDB file.
pub(super) fn is_rdb(head: &[u8]) -> bool {
    // A line of text may begin with the same letters and digits.
    parse_header(head).is_some() && head.get(HEADER_BYTES).is_none_or(|code| *code >= VALKEY_SLOT_IMPORT)
}

fn parse_header(head: &[u8]) -> Option<(Dialect, u32)> {
    let header = std::str::from_utf8(head.get(..HEADER_BYTES)?).ok()?;
    let redis = header.strip_prefix("REDIS").map(|version| (Dialect::Redis, version));
    let (dialect, version) = redis.or(header.strip_prefix("VALKEY").map(|version| (Dialect::Valkey, version)))?;
    Some((dialect, version.parse().ok()?))
}

/// Reads a whole file.
pub(super) fn read(source: &mut dyn Read, scope: Scope, sink: &Sink) -> io::Result<()> {
    let mut input = Input::new(source);
    let header = input.array::<HEADER_BYTES>().ok().and_then(|header| parse_header(&header));
    let (dialect, version) = header.ok_or_else(|| damaged("it does not begin like an RDB file"))?;
    let mut file = Rdb { input, dialect, version, scope, sink, database: 0, keys: 0 };
    file.read().map_err(|error| {
        let offset = file.input.offset();
        if error.kind() == io::ErrorKind::Unsupported || error.raw_os_error().is_some() {
            error
        } else if file.input.is_at_end() {
            damaged(format!("the RDB file is cut short or damaged: it ends after {offset} bytes"))
        } else if error.kind() == io::ErrorKind::UnexpectedEof {
            damaged(format!("the RDB file is damaged before byte {offset}: a value is shorter than its content"))
        } else {
            damaged(format!("the RDB file is damaged before byte {offset}: {error}"))
        }
    })
}

struct Rdb<'a> {
    input: Input<'a>,
    dialect: Dialect,
    version: u32,
    scope: Scope,
    sink: &'a Sink,
    database: u64,
    /// The number of keys so far.
    keys: u64,
}

impl Rdb<'_> {
    fn read(&mut self) -> io::Result<()> {
        let mut expires_ms = None;
        loop {
            let input = &mut self.input;
            match input.byte()? {
                END => return self.read_end(),
                DATABASE => self.database = input.length()?,
                EXPIRY_SECONDS => expires_ms = Some(1000 * u64::from(u32::from_le_bytes(input.array()?))),
                EXPIRY_MS => expires_ms = Some(u64::try_from(input.signed(8)?).unwrap_or(0)),
                TABLE_SIZES => input.skip_lengths(2)?,
                METADATA => input.skip_string().and_then(|()| input.skip_string())?,
                FREQUENCY => skip(input, 1)?,
                IDLE_TIME => input.skip_lengths(1)?,
                SLOT_INFO => input.skip_lengths(3)?,
                VALKEY_SLOT_IMPORT if self.dialect == Dialect::Valkey => {
                    input.skip_string()?;
                    (0..input.length()?).try_for_each(|_| input.skip_lengths(2))?;
                }
                FUNCTIONS => self.sink.leave_out(format!("the function library {}", skip_library(input)?)),
                MODULE_DATA => self.sink.leave_out(format!("the data of the module {}", skip_module(input)?)),
                MODULE_VALUE => {
                    let (key, name) = (input.word()?.unwrap_or_default(), skip_module(input)?);
                    (expires_ms, self.keys) = (None, self.keys + 1);
                    self.sink.send(Event::LeftOut(Omission::Type { name, key }));
                }
                code => self.read_key(code, expires_ms.take())?,
            }
        }
    }

    fn read_key(&mut self, code: u8, expires_ms: Option<u64>) -> io::Result<()> {
        let (kind, encoding) = value::type_of(code, self.dialect).ok_or_else(|| self.unknown(code))?;
        self.keys += 1;
        let first = match (check_key(self.input.word()?), self.scope.database(self.database)) {
            _ if expires_ms.is_some_and(|expires_ms| expires_ms < now_ms()) => Err(Event::Expired),
            (_, None) => Err(Event::LeftOut(Omission::Database { number: self.database, keys: 1 })),
            (Err(what), _) => Err(Event::Refused { at: self.keys, what, abandoned: None }),
            (Ok(key), _) if kind != STRING && self.scope.types == Types::Strings => {
                Err(Event::LeftOut(Omission::Type { name: kind.name.to_owned(), key }))
            }
            (Ok(key), Some(database)) => Ok(Piece { database, ..Piece::new(key, kind, expires_ms) }),
        };
        let mut key = match first {
            Ok(first) => Collector::new(self.sink, self.keys, first),
            Err(event) => {
                self.sink.send(event);
                Collector::new(&Sink::discarding(), self.keys, Piece::new(Bytes::new(), kind, None))
            }
        };
        value::read(&mut self.input, encoding, self.scope.types, &mut key).map(|()| key.finish())
    }

    /// An unknown code is damage, unless a version that this program does not know may use it.
    fn unknown(&self, code: u8) -> io::Error {
        let known_version = if self.dialect == Dialect::Redis { 12 } else { 80 };
        if self.version <= known_version && code != OPAQUE_MODULE_VALUE {
            return damaged(format!("there is no type {code}"));
        }
        let what = format!(
            "the RDB file has version {} and holds the type {code}, which import cannot read; load it into its \
             server, and use import --from",
            self.version
        );
        io::Error::new(io::ErrorKind::Unsupported, what)
    }

    fn read_end(&mut self) -> io::Result<()> {
        if self.version >= CHECKSUM_VERSION {
            let computed = self.input.checksum();
            // A server with `rdbchecksum no` writes 0.
            if ![0, computed].contains(&u64::from_le_bytes(self.input.array()?)) {
                return Err(damaged("its checksum is wrong"));
            }
        }
        let mut rest = Vec::new();
        self.input.by_ref().take(MARK_BYTES as u64 + 1).read_to_end(&mut rest)?;
        let is_mark = rest.len() == MARK_BYTES && rest.iter().all(u8::is_ascii_hexdigit);
        if !is_mark && !rest.trim_ascii().is_empty() {
            let bytes = rest.len() as u64 + io::copy(&mut self.input, &mut io::sink())?;
            self.sink.leave_out(format!("{bytes} bytes after the snapshot, such as commands of an append-only file"));
        }
        Ok(())
    }
}

/// Skips the source of a library, and returns the name from its first line: `#!lua name=shop`.
fn skip_library(input: &mut Input) -> io::Result<String> {
    let (mut source, mut start) = (input.string()?, Vec::new());
    source.by_ref().take(256).read_to_end(&mut start)?;
    source.skip_rest()?;
    let name = start.split(u8::is_ascii_whitespace).find_map(|word| word.strip_prefix(b"name="));
    Ok(show(name.unwrap_or_default()))
}

/// Skips what a module has saved, and returns the name of its type.
fn skip_module(input: &mut Input) -> io::Result<String> {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    // Nine letters of six bits, and a version.
    let id = input.length()?;
    loop {
        match input.length()? {
            0 => return Ok((1..=9).map(|place| char::from(LETTERS[(id >> (64 - 6 * place)) as usize & 63])).collect()),
            1 | 2 => input.skip_lengths(1)?,
            3 => skip(input, 4)?,
            4 => skip(input, 8)?,
            5 => input.skip_string()?,
            _ => return Err(damaged("the data of a module is invalid")),
        }
    }
}
