//! The layout `search/1`. Each index has a table of its own, so that one call clears it. The first
//! byte of a key says what the record is:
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
//!
//! Ids, bounds and times have 8 bytes, lengths have 2, and all are big-endian. Ids begin at 1.

use std::ops::Range;

pub(super) const STATE: u8 = 0;
pub(super) const IDS: u8 = 1;
pub(super) const ENTRIES: u8 = 2;
pub(super) const HEADS: u8 = 3;
pub(super) const BLOCKS: u8 = 4;
pub(super) const EXPIRIES: u8 = 5;
pub(super) const FIELD_EXPIRIES: u8 = 6;

/// The tables for indexes. There are as many as a module can have watches.
pub(crate) const TABLES: Range<u32> = 2_000..3_024;
