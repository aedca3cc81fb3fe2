//! Where the node stores the tables of an extension. `host/wire/src/extension.rs` has the same
//! formula, to refuse two extensions with the same range.

use crate::engine::Layout;

/// Separates the layout of a base from that of its extension: `redis/1+limiter/1`.
pub(super) const SEPARATOR: u8 = b'+';

const FIRST_RANGE: u32 = 500_000_000;
const RANGES: u32 = 49_000;
const RANGE_TABLES: u32 = 10_000;
/// An extension has the tables below this number. The rest of its range holds the SDK's own.
const OWN_TABLES: u32 = 9_900;
/// The SDK's own tables are the last ones below 1,000,000,000.
const SDK_TABLES: std::ops::Range<u32> = 999_999_900..1_000_000_000;
/// The tables that triggers derive. They have the same numbers in all parts of an engine.
pub(crate) const DERIVED_TABLES: std::ops::Range<u32> = 1_060_000_000..1_070_000_000;
const INDEXED: u32 = crate::indexed(0);

/// Whose data a table has.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Owner {
    Base,
    Extension,
    /// Timers, the progress of triggers, derived tables and the like.
    Sdk,
}

impl Owner {
    /// Takes the node's number for a table.
    pub(crate) fn of(stored: u32) -> Owner {
        match stored & !INDEXED {
            ..FIRST_RANGE => Owner::Base,
            number if number < FIRST_RANGE + RANGES * RANGE_TABLES && number % RANGE_TABLES < OWN_TABLES => {
                Owner::Extension
            }
            _ => Owner::Sdk,
        }
    }
}

/// Translates between the numbers by which an engine names its tables and those of the node.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) struct TableRange {
    /// 0 for an engine that extends no other, whose numbers are those of the node.
    first: u32,
}

impl TableRange {
    /// The range of the last extension in a layout.
    pub(crate) const fn of(layout: Layout) -> TableRange {
        TableRange::named(layout.name)
    }

    /// The ranges of a layout's base and of each extension. Their positions are their *levels*.
    pub(crate) fn levels(Layout { name, .. }: Layout) -> impl Iterator<Item = TableRange> {
        let extension = move |(at, _)| TableRange::named(name.split_at(at).1.split('/').next().unwrap_or_default());
        std::iter::once(TableRange::default()).chain(name.match_indices(SEPARATOR as char).map(extension))
    }

    const fn named(name: &str) -> TableRange {
        let name = name.as_bytes();
        let mut start = name.len();
        while start > 0 && name[start - 1] != SEPARATOR {
            start -= 1;
        }
        if start == 0 {
            return TableRange { first: 0 };
        }
        // FNV-1a
        let mut hash: u32 = 0x811c_9dc5;
        while start < name.len() {
            hash = (hash ^ name[start] as u32).wrapping_mul(0x0100_0193);
            start += 1;
        }
        TableRange { first: FIRST_RANGE + hash % RANGES * RANGE_TABLES }
    }

    pub(crate) const fn is_extension(self) -> bool {
        self.first != 0
    }

    pub(super) const fn is(self, other: TableRange) -> bool {
        self.first == other.first
    }

    /// The node's number for a table of the engine.
    #[inline]
    pub(crate) fn stored(self, table: u32) -> u32 {
        if self.is_extension() { self.moved(table) } else { table }
    }

    fn moved(self, table: u32) -> u32 {
        if DERIVED_TABLES.contains(&table) {
            return table;
        }
        let number = table & !INDEXED;
        assert!(
            number < OWN_TABLES || SDK_TABLES.contains(&number),
            "an engine that extends another has the tables 0 to 9899, not {number}"
        );
        (self.first + number % RANGE_TABLES) | table & INDEXED
    }

    /// The engine's number for a table of the node, unless that belongs to another engine.
    pub(crate) fn own(self, stored: u32) -> Option<u32> {
        if !self.is_extension() {
            return Some(stored);
        }
        let number = match (stored & !INDEXED).checked_sub(self.first)? {
            number @ ..OWN_TABLES => number,
            number @ ..RANGE_TABLES => SDK_TABLES.start + (number - OWN_TABLES),
            _ => return None,
        };
        Some(number | stored & INDEXED)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::indexed;

    fn range(name: &'static str) -> TableRange {
        TableRange::of(Layout { name, number: 1 })
    }

    #[test]
    fn the_stored_numbers_never_change() {
        assert_eq!(range("redis").stored(7), 7);
        assert_eq!(range("redis/1+limiter").stored(7), 874_670_007);
        assert_eq!(range("kv/1+audit/3+limiter").stored(indexed(7)), indexed(874_670_007));
    }

    #[test]
    fn only_the_own_tables_are_translated_back() {
        let limiter = range("redis/1+limiter");
        for table in [0, 9_899, indexed(0), indexed(9_899), 999_999_900, 999_999_999] {
            assert_eq!(limiter.own(limiter.stored(table)), Some(table));
            assert_eq!(limiter.own(table), None);
            assert_eq!(limiter.own(range("redis/1+audit").stored(table)), None);
        }
    }

    #[test]
    #[should_panic(expected = "has the tables 0 to 9899, not 9900")]
    fn a_number_beyond_the_range_is_refused() {
        range("redis/1+limiter").stored(9_900);
    }
}
