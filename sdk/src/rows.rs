//! Tables of structs, with typed keys and with indexes that follow every write.
//!
//! A struct derives [`Row`](macro@crate::Row), and `tables` in [`engine!`](crate::engine!) gives it
//! a table of the type [`Rows`]:
//!
//! ```
//! use outboard_sdk::{Counter, Reply, Result, Row, Rows, Store, View, command};
//!
//! outboard_sdk::engine! {
//!     name: "shop", version: "0.1.0", layout: "shop/1",
//!     tables: { ORDERS: Rows<Order> = 0, ORDER_IDS: Counter = 1 },
//!     commands: [order, latest],
//! }
//!
//! #[derive(Row, Reply)]
//! struct Order { #[key] id: u64, #[index] customer: String, total: i64 }
//!
//! /// ORDER customer total -- places an order and returns its id.
//! #[command(write)]
//! fn order(store: &mut Store, customer: String, total: i64) -> Result<u64> {
//!     let id = ORDER_IDS.next(store);
//!     ORDERS.insert(store, &Order { id, customer, total })?;
//!     Ok(id)
//! }
//!
//! /// LATEST customer -- the last ten orders.
//! #[command(read)]
//! fn latest(store: &View, customer: &str) -> Result<Vec<Order>> {
//!     Ok(ORDERS.by_customer(store, customer).rev().take(10).collect())
//! }
//! # fn main() {
//! # let mut bench = outboard_sdk::testing::TestEngine::new(&ENGINE);
//! # assert_eq!(bench.run("ORDER ana 70"), "(integer) 1");
//! # assert!(bench.run("LATEST ana").contains("70"));
//! # }
//! ```
//!
//! # Changing a type
//!
//! The cluster keeps the names, numbers and types of an engine's tables, and compares them with
//! those of the next engine. These changes need no code and no new layout. The cluster converts the
//! rows by itself, also for a rollback:
//!
//! ```
//! # use outboard_sdk::Row;
//! #[derive(Row)]
//! struct Order {
//!     #[key] id: u64,
//!     #[index] total: i64,                 // a new index
//!     note: Option<String>,                // a new optional field: `None` in existing rows
//!     #[added] discount: i64,              // `Default::default()` in existing rows
//!     #[added(default = 3)] priority: u8,  // 3 in existing rows
//!     #[renamed_from("user")] buyer: u64,  // keeps its values; also for members and variants
//! }
//! ```
//!
//! The same holds for a variant at the end of an enum, another order of the fields, a removed index,
//! a new table, and any change of an empty table. Everything else needs a new layout and a
//! conversion: see `rows(function)` in [`engine!`](crate::engine!). Without one, the cluster refuses
//! the upgrade.
//!
//! Every row is also stored with a hash of its type: the names, types and order of the fields, the
//! key and the indexes. The name of the struct is not part of it. An engine compares the hash with
//! the first row of each table when it opens.
//!
//! # Stored format
//!
//! A row is a record whose key has the key fields, and whose value has the hash (4 bytes,
//! little-endian) and then the other fields. The indexes of table 5 are in table 1,005. There a key
//! has the position of the index (1 byte), its fields and, unless it is unique, the row's key. The
//! value is the row's key.
//!
//! Fields in keys have the [`Encoding::Sorted`], others the [`Encoding::Compact`].

mod counter;
#[doc(hidden)]
pub mod declared;
mod field;
#[doc(hidden)]
pub mod import;
mod range;
mod select;

pub use counter::Counter;
pub use field::{Encoding, Field, type_hash};
pub use range::Range;
pub use select::{ExactKey, Like, Select};

use std::marker::PhantomData;

use crate::error::{Error, Result};
use crate::store::{ReadAccess, Store};

/// The indexes of a table are in the table whose number is higher by this.
pub(crate) const INDEX_TABLES: u32 = 1_000;

/// Limits of the host, which fails a command that exceeds them without naming the row.
pub(crate) const KEY_BYTES_MAX: usize = 65_527;
const VALUE_BYTES_MAX: usize = (1 << 20) + 256;

/// A struct that a table of the type [`Rows`] holds. Implement it only with
/// [`#[derive(Row)]`](macro@crate::Row).
pub trait Row: Sized {
    /// The types of the key fields as nested pairs: `(A, (B, ()))`.
    type Key;
    #[doc(hidden)]
    const SCHEMA: Schema;
    #[doc(hidden)]
    fn write_key(&self, out: &mut Vec<u8>);
    #[doc(hidden)]
    fn write_value(&self, out: &mut Vec<u8>);
    /// Appends the fields of an index. Returns false if the row is not in that index.
    #[doc(hidden)]
    fn write_index(&self, position: u8, out: &mut Vec<u8>) -> bool;
    #[doc(hidden)]
    fn read(key: &mut &[u8], value: &mut &[u8]) -> Option<Self>;
    /// The names of all fields, separated by spaces.
    #[doc(hidden)]
    const FIELDS: &'static str = "";
    /// Appends the fields and the lines of the indexes.
    #[doc(hidden)]
    fn describe(_out: &mut String) {}
}

