//! The layouts `redis/1` to `redis/4`.
//!
//! Database `d` has four tables from number `4 * d` on. The first is [`indexed`], which adds 2^31
//! to its number.
//!
//! | Table            | Key                          | Value                                      |
//! |------------------|------------------------------|--------------------------------------------|
//! | keys (indexed)   | the client's key             | a [`Record`]                               |
//! | expiries         | expiry, the client's key     | empty                                      |
//! | parts            | number of an owner, a suffix | what does not fit into the owner's record  |
//! | state            | see `sweep.rs`               | counters, garbage, hashes with expiries    |
//!
//! An expiry is the last millisecond in which the key exists, since 1970. It has 8 bytes, which are
//! big-endian in keys and little-endian in a [`Record`]. Other numbers are those of Lua's `codec`,
//! unless a width is given. The tables from [`FIRST_SHARED_TABLE`] on belong to no database
//! (`scripts/catalog.rs`, `settings.rs`, `deleted.rs`, `sdk/tables/src/keys/ledger.rs`).
//!
//! `redis/2` adds these forms, and changes nothing else:
//!
//! - a numbered part can have several pieces (`parts.rs`);
//! - the value of a hash's field can be such a part (`elements/dictionary.rs`, `hash/encoding.rs`);
//! - the fields of a hash can have expiries (`hash/expiries.rs`, `field_times.rs`).
//!
//! So tables have the layout `redis/1` until the first of these is written, and the command that
//! does so calls [`report_second_layout`]. A long string needs none of them (`long_string.rs`).
//!
//! The first library of functions ends the layout `redis/1` too (`scripts/libraries/stored.rs`).
//!
//! `redis/3` adds these forms. The command that writes one calls [`report_third_layout`]:
//!
//! - a key can have a type that a module defines (`custom.rs`);
//! - a pending entry can be released, and then has no consumer (`stream/pending.rs`);
//! - a stream can have settings and messages for XADD IDMP (`stream/producers.rs`).
//!
//! `redis/4` adds keys that are stored but deleted (`deleted.rs`).
//!
//! The order of pending entries needs no layout, because earlier engines can drop it
//! (`stream/order.rs`).

use outboard_sdk::extension::key_types;
use outboard_sdk::{Error, Head, Layout, Result, Store, indexed};

use super::custom::Form;
use super::field_times::FieldTimes;
use super::parts::Owner;
use outboard_lua::codec::Reader;

/// The number of databases.
pub const DATABASES: u32 = 16;

/// The first table after those of the databases.
pub(crate) const FIRST_SHARED_TABLE: u32 = 4 * DATABASES;

/// Maximum length of a client's key, in bytes. It leaves room for what the tables add to it.
pub(crate) const KEY_BYTES_MAX: usize = (64 << 10) - 256;

/// Maximum length of the value of a record in a table, in bytes.
pub(crate) const RECORD_BYTES_MAX: usize = (1 << 20) + 256;

/// Maximum length of a string that is written at once, and of a field, value or member, in bytes:
/// that of the longest argument that an admin can allow. Engines that stored at most 17 MiB read
/// longer values correctly, so these need no layout of their own.
pub(crate) const VALUE_BYTES_MAX: usize = 256 << 20;

/// Tells the node that the tables now have the layout `redis/2`. That ends the way back to an
/// engine that reads only `redis/1`.
pub(crate) fn report_second_layout(store: &mut Store<'_>) {
    store.report_layout(Layout { name: "redis", number: 2 });
}

/// The same for the layout `redis/3`.
pub(super) fn report_third_layout(store: &mut Store<'_>) {
    store.report_layout(Layout { name: "redis", number: 3 });
}

/// The same for the layout `redis/4`.
pub(crate) fn report_fourth_layout(store: &mut Store<'_>) {
    store.report_layout(Layout { name: "redis", number: 4 });
}

/// The tables of a database.
#[derive(Copy, Clone)]
pub(crate) struct DatabaseTables {
    pub(crate) keys: u32,
    pub(crate) expiries: u32,
    pub(crate) parts: u32,
    pub(crate) state: u32,
}

impl DatabaseTables {
    pub(crate) const fn of(database: u32) -> DatabaseTables {
        let first = 4 * database;
        DatabaseTables { keys: indexed(first), expiries: first + 1, parts: first + 2, state: first + 3 }
    }

    pub(crate) fn all(self) -> [u32; 4] {
        [self.keys, self.expiries, self.parts, self.state]
    }
}

