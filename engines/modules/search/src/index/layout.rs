//! The layouts `search/1` to `search/4`. An index keeps its layout until it is created again, so a
//! cluster can return to an engine with `search/1` until it creates an index or an alias. It can
//! return to `search/2` until it stores something that such an engine would misread or leave behind:
//! a language, a new VECTOR field, a cursor, a retired index or an unfinished deletion.
//!
//! Each index has a table of its own, so that one call clears it. The first byte of a key says what
//! the record is. Those from [`PATCHES`] on are new in `search/2`.
//!
//! | first byte         | rest of the key                    | value                        |
//! |--------------------|------------------------------------|------------------------------|
//! | [`STATE`]          | nothing                            | a `State`                    |
//! | [`IDS`]            | a key of the database              | its id                       |
//! | [`ENTRIES`]        | an id                              | an `Entry`                   |
//! | [`HEADS`]          | a term                             | the head of its posting list |
//! | [`BLOCKS`]         | a term's length, the term, a bound | a block of that list         |
//! | [`EXPIRIES`]       | the expiry of a key, its id        | nothing                      |
//! | [`FIELD_EXPIRIES`] | the first expiry of a field, an id | nothing                      |
//! | [`PATCHES`]        | a term                             | the patch of its list        |
//! | [`COLUMNS`]        | an attribute or [`LENGTHS`], page  | a page of codes or lengths   |
//! | [`VECTORS`]        | an attribute, an id                | the document's vectors       |
//! | [`CENTERS`]        | an attribute                       | the center of its codes      |
//! | [`COMPLETE`]       | nothing                            | the attributes before ALTER  |
//!
//! Ids, bounds, pages and times have 8 bytes, lengths and attributes have 2, and all are big-endian.
//! Ids begin at 1.
//!
//! `search/3` adds the records of adaptive VECTOR fields, and of cursors. A base has 8 bytes, the
//! number of a chunk has 4, and a level has 1. The number of a partition has 8, or 7 before a row.
//!
//! | first byte          | rest of the key                 | value                            |
//! |---------------------|---------------------------------|----------------------------------|
//! | [`COLUMNS`]         | [`COARSE`] + an attribute, page | a page of coarse codes           |
//! | [`COLUMNS`]         | [`STRAYS`] + an attribute, page | a page of ids                    |
//! | [`CENTERS`]         | an attribute, the byte 1        | the previous center              |
//! | [`TALLIES`]         | an attribute                    | a `Tally`                        |
//! | [`TREES`]           | an attribute                    | the `Top` of its partitions      |
//! | [`PARTITIONS`]      | an attribute, a partition, row  | a part of a `Partition`          |
//! | [`HOMES`]           | an attribute, a level, a member | the partition with that member   |
//! | [`CURSOR_HEADS`]    | the base of a cursor's ids      | its position and expiry          |
//! | [`CURSOR_REQUESTS`] | the base                        | its query and options            |
//! | [`CURSOR_CHUNKS`]   | the base, the number of a chunk | a part of its buffer             |
//! | [`CURSOR_MARK`]     | nothing                         | the log index of the first write |
//!
//! `search/4` begins with the first document that has more than 1 MiB of vectors in a field. The
//! record in [`VECTORS`] then has the first *part* of them. The others have a number of 4 bytes, from
//! 1 on. Any layout can have [`REVIEW`], which earlier engines may ignore.
//!
//! | first byte  | rest of the key             | value                         |
//! |-------------|-----------------------------|-------------------------------|
//! | [`VECTORS`] | an attribute, an id, number | a further part of the vectors |
//! | [`REVIEW`]  | nothing                     | a `Review`                    |

use std::ops::Range;

use outboard_sdk::rows::Encoding;
use outboard_sdk::{Field, Layout};

pub(crate) const SECOND: Layout = Layout { name: "redis/1+search", number: 2 };
pub(crate) const THIRD: Layout = Layout { name: "redis/1+search", number: 3 };
pub(super) const FOURTH: Layout = Layout { name: "redis/1+search", number: 4 };

pub(super) const STATE: u8 = 0;
pub(super) const IDS: u8 = 1;
pub(super) const ENTRIES: u8 = 2;
pub(super) const HEADS: u8 = 3;
pub(super) const BLOCKS: u8 = 4;
pub(super) const EXPIRIES: u8 = 5;
pub(super) const FIELD_EXPIRIES: u8 = 6;
pub(super) const PATCHES: u8 = 7;
pub(super) const COLUMNS: u8 = 8;
pub(super) const VECTORS: u8 = 9;
pub(super) const CENTERS: u8 = 10;
pub(super) const COMPLETE: u8 = 11;
pub(super) const TALLIES: u8 = 12;
pub(super) const TREES: u8 = 13;
pub(super) const PARTITIONS: u8 = 14;
pub(super) const HOMES: u8 = 15;
pub(super) const REVIEW: u8 = 16;

pub(crate) const CURSOR_HEADS: u8 = 20;
pub(crate) const CURSOR_REQUESTS: u8 = 21;
pub(crate) const CURSOR_CHUNKS: u8 = 22;
pub(crate) const CURSOR_MARK: u8 = 23;

/// The column with the lengths of the documents.
pub(super) const LENGTHS: u16 = u16::MAX;

/// The column with the coarse codes of an attribute has this number plus the attribute.
pub(super) const COARSE: u16 = 1 << 14;
/// The column with the strays of an attribute has this number plus the attribute.
pub(super) const STRAYS: u16 = 1 << 15;

/// The tables for indexes. There are as many as a module can have watches.
pub(crate) const TABLES: Range<u32> = 2_000..3_024;

/// Encodes a definition, a state or an entry. Each ends with an `Option` of what `search/2` adds,
/// which is left out if it is `None`.
pub(crate) fn encode<T>(record: &impl Field, additions: &Option<T>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(256);
    record.write(&mut bytes, Encoding::Compact);
    bytes.pop_if(|_| additions.is_none());
    bytes
}

pub(super) fn encode_whole(record: &impl Field) -> Vec<u8> {
    encode(record, &Some(()))
}

pub(crate) fn decode<T: Field>(mut bytes: Vec<u8>) -> T {
    None::<u8>.write(&mut bytes, Encoding::Compact);
    T::read(&mut &bytes[..], Encoding::Compact).expect("a record has a known layout")
}