/// What `#[derive(Row)]` knows about a struct.
#[doc(hidden)]
pub struct Schema {
    /// The name of the struct and of its key fields, for messages.
    pub name: &'static str,
    pub key: &'static str,
    pub hash: u32,
    pub indexes: &'static [Index],
}

#[doc(hidden)]
pub struct Index {
    /// The names of its fields, for messages.
    pub fields: &'static str,
    pub is_unique: bool,
}

/// A table of structs in the order of their keys. `tables` in [`engine!`](crate::engine!) declares
/// it; [the module](self) has an example.
///
/// Each index adds a method such as `by_customer(store, selection)`, which works like
/// [`Rows::range`]. A unique one also adds `get_by_email(store, value)`.
///
/// A write that returns an error has changed nothing. It fails with `EXISTS …` if another row has
/// the same value in a unique index, and with `ERR …` if a key exceeds 64 KiB or a row 1 MiB.
pub struct Rows<R> {
    pub(crate) number: u32,
    pub(crate) rows: PhantomData<fn() -> R>,
}

impl<R: Row> Rows<R> {
    #[doc(hidden)]
    pub const fn declared(number: u32) -> Rows<R> {
        assert!(number < INDEX_TABLES, "the number of a table of rows is below 1,000");
        Rows { number, rows: PhantomData }
    }

    /// Returns the row with this key: a value, or a tuple if the key has several fields.
    pub fn get(&self, store: &impl ReadAccess, key: impl ExactKey<R::Key>) -> Option<R> {
        self.load(store, &select::encoded(&[], &key))
    }

    /// Iterates over rows in the order of their keys: `..` for all of them, `5..10`, or
    /// `("ana", 5..)` for a key with several fields. See [`Select`] and [`Range`].
    pub fn range<'a, M>(&self, store: &'a impl ReadAccess, selection: impl Select<R::Key, M>) -> Range<'a, R, R::Key> {
        Range::new(store.view(), self.number, None, &selection)
    }

    /// Adds a row. Fails with `EXISTS …` if there is one with its key.
    pub fn insert(&self, store: &mut Store<'_>, row: &R) -> Result<()> {
        let new = Stored::of(row)?;
        self.refuse_existing(store, &new.key)?;
        self.replace(store, &new.key, &[], &new)
    }

    /// Adds a row, or replaces the one with its key. If the table has indexes, this reads the old
    /// row, so [`Rows::update`] is cheaper than `get` and `put`.
    pub fn put(&self, store: &mut Store<'_>, row: &R) -> Result<()> {
        let new = Stored::of(row)?;
        let old = if R::SCHEMA.indexes.is_empty() { None } else { self.load(store, &new.key) };
        let entries = old.map(|old| entries(&old, &new.key)).unwrap_or_default();
        self.replace(store, &new.key, &entries, &new)
    }

    /// Changes the row with this key and returns it, or returns `None` if there is none. If the
    /// function changes the key, the row moves, unless another row has that key.
    pub fn update(
        &self,
        store: &mut Store<'_>,
        key: impl ExactKey<R::Key>,
        change: impl FnOnce(&mut R) -> Result<()>,
    ) -> Result<Option<R>> {
        let key = select::encoded(&[], &key);
        let Some(mut row) = self.load(store, &key) else { return Ok(None) };
        let entries = entries(&row, &key);
        change(&mut row)?;
        let new = Stored::of(&row)?;
        if new.key != key {
            self.refuse_existing(store, &new.key)?;
        }
        self.replace(store, &key, &entries, &new)?;
        Ok(Some(row))
    }

    /// Removes the row with this key and returns it.
    pub fn remove(&self, store: &mut Store<'_>, key: impl ExactKey<R::Key>) -> Option<R> {
        let key = select::encoded(&[], &key);
        let row = self.load(store, &key)?;
        store.remove(self.number, &key);
        for entry in entries(&row, &key).iter().flatten() {
            store.remove(self.index_table(), entry);
        }
        Some(row)
    }

    /// Removes all rows, however many there are: see [`Store::clear`].
    pub fn clear(&self, store: &mut Store<'_>) {
        store.clear(self.number);
        if !R::SCHEMA.indexes.is_empty() {
            store.clear(self.index_table());
        }
    }

    #[doc(hidden)]
    pub fn index_range<'a, K, M>(
        &self,
        store: &'a impl ReadAccess,
        position: u8,
        selection: impl Select<K, M>,
    ) -> Range<'a, R, K> {
        Range::new(store.view(), self.number, Some(position), &selection)
    }

    #[doc(hidden)]
    pub fn index_get<K>(&self, store: &impl ReadAccess, position: u8, value: impl ExactKey<K>) -> Option<R> {
        let entry = select::encoded(&[position], &value);
        self.load(store, &store.view().get(self.index_table(), &entry)?)
    }

    fn index_table(&self) -> u32 {
        self.number + INDEX_TABLES
    }

    fn load(&self, store: &impl ReadAccess, key: &[u8]) -> Option<R> {
        store.view().get(self.number, key).map(|value| stored_row(self.number, key, &value))
    }

    fn refuse_existing(&self, store: &Store<'_>, key: &[u8]) -> Result<()> {
        store.get(self.number, key).map_or(Ok(()), |_| Err(exists(R::SCHEMA.name, R::SCHEMA.key)))
    }

    /// Writes a row in place of one with this key and these entries, which are empty for a new row.
    fn replace(&self, store: &mut Store<'_>, old_key: &[u8], old: &[Entry], new: &Stored) -> Result<()> {
        let old = |position: usize| old.get(position).and_then(Option::as_ref);
        for (position, (index, entry)) in R::SCHEMA.indexes.iter().zip(&new.entries).enumerate() {
            if let Some(entry) = entry
                && index.is_unique
                && old(position) != Some(entry)
                && store.get(self.index_table(), entry).is_some()
            {
                return Err(exists(R::SCHEMA.name, index.fields));
            }
        }
        let moves = old_key != new.key;
        if moves {
            store.remove(self.number, old_key);
        }
        store.put(self.number, &new.key, &new.value);
        for (position, entry) in new.entries.iter().enumerate() {
            let is_same = old(position) == entry.as_ref();
            if let Some(old) = old(position).filter(|_| !is_same) {
                store.remove(self.index_table(), old);
            }
            if let Some(entry) = entry.as_ref().filter(|_| moves || !is_same) {
                store.put(self.index_table(), entry, &new.key);
            }
        }
        Ok(())
    }
}