/// The type of a key's value. Never renumber them.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Kind {
    /// A string that is the body of its record.
    String = 0,
    /// A string in parts.
    LongString = 1,
    List = 2,
    Set = 3,
    SortedSet = 4,
    Hash = 5,
    Stream = 6,
    /// A type that a module defines.
    Custom = 7,
}

impl Kind {
    pub(super) const ALL: [Kind; 8] = {
        use Kind::*;
        [String, LongString, List, Set, SortedSet, Hash, Stream, Custom]
    };

    /// The name that TYPE returns, except for the types of modules: see [`Record::type_name`].
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Kind::String | Kind::LongString => "string",
            Kind::List => "list",
            Kind::Set => "set",
            Kind::SortedSet => "zset",
            Kind::Hash => "hash",
            Kind::Stream => "stream",
            Kind::Custom => "module",
        }
    }
}

/// The record of a key: one byte with twice its [`Kind`], plus 1 if it expires; the expiry, if any;
/// its [`Owner`], unless it is a [`Kind::String`]; and the body, which its type defines. So a
/// string has the same record as in `kv/1`.
///
/// A record from [`Record::of_head`] may lack its bytes, and then panics if they are used.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) kind: Kind,
    pub(crate) expires_ms: Option<u64>,
    pub(crate) owner: Owner,
    bytes: Vec<u8>,
    body_start: usize,
    /// The length of the stored form if `bytes` lacks it, and otherwise 0.
    unread_bytes: usize,
}

impl Record {
    /// Creates a record whose body `write_body` appends.
    pub(crate) fn new(
        kind: Kind,
        expires_ms: Option<u64>,
        owner: Owner,
        body_bytes: usize,
        write_body: impl FnOnce(&mut Vec<u8>),
    ) -> Record {
        let mut bytes = Vec::with_capacity(32 + body_bytes);
        bytes.push(2 * kind as u8 + u8::from(expires_ms.is_some()));
        if let Some(expires_ms) = expires_ms {
            bytes.extend_from_slice(&expires_ms.to_le_bytes());
        }
        if kind != Kind::String {
            owner.encode(&mut bytes);
        }
        let body_start = bytes.len();
        write_body(&mut bytes);
        Record { kind, expires_ms, owner, bytes, body_start, unread_bytes: 0 }
    }

    #[inline(always)]
    pub(crate) fn string(value: &[u8], expires_ms: Option<u64>) -> Record {
        Record::new(Kind::String, expires_ms, Owner::default(), value.len(), |out| out.extend_from_slice(value))
    }

    #[inline(always)]
    pub(crate) fn decode(bytes: Vec<u8>) -> Record {
        let mut reader = Reader(&bytes);
        let (kind, expires_ms) = kind_and_expiry(&mut reader);
        let owner = if kind == Kind::String { Owner::default() } else { Owner::decode(&mut reader) };
        let body_start = bytes.len() - reader.0.len();
        Record { kind, expires_ms, owner, bytes, body_start, unread_bytes: 0 }
    }

    /// Decodes enough of a record to tell whether it is live, its type and the length of a string,
    /// and to replace or remove it. Returns `None` if that takes more than its head.
    #[inline(always)]
    pub(super) fn of_head(head: &Head) -> Option<Record> {
        let mut reader = Reader(head.bytes());
        let (kind, expires_ms) = kind_and_expiry(&mut reader);
        let owner = match kind {
            Kind::String => Owner::default(),
            _ if head.value_len() <= Head::BYTES_MAX => return Some(Record::decode(head.bytes().to_vec())),
            Kind::LongString | Kind::Custom => return None,
            Kind::List | Kind::Set | Kind::SortedSet | Kind::Hash | Kind::Stream => {
                // A number ends with a byte below 128. After the two of the owner, a third such
                // byte shows that the head reaches into the body.
                reader.0.iter().filter(|byte| **byte < 128).nth(2)?;
                Owner::decode(&mut reader)
            }
        };
        if kind == Kind::Hash && reader.0[0] == FieldTimes::FORM {
            return None;
        }
        let body_start = head.bytes().len() - reader.0.len();
        Some(Record { kind, expires_ms, owner, bytes: Vec::new(), body_start, unread_bytes: head.value_len() })
    }

    /// Returns the same value with another expiry and owner.
    pub(crate) fn with(&self, expires_ms: Option<u64>, owner: Owner) -> Record {
        Record::new(self.kind, expires_ms, owner, self.body().len(), |out| out.extend_from_slice(self.body()))
    }

