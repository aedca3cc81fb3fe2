//! The RDB format of Redis and Valkey: snapshot files, and the payloads of DUMP and RESTORE.
//!
//! The engine `redis` and the host share this crate, so it has no dependencies and opens no files.
//! Values pass through it in parts, and what must wait for a later part goes to a [`Spool`].
//!
//! | module | job |
//! | --- | --- |
//! | [`read`] | reads files and values, in every encoding up to Redis 8.8 and Valkey 9 |
//! | [`write`](mod@write) | writes files and values from the pieces of an export |
//! | [`payload`] | the version and the checksum after a dumped value |
//! | [`module`] | the values of modules |
//! | `encode` | writes lengths and strings |
//! | [`code`] | the bytes that begin the items of a file |
//!
//! Invariant: no input causes a panic. Damage is an error of the kind `InvalidData` or
//! `UnexpectedEof`, and a type that only another program can read is `Unsupported`.

mod checksum;
pub mod code;
mod encode;
pub mod module;
pub mod payload;
pub mod read;
pub mod write;

use std::io::{self, Read, Seek, Write};

pub use checksum::crc64;

/// The latest expiry of a field in Redis, in the year 4199. Valkey takes later ones.
pub const FIELD_EXPIRES_MS_MAX: u64 = (1 << 46) - 1;

/// Temporary storage, in memory or on disk.
pub trait Spool: Read + Write + Seek {}

impl<T: Read + Write + Seek> Spool for T {}

/// Creates an empty [`Spool`].
pub type NewSpool<'a> = &'a dyn Fn() -> Box<dyn Spool>;

/// A spool for values that are in memory anyway.
pub fn spool_in_memory() -> Box<dyn Spool> {
    Box::new(io::Cursor::new(Vec::new()))
}

/// The program whose format it is. Since their fork, the two give some codes different meanings.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Dialect {
    /// Redis, and Valkey before version 9.
    Redis,
    /// Valkey since version 9.
    Valkey,
}

/// A version of the format.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Version {
    /// Who has defined it.
    pub dialect: Dialect,
    /// Its number in the header of a file and in the footer of a payload.
    pub number: u16,
}

impl Version {
    /// What Redis 7.2 and all later servers read. It has no expiries of hash fields.
    pub const REDIS_7_2: Version = Version { dialect: Dialect::Redis, number: 11 };
    /// The first version of Redis with expiries of hash fields.
    pub const REDIS_7_4: Version = Version { dialect: Dialect::Redis, number: 12 };
    /// The latest version of Redis that this crate knows.
    pub const REDIS_8_8: Version = Version { dialect: Dialect::Redis, number: 14 };
    /// The first version of Valkey's own. It has expiries of hash fields.
    pub const VALKEY_9: Version = Version { dialect: Dialect::Valkey, number: 80 };

    /// Whether its streams can have producers and released entries.
    pub fn has_producers(self) -> bool {
        self.dialect == Dialect::Redis && self.number >= Version::REDIS_8_8.number
    }

    /// Whether this crate knows every code of the version.
    fn is_known(self) -> bool {
        let latest = if self.dialect == Dialect::Redis { Version::REDIS_8_8 } else { Version::VALKEY_9 };
        self.number <= latest.number
    }
}

/// The id of an entry of a stream: milliseconds in the upper half, and a sequence number in the
/// lower one.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Default, Debug)]
pub struct StreamId(pub u128);

impl StreamId {
    fn new(ms: u64, sequence: u64) -> StreamId {
        StreamId(u128::from(ms) << 64 | u128::from(sequence))
    }

    /// The milliseconds and the sequence number.
    pub fn halves(self) -> [u64; 2] {
        [(self.0 >> 64) as u64, self.0 as u64]
    }
}

impl std::fmt::Display for StreamId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [ms, sequence] = self.halves();
        write!(f, "{ms}-{sequence}")
    }
}

/// The settings and counters of a stream for `XADD IDMP`.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Producers {
    /// How long a message is remembered, in seconds.
    pub duration_s: u64,
    /// How many messages of each producer are remembered.
    pub size_max: u64,
    /// The number of messages that were ever remembered.
    pub added: u64,
    /// The number of repetitions that were ignored.
    pub duplicates: u64,
}

impl Producers {
    /// Those of a stream that does not use `XADD IDMP`.
    pub const DEFAULT: Producers = Producers { duration_s: 100, size_max: 100, added: 0, duplicates: 0 };
}

/// Whether a pending entry in a piece is one that XNACK has released. Such an entry has the empty
/// consumer, as in XPENDING. In place of its time, it has a number below any time since 2001, which
/// orders it among the released entries.
pub fn is_released(consumer: &[u8], delivered_ms: u64) -> bool {
    consumer.is_empty() && delivered_ms < 1_000_000_000_000
}

fn damaged(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.into())
}

/// Parses a number that is written as text.
fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    std::str::from_utf8(text).ok()?.parse().ok()
}