/// Encodes the key of a row.
pub(crate) fn encoded_key<K>(key: &impl ExactKey<K>) -> Vec<u8> {
    select::encoded(&[], key)
}

/// The key of a row in one index; `None` if it is not in that index.
type Entry = Option<Vec<u8>>;

/// The records of a row.
pub(crate) struct Stored {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Vec<u8>,
    /// One for each index.
    pub(crate) entries: Vec<Entry>,
}

impl Stored {
    /// Encodes a row. Fails if the host would not store it.
    pub(crate) fn of<R: Row>(row: &R) -> Result<Stored> {
        let (mut key, mut value) = (Vec::with_capacity(select::KEY_CAPACITY), Vec::with_capacity(128));
        row.write_key(&mut key);
        value.extend_from_slice(&R::SCHEMA.hash.to_le_bytes());
        row.write_value(&mut value);
        let entries = entries(row, &key);
        let Schema { name, indexes, .. } = R::SCHEMA;
        if key.len() > KEY_BYTES_MAX {
            return Err(too_long(name, R::SCHEMA.key));
        }
        for (index, entry) in indexes.iter().zip(&entries) {
            if entry.as_ref().is_some_and(|entry| entry.len() > KEY_BYTES_MAX) {
                return Err(too_long(name, index.fields));
            }
        }
        if value.len() > VALUE_BYTES_MAX {
            return Err(Error::new(format!("ERR the {name} is too large: a row has at most 1 MiB")));
        }
        Ok(Stored { key, value, entries })
    }
}

fn entries<R: Row>(row: &R, key: &[u8]) -> Vec<Entry> {
    let entry = |(position, index): (usize, &Index)| {
        let mut entry = Vec::with_capacity(select::KEY_CAPACITY);
        entry.push(position as u8);
        row.write_index(position as u8, &mut entry).then(|| {
            if !index.is_unique {
                entry.extend_from_slice(key);
            }
            entry
        })
    };
    R::SCHEMA.indexes.iter().enumerate().map(entry).collect()
}

/// Decodes a record. Returns `None` if it was written with another type.
pub(crate) fn decode<R: Row>(mut key: &[u8], value: &[u8]) -> Option<R> {
    let mut value = value.strip_prefix(&R::SCHEMA.hash.to_le_bytes())?;
    R::read(&mut key, &mut value).filter(|_| key.is_empty() && value.is_empty())
}

/// Decodes a record of a table whose type was checked when the engine opened.
fn stored_row<R: Row>(table: u32, key: &[u8], value: &[u8]) -> R {
    decode(key, value).unwrap_or_else(|| panic!("a record of table {table} was not written as this {}", R::SCHEMA.name))
}

#[cold]
fn exists(row: &str, fields: &str) -> Error {
    Error::new(format!("EXISTS another {row} has this {fields}"))
}

#[cold]
fn too_long(row: &str, fields: &str) -> Error {
    Error::new(format!("ERR the {fields} of the {row} is too long: a key has less than 64 KiB"))
}
