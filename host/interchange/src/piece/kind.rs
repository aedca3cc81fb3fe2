//! The kinds of pieces, with the names of their words.

/// How a field is written in JSON.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Codec {
    Bytes,
    Number,
    /// A number, or null for the empty word.
    Optional,
    /// A text, because not every program reads all digits of a number, and JSON has no infinity.
    Score,
    /// The id of an entry of a stream.
    Id,
    /// The name of a module's type.
    Name,
    /// What a module of Redis has saved: a text if that is its only field, and else all bytes.
    Saved,
    /// An array. Its words are the number of its items, and then each of them.
    Words,
}

pub(super) type Fields = &'static [(&'static str, Codec)];

/// A kind of piece.
#[derive(Eq, PartialEq, Debug)]
pub struct Kind {
    /// The `$type` of its lines in an export.
    pub name: &'static str,
    /// The command of Redis that takes the elements as its arguments, if there is one.
    pub(crate) add: Option<&'static str>,
    pub(super) header: Fields,
    /// An element with a single field is no object in JSON.
    pub(super) element: Fields,
}

const GROUP: Fields = &[("group", Codec::Bytes), ("last_id", Codec::Id), ("entries_read", Codec::Optional)];
pub(super) const FORM: Fields = &[("type", Codec::Name), ("encoding", Codec::Number), ("fields_hash", Codec::Number)];

// Only a string of database 0 has the field `value`. So a program that knows no other keys refuses
// the other lines, and does not take them for such strings.
/// A string of at most 1 MiB.
pub const STRING: &Kind = &Kind { name: "string", add: None, header: &[("content", Codec::Bytes)], element: &[] };
pub(crate) const LIST: &Kind = &Kind { name: "list", add: Some("RPUSH"), header: &[], element: &[("", Codec::Bytes)] };
pub(crate) const SET: &Kind = &Kind { name: "set", add: Some("SADD"), ..*LIST };
/// Fields of a hash, with their values.
pub const HASH: &Kind = &Kind {
    name: "hash",
    add: Some("HSET"),
    header: &[],
    element: &[("field", Codec::Bytes), ("value", Codec::Bytes)],
};
/// Fields of a hash in which some expire, with their values and the last millisecond in which they
/// exist. One key can have pieces of this kind and of [`HASH`].
pub const EXPIRING_HASH: &Kind = &Kind {
    name: "expiring_hash",
    add: None,
    header: &[],
    element: &[("field", Codec::Bytes), ("value", Codec::Bytes), ("expires_ms", Codec::Optional)],
};
/// Members of a sorted set, with their scores.
pub const SORTED_SET: &Kind = &Kind {
    name: "zset",
    add: Some("ZADD"),
    header: &[],
    element: &[("score", Codec::Score), ("member", Codec::Bytes)],
};
/// A string of more than 1 MiB, in ranges.
pub const BITMAP: &Kind = &Kind {
    name: "bitmap",
    add: None,
    header: &[("length", Codec::Number)],
    element: &[("offset", Codec::Number), ("bytes", Codec::Bytes)],
};
/// Entries of a stream.
pub const STREAM: &Kind = &Kind {
    name: "stream",
    add: None,
    header: &[("last_id", Codec::Id), ("max_deleted_id", Codec::Id), ("entries_added", Codec::Number)],
    element: &[("id", Codec::Id), ("fields", Codec::Words)],
};
pub(crate) const STREAM_GROUP: &Kind = &Kind {
    name: "stream_group",
    add: None,
    header: GROUP,
    element: &[("consumer", Codec::Bytes), ("seen_ms", Codec::Number), ("active_ms", Codec::Optional)],
};
pub(crate) const STREAM_PENDING: &Kind = &Kind {
    name: "stream_pending",
    add: None,
    header: GROUP,
    element: &[
        ("id", Codec::Id),
        ("consumer", Codec::Bytes),
        ("delivered_ms", Codec::Number),
        ("deliveries", Codec::Number),
    ],
};
/// The settings and counters of `XADD IDMP`, and the messages that it remembers.
pub(crate) const STREAM_PRODUCERS: &Kind = &Kind {
    name: "stream_producers",
    add: None,
    header: &[
        ("duration_s", Codec::Number),
        ("size_max", Codec::Number),
        ("added", Codec::Number),
        ("duplicates", Codec::Number),
    ],
    element: &[("producer", Codec::Bytes), ("message", Codec::Bytes), ("id", Codec::Id)],
};

/// The value of a key of a module's type, as it is stored.
pub const MODULE_VALUE: &Kind = &Kind {
    name: "module_value",
    add: None,
    header: &[FORM[0], FORM[1], FORM[2], ("content", Codec::Bytes)],
    element: &[],
};
/// Named parts of the key that a [`MODULE_VALUE`] has begun.
pub(crate) const MODULE_PARTS: &Kind = &Kind {
    name: "module_parts",
    add: None,
    header: FORM,
    element: &[("name", Codec::Bytes), ("value", Codec::Bytes)],
};
/// A key of a module's type, as Redis saves it. If it has several pieces, each has the next bytes of
/// its fields.
pub const RDB_VALUE: &Kind = &Kind {
    name: "rdb_value",
    add: None,
    header: &[FORM[0], ("version", Codec::Number), ("content", Codec::Saved)],
    element: &[],
};

/// A library of functions, whole. It is no key, and has neither a database nor an expiry:
/// the key of its piece is its name, and the header is its code, as `FUNCTION LOAD` takes it. An
/// export has the libraries before all keys, unless a prefix or a database selects keys.
pub const LIBRARY: &Kind = &Kind { name: "library", add: None, header: &[("code", Codec::Bytes)], element: &[] };

pub(super) const KINDS: &[&Kind] = &[
    STRING,
    LIST,
    SET,
    HASH,
    EXPIRING_HASH,
    SORTED_SET,
    BITMAP,
    STREAM,
    STREAM_GROUP,
    STREAM_PENDING,
    STREAM_PRODUCERS,
    MODULE_VALUE,
    MODULE_PARTS,
    RDB_VALUE,
    LIBRARY,
];