    /// The stored form.
    pub(crate) fn bytes(&self) -> &[u8] {
        assert!(self.unread_bytes == 0, "the whole record was read");
        &self.bytes
    }

    /// The length of the stored form.
    pub(super) fn stored_len(&self) -> usize {
        self.bytes.len() + self.unread_bytes
    }

    pub(crate) fn body_len(&self) -> usize {
        self.stored_len() - self.body_start
    }

    /// Whether this is a hash whose body begins with [`FieldTimes`].
    #[inline(always)]
    pub(super) fn has_field_times(&self) -> bool {
        self.kind == Kind::Hash && self.bytes.get(self.body_start) == Some(&FieldTimes::FORM)
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    pub(crate) fn body(&self) -> &[u8] {
        &self.bytes[self.body_start..]
    }

    /// Removes some bytes from the end, and returns the whole stored form without copying them.
    /// Afterwards the record can only be replaced or removed.
    pub(crate) fn cut_end(&mut self, length: usize) -> Vec<u8> {
        let start = self.bytes[..self.bytes.len() - length].to_vec();
        std::mem::replace(&mut self.bytes, start)
    }

    /// The name that TYPE returns.
    pub(crate) fn type_name(&self) -> &str {
        Form::of(self).map_or(self.kind.name(), |form| key_types::find(form.name).map_or(form.name, |it| it.names[0]))
    }

    /// Whether the key exists at this time. As in Redis, it still does in the millisecond of its
    /// expiry. A hash also goes with its last field.
    #[inline(always)]
    pub(crate) fn is_live(&self, now_ms: u64) -> bool {
        !self.has_expired(now_ms) && FieldTimes::of(self).is_none_or(|times| times.has_field_at(now_ms))
    }

    /// Whether the expiry of the key itself has passed.
    #[inline(always)]
    pub(super) fn has_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|expires_ms| expires_ms < now_ms)
    }

    pub(crate) fn expect(&self, kind: Kind) -> Result<()> {
        if self.kind == kind { Ok(()) } else { Err(Error::WRONG_TYPE) }
    }
}

/// Reads the beginning of a record.
#[inline(always)]
fn kind_and_expiry(reader: &mut Reader<'_>) -> (Kind, Option<u64>) {
    let [tag] = reader.array();
    let kind = *Kind::ALL.get(usize::from(tag / 2)).expect("a record has the layout redis/1");
    (kind, (tag % 2 == 1).then(|| u64::from_le_bytes(reader.array())))
}

/// Joins the two pieces of a key, at half the cost of `concat`.
pub(crate) fn prefixed<const N: usize>(prefix: [u8; N], rest: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(N + rest.len());
    key.extend_from_slice(&prefix);
    key.extend_from_slice(rest);
    key
}

/// Returns a key of the table of expiries.
pub(crate) fn expiry_key(expires_ms: u64, key: &[u8]) -> Vec<u8> {
    prefixed(expires_ms.to_be_bytes(), key)
}

/// Splits a key of the table of expiries into expiry and client's key.
pub(crate) fn split_expiry_key(bytes: &[u8]) -> (u64, &[u8]) {
    let mut reader = Reader(bytes);
    (u64::from_be_bytes(reader.array()), reader.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_sdk::Random;

    #[test]
    fn a_head_tells_the_same_as_its_record_or_nothing() {
        let mut random = Random::new(1);
        let mut decoded = 0;
        for _ in 0..20_000 {
            let kind = Kind::ALL[random.below(8) as usize];
            let expires_ms = (random.below(2) == 0).then(|| random.next_u64());
            let [number, numbered] = [(); 2].map(|()| random.next_u64() >> random.below(64));
            let mut body = Vec::from_iter((0..=random.below(30)).map(|_| random.next_u64() as u8));
            if random.below(4) == 0 {
                body[0] = FieldTimes::FORM;
            }
            let new = Record::new(kind, expires_ms, Owner { number, numbered }, 0, |out| out.extend(body));
            let whole = Record::decode(new.into_bytes());
            let Some(record) = Record::of_head(&Head::of(whole.bytes())) else {
                assert_ne!(kind, Kind::String);
                continue;
            };
            let facts = |it: &Record| (it.kind, it.expires_ms, it.owner, it.body_len(), it.has_field_times());
            assert_eq!(facts(&record), facts(&whole), "{whole:?}");
            if matches!(kind, Kind::LongString | Kind::Custom) || whole.has_field_times() {
                assert_eq!(record.body(), whole.body());
            }
            decoded += 1;
        }
        assert!(decoded > 15_000, "only {decoded} heads were enough");
    }
}
