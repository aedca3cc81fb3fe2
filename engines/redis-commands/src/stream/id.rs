//! The ids of entries, and their notations in arguments.

use std::fmt;
use std::ops::RangeInclusive;

use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Reply, Result};

use outboard_lua::codec::{Reader, put_number};
use outboard_lua::numbers::write_unsigned;

const INVALID: Error = Error::constant("ERR Invalid stream ID specified as stream command argument");
const TEXT_BYTES_MAX: usize = 127;

/// Milliseconds in the upper half, and a sequence number in the lower one.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Default, Debug)]
pub(super) struct Id(u128);

impl Id {
    pub(super) const MIN: Id = Id(0);
    pub(super) const MAX: Id = Id(u128::MAX);

    pub(super) fn new(ms: u64, sequence: u64) -> Id {
        Id(u128::from(ms) << 64 | u128::from(sequence))
    }

    pub(super) fn ms(self) -> u64 {
        (self.0 >> 64) as u64
    }

    pub(super) fn next(self) -> Option<Id> {
        self.0.checked_add(1).map(Id)
    }

    /// The key in a tree.
    pub(super) fn key(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    pub(super) fn from_key(key: &[u8]) -> Id {
        Id(u128::from_be_bytes(Reader(key).array()))
    }

    #[inline(always)]
    pub(super) fn decode(reader: &mut Reader<'_>) -> Id {
        Id::new(reader.number(), reader.number())
    }

    #[inline(always)]
    pub(super) fn encode(self, out: &mut Vec<u8>) {
        put_number(out, self.ms());
        put_number(out, self.0 as u64);
    }

    /// Parses `ms-sequence` or `ms`.
    pub(super) fn parse(text: &[u8]) -> Result<Id> {
        Id::parse_with(text, 0)
    }

    pub(super) fn parse_all(texts: &[impl AsRef<[u8]>]) -> Result<Vec<Id>> {
        texts.iter().map(|text| Id::parse(text.as_ref())).collect()
    }

    /// Like [`Id::parse`], but also accepts `-` and `+`.
    pub(super) fn parse_bound(text: &[u8], default_sequence: u64) -> Result<Id> {
        match text {
            b"-" => Ok(Id::MIN),
            b"+" => Ok(Id::MAX),
            _ => Id::parse_with(text, default_sequence),
        }
    }

    /// Parses the start of a range, which `(` excludes.
    pub(super) fn parse_start(text: &[u8]) -> Result<Id> {
        let Some(text) = text.strip_prefix(b"(") else { return Id::parse_bound(text, 0) };
        Id::parse(text)?.next().ok_or(Error::constant("ERR invalid start ID for the interval"))
    }

    pub(super) fn parse_range(start: &[u8], end: &[u8]) -> Result<RangeInclusive<Id>> {
        let start = Id::parse_start(start)?;
        let Some(end) = end.strip_prefix(b"(") else { return Ok(start..=Id::parse_bound(end, u64::MAX)?) };
        let before = Id::parse_with(end, u64::MAX)?.0.checked_sub(1);
        Ok(start..=Id(before.ok_or(Error::constant("ERR invalid end ID for the interval"))?))
    }

    fn parse_with(text: &[u8], default_sequence: u64) -> Result<Id> {
        let text = std::str::from_utf8(text).ok().filter(|text| text.len() <= TEXT_BYTES_MAX).ok_or(INVALID)?;
        let number = |digits: &str| digits.trim_ascii_start().parse::<u64>().map_err(|_| INVALID);
        match text.split_once('-') {
            Some((ms, sequence)) => Ok(Id::new(number(ms)?, number(sequence)?)),
            None => Ok(Id::new(number(text)?, default_sequence)),
        }
    }
}

impl FromArgs for Id {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;

    fn from_args(args: &mut Args) -> Result<Id> {
        Id::parse(&args.take()?)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms(), self.0 as u64)
    }
}

impl Reply for Id {
    fn write(&self, out: &mut Vec<u8>) {
        let mut text = Vec::with_capacity(self.bytes_hint());
        write_unsigned(self.ms(), &mut text);
        text.push(b'-');
        write_unsigned(self.0 as u64, &mut text);
        text.write(out);
    }

    fn bytes_hint(&self) -> usize {
        48
    }
}

/// The id that XADD asks for.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum NewId {
    /// `*`
    Now,
    /// `ms-*`
    NextAt(u64),
    Given(Id),
}

impl NewId {
    pub(super) fn parse(text: &[u8]) -> Result<NewId> {
        match text.strip_suffix(b"-*") {
            None if text == b"*" => Ok(NewId::Now),
            None => Id::parse(text).map(NewId::Given),
            Some(ms) if ms.contains(&b'-') => Err(INVALID),
            Some(ms) => Ok(NewId::NextAt(Id::parse(ms)?.ms())),
        }
    }

    /// Chooses an id after the last one of a stream.
    pub(super) fn resolve(self, last: Id, now_ms: u64) -> Result<Id> {
        let exhausted = Error::constant("ERR The stream has exhausted the last possible ID, unable to add more items");
        let least = last.next().ok_or(exhausted)?;
        let id = match self {
            NewId::Now => Some(least.max(Id::new(now_ms, 0))),
            NewId::NextAt(ms) => Some(least.max(Id::new(ms, 0))).filter(|id| id.ms() == ms),
            NewId::Given(id) => Some(id).filter(|id| *id >= least),
        };
        id.ok_or(Error::constant("ERR The ID specified in XADD is equal or smaller than the target stream top item"))
    }
}
